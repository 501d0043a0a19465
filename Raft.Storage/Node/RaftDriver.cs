using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage;

/// <summary>An input to Raft that may make an entry.</summary>
[System.Diagnostics.CodeAnalysis.Experimental(LowLevelApi.Id)]
public delegate ProposeResult EntryProposal(RaftServer server, out EntryId id);

/// <summary>What a <see cref="RaftDriver{TWaiter}"/> works with.</summary>
/// <param name="Owner">The replica.</param>
/// <param name="Links">Lead to the other members.</param>
/// <param name="Signs">What members tell each other of themselves.</param>
/// <param name="Packer">Copies what comes from them.</param>
/// <param name="Names">How entries say who asked for them.</param>
/// <param name="Time">Passes.</param>
/// <param name="Tracing">Logs the steps that are wanted.</param>
/// <param name="Logger">For the operator.</param>
internal sealed record DriverParts(
    IDriverOwner Owner,
    IPeerLinks Links,
    MemberSigns Signs,
    PayloadPacker Packer,
    EntryNames Names,
    TimeProvider Time,
    RaftTracing Tracing,
    ILogger Logger);

/// <summary>
/// One member of a cluster: drives its <see cref="RaftServer"/> over its files and links, and knows who waits for what.
/// The program around it applies the entries. It has no thread, clock or socket of its own, so a simulator can run it.
/// </summary>
/// <remarks>Under the lock of consensus (<see cref="Steps"/>), where nothing else is said.</remarks>
internal sealed class RaftDriver<TWaiter> : PeerMessages, IRaftCallbacks, IStepHost, IDeferredWork
{
    private readonly IDriverHost<TWaiter> _host;
    private readonly IDriverOwner _owner;
    private readonly IFrameHandler? _frameHandler;
    private readonly IPeerLinks _links;
    private readonly MemberSigns _signs;
    private readonly PayloadPacker _packer;
    private readonly EntryNames _names;
    private readonly RaftTracing _tracing;
    private readonly ILogger _logger;
    private readonly LogTrace _logTrace;
    private readonly PendingProposals<TWaiter> _pending = new();
    private readonly ForwardedIntake<TWaiter> _intake;
    private readonly MemberProgress _progress;
    private readonly SpareVoters _spare;
    private readonly LastCommit _lastCommit;
    private readonly StallTimer _commitStall;
    private long _resolved;
    private long _timeouts;
    private MemberFiles? _files;
    private bool _hasWon;
    private volatile bool _owesReplication;
    private volatile bool _holdsBack;
    private volatile StateBox _state = new(new RaftChange(RaftRole.Follower, 0, 0, "not a member"));

    public RaftDriver(IDriverHost<TWaiter> host, IProposalRules<TWaiter> rules, DriverParts parts)
    {
        (_owner, _links, _signs, _packer, _names, TimeProvider time, _tracing, _logger) = parts;
        _host = host;
        _frameHandler = host as IFrameHandler;
        _logTrace = new LogTrace(_tracing);
        _intake = new ForwardedIntake<TWaiter>(_packer, _links, _names, rules);
        _progress = new MemberProgress(_links, time);
        Steps = new RaftSteps(this, time);
        Action<RaftServer> askSpare = _ => AskSpareVoters();
        _spare = new SpareVoters(time, () => Steps.Step(askSpare));
        Action<RaftServer> tellCommit = server => _lastCommit!.Tell(server);
        _lastCommit = new LastCommit(time, () => Steps.Step(tellCommit));
        _commitStall = new StallTimer(time);
        Reads = new ConfirmedReads<TWaiter>(host, time);
        LeaderTime = new LeaderTime(time);
        Forwarding = new ProposalForwarding<TWaiter>(_links, _names, rules, host, time);
    }

    /// <summary>Every access to Raft. Any thread.</summary>
    public RaftSteps Steps { get; }

    /// <summary>Who waits for a leader to say how far the group is.</summary>
    public ConfirmedReads<TWaiter> Reads { get; }

