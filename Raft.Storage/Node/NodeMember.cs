using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>What a <see cref="NodeMember"/> is a member with.</summary>
internal sealed record NodeParts(MemberFiles Files, IStateMachineTurn StateMachine);

/// <summary>
/// The part of a <see cref="RaftNode{TResult}"/> that belongs to a cluster: hands what Raft decides to the state
/// machine, and what other nodes send to Raft (<see cref="RaftDriver{TWaiter}"/>). It has no thread, clock or socket of
/// its own.
/// </summary>
internal sealed class NodeMember : IDriverHost<Request>, IProposalRules<Request>, INodeHost, IDisposable
{
    // "Raft.Storage: who asked", in 16 bytes that no program writes by chance.
    private static readonly byte[] NameMark =
        [0x9C, 0x52, 0x46, 0x4E, 0x41, 0x4D, 0x45, 0x31, 0xE7, 0x05, 0xB8, 0x6A, 0xC3, 0x11, 0x7D, 0xF4];

    private readonly RaftNodeOptions _options;
    private readonly ILogger _logger;
    private readonly RaftDriver<Request> _driver;
    private readonly PlainProposals _plain;
    private readonly NodeGate _gate;
    private readonly INodeNetwork _network;
    private readonly PeerClocks _clocks;
    private readonly ClusterProtocol _protocol;
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile NodeParts? _state;
    private volatile bool _isOver;
    private bool _hasSeenNames;
    private long _lookedAt;

    /// <param name="options">Of the node.</param>
    /// <param name="connect">Gives it a network.</param>
    /// <param name="logger">For the operator.</param>
    public NodeMember(
        RaftNodeOptions options, Func<INodeHost, RaftTracing, INodeNetwork> connect, ILogger logger)
    {
        _options = options;
        _logger = logger;
        TimeProvider time = options.TimeProvider;
        Room = new DiskRoom(
            () => options.MostLogAfter(_state?.Files.Snapshots.Id.Size ?? 0), static () => long.MaxValue, time, logger);
        Turns = new SaveTurns(() => Identity.NodeId, options.Raft.HeartbeatInterval, time);
        _clocks = new PeerClocks(() => time.GetUtcNow().ToUnixTimeMilliseconds(), time.Milliseconds);
        RaftTracing tracing = new(
            () => logger.IsEnabled(LogLevel.Trace) ? RaftTrace.All : RaftTrace.Off, logger);
        _network = connect(this, tracing);
        _driver = new RaftDriver<Request>(this, this, new DriverParts(
            _network, new MemberSigns(_clocks, Room, Turns), new PayloadPacker(isPooled: false), new EntryNames(NameMark),
            time, tracing, logger));
        _plain = new PlainProposals(_network);
        _protocol = new ClusterProtocol(options.Version, _network, logger);
        _gate = new NodeGate(_driver.Steps, () => Identity, _protocol, options.ClusterName);
        Watchdog = new StateMachineWatchdog(options.Timeout, logger);
    }

    /// <summary>The next election may be earlier than planned: <see cref="UntilTick"/> is to be asked again.</summary>
    public Action CampaignMoved { get; set; } = static () => { };

    /// <summary>On this node's disk.</summary>
    public DiskRoom Room { get; }

    /// <summary>When this node may save a snapshot.</summary>
    public SaveTurns Turns { get; }

    /// <summary>Notices a state machine that hangs.</summary>
    public StateMachineWatchdog Watchdog { get; }

    public ProtocolRange Protocol => _protocol.Range;

    /// <summary>Whether a node of an older release is known to rule out <see cref="TokenEntry.Escape"/>.</summary>
    public bool ForbidsEscapes => !_protocol.AllowsEscapes
        && Look(server => _protocol.IsHeldBack(server.Configuration), false);

    /// <summary>Whether another node has reported that this one is no longer a member.</summary>
    public bool WasRemoved { get; private set; }

    /// <summary>When this node leads.</summary>
    public Office Office { get; } = new();

    /// <summary>Ends when the node has stopped; faulted when it cannot go on.</summary>
    public Task Ended => _ended.Task;

    /// <summary>Role, term and leader as of the last change. Any thread.</summary>
    public RaftChange State => _isOver
        ? _driver.State with { Role = RaftRole.Follower, Leader = 0, Reason = "has stopped" } : _driver.State;

    public (string ClusterId, int NodeId) Identity =>
        _state is { Files.Identity: { } identity } ? (identity.ClusterId, identity.NodeId) : ("", 0);

