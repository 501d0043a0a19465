using Raft.Core;
using Raft.Storage;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The adapter between the server and its <see cref="RaftReplica{TWaiter}"/>. Requests go in through
/// <see cref="RequestSubmitter"/>. Committed entries, confirmed reads and failures come out through the callbacks,
/// which run under the consensus lock (the lock that guards the Raft server) and only queue work for the
/// <see cref="ServerApplyLoop"/>. A <see cref="Proposer"/> identifies who waits for the outcome: either a client's
/// request or an internal callback. A request is identified by its connection's request queue and a sequence number.
/// </summary>
internal sealed class Consensus : IPeerReceiver, IReplicaHost<Proposer>, IDisposable
{
    // An entry removes only a few expired keys. While more are left, this many ticks share one round trip and one sync.
    private const int TicksPerBacklogRound = 16;

    private readonly CommandContext _context;
    private readonly NodeStatus _nodeStatus;
    private readonly NodeCapacity _capacity;
    private readonly ProxyCounters _counters;
    private readonly ModuleHooks _hooks;
    private readonly ClusterClock _clock;
    private readonly RaftSection _options;
    private RaftTracing _tracing = null!;
    private RequestSubmitter _submitter = null!;

    // 1 while an entry proposed by TickIfDue is in flight.
    private int _ticking;

    // Whether the catch-up at startup failed. If so, it is repeated once a leader is known.
    private volatile bool _hasNeverCaughtUp;

    // Whether this node has caught up, but still holds requests back (see EndStartPauseIfDue).
    private bool _awaitsGroupVersion;

    public Consensus(CommandRunner engine, PeerMesh mesh, NodeStatus nodeStatus, NodeCapacity capacity,
        CommandMeter meter, UserDirectory users, ModuleHooks hooks, ServerOptions options)
    {
        (_context, Mesh, _nodeStatus, _capacity) = (engine.Context, mesh, nodeStatus, capacity);
        (_counters, _hooks, _options) = (meter.Proxy, hooks, options.Raft);
        _clock = new ClusterClock(() => Replica.Clocks.MajorityTime, Platform.Time.Milliseconds);
        Self = new NodeIdentity(options, () => Replica.Files, () => GroupVersion);
        ElectionPause = new ElectionPause(_options);
        Backpressure = new WriteBackpressure(() => _options.ProxyResponseTimeout, Platform.Time, _options.QueueBytes);
        ApplyLoop = new ServerApplyLoop(this, engine, meter, users, hooks, options);
    }

    /// <summary>Raised after a fatal error, which must end the process.</summary>
    public event Action<Exception>? Failed;

    /// <inheritdoc cref="IReplicaHost.OnLogFailed"/>
    public event Action<Exception>? LogFailed;

    /// <summary>The ids and the version with which this node identifies itself to others.</summary>
    public NodeIdentity Self { get; }

    public ServerApplyLoop ApplyLoop { get; }

    /// <summary>The Raft connections to the other members.</summary>
    public PeerMesh Mesh { get; }

    /// <summary>Holds clients' requests back while there is no leader.</summary>
    public ElectionPause ElectionPause { get; }

    /// <summary>The low-level Raft node.</summary>
    public RaftReplica<Proposer> Replica { get; private set; } = null!;

    /// <summary>The configured options of Raft. Guarded by the consensus lock.</summary>
    public RaftOptions RaftOptions { get; set; } = new();

    /// <summary>The group version that this node has proposed as the leader, or 0.</summary>
    public Func<int> ProposedVersion { private get; set; } = static () => 0;

    /// <summary>Whether this node is a member of a cluster, or is joining one.</summary>
    public bool IsStarted => Replica.IsStarted;

    /// <summary>Role, term and leader.</summary>
    public RaftChange State => Replica.State;

    /// <summary>Raised under the consensus lock when role, term or leader has changed.</summary>
    public event Action<RaftChange>? StateChanged;