    /// <summary>What is proposed through another member.</summary>
    public ProposalForwarding<TWaiter> Forwarding { get; }

    /// <summary>The leader's clock, for reads at a follower.</summary>
    public LeaderTime LeaderTime { get; }

    public DriverCounters Counters { get; } = new();

    /// <summary>Entries proposed here, as the leader, for which somebody waits. Any thread.</summary>
    public int PendingCount => _pending.Count;

    /// <summary>How often requests were given up because they made no progress. Any thread.</summary>
    public long Timeouts => Volatile.Read(ref _timeouts);

    /// <summary>Role, term and leader as of the last change. Any thread.</summary>
    public RaftChange State => _state.Change;

    protected override long Calendar => _signs.Time;

    protected override long EntryTime => _host.Time;

    protected override PeerSigns Signs => _signs.Own;

    protected override long SaveTurn => _signs.SaveTurn;

    /// <summary>Puts a server in place; from here on steps happen. Any thread.</summary>
    public void Start(MemberFiles files, Func<IRaftCallbacks, RaftServer> create)
    {
        lock (Steps.Lock)
        {
            _files = files;
            Forwarding.Begin(files.Identity.NodeId);
            Steps.Start(files.Log!, () => create(this));
            _links.Adjust(Steps.Server!.Configuration, files.Identity.NodeId);
        }
    }

    /// <summary>Takes the server out of service: what became of all that waits is not known. Any thread.</summary>
    public void Stop()
    {
        lock (Steps.Lock)
        {
            Steps.Stop();
            _spare.Forget();
            _lastCommit.Forget();
            Reads.GiveUp();
            while (_pending.TryAbandon(out TWaiter waiter))
                _host.Lose(waiter, ProposalFate.Unknown);

            Forwarding.GiveUp();
            _links.Adjust(ClusterConfiguration.Empty, 0);
        }
    }

    /// <summary>Bytes of a name in an entry.</summary>
    public int NameSize => _names.HeaderSize;

    /// <summary>A payload with the name of this run before it, for <see cref="Forwarding"/>.</summary>
    public byte[] Named(ReadOnlySpan<byte> payload) => _names.Wrap(Forwarding.Run, payload);

    /// <summary>Another member waits to hear that an entry is committed.</summary>
    public void Owe(int node, EntryId entry) => _intake.Owe(node, entry);

    /// <summary>Somebody waits for an entry that this member has just appended.</summary>
    public void Await(EntryId entry, in TWaiter waiter) => _pending.Add(entry, waiter);

    /// <summary>Runs a step that makes an entry for somebody. Any thread.</summary>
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
    /// Proposes a payload through whoever leads, now or soon. Any thread.
    /// </summary>
    /// <returns>False where nobody is known to lead, and the waiter need not be served then.</returns>
    public bool Forward(byte[] payload, TWaiter waiter, bool needsLeader)
    {
        bool isTaken = false;
        Steps.Step(server =>
        {
            isTaken = !needsLeader || server.Leader != 0;
            if (isTaken)
                Forwarding.Add(Named(payload), waiter);
        });
        return isTaken;
    }

    /// <summary>
    /// Confirms somebody once all is applied here that was committed by now. Any thread.
    /// </summary>
    /// <returns>False where nobody is known to lead, and the reader need not wait for the next one.</returns>
    public bool CatchUp(TWaiter reader, bool needsLeader)
    {
        bool isAsked = false;
        Steps.Step(server =>
        {
            isAsked = !needsLeader || server.Leader != 0;
            if (isAsked)
            {
                Steps.LetTimePass(server); // brings the time up to date, on which the lease depends
                Reads.Request(server, reader);
                server.Replicate();
            }
        });
        return isAsked;
    }

    /// <summary>Whether this member has an entry on disk, and how many others are known to. Any thread.</summary>
    public (bool IsLocal, int Others) HowManyHold(long index)
    {
        (bool IsLocal, int Others) result = default;
        Steps.Step(server => result = (Steps.Log!.Durable.Index >= index, _progress.CountOthers(server, index)));
        return result;
    }

