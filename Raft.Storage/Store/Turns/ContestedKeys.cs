namespace Raft.Storage.Store;

/// <summary>
/// The keys that this node's next claim declares hot. A key stays for one or two periods after the last sign that
/// transactions compete for it. Not thread-safe.
/// </summary>
/// <param name="maxBytes">The space for keys in a claim.</param>
internal sealed class ContestedKeys(long maxBytes)
{
    /// <summary>The losses in its turn after which a transaction claims whole tables, since its keys vary.</summary>
    private const int MaxLossesInTurn = 2;

    private HotKeys _ofThisPeriod = new(maxBytes);
    private HotKeys _ofTwoPeriods = new(maxBytes);
    private TimeSpan _periodBegan;

    /// <summary>Whether keys were added since the last claim.</summary>
    public bool HasNewKeys { get; private set; }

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
            _ofThisPeriod = new HotKeys(maxBytes);
            _periodBegan = now;
        }

        HasNewKeys = false;
        return _ofTwoPeriods;
    }

    public void Clear()
    {
        _ofThisPeriod = new HotKeys(maxBytes);
        _ofTwoPeriods = new HotKeys(maxBytes);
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
        _ofThisPeriod.Add(range, isRequired);
        bool hasGrown = _ofTwoPeriods.Add(range, isRequired);
        HasNewKeys |= hasGrown;
        return hasGrown;
    }
}