    /// <summary>Whether this node leads, and has applied everything that earlier leaders committed.</summary>
    public bool IsUpToDateLeader =>
        Read((server, _) => server.Role == RaftRole.Leader && _submitter.HasAppliedRecoveredLog(server), false);

    /// <summary>Whether this node leads, and a follower may have acknowledged writes not yet committed here.</summary>
    public bool MayTrailFollower => Read(static (server, _) => server.AnnouncedIndex > server.Cursors.Committed, false);

    /// <summary>The backpressure on clients while too many bytes wait to be committed.</summary>
    public WriteBackpressure Backpressure { get; }

    /// <summary>
    /// Identifies this run of the node's process. It is part of each proposal's id, which is used to recognize a
    /// retried proposal (<see cref="ProposalIdPayload"/>).
    /// </summary>
    public long Session => Replica.Session;

    /// <summary>The leader's address; null if no leader is known.</summary>
    public string? LeaderAddress => Read(static (server, _) => server.Configuration.Find(server.Leader)?.Address, null);

    /// <summary>The members and the leader, as this node knows them now.</summary>
    public GroupView Group => Read(
        (server, _) =>
        {
            Raft.Core.Member? leader = server.Configuration.Find(server.Leader);
            return new GroupView(Self.ClusterId, Self.NodeId, server.Term, leader,
                [.. server.Configuration.Members.OrderBy(member => member != leader)]);
        },
        new GroupView(Self.ClusterId, Self.NodeId, 0, null, []));

    /// <summary>
    /// Whether the cluster has other nodes. Also true while this node is still loading its log and does not yet know
    /// the membership, so that it does not refuse connections from peers.
    /// </summary>
    public bool HasPeers => Mesh.Links.Count > 0 || (_nodeStatus.State == NodeState.Loading && !IsStarted);

    /// <summary>
    /// The group version. On the leader it includes an increase that is proposed but not yet applied, because every
    /// member applies the increase before any entry that this leader appends later.
    /// </summary>
    public int GroupVersion => Math.Max(_context.Version, ProposedVersion());

    /// <summary>
    /// The version as of the last applied entry. Use this instead of <see cref="GroupVersion"/> before proposing an
    /// entry that older members cannot skip. After a leader change, such an entry may be proposed again, and the new
    /// leader's log may lack the unapplied increase.
    /// </summary>
    public int AppliedGroupVersion => _context.Version;

    /// <summary>
    /// Whether all members understand proposal ids (<see cref="ProposalIdPayload"/>), by which a node recognizes the
    /// entries that it has proposed. Thread-safe.
    /// </summary>
    public bool SupportsProposalIds => GroupVersion >= Engine.Formats.GroupVersion.ProposalIds;

    /// <summary>Whether this node forwards writes to the leader while it is a follower.</summary>
    public bool ForwardsRequests => _options.FollowerProxy && SupportsProposalIds;

    /// <summary>The timestamp that this node would give an entry as the leader, in Unix milliseconds.</summary>
    public long Time => _clock.Now;

    /// <summary><see cref="Time"/>, but never before the timestamp of the last applied entry.</summary>
    public long NextEntryTime => Math.Max(_clock.Now, ApplyLoop.ClusterTime);

    /// <summary>
    /// Whether this node is what Redis calls a replica: a member, or a joining node, that does not lead.
    /// </summary>
    public bool IsFollower => _nodeStatus.State != NodeState.Uninitialized && State.Role != RaftRole.Leader;

    /// <summary>Whether an applied configuration has removed the node with this id.</summary>
    public bool WasRemoved(int nodeId) => Replica.ConfigurationAt(ApplyLoop.AppliedIndex).HasRemoved(nodeId);

    /// <summary>Reconnects to the other members, so that they learn this node's current address.</summary>
    public void AnnounceAddress() => Step(server => Mesh.AnnounceAddress(server.Configuration, Self.NodeId));

    /// <summary>This node's estimate of the leader's clock, by which reads decide whether a key has expired.</summary>
    public long ReadTime() => State.Role == RaftRole.Leader ? _clock.Now : Replica.LeaderTime ?? _clock.Now;