    /// <summary>Lets time pass for Raft and for those who wait. Any thread.</summary>
    public void Periodic()
    {
        Steps.Periodic();
        Steps.Step(server =>
        {
            Forwarding.Look(server);
            Reads.Look(Forwarding.IsPatient);
            EnforceDeadlines(server);
        });
    }

    /// <summary>The state machine has applied more, so Raft may hand over what it held back. Any thread.</summary>
    public void Progressed()
    {
        if (_holdsBack)
            Steps.Step(static _ => { });
    }

    /// <summary>
    /// Puts replication off to the end of the turn in which this thread is, if it is in one: then it happens once for all
    /// that this turn brings.
    /// </summary>
    public void ReplicateSoon(RaftServer server)
    {
        if (SocketLoop.TryDefer(this))
            _owesReplication = true;
        else
            server.Replicate();
    }

    /// <summary>The same for a caller that has put the delivery off already.</summary>
    public void OweReplication() => _owesReplication = true;

    void IDeferredWork.RunDeferred()
    {
        if (_owesReplication)
        {
            _owesReplication = false;
            Steps.Step(static server => server.Replicate());
        }
        else
        {
            DeliverNow();
        }
    }

    /// <summary>Sends messages and lets the state machine work, once a turn. Any thread.</summary>
    public void Deliver()
    {
        if (!SocketLoop.TryDefer(this))
            DeliverNow();
    }

    /// <summary>The same without waiting for the turn's end. Any thread.</summary>
    public void DeliverNow()
    {
        _links.Flush();
        _host.Deliver();
        _owner.OnFlushed();
    }

    void IRaftCallbacks.PersistTermAndVote(long term, int votedFor)
    {
        _tracing.Write(RaftTrace.RaftLog, $"term {term} and a vote for node {votedFor} go to the disk");
        _files!.Vote(term, votedFor);
    }

    public override void Send(int to, in AppendRequest message)
    {
        Counters.Appends += message.Entries.IsEmpty ? 0 : 1;
        Counters.AppendedEntries += message.Entries.Length;
        if (!_spare.Holds(to, message))
            Write(to, message);
    }

    void IRaftCallbacks.Apply(in LogEntry entry)
    {
        TWaiter waiter = default!;
        ReadOnlyMemory<byte> payload = entry.Payload;
        EntryName name = entry.Type == EntryType.Application ? _names.Take(ref payload) : default;
        while (_pending.TryResolve(entry.Id, out TWaiter pending, out ProposalFate fate))
        {
            _resolved++;
            if (fate == ProposalFate.Committed)
                waiter = pending;
            else
                _host.Lose(pending, fate);
        }

        if (Forwarding.TryResolve(entry.Id, name.Run == Forwarding.Run ? name.Number : 0, out TWaiter own))
            waiter = own;

        if (name.Run == 0)
            _host.Apply(entry, name, waiter);
        else
            _host.Apply(entry with { Payload = payload }, name, waiter);
    }

    void IRaftCallbacks.ReadReady(long readId)
    {
        Counters.ReadRounds++;
        _spare.Confirmed();
        Reads.Confirm(readId);
    }

    void IRaftCallbacks.ReadsFailed() => Reads.Fail();

    void IRaftCallbacks.StateChanged(in RaftChange change)
    {
        RaftChange before = State;
        _hasWon |= change.Role == RaftRole.Leader && before.Role != RaftRole.Leader;
        if (change.Role != RaftRole.Leader)
            EndTerm();

        if (change.Role == RaftRole.Follower)
            _signs.Forget();

        Counters.Elections += change.Role == RaftRole.Candidate ? 1 : 0;
        Counters.LeaderChanges += change.Leader != 0 && change.Leader != before.Leader ? 1 : 0;
        if (before != change)
        {
            _logger.LogInformation(
                "Now {Role} in term {Term}, leader {Leader}: {Reason}", change.Role, change.Term, change.Leader == 0
                    ? "unknown" : change.Leader, change.Reason);
        }

        _tracing.Write(RaftTrace.Node, $"{change.Role} in term {change.Term}, leader {change.Leader}: {change.Reason}");
        _state = new StateBox(change);
        _host.Changed(change);
        _owner.OnStateChanged(change);
    }

