using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Links;
using Raft.Storage.Membership;

namespace Raft.Storage.Node;

/// <summary>
/// Hosts the replica of a <see cref="RaftNode{TResult}"/>. It passes committed entries and confirmed reads to the apply
/// loop, fails refused or lost requests, and handles the frames that are specific to RaftNode.
/// </summary>
/// <remarks>A request can be withdrawn until TryBegin is called. Refuse tells it that it had no effect.</remarks>
internal sealed class NodeMember
    : IReplicaHost<Request>, IProposalAdmission<Request>, IFrameHandler, INodeHost, IDisposable
{
    private const int FirstSegmentBytes = 256 * 1024;

    // Callers retry a deferred proposal just as they do when there is no leader.
    private const ProposeResult RetryLater = ProposeResult.NotLeader;

    private static readonly long ShareOfHeapForLog = GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 32;

    private readonly RaftNodeOptions _options;
    private readonly ILogger _logger;
    private readonly RaftDriver<Request> _driver;
    private readonly ApplyLoop<StateMachineWork> _loop;
    private readonly NodeNetwork _network;
    private readonly ClusterProtocol _protocol;
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isMember;
    private volatile bool _isStopped;
    private volatile bool _hasRecovered;

    // The index that must be applied before HasRecovered is true; 0 while a new member does not know it yet.
    private long _recoveryIndex;

    public NodeMember(
        RaftNodeOptions options, ApplyLoop<StateMachineWork> loop, ISnapshotFormat snapshots, ILogger logger,
        IDigestSource digests, bool poolsPayloads)
    {
        _options = options;
        _logger = logger;
        _loop = loop;

        // Before a transfer of leadership, the program's leader work gets half of the timeout to end. The other half is
        // left for the transfer itself.
        Leadership = new LeadershipSignal(new LeaderWork(options.Timeout / 2, logger));
        RaftTracing tracing = new(
            () => logger.IsEnabled(LogLevel.Trace) ? RaftTrace.All : RaftTrace.Off, logger);
        _network = new NodeNetwork(options, this, tracing, logger);
        _protocol = new ClusterProtocol(options, _network, logger);
        ApplicationUpgrades = new ApplicationUpgrades(this, options.ApplicationVersion);
        Capacities = new PeerReports<long>(_network, NodeCodec.WriteCapacity);
        ReplicaOptions settings = new()
        {
            ProposalHeader = ProposalEntries.Header,
            PoolsPayloads = poolsPayloads,
            IsolatesPayloads = Platform.IsSimulated, // so that using a released payload throws
            ConfigureLog = static log => log with
            {
                SharesThreads = true,
                FirstSegmentBytes = FirstSegmentBytes,
                MaxCacheBytes = Math.Min(log.MaxCacheBytes, ShareOfHeapForLog),
            },
            SharesClock = true,
            DigestSource = digests,
            TimeProvider = options.TimeProvider,
            Logger = logger,
            Tracing = tracing,
            SnapshotInterval = options.IntervalAfter,
            SurvivesOptionalSnapshots = true, // a program with a small log may not implement snapshots
            SnapshotSpacing = options.Raft.HeartbeatInterval,
            HousekeepingInterval = TimeSpan.FromMilliseconds(100),
        };
        Replica = new RaftReplica<Request>(settings, this, this, loop, snapshots, _network);
        Entries = new ProposalEntries(Replica, poolsPayloads);
        Replica.Scrubber.Interval = options.ScrubInterval;
        Replica.Housekeeping += UpdateProtocol;
        Replica.Housekeeping += ApplicationUpgrades.ReportAndRaiseVersion;
        Replica.StateChanged += _ => UpdateLeadership();
        _driver = Replica.Driver;

        // Each proposal waits for its whole timeout, however long there has been no leader. TryRepeat allows resending
        // one that may have been applied already, if it has an idempotency token.
        _driver.Forwarding.WaitsThroughOutages = true;
        _driver.Forwarding.TryRepeat = static request => request.MarkInDoubtAndCheckRetry();
    }

    public RaftReplica<Request> Replica { get; }

    public ProposalEntries Entries { get; }

    public NodeNetwork Network => _network;

    /// <summary>Answers other nodes' requests about membership. Set before the node listens.</summary>
    public Func<MembershipFrame, Task<NodeAnswer>>? MembershipHandler { get; set; }

    /// <summary>Raises the application version, and may defer requests meanwhile.</summary>
    public ApplicationUpgrades ApplicationUpgrades { get; }

    /// <summary>The size of the store that each member can hold.</summary>
    public PeerReports<long> Capacities { get; }

    /// <summary>All members speak Protocol.Required, which therefore decides which features may be used.</summary>
    public ProtocolRange Protocol => _protocol.Range;

    /// <summary>How this node marks entries when it leads. Set before the node starts.</summary>
    public RefusalRules? RefusalRules { get; set; }

    /// <summary>Null unless the state machine has such entries. Set before the node starts.</summary>
    public UrgentEntries? UrgentEntries { get; set; }

    /// <inheritdoc cref="RaftNodeOptions.ApplicationVersion"/>
    public int ApplicationVersion => _options.ApplicationVersion;

    /// <summary>
    /// Whether the state is as recent as before the restart or, on a new member, as the cluster's when it joined. A
    /// node starts from its snapshot, and applies its log only when a leader has sent the commit index.
    /// </summary>
    public bool HasRecovered => _hasRecovered || Inspect(DetectEndOfReplay, otherwise: false);

    /// <summary>
    /// Whether pending calls can still get their answers: committed entries wait for the state machine, or this node is
    /// connected to its leader, or to enough voters to be or elect one.
    /// </summary>
    public bool CanFinishCalls => Inspect(
        server => _loop.AppliedIndex < server.Cursors.Committed || IsConnectedTo(server.Leader)
            || IsConnectedToMajority(server),
        otherwise: false);

    public bool WasRemoved { get; private set; }

    /// <summary>Signals when this node begins and ceases to lead.</summary>
    public LeadershipSignal Leadership { get; }

    public ClusterEvents Events { get; } = new();

    /// <summary>
    /// Completes when the node has stopped; faulted if it failed. Await it through <see cref="Platform.Share(Task)"/>.
    /// </summary>
    public Task Ended => _ended.Task;

    /// <summary>Role, term and leader as of the last change. Thread-safe.</summary>
    public RaftChange State => _isStopped
        ? _driver.State with { Role = RaftRole.Follower, Leader = 0, Reason = "has stopped" } : _driver.State;

    public (string ClusterId, int NodeId) Identity =>
        _isMember && Replica.Files is { Identity: { } identity }
            ? (identity.ClusterId, identity.NodeId) : ("", 0);

    /// <summary>
    /// Whether a new cluster still waits for some of its initial members. The node accepts no proposal meanwhile,
    /// because an entry could be acknowledged while only one node has it on disk.
    /// </summary>
    public bool IsBootstrapping
    {
        get;
        set
        {
            field = value;
            UpdateLeadership();
        }
    }

    /// <summary>The clock that entries are stamped with, in milliseconds since the Unix epoch.</summary>
    public long Time => Replica.ClusterClock.Now;

    public bool IsLeaving { get; set; }

    /// <summary>Whether a recovery is under way. It would remove a node that joined meanwhile.</summary>
    public bool IsRecoveringAlone { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Gets the cluster id of a peer that takes this node for a member. Set before the node listens.</summary>
    public Action<string>? CalledWithoutCluster { get; set; }

    /// <summary>Opens the directory anew, after a failed start whose files were archived.</summary>
    public void Reopen()
    {
        _isMember = false;
        Replica.Reopen(_options.OpenFiles);
    }

    /// <summary>
    /// Restores the state and starts Raft. From here on the node is a member, or about to become one.
    /// </summary>
    /// <param name="onLoaded">Gets the snapshot, if any, and may refuse the start before any file changes.</param>
    public void Start(Action<RaftSnapshot?> onLoaded)
    {
        _protocol.Load(Replica.Files!);
        _recoveryIndex = Replica.OpenLog().Last.Index;
        RaftSnapshot? snapshot = Replica.Snapshots.Installer.LoadLatest();
        onLoaded(snapshot);
        _protocol.SaveRequired(); // only now, so that the earlier release still opens data that this one refuses

        // The program's limit is for its payload, so Raft's limit must leave space for the headers.
        RaftOptions options = _options.Raft with
        {
            MaxEntryBytes = _options.Raft.MaxEntryBytes + _driver.HeaderSize + TokenEntry.HeaderSize,
        };
        _isMember = true; // admit peers from now on; must be set before Raft dials them
        Replica.Start(options, snapshot);
        using (_driver.Steps.Lock())
        {
            if (_driver.Steps.Server is { } server)
                PublishView(server); // now, and not at the first tick
        }
    }

    /// <inheritdoc cref="RaftReplica.Step"/>
    public void Step(Action<RaftServer> input) => Replica.Step(input);

    /// <inheritdoc cref="RaftReplica.Read{T}(Func{RaftServer, T}, T)"/>
    public T Inspect<T>(Func<RaftServer, T> read, T otherwise) => Replica.Read(read, otherwise);

    /// <summary>
    /// Proposes through the current or the next leader. An accepted request is answered later. Called within
    /// <see cref="Step"/>, whose callback must end with <see cref="RaftServer.Replicate"/>.
    /// </summary>
    /// <param name="server">The server that the callback was given.</param>
    /// <param name="payload">The entry. Unless <see cref="Entries"/> copies it, it must never change.</param>
    /// <param name="request">The request to complete with the result.</param>
    public ProposeResult Propose(RaftServer server, ReadOnlyMemory<byte> payload, Request request)
    {
        if (TokenEntry.PayloadLength(payload.Span) > _options.Raft.MaxEntryBytes)
            return ProposeResult.TooLarge;

        // If the awaited snapshot covered the entry, its result would be lost.
        if (server.NeedsSnapshot || ApplicationUpgrades.DefersProposals)
            return RetryLater;

        return AppendOrForward(server, payload, request);
    }

    /// <summary>Upgrades the cluster's protocol now, if possible, instead of at the next tick.</summary>
    public void UpdateProtocol() => Step(UpdateProtocol);

    /// <summary>Accepts proposals from now on, in the newest protocol of all members. Called within a step.</summary>
    public void CompleteBootstrap(RaftServer server)
    {
        _protocol.Update(server, isBootstrapping: false);
        IsBootstrapping = false;
        ApplicationUpgrades.RaiseVersion(server, isNewCluster: true); // before the first command
    }

    /// <summary>
    /// Dequeues all reads, and has the leader confirm them in one round. They stay queued while the node awaits an
    /// application version. Called within <see cref="Step"/>.
    /// </summary>
    public void Read(RaftServer server, Queue<Request> reads)
    {
        if (ApplicationUpgrades.DefersReads)
            return;

        _driver.Steps.AdvanceTime(server); // a lease must be checked against the current time
        while (reads.TryDequeue(out Request? read))
            Replica.RequestRead(read);

        server.Replicate();
    }

    /// <summary>Stops the node, and fails all pending requests. The exception is null for an orderly stop.</summary>
    public void Fail(Exception? exception)
    {
        using (_driver.Steps.Lock())
        {
            _isStopped = true;
            Replica.Stop();
            _network.Dispose();
            UpdateLeadership();
            Events.Close();
        }

        if (exception is null)
        {
            _ended.TrySetResult();
        }
        else if (_ended.TrySetException(exception))
        {
            _ = _ended.Task.Exception; // marks the exception as observed, whether or not anybody waits for the end
            _logger.LogCritical(exception, "The node at {Address} cannot continue", _options.Address);
        }
    }

    public void Dispose()
    {
        Fail(exception: null);
        Leadership.Dispose();
    }

    TimeSpan IReplicaHost.TickInterval => _options.Raft.HeartbeatInterval / 4;

    long IReplicaHost.EntryTime => Replica.ClusterClock.Now;

    TimeSpan IReplicaHost.RequestTimeout => _options.Timeout;

    bool IReplicaHost.AllowsFollowerCommit => true;

    void IReplicaHost.OnBecameLeader(RaftServer server)
    {
        UpdateProtocol(server); // or the calls that have waited for a leader would get the old protocol's rules
        ApplicationUpgrades.RaiseVersion(server);
    }

    void IReplicaHost.OnStepCompleted(RaftServer server)
    {
        PublishView(server);
        ApplicationUpgrades.OnStepCompleted(server);
        UrgentEntries?.OnStepCompleted(server);
    }

    void IReplicaHost<Request>.OnCommitted(in LogEntry entry, ProposalId id, in Request waiter)
    {
        UrgentEntries?.OnCommitted(entry);
        PayloadBlock.Retain(entry.Payload); // a snapshot may remove the entry from the log before it is applied
        _loop.Enqueue(new StateMachineWork(entry, id, waiter));
        if (entry.Type == EntryType.Configuration)
            _network.DisconnectRemoved(ClusterConfiguration.Decode(entry.Payload.Span));
    }

    void IReplicaHost<Request>.OnReadConfirmed(in Request reader) => _loop.Enqueue(StateMachineWork.Read(reader));

    void IReplicaHost<Request>.OnRefused(in Request waiter, ProposalRefusal reason) => waiter.Refuse(reason switch
    {
        ProposalRefusal.TooLarge => ProposeResult.TooLarge,
        ProposalRefusal.DiskIsFull => ProposeResult.NoRoom,
        _ => ProposeResult.NotLeader,
    });

    void IReplicaHost<Request>.OnLost(in Request waiter, ProposalFate fate)
    {
        if (fate == ProposalFate.Overwritten || waiter.IsRead)
            waiter.Refuse(ProposeResult.NotLeader);
        else
            waiter.AnswerUnknown();
    }

    bool IFrameHandler.TryHandle(
        RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameContext scratch)
    {
        switch (kind)
        {
            case PeerFrame.Address:
                _network.SetAnnouncedAddress(from, NodeCodec.ReadAddress(ref reader));
                return true;
            case PeerFrame.ProtocolRequired:
                _protocol.Require(reader.Int());
                return true;
            case PeerFrame.VersionReport:
                ApplicationUpgrades.OnReport(server, from, NodeCodec.ReadVersionReport(ref reader));
                return true;
            case PeerFrame.StoreCapacity:
                Capacities.Receive(from, reader.Long());
                return true;
            default:
                return false;
        }
    }

    // A follower calls this just before it forwards a proposal. RaftNode has no conditions, and uses the call to begin
    // the request, after which it cannot be withdrawn. If it was already withdrawn, false aborts the proposal.
    bool IProposalAdmission<Request>.TryGetCondition(in Request waiter, bool wasSent, out IProposalCondition? condition)
    {
        condition = null;
        return waiter.TryBegin();
    }

    // The leader's check of a forwarded or queued proposal, from any member.
    ProposalRefusal IProposalAdmission<Request>.Admit(
        RaftServer server, RaftLog log, IProposalCondition? condition, ReadOnlySpan<byte> payload) =>
        ApplicationUpgrades.DefersProposals ? ProposalRefusal.Deferred : CheckAdmission(payload.Length);

    // Follows that check for the leader's own queued proposal: begins the request, unless it was withdrawn.
    ProposalRefusal IProposalAdmission<Request>.Admit(RaftServer server, RaftLog log, in Request waiter) =>
        waiter.TryBegin() ? ProposalRefusal.None : ProposalRefusal.Aborted;

    void IProposalAdmission<Request>.Prepare(Span<byte> payload)
    {
        RefusalRules?.Mark(payload);
        UrgentEntries?.OnAppending(payload);
    }

    public NodeAnswer AdmitPeer(in Greeting greeting) => NodeGate.Admit(greeting, this);

    public Task<NodeAnswer> HandleRequestAsync(MembershipFrame request) => MembershipHandler!(request);

    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
        Replica.Receive(from, frame, scratch);

    public void Receiving(int from, ReadOnlyMemory<byte> start) => Replica.Receiving(from, start);

    public void OnInboundConnected(int from, SendQueue back)
    {
        _logger.LogInformation("Node {NodeId} has connected", from);
        using (_driver.Steps.Lock())
        {
            if (!_isStopped)
                _network.AddInbound(from, back);
        }
    }

    public void OnInboundDisconnected(int from, SendQueue back)
    {
        using (_driver.Steps.Lock())
            _network.RemoveInbound(from, back);

        Replica.Disconnected(from);
    }

    /// <summary>
    /// Called when an outbound connection has ended. The peer counts as disconnected only if it has no inbound
    /// connection either.
    /// </summary>
    void IPeerReceiver.Disconnected(int from)
    {
        if (!_network.HasInbound(from))
            Replica.Disconnected(from);
    }

    public void OnRemoved()
    {
        WasRemoved = true;
        Fail(IsLeaving ? null : RaftUnavailableException.Permanent(
            $"The node at {_options.Address} was removed from its cluster. Keep its files: if another node was "
            + "recovered alone, they may hold writes that the cluster lacks. To let it join again, move them aside."));
    }

    /// <summary>Appends an entry without a waiter, if this node leads and admits it. Called within a step.</summary>
    public ProposeResult Append(RaftServer server, ReadOnlyMemory<byte> payload, out EntryId id)
    {
        id = default;
        if (server.Role != RaftRole.Leader)
            return ProposeResult.NotLeader;

        return CheckAdmission(payload.Length) switch
        {
            ProposalRefusal.None => server.Propose(payload, out id),
            ProposalRefusal.DiskIsFull => ProposeResult.NoRoom,
            _ => RetryLater,
        };
    }

    /// <summary>Updates and returns <see cref="HasRecovered"/>, for a caller within a step.</summary>
    public bool DetectEndOfReplay(RaftServer server)
    {
        if (_hasRecovered)
            return true;

        // A node that started with an empty log must reach the commit index that it sees once it is a member.
        if (_recoveryIndex == 0 && server.Configuration.Find(server.NodeId) is not null)
            _recoveryIndex = server.Cursors.Committed;

        // A leader may have truncated the log, but only by entries that were never applied.
        _hasRecovered = _recoveryIndex > 0 && _loop.AppliedIndex >= Math.Min(_recoveryIndex, server.Cursors.Last);
        return _hasRecovered;
    }

    private void UpdateProtocol(RaftServer server) => _protocol.Update(server, IsBootstrapping);

    private bool IsConnectedToMajority(RaftServer server) =>
        server.Configuration.HasMajority(voter => voter.Id == server.NodeId || IsConnectedTo(voter.Id));

    private bool IsConnectedTo(int peer) => _network.LinkTo(peer)?.Queue is not null;

    private ProposeResult AppendOrForward(RaftServer server, ReadOnlyMemory<byte> payload, Request request)
    {
        // To preserve the order, a proposal must not overtake earlier ones that are still being forwarded.
        bool mustQueueAfterForwarded = _driver.Forwarding.HasProposals;
        if (!mustQueueAfterForwarded && server.Role == RaftRole.Leader)
        {
            ProposeResult result = Append(server, Entries.ForLocalAppend(payload, RefusalRules), out EntryId id);
            if (result == ProposeResult.Accepted)
            {
                request.TryBegin(); // the entry is in the log, so the request can no longer be withdrawn
                _driver.Await(id, request);
                UrgentEntries?.OnAppending(payload.Span);
            }

            // After any other result, even the leader's own proposal waits in the forwarder, which retries it.
            if (result is ProposeResult.Accepted or ProposeResult.NoRoom)
                return result;
        }

        if (Replica.ForwardedBytes > _options.Raft.MaxUncommittedBytes)
            return ProposeResult.Overloaded;

        // A read makes a follower probe its idle leader, so that the proposal does not wait for the whole idle
        // heartbeat interval if that leader has failed.
        if (!mustQueueAfterForwarded && RaftSteps.IsQuiescent(server))
            Replica.RequestRead(new ReadRequest<bool>(static () => true));

        Replica.Forward(Entries.WithHeader(payload.Span), request);
        return ProposeResult.Accepted;
    }

    private ProposalRefusal CheckAdmission(int length)
    {
        // The backlog consists of the entries that wait in memory for this node's disk; on a leader, only the committed
        // ones.
        if (IsBootstrapping || Replica.Steps.Backlog.IsFull)
            return ProposalRefusal.Deferred;

        return Replica.Disk.HasSpaceFor(length) ? ProposalRefusal.None : ProposalRefusal.DiskIsFull;
    }

    private void PublishView(RaftServer server) =>
        Events.Update(server.Role, server.Term, server.Leader, server.Configuration.Members);

    /// <summary>Publishes the term in which this node leads; 0 if it does not lead, or still bootstraps.</summary>
    private void UpdateLeadership() =>
        Leadership.Update(State.Role == RaftRole.Leader && !IsBootstrapping ? State.Term : 0);
}
