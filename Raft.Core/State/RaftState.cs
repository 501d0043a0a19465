namespace Raft.Core;

/// <summary>
/// The state that the components of a server share: term, vote, role, log indexes, configuration and time. Its methods
/// maintain the invariants between these.
/// </summary>
/// <remarks>
/// A follower doubts its leader in two degrees. While it probes the leader (IsProbingLeader), it still waits for an
/// election timeout. Once it suspects the leader (LeaderSuspected), it votes and campaigns without that wait.
/// </remarks>
internal sealed class RaftState
{
    private RaftChange _notified; // the last change that the host was notified of
    private string _reason = "started"; // why the present role was entered

    public RaftState(
        int nodeId, RaftOptions options, IRaftLog log, IRaftCallbacks callbacks, Random random, RaftRestart restart)
    {
        NodeId = nodeId;
        Options = options;
        Log = log;
        Callbacks = callbacks;
        Random = random;
        StoreId = restart.StoreId;
        Term = restart.Term;
        VotedFor = restart.VotedFor;
        Snapshot = restart.Snapshot;
        Monitor = new HostMonitor(this);
        ElectionMonitor = new ElectionMonitor(this);
        RestoreLog(restart.Snapshot);
        _notified = new RaftChange(Role, Term, Leader, "");
    }

    public int NodeId { get; }

    /// <summary>The random id of this server's data directory. A wiped disk gets a new id.</summary>
    public long StoreId { get; }

    public IRaftLog Log { get; }

    public IRaftCallbacks Callbacks { get; }

    public Random Random { get; }

    public HostMonitor Monitor { get; }

    public ElectionMonitor ElectionMonitor { get; }

    public RaftOptions Options { get; set; }

    public long Term { get; private set; }

    public int VotedFor { get; private set; }

    public RaftRole Role { get; private set; } = RaftRole.Follower;

    /// <summary>The leader of <see cref="Term"/>, or 0 while it is not known.</summary>
    public int Leader { get; private set; }

    /// <summary>
    /// Whether this server has campaigned in <see cref="Term"/> since its start, and has known no leader in that term.
    /// Its log and its configuration are then unchanged, so late votes can still elect it, whatever its role is by now.
    /// </summary>
    public bool IsCampaignOpen { get; private set; }

    /// <summary>How many campaigns have timed out since this server last knew a leader.</summary>
    public int TimedOutCampaigns { get; set; }

    /// <summary>The leader's volatile state; null unless this server is the leader.</summary>
    public Leadership? Leadership { get; private set; }

    /// <summary>
    /// The last committed entry that each voter acknowledged while this server led. A voter that later lacks such an
    /// entry has lost data.
    /// </summary>
    public AcknowledgedEntries AcknowledgedEntries { get; } = new();

    /// <summary>
    /// An entry that this server acknowledged but no longer has, because the server was restored from an older copy of
    /// its data. Until the server has caught up, it does not campaign, and it votes as if its log still ended with this
    /// entry (Raft paper, section 5.4.1). Otherwise it could elect a leader that lacks a committed entry.
    /// </summary>
    public EntryId LostEntry { get; private set; }

    /// <summary>The last value of <see cref="LostEntry"/>, kept for status reports after catching up.</summary>
    public EntryId LastLostEntry { get; private set; }

    /// <summary>Index of the last entry known to be durable on this server.</summary>
    public long Synced { get; private set; }

    /// <summary>How long entries have waited for the disk since <see cref="Synced"/> last advanced.</summary>
    public TimeSpan SyncWait { get; private set; }

    public long Committed { get; private set; }

    /// <summary>Index of the last entry passed to <see cref="IRaftCallbacks.Apply"/>.</summary>
    public long Delivered { get; set; }

    /// <summary>Index of the last entry that the state machine reported as applied.</summary>
    public long Applied { get; set; }

    public LogCursors Cursors => new(Log.Last.Index, Synced, Committed, Applied);

    /// <summary>The newest durable snapshot.</summary>
    public RaftSnapshot? Snapshot { get; set; }

    /// <summary>The snapshot of which the host returned no bytes at the last attempt to send it, if any.</summary>
    public SnapshotId? UnreadableSnapshot { get; set; }