    void IRaftCallbacks.ConfigurationChanged(ClusterConfiguration configuration)
    {
        _tracing.Write(
            RaftTrace.Node, $"the members are {string.Join(", ", configuration.Members.Select(m => $"{m.Id} at {m.Address}{(m.IsVoter ? "" : " (no vote)")}"))}");
        _links.Adjust(configuration, _files!.Identity.NodeId);
    }

    ReadOnlyMemory<byte> IRaftCallbacks.ReadSnapshot(SnapshotId snapshot, long offset, int maxBytes) =>
        _files!.Snapshots.ReadChunk(snapshot, offset, maxBytes);

    void IRaftCallbacks.StoreSnapshotChunk(SnapshotId snapshot, long offset, ReadOnlyMemory<byte> chunk) =>
        _files!.Snapshots.StoreChunk(snapshot, offset, chunk.Span);

    void IRaftCallbacks.InstallSnapshot(RaftSnapshot snapshot)
    {
        _tracing.Write(
            RaftTrace.Node, $"a snapshot up to {snapshot.Id.Last}, {snapshot.Id.Size} bytes, has been received");
        _owner.OnSnapshotReceived(snapshot);
    }

    long IStepHost.Time => _host.Time;

    long IStepHost.Applied => _owner.AppliedIndex;

    void IStepHost.Hand(RaftServer server, int from, ReadOnlyMemory<byte> frame, PeerFrameScratch scratch)
    {
        ByteReader reader = PeerCodec.Open(frame);
        PeerFrame kind = PeerCodec.Kind(frame.Span);
        _tracing.Write(RaftTrace.RaftLibrary, $"from node {from}: {kind}, {frame.Length} bytes");
        if (server.Role == RaftRole.Leader && kind is PeerFrame.AppendRequest or PeerFrame.SnapshotRequest
            && PeerCodec.Open(frame).Long() > server.Term)
        {
            EndTerm(); // before its entries take the place of this leader's
        }

        switch (kind)
        {
            case PeerFrame.AppendRequest:
                AppendRequest append = _packer.Pack(
                    PeerCodec.ReadAppendRequest(ref reader, ref scratch.Entries), scratch.MayKeepFrame);
                _signs.SaveTurn = reader.LongIfAny();
                Counters.AppendsReceived++;
                Counters.AppendsWithEntriesReceived += append.Entries.IsEmpty ? 0 : 1;
                server.Receive(from, append);
                break;
            case PeerFrame.AppendReply:
                AppendReply answer = PeerCodec.ReadAppendReply(ref reader);
                _signs.Note(from, reader.LongIfAny(), server.Configuration);
                _signs.Note(from, (PeerSigns)reader.LongIfAny());
                _links.LinkTo(from)?.Appends.Answered(answer);
                _spare.Answered(from, answer.Round);
                server.Receive(from, answer);
                break;
            case PeerFrame.VoteReply:
                VoteReply vote = PeerCodec.ReadVoteReply(ref reader);
                _signs.Note(from, reader.LongIfAny(), server.Configuration);
                server.Time = _host.Time; // it may win the election, and stamps its first entry then
                server.Receive(from, vote);
                break;
            case PeerFrame.ReadIndexReply:
                ReadIndexReply confirmation = PeerCodec.ReadReadIndexReply(ref reader);
                if (from == server.Leader)
                    LeaderTime.OnReceived(reader.LongIfAny());

                server.Receive(from, confirmation);
                break;
            case PeerFrame.NamedProposals:
                if (_intake.Take(server, Steps.Log!, from, ref reader, scratch.MayKeepFrame))
                    ReplicateSoon(server);

                break;
            case PeerFrame.ProposalRefused:
                Forwarding.Receive(ref reader);
                break;
            case PeerFrame.HeldRequest:
                _progress.Answer(server, Steps.Log!, from);
                break;
            case PeerFrame.HeldReply:
                _progress.Receive(ref reader);
                break;
            default:
                Counters.SnapshotPartsReceived += kind == PeerFrame.SnapshotRequest ? 1 : 0;
                if (_frameHandler?.TryTake(server, from, kind, ref reader, scratch) != true)
                    Hand(server, from, kind, ref reader, scratch);

                break;
        }
    }

