using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Limping;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// One member of a Raft cluster with its files, its clock, its disk space and its snapshots. This is the part of
/// <see cref="RaftReplica{TWaiter}"/> that does not depend on how requests are represented.
/// </summary>
/// <remarks>
/// <para>
/// Life cycle: <see cref="Open"/> the directory, give the files an identity if they have none,
/// <see cref="Start(RaftOptions)"/>, and finally <see cref="Dispose"/>. Also call StartClock once, before or after
/// Start. Start does not call it, and timeouts and heartbeats depend on its ticks.
/// </para>
/// <para>
/// Every input to Raft is a <i>step</i>: it runs under one short lock, on the calling thread. After the lock is
/// released, the same thread sends the messages and signals the <see cref="ApplyLoop"/>. Methods and properties are
/// thread-safe unless documented otherwise.
/// </para>
/// <para>
/// A signalled apply loop may run <i>inline</i>, on the signalling thread. A thread that must not be delayed by the
/// state machine holds an InlineBan, which sends that work to the loop's own thread.
/// </para>
/// <para>
/// The <i>driver</i> (RaftDriver) belongs to the subclass. It connects the Raft server to the files and links, and
/// tracks pending proposals and reads. It calls this class back through IDriverOwner.
/// </para>
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public abstract class RaftReplica : IPeerReceiver, IDriverOwner, IDisposable
{
    private static readonly TimeSpan ShortestTick = TimeSpan.FromMilliseconds(1);
    // The longest tick interval while the log is quickly using up the free disk space.
    private static readonly TimeSpan FillingDiskTick = TimeSpan.FromMilliseconds(10);
    // If other work occupies a socket thread for longer than this, a new thread takes over its sockets.
    private static readonly TimeSpan LongestInlineWork = TimeSpan.FromMilliseconds(20);
    // Housekeeping continues at about this interval while the cluster is quiescent (idle, with fewer heartbeats).
    private static readonly TimeSpan LongestSleep = TimeSpan.FromSeconds(1);

    private readonly ReplicaOptions _options;
    private readonly IReplicaHost _host;
    private INodeClock? _clock;
    private TimeSpan _stopTimeout;
    private long _lastHousekeepingAt;
    private (TimeSpan Lease, long DueAt)? _deferredLease; // see RecordLease
    private bool _isStopped;

    private protected RaftReplica(ReplicaOptions options, IReplicaHost host, ApplyLoop loop, ISnapshotFormat format)
    {
        _options = options;
        _host = host;
        Loop = loop;
        TimeProvider time = options.TimeProvider;
        Disk = new DiskBudget(() => format.MaxLogBytes, () => format.MaxSnapshotBytes, time, options.Logger);
        Clocks = new PeerClocks(
            options.WallClock ?? (() => time.GetUtcNow().ToUnixTimeMilliseconds()), time.Milliseconds);
        ClusterClock = new ClusterClock(() => Clocks.MajorityTime, time.Milliseconds);
        Rotation = new SnapshotRotation(() => NodeId, options.SnapshotSpacing, time);
        Snapshots = new SnapshotManager(this, loop, format, options);
        Scrubber = new DiskScrubber(this, options.Logger);
        loop.Attach(this);
    }

    /// <summary>Raised at the end of every tick, on the clock's thread and outside a step.</summary>
    public event Action? Ticked;

    /// <summary>Raised periodically within a step, while the replica runs.</summary>
    public event Action<RaftServer>? Housekeeping;

    /// <summary>Raised on the log's thread after a sync, once the sync has been reported to Raft.</summary>
    public event Action<RaftLog>? LogSynced;

    /// <summary>Raised within a step when the role, the term or the leader has changed.</summary>
    public event Action<RaftChange>? StateChanged;

    /// <summary>The identity, log and snapshot on disk; null before <see cref="Open"/>.</summary>
    public ReplicaFiles? Files { get; private set; }

    /// <summary>The id of this member; 0 while it belongs to no cluster.</summary>
    public int NodeId => Files?.Identity.NodeId ?? 0;

    /// <summary>Whether Raft runs: from the start until the replica stops or a step fails.</summary>
    public bool IsStarted => Steps.Server is not null;

    /// <summary>The role, the term and the leader, as of their last change.</summary>
    public abstract RaftChange State { get; }

    /// <summary>Runs the state machine.</summary>
    public ApplyLoop Loop { get; }

    /// <summary>Takes and installs snapshots.</summary>
    public SnapshotManager Snapshots { get; }

    /// <summary>Finds and repairs damage in the files.</summary>
    public DiskScrubber Scrubber { get; }

    /// <summary>Compares hashes of the members' states, and repairs this member if it has diverged.</summary>
    public abstract StateDigests Digests { get; }

    /// <summary>Gets past entries that cannot be applied; null without <see cref="ReplicaOptions.HoldHost"/>.</summary>
    public EntryHolds? Holds { get; private protected init; }

    /// <summary>Tells whether the disks have space for more entries.</summary>
    public DiskBudget Disk { get; }

    /// <summary>Compares the wall clocks of the members.</summary>
    public PeerClocks Clocks { get; }

    /// <summary>The clock for the timestamps of entries, which keeps running if the wall clocks are set back.</summary>
    public ClusterClock ClusterClock { get; }

    internal TimeProvider Time => _options.TimeProvider;

    /// <summary>Whether this member leads, or has a connection on which it can forward proposals.</summary>
    public abstract bool ReachesLeader { get; }

    /// <summary>How often proposals or reads have timed out.</summary>
    internal abstract long Timeouts { get; }

    /// <summary>Lets the members take their snapshots one after the other.</summary>
    internal SnapshotRotation Rotation { get; }

    /// <summary>Finds members that run but are slow.</summary>
    internal abstract LimpDetector Limping { get; }

    /// <summary>Owns the lock of the steps, and the Raft server that it guards.</summary>
    internal abstract RaftSteps Steps { get; }

    /// <summary>Tracks which members have a working disk, and so can acknowledge entries.</summary>
    internal abstract Acknowledgers Acknowledgers { get; }

    /// <summary>Counts the members that have synced an entry.</summary>
    internal abstract DurabilityTracker Durability { get; }

    long IDriverOwner.AppliedIndex => Loop.AppliedIndex;

    /// <summary>Takes ownership of the files in a data directory. They are closed by <see cref="Dispose"/>.</summary>
    public void Open(ReplicaFiles files)
    {
        if (Files is not null)
            throw new InvalidOperationException("The replica is open already.");

        Files = files;
    }

    /// <summary>
    /// Starts the clock: the thread or timer whose ticks drive timeouts and housekeeping until the replica stops. It
    /// ticks even while this node belongs to no cluster.
    /// </summary>
    public void StartClock()
    {
        // The provider tells the time; BootClock is the real, monotonic one. The other three "clocks" call Tick:
        //   SharedClock   on threads that the nodes of the process share, in real or simulated time
        //   RaftClock     on a thread of its own, in real time
        //   TimerClock    from a timer of any other provider, such as a test's
        TimeProvider time = _options.TimeProvider;
        if (_options.SharesClock && (time is BootClock || Platform.IsSimulated))
        {
            _clock = new SharedClock(PlanNextTick, Tick);
            Steps.WakeClock = _clock.Wake; // only this kind of clock sleeps while the cluster is quiescent
            return;
        }

        if (time is BootClock)
            _clock = new RaftClock(PlanNextTick, Tick);
        else
            _clock = new TimerClock(time, PlanNextTick, Tick);
    }

    /// <summary>
    /// Recovers the log, or creates it. The files must have an identity (a cluster id and a node id).
    /// </summary>
    /// <exception cref="StorageException">The log is damaged, belongs to another node, or cannot be used.</exception>
    public RaftLog OpenLog()
    {
        ReplicaFiles files = Files ?? throw new InvalidOperationException("The replica is not open.");
        if (files.Log is { } opened)
            return opened;

        RaftLog log = files.OpenLog(ConfigureLog, _options.Logger);
        log.Synced = () => OnLogSynced(log);
        log.Failed = OnLogFailed;
        log.Prefetched = () => Step(static server => server.Replicate());
        return log;
    }

    /// <summary>Recovers the log, loads the latest snapshot and starts Raft. The files must have an identity.</summary>
    /// <exception cref="StorageException">The files are damaged, or do not fit together.</exception>
    public void Start(RaftOptions options)
    {
        OpenLog();
        Start(options, Snapshots.Installer.LoadLatest());
    }

    /// <summary>Starts Raft with a state that the program has loaded itself.</summary>
    /// <param name="options">The settings of the algorithm.</param>
    /// <param name="snapshot">The snapshot that was loaded; null if the state precedes the first entry.</param>
    /// <exception cref="StorageException">The files are damaged, or do not fit together.</exception>
    public void Start(RaftOptions options, RaftSnapshot? snapshot)
    {
        RaftLog log = OpenLog();
        RaftRestart restart = Files!.Restart(snapshot);
        log.SnapshotTime = snapshot?.Time ?? 0;
        log.CanRepairDamage = true; // the Scrubber does so, by compacting the damaged entries
        if (snapshot is not null)
        {
            Files.Snapshots.ComputeChecksum();
            Snapshots.Installer.StartFrom(snapshot);
        }

        Holds?.Open();
        Files.OnStarting(); // records how much is durable, so that a later start can detect lost data
        RecordLease(restart.GrantedLease, options.LeaseReads ? options.ElectionTimeout : TimeSpan.Zero);
        _stopTimeout = options.ElectionTimeout;
        using (Steps.Lock())
        {
            if (_isStopped)
                return;

            StartDriver(callbacks => new RaftServer(NodeId, options, log, callbacks, _options.Random, restart));
            OnServerStarted(Steps.Server!, log, snapshot);
        }
    }

    /// <summary>Runs an input to Raft as a step. Does nothing while Raft is not running.</summary>
    public void Step(Action<RaftServer> input) => Steps.Step(input);

    /// <summary>
    /// Reads from Raft under its lock; returns <paramref name="otherwise"/> while Raft is not running.
    /// </summary>
    public T Read<T>(Func<RaftServer, T> read, T otherwise)
    {
        using (Steps.Lock())
            return Steps.Server is { } server ? read(server) : otherwise;
    }

    /// <summary>Like <see cref="Read{T}(Func{RaftServer, T}, T)"/>, with access to the log.</summary>
    public T Read<T>(Func<RaftServer, RaftLog, T> read, T otherwise) => Steps.Read(read, otherwise);

    /// <summary>The members as of an applied entry; empty while Raft is not running.</summary>
    public ClusterConfiguration ConfigurationAt(long index)
    {
        using (Steps.Lock())
            return Steps.Server?.ConfigurationAt(index) ?? ClusterConfiguration.Empty;
    }

    /// <summary>
    /// Runs an action under the lock of the steps, even if Raft has not started, and then sends the messages that the
    /// action has queued. Use it to change the links to other members.
    /// </summary>
    public void Synchronize(Action action)
    {
        using (Steps.Lock())
            action();

        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        Flush();
    }

    /// <summary>Handles a frame from another member. Its bytes need to be valid only during the call.</summary>
    /// <exception cref="FormatException">The frame is damaged or of an unknown kind.</exception>
    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        // Applying entries on this thread would stall the connection, which is not read until this call returns.
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        Steps.Receive(from, frame, scratch);
    }

    /// <inheritdoc/>
    public void Receiving(int from, ReadOnlyMemory<byte> start)
    {
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        if (PeerCodec.TermOfLongFrame(start) is not { } term)
            return;

        // The start of a long frame counts as contact with its sender, unless the LimpDetector ignores that member.
        Steps.Step(
            static (server, part) =>
            {
                part.Limping.OnPartialFrame(part.from, part.Length);
                if (!part.Limping.Ignores(part.from))
                    server.Receiving(part.from, part.term);
            },
            (Limping, from, term, start.Length));
    }

    /// <summary>
    /// Reports that a member's connection has ended. If that member was the leader, an election begins early.
    /// </summary>
    public void Disconnected(int from)
    {
        Step(server =>
        {
            Steps.AdvanceTime(server); // timeouts that begin here must count from now
            server.PeerDisconnected(from);
        });
        _clock?.Wake();
    }

    /// <summary>
    /// Stops Raft and the clock. Every pending proposal and read is refused or reported as lost. If the apply loop
    /// delivers those outcomes, the caller must signal the loop afterwards.
    /// </summary>
    public void Stop()
    {
        using (Steps.Lock())
        {
            _isStopped = true;
            StopDriver();
            Digests.Stop();
            Holds?.Stop();
        }

        _clock?.Dispose();
    }

    /// <summary>Stops the replica and its apply loop, and closes the files. The directory stays locked.</summary>
    public void Close()
    {
        Stop();
        Snapshots.Installer.Join(_stopTimeout);
        Digests.JoinCopyThread(_stopTimeout);
        Loop.Dispose();
        Files?.Close();
    }

    /// <summary>Closes the replica and unlocks its directory.</summary>
    public void Dispose()
    {
        Close();
        Files?.Dispose();
        GC.SuppressFinalize(this);
    }

    void IDriverOwner.OnSnapshotReceived(RaftSnapshot snapshot) => Snapshots.Installer.OnReceived(snapshot);

    void IDriverOwner.OnStateChanged(in RaftChange change) => StateChanged?.Invoke(change);

    void IDriverOwner.OnFlushed() => Loop.Signal();

    /// <summary>Advances time for Raft and for all deadlines. Called by the clock, or by a test.</summary>
    internal void Tick()
    {
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Clock);
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline(); // this thread sends the heartbeats
        try
        {
            RunTick();
        }
        catch (Exception exception)
        {
            Fail(exception); // on the clock's thread, it would end the process with all of its nodes
        }
    }

    /// <summary>Replaces the files after a failed start.</summary>
    internal void Reopen(Func<ReplicaFiles> open)
    {
        Invariant.Check(!IsStarted, "Raft must not have seen the old files.");
        Files?.Dispose();
        Files = null;
        Files = open();
    }

    /// <summary>Reports a fault from which the replica cannot recover.</summary>
    internal void Fail(Exception exception) => _host.Fail(exception);

    /// <summary>Called by the apply loop after a batch with entries.</summary>
    internal abstract void OnApplied();

    /// <summary>
    /// If an installed snapshot may contain a pending proposal, reports that proposal as lost (outcome unknown). Called
    /// within a step.
    /// </summary>
    internal abstract void FailProposalsInSnapshot(
        EntryId last, ClusterConfiguration members, AppliedProposals applied);

    /// <summary>Starts the driver, which creates the Raft server with the given function.</summary>
    private protected abstract void StartDriver(Func<IRaftCallbacks, RaftServer> create);

    private protected abstract void StopDriver();

    /// <summary>Advances time for Raft and for the deadlines of requests.</summary>
    private protected abstract void TickDriver();

    /// <summary>Sends the queued messages and signals the apply loop. Called outside the lock.</summary>
    private protected abstract void Flush();

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    private void OnServerStarted(RaftServer server, RaftLog log, RaftSnapshot? snapshot)
    {
        Holds?.Start(server);

        // The snapshot of the member that bootstrapped the cluster may hold imported data, which is in no log entry.
        bool mayHoldImport = snapshot is not null && BeginsWithOwnBootstrap(log);

        // The cluster's state originates from a member that has imported it, is bootstrapping (IsFounding), or is
        // alone. Its state hash counts in comparisons at once, while another member's must first match a trusted one.
        bool isOriginOfState = mayHoldImport || Files!.Identity.IsFounding || IsAloneIn(server.Configuration);
        Digests.Start(server, isOriginOfState);

        // Without the first entry, new members get the snapshot instead of replaying the log onto an empty state.
        if (mayHoldImport)
            server.CompactLog(1);

        // Reported notifies the host of each snapshot that Raft is given, here the one loaded at startup. RaftNode uses
        // it to track the oldest application version that its files need.
        if (snapshot is not null)
            Snapshots.Reported?.Invoke(server, snapshot.Id);
    }

    private bool IsAloneIn(ClusterConfiguration members) => members.Members is [var only] && only.Id == NodeId;

    private bool BeginsWithOwnBootstrap(RaftLog log)
    {
        if (log.Base.Index != 0 || log.Last.Index == 0)
            return false;

        LogEntry first = log.Slice(1, 1, long.MaxValue).Span[0];
        return first.Type == EntryType.Configuration && IsAloneIn(ClusterConfiguration.Decode(first.Payload.Span));
    }

    private RaftLogOptions ConfigureLog(RaftLogOptions defaults)
    {
        RaftLogOptions forDisk = Disk.Begin(Files!, defaults);
        return _options.ConfigureLog?.Invoke(forDisk) ?? forDisk;
    }

    /// <summary>Returns the time until the next tick, and puts the clock to sleep in a quiescent cluster.</summary>
    private TimeSpan PlanNextTick()
    {
        TimeSpan next = TryBeginSleep() ?? _host.TickInterval;

        // Tick exactly when the election timeout expires. If timeouts were rounded up to a common tick interval,
        // servers that drew different timeouts would still campaign together and split the vote.
        next = Min(next, Read(static server => server.UntilCampaign, TimeSpan.MaxValue));
        if (Disk.IsFilling)
            next = Min(next, FillingDiskTick);

        return next > ShortestTick ? next : ShortestTick;
    }

    /// <summary>Returns how long the clock sleeps unless a step wakes it, or null if it must keep ticking.</summary>
    private TimeSpan? TryBeginSleep()
    {
        using (Steps.Lock())
        {
            if (Steps.Server is not { } server || !Steps.TrySleep(server))
                return null;

            // Round up to a common grid, so that the process wakes once for many replicas. A heartbeat is then late by
            // at most a quarter of the election timeout.
            long grid = Math.Max(1, Min(server.Options.ElectionTimeout, LongestSleep).Ticks / 4);
            long now = Time.Elapsed().Ticks;
            long due = now + Min(server.UntilDue, LongestSleep).Ticks;
            long dueOnGrid = due + grid - (due % grid);
            return new TimeSpan(dueOnGrid - now);
        }
    }

    private void RunTick()
    {
        SocketLoop.ReplaceStalledThreads(LongestInlineWork);
        if (State.Role == RaftRole.Leader)
            ClusterClock.OnLeaderTick(Loop.ClusterTime);
        else
            ClusterClock.OnFollowerTick(Loop.ClusterTime, Loop.LastApplied.Term);

        TickDriver();
        long now = _options.TimeProvider.Milliseconds();
        bool isHousekeepingDue = now - _lastHousekeepingAt >= _options.HousekeepingInterval.TotalMilliseconds;
        if (IsStarted && (isHousekeepingDue || Disk.IsFilling))
        {
            _lastHousekeepingAt = now;
            Files!.Log!.LookForRoom(); // measures the free disk space, and deletes spare segments if it is low
            Step(RunHousekeeping);
        }

        Snapshots.TakeIfDue();
        Scrubber.Tick(now);
        Ticked?.Invoke();
    }

    /// <summary>
    /// Stores the length of the read leases that this member grants, so that it does not vote for that long after a
    /// restart. "recorded" is the stored length, and "granted" that of this run. A longer length is written at once,
    /// before any such lease is granted. A shorter one is written by housekeeping, after the previous run's leases have
    /// expired.
    /// </summary>
    private void RecordLease(TimeSpan recorded, TimeSpan granted)
    {
        if (granted > recorded)
            new LeaseFile(Files!).Write(granted);
        else if (granted < recorded)
            _deferredLease = (granted, _options.TimeProvider.Milliseconds() + (long)recorded.TotalMilliseconds);
    }

    private void RecordDeferredLeaseIfDue()
    {
        // RunTick has just set _lastHousekeepingAt to the present time.
        if (_deferredLease is var (lease, dueAt) && _lastHousekeepingAt > dueAt && !Disk.IsFilling)
        {
            _deferredLease = null;
            new LeaseFile(Files!).Write(lease);
        }
    }

    private void RunHousekeeping(RaftServer server)
    {
        RecordDeferredLeaseIfDue();
        Disk.Check(server, Acknowledgers, canSave: Snapshots.ConsecutiveFailures == 0);
        if (server.Role == RaftRole.Leader)
            Rotation.Decide(server); // whose turn it is to take a snapshot

        Housekeeping?.Invoke(server);
    }

    private void OnLogSynced(RaftLog log)
    {
        if (State.Role == RaftRole.Leader)
        {
            Steps.LogSynced();
        }
        else
        {
            // On a follower, do not run the apply loop on the log's thread: that would delay the next sync, which the
            // leader is waiting for.
            using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
            Steps.LogSynced();
        }

        LogSynced?.Invoke(log);
    }

    /// <summary>
    /// Handles a failed log. Nothing can become durable any more, so a leader steps down and lets another member take
    /// over.
    /// </summary>
    private void OnLogFailed(Exception exception)
    {
        Step(server => server.DiskStalled(exception.Message));
        _host.OnLogFailed(exception);
    }
}
