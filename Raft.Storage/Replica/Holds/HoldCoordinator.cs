using Raft.Core;
using Raft.Storage.Links;

namespace Raft.Storage.Holds;

/// <summary>
/// The leader's side of <see cref="EntryHolds"/>. It decides requests to skip an entry, one at a time, and helps held
/// members: it sends its snapshot to one that asks, and if it is held itself, hands over to a member that is not. Used
/// under the consensus lock.
/// </summary>
/// <remarks>
/// A forced skip disregards unreachable members, and what was applied only before a restart. A new leader polls only
/// after it has committed an entry of its own term, which settles every skip of its predecessors.
/// </remarks>
internal sealed class HoldCoordinator(RaftReplica replica, EntryHolds ownHolds, IHoldHost host, IPeerLinks links)
{
    private const int PromiseWaitInElectionTimeouts = 3;

    // The last answer to each member, so that a request that is repeated because its answer is late is not tried again.
    private readonly Dictionary<int, SkipAnswer> _answers = [];
    private SkipAttempt? _attempt;

    // Grows whenever the polls begin or cease to ask for a promise. A report counts only for its own round.
    private long _round = 1;

    // Every skip that was decided so far is at or before this index. It is 0 until the first commit of the term.
    private long _decidedThrough;

    // A healthy cluster sends no polls. One is due after a report that wants polls, or the end of an attempt.
    private bool _isPollDue;

    private bool HasCommittedInTerm => _decidedThrough != 0;

    private long Now => replica.Time.Milliseconds();

    /// <summary>Called once for each heartbeat interval.</summary>
    public void OnHeartbeat(RaftServer server)
    {
        bool hasWork = _isPollDue || _attempt is not null;
        if (server.Role != RaftRole.Leader || !hasWork)
            return;

        RecordFirstCommitInTerm(server);
        if (TryLearnDecidedSkips(server))
        {
            PollOrHandOver(server);
            Decide(server);
        }
    }

    /// <summary>Handles the report of a member, which may be this leader.</summary>
    public void OnReport(RaftServer server, int member, in HoldReport report)
    {
        Affinity.Require(ThreadRole.Consensus);
        if (server.Role != RaftRole.Leader || report.Term != server.Term)
            return;

        RecordFirstCommitInTerm(server);
        if (!TryLearnDecidedSkips(server))
            return; // a member repeats its request until it is decided or times out

        if (report.IsHeld)
            replica.Acknowledgers.OnHeld(server, member);

        // A member wants polls while it is held, keeps a promise or awaits an answer.
        _isPollDue |= report.WantsPolls;

        // During an attempt, reports count only as promises. Other requests for a skip or a snapshot have to wait.
        bool requestsSkip = report.Request.Index != 0;
        if (_attempt is { } attempt)
            CountPromise(server, attempt, member, report);
        else if (requestsSkip)
            OnSkipRequested(server, member, report.Request);
        else if (member != server.NodeId)
            ProvideSnapshotOrHandOver(server, member, report);
    }

    /// <summary>
    /// Called for every committed skip, with the index of the entry that records it. It must not call into Raft.
    /// </summary>
    public void OnSkipCommitted(long loggedAt)
    {
        if (!HasCommittedInTerm)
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
        _isPollDue = false;
        _round++;
        _answers.Clear();
    }

    private void RecordFirstCommitInTerm(RaftServer server)
    {
        long committed = server.Cursors.Committed;
        if (!HasCommittedInTerm && replica.Files!.Log!.TermAt(committed) == server.Term)
            _decidedThrough = committed;
    }

    /// <summary>Reads ahead in the committed log, and returns whether all decided skips are now known.</summary>
    private bool TryLearnDecidedSkips(RaftServer server) =>
        HasCommittedInTerm && ownHolds.TryLearnSkipsThrough(server, _decidedThrough);

    private void CountPromise(RaftServer server, SkipAttempt attempt, int member, in HoldReport report)
    {
        if (report.Round != _round)
            return;

        attempt.Reports[member] = report;
        Decide(server);
    }

    private void ProvideSnapshotOrHandOver(RaftServer server, int member, in HoldReport report)
    {
        long index = EntryPart.IndexOf(report.CurrentPosition);
        if (report.WantsSnapshot && replica.Loop.AppliedIndex >= index)
            replica.Snapshots.Provide(server, member, index);
        else if (IsHeldEarlierThan(report))
            replica.Acknowledgers.TryTransfer(server, member);
    }