    void IStepHost.Taken(RaftServer server)
    {
        if (_hasWon)
        {
            _hasWon = false;
            _host.Won(server);

            // Who asked the last leader knows what became of that once it applies an entry of this one.
            foreach (Member member in server.Configuration.Members)
                _intake.Owe(member.Id, new EntryId(server.Term, server.Cursors.Last));
        }

        Reads.AskAgain(server);
        if (!_owesReplication)
            Forwarding.Forward(server, Steps.Log!, _pending);

        _intake.TellCommitted(server);
        _packer.Settle();
        LogCursors cursors = server.Cursors;
        _holdsBack = cursors.Applied < cursors.Committed;
        _lastCommit.Look(server, cursors.Committed);
        _host.Taken(server);
        _logTrace.Look(Steps.Log!);
    }

    void IStepHost.Fail(Exception exception)
    {
        _packer.Settle();
        _host.Fail(exception);
    }

    protected override IFrameQueue? QueueTo(int node, PeerFrame kind)
    {
        IFrameQueue? queue = _links.LinkTo(node)?.Queue;
        _tracing.Write(
            RaftTrace.RaftLibrary, $"to node {node}: {kind}{(queue is null ? ", dropped: there is no connection" : "")}");
        return queue;
    }

    private void Write(int to, in AppendRequest message)
    {
        if (QueueTo(to, PeerFrame.AppendRequest) is { } queue)
            PeerCodec.Write(queue, _links.LinkTo(to)!.Appends.Sort(message, SaveTurn), SaveTurn);
    }

    /// <summary>
    /// Gives up requests that make no progress although a leader is known: it may not hear this node, defer its
    /// proposals, or be unable to commit. Time spent waiting for this node's own state machine does not count.
    /// </summary>
    private void EnforceDeadlines(RaftServer server)
    {
        TimeSpan timeout = _host.Patience;
        long bytes = server.WaitingBytes;
        long expired = _commitStall.Sample(_resolved, _resolved + _pending.Count, timeout, _holdsBack, bytes);
        bool hasExpired = expired > _resolved;
        for (; _resolved < expired && _pending.TryAbandon(out TWaiter late); _resolved++)
            _host.Lose(late, ProposalFate.Unknown);

        // What is queued comes after what is pending, and is answered after it.
        hasExpired |= Forwarding.Expire(timeout, isPaused: _holdsBack || _pending.Count > 0, bytes);
        hasExpired |= Reads.Expire(timeout, isPaused: _holdsBack);
        if (hasExpired)
            Volatile.Write(ref _timeouts, _timeouts + 1);
    }

    private void AskSpareVoters()
    {
        while (_spare.TryRelease(out int to, out AppendRequest message))
            Write(to, message);
    }

    /// <summary>
    /// This member's term as the leader is over, or about to be. What it has appended may be committed yet: it becomes a
    /// matter of the next leader.
    /// </summary>
    private void EndTerm()
    {
        _spare.Forget();
        _lastCommit.Forget();
        while (_pending.TryAbandon(out EntryId id, out TWaiter waiter))
        {
            if (_host.OutlivesLeader(waiter) && _files!.Log!.Last.Index >= id.Index
                && _files.Log.Slice(id.Index, 1, long.MaxValue).Span[0] is var entry && entry.Id == id)
            {
                Forwarding.Keep(id, entry.Payload.Span, waiter);
            }
            else
            {
                _host.Lose(waiter, ProposalFate.Unknown);
            }
        }
    }

    private sealed record StateBox(RaftChange Change);
}
