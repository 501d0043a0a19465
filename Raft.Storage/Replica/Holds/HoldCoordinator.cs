using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Holds;

/// <summary>
/// The leader's side of <see cref="EntryHolds"/>. It decides requests to skip an entry, one at a time, and helps held
/// members: it sends its snapshot to one that asks, and if it is held itself, hands over to a member that is not. Used
/// under the consensus lock.
/// </summary>
/// <remarks>
/// A held member has stopped applying before a committed entry that crashes or hangs it. A skip is a later entry that
/// makes all members omit that entry, or one of its commands. The leader sends polls, and the members answer with
/// reports. A skip is proposed only after every member has promised not to apply the entry, and has reported that it
/// has not done so before. A forced skip disregards unreachable members, and what was applied only before a restart.
/// The polls keep asking for the promise until the skip is committed or refused. A new leader polls only after it has
/// committed an entry of its own term, which settles every skip of its predecessors.
/// <para>
/// An entry can contain several commands, so reports give "positions", which pack an entry's index and a command's
/// ordinal into one number that compares in log order:
/// <code>
/// report.Current   the command at which the member is held, or which it is applying; otherwise 0
/// report.Reached   the last command that its present state includes
/// report.Passed    the last command that counts as applied there, even before a restart
/// part.Start       the first command of an EntryPart, which is what gets skipped: one command, or a whole entry
/// </code>
/// </para>
/// </remarks>
internal sealed class HoldCoordinator(RaftReplica replica, EntryHolds ownHolds, IHoldHost host, IPeerLinks links)
{
    // How many election timeouts the leader waits for the members' promises.
    private const int TimeoutFactor = 3;

    // The last answer to each member, so that a request that is repeated because its answer is late is not tried again.
    private readonly Dictionary<int, SkipAnswer> _answers = [];
    private Attempt? _attempt;

    // Grows whenever the polls begin or cease to ask for a promise. A report counts only for its own round.
    private long _round = 1;

    // Every skip that was decided so far is at or before this index; 0 until this leader has committed in its term.
    private long _decidedThrough;
    private bool _isPollWanted;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Called once for each heartbeat interval.</summary>
    public void OnHeartbeat(RaftServer server)
    {
        bool hasWork = _isPollWanted || _attempt is not null;
        if (server.Role != RaftRole.Leader || !hasWork || !TryLearnEarlierSkips(server))
            return;

        Poll(server);
        Decide(server);
    }

    /// <summary>
    /// Handles the report of a member, which may be this leader. While a request to skip is being decided, a report of
    /// the current round is the member's promise. Otherwise it may bring such a request, ask for a snapshot, or show
    /// that the member could take over from this held leader. A member repeats a request that is ignored.
    /// </summary>
    public void OnReport(RaftServer server, int member, in HoldReport report)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (server.Role != RaftRole.Leader || report.Term != server.Term || !TryLearnEarlierSkips(server))
            return;

        if (report.IsHeld)
            replica.Acknowledgers.OnHeld(server, member);

