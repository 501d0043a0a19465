namespace Raft.Core;

/// <summary>
/// One server of a Raft cluster, as a deterministic state machine: the host calls it with inputs such as messages,
/// ticks and proposals, and it responds through <see cref="IRaftCallbacks"/>. It uses no clock, thread, file or socket.
/// A host needs seven calls, which come first: <see cref="Periodic"/>,
/// <see cref="Receive(int, in VoteRequest)">Receive</see>, <see cref="Propose"/>, <see cref="RequestRead"/>,
/// <see cref="Replicate"/>, <see cref="LogSynced"/> and <see cref="EntriesApplied"/>. Those for membership and
/// snapshots follow, and the rest are optional. <see cref="SimpleRaftServer"/> needs only three callbacks.
/// </summary>
/// <remarks>
/// Not thread-safe: the host passes one input at a time. A call with an invalid argument changes nothing. Any other
/// exception means that an invariant was violated or a callback failed. The server then rejects all further input with
/// <see cref="InvalidOperationException"/>, and must be restarted from disk. The best order for a batch of inputs is
/// <see cref="Time"/>, <see cref="Periodic"/>, messages and reports, proposals and reads, and finally
/// <see cref="Replicate"/>.
/// </remarks>
public sealed class RaftServer
{
    private const int TicksPerHeartbeat = 4;

    // The bound of a term and of the clock's ticks, so that adding to them cannot overflow.
    internal const long MaxCounter = long.MaxValue - (long.MaxValue / 4);

    private readonly RaftState _state;
    private readonly Election _election;
    private readonly LeaderReplication _replication;
    private readonly LeaderQuiescence _quiescence;
    private readonly CommitIndexSender _commitIndex;
    private readonly FollowerAppend _append;
    private readonly SnapshotReceiver _snapshots;
    private readonly LeaderReads _leaderReads;
    private readonly FollowerReads _followerReads;
    private readonly StateMachineFeed _feed;
    private readonly Membership _membership;
    private readonly LeadershipTransfer _transfer;
    private readonly Admission _admission;
    private readonly Compaction _compaction;
    private readonly InputFinalizer _finalizer;

    private bool _isBusy;

    /// <summary>Creates a server from its persistent state. No callback is invoked.</summary>
    /// <param name="nodeId">This server's id, 1 or more.</param>
    /// <param name="options">Timeouts and limits.</param>
    /// <param name="log">The log. All entries in it must be durable.</param>
    /// <param name="callbacks">The host's transport, storage and state machine.</param>
    /// <param name="random">Source of the election timeouts; each server needs its own seed.</param>
    /// <param name="restart">
    /// The persisted term, vote and snapshot, and the store id, which identifies this server's disk.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">An id or an option is out of its range.</exception>
    /// <exception cref="RaftInvariantException">The log, snapshot and term are inconsistent.</exception>
    public RaftServer(
        int nodeId, RaftOptions options, IRaftLog log, IRaftCallbacks callbacks, Random random, RaftRestart restart)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(nodeId);
        ArgumentNullException.ThrowIfNull(options);
        options.Validate();
        ArgumentNullException.ThrowIfNull(log);
        ArgumentNullException.ThrowIfNull(callbacks);
        ArgumentNullException.ThrowIfNull(random);
        ArgumentNullException.ThrowIfNull(restart);
        ArgumentOutOfRangeException.ThrowIfZero(restart.StoreId, nameof(restart));

        _state = new RaftState(nodeId, options, log, callbacks, random, restart);
        _election = new Election(_state, restart.GrantedLease);
        _quiescence = new LeaderQuiescence(_state);
        SnapshotSender snapshotSender = new(_state);
        AppendSender sender = new(_state, snapshotSender, new WitnessReplication(_state), _quiescence);
        _commitIndex = new CommitIndexSender(_state, sender);
        _replication = new LeaderReplication(_state, sender, snapshotSender, _commitIndex, _quiescence);
        _followerReads = new FollowerReads(_state);

