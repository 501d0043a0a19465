namespace Raft.Storage.Store;

/// <summary>
/// The keys that a lane's next claim declares hot. A key stays for one or two periods after the last sign that
/// transactions compete for it. Not thread-safe.
/// </summary>
/// <param name="tables">The lane's tables. Keys of other tables are left out.</param>
/// <param name="maxBytes">The space in a claim, of which the tables and the keys each get half.</param>
internal sealed class ContestedKeys(TableSet tables, long maxBytes)
{
    /// <summary>The losses in its turn after which a transaction claims whole tables, since its keys vary.</summary>
    private const int MaxLossesInTurn = 2;

    private HotKeys _ofThisPeriod = new(maxBytes / 2);
    private HotKeys _ofTwoPeriods = new(maxBytes / 2);
    private TimeSpan _periodBegan;

    /// <summary>Whether keys were added since the last claim.</summary>
    public bool HasNewKeys { get; private set; }

    /// <summary>Whether a claim has space to name each table twice: as one of its lane, and as wholly hot.</summary>
    public static bool CanName(TableSet tables, long maxBytes)
    {
        long bytes = 0;
        foreach (string table in tables.Names)
            bytes += 2 * HotKeys.SizeOf(new KeyRange(table));

        return bytes <= maxBytes / 2;
    }

    /// <summary>Adds all that a starving transaction has read. Returns whether any of it is new.</summary>
    public bool Protect(TransactionCall call)
    {
        bool hasGrown = false;
        OperationReader reads = new(call.Entry);
        while (!_ofThisPeriod.IsEverything && reads.MoveNext() && !reads.IsWrite)
            hasGrown |= Add(call.LossesInTurn >= MaxLossesInTurn ? new(reads.Table) : reads.Range, isRequired: true);

        return hasGrown;
    }

    /// <summary>Adds the keys because of which a function had to run again.</summary>
    /// <param name="conflict">The read that had changed.</param>
    /// <param name="call">The call, after its next run.</param>
    public void OnRerun(KeyRange conflict, TransactionCall call)
    {
        // The takers of a queue compete for its first item, which is another key each time.
        bool hasMovedOn = call.HasWrites && !Writes(call.Entry, conflict);
        Add(hasMovedOn ? new KeyRange(conflict.Table) : conflict, isRequired: false);
    }

    /// <summary>Returns the keys for a claim. They change with the next call of another method.</summary>
    public HotKeys TakeForClaim(TimeSpan now, TimeSpan period)
    {
        if (now - _periodBegan >= period)
        {
            _ofTwoPeriods = _ofThisPeriod;
            _ofThisPeriod = new HotKeys(maxBytes / 2);
            _periodBegan = now;
        }

        HasNewKeys = false;
        return _ofTwoPeriods;
    }

    public void Clear()
    {
        _ofThisPeriod = new HotKeys(maxBytes / 2);
        _ofTwoPeriods = new HotKeys(maxBytes / 2);
        HasNewKeys = false;
    }

    private static bool Writes(byte[] entry, KeyRange range)
    {
        OperationReader operations = new(entry);
        while (operations.MoveNext())
        {
            if (operations.IsWrite && range.Contains(operations.Table, operations.Key))
                return true;
        }

        return false;
    }

    private bool Add(KeyRange range, bool isRequired)
    {
        if (!tables.Contains(range.Table))
            return false;

        AddTo(_ofThisPeriod, range, isRequired);
        bool hasGrown = AddTo(_ofTwoPeriods, range, isRequired);
        HasNewKeys |= hasGrown;
        return hasGrown;
    }

    // A lane for all tables has no space to name them.
    private bool AddTo(HotKeys keys, KeyRange range, bool isRequired)
    {
        if (tables != TableSet.All)
            return keys.Add(range, isRequired);

        bool hasGrown = !keys.IsEverything;
        keys.IsEverything = true;
        return hasGrown;
    }
}
