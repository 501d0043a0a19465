using Raft.Storage;

namespace Redis.Server.Data;

/// <summary>What the entry of a transaction says about the keys that its client watches.</summary>
/// <param name="Attempt">0 in the transaction's first entry, then one more in each further entry.</param>
/// <param name="Index">
/// The client's node saw no change of the keys up to this log index. From attempt 1 on, it is the previous attempt's.
/// </param>
/// <param name="EarliestExpiry">See <see cref="WatchSet.EarliestExpiry"/>.</param>
/// <param name="Keys">See <see cref="WatchSet.EncodeKeys"/>.</param>
internal readonly record struct WatchClause(byte Attempt, long Index, long EarliestExpiry, ReadOnlyMemory<byte> Keys);

/// <summary>What every node concludes from a <see cref="WatchClause"/>.</summary>
internal enum WatchVerdict
{
    /// <summary>The transaction runs.</summary>
    Unchanged,

    /// <summary>EXEC answers null.</summary>
    Changed,

    /// <summary>The entry does nothing. The client's node aborts the transaction or proposes the next attempt.</summary>
    Undecided,
}

/// <summary>
/// Decides, alike on every node, whether a transaction that depends on WATCH runs.
/// </summary>
/// <remarks>
/// <para>
/// Only the client's node tracks the watched keys, and only as far as it has applied the log. Other entries can be
/// ordered between that index and the transaction's entry. Predicting their effects misses changes or invents them: a
/// script or a served BLMOVE writes keys that its entry does not name.
/// </para>
/// <para>
/// So the entry carries the keys and that index. If it directly follows the index, nothing can have changed, and it
/// runs. Otherwise it does nothing but make all nodes watch the keys from here on. The client's node has tracked them
/// up to this entry: it either knows of a change and answers null, or proposes the transaction again, which then runs
/// exactly if the replicated watch is still intact.
/// </para>
/// </remarks>
internal sealed class ReplicatedWatches(CommandContext context) : ISnapshotPart
{
    /// <summary>Milliseconds of cluster time after which a watch that no further attempt has used is dropped.</summary>
    public const long Lifetime = 10_000;

    // A cluster so slow that the watch expires before each attempt aborts the transaction in the end.
    private const int MaxAttempts = 5;
    private const string Field = "raft-watches";

    // By the index of the entry that began them, which is also the order of their deadlines.
    private readonly SortedDictionary<long, (long Deadline, WatchSet Keys)> _watches = [];
    private readonly HashSet<long> _changed = [];
    private long _nextDeadline = long.MaxValue;

    /// <summary>Number of intact watches.</summary>
    public int Count => _watches.Count;

    /// <summary>Decides about the entry that is being applied.</summary>
    public WatchVerdict Decide(in WatchClause clause)
    {
        bool isIntact = clause.Attempt > 0 && !_changed.Contains(clause.Index) && Remove(clause.Index);
        if (clause.EarliestExpiry < context.Now)
            return WatchVerdict.Changed;

        if (isIntact || (clause.Attempt == 0 && clause.Index + 1 == context.Entry.Index))
            return WatchVerdict.Unchanged;

        if (clause.Attempt + 1 >= MaxAttempts)
            return WatchVerdict.Changed;

        Add(context.Entry.Index, context.Now + Lifetime, clause.Keys.Span);
        return WatchVerdict.Undecided;
    }

    /// <summary>Drops the watches that the entry has broken, and those that have expired.</summary>
    public void EndEntry()
    {
        if (_watches.Count == 0)
            return;

        foreach (long index in _changed)
            Remove(index);

        _changed.Clear();
        while (_nextDeadline < context.Now)
        {
            (long index, (long deadline, _)) = _watches.FirstOrDefault();
            _nextDeadline = _watches.Count == 0 ? long.MaxValue : deadline;
            if (_nextDeadline < context.Now)
                Remove(index);
        }
    }

    /// <summary>For each watch: index, deadline (8 bytes each), length of its keys (4 bytes), the keys.</summary>
    public void Save(RdbExtras extras)
    {
        if (_watches.Count == 0)
            return;

        using MemoryStream bytes = new();
        using BinaryWriter writer = new(bytes);
        foreach ((long index, (long deadline, WatchSet watches)) in _watches)
        {
            byte[] keys = watches.EncodeKeys();
            writer.Write(index);
            writer.Write(deadline);
            writer.Write(keys.Length);
            writer.Write(keys);
        }

        writer.Flush();
        extras.Add(Field, bytes.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        foreach (long index in _watches.Keys.ToArray())
            Remove(index);

        _changed.Clear();
        ByteReader reader = new(new ReadOnlySpan<byte>(extras.Find(Field)), 0);
        while (!reader.IsAtEnd)
            Add(reader.Long(), reader.Long(), reader.Take(reader.Int()));
    }

    private void Add(long index, long deadline, ReadOnlySpan<byte> keys)
    {
        // A command that bypasses the log changes one node only, and must not change that node's verdict.
        WatchSet watches = new(onChange: () => _ = context.IsApplying && _changed.Add(index));
        watches.AddEncodedKeys(keys, context.Databases);
        _watches[index] = (deadline, watches);
        _nextDeadline = Math.Min(_nextDeadline, deadline);
    }

    private bool Remove(long index)
    {
        if (!_watches.Remove(index, out (long Deadline, WatchSet Keys) watch))
            return false;

        context.Databases.Unwatch(watch.Keys);
        return true;
    }
}
