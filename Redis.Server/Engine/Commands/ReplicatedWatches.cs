using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Commands;

/// <summary>The WATCH information carried by a transaction's log entry.</summary>
/// <param name="Attempt">0 in the transaction's first entry; incremented on each retry.</param>
/// <param name="Index">
/// The log index up to which the client's node saw no change to the keys. On a retry, it is the index of the previous
/// attempt.
/// </param>
/// <param name="EarliestExpiry">When the first watched key or hash field expires, which counts as a change.</param>
/// <param name="Keys">The watched keys, encoded by <see cref="WatchSet.EncodeKeys"/>.</param>
/// <param name="CapacityBits">
/// The base 2 logarithm of the capacity of <see cref="RecentChanges"/>; null if the entry does not use them.
/// </param>
internal readonly record struct WatchClause(
    byte Attempt, long Index, long EarliestExpiry, ReadOnlyMemory<byte> Keys, byte? CapacityBits);

/// <summary>What every node concludes from a <see cref="WatchClause"/>.</summary>
internal enum WatchVerdict
{
    /// <summary>The transaction runs.</summary>
    Unchanged,

    /// <summary>EXEC answers null.</summary>
    Changed,

    /// <summary>The entry is a no-op. The client's node aborts the transaction or proposes it again.</summary>
    Undecided,
}

/// <summary>Decides, identically on every node, whether a transaction that depends on WATCH runs.</summary>
/// <remarks>
/// <para>
/// Only the client's node tracks the watched keys, and it knows of changes only up to its applied index. Other entries
/// can be committed between that index and the transaction's entry. The node cannot predict which keys they change,
/// because a script or a woken BLMOVE can write keys that do not appear in the entry.
/// </para>
/// <para>
/// The transaction's entry therefore carries the watched keys and the node's applied index. If the entry directly
/// follows that index, no key can have changed and the transaction runs. It also runs if <see cref="RecentChanges"/>
/// proves that the entries in between have modified only other keys. Otherwise the transaction does not run yet,
/// and all nodes start watching the keys (a "replicated watch"). Once the client's node has applied the entry, it knows
/// whether a key changed before the entry. If so, EXEC replies null. If not, the node proposes the transaction again,
/// and this attempt runs if no key has changed since the replicated watch began.
/// </para>
/// </remarks>
internal sealed class ReplicatedWatches(CommandContext context) : ISnapshotPart
{
    /// <summary>
    /// Milliseconds, by the timestamps of log entries, after which an unused replicated watch is dropped.
    /// </summary>
    public const long Lifetime = 10_000;

    // Limits the retries. In a very slow cluster, the replicated watch could expire before every attempt.
    private const int MaxAttempts = 5;
    private const string Field = "raft-watches";

    // Keyed by the index of the entry that created the watch, which is also deadline order.
    private readonly SortedDictionary<long, (long Deadline, WatchSet Keys)> _watches = [];

    // The watches whose keys the current entry has changed. EndEntry drops them.
    private readonly HashSet<long> _changed = [];
    private long _nextDeadline = long.MaxValue; // no watch expires earlier

    public int Count => _watches.Count;

    /// <summary>Decides whether the transaction in the current entry runs.</summary>
    public WatchVerdict Decide(in WatchClause clause)
    {
        bool isIntact = clause.Attempt > 0 && TryConsumeWatch(clause.Index);
        if (clause.EarliestExpiry < context.Now)
            return WatchVerdict.Changed;

        if (isIntact || (clause.Attempt == 0 && IsProvenUnchanged(clause)))
            return WatchVerdict.Unchanged;

        if (clause.Attempt + 1 >= MaxAttempts)
            return WatchVerdict.Changed;

        Add(context.Step.Entry.Index, context.Now + Lifetime, clause.Keys.Span);
        return WatchVerdict.Undecided;
    }

    /// <summary>
    /// Drops the watches whose keys the current entry has changed, and the watches that have expired.
    /// </summary>
    public void EndEntry()
    {
        if (_watches.Count == 0)
            return;

        foreach (long index in _changed)
            Remove(index);

        _changed.Clear();
        if (_nextDeadline < context.Now)
            RemoveExpired();
    }

    /// <summary>
    /// Saves the watches in a snapshot. For each watch: index, deadline (8 bytes each), length of its keys (4 bytes),
    /// the keys.
    /// </summary>
    public void Save(RdbExtras extras)
    {
        if (_watches.Count == 0)
            return;

        ByteBuilder writer = new();
        foreach ((long index, (long deadline, WatchSet watches)) in _watches)
        {
            byte[] keys = watches.EncodeKeys();
            writer.Put(index).Put(deadline).PutWord(keys);
        }

        extras.Add(Field, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        foreach (long index in _watches.Keys.ToArray())
            Remove(index);

        _changed.Clear();
        ByteReader reader = new(new ReadOnlySpan<byte>(extras.Find(Field)), 0);
        while (!reader.IsAtEnd)
            Add(index: reader.Long(), deadline: reader.Long(), keys: reader.Take(reader.Int()));
    }

    private void RemoveExpired()
    {
        while (_watches.Count > 0)
        {
            (long oldest, (long deadline, _)) = _watches.First();
            _nextDeadline = deadline;
            if (deadline >= context.Now)
                return;

            Remove(oldest);
        }

        _nextDeadline = long.MaxValue;
    }

    /// <summary>Removes the watch of an earlier attempt. False if it has expired, or a key has changed.</summary>
    private bool TryConsumeWatch(long index) => !_changed.Contains(index) && Remove(index);

    private bool IsProvenUnchanged(in WatchClause clause)
    {
        long index = context.Step.Entry.Index;
        bool hasNoEntryBetween = clause.Index + 1 == index;
        if (clause.CapacityBits is not { } bits)
            return hasNoEntryBetween;

        // The first transaction that asks for recent changes starts their recording, for the sake of later ones.
        RecentChanges changes = context.Databases.RecentChanges;
        changes.Start(bits, index, context.Now);
        return hasNoEntryBetween || changes.ProvesUnchanged(clause.Keys.Span, clause.Index);
    }

    private void Add(long index, long deadline, ReadOnlySpan<byte> keys)
    {
        // Count only changes made by log entries. A command that bypasses the log runs on one node only, and would make
        // that node's verdict differ from the others'.
        WatchSet watches = new(onChange: () =>
        {
            if (context.Step.IsApplying)
                _changed.Add(index);
        });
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