        // A healthy cluster sends no polls. A member wants them while it is held, keeps a promise or awaits an answer.
        _isPollWanted |= report.WantsPolls;
        if (_attempt is { } attempt)
        {
            if (report.Round == _round)
            {
                attempt.Reports[member] = report;
                Decide(server);
            }
        }
        else if (report.Request.Index != 0)
        {
            OnSkipRequested(server, member, report.Request);
        }
        else if (member != server.NodeId)
        {
            long index = EntryPart.IndexOf(report.Current);
            if (report.WantsSnapshot && replica.Loop.AppliedIndex >= index)
                ProvideSnapshot(server, member, index);
            else if (IsHeldEarlierThan(report))
                replica.Acknowledgers.TryTransfer(server, member);
        }
    }

    /// <summary>
    /// Called for every committed skip, with the index of the entry that records it. It must not call into Raft.
    /// </summary>
    public void OnSkipCommitted(long loggedAt)
    {
        if (_decidedThrough == 0)
            return;

        _decidedThrough = Math.Max(_decidedThrough, loggedAt);
        if (_attempt?.ProposedAt == loggedAt)
            EndAttempt();
    }

    public void OnLeaderChanged()
    {
        // The round keeps growing, so that it does not repeat within a term.
        _attempt = null;
        _decidedThrough = 0;
        _isPollWanted = false;
        _round++;
        _answers.Clear();
    }

    /// <summary>
    /// Catches up on the skips of earlier terms, and returns whether all are known. The first call after this leader
    /// has committed in its term sets _decidedThrough, and each call reads ahead in the log towards it.
    /// </summary>
    private bool TryLearnEarlierSkips(RaftServer server)
    {
        long committed = server.Cursors.Committed;
        if (_decidedThrough == 0 && replica.Files!.Log!.TermAt(committed) == server.Term)
            _decidedThrough = committed;

        return _decidedThrough != 0 && ownHolds.TryLearnSkipsThrough(server, _decidedThrough);
    }

    private void OnSkipRequested(RaftServer server, int member, SkipRequest request)
    {
        if (_answers.TryGetValue(member, out SkipAnswer earlier) && earlier.RequestId == request.Id)
        {
            Answer(server, member, earlier);
        }
        else if (request.Index > server.Cursors.Committed)
        {
            Answer(server, member, new SkipAnswer(request.Id, SkipOutcome.NotStuck, 0));
        }
        else
        {
            long timeout = TimeoutFactor * (long)server.Options.ElectionTimeout.TotalMilliseconds;
            _attempt = new Attempt(member, request, Now + timeout);
            _round++;
            Poll(server);
        }
    }

    private void EndAttempt()
    {
        _attempt = null;
        _isPollWanted = true;
        _round++;
    }

    /// <summary>
    /// Polls all members that apply entries, including this one. A member whose release has no polls is never held, so
    /// a held leader tries to transfer leadership to it instead.
    /// </summary>
    private void Poll(RaftServer server)
    {
        _isPollWanted = false;
        long entryToPromise = _attempt?.Request.Index ?? 0; // 0 releases the members from their promises
        HoldPoll poll = new(server.Term, _round, _decidedThrough, entryToPromise, replica.Loop.AppliedIndex);
        foreach (int member in MembersWithState(server).Where(id => id != server.NodeId))
        {
            if (host.IsSupportedBy(member))
                HoldCodec.Write(links.LinkTo(member)?.Queue, poll);
            else if (ownHolds.Held is not null && _attempt is null && links.LinkTo(member)?.Queue is not null)
                replica.Acknowledgers.TryTransfer(server, member);
        }

        ownHolds.OnPoll(server, poll);
    }

    /// <summary>
    /// Acts once the reports allow a verdict. If the request is refused, or the command is already skipped, the
    /// requester gets a SkipAnswer. Otherwise the skip is proposed, and the attempt stays open until OnSkipCommitted.
    /// No answer is sent then, because the requester finds the committed skip in its own log.
    /// </summary>
    private void Decide(RaftServer server)
    {
        if (_attempt is not { ProposedAt: 0 } attempt)
            return; // there is no attempt, or its skip is already proposed
        if (Judge(server, attempt) is not var (outcome, member))
            return; // reports are still awaited

        if (outcome == SkipOutcome.Skipped && attempt.Part is { } part && !ownHolds.IsSkipped(part))
        {
            ProposeSkip(server, attempt, part);
            return;
        }

        EndAttempt();
        Answer(server, attempt.Requester, new SkipAnswer(attempt.Request.Id, outcome, member));
        Poll(server);
    }

    private void ProposeSkip(RaftServer server, Attempt attempt, EntryPart part)
    {
        Invariant.Check(attempt.Reports.Values.All(report => report.Round == _round && report.Reached < part.Start),
            "a command is skipped only on promises of this round, from members that have not applied it");
        Invariant.Check(attempt.Request.IsForced || MembersWithState(server).All(attempt.Reports.ContainsKey),
            "only a forced skip passes over a member");

        // The proposal fails during a transfer of leadership, and is then repeated.
        if (server.Propose(HoldCodec.SkipEntry(host.SkipEntryKind, part), out EntryId id) == ProposeResult.Accepted)
        {
            attempt.ProposedAt = id.Index;
            server.Replicate();
        }
    }

    /// <summary>
    /// The outcome, and the member that causes a refusal (or 0); null while reports are awaited. Here Skipped only
    /// means "not refused": the skip is either committed already, or may now be proposed. Decide tells the two apart.
    /// </summary>
    private (SkipOutcome Outcome, int Member)? Judge(RaftServer server, Attempt attempt)
    {
        int unreachable = 0;
        foreach (int member in MembersWithState(server).Where(id => !attempt.Reports.ContainsKey(id)))
        {
            bool isConnected = member == server.NodeId || links.LinkTo(member)?.Queue is not null;
            if (isConnected && member != server.NodeId && !host.IsSupportedBy(member))
                return (SkipOutcome.MemberTooOld, member);

            if (Now < attempt.Deadline)
                return null;

            unreachable = member;
        }

        return JudgeReports(attempt, unreachable);
    }

    /// <summary>
    /// Judges once all members have reported, or the deadline has passed. The last argument is the id of a member that
    /// has not reported, or 0.
    /// </summary>
    private (SkipOutcome Outcome, int Member) JudgeReports(Attempt attempt, int unreachable)
    {
        EntryPart? part = attempt.Part;
        bool isSkippedAlready = part is null ? ownHolds.HasSkipIn(attempt.Request.Index) : ownHolds.IsSkipped(part);
        if (isSkippedAlready)
            return (SkipOutcome.Skipped, 0);

        long start = part?.Start ?? EntryPart.PositionOf(attempt.Request.Index, 0);
        int appliedBy = FirstWith(report => report.Reached >= start);
        if (appliedBy > 0)
            return (SkipOutcome.Applied, appliedBy);
        if (part is null)
            return (SkipOutcome.NotStuck, 0);
        if (attempt.Request.IsForced)
            return (SkipOutcome.Skipped, 0);

        int onceAppliedBy = FirstWith(report => report.Passed >= start);
        if (onceAppliedBy > 0)
            return (SkipOutcome.AppliedBeforeRestart, onceAppliedBy);
        if (unreachable != 0)
            return (SkipOutcome.MemberUnreachable, unreachable);
        return (SkipOutcome.Skipped, 0);

        // The id of the first member whose report meets the condition, or 0.
        int FirstWith(Func<HoldReport, bool> condition) =>
            attempt.Reports.FirstOrDefault(report => condition(report.Value)).Key;
    }

    private void Answer(RaftServer server, int member, in SkipAnswer answer)
    {
        _answers[member] = answer;
        if (member == server.NodeId)
            ownHolds.OnAnswer(server, answer);
        else
            HoldCodec.Write(links.LinkTo(member)?.Queue, answer);
    }

    /// <summary>Sends a snapshot that includes an entry, or first takes one for the member's next report.</summary>
    private void ProvideSnapshot(RaftServer server, int member, long index)
    {
        if ((server.Status().Snapshot?.Last.Index ?? 0) < index)
            replica.Loop.Enqueue(replica.Snapshots.TakeUnlessPaused);
        else if (!server.Status().Peers.Any(peer => peer.Id == member && peer.State == PeerState.Snapshot))
            server.SendSnapshot(member);
    }

    /// <summary>Whether this leader is held, and the other member is not, or only at a later entry.</summary>
    private bool IsHeldEarlierThan(in HoldReport other) =>
        ownHolds.Held is { } held && (!other.IsHeld || EntryPart.IndexOf(other.Current) > held.Index);

    private static IEnumerable<int> MembersWithState(RaftServer server) => server.Configuration.Members
        .Where(static member => member.Role != MemberRole.Witness).Select(static member => member.Id);

    /// <summary>The request to skip that is being decided.</summary>
    private sealed class Attempt(int requester, SkipRequest request, long deadline)
    {
        public int Requester => requester;

        public SkipRequest Request => request;

        public long Deadline => deadline;

        /// <summary>The reports of the members that have promised.</summary>
        public SortedDictionary<int, HoldReport> Reports { get; } = [];

        /// <summary>The index of the entry that records the skip; 0 until it is proposed.</summary>
        public long ProposedAt { get; set; }

        /// <summary>
        /// The command to skip, since a request names only the entry; null if no member is at that entry. If the
        /// reports differ, the last in the sort wins, and false sorts before true. So a single command beats the whole
        /// entry. Next, the requester and the held members beat the others. Finally, the latest command wins, because
        /// the earlier ones can be applied.
        /// </summary>
        public EntryPart? Part => Reports
            .Select(report => (IsPreferred: report.Key == requester || report.Value.IsHeld,
                Part: EntryPart.At(report.Value.Current)))
            .Where(stuck => stuck.Part?.Index == request.Index)
            .OrderBy(stuck => (stuck.Part!.Ordinal != EntryPart.Whole, stuck.IsPreferred, stuck.Part.Ordinal))
            .LastOrDefault().Part;
    }
}
