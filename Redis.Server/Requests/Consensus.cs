using Raft.Core;
using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// The adapter between the server and its <see cref="RaftReplica{TWaiter}"/>. Requests go in through
/// <see cref="RequestSubmitter"/>. Committed entries, confirmed reads and failures come out through the callbacks,
/// which run under the consensus lock (the lock that guards the Raft server) and only queue work for the
/// <see cref="ServerApplyLoop"/>. A <see cref="Proposer"/> identifies who waits for the outcome: either a client's
/// request or an internal callback. A request is identified by its connection's request queue (the "stream") and a
/// sequence number.
/// </summary>
internal sealed class Consensus : IConsensus, IReplicaHost<Proposer>, IDisposable
{
    private readonly IConsensusHost _host;
    private readonly ServerApplyLoop _applyLoop;
    private readonly Admission _admission;
    private readonly PeerMesh _mesh;
    private readonly Func<long> _clock;
    private readonly RaftSection _options;
    private readonly RaftTracing _tracing;
    private readonly ElectionPause _pause;
    private readonly RequestSubmitter _submitter;
    private readonly WriteAdmission _writeAdmission;

    // 1 while an entry proposed by TickIfDue is in flight.
    private int _ticking;

    // Whether the catch-up at startup failed. If so, it is repeated once a leader is known.
    private volatile bool _hasNeverCaughtUp;

    // Whether this node has caught up, but still holds requests back (see EndStartPauseIfDue).
    private bool _awaitsGroupVersion;

    public Consensus(
        ServerApplyLoop applyLoop, PeerMesh mesh, ElectionPause pause, ProxyCounters counters, IConsensusHost host,
        Admission admission, SlotRedirection redirection, LegacyWatchCheck watchCheck,
        WriteAdmission writeAdmission, Func<long> clock, RaftSection options, ReplicaOptions settings,
        ISnapshotFormat snapshots)
    {
        _writeAdmission = writeAdmission;
        _host = host;
        _pause = pause;
        _tracing = settings.Tracing;
        _applyLoop = applyLoop;
        _admission = admission;
        _mesh = mesh;
        _clock = clock;
        _options = options;
        Backpressure = new WriteBackpressure(() => options.ProxyResponseTimeout, Platform.Time);
        Replica = new RaftReplica<Proposer>(
            settings, this, applyLoop, snapshots, mesh, new ForwardingRules(watchCheck, writeAdmission, Backpressure));
        Replica.StateChanged += OnStateChanged;
        _submitter = new RequestSubmitter(Replica, applyLoop, pause, counters, admission, redirection, watchCheck,
            writeAdmission, Backpressure, host, options, _tracing);
    }

    public RaftReplica<Proposer> Replica { get; }

    public bool IsStarted => Replica.IsStarted;

    public RaftChange State => Replica.State;

    public event Action<RaftChange>? StateChanged;

    public bool IsUpToDateLeader =>
        Read((server, _) => server.Role == RaftRole.Leader && _submitter.HasAppliedRecoveredLog(server), false);

    public WriteBackpressure Backpressure { get; }

    public ReplicaCounters Counters => Replica.Counters;

    public int PendingEntryCount => Replica.PendingCount;

    /// <summary>
    /// Identifies this run of the node's process. It is part of each proposal's id, which is used to recognize a
    /// retried proposal (<see cref="ProposalIdPayload"/>).
    /// </summary>
    public long Session => Replica.Session;

    /// <inheritdoc cref="RaftReplica{TWaiter}.LeaderTime"/>
    public long? LeaderTime => Replica.LeaderTime;

    public string? LeaderAddress => Read(static (server, _) => server.Configuration.Find(server.Leader)?.Address, null);

    /// <summary>Starts Raft. Requests for data are held back until the node has caught up.</summary>
    public void Start(RaftOptions options, RaftSnapshot? snapshot)
    {
        _submitter.RecoveredIndex = Replica.OpenLog().Last.Index;
        _pause.BeginCatchUp();
        Replica.Start(options, snapshot);
        CatchUpAfterStart();
    }

    /// <summary>Stops Raft. Pending requests are answered with an unknown outcome.</summary>
    public void Stop()
    {
        Replica.Stop();
        Replica.Synchronize(() => Backpressure.Update(0));
        _applyLoop.Signal();
    }

    public void Submit(RequestStream stream) => _submitter.Submit(stream);

    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
        Replica.Receive(from, frame, scratch);