    /// <summary>The received snapshot that the host is installing. No entries are applied meanwhile.</summary>
    public RaftSnapshot? Installing { get; set; }

    /// <summary>
    /// Whether the host has declared the state machine's state faulty, for example because it has diverged from the
    /// other servers'. No entries are applied until a snapshot has replaced the state.
    /// </summary>
    public bool NeedsSnapshot { get; set; }

    /// <summary>An entry that the state machine cannot apply, before which delivery stops; 0 if none.</summary>
    public long HeldAt { get; set; }

    /// <summary>An undelivered entry that the log cannot read, before which delivery stops; 0 if none.</summary>
    public long DamagedAt { get; set; }

    /// <summary>The last entry that may be delivered.</summary>
    public long Deliverable => Math.Min(LastCommittedBefore(HeldAt), LastCommittedBefore(DamagedAt));

    public ConfigurationHistory Configurations { get; private set; } = null!;

    public ClusterConfiguration Configuration => Configurations.Latest;

    /// <summary>Whether the current configuration lists this server as a voter with its present store id.</summary>
    public bool IsVoter { get; private set; }

    /// <summary>Whether this server is a witness, which neither leads nor serves reads.</summary>
    public bool IsWitness { get; private set; }

    /// <summary>The host's wall clock in milliseconds since the Unix epoch, used only to stamp entries.</summary>
    public long Time { get; set; }

    /// <summary>The highest entry timestamp seen, which is the lower bound for new entries.</summary>
    public long LastEntryTime { get; private set; }

    /// <summary>Monotonic time since the start, advanced by <see cref="RaftServer.Periodic"/>.</summary>
    public TimeSpan Now { get; set; }

    /// <summary>The time at which the election timeout expires.</summary>
    public TimeSpan ElectionDeadline { get; set; }

    /// <summary>Time of the leader's last message, rounded up to the end of the tick in which it arrived.</summary>
    public TimeSpan LeaderContact { get; private set; }

    /// <summary>Whether a message from the leader arrived since the last tick.</summary>
    public bool HeardLeader { get; private set; }

    /// <summary>
    /// The longer heartbeat interval that the leader has announced because the cluster is idle; otherwise zero. It is
    /// added to the election timeout.
    /// </summary>
    public TimeSpan QuietFor { get; set; }

    /// <summary>Whether this follower sends requests to an idle leader, to find out if it has failed.</summary>
    public bool IsProbingLeader { get; private set; }

    /// <summary>Whether the connection to the leader has closed.</summary>
    public bool LeaderSuspected { get; set; }

    /// <summary>Nodes whose connection closed and that have sent nothing since.</summary>
    public HashSet<int> Disconnected { get; } = [];

    /// <summary>This server does not campaign before this time, because its disk has stalled.</summary>
    public TimeSpan StalledUntil { get; set; }

    /// <summary>
    /// Whether this server may start an election. That includes a server whose removal is not committed yet, because
    /// its log may be the only one that can win. Such a server does not count its own vote (thesis, section 4.2.2).
    /// </summary>
    public bool MayCampaign =>
        (IsVoter || WasVoterBeforeUncommittedChange)
        && !IsWitness
        && Now >= StalledUntil
        && LostEntry == EntryId.None
        && !NeedsSnapshot
        && Installing is null;

    private bool WasVoterBeforeUncommittedChange =>
        Configurations.LatestIndex > Committed && IsVoterIn(Configurations.Previous);

    /// <summary>
    /// Whether this server leads, or heard from the leader within the minimum election timeout (thesis, section 4.2.3).
    /// </summary>
    public bool HasLeaderContact
    {
        get
        {
            if (Role == RaftRole.Leader)
                return true;
            if (Leader == 0 || LeaderSuspected)
                return false;
            return HeardLeader || Now - LeaderContact < Options.ElectionTimeout + QuietFor;
        }
    }

    /// <summary>Persists a term and a vote. Call it before sending any message that depends on them.</summary>
    public void AdoptTerm(long term, int votedFor)
    {
        Check.That(term >= Term, "the term never decreases");
        Check.That(term > Term || VotedFor == 0 || VotedFor == votedFor, "at most one vote per term");
        if (term == Term && votedFor == VotedFor)
            return;

        Callbacks.PersistTermAndVote(term, votedFor);
        Term = term;
        VotedFor = votedFor;
        IsCampaignOpen = false;
    }

