namespace Raft.Core;

/// <summary>
/// Settings of one server. Durations refer to the time passed to <see cref="RaftServer.Periodic"/>, real or simulated.
/// <see cref="RaftServer"/> rejects a value that is out of range with <see cref="ArgumentOutOfRangeException"/>.
/// </summary>
/// <remarks>
/// For stable leadership, make the heartbeat interval several times shorter than the election timeout, and both well
/// above a round trip plus a disk sync. The server does not enforce this, but <see cref="RaftStatus.Warnings"/> reports
/// a heartbeat interval that is not shorter than the election timeout.
/// </remarks>
public sealed record RaftOptions
{
    private const long DefaultLimit = 1L << 30;
    private const long LongestDefaultHeartbeatTicks = 200 * TimeSpan.TicksPerMillisecond;

    // Null unless set explicitly, because the defaults depend on other settings.
    private readonly TimeSpan? _heartbeatInterval;
    private readonly long? _maxUncommittedBytes;
    private readonly long? _maxEntryBytes;

    /// <summary>
    /// How long a follower waits without hearing from the leader before it campaigns. The actual timeout is random,
    /// between this and twice this. More than 0, default 1000 ms.
    /// </summary>
    public TimeSpan ElectionTimeout { get; init; } = TimeSpan.FromMilliseconds(1000);

    /// <summary>
    /// How often a leader sends heartbeats if it has no new entries. More than 0. The default is 200 ms, or a fifth of
    /// <see cref="ElectionTimeout"/> if that is less.
    /// </summary>
    public TimeSpan HeartbeatInterval
    {
        get => _heartbeatInterval ?? new(Math.Clamp(ElectionTimeout.Ticks / 5, 1, LongestDefaultHeartbeatTicks));
        init => _heartbeatInterval = value;
    }

    /// <summary>
    /// A longer heartbeat interval for an idle cluster (quiescence), used after nothing has been read or written for an
    /// election timeout. Default 0, which disables quiescence.
    /// </summary>
    /// <remarks>
    /// The leader announces the interval, and slows down only for followers that have acknowledged it. The interval may
    /// therefore far exceed the election timeout, and may differ between servers. Followers of an older release keep
    /// getting normal heartbeats. If an idle leader fails, a follower notices at once when its host calls
    /// <see cref="RaftServer.PeerDisconnected"/>. Otherwise it notices when it has a read to serve, or at the latest
    /// after this interval plus a few election timeouts.
    /// </remarks>
    public TimeSpan IdleHeartbeatInterval { get; init; }

    /// <summary>
    /// How long a leadership transfer may take before the leader accepts proposals again. More than 0, default 1000 ms.
    /// </summary>
    public TimeSpan TransferTimeout { get; init; } = TimeSpan.FromMilliseconds(1000);

    /// <summary>
    /// The most non-empty AppendEntries requests in flight to one peer. On a pipelined link
    /// (<see cref="RaftServer.SetPipelineDepth"/>), several small requests count as one, unless the limit is 1. 1 or
    /// more, default 2.
    /// </summary>
    public int MaxAppendsInFlight { get; init; } = 2;

    /// <summary>
    /// The most payload bytes in one AppendEntries. A larger entry is sent alone. 1 or more, default 2 MiB.
    /// </summary>
    public long MaxAppendBytes { get; init; } = 2 * 1024 * 1024;

    /// <summary>Entries in one AppendEntries. 1 or more, default 65536.</summary>
    public int MaxAppendEntries { get; init; } = 65536;

    /// <summary>Snapshot chunks in flight to one peer. 1 or more, default 32.</summary>
    public int MaxSnapshotChunksInFlight { get; init; } = 32;

    /// <summary>The most bytes in one snapshot chunk. 1 or more, default 65536.</summary>
    public int MaxSnapshotChunkBytes { get; init; } = 65536;

    /// <summary>
    /// The most payload bytes that may wait at the leader to be committed and passed to the state machine. Beyond this
    /// limit, proposals are rejected as <see cref="ProposeResult.Overloaded"/>. So that small proposals cannot starve a
    /// large one, a proposal is exempt if it is larger than every waiting entry, with sizes rounded down to powers of
    /// two. 0 or more, default 1 GiB.
    /// </summary>
    public long MaxUncommittedBytes
    {
        get => _maxUncommittedBytes ?? DefaultLimit;
        init => _maxUncommittedBytes = value;
    }

    /// <summary>
    /// Payload bytes of one entry; a larger one is refused as <see cref="ProposeResult.TooLarge"/>. 0 or more, default
    /// 1 GiB.
    /// </summary>
    public long MaxEntryBytes
    {
        get => _maxEntryBytes ?? DefaultLimit;
        init => _maxEntryBytes = value;
    }