        // The first read request id is random and positive, so it also serves as the run id, by which a leader
        // notices that this server has restarted.
        _append = new FollowerAppend(_state, runId: _followerReads.NextRequestId);
        _snapshots = new SnapshotReceiver(_state, _append);
        _leaderReads = new LeaderReads(_state);
        _feed = new StateMachineFeed(_state, _leaderReads, _followerReads);
        _membership = new Membership(_state);
        _transfer = new LeadershipTransfer(_state);
        _admission = new Admission(_state, _transfer);
        _compaction = new Compaction(_state);
        _finalizer = new InputFinalizer(
            _state, _replication, sender, _commitIndex, _membership, _transfer, _leaderReads, _followerReads, _feed);
    }

    // The calls that every host needs.

    /// <summary>
    /// Advances the server's clock and runs its timers. Call it several times per heartbeat interval.
    /// </summary>
    /// <param name="elapsed">
    /// The time since the last call, 0 or more, by a monotonic clock. For <see cref="RaftOptions.LeaseReads"/> the
    /// clock must keep running while the machine is suspended.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">The elapsed time is negative or overflows the clock.</exception>
    public void Periodic(TimeSpan elapsed)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(elapsed, TimeSpan.Zero);
        if (elapsed.Ticks > MaxCounter - _state.Now.Ticks)
            throw new ArgumentOutOfRangeException(nameof(elapsed), HostDuties.ElapsedTime);

        BeginInput();
        _state.Tick(elapsed);
        if (_state.Role == RaftRole.Leader)
        {
            _replication.Periodic(elapsed);
        }
        else
        {
            _followerReads.Periodic();
            _election.Periodic();
        }

        FinishInput();
    }

    /// <summary>Handles a message from another server.</summary>
    /// <param name="from">The sender's id, as identified by the transport.</param>
    /// <param name="message">The message.</param>
    /// <exception cref="RaftInvariantException">
    /// The message violates an invariant, for example by revealing a second leader in one term.
    /// </exception>
    public void Receive(int from, in VoteRequest message)
    {
        BeginMessage(from);
        _election.Receive(from, message);
        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in VoteReply message)
    {
        BeginMessage(from);
        _election.Receive(from, message);
        FinishInput();
    }

    /// <summary>
    /// Handles entries from a leader. The log keeps their payloads without copying them, so those bytes must never
    /// change afterwards. Only the array of the entries may be reused after the call.
    /// </summary>
    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in AppendRequest message)
    {
        ThrowIfBusy();
        HostDuties.CheckMessage(_state, message);
        BeginMessage(from);
        _append.Receive(from, message);
        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in AppendReply message)
    {
        BeginMessage(from);
        if (_state.Role == RaftRole.Leader)
            _replication.Receive(from, message);

        FinishInput();
    }

    /// <summary>Handles a chunk of a leader's snapshot. The message's buffers may be reused after the call.</summary>
    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in SnapshotRequest message)
    {
        ThrowIfBusy();
        HostDuties.CheckMessage(message);
        BeginMessage(from);
        _snapshots.Receive(from, message);
        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in SnapshotReply message)
    {
        BeginMessage(from);
        if (_state.Role == RaftRole.Leader)
            _replication.Receive(from, message);

        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in TimeoutNow message)
    {
        BeginMessage(from);
        _election.Receive(from, message);
        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in ReadIndexRequest message)
    {
        BeginMessage(from);
        _leaderReads.Receive(from, message);
        if (_leaderReads.NeedsRound)
            _finalizer.BeginRound();

        FinishInput();
    }

    /// <inheritdoc cref="Receive(int, in VoteRequest)"/>
    public void Receive(int from, in ReadIndexReply message)
    {
        BeginMessage(from);
        _followerReads.Receive(from, message);
        FinishInput();
    }

    /// <summary>
    /// Appends a command to the log (Raft paper, section 5.3). Nothing is sent until <see cref="Replicate"/>.
    /// </summary>
    /// <param name="payload">
    /// The command, at most <see cref="RaftOptions.MaxEntryBytes"/> long. The log keeps it without copying it, so it
    /// must never change afterwards, not even once it is applied.
    /// </param>
    /// <param name="id">The entry's id. It is committed if and only if an entry with this id is applied.</param>
    /// <returns>Whether it was appended, or why not.</returns>
    public ProposeResult Propose(ReadOnlyMemory<byte> payload, out EntryId id)
    {
        BeginInput();
        ProposeResult result = _admission.CheckProposal(payload.Length);
        id = default;
        if (result == ProposeResult.Accepted)
            id = _state.AppendOwn(EntryType.Application, payload);

        FinishInputWithoutDelivery();
        return result;
    }

    /// <summary>
    /// Registers reads (thesis, section 6.4). They are answered by <see cref="IRaftCallbacks.ReadReady"/> or
    /// <see cref="IRaftCallbacks.ReadsFailed"/>; the heartbeat round that confirms them starts with
    /// <see cref="Replicate"/>.
    /// </summary>
    /// <param name="readId">The newest read's number, 1 or more; greater than in the calls before.</param>
    /// <returns>
    /// False when no leader is known, or this server is a witness: nothing was registered.
    /// </returns>
    public bool RequestRead(long readId)
    {
        BeginInput();
        bool isServed = _state.Leader != 0 && !_state.IsWitness;
        if (_state.Role == RaftRole.Leader)
            _leaderReads.Register(readId);
        else if (isServed)
            _followerReads.Register(readId);

        FinishInput();
        return isServed;
    }

    /// <summary>
    /// Sends newly proposed entries, and starts confirming newly requested reads, as far as flow control allows. Call
    /// it once after each batch of inputs.
    /// </summary>
    public void Replicate()
    {
        BeginInput();
        _state.Monitor.OnBatch();
        if (_leaderReads.NeedsRound)
            _finalizer.BeginRound(); // also sends the new entries
        else if (_state.Role == RaftRole.Leader)
            _replication.SendToAll();
        else
            _followerReads.RequestReadIndex();

        FinishInput();
    }

    /// <summary>
    /// Reports that the log is durable up to an entry. If the log was truncated while a sync was running, the host must
    /// not report that sync for the truncated indexes.
    /// </summary>
    /// <param name="synced">The last durable entry. It is ignored if the log no longer contains it.</param>
    public void LogSynced(EntryId synced)
    {
        BeginInput();
        _state.StalledUntil = TimeSpan.Zero;
        if (_state.TryAdvanceSynced(synced))
            _append.Synced();

        FinishInput();
    }

    /// <summary>Reports that the state machine has applied all entries up to an index.</summary>
    /// <exception cref="RaftInvariantException">
    /// The entry was not passed to <see cref="IRaftCallbacks.Apply"/>.
    /// </exception>
    public void EntriesApplied(long index)
    {
        ThrowIfBusy();
        HostDuties.CheckApplied(_state, index);
        BeginInput();
        _feed.Applied(index);
        FinishInput();
    }

    // Membership.

    /// <summary>The members in effect: those of the last configuration in the log, committed or not.</summary>
    public ClusterConfiguration Configuration => _state.Configuration;

    /// <summary>Bootstraps a new cluster with this server as its only member.</summary>
    /// <param name="address">The address at which other members reach this server.</param>
    /// <exception cref="InvalidOperationException">
    /// This server is or was a member of a cluster, or a leader has started to add it.
    /// </exception>
    public void Bootstrap(string address)
    {
        ArgumentNullException.ThrowIfNull(address);
        BeginInputWith(() => _membership.Bootstrap(address));
        _election.Campaign(isTransfer: false, "bootstrapped a cluster");
        FinishInput();
    }

    /// <summary>
    /// Bootstraps a new cluster of several servers. Call it once on each of them with the same members, in any order;
    /// they elect a leader as soon as a majority is up. Does nothing if another founder has already replicated the same
    /// configuration to this server.
    /// </summary>
    /// <param name="founders">
    /// The initial members, including this server, each with its <see cref="RaftRestart.StoreId"/>.
    /// </param>
    /// <exception cref="ArgumentException">
    /// The founders are not voters with distinct ids and non-zero store ids, do not include this server with its store
    /// id, or are all witnesses.
    /// </exception>
    /// <exception cref="InvalidOperationException">
    /// This server is or was a member of a cluster, or a leader has started to add it.
    /// </exception>
    public void BootstrapTogether(IReadOnlyCollection<Member> founders)
    {
        ArgumentNullException.ThrowIfNull(founders);
        if (founders.Any(founder => founder?.Address is null || !Enum.IsDefined(founder.Role)))
            throw new ArgumentException("Each founder needs an address and a known role.", nameof(founders));

        ClusterConfiguration configuration = founders.Aggregate(
            ClusterConfiguration.Empty, static (all, founder) => all.With(founder));
        bool hasDistinctIds = configuration.Members.Count == founders.Count;
        bool hasPossibleLeader = founders.Any(founder => founder.IsFullVoter);
        bool areAllValid = founders.All(
            founder => founder is { Id: > 0, IsVoter: true, StoreId: not 0, Vote: MemberVote.Always });
        bool includesThisServer = configuration.Find(NodeId)?.StoreId == _state.StoreId;
        if (!hasDistinctIds || !hasPossibleLeader || !areAllValid || !includesThisServer)
        {
            throw new ArgumentException(
                "The founders must be voters with distinct ids and known store ids, and include this server.",
                nameof(founders));
        }

        BeginInputWith(() => _membership.BootstrapTogether(configuration));
        FinishInput();
    }

    /// <summary>Adds a non-voting member, which is promoted when it has caught up (thesis, section 4.2.1).</summary>
    /// <param name="nodeId">An id that was never a member's, 1 or more.</param>
    /// <param name="address">The member's address.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    public ProposeResult AddMember(int nodeId, string address, out EntryId id)
    {
        ArgumentNullException.ThrowIfNull(address);
        return AddMember(nodeId, address, MemberRole.Voter, out id);
    }

    /// <summary>Adds a member with a role. A learner is never promoted unless its role is changed.</summary>
    /// <param name="nodeId">An id that was never a member's, 1 or more.</param>
    /// <param name="address">The member's address.</param>
    /// <param name="role">The member's intended role.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    /// <exception cref="ArgumentOutOfRangeException">There is no such role.</exception>
    public ProposeResult AddMember(int nodeId, string address, MemberRole role, out EntryId id)
    {
        ArgumentNullException.ThrowIfNull(address);
        ThrowIfUnknown(role);
        return ChangeMembers(
            (Membership membership, out EntryId entry) => membership.Add(nodeId, address, role, out entry), out id);
    }

    /// <summary>
    /// Removes a member. A leader that removes itself leads until that is committed (thesis, section 4.2.2).
    /// </summary>
    /// <remarks>
    /// <b>This call does not check who answers.</b> If the voters that remain have no running majority, the cluster
    /// stops until they have one, and the change cannot be undone. So call <see cref="BeginRound"/> first, and wait for
    /// their answers. The same holds for every other call that takes a member's vote.
    /// </remarks>
    /// <param name="nodeId">A member's id; it is never used again.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    public ProposeResult RemoveMember(int nodeId, out EntryId id) =>
        ChangeMembers((Membership membership, out EntryId entry) => membership.Remove(nodeId, out entry), out id);

    /// <summary>
    /// Gives a member another role. A voter that becomes a learner loses its vote at once; a learner that becomes a
    /// voter gets one when it has caught up.
    /// </summary>
    /// <param name="nodeId">A member's id. The only voter cannot become a learner.</param>
    /// <param name="role">The new role.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    /// <exception cref="ArgumentOutOfRangeException">There is no such role.</exception>
    public ProposeResult ChangeRole(int nodeId, MemberRole role, out EntryId id)
    {
        ThrowIfUnknown(role);
        return ChangeMembers(
            (Membership membership, out EntryId entry) => membership.ChangeRole(nodeId, role, out entry), out id);
    }

    /// <summary>
    /// Replaces several voters at once through joint consensus (thesis, section 4.3). Until the change completes,
    /// elections and commits need a majority of both the old and the new voters. It completes automatically, even under
    /// another leader, and is final once <see cref="RaftStatus.IsConfigurationCommitted"/> is true.
    /// </summary>
    /// <param name="incoming">Non-voters to promote. They must have caught up, so add them as learners first.</param>
    /// <param name="outgoing">Voters to remove, which may include this server.</param>
    /// <param name="id">The id of the joint configuration's entry.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    public ProposeResult ReplaceVoters(
        IReadOnlyCollection<int> incoming, IReadOnlyCollection<int> outgoing, out EntryId id)
    {
        ArgumentNullException.ThrowIfNull(incoming);
        ArgumentNullException.ThrowIfNull(outgoing);
        return ChangeMembers(
            (Membership members, out EntryId entry) => members.ReplaceVoters(incoming, outgoing, out entry), out id);
    }

    /// <summary>Changes a member's address.</summary>
    /// <param name="nodeId">A member's id, which may be this server's.</param>
    /// <param name="address">Its new address.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    public ProposeResult MoveMember(int nodeId, string address, out EntryId id)
    {
        ArgumentNullException.ThrowIfNull(address);
        return ChangeMembers(
            (Membership members, out EntryId entry) => members.Move(nodeId, address, out entry), out id);
    }

    /// <summary>
    /// Demotes a voter to a non-voter. It is promoted again after <see cref="AllowPromotion"/> or a change of leader.
    /// </summary>
    /// <param name="nodeId">The id of a voter other than the only one.</param>
    /// <param name="id">The configuration entry's id.</param>
    /// <returns>Whether the change was appended, or why not.</returns>
    public ProposeResult DemoteMember(int nodeId, out EntryId id) =>
        ChangeMembers((Membership membership, out EntryId entry) => membership.Demote(nodeId, out entry), out id);

    /// <summary>Allows a demoted member to be promoted again once it has caught up.</summary>
    /// <param name="nodeId">The member's id.</param>
    public void AllowPromotion(int nodeId)
    {
        BeginInput();
        _state.Leadership?.Demoted.Remove(nodeId);
        FinishInput();
    }

    /// <summary>
    /// Forces this server to become the only member, for disaster recovery when the other voters are permanently lost.
    /// Entries that only they stored are lost, and uncommitted entries may become committed. The other members must
    /// never contact this server again.
    /// </summary>
    /// <exception cref="InvalidOperationException">
    /// This server belongs to no cluster, is a witness, or is installing a snapshot.
    /// </exception>
    public void RecoverAlone() => RecoverAlone(minTerm: 0);

    /// <summary>Like <see cref="RecoverAlone()"/>, but skips the terms that the lost members may have used.</summary>
    /// <param name="minTerm">The lowest term in which the recovered cluster continues.</param>
    public void RecoverAlone(long minTerm)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(minTerm, MaxCounter);
        BeginInputWith(() => _membership.RecoverAlone(minTerm));
        _state.NeedsSnapshot = false; // no member is left that could send a snapshot
        _state.ClearLostEntry(_state.Log.Last.Index); // nor a lost entry, and the new term's entry ranks above that
        _election.Campaign(isTransfer: false, "forced recovery as the only member");
        FinishInput();
    }

    // Snapshots.

    /// <summary>
    /// Returns the configuration in effect at an index, to store with a snapshot taken at that index.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The index is before the latest snapshot.</exception>
    public ClusterConfiguration ConfigurationAt(long index) => _state.Configurations.At(index);

    /// <summary>
    /// Reports that a snapshot up to the applied entry <c>snapshot.Last</c> is durable. The entries that it covers are
    /// compacted, except for <see cref="RaftOptions.KeptEntries"/> (Raft paper, section 7).
    /// </summary>
    /// <param name="snapshot">
    /// The snapshot's id. Its size must be at least 1, except on a witness. A snapshot of the same entry as the latest
    /// replaces it; an older one is ignored.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">The snapshot is empty.</exception>
    /// <exception cref="RaftInvariantException">Its last entry was not handed to the state machine.</exception>
    public void SnapshotTaken(SnapshotId snapshot)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(snapshot.Size, _state.IsWitness ? 0 : 1, nameof(snapshot));
        ThrowIfBusy();
        HostDuties.CheckTaken(_state, snapshot.Last);
        BeginInput();
        _compaction.SnapshotTaken(snapshot);
        if (_state.TryAdvanceSynced(snapshot.Last))
        {
            // The local sync lagged behind the commit index, and the snapshot has now made those entries durable.
            _append.Synced();
        }

        FinishInput();
    }

    /// <summary>
    /// Reports that the snapshot passed to <see cref="IRaftCallbacks.InstallSnapshot"/> is durable and loaded into the
    /// state machine.
    /// </summary>
    /// <exception cref="InvalidOperationException">This snapshot is not being installed.</exception>
    public void SnapshotInstalled(SnapshotId snapshot)
    {
        ThrowIfBusy();
        HostDuties.CheckInstalling(_state, snapshot);
        BeginInput();
        _snapshots.Installed(snapshot);
        _feed.Applied(_state.Applied); // the entries that the snapshot covers no longer count as unapplied
        FinishInput();
    }

    /// <summary>
    /// Reports that the snapshot passed to <see cref="IRaftCallbacks.InstallSnapshot"/> is corrupt, so that the leader
    /// sends it again from the start.
    /// </summary>
    /// <exception cref="InvalidOperationException">This snapshot is not being installed.</exception>
    public void SnapshotRejected(SnapshotId snapshot)
    {
        ThrowIfBusy();
        HostDuties.CheckInstalling(_state, snapshot);
        BeginInput();
        _snapshots.Rejected();
        FinishInput();
    }

    /// <summary>
    /// Whether a responsive member is receiving a snapshot. A new snapshot would restart that transfer, so the host
    /// should defer taking one.
    /// </summary>
    public bool IsSendingSnapshot =>
        Status().Peers.Any(peer => peer.SnapshotSize is not null && peer.Silence < Options.ElectionTimeout);

    /// <summary>
    /// Compacts the log up to an index, regardless of <see cref="RaftOptions.KeptEntries"/>, for example because those
    /// entries are damaged on disk. Followers that lack them get the snapshot.
    /// </summary>
    /// <returns>False if the latest snapshot does not reach the index; nothing is changed then.</returns>
    public bool CompactLog(long through)
    {
        BeginInput();
        bool isCovered = _compaction.Discard(through);
        FinishInput();
        return isCovered;
    }

    /// <summary>Sends a member the latest snapshot although it may not need it: for operators and tests.</summary>
    /// <param name="nodeId">Another member's id.</param>
    /// <returns>False when this server does not lead, has no snapshot, or there is no such member.</returns>
    public bool SendSnapshot(int nodeId)
    {
        BeginInput();
        bool begun = _state.Leadership is not null && _replication.SendSnapshot(nodeId);
        FinishInput();
        return begun;
    }

    /// <summary>
    /// Reports that the state machine's state is wrong. This server steps down, and neither campaigns nor applies
    /// entries until it has installed a snapshot that covers every entry already applied. It still votes and stores
    /// entries. The host must have the leader call <see cref="SendSnapshot"/>.
    /// </summary>
    /// <param name="reason">A short description of the cause, for logging.</param>
    public void RequireSnapshot(string reason)
    {
        BeginInput();
        _state.NeedsSnapshot = true;
        if (_state.Role == RaftRole.Leader && _transfer.MostUpToDate() is { } successor)
            _finalizer.StepDownFor(successor, reason);
        else if (_state.Role != RaftRole.Follower) // unlike in DiskStalled, even a leader without a successor
            _state.BecomeFollower(_state.Term, leader: 0, reason);

        FinishInput();
    }

    /// <summary>Whether <see cref="RequireSnapshot"/> was called, and no snapshot has been installed since.</summary>
    public bool NeedsSnapshot => _state.NeedsSnapshot;

    // Optional: state and settings.

    /// <summary>This server's id.</summary>
    public int NodeId => _state.NodeId;

    /// <summary>The current role.</summary>
    public RaftRole Role => _state.Role;

    /// <summary>The current term.</summary>
    public long Term => _state.Term;

    /// <summary>The node voted for in this term, or 0.</summary>
    public int VotedFor => _state.VotedFor;

    /// <summary>The known leader of this term, or 0.</summary>
    public int Leader => _state.Leader;

    /// <summary>The last, synced, committed and applied indexes.</summary>
    public LogCursors Cursors => _state.Cursors;

    /// <summary>Returns a copy of the server's state for monitoring.</summary>
    public RaftStatus Status() => StatusReport.Create(_state, _transfer.IsInProgress, _feed.AwaitsApplied);

    /// <summary>Settings; may be replaced between inputs.</summary>
    /// <exception cref="ArgumentOutOfRangeException">An option is out of its range; the settings stay as they
    /// were.</exception>
    public RaftOptions Options
    {
        get => _state.Options;
        set
        {
            ArgumentNullException.ThrowIfNull(value);
            value.Validate();
            _state.Options = value;
        }
    }

    /// <summary>
    /// The host's clock in milliseconds since the Unix epoch; set before an input. Entries are stamped with it, but
    /// never with less than the last entry's time.
    /// </summary>
    public long Time
    {
        get => _state.Time;
        set => _state.Time = value;
    }

    /// <summary>The timestamp that an entry proposed now would get.</summary>
    public long NextEntryTime => Math.Max(_state.Time, _state.LastEntryTime);

    /// <summary>The shared internal state.</summary>
    internal RaftState State => _state;

    /// <summary>Whether an input is running or has failed.</summary>
    internal bool IsBusy => _isBusy;

    /// <summary>A cheaper <see cref="EntriesApplied"/>, if unapplied entries never pause the delivery.</summary>
    internal void RecordApplied(long index) => _feed.Applied(index);

    // Optional: elections and faults.

    /// <summary>
    /// Starts a leadership transfer (thesis, section 3.10). Proposals are rejected until the target becomes leader, the
    /// target stops responding, or <see cref="RaftOptions.TransferTimeout"/> has passed since the first call.
    /// <see cref="RaftStatus.IsTransferring"/> shows whether the transfer is in progress.
    /// </summary>
    /// <param name="target">The voter, or 0 for the most up to date.</param>
    /// <returns>
    /// False if this server is not the leader, or the target is not a responsive voter that stores the data.
    /// </returns>
    public bool TransferLeadership(int target)
    {
        BeginInput();
        bool begun = _state.Role == RaftRole.Leader && _transfer.Begin(target);
        FinishInput();
        return begun;
    }

    /// <summary>
    /// Starts an election at once, even if there is a healthy leader. Such an election would break the leader's lease.
    /// So if lease reads are enabled, the server only starts a pre-vote, provided that it has not heard from a leader
    /// recently. Does nothing on a leader or a non-voter.
    /// </summary>
    public void Campaign()
    {
        BeginInput();
        if (_state.Role != RaftRole.Leader && _state.MayCampaign)
        {
            if (_state.Options.LeaseReads || _election.IsBoundByEarlierRun)
                _election.PreVoteUnlessSticky("was told to campaign");
            else
                _election.Campaign(isTransfer: true, "was told to campaign"); // so that voters ignore a live leader
        }

        FinishInput();
    }

    /// <summary>
    /// Reports that the connection to a node closed, which suggests that it has failed. If that node was the leader,
    /// this server starts a pre-vote without waiting for the election timeout, and grants pre-votes to others. With
    /// lease reads it does neither.
    /// </summary>
    public void PeerDisconnected(int nodeId)
    {
        BeginInput();
        _state.Disconnected.Add(nodeId);
        if (_state.Role == RaftRole.Leader)
            _replication.Disconnected(nodeId);
        else if (nodeId == _state.Leader)
            _election.SuspectLeader();

        FinishInput();
    }

    /// <summary>
    /// Reports that data is arriving from a member, whose heartbeats or replies may be queued behind that data. The
    /// data is a part of a long <see cref="AppendRequest"/> or <see cref="SnapshotRequest"/>, or proposals that a
    /// follower forwards. That counts as contact in both directions, so a slow link causes no election. It confirms no
    /// read and no lease.
    /// </summary>
    /// <param name="from">The sender's id.</param>
    /// <param name="term">The term in which it sent the data.</param>
    public void Receiving(int from, long term)
    {
        BeginInput();
        if (term == _state.Term && _state.Leadership?.Find(from) is { IsWiped: false } peer)
            peer.OnContact();
        else if (term == _state.Term && _state.Role == RaftRole.Follower && from == _state.Leader && from != 0)
            _append.OnReceiving();

        FinishInputWithoutDelivery();
    }

    /// <summary>
    /// Reports that the disk has stalled or failed. A leader transfers leadership and steps down if another voter is
    /// responsive. This server does not campaign until the next <see cref="LogSynced"/> or for two election timeouts,
    /// whichever comes first, so repeat the call while the stall lasts.
    /// </summary>
    /// <param name="reason">A short description of the cause, for logging.</param>
    public void DiskStalled(string reason)
    {
        BeginInput();
        _state.StalledUntil = _state.Now + (2 * _state.Options.ElectionTimeout);
        if (_state.Role == RaftRole.Leader && _transfer.MostUpToDate() is { } successor)
            _finalizer.StepDownFor(successor, reason);
        else if (_state.Role is RaftRole.PreCandidate or RaftRole.Candidate)
            _state.BecomeFollower(_state.Term, leader: 0, reason);

        FinishInput();
    }

    /// <summary>
    /// Begins a heartbeat round to check which voters are alive. A voter has responded after this call if its
    /// <see cref="PeerStatus.AnsweredRound"/> is at least the returned number.
    /// </summary>
    /// <returns>The number of the round; 0 when this server does not lead.</returns>
    public long BeginRound()
    {
        BeginInput();
        if (_state.Role == RaftRole.Leader)
            _finalizer.BeginRound();

        FinishInput();
        return _state.Leadership?.Rounds.Latest ?? 0;
    }

    /// <summary>
    /// Delivers no further entry at or after an index, because the state machine cannot apply that entry. This server
    /// still votes, stores entries and may lead. It accepts a snapshot that includes the entry (see
    /// <see cref="SendSnapshot"/>), and as the leader ignores <see cref="RaftOptions.MaxUncommittedBytes"/>.
    /// </summary>
    /// <param name="index">The entry's index; 0 ends the hold.</param>
    public void HoldAt(long index)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(index);
        BeginInput();
        _state.HeldAt = index;
        FinishInput();
    }

    /// <summary>The index that was last passed to <see cref="HoldAt"/>.</summary>
    public long HeldAt => _state.HeldAt;

    /// <summary>
    /// A committed entry for which <see cref="IRaftLog.SliceIfIntact"/> returned nothing; 0 if there is none. Delivery
    /// stops before it, until a snapshot includes it. The host must have a leader call <see cref="SendSnapshot"/>, and
    /// so transfer the leadership if this server has it.
    /// </summary>
    public long DamagedAt => _state.DamagedAt;

    /// <summary>Sets <see cref="DamagedAt"/>, for a host that reads the log ahead of its state machine.</summary>
    /// <param name="index">The damaged entry. It is ignored if it is delivered already, or not yet committed.</param>
    public void EntryDamaged(long index)
    {
        BeginInput();
        if (index > _state.Delivered && index <= _state.Committed && _state.DamagedAt == 0)
            _state.DamagedAt = index;

        FinishInput();
    }

    // Optional: optimizations.

    /// <summary>
    /// Time until the election timeout expires; <see cref="TimeSpan.MaxValue"/> on a leader. A host that calls
    /// <see cref="Periodic"/> at that moment, and not only at a fixed interval, preserves the randomization that
    /// prevents split votes.
    /// </summary>
    public TimeSpan UntilCampaign
    {
        get
        {
            if (_state.Role == RaftRole.Leader)
                return TimeSpan.MaxValue;
            if (_state.ElectionDeadline > _state.Now)
                return _state.ElectionDeadline - _state.Now;
            return TimeSpan.Zero;
        }
    }

    /// <summary>
    /// Time until <see cref="Periodic"/> has work to do, unless another input arrives first. A host with many idle
    /// servers (<see cref="RaftOptions.IdleHeartbeatInterval"/>) may sleep this long, provided that it also calls
    /// <see cref="Periodic"/> just before any other input.
    /// </summary>
    public TimeSpan UntilDue
    {
        get
        {
            TimeSpan usual = Options.HeartbeatInterval / TicksPerHeartbeat;
            TimeSpan due;
            if (_state.Role == RaftRole.Leader)
                due = _transfer.IsInProgress ? usual : _quiescence.UntilNextHeartbeat(usual);
            else
                due = FollowerNeedsTicks ? usual : TimeSpan.MaxValue;
            return due < UntilCampaign ? due : UntilCampaign;
        }
    }

    /// <summary>
    /// The index up to which the host should fsync the log now. On a leader, later entries have not been sent to any
    /// voter yet, so they can wait for the next fsync. This is only an optimization: a host may sync everything that is
    /// appended.
    /// </summary>
    public long SyncTarget => _state.Leadership is { IsSoleVoter: false } leadership
        ? leadership.HighestSentToVoters(_state.Log.Last.Index) : _state.Log.Last.Index;

    /// <summary>
    /// Payload bytes that wait at this leader to be committed and passed to the state machine; 0 on other servers. A
    /// host can use it for backpressure, to avoid <see cref="ProposeResult.Overloaded"/>.
    /// </summary>
    public long WaitingBytes => _state.Leadership?.WaitingBytes ?? 0;

    /// <summary>
    /// The index up to which entries are unlikely to be sent again, so that the host need not cache them. On a leader
    /// it is the highest index that is durable on all members, and elsewhere the commit index. Disconnected members
    /// (<see cref="PeerDisconnected"/>) are ignored until they reply again: they may be down for long, and can catch up
    /// from disk.
    /// </summary>
    public long HeldByAll => _state.Leadership?.MinMatch(_state.Synced) ?? _state.Committed;

    /// <summary>
    /// Sends a member the commit index now, instead of with the next append or heartbeat. This helps, for example, a
    /// member that is waiting for a forwarded proposal to commit. Does nothing if the member already has the commit
    /// index, or if this server is not the leader.
    /// </summary>
    /// <param name="nodeId">The member's id.</param>
    public void TellCommitted(int nodeId)
    {
        BeginInput();
        if (_state.Role == RaftRole.Leader)
            _commitIndex.SendTo(nodeId);

        FinishInput();
    }

    /// <summary>
    /// Lets a follower commit the entries proposed so far as soon as both it and this leader have synced them, which
    /// saves a forwarded proposal one round trip. The follower may then apply them before this leader does;
    /// <see cref="RequestRead"/> allows for that. Has an effect only while the two form a majority, no change of the
    /// members is pending, and <see cref="RaftOptions.LeaseReads"/> is off.
    /// </summary>
    /// <param name="nodeId">The follower's id.</param>
    public void AnnounceSync(int nodeId)
    {
        BeginInput();
        _state.Leadership?.Find(nodeId)?.Announcements.AwaitedIndex = _state.Log.Last.Index;
        FinishInput();
    }

    /// <summary>
    /// On a leader, the highest index that a follower may have committed through <see cref="AnnounceSync"/>; otherwise
    /// 0. Until it is applied here, the leader's state may lack writes that a follower has acknowledged.
    /// </summary>
    public long AnnouncedIndex => _state.Leadership?.Announced ?? 0;

    /// <summary>
    /// Gives a leader's next messages a new round number, unless the last one is unconfirmed. Sends nothing. A member
    /// echoes a new number without waiting for its disk, which lets the host measure the network's round trip.
    /// </summary>
    public void MarkRound()
    {
        BeginInput();
        if (_state.Leadership is { } leadership && leadership.Rounds.Latest == leadership.Rounds.Confirmed)
            leadership.Rounds.Mark(_state.Now);

        FinishInput();
    }

    /// <summary>
    /// Sets how many messages with entries or reads are worth sending to a member in one round trip. With 1, the
    /// default, they are batched until a reply arrives, which is best if the processor or the disk causes most of the
    /// delay. The value has no bearing on safety, and lasts until the leader or the term changes.
    /// </summary>
    /// <param name="nodeId">A member's id. A follower ignores all but its leader's.</param>
    /// <param name="depth">1 or more. More than 32 counts as 32.</param>
    /// <exception cref="ArgumentOutOfRangeException">The depth is less than 1.</exception>
    public void SetPipelineDepth(int nodeId, int depth)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(depth);
        BeginInput();
        depth = Math.Min(depth, Pipelining.MaxDepth);
        _state.Leadership?.Find(nodeId)?.Depth = depth;
        if (nodeId == _state.Leader)
            _followerReads.Depth = depth;

        FinishInputWithoutDelivery();
    }

    /// <summary>
    /// Lets a member with a slow disk apply committed entries without waiting for its syncs. When its reads or
    /// <see cref="TellCommitted"/> need such entries, the leader sends them beyond
    /// <see cref="RaftOptions.MaxAppendsInFlight"/>. The value has no bearing on safety, and lasts for the term.
    /// </summary>
    /// <param name="nodeId">A member's id. Nothing happens unless this server leads.</param>
    /// <param name="bytes">
    /// The most bytes that the member may leave unacknowledged, counted as payload bytes plus 64 per entry. With 0, the
    /// default, no additional entries are sent.
    /// </param>
    /// <exception cref="ArgumentOutOfRangeException">The number of bytes is negative.</exception>
    public void SetMaxUnsyncedBytes(int nodeId, long bytes)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(bytes);
        BeginInput();
        if (_state.Leadership?.Find(nodeId) is { } peer)
        {
            peer.MaxUnsyncedBytes = bytes;

            // The member may be waiting for committed entries that could not be sent until now.
            if (bytes > 0 && peer.Next <= _state.Committed)
                peer.AwaitsCommitIndex = true;
        }

        FinishInputWithoutDelivery();
    }

    private bool FollowerNeedsTicks =>
        _followerReads.IsRequestPending
        || _state.HeardLeader // the next tick must restart the election timer
        || _state.QuietFor == TimeSpan.Zero; // the leader is not idle

    private static void ThrowIfUnknown(MemberRole role)
    {
        if (!Enum.IsDefined(role))
            throw new ArgumentOutOfRangeException(nameof(role), role, "There is no such role.");
    }

    private ProposeResult ChangeMembers(MembershipChange change, out EntryId id)
    {
        BeginInput();
        ProposeResult result = _admission.CheckMembershipChange();
        id = default;
        if (result == ProposeResult.Accepted)
            result = change(_membership, out id);

        FinishInput();
        return result;
    }

    /// <summary>
    /// Begins an input. The busy flag rejects reentrant calls, and it stays set after an exception because the state
    /// may then be inconsistent.
    /// </summary>
    private void BeginInput()
    {
        ThrowIfBusy();
        _isBusy = true;
    }

    private void ThrowIfBusy()
    {
        if (_isBusy)
        {
            throw new InvalidOperationException(
                "Raft takes one input at a time, and the last one has not ended. The host must not call the server "
                + "from two threads at once or from a callback, so it must queue the messages of Send. If a callback "
                + "or an input has thrown an exception, the host must restart the server from its stored state.");
        }
    }

    private void BeginMessage(int sender)
    {
        BeginInput();
        _state.Monitor.OnMessage(sender);
        if (_state.Disconnected.Count > 0)
            _state.Disconnected.Remove(sender);
    }

    /// <summary>
    /// Begins an input and runs an action. If the action rejects the call before it changes any state, the server stays
    /// usable.
    /// </summary>
    private void BeginInputWith(Action change)
    {
        BeginInput();
        try
        {
            change();
        }
        catch (InvalidOperationException)
        {
            _isBusy = false;
            throw;
        }
    }

    /// <summary>Ends an input: advances the commit index, delivers entries and answers reads.</summary>
    private void FinishInput()
    {
        _finalizer.FinishInput();
        _isBusy = false;
    }

    /// <summary>Ends an input that leaves nothing to commit or deliver.</summary>
    private void FinishInputWithoutDelivery() => _isBusy = false;

    private delegate ProposeResult MembershipChange(Membership membership, out EntryId id);
}