    /// <summary>
    /// Completes the construction. This is a second step because the snapshot format and the digests need the
    /// <see cref="ApplyLoop"/>.
    /// </summary>
    public void CreateReplica(ReplicaOptions settings, ISnapshotFormat snapshots)
    {
        LegacyWatchCheck watchCheck = new(ApplyLoop, _context.Table);
        Replica = new RaftReplica<Proposer>(
            settings, this, ApplyLoop, snapshots, Mesh, new ForwardingRules(watchCheck, _capacity, Backpressure));
        Replica.StateChanged += OnStateChanged;
        _tracing = settings.Tracing;
        _submitter = new RequestSubmitter(this, Replica, ApplyLoop, ElectionPause, _counters, _nodeStatus, watchCheck,
            _capacity, _hooks, _context.Table, _options, _tracing);
    }

    /// <summary>Starts Raft. Requests for data are held back until the node has caught up.</summary>
    public void Start(RaftOptions options, RaftSnapshot? snapshot)
    {
        _submitter.RecoveredIndex = Replica.OpenLog().Last.Index;
        ElectionPause.BeginCatchUp();
        RaftOptions = options;
        Replica.Start(options, snapshot);
        CatchUpAfterStart();
    }

    /// <summary>Stops Raft. Pending requests are answered with an unknown outcome.</summary>
    public void Stop()
    {
        Replica.Stop();
        Replica.Synchronize(() => Backpressure.Update(0));
        ApplyLoop.Signal();
    }

    /// <summary>
    /// Takes the requests that a connection has parsed since the last call. Goes through them in order: proposes the
    /// writes, requests a read index for the reads, and hands every request to the apply thread.
    /// </summary>
    public void Submit(RequestQueue queue) => _submitter.Submit(queue);

    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
        Replica.Receive(from, frame, scratch);

    /// <summary>Called after the handshake of a peer's connection.</summary>
    public void Connected(int from, string address)
    {
        // Record the address even if Raft has not started yet. The leader may connect before this node's JOIN has
        // finished, and sends its address only in that handshake.
        _tracing.Write(RaftTrace.Connection, $"node {from} at {address} has connected");
        Replica.Synchronize(() => Mesh.AddInbound(from, address));
    }

    public void Disconnected(int from)
    {
        _tracing.Write(RaftTrace.Connection, $"the connection of node {from} has ended");
        Replica.Synchronize(() => Mesh.RemoveInbound(from));
        Replica.Disconnected(from);
        Step(server =>
        {
            if (ApplyLoop.WaiterCount > 0 && !Mesh.HasInbound(from))
                CancelBlockedCommandsOf(server, from);
        });
    }

    /// <inheritdoc cref="RaftReplica.Step"/>
    public void Step(Action<RaftServer> input) => Replica.Step(input);

    /// <summary>
    /// Inspects Raft under the consensus lock; returns <paramref name="otherwise"/> outside a cluster.
    /// </summary>
    public T Read<T>(Func<RaftServer, RaftLog, T> read, T otherwise) => Replica.Read(read, otherwise);