    /// <summary>
    /// Whether a new cluster still waits for some of its first members: what is answered before could be lost with one
    /// disk.
    /// </summary>
    public bool IsGathering
    {
        get;
        set
        {
            field = value;
            UpdateOffice();
        }
    }

    /// <summary>The wall clock that entries are stamped with, in milliseconds since the Unix epoch.</summary>
    public long Time => _clocks.Agreed;

    /// <summary>Whether this node wants to be removed.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>Puts a server in place: from here on this node is a member, or about to become one.</summary>
    public void Start(NodeParts state, RaftSnapshot? snapshot)
    {
        RaftRestart restart = state.Files.Restart(snapshot);
        RaftLog log = state.Files.Log!;
        lock (_driver.Steps.Lock)
        {
            if (_isOver)
                return;

            _protocol.Start(state.Files);
            _state = state;
            log.Synced = _driver.Steps.LogSynced;
            log.Failed = LogFailed;
            RaftOptions options = _options.Raft with
            {
                MaxEntryBytes = _options.Raft.MaxEntryBytes + _driver.NameSize + TokenEntry.HeaderSize,
            };
            _driver.Start(state.Files, callbacks =>
                new RaftServer(Identity.NodeId, options, log, callbacks, _options.Random, restart));
        }
    }

    /// <inheritdoc cref="RaftSteps.Step"/>
    public void Step(Action<RaftServer> input) => _driver.Steps.Step(input);

    /// <inheritdoc cref="RaftSteps.Read"/>
    public T Look<T>(Func<RaftServer, T> look, T otherwise) =>
        _driver.Steps.Read((server, _) => look(server), otherwise);

    /// <summary>
    /// Proposes through the current or the next leader. An accepted request is answered later. Called within a step,
    /// which must end with <see cref="RaftServer.Replicate"/>.
    /// </summary>
    /// <param name="server">The server of that step.</param>
    /// <param name="payload">Must not change any more.</param>
    /// <param name="request">Gets the answer.</param>
    public ProposeResult Propose(RaftServer server, byte[] payload, Request request) =>
        TokenEntry.PayloadLength(payload) > _options.Raft.MaxEntryBytes ? ProposeResult.TooLarge
        : _protocol.AllowsEscapes || !TokenEntry.IsEscaped(payload) ? Take(server, payload, request)
        : ProposeResult.NotLeader;

    /// <summary>Upgrades the cluster's protocol now, if possible, instead of at the next tick.</summary>
    public void UpdateProtocol() => Step(server => _protocol.Update(server, IsGathering));

    /// <summary>Dequeues all reads, and requests one confirmation for them. Called within a step.</summary>
    public void Read(RaftServer server, Queue<Request> reads)
    {
        _driver.Steps.LetTimePass(server); // a lease must be checked against the current time
        while (reads.TryDequeue(out Request? read))
            _driver.Reads.Request(server, read);

        server.Replicate();
    }

    /// <summary>The state machine has finished more.</summary>
    public void Progressed() => _driver.Progressed();

    /// <summary>
    /// A received snapshot is the state: proposals that it holds get no answer any more, and others are made again.
    /// </summary>
    public void SnapshotInstalled(SnapshotId snapshot, AppliedProposals applied, Action then) => Step(server =>
    {
        _plain.Committed(snapshot.Last)?.Lose();
        _driver.SnapshotInstalled(server, snapshot, applied.Latest(_driver.Forwarding.Run));
        then();
    });

    /// <summary>
    /// Elections begin at their exact moment: rounded up to a common interval, two servers would collide again and
    /// again.
    /// </summary>
    public TimeSpan UntilTick()
    {
        TimeSpan interval = _options.Raft.HeartbeatInterval / 4;
        TimeSpan campaign = Look(static server => server.UntilCampaign, TimeSpan.MaxValue);
        TimeSpan next = campaign < interval ? campaign : interval;
        return next > TimeSpan.FromMilliseconds(1) ? next : TimeSpan.FromMilliseconds(1);
    }

    /// <summary>Lets time pass for Raft, and looks now and then whether there is room and whose turn it is.</summary>
    public void Tick()
    {
        const int pause = 100;
        _driver.Periodic();
        if (_state is not { Files.Log: { } log } state
            || (_options.TimeProvider.Milliseconds() - _lookedAt < pause && !Room.IsFilling))
        {
            return;
        }

        _lookedAt = _options.TimeProvider.Milliseconds();
        log.LookForRoom();
        Step(server =>
        {
            Room.Look(server, state.StateMachine.CanSave);
            _protocol.Update(server, IsGathering);
            Watchdog.Check(server);
            if (server.Role == RaftRole.Leader)
            {
                Turns.Decide(server);
                NoteMove(server);
            }
        });
    }

