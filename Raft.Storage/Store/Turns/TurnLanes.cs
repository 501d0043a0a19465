namespace Raft.Storage.Store;

/// <summary>
/// Decides which of one node's calls need a turn, and in which <see cref="TurnLane"/> they wait. It has no clock and no
/// thread, and is not thread-safe.
/// </summary>
/// <remarks>
/// A call waits in one lane only, which has all tables that it competes for. Tables that it merely uses, such as one of
/// settings, do not count, because they would tie unrelated calls together.
/// </remarks>
/// <param name="options">The node's settings.</param>
/// <param name="firstId">A random number, from which the lanes' ids are counted.</param>
internal sealed class TurnLanes(RaftNodeOptions options, long firstId)
{
    /// <summary>Further calls share two lanes for all tables.</summary>
    public const int MaxLanes = 128;

    private readonly List<TurnLane> _lanes = [];
    private long _nextId = firstId;
    private TimeSpan _suspendedUntil;

    public TurnOrder Order { get; } = new();

    /// <summary>How long the others wait for a holder with quick functions, and so what its loss costs.</summary>
    public TimeSpan Allowance { get; } =
        TimeSpan.FromTicks(Math.Min(options.Raft.ElectionTimeout.Ticks, options.Timeout.Ticks / 4));

    /// <summary>How often a sole holder renews its claim.</summary>
    public TimeSpan Period => Allowance / 4;

    /// <summary>The space for tables and keys in a claim.</summary>
    public long MaxClaimBytes { get; } = Math.Min(32 * 1024, options.Raft.MaxEntryBytes - TurnClaim.HeaderSize);

    public TimeSpan AllowanceFor(TransactionCall call) =>
        TimeSpan.FromTicks(Math.Min((Allowance + (2 * call.Duration)).Ticks, options.Timeout.Ticks / 2));

    /// <summary>Whether the calls go on without turns for now, and so get the reason for a refused claim.</summary>
    public bool IsSuspended(TimeSpan now) => now < _suspendedUntil;

    /// <summary>Called when a claim was refused. If that was at once, as with full disks, the turns pause.</summary>
    public void OnClaimRefused(TimeSpan duration, TimeSpan now)
    {
        if (duration < Allowance)
            _suspendedUntil = now + Period;
    }

    /// <summary>Whether a call must wait for a turn: it is starving, or writes a hot key.</summary>
    public bool NeedsTurn(TransactionCall call, TimeSpan now)
    {
        Order.DropLapsed(now);
        if (IsSuspended(now))
            return false;

        bool writesHotKey = AddTablesOfHotWrites(call, except: TableSet.Empty);
        return writesHotKey || (call.IsStarving && call.ContestedTables.Count > 0);
    }

    /// <summary>
    /// Whether a call that is due in a lane must wait in another, because a key that it writes in another table has
    /// become hot meanwhile.
    /// </summary>
    public bool HasOutgrown(TurnLane lane, TransactionCall call) =>
        Order.Count > 1 + lane.Place?.Behind && AddTablesOfHotWrites(call, except: lane.Tables);

    /// <summary>Queues a call that needs a turn, and returns its lane.</summary>
    public TurnLane Enqueue(TurnWaiter waiter, TimeSpan now)
    {
        TransactionCall call = waiter.Call;
        bool fitsInClaim = ContestedKeys.CanName(call.ContestedTables, MaxClaimBytes);
        TableSet tables = fitsInClaim ? call.ContestedTables : TableSet.All;
        TurnLane lane = Find(tables, call.IsSlow, now) ?? Add(tables, call.IsSlow, now);
        if (lane.Tables.Count == tables.Count)
            lane.NeededAt = now;

        lane.Enqueue(waiter);
        return lane;
    }

    public void Remove(TurnLane idle) => _lanes.Remove(idle);

    private bool AddTablesOfHotWrites(TransactionCall call, TableSet except)
    {
        bool writesHotKey = false;
        for (OperationReader operations = new(call.Entry); operations.MoveNext();)
        {
            bool isChecked = operations.IsWrite && !except.Contains(operations.Table);
            if (isChecked && Order.IsHot(operations.Table, operations.Key))
            {
                call.Contested ??= operations.Range;
                call.ContestedTables = call.ContestedTables.With(operations.Table);
                writesHotKey = true;
            }
        }

        return writesHotKey;
    }

    /// <summary>
    /// A quick call joins the widest lane with its tables that others still need. It would have to take turns with that
    /// lane anyway, and each change of turns costs a round trip.
    /// </summary>
    private TurnLane? Find(TableSet tables, bool isSlow, TimeSpan now)
    {
        TurnLane? widest = null;
        foreach (TurnLane lane in _lanes)
        {
            bool mayJoin = lane.Tables.Count == tables.Count || (!isSlow && now - lane.NeededAt < Period);
            if (mayJoin && lane.IsSlow == isSlow && lane.Tables.Count > (widest?.Tables.Count ?? 0)
                && lane.Tables.Covers(tables))
            {
                widest = lane;
            }
        }

        return widest;
    }

    private TurnLane Add(TableSet tables, bool isSlow, TimeSpan now)
    {
        if (_lanes.Count >= MaxLanes && tables != TableSet.All)
            return Find(TableSet.All, isSlow, now) ?? Add(TableSet.All, isSlow, now);

        _lanes.Add(new TurnLane(_nextId++, tables, isSlow, this) { NeededAt = now });
        return _lanes[^1];
    }
}