    /// <summary>
    /// Runs <paramref name="propose"/>, which appends an entry. <paramref name="done"/> later gets the entry's outcome
    /// on the apply thread.
    /// </summary>
    public ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done) =>
        Replica.Propose(propose, new Proposer(null, 0, done));

    /// <summary>Proposes an entry through the leader; false if no leader is known.</summary>
    public bool ProposeViaLeader(byte[] payload, Action<ProposalFate> done) => ProposeAsLeader(payload, done)
        || (SupportsProposalIds && Replica.TryPropose(payload, new Proposer(null, 0, done), needsLeader: true));

    /// <summary>
    /// Like <see cref="ProposeViaLeader"/>, but if there is no leader, the entry is queued until one is elected, and
    /// stays ahead of later writes.
    /// </summary>
    public bool ProposeQueued(byte[] payload, Action<ProposalFate> done) => SupportsProposalIds
        ? Replica.TryPropose(payload, new Proposer(null, 0, done), needsLeader: false) : ProposeAsLeader(payload, done);

    /// <summary>Proposes a new entry for a connection's oldest unanswered request. Apply thread only.</summary>
    public void ProposeAgain(RequestQueue queue, byte[] payload)
    {
        Affinity.Require(ThreadRole.Apply);
        ClientRequest request = queue.Head!;
        request.Assert(request.State == RequestState.Proposed, "only a proposed request waits for an entry");
        Replica.TryPropose(payload, new Proposer(queue, request.Number), needsLeader: false);
    }

    /// <summary>
    /// A read barrier: calls back on the apply thread with true once everything committed by now is applied here, or
    /// with false if no leader confirms the read index. Returns false, without calling back, if no leader is known.
    /// </summary>
    public bool ReadBarrier(Action<bool> done) =>
        Replica.TryRead(new Proposer(null, 0, fate => done(fate == ProposalFate.Committed)), needsLeader: true);

    /// <summary>Like <see cref="ReadBarrier"/>, but waits for an election, up to raft.proxy-response-timeout.</summary>
    public void ReadBarrierAcrossElections(Action<bool> done) => Replica.TryRead(
        new Proposer(null, 0, fate => done(fate == ProposalFate.Committed), SurvivesLeaderChange: true),
        needsLeader: false);

    public void Dispose() => Stop();

    /// <summary>Null on the leader; otherwise the error reply that redirects the client.</summary>
    public byte[]? RefusalUnlessLeader() =>
        Read((server, _) => _nodeStatus.RefusalUnlessLeader(server)?.Reply, _nodeStatus.NotRunningReply);

    /// <summary>
    /// Null if this node leads or forwards. One that will forward once it has caught up redirects nobody, because its
    /// clients may not understand MOVED.
    /// </summary>
    public byte[]? RefusalUnlessServing() => ForwardsRequests ? null
        : _options.FollowerProxy && State is { Role: not RaftRole.Leader, Leader: not 0 } ? Refusal.Loading.Reply
        : RefusalUnlessLeader();

    /// <summary>
    /// Raft hands the apply thread only a limited amount of committed entries at a time. True removes that limit, for
    /// when the apply thread has to find an entry far ahead in its queue. False restores it.
    /// </summary>
    public void LiftUnappliedLimit(bool isLifted) => Step(server =>
    {
        server.Options = isLifted ? RaftOptions with { MaxUnappliedBytes = long.MaxValue } : RaftOptions;
        if (isLifted)
            server.EntriesApplied(server.Cursors.Applied); // delivers now, instead of at the next tick or message
    });

    /// <summary>Called at each tick of the Raft clock.</summary>
    public void OnTick()
    {
        if (State.Role == RaftRole.Leader)
            _clock.OnLeaderTick(ApplyLoop.ClusterTime);
        else
            _clock.OnFollowerTick();

        TickIfDue();
        ApplyLoop.GiveBackMemory();
        ApplyLoop.Blocked.Reconciler.OnTick();
    }

    /// <summary>
    /// On the leader, proposes an empty entry to advance cluster time (the leader's timestamp in the last applied
    /// entry) when a key has expired or a blocked command has timed out. At most one batch of them is in flight.
    /// </summary>
    private void TickIfDue(int count = 1)
    {
        if (State.Role == RaftRole.Leader && ApplyLoop.NextDueTime < _clock.Now
            && Interlocked.Exchange(ref _ticking, 1) == 0
            && !ProposeTicks(count))
        {
            Volatile.Write(ref _ticking, 0);
        }
    }

    /// <summary>Appends up to <paramref name="count"/> ticks in one step; false if none was accepted.</summary>
    private bool ProposeTicks(int count) =>
        Propose((RaftServer server, out EntryId last) =>
        {
            last = default;
            ProposeResult result = ProposeResult.Overloaded;
            for (int i = 0; i < count && Replica.Disk.HasSpaceFor(EntryPayload.TickBytes.Length); i++)
            {
                if (server.Propose(EntryPayload.TickBytes, out EntryId id) != ProposeResult.Accepted)
                    break;

                (last, result) = (id, ProposeResult.Accepted);
            }

            return result;
        }, _ => Volatile.Write(ref _ticking, 0)) == ProposeResult.Accepted;

    /// <summary>
    /// Proposes an entry that the server itself generates, without forwarding it; false if this node does not lead or
    /// is overloaded.
    /// </summary>
    public bool ProposeAsLeader(byte[] payload, Action<ProposalFate> done) =>
        Propose((RaftServer server, out EntryId id) =>
        {
            id = default;
            return Replica.Disk.HasSpaceFor(payload.Length)
                ? server.Propose(payload, out id) : ProposeResult.Overloaded;
        }, done) == ProposeResult.Accepted;

    /// <summary>Called on the apply thread after a batch with entries.</summary>
    public void OnApplied()
    {
        Affinity.Require(ThreadRole.Apply);
        EndStartPauseIfDue();
        bool hasBacklog = ApplyLoop.NextDueTime < ApplyLoop.ClusterTime;
        TickIfDue(hasBacklog ? TicksPerBacklogRound : 1); // keys that expire together are removed over several ticks
    }

    /// <summary>
    /// How long Raft may wait before its next tick: raft.periodic-interval, or less if a key expires or a blocked
    /// command times out earlier.
    /// </summary>
    TimeSpan IReplicaHost.TickInterval => TimeSpan.FromMilliseconds(
        Math.Clamp(ApplyLoop.NextDueTime - _clock.Now + 1, 0, (long)_options.PeriodicInterval.TotalMilliseconds));

    long IReplicaHost.EntryTime => _clock.Now;

    TimeSpan IReplicaHost.RequestTimeout => _options.ProxyResponseTimeout;

    /// <summary>A leader that reads without a read index must be the first to commit each write.</summary>
    bool IReplicaHost.AllowsFollowerCommit =>
        _options.QuorumReads != QuorumReads.No && AppliedGroupVersion >= Engine.Formats.GroupVersion.FollowerCommit;

    bool IReplicaHost<Proposer>.SurvivesLeaderChange(in Proposer waiter) =>
        waiter.SurvivesLeaderChange || (waiter.Queue is not null && ForwardsRequests);

    /// <summary>
    /// Whether a waiting proposal is to be dropped: true for a blocking command whose client has disconnected. The
    /// command would otherwise pop an element that was pushed after the disconnection, and the element would be lost.
    /// Also true for any write of a killed client.
    /// </summary>
    bool IReplicaHost<Proposer>.IsWithdrawn(in Proposer waiter) =>
        waiter is { Queue.IsGone: true, Request.MayBlock: true } or { Queue.IsKilled: true };

    void IReplicaHost<Proposer>.OnCommitted(in LogEntry entry, ProposalId id, in Proposer waiter) =>
        ApplyLoop.Add(Work.Apply(
            entry, waiter, id, waiter.Done is { } done ? BindFate(done, ProposalFate.Committed) : null));

    void IReplicaHost<Proposer>.OnReadConfirmed(in Proposer reader) => ApplyLoop.Add(
        reader.Queue is { } queue
            ? Work.ConfirmReads(queue, reader.Number) : Work.Run(BindFate(reader.Done!, ProposalFate.Committed)));

    void IReplicaHost<Proposer>.OnRefused(in Proposer waiter, ProposalRefusal reason)
    {
        if (waiter.Queue is { } queue)
        {
            if (reason == ProposalRefusal.Withdrawn)
                queue.HasLeftWhileBlocked = true;

            byte[] reply = reason switch
            {
                ProposalRefusal.Aborted or ProposalRefusal.Withdrawn => queue.NullReply,
                ProposalRefusal.TooLarge => Refusal.TooLarge.Reply,
                ProposalRefusal.DiskIsFull or ProposalRefusal.OutOfMemory =>
                    _capacity.ReplyTo(waiter.Request!.Command, reason),
                _ => Refusal.NoLeader.Reply,
            };
            for (int i = 0; i < waiter.Count; i++)
                ApplyLoop.Add(Work.Resolve(queue, waiter.Number + i, reply));
        }
        else
        {
            ApplyLoop.Add(Work.Run(BindFate(waiter.Done!, ProposalFate.Overwritten)));
        }
    }

    void IReplicaHost<Proposer>.OnLost(in Proposer waiter, ProposalFate fate)
    {
        if (waiter.Queue is null)
        {
            ApplyLoop.Add(Work.Run(BindFate(waiter.Done!, fate)));
            return;
        }

        for (int i = 0; i < waiter.Count; i++)
            ApplyLoop.Add(Work.Fail(waiter, waiter.Number + i));
    }

    void IReplicaHost<Proposer>.OnProposalRequeued(in Proposer waiter) => waiter.Queue?.ForgetEntry(waiter.Number);

    private void OnStateChanged(RaftChange change)
    {
        if (change.Leader != 0 && _hasNeverCaughtUp)
        {
            _hasNeverCaughtUp = false;
            ElectionPause.BeginCatchUp();
            ApplyLoop.Add(Work.Run(CatchUpAfterStart));
        }

        ElectionPause.OnLeaderChanged(change.Leader);
        StateChanged?.Invoke(change);
    }

    /// <summary>
    /// Cancels the blocked commands that came from members which are not connected, because their clients are presumed
    /// gone.
    /// </summary>
    void IReplicaHost.OnBecameLeader(RaftServer server)
    {
        // There is nothing to cancel if no command is blocked and no unapplied entry could still block. The last entry
        // does not count, because it is the no-op of this leader's term.
        if (ApplyLoop.WaiterCount == 0 && ApplyLoop.AppliedIndex >= server.Cursors.Last - 1)
            return;

        foreach (Raft.Core.Member member in server.Configuration.Members)
        {
            if (member.Id != server.NodeId && !Mesh.IsConnected(member.Id))
                CancelBlockedCommandsOf(server, member.Id);
        }
    }

    void IReplicaHost.OnStepCompleted(RaftServer server) =>
        Backpressure.Update(server.WaitingBytes + Replica.ForwardedBytes);

    void IReplicaHost.OnLogFailed(Exception exception) => LogFailed?.Invoke(exception);

    void IReplicaHost.Fail(Exception exception) => Failed?.Invoke(exception);

    /// <summary>
    /// Holds requests back until this node has applied what is committed. Until then the node's ACL users and its group
    /// version are out of date. The group version is the feature level that all members of the Raft group support. If
    /// no leader is found in time, requests are released, and the catch-up starts again once a leader is known.
    /// </summary>
    private void CatchUpAfterStart() => ReadBarrierAcrossElections(isCaughtUp =>
    {
        _hasNeverCaughtUp = !isCaughtUp;
        _awaitsGroupVersion = isCaughtUp;
        if (isCaughtUp)
            EndStartPauseIfDue();
        else
            ElectionPause.EndCatchUp();
    });

    /// <summary>
    /// Releases the requests held since startup, once the group version supports forwarding. A group that started from
    /// files of release 0.1.0 can forward writes only after its version has been raised.
    /// </summary>
    private void EndStartPauseIfDue()
    {
        if (_awaitsGroupVersion && SupportsProposalIds)
        {
            _awaitsGroupVersion = false;
            ElectionPause.EndCatchUp();
        }
    }

    // A separate method, because a lambda in OnCommitted would allocate its closure for every entry.
    private static Action BindFate(Action<ProposalFate> done, ProposalFate fate) => () => done(fate);

    private void CancelBlockedCommandsOf(RaftServer server, int node)
    {
        // Session 0 stands for all of the node's clients, from whichever run of its process.
        if (server.Role == RaftRole.Leader && SupportsProposalIds
            && server.Propose(SessionEndedPayload.Build(node, currentSession: 0), out _) == ProposeResult.Accepted)
        {
            server.Replicate();
        }
    }
}