    public void BecomeFollower(long term, int leader, string reason)
    {
        if (term > Term)
            AdoptTerm(term, votedFor: 0);

        if (Role == RaftRole.Leader)
            RestartElectionTimer();

        Enter(RaftRole.Follower, leader, reason);
    }

    public void BecomePreCandidate(string reason) => Enter(RaftRole.PreCandidate, leader: 0, reason);

    public void BecomeCandidate(string reason)
    {
        AdoptTerm(Term + 1, NodeId);
        Enter(RaftRole.Candidate, leader: 0, reason);
        IsCampaignOpen = true;
    }

    public void BecomeLeader(string reason)
    {
        Check.That(IsCampaignOpen && VotedFor == NodeId, "only a server that has campaigned in this term can win");
        Enter(RaftRole.Leader, NodeId, reason);
        Leadership = new Leadership(this);
    }

    /// <summary>Records a message from a leader and becomes its follower.</summary>
    /// <returns>False if the message is from an earlier term.</returns>
    public bool Follow(long term, int leader)
    {
        Monitor.OnLeaderHeard(leader);
        if (term < Term)
            return false;

        if (term > Term || Role != RaftRole.Follower || Leader != leader)
        {
            bool knowsNoOtherLeader = Role != RaftRole.Leader && (Leader == 0 || Leader == leader);
            Check.That(term > Term || knowsNoOtherLeader, $"A term has two leaders. {HostDuties.OneHistory}");
            BecomeFollower(term, leader, "a leader was heard");
        }

        HeardLeader = true;
        LeaderSuspected = false;
        IsProbingLeader = false;
        return true;
    }

    /// <summary>Records that a message of the current leader is arriving, which shows that the leader runs.</summary>
    /// <returns>False if the leader was heard in this tick already, or its connection has closed.</returns>
    public bool TryHearLeader()
    {
        if (HeardLeader || LeaderSuspected)
            return false;

        return Follow(Term, Leader);
    }

    /// <summary>
    /// Called when an idle leader may have failed. Cancels the extension of the election timeout, so that the leader
    /// has one election timeout from now to respond.
    /// </summary>
    public void ProbeIdleLeader()
    {
        if (QuietFor > TimeSpan.Zero)
        {
            QuietFor = TimeSpan.Zero;
            IsProbingLeader = true;
            LeaderContact = Now;
            RestartElectionTimer();
        }
    }

    /// <summary>
    /// Advances the clock. A leader's message that arrived during the tick is dated at the end of the tick. Otherwise a
    /// long pause of this process would look like a silent leader, and this server could vote for another candidate
    /// while the leader still holds its lease.
    /// </summary>
    public void Tick(TimeSpan elapsed)
    {
        Now += elapsed;
        Monitor.OnTick(elapsed);
        ElectionMonitor.OnTick(elapsed);
        SyncWait = Synced < Log.Last.Index ? SyncWait + elapsed : TimeSpan.Zero;
        if (HeardLeader)
        {
            HeardLeader = false;
            LeaderContact = Now;
            if (!LeaderSuspected)
                RestartElectionTimer();
        }
    }

    public void RestartElectionTimer() => ElectionDeadline = Now + QuietFor + RandomElectionTimeout();

    /// <summary>
    /// Returns a random time between one and two election timeouts, plus <see cref="PriorityDelay"/>.
    /// </summary>
    public TimeSpan RandomElectionTimeout()
    {
        TimeSpan timeout = Options.ElectionTimeout;
        return timeout + RandomUpTo(timeout) + PriorityDelay;
    }

    /// <summary>How much longer than a server of the highest priority this one waits before it campaigns.</summary>
    public TimeSpan PriorityDelay =>
        Options.ElectionTimeout *
            ((RaftOptions.HighestPriority - Options.Priority) / (double)RaftOptions.HighestPriority);

    public TimeSpan RandomUpTo(TimeSpan limit) => new(Random.NextInt64(limit.Ticks + 1));