    /// <summary>Called after the handshake of a peer's connection.</summary>
    public void Connected(int from, string address)
    {
        // Record the address even if Raft has not started yet. The leader may connect before this node's JOIN has
        // finished, and sends its address only in that handshake.
        _tracing.Write(RaftTrace.Connection, $"node {from} at {address} has connected");
        Replica.Synchronize(() => _mesh.AddInbound(from, address));
    }

    public void Disconnected(int from)
    {
        _tracing.Write(RaftTrace.Connection, $"the connection of node {from} has ended");
        Replica.Synchronize(() => _mesh.RemoveInbound(from));
        Replica.Disconnected(from);
        Step(server =>
        {
            if (_applyLoop.WaiterCount > 0 && !_mesh.HasInbound(from))
                CancelBlockedCommandsOf(server, from);
        });
    }

    /// <inheritdoc cref="RaftReplica.Step"/>
    public void Step(Action<RaftServer> input) => Replica.Step(input);

    public T Read<T>(Func<RaftServer, RaftLog, T> read, T otherwise) => Replica.Read(read, otherwise);

    public ProposeResult Propose(EntryProposal propose, Action<ProposalFate> done) =>
        Replica.Propose(propose, new Proposer(null, 0, done));

    /// <inheritdoc cref="RaftReplica{TWaiter}.CountCopies"/>
    public (bool IsLocal, int Others) CountCopies(long index) => Replica.CountCopies(index);

    public bool ProposeViaLeader(byte[] payload, Action<ProposalFate> done) => ProposeAsLeader(payload, done)
        || (_host.SupportsProposalIds && Replica.TryPropose(payload, new Proposer(null, 0, done), needsLeader: true));

    /// <summary>
    /// Like <see cref="ProposeViaLeader"/>, but if there is no leader, the entry is queued until one is elected, and
    /// stays ahead of later writes.
    /// </summary>
    public bool ProposeQueued(byte[] payload, Action<ProposalFate> done) => _host.SupportsProposalIds
        ? Replica.TryPropose(payload, new Proposer(null, 0, done), needsLeader: false) : ProposeAsLeader(payload, done);

    public void ProposeAgain(RequestStream stream, byte[] payload)
    {
        ClientRequest request = stream.Head!;
        request.Assert(request.State == RequestState.Proposed, "only a proposed request waits for an entry");
        Replica.TryPropose(payload, new Proposer(stream, request.Number), needsLeader: false);
    }

    public bool ReadBarrier(Action<bool> done) =>
        Replica.TryRead(new Proposer(null, 0, fate => done(fate == ProposalFate.Committed)), needsLeader: true);

    public void ReadBarrierAcrossElections(Action<bool> done) => Replica.TryRead(
        new Proposer(null, 0, fate => done(fate == ProposalFate.Committed), SurvivesLeaderChange: true),
        needsLeader: false);

    public void Dispose() => Stop();

    public byte[]? RefusalUnlessLeader() => Read((server, _) => _admission.Refusal(server), _admission.Refusal(null));

    /// <summary>The configuration at an applied index.</summary>
    public ClusterConfiguration ConfigurationAt(long index) => Replica.ConfigurationAt(index);

