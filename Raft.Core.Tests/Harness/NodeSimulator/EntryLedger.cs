namespace Raft.Core.Tests.Harness;

/// <summary>
/// The one list of values that all nodes build. Each applied entry, result and copy of the state is compared with it at
/// once. Places count from 1.
/// </summary>
internal sealed class EntryLedger
{
    private readonly Dictionary<long, (EntryId Id, long Value)> _entries = [];
    private readonly List<(EntryId Id, long Value)> _list = [];
    private readonly Dictionary<long, int> _leaders = [];
    private readonly HashSet<long> _refused = [];
    private readonly HashSet<Guid> _refusedTokens = [];

    // The token of each call that has one, and the place of each call, or of the first call with its token.
    private readonly Dictionary<long, Guid> _tokens = [];
    private readonly Dictionary<Guid, long> _places = [];
    private readonly Dictionary<long, int> _lengths = [];

    // The values of one run of a node share their millions, and ascend in the order of the calls.
    private readonly Dictionary<long, long> _lastOfRun = [];

    /// <summary>The highest place that a caller has written or read.</summary>
    public long Acknowledged { get; private set; }

    /// <summary>The tokens of all calls so far.</summary>
    public List<Guid> Tokens { get; } = [];

    /// <summary>The number of values.</summary>
    public int Count => _list.Count;

    public (EntryId Id, long Value) At(long place) => _list[(int)place - 1];

    public bool Contains(long value) => _places.TryGetValue(KeyOf(value), out long place) && At(place).Value == value;

    /// <summary>A token that no call has used, if each value is given only once.</summary>
    public static Guid NewToken(long value) => new(ListMachine.Entry(value, 16));

    /// <summary>Records a call's token. Calls with one token have different values, which shows which won.</summary>
    public void Propose(long value, int length, Guid token)
    {
        _lengths.Add(value, length);
        _tokens.Add(value, token);
        Tokens.Add(token);
    }

    /// <summary>The command that has taken effect with a token; null if none has.</summary>
    public (long Value, int Length)? FindApplied(Guid token) =>
        _places.TryGetValue(token, out long place) ? (At(place).Value, _lengths[At(place).Value]) : null;

    /// <summary>Checks that every node is given the same entry at this index.</summary>
    public void Apply(int node, in LogEntry entry, long value)
    {
        (EntryId Id, long Value) known = _entries.TryAdd(entry.Index, (entry.Id, value)) ? (entry.Id, value)
            : _entries[entry.Index];
        Rule.Holds(known == (entry.Id, value),
            $"n{node} applies {entry.Id} with {value} where others applied {known.Id} with {known.Value}");
    }

    /// <summary>Checks a value that a node has appended to its list.</summary>
    public void Append(int node, EntryId id, long value, int place)
    {
        if (place == Count + 1)
        {
            long last = _lastOfRun.GetValueOrDefault(value / 1_000_000);
            Rule.Holds(value > last, $"{value} is applied after the same or a later call, {last}");
            Rule.Holds(!_refused.Contains(value), $"{value} takes effect after its caller was told that it would not");
            Rule.Holds(!_refusedTokens.Contains(KeyOf(value)), $"{value} takes effect though its token was refused");
            Rule.Holds(_places.TryAdd(KeyOf(value), place), $"{value} repeats a call with the same token");
            Rule.Holds(Count == 0 || _list[^1].Id.Index < id.Index, $"n{node} applies {id}, which others did not");
            _lastOfRun[value / 1_000_000] = value;
            _list.Add((id, value));
        }

        Rule.Holds(place <= Count && At(place) == (id, value), $"n{node} alone has {value} of {id} at place {place}");
    }

    /// <summary>Checks that the events of all nodes name the same leader for a term.</summary>
    public void Lead(long term, int leader) => Rule.Holds(
        _leaders.TryAdd(term, leader) || _leaders[term] == leader, $"events name two leaders of term {term}");

    /// <summary>Checks the result of a proposal.</summary>
    /// <param name="value">What was proposed.</param>
    /// <param name="place">The result.</param>
    /// <param name="required">The value of <see cref="Acknowledged"/> when the call began.</param>
    public void Acknowledge(long value, long place, long required)
    {
        Rule.Holds(_places.TryGetValue(KeyOf(value), out long first) && first == place,
            $"{value} is acknowledged at place {place}; it or its token has place {first}");
        Rule.Holds(place > required || At(place).Value != value,
            $"{value} is at place {place}, but {required} was acknowledged before it was proposed");
        Acknowledged = Math.Max(Acknowledged, place);
    }

    /// <summary>Checks the number of values that a read has seen.</summary>
    public void Read(int node, long count, long required)
    {
        Rule.Holds(count >= required && count <= Count,
            $"n{node} reads {count} of {Count} values, where {required} were acknowledged before");
        Acknowledged = Math.Max(Acknowledged, count);
    }

    /// <summary>Records that a caller was told that its proposal had no effect, and never will.</summary>
    public void Refuse(long value)
    {
        Rule.Holds(!Contains(value), $"{value} took effect, and its caller is told that nothing was done");
        _refused.Add(value);
    }

    /// <summary>Checks that a call was refused for its own value, or for that of a call with the same token.</summary>
    public void RefuseFor(long value, long refusedValue)
    {
        Rule.Holds(KeyOf(value) == KeyOf(refusedValue), $"{value} gets the refusal of {refusedValue}");
        Refuse(value);
        if (value != refusedValue)
            RememberRefusal(KeyOf(value));
    }

    /// <summary>Checks that a call was rightly told the fate of another command with its token.</summary>
    public void RefuseForOther(long value, bool hasOtherTakenEffect)
    {
        Refuse(value);
        if (!hasOtherTakenEffect)
        {
            RememberRefusal(KeyOf(value));
            return;
        }

        Rule.Holds(_places.TryGetValue(KeyOf(value), out long place), $"the token of {value} has not taken effect");
        Acknowledged = Math.Max(Acknowledged, place);
    }

    /// <summary>Records that the nodes remember a refusal, so that no call with its token may take effect.</summary>
    public void RememberRefusal(Guid token)
    {
        Rule.Holds(!_places.ContainsKey(token), $"the token {token} is remembered as refused, but took effect");
        _refusedTokens.Add(token);
    }

    /// <summary>Checks that a state, with its tokens if they are given, is exactly that after an entry.</summary>
    public void CheckState(string what, long index, IReadOnlyList<long> values, IEnumerable<Guid>? tokens = null)
    {
        long[] expected = [.. _list.TakeWhile(item => item.Id.Index <= index).Select(item => item.Value)];
        Rule.Holds(values.SequenceEqual(expected),
            $"{what} has {values.Count} values, and not the {expected.Length} up to index {index}");
        Rule.Holds(tokens?.SequenceEqual(expected.Where(_tokens.ContainsKey).Select(KeyOf)) != false,
            $"{what} does not have the tokens of the entries up to index {index}");
    }

    private Guid KeyOf(long value) => _tokens.TryGetValue(value, out Guid token) ? token : NewToken(value);
}