    /// <summary>On the leader, creates an entry in the current term and appends it.</summary>
    public EntryId AppendOwn(EntryType type, ReadOnlyMemory<byte> payload)
    {
        LogEntry entry = new(new EntryId(Term, Log.Last.Index + 1), type, Math.Max(Time, LastEntryTime), payload);
        Append(entry);
        Leadership?.AddWaiting(entry); // counts its bytes for backpressure, until it is delivered
        return entry.Id;
    }

    public void Append(in LogEntry entry)
    {
        Monitor.OnAppending(entry);
        Log.Append(entry);
        LastEntryTime = Math.Max(LastEntryTime, entry.Time);
        if (entry.Type == EntryType.Configuration)
        {
            Configurations.Append(entry.Index, ClusterConfiguration.Decode(entry.Payload.Span));
            ConfigurationTookEffect();
        }
    }

    public void TruncateFrom(long index)
    {
        Check.That(index > Committed, $"The leader contradicts a committed entry. {HostDuties.OneHistory}");
        Check.That(Leadership is null, "a leader never truncates its log (Leader Append-Only)");
        Log.TruncateFrom(index);
        Synced = Math.Min(Synced, index - 1);
        if (Configurations.TruncateFrom(index))
            ConfigurationTookEffect();
    }

    /// <summary>Records that the log is durable up to an entry.</summary>
    /// <returns>False if the report is stale: the entry was already synced, or has been truncated.</returns>
    public bool TryAdvanceSynced(EntryId id)
    {
        if (id.Index <= Synced || !Contains(id))
            return false;

        Synced = id.Index;
        SyncWait = TimeSpan.Zero;
        return true;
    }

    public void Commit(long index)
    {
        Check.That(index <= Log.Last.Index, "the commit index is within the log");
        Committed = Math.Max(Committed, index);
    }

    /// <summary>
    /// Detects lost entries by comparing the log with the last entry that the leader says this server acknowledged.
    /// </summary>
    public void DetectLostEntries(EntryId acknowledged)
    {
        bool isCompacted = acknowledged.Index <= Log.Base.Index;
        if (isCompacted || IsKnownToBeLost(acknowledged) || IsDurable(acknowledged))
            return;

        LostEntry = acknowledged;
        LastLostEntry = acknowledged;
        if (VotedFor == 0)
            AdoptTerm(Term, Leader); // this term's vote may be lost too; voting for the leader prevents a second one
    }

    /// <summary>
    /// Clears <see cref="LostEntry"/> once the log has reached it again. The log must be durable, and known to match
    /// the leader's, up to <paramref name="index"/>.
    /// </summary>
    public void ClearLostEntry(long index)
    {
        if (LostEntry != EntryId.None && index >= Log.Base.Index && new EntryId(Log.TermAt(index), index) >= LostEntry)
            LostEntry = EntryId.None;
    }

    /// <summary>
    /// Whether the log has an entry with this index and term. Its base (the last compacted entry) counts.
    /// </summary>
    public bool Contains(EntryId id) =>
        id.Index >= Log.Base.Index && id.Index <= Log.Last.Index && Log.TermAt(id.Index) == id.Term;

    /// <summary>
    /// Whether a snapshot that ends at <paramref name="last"/> lets a faulty or stopped state machine continue. It
    /// must cover every delivered entry, or installing it would roll the state back.
    /// </summary>
    public bool IsRepairedBy(EntryId last)
    {
        bool replacesFaultyState = NeedsSnapshot && last.Index >= Delivered;
        bool includesHeldEntry = HeldAt != 0 && last.Index >= HeldAt && last.Index > Delivered;
        bool includesDamagedEntry = DamagedAt != 0 && last.Index >= DamagedAt;
        return replacesFaultyState || includesHeldEntry || includesDamagedEntry;
    }

