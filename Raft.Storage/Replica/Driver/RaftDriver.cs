using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Limping;
using Raft.Storage.Links;

namespace Raft.Storage.Driver;

/// <summary>The dependencies of a <see cref="RaftDriver{TWaiter}"/>.</summary>
internal sealed record DriverParts(
    IDriverOwner Owner,
    IPeerLinks Links,
    StatusExchange Status,
    PayloadPacker Packer,
    ProposalHeader Header,
    TimeProvider Time,
    RaftTracing Tracing,
    ILogger Logger);

/// <summary>
/// Connects a <see cref="RaftServer"/> to its files and links, and tracks the proposals and reads that wait for it. It
/// has no thread, clock or socket of its own, so a simulator can run it.
/// </summary>
/// <remarks>
/// Every waiter is in exactly one of three queues: <see cref="AppendedProposals{T}"/> for proposals that this member
/// has appended as the leader, <see cref="Forwarding"/> for proposals sent to another leader, and <see cref="Reads"/>.
/// When a waiter leaves its queue, the host gets exactly one callback.
/// <para>
/// Methods and properties must be used within a step, that is, under the lock of <see cref="Steps"/>, unless they are
/// documented as thread-safe.
/// </para>
/// </remarks>
internal sealed class RaftDriver<TWaiter> : PeerMessages, IRaftCallbacks, IStepHost, IDeferredWork, IRequestQueues
{
    private readonly IReplicaHost<TWaiter> _host;
    private readonly IDriverOwner _owner;
    private readonly FrameDispatcher<TWaiter> _dispatcher; // handles the frames from other members
    private readonly IPeerLinks _links;
    private readonly StatusExchange _status; // the clock, disk and snapshot status attached to Raft's messages
    private readonly PayloadPacker _packer; // copies received payloads into pooled blocks, or arrays of their own
    private readonly ProposalHeader _header;
    private readonly RaftTracing _tracing;
    private readonly ILogger _logger;
    private readonly LogTrace _logTrace;
    private readonly AppendedProposals<TWaiter> _appended;
    private readonly ForwardedProposalHandler<TWaiter> _forwardedProposalHandler; // appends followers' proposals
    private readonly ThriftyReadQuorum _readQuorum; // under heavy read load, delays the heartbeats to a minority
    private readonly CommitNotifier _commitNotifier; // sends the commit index after the last write of a burst
    private readonly PeerRoundTrips _roundTrips; // finds the slow links, on which messages are pipelined
    private readonly FollowerSyncTimes _syncTimes; // finds the followers with slow disks
    private long _lastGivenToHost; // a log index; reset by a snapshot, which may end before it
    private long _timeouts;
    private ReplicaFiles? _files;
    private bool _isNewLeader; // from winning an election until the end of that step
    private volatile bool _isReplicationDeferred;
    private volatile bool _isApplyLagging;
    private volatile StateBox _state = new(new RaftChange(RaftRole.Follower, Term: 0, Leader: 0, "not a member"));

    public RaftDriver(IReplicaHost<TWaiter> host, IProposalAdmission<TWaiter> admission, DriverParts parts)
    {
        TimeProvider time = parts.Time;
        _owner = parts.Owner;
        _links = parts.Links;
        _status = parts.Status;
        _packer = parts.Packer;
        _header = parts.Header;
        _tracing = parts.Tracing;
        _logger = parts.Logger;
        _host = host;
        _logTrace = new LogTrace(_tracing);
        _forwardedProposalHandler = new ForwardedProposalHandler<TWaiter>(_packer, _links, _header, admission);
        _roundTrips = new PeerRoundTrips(time, _tracing);
        _syncTimes = new FollowerSyncTimes(time);
        Steps = new RaftSteps(this, time);
        Acknowledgers = new Acknowledgers(Steps, _status.Disk, time);
        Durability = new DurabilityTracker(_links, Acknowledgers, time);

        // These two have timers, whose callbacks must take the lock.
        _readQuorum = new ThriftyReadQuorum(time, onDue: AsStep(_ => SendDelayedHeartbeats()));
        _commitNotifier = new CommitNotifier(time, onDue: AsStep(SendCommitIndex));

        _appended = new AppendedProposals<TWaiter>(host, Steps, _header, time);
        Outage = new OutageTimer(time);
        Reads = new PendingReads<TWaiter>(host, time, Outage);
        LeaderTime = new LeaderTime(time);
        Forwarding = new ProposalForwarder<TWaiter>(_links, _header, admission, host, time);
        _dispatcher = new FrameDispatcher<TWaiter>(
            this, host, parts, _forwardedProposalHandler, _readQuorum, _roundTrips, _syncTimes);
    }