    private void OnSkipRequested(RaftServer server, int member, SkipRequest request)
    {
        if (_answers.TryGetValue(member, out SkipAnswer earlier) && earlier.RequestId == request.Id)
        {
            Answer(server, member, earlier);
        }
        else if (request.Index > server.Cursors.Committed)
        {
            Answer(server, member, new SkipAnswer(request.Id, SkipOutcome.NotStuck, Member: 0));
        }
        else
        {
            long timeout = PromiseWaitInElectionTimeouts * (long)server.Options.ElectionTimeout.TotalMilliseconds;
            _attempt = new SkipAttempt(member, request, Now + timeout);
            _round++;
            PollOrHandOver(server);
        }
    }

    private void EndAttempt()
    {
        _attempt = null;
        _isPollDue = true; // to release the members from their promises
        _round++;
    }

    /// <summary>
    /// Polls all members that apply entries, including this one. A member whose release has no polls may be offered
    /// the leadership instead.
    /// </summary>
    private void PollOrHandOver(RaftServer server)
    {
        _isPollDue = false;
        long entryToPromise = _attempt?.Request.Index ?? 0; // 0 releases the members from their promises
        HoldPoll poll = new(server.Term, _round, _decidedThrough, entryToPromise, replica.Loop.AppliedIndex);
        foreach (int member in MembersWithState(server).Where(id => id != server.NodeId))
        {
            if (host.IsSupportedBy(member))
                HoldCodec.Write(links.LinkTo(member)?.Queue, poll);
            else
                HandOverToOlderReleaseIfHeld(server, member);
        }

        ownHolds.OnPoll(server, poll);
    }

    /// <summary>A member whose release has no polls is never held, so a held leader needs no report from it.</summary>
    private void HandOverToOlderReleaseIfHeld(RaftServer server, int member)
    {
        if (ownHolds.Held is not null && _attempt is null && IsConnected(member))
            replica.Acknowledgers.TryTransfer(server, member);
    }

    /// <summary>Decides the attempt once all members have reported, or its deadline has passed.</summary>
    private void Decide(RaftServer server)
    {
        if (_attempt is not { IsProposed: false } attempt)
            return;

        int? unreachable = null;
        foreach (int member in MembersWithState(server).Where(id => !attempt.Reports.ContainsKey(id)))
        {
            if (member != server.NodeId && IsConnected(member) && !host.IsSupportedBy(member))
            {
                EndWithAnswer(server, attempt, attempt.AnswerWith(SkipOutcome.MemberTooOld, member));
                return;
            }

            if (Now < attempt.Deadline)
                return;

            unreachable = member;
        }

        DecideFromReports(server, attempt, unreachable);
    }

    private void DecideFromReports(RaftServer server, SkipAttempt attempt, int? unreachable)
    {
        EntryPart? part = attempt.FindStuckPart();
        bool isSkippedAlready = part is null ? ownHolds.HasSkipIn(attempt.Request.Index) : ownHolds.IsSkipped(part);
        if (isSkippedAlready)
            EndWithAnswer(server, attempt, attempt.AnswerWith(SkipOutcome.Skipped));
        else if (part is null)
            EndWithAnswer(server, attempt, attempt.RefusalWithoutStuckPart());
        else if (attempt.FindRefusal(part, unreachable) is { } refusal)
            EndWithAnswer(server, attempt, refusal);
        else
            ProposeSkip(server, attempt, part);
    }

    private void EndWithAnswer(RaftServer server, SkipAttempt attempt, in SkipAnswer answer)
    {
        EndAttempt();
        Answer(server, attempt.Requester, answer);
        PollOrHandOver(server);
    }

    /// <summary>
    /// The attempt stays open until OnSkipCommitted. It needs no answer, as the requester finds the skip in its log.
    /// </summary>
    private void ProposeSkip(RaftServer server, SkipAttempt attempt, EntryPart part)
    {
        Invariant.Check(
            attempt.Reports.Values.All(report => report.Round == _round && report.AppliedPosition < part.Start),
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

    private void Answer(RaftServer server, int member, in SkipAnswer answer)
    {
        _answers[member] = answer;
        if (member == server.NodeId)
            ownHolds.OnAnswer(server, answer);
        else
            HoldCodec.Write(links.LinkTo(member)?.Queue, answer);
    }

    /// <summary>Whether this leader is held, and the other member is not, or only at a later entry.</summary>
    private bool IsHeldEarlierThan(in HoldReport other) =>
        ownHolds.Held is { } held && (!other.IsHeld || EntryPart.IndexOf(other.CurrentPosition) > held.Index);

    private bool IsConnected(int member) => links.LinkTo(member)?.Queue is not null;

    private static IEnumerable<int> MembersWithState(RaftServer server) => server.Configuration.Members
        .Where(static member => member.Role != MemberRole.Witness).Select(static member => member.Id);
}