    /// <summary>Replaces the log up to the last entry of a snapshot that the host has installed.</summary>
    public void Install(RaftSnapshot snapshot)
    {
        EntryId last = snapshot.Id.Last;
        Check.That(Delivered < last.Index || IsRepairedBy(last), "an installed snapshot is ahead of the state machine");
        NeedsSnapshot = false;
        DamagedAt = 0; // if it lies after the snapshot, delivery finds it again
        bool isInLog = Contains(last);
        if (isInLog)
        {
            // Keep the later entries, which may already be acknowledged (Raft paper, figure 13, step 6).
            Log.CompactThrough(last);
        }
        else
        {
            Check.That(Leadership is null, "a leader holds every committed entry (Leader Completeness)");
            Log.ResetTo(last);
        }

        Configurations.RestartFrom(last.Index, snapshot.Configuration, keepLater: isInLog);
        ConfigurationTookEffect();
        Snapshot = snapshot;
        Synced = isInLog ? Math.Max(Synced, last.Index) : last.Index;
        Committed = Math.Max(Committed, last.Index);
        Delivered = last.Index;
        Applied = last.Index;
        LastEntryTime = Math.Max(LastEntryTime, snapshot.Time);
    }

    /// <summary>Notifies the host if the role, term or leader has changed since the last notification.</summary>
    public void NotifyStateChange()
    {
        if (Role != _notified.Role || Term != _notified.Term || Leader != _notified.Leader)
        {
            _notified = new RaftChange(Role, Term, Leader, _reason);
            Callbacks.StateChanged(_notified);
        }
    }

    private long LastCommittedBefore(long stop) => stop == 0 ? Committed : Math.Min(Committed, stop - 1);

    // Entry ids are ordered by term and then by index, as in Raft's comparison of logs.
    private bool IsKnownToBeLost(EntryId id) => id <= LostEntry;

    private bool IsDurable(EntryId id) => id.Index <= Synced && Contains(id);

    private void Enter(RaftRole role, int leader, string reason)
    {
        if (Leadership is not null)
            AcknowledgedEntries.Record(Leadership.Peers, new EntryId(Log.TermAt(Committed), Committed));

        if (leader != 0)
        {
            IsCampaignOpen = false;
            TimedOutCampaigns = 0;
            ElectionMonitor.OnLeaderFound();
        }

        Role = role;
        Leader = leader;
        LeaderSuspected = false;
        HeardLeader = false;
        QuietFor = TimeSpan.Zero;
        IsProbingLeader = false;
        Leadership = null;
        _reason = reason;
    }

    private void ConfigurationTookEffect()
    {
        UpdateOwnMembership();
        Disconnected.RemoveWhere(id => Configuration.UsedIds.Contains(id) && Configuration.Find(id) is null);
        Leadership?.Reconfigure(this);
        Callbacks.ConfigurationChanged(Configuration);
    }

    private void UpdateOwnMembership()
    {
        IsVoter = IsVoterIn(Configuration);
        IsWitness = Configuration.Find(NodeId) is { Role: MemberRole.Witness };
    }

    private bool IsVoterIn(ClusterConfiguration configuration) =>
        configuration.Find(NodeId) is { IsVoter: true } self && self.StoreId == StoreId;

    /// <summary>
    /// Reconciles the log with the snapshot after a restart, since a crash may have come between their updates, and
    /// rebuilds the configuration history, including uncommitted entries.
    /// </summary>
    private void RestoreLog(RaftSnapshot? snapshot)
    {
        EntryId covered = snapshot?.Id.Last ?? EntryId.None;
        HostDuties.CheckRestart(this, covered);
        if (!Contains(covered))
            Log.ResetTo(covered);

        Synced = Log.Last.Index;
        Committed = Delivered = Applied = covered.Index;
        LastEntryTime = snapshot?.Time ?? 0;
        Configurations = new ConfigurationHistory(covered.Index, snapshot?.Configuration ?? ClusterConfiguration.Empty);
        for (long next = covered.Index + 1; next <= Log.Last.Index;)
        {
            ReadOnlySpan<LogEntry> entries = Log.Slice(next, int.MaxValue, long.MaxValue).Span;
            foreach (ref readonly LogEntry entry in entries)
            {
                LastEntryTime = Math.Max(LastEntryTime, entry.Time);
                if (entry.Type == EntryType.Configuration)
                    Configurations.Append(entry.Index, ClusterConfiguration.Decode(entry.Payload.Span));
            }

            next += entries.Length;
        }

        UpdateOwnMembership();
    }
}