    /// <summary>The only access to Raft. Thread-safe.</summary>
    public RaftSteps Steps { get; }

    public PendingReads<TWaiter> Reads { get; }

    public ProposalForwarder<TWaiter> Forwarding { get; }

    /// <summary>The leader's clock, for reads at a follower.</summary>
    public LeaderTime LeaderTime { get; }

    public OutageTimer Outage { get; }

    public Acknowledgers Acknowledgers { get; }

    public DurabilityTracker Durability { get; }

    public ReplicaCounters Counters { get; } = new();

    /// <summary>The last entry that the host has got; 0 if none since the start or since a snapshot arrived.</summary>
    public long Delivered => _lastGivenToHost;

    public EntryId LeaderCommit => _dispatcher.LeaderCommit;

    /// <summary>Compares hashes of the members' states, to detect divergence. Set before <see cref="Start"/>.</summary>
    public StateDigests? Digests { get; set; }

    /// <summary>
    /// Holds this member before an entry that it cannot apply, and lets an operator skip that entry. Null if the host
    /// does not support that. Set before <see cref="Start"/>.
    /// </summary>
    public EntryHolds? Holds { get; set; }

    /// <summary>Finds slow members. Set before <see cref="Start"/>.</summary>
    public LimpDetector? Limping { get; set; }

    /// <summary>The number of waiters for entries that this member has appended. Thread-safe.</summary>
    public int PendingCount => _appended.Waiters.Count;

    /// <summary>How often requests have timed out. Thread-safe.</summary>
    public long Timeouts => Volatile.Read(ref _timeouts);

    /// <summary>Role, term and leader as of the last change. Thread-safe.</summary>
    public RaftChange State => _state.Change;

    protected override long WallClock => _status.Time;

    protected override long EntryTime => _host.EntryTime;

    protected override PeerStatusFlags StatusFlags => _status.OwnFlags;

    /// <summary>The id of the member that the leader allows to take a snapshot now; 0 if all may.</summary>
    protected override long SnapshotPermit => _status.SnapshotPermit;

    /// <summary>Creates the server. Until then, steps do nothing. Thread-safe.</summary>
    public void Start(ReplicaFiles files, Func<IRaftCallbacks, RaftServer> create)
    {
        using (Steps.Lock())
        {
            _files = files;
            Forwarding.Begin(files.Identity.NodeId);
            Steps.Terms = new TermWriter(files, _links, Steps); // persists the term and the vote
            Steps.Start(files.Log!, () => create(this));
            _links.UpdateMembers(Steps.Server!.Configuration, files.Identity.NodeId);
        }
    }

    /// <summary>Stops the server, and fails every waiter. Thread-safe.</summary>
    public void Stop()
    {
        using (Steps.Lock())
        {
            Steps.Stop();
            Limping?.Stop();
            _readQuorum.Reset();
            _commitNotifier.Reset();
            Reads.FailAll();
            _appended.FailAll();
            Forwarding.FailAll();
            _links.UpdateMembers(ClusterConfiguration.Empty, self: 0);
        }
    }

    public int HeaderSize => _header.Size;

    /// <summary>Copies a payload and prepends the proposal id header that <see cref="Forwarding"/> needs.</summary>
    public byte[] WithHeader(ReadOnlySpan<byte> payload) => _header.Wrap(Forwarding.Session, payload);

    public void Await(EntryId entry, in TWaiter waiter)
    {
        Affinity.Require(ThreadRole.Consensus);
        _appended.Waiters.Add(entry, waiter);
    }

    /// <summary>Runs a step that appends an entry, and registers its waiter. Thread-safe.</summary>
    public ProposeResult Propose(EntryProposal propose, TWaiter waiter)
    {
        ProposeResult result = ProposeResult.NotLeader;
        Steps.Step(server =>
        {
            result = propose(server, out EntryId id);
            if (result == ProposeResult.Accepted)
            {
                Await(id, waiter);
                server.Replicate();
            }
        });
        return result;
    }

