using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Gets the changes that a watch can see, as they are applied.</summary>
internal interface IChangeObserver
{
    void OnChange(StoreItem change);

    /// <summary>The changes of a table so far add up to a state in which it has been.</summary>
    void OnConsistent(string table);
}

/// <summary>
/// All that the nodes of a store or a dictionary replicate, and the rules by which entries change it. Values stay
/// serialized, so no code of the program runs here. Not thread-safe.
/// </summary>
/// <remarks>
/// An expired key has ceased to exist before its removal is reported. Until then, the changes of its table do not add
/// up to any state that a transaction could have seen. So for a watch, a transaction ends only once its table has no
/// such key. Commits and the leader remove the few keys of a table first, so that this rarely joins transactions.
/// </remarks>
internal sealed class ReplicatedStore
{
    /// <summary>The keys that one expiry removes, so that other entries do not wait long.</summary>
    public const int MaxExpiredPerEntry = 2000;

    /// <summary>The keys that a table loses ahead of its turn, in a commit that writes to it or in an expiry.</summary>
    public const int MaxExpiredPerTable = 64;

    private const int MaxTablesPerExpiry = 32;

    public ReplicatedStore()
    {
        Expired = new ExpiredRows(State);
        History = new ChangeHistory(table => State.FindTable(table)?.Rows > 0);
    }

    public StoreState State { get; } = new();

    public ExpiredRows Expired { get; }

    public ChangeHistory History { get; }

    public SessionTable Sessions { get; init; } = new();

    public SizeLimit Limit
    {
        get;
        set
        {
            field = value;
            History.LimitTo(value.HistoryBytes);
        }
    } = SizeLimit.None;

    public IChangeObserver? Observer { get; set; }

    /// <returns>The version of a dictionary's change, or a <see cref="CommitVerdict"/>, or else 0.</returns>
    /// <exception cref="InvalidDataException">The entry was written for another state machine.</exception>
    public long Apply(ReadOnlySpan<byte> entry, long term, long time)
    {
        switch (entry.IsEmpty ? default : (StoreEntryKind)entry[0])
        {
            case StoreEntryKind.Commit:
                AdvanceTime(time);
                return Sessions.CommitOnce(entry, term, this);
            case StoreEntryKind.Expire:
                AdvanceTime(time);
                RemoveEarliestExpired(MaxExpiredPerEntry, term);
                return 0;
            case StoreEntryKind.ExpireByTable:
                AdvanceTime(time);
                foreach (string table in Expired.TablesWithFewest(MaxTablesPerExpiry))
                    RemoveExpiredOf(table, MaxExpiredPerTable, term);

                RemoveEarliestExpired(MaxExpiredPerEntry, term);
                return 0;
            case StoreEntryKind.Limit:
                Limit = Limit.After(entry, State.Bytes);
                return 0;
            case StoreEntryKind.Claim:
                return 0;
            default:
                return Apply(new DictionaryCommand(entry), term);
        }
    }

    public void AdvanceTime(long time)
    {
        foreach (StoreItem item in State.ExpiringUntil(time))
            Expired.Add(item);

        State.Time = Math.Max(State.Time, time);
    }

    /// <summary>Stores the writes of a transaction if its reads are still true. Returns the verdict.</summary>
    public int Commit(ReadOnlySpan<byte> entry, long term)
    {
        OperationReader writes = new(entry);
        int verdict = State.Validate(ref writes);
        if (verdict != CommitVerdict.Valid || !writes.IsWrite)
            return verdict;

        if (writes.ApplicationVersion is not null && !Expired.IsEmpty)
            RemoveExpiredFor(writes, term);

        if (Limit.IsWithinReach(State.Bytes, entry.Length) && !Limit.Admits(GrowthOf(writes), State.Bytes))
            return CommitVerdict.Full;

        CommitHeader header = CommitHeader.Read(entry);
        if (writes.IsOfIndex)
        {
            State.ChangeIndexes(writes, header);
            return CommitVerdict.Valid;
        }

        // The writes are in the order of their tables.
        long stamp = header.Stamp;
        for (bool hasMore = true; hasMore;)
        {
            string table = writes.Table;
            Write(writes, stamp, term);
            hasMore = writes.MoveNext();
            if (!hasMore || writes.Table != table)
                EndTransaction(table);
        }

        return CommitVerdict.Valid;
    }

    /// <summary>Adds an item of a snapshot, or makes a change that its history has.</summary>
    public void Load(StoreItem change, bool isInHistory)
    {
        State.Load(change);
        if (isInHistory)
            Publish(change.Keys is null ? change : change with { Keys = null });
    }