    /// <summary>
    /// How far <see cref="IRaftCallbacks.Apply"/> may run ahead of <see cref="RaftServer.EntriesApplied"/>, in payload
    /// bytes plus 64 per entry. 0 or more, where 0 pauses applying; default 64 MiB.
    /// </summary>
    public long MaxUnappliedBytes { get; init; } = 64 * 1024 * 1024;

    /// <summary>
    /// How many entries stay in the log although a snapshot covers them, so that a slightly lagging follower needs no
    /// snapshot. 0 or more, default 10000. For a follower that is catching up after a snapshot, the leader keeps more:
    /// up to four times the snapshot's size, or 4 MiB if that is more.
    /// </summary>
    public int KeptEntries { get; init; } = 10_000;

    /// <summary>
    /// Limits the total payload size of the entries that <see cref="KeptEntries"/> keeps in the log. 0 or more, default
    /// 16 MiB.
    /// </summary>
    public long KeptBytes { get; init; } = 16 * 1024 * 1024;

    /// <summary>
    /// Election priority, from 0 to <see cref="HighestPriority"/>, the default. A server with a higher priority
    /// campaigns sooner; the lowest waits one election timeout longer than the highest.
    /// </summary>
    public int Priority { get; init; } = HighestPriority;

    /// <summary>
    /// Lets the leader serve reads without a heartbeat round while it holds a lease (thesis, section 6.4.1). The leader
    /// gets the lease when a majority answers a round. Counted from the start of that round, the lease lasts for the
    /// shortest election timeout of that majority minus <see cref="LeaseMargin"/>. A server without this option grants
    /// no lease. A lease outlasts a restart, so set <see cref="RaftRestart.GrantedLease"/> when restarting without this
    /// option or with a shorter election timeout.
    /// The host must call <see cref="RaftServer.Periodic"/> between receiving a read and requesting it. Reads can be
    /// stale if clocks drift by more than the margin. Default false.
    /// </summary>
    public bool LeaseReads { get; init; }

    /// <summary>
    /// The assumed maximum drift between two servers' clocks over one election timeout. 0 or more, default 250 ms. A
    /// value of <see cref="ElectionTimeout"/> or more disables the lease.
    /// </summary>
    public TimeSpan LeaseMargin { get; init; } = TimeSpan.FromMilliseconds(250);

    /// <summary>The greatest <see cref="Priority"/>.</summary>
    public const int HighestPriority = 100;

    /// <summary>
    /// Returns a copy with new defaults for <c>MaxEntryBytes</c> and <c>MaxUncommittedBytes</c>. A limit that was set
    /// explicitly keeps its value.
    /// </summary>
    /// <param name="maxEntryBytes">The default of <see cref="MaxEntryBytes"/>.</param>
    /// <param name="maxUncommittedBytes">The default of <see cref="MaxUncommittedBytes"/>.</param>
    public RaftOptions WithDefaultLimits(long maxEntryBytes, long maxUncommittedBytes) => this with
    {
        MaxEntryBytes = _maxEntryBytes ?? maxEntryBytes,
        MaxUncommittedBytes = _maxUncommittedBytes ?? maxUncommittedBytes,
    };

    /// <summary>Checks the values as <see cref="RaftServer"/> does, for a host that creates its server later.</summary>
    /// <exception cref="ArgumentOutOfRangeException">A value is out of its range; the exception names the
    /// option.</exception>
    public void Validate()
    {
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(ElectionTimeout, TimeSpan.Zero, nameof(ElectionTimeout));
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(HeartbeatInterval, TimeSpan.Zero, nameof(HeartbeatInterval));
        ArgumentOutOfRangeException.ThrowIfLessThan(
            IdleHeartbeatInterval, TimeSpan.Zero, nameof(IdleHeartbeatInterval));
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(TransferTimeout, TimeSpan.Zero, nameof(TransferTimeout));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(MaxAppendsInFlight, nameof(MaxAppendsInFlight));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(MaxAppendBytes, nameof(MaxAppendBytes));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(MaxAppendEntries, nameof(MaxAppendEntries));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(MaxSnapshotChunksInFlight, nameof(MaxSnapshotChunksInFlight));
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(MaxSnapshotChunkBytes, nameof(MaxSnapshotChunkBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(MaxUncommittedBytes, nameof(MaxUncommittedBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(MaxEntryBytes, nameof(MaxEntryBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(MaxUnappliedBytes, nameof(MaxUnappliedBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(KeptEntries, nameof(KeptEntries));
        ArgumentOutOfRangeException.ThrowIfNegative(KeptBytes, nameof(KeptBytes));
        ArgumentOutOfRangeException.ThrowIfNegative(Priority, nameof(Priority));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(Priority, HighestPriority, nameof(Priority));
        ArgumentOutOfRangeException.ThrowIfLessThan(LeaseMargin, TimeSpan.Zero, nameof(LeaseMargin));
    }
}