    /// <summary>
    /// Proposes a payload through the current or next leader. Returns false if <paramref name="needsLeader"/> is set
    /// and no leader is known. Thread-safe.
    /// </summary>
    public bool Forward(byte[] payload, TWaiter waiter, bool needsLeader)
    {
        bool isQueued = false;
        Steps.Step(server =>
        {
            isQueued = !needsLeader || server.Leader != 0;
            if (isQueued)
                Forwarding.Add(WithHeader(payload), waiter);
        });
        return isQueued;
    }

    /// <summary>
    /// Requests a read index from the current or next leader. Returns false if <paramref name="needsLeader"/> is set
    /// and no leader is known. Thread-safe.
    /// </summary>
    public bool TryRead(TWaiter reader, bool needsLeader)
    {
        bool isRequested = false;
        Steps.Step(server =>
        {
            isRequested = !needsLeader || server.Leader != 0;
            if (isRequested)
            {
                Steps.AdvanceTime(server); // the lease depends on the current time
                Reads.Request(server, reader);
                server.Replicate();
            }
        });
        return isRequested;
    }

    /// <summary>
    /// Whether this member has synced an entry, and how many other members are known to have synced it. Thread-safe.
    /// </summary>
    public (bool IsLocal, int Others) CountCopies(long index)
    {
        (bool IsLocal, int Others) result = default;
        Steps.Step(server => result = (Steps.Log!.Durable.Index >= index, Durability.CountOthers(server, index)));
        return result;
    }

    /// <summary>Advances time for Raft and for the deadlines of requests. Thread-safe.</summary>
    public void Periodic()
    {
        Steps.Periodic();
        Steps.Step(server =>
        {
            server.MarkRound(); // numbers the next appends anew, so that _roundTrips can time them
            Forwarding.OnTick(server);
            Reads.OnTick(Forwarding.ExpectsLeader);
            EnforceDeadlines(server);
            Limping?.OnTick(server);
        });
    }

    /// <summary>
    /// Reports that the state machine has applied more, so that Raft delivers the committed entries that it withheld as
    /// backpressure. Thread-safe.
    /// </summary>
    public void OnApplied()
    {
        if (_isApplyLagging)
            Steps.Step(static _ => { }); // every step reports the applied index to Raft
    }

    /// <summary>
    /// Replicates new entries. On a network thread (<see cref="SocketLoop"/>) this is deferred to the end of the
    /// event-loop iteration, so that one message carries the entries of all connections.
    /// </summary>
    public void ReplicateSoon(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (SocketLoop.TryDefer(this))
            _isReplicationDeferred = true;
        else
            server.Replicate();
    }

    /// <summary>
    /// Like <see cref="ReplicateSoon"/>, for a caller that has already registered this driver with
    /// <see cref="SocketLoop.TryDefer"/>.
    /// </summary>
    public void DeferReplication() => _isReplicationDeferred = true;

    void IDeferredWork.RunDeferred()
    {
        if (_isReplicationDeferred)
        {
            _isReplicationDeferred = false;
            Steps.Step(static server => server.Replicate()); // every step ends with Deliver
        }
        else
        {
            DeliverNow();
        }
    }

    /// <summary>
    /// Sends queued messages and signals the apply loop. On a network thread this is deferred to the end of the
    /// iteration. Called outside the lock.
    /// </summary>
    public void Deliver()
    {
        Affinity.Forbid(ThreadRole.Consensus);
        if (!SocketLoop.TryDefer(this))
            DeliverNow();
    }

    /// <summary>Like <see cref="Deliver"/>, but never deferred.</summary>
    public void DeliverNow()
    {
        _links.Flush();
        Steps.OnSent(); // a leader starts its own sync after it has sent the entries
        _owner.OnFlushed();
    }

    /// <summary>
    /// Called when this member steps down, or is about to. The next leader may still commit the entries that this
    /// member has appended, so their waiters move to <see cref="Forwarding"/>, which learns whether each entry is
    /// committed or overwritten.
    /// </summary>
    public void EndTerm()
    {
        _readQuorum.Reset();
        _commitNotifier.Reset();
        _appended.MoveTo(Forwarding);
    }