    /// <summary>The node cannot go on, or is to end. What waits is told.</summary>
    public void Fail(Exception? exception)
    {
        lock (_driver.Steps.Lock)
        {
            _isOver = true;
            _driver.Stop();
            _network.Dispose();
            _plain.GiveUp();
            UpdateOffice();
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

    /// <summary>
    /// Whether all members know entries with names, so that what is proposed here outlives the leader. Nobody says it of
    /// one that this node has not reached yet, except for an entry that has a name.
    /// </summary>
    internal bool KnowNames => _options.Version >= 2 && (_hasSeenNames || _network.KnowNames);

    public void Dispose()
    {
        Fail(null);
        Office.Dispose();
    }

    long IDriverHost<Request>.Time => _clocks.Agreed;

    long IDriverHost<Request>.Applied => _state!.StateMachine.Applied;

    TimeSpan IDriverHost<Request>.Patience => _options.Timeout;

    bool IDriverHost<Request>.OutlivesLeader(in Request waiter) => waiter.IsRead || KnowNames;

    void IDriverHost<Request>.Apply(in LogEntry entry, EntryName name, in Request waiter)
    {
        _state!.StateMachine.Apply(entry, name, _plain.Committed(entry.Id) ?? waiter);
        _hasSeenNames |= name.Run != 0;
        if (entry.Type == EntryType.Configuration)
        {
            ClusterConfiguration members = ClusterConfiguration.Decode(entry.Payload.Span);
            _network.Drop(members);
            _plain.LoseRemoved(members);
        }
    }

    void IDriverHost<Request>.Confirm(in Request reader, long readId) => _state!.StateMachine.Read(reader);

    void IDriverHost<Request>.Refuse(in Request waiter, ProposalRefusal reason) => waiter.Refuse(reason switch
    {
        ProposalRefusal.TooLarge => ProposeResult.TooLarge,
        ProposalRefusal.DiskIsFull => ProposeResult.NoRoom,
        _ => ProposeResult.NotLeader,
    });

    void IDriverHost<Request>.Lose(in Request waiter, ProposalFate fate)
    {
        if (fate == ProposalFate.Overwritten || waiter.IsRead)
            waiter.Refuse(ProposeResult.NotLeader);
        else
            waiter.Lose();
    }

    void IDriverHost<Request>.GoesOn(in Request waiter)
    {
        // A request knows nothing of its entry.
    }

    void IDriverHost<Request>.Install(RaftSnapshot snapshot) => _state!.StateMachine.Install(snapshot);

    void IDriverHost<Request>.Changed(in RaftChange change) => UpdateOffice();

    void IDriverHost<Request>.Won(RaftServer server)
    {
        // Nothing has to stand before what waits.
    }

    void IDriverHost<Request>.Taken(RaftServer server)
    {
        // What waits is bounded where it is taken.
    }

    bool IDriverHost<Request>.TryTake(
        RaftServer server, int from, PeerFrame kind, ref ByteReader reader, PeerFrameScratch scratch)
    {
        switch (kind)
        {
            case PeerFrame.Place:
                _network.Locate(from, NodeCodec.ReadPlace(ref reader));
                return true;
            case PeerFrame.ProtocolSpoken:
                return true; // checked when the connection was accepted
            case PeerFrame.ProtocolRequired:
                _protocol.Require(reader.Int());
                return true;
            case PeerFrame.Proposal when _network.LinkTo(from)?.Queue is null:
                return true; // nobody could say what became of it
            case PeerFrame.Proposal:
                long number = reader.Long();
                ReadOnlyMemory<byte> payload = reader.Rest();
                ProposeResult result = Append(server, scratch.MayKeepFrame ? payload : payload.ToArray(), out EntryId id);
                _plain.Answer(from, number, result, id);
                if (result == ProposeResult.Accepted)
                {
                    _driver.Owe(from, id);
                    server.Replicate();
                }

                return true;
            case PeerFrame.ProposalTaken:
                _plain.Taken(reader.Long(), (ProposeResult)reader.Byte(), reader.Id());
                return true;
            default:
                return false;
        }
    }

    void IDriverHost<Request>.Deliver() => _state?.StateMachine.Signal();

    bool IProposalRules<Request>.TryDescribe(in Request waiter, bool wasSent, out IFrameField? condition)
    {
        condition = null;
        return waiter.TryBegin();
    }

    IFrameField IProposalRules<Request>.ReadCondition(ref ByteReader reader) =>
        throw new FormatException("A proposal with a condition, of which nodes of this kind know none.");

    ProposalRefusal IProposalRules<Request>.Judge(
        RaftServer server, RaftLog log, IFrameField? condition, ReadOnlySpan<byte> payload) => Admit(payload.Length);

    ProposalRefusal IProposalRules<Request>.Judge(RaftServer server, RaftLog log, in Request waiter) =>
        IsGathering ? ProposalRefusal.PutOff : waiter.TryBegin() ? ProposalRefusal.None : ProposalRefusal.Aborted;

    public NodeAnswer Judge(in Greeting greeting) => _gate.Judge(greeting);

    public NodeAnswer Decide(in MembershipQuestion question) => _gate.Decide(question);

    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameScratch scratch) =>
        _driver.Steps.Receive(from, frame, scratch);

    public void Connected(int from, SendQueue back)
    {
        _logger.LogInformation("Node {NodeId} has connected", from);
        lock (_driver.Steps.Lock)
        {
            if (!_isOver)
                _network.Welcome(from, back);
        }
    }

    public void Disconnected(int from, SendQueue back)
    {
        lock (_driver.Steps.Lock)
            _network.Farewell(from, back);

        Lost(from);
    }

    /// <summary>A connection that this node made itself tells only where the other side has made none.</summary>
    void IPeerReceiver.Disconnected(int from)
    {
        if (!_network.IsGuest(from))
            Lost(from);
    }

    /// <summary>A node may be gone, and its answers with it.</summary>
    public void Lost(int from)
    {
        _driver.Disconnected(from, _ => _plain.Lose(from));
        CampaignMoved();
    }

    public void Removed()
    {
        WasRemoved = true;
        Fail(IsLeaving ? null : new RaftUnavailableException($"The node at {_options.Address} was removed from its "
            + "cluster. To join again it needs an empty directory."));
    }

    private ProposeResult Take(RaftServer server, byte[] payload, Request request)
    {
        bool goesBehindOthers = _driver.Forwarding.IsAny;
        if (!goesBehindOthers)
        {
            // The driver strips one proposal id header per entry, so a payload that looks like one needs its own.
            byte[] entry = payload.AsSpan().StartsWith(NameMark) ? _driver.Named(payload) : payload;
            ProposeResult result = Append(server, entry, out EntryId id);
            if (result == ProposeResult.Accepted)
            {
                request.TryBegin();
                _driver.Await(id, request);
            }

            if (result is ProposeResult.Accepted or ProposeResult.NoRoom)
                return result;

            if (!KnowNames)
                return server.Role == RaftRole.Leader ? result : _plain.PassOn(server.Leader, entry, request);
        }

        if (_driver.Forwarding.Bytes > _options.Raft.MaxUncommittedBytes)
            return ProposeResult.Overloaded;

        _driver.Forwarding.Add(_driver.Named(payload), request);
        return ProposeResult.Accepted;
    }

    private ProposeResult Append(RaftServer server, ReadOnlyMemory<byte> payload, out EntryId id)
    {
        id = default;
        return server.Role != RaftRole.Leader ? ProposeResult.NotLeader : Admit(payload.Length) switch
        {
            ProposalRefusal.None => server.Propose(payload, out id),
            ProposalRefusal.DiskIsFull => ProposeResult.NoRoom,
            _ => ProposeResult.NotLeader,
        };
    }

    /// <summary>Whether this leader may take an entry.</summary>
    private ProposalRefusal Admit(int length) => IsGathering ? ProposalRefusal.PutOff
        : Room.HasRoomFor(length) ? ProposalRefusal.None : ProposalRefusal.DiskIsFull;

    private void UpdateOffice() =>
        Office.Update(State.Role == RaftRole.Leader && !IsGathering ? State.Term : 0);

    /// <summary>On the leader: writes down that a member has another address than before.</summary>
    private void NoteMove(RaftServer server)
    {
        foreach (Member member in server.Configuration.Members)
        {
            if (_network.MovedTo(member, server.NodeId) is { } address
                && server.MoveMember(member.Id, address, out _) == ProposeResult.Accepted)
            {
                _logger.LogInformation("Node {NodeId} is at {Address} now", member.Id, address);
                server.Replicate();
                return;
            }
        }
    }

    private void LogFailed(Exception exception)
    {
        Step(server => server.DiskStalled(exception.Message)); // if this node leads, another one takes over
        Fail(exception);
    }
}