    /// <summary>Returns the version of the change, or 0 if the condition fails or there is nothing to remove.</summary>
    private long Apply(in DictionaryCommand command, long term)
    {
        StoreItem? former = State.Find(StoreItem.DictionaryTable, command.Key);
        long current = former?.Version ?? 0;
        bool isExpected = command.ExpectedVersion == DictionaryCommand.AnyVersion || command.ExpectedVersion == current;
        if (!isExpected || (command.Removes && current == 0))
            return 0;

        long version = NextVersion(StoreItem.DictionaryTable, term);
        byte[]? value = command.Removes ? null : command.Value.ToArray();
        StoreItem change = new(StoreItem.DictionaryTable, former?.Key ?? command.Key, value, version, Stamp: version);
        if (Limit != SizeLimit.None && !Limit.Admits(GrowthOf(former, change), State.Bytes))
            return CommitVerdict.Full;

        Put(change);
        EndTransaction(change.Table);
        return version;
    }

    private Growth GrowthOf(OperationReader writes)
    {
        Growth growth = default;
        do
        {
            StoredTable? table = State.FindTable(writes.Table);
            long before = table?.CostOf(State.FindEvenIfExpired(writes.Table, writes.Key)) ?? 0;
            long after = CostAfter(writes, table, before);
            bool isSmall = Limit.IsSmall(table);
            bool expires = writes is { Kind: Operation.Set, Lifetime: not (0 or OperationReader.SameExpiry) }
                && writes.Table != StoreItem.RequestTable;
            growth = growth.With(before, after, isSmall, isLease: isSmall && expires);
        }
        while (writes.MoveNext());
        return growth;
    }

    private static long CostAfter(in OperationReader write, StoredTable? table, long before)
    {
        long ofRow = StoreItem.CostOf(write.Key, write.Value.Length);
        ByteReader keys = new(write.Keys, from: 0);
        return write.Kind switch
        {
            Operation.Set when table?.Indexes is [_, ..] => ofRow + table.KeysOf(write.Keys).Sum(key => key.Cost),
            Operation.Set => ofRow,
            Operation.Remove => 0,
            Operation.Fill when before > 0 => before + IndexKey.Read(ref keys).Cost,
            _ => before,
        };
    }

    private static Growth GrowthOf(StoreItem? former, StoreItem change) =>
        default(Growth).With(former?.Cost ?? 0, change.Value is null ? 0 : change.Cost);

    /// <summary>Removes as many expired keys as a commit sets expiring ones, so that they cannot pile up.</summary>
    private void RemoveExpiredFor(OperationReader writes, long term)
    {
        string? table = null;
        int expiring = 0;
        do
        {
            if (writes.Table != table)
                RemoveExpiredOf(table = writes.Table, MaxExpiredPerTable, term);

            expiring += writes is { Kind: Operation.Set, Lifetime: not 0 } ? 1 : 0;
        }
        while (writes.MoveNext());
        RemoveEarliestExpired(expiring, term);
    }

    private void RemoveEarliestExpired(int count, long term)
    {
        for (int left = count; left > 0 && State.FirstToExpire is { } item && State.HasExpired(item); left--)
            RemoveExpiredOf(item.Table, count: 1, term);
    }

    private void RemoveExpiredOf(string table, int count, long term)
    {
        for (int left = count; left > 0 && Expired.Take(table) is { } item; left--)
        {
            long version = NextVersion(item.Table, term);
            Put(new StoreItem(item.Table, item.Key, Value: null, version, Stamp: version));
            EndTransaction(item.Table);
        }
    }

    private void Write(in OperationReader write, long stamp, long term)
    {
        StoreItem? former = State.FindEvenIfExpired(write.Table, write.Key);
        bool removes = write.Kind == Operation.Remove;

        // A watch must also see the expiry of a key that is set again before it was removed.
        if (former is not null && (removes || State.HasExpired(former)))
            Put(new StoreItem(former.Table, former.Key, Value: null, NextVersion(former.Table, term), stamp));

        if (removes)
            return;

        string key = former?.Key ?? write.Key; // one string for all changes of a key in the history

        // A transaction that keeps a value or an expiry has read the row, so that still exists.
        StoreItem? touched = write.Kind == Operation.Touch ? former : null;
        long expiresAt = write.Lifetime switch
        {
            0 => 0,
            OperationReader.SameExpiry => former!.ExpiresAt,
            _ => State.Time + write.Lifetime,
        };
        byte[] value = touched?.Value ?? write.Value.ToArray();
        long version = NextVersion(write.Table, term);
        Put(new StoreItem(write.Table, key, value, version, stamp, expiresAt), write.Keys, touched);
    }

    // A cluster that is restored or recovered gets a very high term, which makes the version jump above all versions
    // of the old cluster. In any other cluster, FirstVersion is 0.
    private long NextVersion(string table, long term) =>
        table == StoreItem.RequestTable ? 0 : Math.Max(State.Version + 1, RestoredTerms.FirstVersion(term));

    private void Put(StoreItem change, ReadOnlySpan<byte> keys = default, StoreItem? touched = null)
    {
        Expired.OnReplaced(State.Put(change, keys, touched));
        Publish(change);
    }

    private void Publish(StoreItem change)
    {
        if (change.Version == 0)
            return;

        State.Version = change.Version;
        History.Add(change);
        Observer?.OnChange(change);
    }

    private void EndTransaction(string table)
    {
        if (Expired.HasAnyIn(table))
            History.JoinLatestToNext(table);
        else
            Observer?.OnConsistent(table);
    }
}
