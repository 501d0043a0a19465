namespace Raft.Core.Tests.Harness;

/// <summary>Checks that the applied entries agree with the results returned to callers.</summary>
internal sealed class EntryLedger
{
    private readonly Dictionary<long, (EntryId Id, long Value)> _applied = [];
    private readonly Dictionary<long, int> _leaders = [];
    private readonly HashSet<long> _refused = [];
    private readonly Dictionary<long, long> _acknowledged = [];

    /// <summary>The highest position returned to a caller.</summary>
    public long Acknowledged { get; private set; }

    /// <summary>Checks that every node applies the same entry at this position.</summary>
    public void Apply(int node, in LogEntry entry, long value)
    {
        if (_applied.TryGetValue(entry.Index, out (EntryId Id, long Value) known))
        {
            Rule.Holds(known == (entry.Id, value),
                $"n{node} applies {entry.Id} with {value} where others applied {known.Id} with {known.Value}");
        }
        else
        {
            _applied.Add(entry.Index, (entry.Id, value));
        }
    }

    /// <summary>Checks that the events of all nodes name the same leader for a term.</summary>
    public void Lead(long term, int leader) => Rule.Holds(
        _leaders.TryAdd(term, leader) || _leaders[term] == leader, $"events name two leaders of term {term}");

    /// <summary>Records that a value was acknowledged to its caller.</summary>
    public void Acknowledge(long value, long position)
    {
        _acknowledged.Add(value, position);
        Acknowledged = Math.Max(Acknowledged, position);
    }

    /// <summary>Records that a caller was told that its proposal had no effect.</summary>
    public void Refuse(long value) => _refused.Add(value);

    /// <summary>Checks all recorded results against the final state.</summary>
    public void Verify(IReadOnlyList<long> values)
    {
        Rule.Holds(values.Distinct().Count() == values.Count, $"applied twice: {values.GroupBy(v => v).FirstOrDefault(g => g.Count() > 1)?.Key}");
        foreach ((long value, long position) in _acknowledged)
        {
            Rule.Holds(position <= values.Count && values[(int)position - 1] == value,
                $"{value} was acknowledged at place {position}, where it is not");
        }

        // The values of one run of a node share their millions, and ascend in the order of the calls.
        foreach (IGrouping<long, long> calls in values.GroupBy(value => value / 1_000_000))
        {
            foreach ((long first, long second) in calls.Zip(calls.Skip(1)))
                Rule.Holds(first < second, $"{first} was applied before the earlier call {second}");
        }

        foreach (long value in values)
            Rule.Holds(!_refused.Contains(value), $"{value} took effect though its caller was told that nothing was done");
    }
}