    /// <summary>
    /// On the leader, proposes an empty entry to advance cluster time (the leader's timestamp in the last applied
    /// entry) when a key has expired or a blocked command has timed out. At most one such entry is in flight.
    /// </summary>
    public void TickIfDue()
    {
        if (State.Role == RaftRole.Leader && _applyLoop.NextDueTime < _clock()
            && Interlocked.Exchange(ref _ticking, 1) == 0
            && !ProposeAsLeader(EntryPayload.TickBytes, _ => Volatile.Write(ref _ticking, 0)))
        {
            Volatile.Write(ref _ticking, 0);
        }
    }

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
        EndStartPauseIfDue();
        TickIfDue(); // keys that expire together are removed over several ticks
    }

    TimeSpan IReplicaHost.TickInterval => _host.TickInterval;

    long IReplicaHost.EntryTime => _clock();

    TimeSpan IReplicaHost.RequestTimeout => _options.ProxyResponseTimeout;

    bool IReplicaHost<Proposer>.SurvivesLeaderChange(in Proposer waiter) =>
        waiter.SurvivesLeaderChange || (waiter.Stream is not null && _host.ForwardsRequests);

    /// <summary>
    /// Whether a waiting proposal is to be dropped: true for a blocking command whose client has disconnected. The
    /// command would otherwise pop an element that was pushed after the disconnection, and the element would be lost.
    /// Also true for any write of a killed client.
    /// </summary>
    bool IReplicaHost<Proposer>.IsWithdrawn(in Proposer waiter) =>
        waiter is { Stream.IsGone: true, Request.MayBlock: true } or { Stream.IsKilled: true };

    void IReplicaHost<Proposer>.OnCommitted(in LogEntry entry, ProposalId id, in Proposer waiter) =>
        _applyLoop.Add(Work.Apply(
            entry, waiter, id, waiter.Done is { } done ? BindFate(done, ProposalFate.Committed) : null));

    void IReplicaHost<Proposer>.OnReadConfirmed(in Proposer reader) => _applyLoop.Add(
        reader.Stream is { } stream
            ? Work.ConfirmReads(stream, reader.Number) : Work.Run(BindFate(reader.Done!, ProposalFate.Committed)));

    void IReplicaHost<Proposer>.OnRefused(in Proposer waiter, ProposalRefusal reason)
    {
        if (waiter.Stream is { } stream)
        {
            if (reason == ProposalRefusal.Withdrawn)
                stream.HasLeftWhileBlocked = true;

            _applyLoop.Add(Work.Resolve(stream, waiter.Number, reason switch
            {
                ProposalRefusal.Aborted or ProposalRefusal.Withdrawn => stream.NullReply,
                ProposalRefusal.TooLarge => Admission.Refusal(ProposeResult.TooLarge),
                ProposalRefusal.DiskIsFull or ProposalRefusal.OutOfMemory =>
                    _writeAdmission.ReplyTo(waiter.Request!.Command, reason),
                _ => Admission.NoLeader,
            }));
        }
        else
        {
            _applyLoop.Add(Work.Run(BindFate(waiter.Done!, ProposalFate.Overwritten)));
        }
    }

    void IReplicaHost<Proposer>.OnLost(in Proposer waiter, ProposalFate fate) => _applyLoop.Add(
        waiter.Stream is not null ? Work.Fail(waiter) : Work.Run(BindFate(waiter.Done!, fate)));

    void IReplicaHost<Proposer>.OnProposalRequeued(in Proposer waiter) => waiter.Stream?.ForgetEntry(waiter.Number);

    private void OnStateChanged(RaftChange change)
    {
        if (change.Leader != 0 && _hasNeverCaughtUp)
        {
            _hasNeverCaughtUp = false;
            _pause.BeginCatchUp();
            _applyLoop.Add(Work.Run(CatchUpAfterStart));
        }

        _pause.OnLeaderChanged(change.Leader);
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
        if (_applyLoop.WaiterCount == 0 && _applyLoop.AppliedIndex >= server.Cursors.Last - 1)
            return;

        foreach (Raft.Core.Member member in server.Configuration.Members)
        {
            if (member.Id != server.NodeId && !_mesh.IsConnected(member.Id))
                CancelBlockedCommandsOf(server, member.Id);
        }
    }

    void IReplicaHost.OnStepCompleted(RaftServer server) =>
        Backpressure.Update(server.WaitingBytes + Replica.ForwardedBytes);

    void IReplicaHost.OnLogFailed(Exception exception) => _host.OnLogFailed(exception);

    void IReplicaHost.Fail(Exception exception) => _host.Fail(exception);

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
            _pause.EndCatchUp();
    });

    /// <summary>
    /// Releases the requests held since startup, once the group version supports forwarding. A group that started from
    /// files of release 0.1.0 can forward writes only after its version has been raised.
    /// </summary>
    private void EndStartPauseIfDue()
    {
        if (_awaitsGroupVersion && _host.SupportsProposalIds)
        {
            _awaitsGroupVersion = false;
            _pause.EndCatchUp();
        }
    }

    // A separate method, because a lambda in OnCommitted would allocate its closure for every entry.
    private static Action BindFate(Action<ProposalFate> done, ProposalFate fate) => () => done(fate);

    private void CancelBlockedCommandsOf(RaftServer server, int node)
    {
        // Session 0 stands for all of the node's clients, from whichever run of its process.
        if (server.Role == RaftRole.Leader && _host.SupportsProposalIds
            && server.Propose(SessionEndedPayload.Build(node, currentSession: 0), out _) == ProposeResult.Accepted)
        {
            server.Replicate();
        }
    }
}