    void IRaftCallbacks.PersistTermAndVote(long term, int votedFor)
    {
        _tracing.Write(RaftTrace.RaftLog, $"term {term} and a vote for node {votedFor} are persisted");

        if (MaySaveInBackground(Steps.Server!, votedFor))
            Steps.Terms!.BeginSave(term, votedFor);
        else
            Steps.Terms!.Save(term, votedFor);
    }

    public override void Send(int to, in VoteRequest message)
    {
        _roundTrips.OnSent(message);

        // Pre-votes are dropped while the term is slow to save, because a new election would waste the running one.
        if (!message.IsPreVote || Steps.Terms!.MayRequestPreVotes(Steps.Server!.Options))
            base.Send(to, message);
    }

    public override void Send(int to, in VoteReply message)
    {
        if (!message.IsPreVote || Steps.Terms!.MayAnswerPreVotes(Steps.Server!.Options))
            base.Send(to, message);
    }

    public override void Send(int to, in AppendRequest message)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (!message.Entries.IsEmpty)
            Counters.Appends++;

        Counters.AppendedEntries += message.Entries.Length;
        if (!_readQuorum.TryDelay(to, message, _roundTrips.IsPipelined(to)))
            SendAppendNow(to, message);
    }

    public override void Send(int to, in TimeoutNow message)
    {
        // Large appends use a second connection. If any is in flight, TryFollow sends the message after it, because the
        // successor needs those entries to win.
        bool followsLargeAppend = _links.LinkTo(to) is { } link && link.Appends.TryFollow(message);
        if (!followsLargeAppend)
            base.Send(to, message);
    }

    public override void Send(int to, in ReadIndexRequest message)
    {
        _roundTrips.OnSent(to, message.Term, message.ReadId);
        base.Send(to, message);
    }

    void IRaftCallbacks.Apply(in LogEntry entry)
    {
        Affinity.Require(ThreadRole.Consensus);
        Invariant.Check(entry.Index > _lastGivenToHost, "the host gets each entry once, in order");
        _lastGivenToHost = entry.Index;
        Steps.Backlog.OnCommitted(entry.Payload.Length);
        Holds?.OnDelivering(entry);

        // Strip the proposal id header. The id's session is 0 if the entry has no header.
        ReadOnlyMemory<byte> payload = entry.Payload;
        ProposalId id = entry.Type == EntryType.Application ? _header.Remove(ref payload) : default;
        if (TryTakeWaiter(entry.Id, id, out TWaiter waiter))
            Outage.OnCommitted();

        // Copy the entry only if a header was stripped from its payload.
        if (id.Session == 0)
            _host.OnCommitted(entry, id, waiter);
        else
            _host.OnCommitted(entry with { Payload = payload }, id, waiter);

        Digests?.OnDelivered(entry.Index);
    }

    void IRaftCallbacks.ReadReady(long readId)
    {
        Affinity.Require(ThreadRole.Consensus);
        Counters.ReadRounds++;
        _readQuorum.OnRoundConfirmed(Steps.Server!.Configuration, Steps.Server.NodeId);
        Reads.Confirm(readId);
    }

    void IRaftCallbacks.ReadsFailed() => Reads.OnLeaderLost();

    void IRaftCallbacks.StateChanged(in RaftChange change)
    {
        Affinity.Require(ThreadRole.Consensus);
        RaftChange before = State;
        _isNewLeader |= change.Role == RaftRole.Leader && before.Role != RaftRole.Leader;
        if (change.Role != RaftRole.Leader)
        {
            EndTerm();
            if (before.Role == RaftRole.Leader)
                AbandonLargeAppends();
        }

        if (change.Role == RaftRole.Follower)
            _status.Reset(); // drops the samples of the peers' clocks, which a follower cannot keep current

        if (change.Leader != 0)
            Steps.Terms!.OnLeaderKnown();

        CountAndLog(before, change);
        _state = new StateBox(change);
        _owner.OnStateChanged(change);
    }

    void IRaftCallbacks.ConfigurationChanged(ClusterConfiguration configuration)
    {
        Affinity.Require(ThreadRole.Consensus);
        _tracing.Write(RaftTrace.Node, $"the members are {string.Join(", ", configuration.Members.Select(Describe))}");
        _links.UpdateMembers(configuration, _files!.Identity.NodeId);
        _roundTrips.ForgetRemoved(configuration);
        _syncTimes.ForgetRemoved(configuration);
        Acknowledgers.ForgetRemoved(configuration);
        _readQuorum.OnMembersChanged(configuration);

        static string Describe(Member one) => $"{one.Id} at {one.Address}{(one.IsVoter ? "" : " (no vote)")}";
    }

    ReadOnlyMemory<byte> IRaftCallbacks.ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) =>
        _files!.Snapshots.ReadChunk(snapshot, offset, maxBytes);

    void IRaftCallbacks.StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) =>
        _files!.Snapshots.StoreChunk(snapshot, offset, chunk.Span);

    void IRaftCallbacks.InstallSnapshot(RaftSnapshot snapshot)
    {
        _lastGivenToHost = 0;
        _tracing.Write(
            RaftTrace.Node, $"a snapshot up to {snapshot.Id.Last}, {snapshot.Id.Size} bytes, has been received");
        _owner.OnSnapshotReceived(snapshot);
    }

    int IRequestQueues.OldestProposalBytes => Forwarding.OldestLength;

    long IRequestQueues.NewestRead => Reads.Newest;

    long IRequestQueues.CompletedRead => Reads.Completed;

    long IRequestQueues.NewestProposal => Forwarding.Newest;

    long IRequestQueues.CompletedProposal => Forwarding.Completed;

    long IStepHost.Time => _host.EntryTime;

    long IStepHost.Applied => _owner.AppliedIndex;

    void IStepHost.Dispatch(RaftServer server, int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch) =>
        _dispatcher.Dispatch(server, from, frame, scratch);

    void IStepHost.OnStepCompleted(RaftServer server)
    {
        if (_isNewLeader)
        {
            _isNewLeader = false;
            OnBecameLeader(server);
        }

        Reads.RetryWithNewLeader(server);
        // If replication is deferred, the step in RunDeferred forwards the proposals of all connections together.
        if (!_isReplicationDeferred)
            Forwarding.Forward(server, Steps.Log!, _appended.Waiters);

        _forwardedProposalHandler.SendCommitIndex(server);
        _packer.ReleaseFullBlocks();

        LogCursors cursors = server.Cursors;
        _isApplyLagging = IsApplyLagging(server, cursors);
        _commitNotifier.OnStep(server, cursors.Committed);
        _host.OnStepCompleted(server);
        _logTrace.OnStep(Steps.Log!);
        Steps.Terms!.CheckInvariants(server, Steps.Log!);
    }

    void IStepHost.Fail(Exception exception)
    {
        _packer.ReleaseFullBlocks();
        _host.Fail(exception);
    }

    protected override IFrameQueue? QueueTo(int node, PeerFrame kind)
    {
        IFrameQueue? queue = _links.LinkTo(node)?.Queue;
        _tracing.Write(
            RaftTrace.RaftLibrary,
            $"to node {node}: {kind}{(queue is null ? ", dropped: there is no connection" : "")}");

        // No message may leave before the term and the vote are durable.
        return queue is not null && Steps.Terms!.IsSaving ? Steps.Terms.DelayFor(node) : queue;
    }

    /// <summary>
    /// Whether committed entries wait for the apply loop, which pauses the deadlines of requests. A loop that cannot go
    /// on at all, because it needs a snapshot or is held before the next entry, must not pause them.
    /// </summary>
    private static bool IsApplyLagging(RaftServer server, in LogCursors cursors)
    {
        long next = cursors.Applied + 1;
        bool mayApply = !server.NeedsSnapshot && next != server.HeldAt && server.DamagedAt == 0;
        return mayApply && cursors.Applied < cursors.Committed;
    }

    /// <summary>Shows a committed entry to both queues of proposals, and takes its waiter if either has it.</summary>
    private bool TryTakeWaiter(EntryId entry, ProposalId id, out TWaiter waiter)
    {
        bool wasAppendedHere = _appended.TryResolve(entry, out waiter);
        long ownSequence = id.Session == Forwarding.Session ? id.Sequence : 0;
        if (!Forwarding.TryResolve(entry, ownSequence, out TWaiter forwarded))
            return wasAppendedHere;

        Invariant.Check(!wasAppendedHere, "a waiter is in only one queue");
        waiter = forwarded;
        return true;
    }

    /// <summary>Stops sending large appends, because a follower does not campaign while they keep arriving.</summary>
    private void AbandonLargeAppends()
    {
        foreach (Member member in Steps.Server!.Configuration.Members)
            _links.LinkTo(member.Id)?.Appends.Abandon();
    }

    private void OnBecameLeader(RaftServer server)
    {
        _host.OnBecameLeader(server);

        // A follower may have forwarded proposals to the old leader. It learns their outcome when it applies an entry
        // of the new term, so send every member the commit index as soon as such an entry commits.
        foreach (Member member in server.Configuration.Members)
            _forwardedProposalHandler.AwaitCommit(member.Id, new EntryId(server.Term, server.Cursors.Last));
    }

    private void CountAndLog(in RaftChange before, in RaftChange change)
    {
        if (change.Role == RaftRole.Candidate)
            Counters.Elections++;

        if (change.Leader != 0 && change.Leader != before.Leader)
            Counters.LeaderChanges++;

        if (before != change)
        {
            object leader = change.Leader == 0 ? "unknown" : change.Leader;
            _logger.LogInformation(
                "Now {Role} in term {Term}, leader {Leader}: {Reason}",
                change.Role, change.Term, leader, change.Reason);
        }

        _tracing.Write(RaftTrace.Node, $"{change.Role} in term {change.Term}, leader {change.Leader}: {change.Reason}");
    }

    /// <summary>
    /// Whether the term and vote may become durable after this step. That is so only in a campaign with other voters,
    /// or in response to a peer's frame. A bootstrap, a recovery and the campaign of the only voter append an entry of
    /// the new term in the same step, so they need the term to be durable at once.
    /// </summary>
    private bool MaySaveInBackground(RaftServer server, int votedFor)
    {
        bool isCampaign = votedFor == server.NodeId;
        if (isCampaign)
            return server.Configuration.Members.Any(member => member.IsVoter && member.Id != votedFor);

        return _dispatcher.IsDispatching;
    }

    private void SendAppendNow(int to, in AppendRequest message)
    {
        _roundTrips.OnSent(to, message.Term, message.Round);
        _syncTimes.OnSent(to, message);

        // If Route sends the append on the connection for large entries, it returns a heartbeat to send in its place.
        if (QueueTo(to, PeerFrame.AppendRequest) is { } queue)
            PeerCodec.Write(queue, _links.LinkTo(to)!.Appends.Route(message, SnapshotPermit), SnapshotPermit);
    }

    /// <summary>
    /// Fails requests that make no progress although a leader is known. This happens if the leader does not receive
    /// this node's messages, defers this node's proposals, or cannot commit. Time spent waiting for this node's own
    /// state machine does not count.
    /// </summary>
    private void EnforceDeadlines(RaftServer server)
    {
        TimeSpan timeout = _host.RequestTimeout;
        long bytes = server.WaitingBytes; // a leader's backlog of entries, which extends the timeouts of proposals
        bool hasExpired = _appended.Expire(timeout, isPaused: _isApplyLagging, bytes);

        // The proposals in Forwarding were made after the appended ones, so they must not time out first.
        bool isForwardingPaused = _isApplyLagging || _appended.IsAnyWithinDeadline;
        hasExpired |= Forwarding.Expire(timeout, isForwardingPaused, bytes);
        hasExpired |= Reads.Expire(timeout, isPaused: _isApplyLagging);
        if (hasExpired)
        {
            Volatile.Write(ref _timeouts, _timeouts + 1);
            Outage.OnTimedOut();
        }

        Outage.OnTick(timeout, Forwarding.ReachesLeader, IsAnyProposalOverdue(), _isApplyLagging);
    }

    private bool IsAnyProposalOverdue() => _appended.IsAnyOverdue || Forwarding.IsAnyOverdue;

    private Action AsStep(Action<RaftServer> input) => () => Steps.Step(input);

    private void SendCommitIndex(RaftServer server) => _commitNotifier.Flush(server, _roundTrips);

    private void SendDelayedHeartbeats()
    {
        Affinity.Require(ThreadRole.Consensus);
        while (_readQuorum.TryRelease(out int to, out AppendRequest message))
            SendAppendNow(to, message);
    }

    /// <summary>Boxes the struct, so that other threads can read it atomically.</summary>
    private sealed record StateBox(RaftChange Change);
}
