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
/// Every step runs under one short lock, on the calling thread. After the lock is released, the same thread sends the
/// messages and signals the <see cref="ApplyLoop"/>. Methods and properties are thread-safe unless documented
/// otherwise.
/// </para>
/// <para>
/// A signalled apply loop may run <i>inline</i>, on the signalling thread. A thread that must not be delayed by the
/// state machine holds an InlineBan, which sends that work to the loop's own thread.
/// </para>
/// </remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public abstract class RaftReplica : IDriverOwner, IDisposable
{
    // If other work occupies a socket thread for longer than this, a new thread takes over its sockets.
    private static readonly TimeSpan LongestInlineWork = TimeSpan.FromMilliseconds(20);

    private readonly ReplicaOptions _options;
    private readonly IReplicaHost _host;
    private readonly TickScheduler _ticks;
    private readonly LeaseRecorder _leaseRecorder;
    private TimeSpan _stopTimeout;
    private long _housekeepingStartedAt;
    private bool _isStopped;

    private protected RaftReplica(ReplicaOptions options, IReplicaHost host, ApplyLoop loop, ISnapshotFormat format)
    {
        _options = options;
        _host = host;
        Loop = loop;
        TimeProvider time = options.TimeProvider;
        _ticks = new TickScheduler(this, host, options);
        _leaseRecorder = new LeaseRecorder(time);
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
    internal event Action? Ticked;

    /// <summary>Raised periodically within a step, while the replica runs.</summary>
    internal event Action<RaftServer>? Housekeeping;

    /// <summary>Raised on the log's thread after a sync, once the sync has been reported to Raft.</summary>
    internal event Action<RaftLog>? LogSynced;

    /// <summary>Raised within a step when the role, the term or the leader has changed.</summary>
    internal event Action<RaftChange>? StateChanged;

    /// <summary>The identity, log and snapshot on disk; null before <see cref="Open"/>.</summary>
    internal ReplicaFiles? Files { get; private set; }

    /// <summary>The id of this member; 0 while it belongs to no cluster.</summary>
    internal int NodeId => Files?.Identity.NodeId ?? 0;

    /// <summary>Whether Raft runs: from the start until the replica stops or a step fails.</summary>
    internal bool IsStarted => Steps.Server is not null;

    /// <summary>The role, the term and the leader, as of their last change.</summary>
    internal abstract RaftChange State { get; }

    /// <summary>Runs the state machine.</summary>
    internal ApplyLoop Loop { get; }

    /// <summary>Takes and installs snapshots.</summary>
    public SnapshotManager Snapshots { get; }

    /// <summary>Finds and repairs damage in the files.</summary>
    internal DiskScrubber Scrubber { get; }

    /// <summary>Compares hashes of the members' states, and repairs this member if it has diverged.</summary>
    internal abstract StateDigests Digests { get; }

    /// <summary>
    /// Stops this member before an entry that it cannot apply, and lets an operator skip that entry. Null without
    /// <see cref="ReplicaOptions.HoldHost"/>.
    /// </summary>
    internal EntryHolds? Holds { get; private protected init; }

    /// <summary>Tells whether the disks have space for more entries.</summary>
    internal DiskBudget Disk { get; }

    /// <summary>Compares the wall clocks of the members.</summary>
    internal PeerClocks Clocks { get; }

    /// <summary>The clock for the timestamps of entries, which keeps running if the wall clocks are set back.</summary>
    public ClusterClock ClusterClock { get; }

    internal TimeProvider Time => _options.TimeProvider;

    /// <summary>Whether this member leads, or has a connection on which it can forward proposals.</summary>
    internal abstract bool ReachesLeader { get; }

    /// <summary>How often proposals or reads have timed out.</summary>
    internal abstract long Timeouts { get; }

    /// <summary>Lets the members take their snapshots one after the other.</summary>
    internal SnapshotRotation Rotation { get; }

    internal abstract LimpDetector Limping { get; }

    /// <summary>Owns the lock of the steps, and the Raft server that it guards.</summary>
    internal abstract RaftSteps Steps { get; }

    /// <summary>Tracks which members have a working disk, and so can acknowledge entries.</summary>
    internal abstract Acknowledgers Acknowledgers { get; }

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
    public void StartClock() => _ticks.Start();

    /// <summary>
    /// Recovers the log, or creates it. The files must have an identity (a cluster id and a node id).
    /// </summary>
    /// <exception cref="StorageException">The log is damaged, belongs to another node, or cannot be used.</exception>
    internal RaftLog OpenLog()
    {
        ReplicaFiles files = Files ?? throw new InvalidOperationException("The replica is not open.");
        if (files.Log is { } opened)
            return opened;

        RaftLog log = files.OpenLog(ConfigureLog, _options.Logger);
        log.Synced = () => OnLogSynced(log);
        log.Failed = OnLogFailed;
        log.Prefetched = () => Step(static server => server.Replicate()); // sends or delivers the large entry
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
        RaftRestart restart = Files!.Restart(snapshot); // throws if the snapshot does not fit the log or the term
        PrepareForStart(log, snapshot);
        RecordReadLeaseLength(options, previous: restart.GrantedLease);
        StartServerUnlessStopped(options, log, restart, snapshot);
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
    internal ClusterConfiguration ConfigurationAt(long index)
    {
        using (Steps.Lock())
            return Steps.Server?.ConfigurationAt(index) ?? ClusterConfiguration.Empty;
    }

    /// <summary>
    /// Runs an action under the lock of the steps, even if Raft has not started, and then sends the messages that the
    /// action has queued. Use it to change the links to other members.
    /// </summary>
    internal void Synchronize(Action action)
    {
        using (Steps.Lock())
            action();

        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        Flush();
    }

    /// <summary>Handles a frame from another member. Its bytes need to be valid only during the call.</summary>
    /// <exception cref="FormatException">The frame is damaged or of an unknown kind.</exception>
    internal void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        // Applying entries on this thread would stall the connection, which is not read until this call returns.
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        Steps.Receive(from, frame, scratch);
    }

    /// <summary>
    /// Reports that a long frame is still arriving, and passes its start. That counts as contact with its sender,
    /// unless this member ignores the sender for being slow.
    /// </summary>
    internal void Receiving(int from, ReadOnlyMemory<byte> start)
    {
        using SerialExecutor.InlineBan ban = SerialExecutor.ForbidInline();
        if (PeerCodec.TermOfLongFrame(start) is not { } term)
            return;

        Steps.Step(
            static (server, args) =>
            {
                args.Limping.OnPartialFrame(args.From, args.Length);
                if (!args.Limping.Ignores(args.From))
                    server.Receiving(args.From, args.Term);
            },
            (Limping, From: from, Term: term, start.Length));
    }

    /// <summary>
    /// Reports that a member's connection has ended. If that member was the leader, an election begins early.
    /// </summary>
    internal void Disconnected(int from)
    {
        Step(server =>
        {
            Steps.AdvanceTime(server); // timeouts that begin here must count from now
            server.PeerDisconnected(from);
        });
        _ticks.Wake();
    }

    /// <summary>
    /// Stops Raft and the clock. Every pending proposal and read is refused or reported as lost. If the apply loop
    /// delivers those outcomes, the caller must signal the loop afterwards.
    /// </summary>
    internal void Stop()
    {
        using (Steps.Lock())
        {
            _isStopped = true;
            StopDriver();
            Digests.Stop();
            Holds?.Stop();
        }

        _ticks.Dispose();
    }

    /// <summary>Stops the replica and its apply loop, and closes the files. The directory stays locked.</summary>
    internal void Close()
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

    /// <summary>Advances time for Raft and for all deadlines.</summary>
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
            Fail(exception); // an unhandled exception would end the process, with all of its nodes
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

    private protected abstract void StartDriver(Func<IRaftCallbacks, RaftServer> create);

    private protected abstract void StopDriver();

    private protected abstract void TickDriver();

    /// <summary>Sends the queued messages and signals the apply loop. Called outside the lock.</summary>
    private protected abstract void Flush();

    private void PrepareForStart(RaftLog log, RaftSnapshot? snapshot)
    {
        // From here on, replication and compaction tolerate damaged entries, because the Scrubber compacts them away.
        // Compaction needs the time of the snapshot's last entry, and gets SnapshotTime if that entry is damaged.
        log.SnapshotTime = snapshot?.Time ?? 0;
        log.CanRepairDamage = true;
        Clocks.RecordClusterTime(log.Last.Index > log.Base.Index ? log.TimeAt(log.Last.Index) : log.SnapshotTime);
        if (snapshot is not null)
        {
            Files!.Snapshots.ComputeChecksum(); // to detect later damage to the file
            Snapshots.Installer.StartFrom(snapshot); // the apply loop continues after the snapshot
        }

        Holds?.Open(); // loads the commands to skip, before any entry is applied
        Files!.RecordDurableState(); // lets a later start detect that the files have lost acknowledged data
    }

    /// <summary>Lets the next run know how long a read lease that this member has granted may still be valid.</summary>
    private void RecordReadLeaseLength(RaftOptions options, TimeSpan previous)
    {
        TimeSpan current = options.LeaseReads ? options.ElectionTimeout : TimeSpan.Zero;
        _leaseRecorder.Record(Files!, previous, current);
    }

    private void StartServerUnlessStopped(RaftOptions options, RaftLog log, RaftRestart restart, RaftSnapshot? snapshot)
    {
        _stopTimeout = options.ElectionTimeout;
        using (Steps.Lock())
        {
            if (_isStopped)
                return;

            StartDriver(callbacks => new RaftServer(NodeId, options, log, callbacks, _options.Random, restart));
            OnServerStarted(Steps.Server!, log, snapshot);
        }
    }

    private void OnServerStarted(RaftServer server, RaftLog log, RaftSnapshot? snapshot)
    {
        Holds?.Start(server); // puts the recorded skips into effect before any entry is delivered

        // A member can bootstrap a cluster from existing data, which is then in its snapshot but in no log entry. A new
        // member that only replayed the log would lack that data.
        bool mayHaveUnloggedData = snapshot is not null && BeginsWithOwnBootstrap(log);

        // At first only the digest of the origin counts, the member that the cluster's state comes from. Otherwise new
        // members with the same wrong state could outvote it.
        bool isOrigin = mayHaveUnloggedData || IsBootstrappingOrAlone(server);
        Digests.Start(server, isOrigin);
        if (mayHaveUnloggedData)
            ForceSnapshotForNewMembers(server);

        if (snapshot is not null)
            Snapshots.Reported?.Invoke(server, snapshot.Id); // notifies the host that Raft has this snapshot
    }

    /// <summary>Discards the first entry, so that a new member must be sent the snapshot.</summary>
    private static void ForceSnapshotForNewMembers(RaftServer server) => server.CompactLog(1);

    private bool IsBootstrappingOrAlone(RaftServer server) =>
        Files!.Identity.IsFounding || IsAloneIn(server.Configuration);

    private bool IsAloneIn(ClusterConfiguration members) => members.Members is [var only] && only.Id == NodeId;

    /// <summary>Whether the log still has entry 1, and that is a configuration with only this member.</summary>
    private bool BeginsWithOwnBootstrap(RaftLog log)
    {
        bool hasFirstEntry = log.Base.Index == 0 && log.Last.Index != 0;
        if (!hasFirstEntry)
            return false;

        LogEntry first = log.Slice(first: 1, maxCount: 1, maxBytes: long.MaxValue).Span[0];
        return first.Type == EntryType.Configuration && IsAloneIn(ClusterConfiguration.Decode(first.Payload.Span));
    }

    private RaftLogOptions ConfigureLog(RaftLogOptions defaults)
    {
        Disk.Attach(Files!);
        RaftLogOptions forDisk = Disk.FitToDisk(defaults);
        return _options.ConfigureLog?.Invoke(forDisk) ?? forDisk;
    }

    private void RunTick()
    {
        SocketLoop.ReplaceStalledThreads(LongestInlineWork);
        AdvanceClusterClock();
        TickDriver();
        long now = Time.Milliseconds();
        RunHousekeepingIfDue(now);
        Snapshots.TakeIfDue();
        Scrubber.Tick(now);
        Ticked?.Invoke();
    }

    private void AdvanceClusterClock()
    {
        if (State.Role == RaftRole.Leader)
            ClusterClock.OnLeaderTick(Loop.ClusterTime);
        else
            ClusterClock.OnFollowerTick(Loop.ClusterTime, Loop.LastApplied.Term);
    }

    private void RunHousekeepingIfDue(long now)
    {
        bool hasIntervalPassed = now - _housekeepingStartedAt >= _options.HousekeepingInterval.TotalMilliseconds;
        if (IsStarted && (hasIntervalPassed || Disk.IsFilling))
        {
            _housekeepingStartedAt = now;
            Files!.Log!.LookForRoom(); // measures the free disk space, and deletes spare segments if it is low
            Step(RunHousekeeping);
        }
    }

    private void RunHousekeeping(RaftServer server)
    {
        _leaseRecorder.WriteIfDue(Files!, Disk, now: _housekeepingStartedAt);
        Disk.Check(server, Acknowledgers, canSnapshot: Snapshots.ConsecutiveFailures == 0);
        if (server.Role == RaftRole.Leader)
            Rotation.Decide(server); // chooses the member that may take the next snapshot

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
