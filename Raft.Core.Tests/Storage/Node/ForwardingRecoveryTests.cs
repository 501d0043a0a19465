using NUnit.Framework;
using Raft.Storage.Driver;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Deadlines, retransmission and deduplication when the leader is slow or frames are lost or late.</summary>
internal sealed class ForwardingRecoveryTests
{
    private const long Node = 1L << 32;

    private static readonly TimeSpan Margin = TimeSpan.FromMilliseconds(200);

    private LoneDriver _node = null!;

    [SetUp]
    public void Start() => _node = new LoneDriver(new RaftOptions()) { AppliesAtOnce = true };

    [TearDown]
    public void Stop() => _node.Dispose();

    [Test]
    public void A_follower_read_times_out_if_its_requests_do_not_reach_the_leader([Values] bool isConnected)
    {
        _node.Follow(2);
        _node.Connection = isConnected ? _node.Connection : null;
        _node.Driver.TryRead("read", needsLeader: true);
        _node.Pass(LoneDriver.MaxWait - Margin, () => _node.Follow(2));
        Assert.That(_node.Outcomes, Is.Empty);
        Assert.That(_node.Driver.Forwarding.ReachesLeader, Is.EqualTo(isConnected));

        _node.Pass(2 * Margin, () => _node.Follow(2));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "read lost: Unknown" }));
        Assert.That(_node.Driver.Timeouts, Is.EqualTo(1));
    }

    [Test]
    public void A_write_that_the_leader_ignores_or_keeps_deferring_times_out([Values] bool isDeferred)
    {
        void Heartbeat()
        {
            _node.Follow(2);
            if (isDeferred)
                _node.Refuse(1, ProposalRefusal.Deferred);
        }

        _node.Follow(2);
        _node.Propose("a");
        _node.Pass(LoneDriver.MaxWait - Margin, Heartbeat);
        Assert.That(_node.Outcomes, Is.Empty);

        _node.Pass(2 * Margin, Heartbeat);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
    }

    /// <summary>A leader that has deferred a proposal drops the later frames, until one is marked as first.</summary>
    [Test]
    public void A_write_after_an_abandoned_one_is_marked_as_first()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Pass(LoneDriver.MaxWait + Margin, () => _node.Follow(2));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
        _node.TakeSent();

        _node.Propose("b");
        _node.Propose("c");
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 2b", "3c" }));
    }

    [Test]
    public void A_write_at_a_leader_that_cannot_commit_times_out()
    {
        _node.Lead();
        _node.Commit();
        long held = _node.Last;
        _node.Propose("a");
        _node.Pass(LoneDriver.MaxWait + Margin, () => _node.Driver.Steps.Step(
            server => server.Receive(2, new AppendReply(_node.Term, true, held, default, 0, 2))));
        Assert.That(_node.Driver.State.Role, Is.EqualTo(RaftRole.Leader));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
    }

    [Test]
    public void Each_request_has_its_own_deadline()
    {
        _node.Follow(2);
        foreach (string word in new[] { "a", "b" })
        {
            _node.Propose(word);
            _node.Driver.TryRead($"read {word}", needsLeader: true);
            _node.Pass((LoneDriver.MaxWait / 2) + Margin, () => _node.Follow(2));
        }

        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown", "read a lost: Unknown" }));
        _node.Pass(LoneDriver.MaxWait / 2, () => _node.Follow(2));
        Assert.That(_node.Outcomes.Skip(2), Is.EqualTo(new[] { "b lost: Unknown", "read b lost: Unknown" }));
    }

    [Test]
    public void A_queue_that_makes_progress_does_not_time_out()
    {
        _node.Follow(2);
        _node.Propose("a", "b", "c");
        foreach ((long number, string word) in new[] { (1L, "a"), (2L, "b"), (3L, "c") })
        {
            _node.Pass(LoneDriver.MaxWait - Margin, () => _node.Follow(2));
            _node.Follow(2, _node.Named(number, word));
        }

        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a applied", "b applied", "c applied" }));
    }

    [Test]
    public void A_pause_of_the_process_alone_expires_no_deadline()
    {
        ManualTime time = new();
        StallTimer timer = new(time);
        timer.HasExpired(wait: 1, LoneDriver.MaxWait);
        time.Advance(10 * LoneDriver.MaxWait);
        Assert.That(timer.HasExpired(wait: 1, LoneDriver.MaxWait), Is.False);
    }

    [Test]
    public void A_backlog_is_not_sent_again_at_every_retry([Values] bool isDeferred)
    {
        string[] backlog = Backlog(40_000);
        _node.Follow(2);
        _node.Propose(backlog);
        long once = TakeSentBytes();
        if (isDeferred)
            _node.Refuse(1, ProposalRefusal.Deferred);

        _node.Pass(LoneDriver.MaxWait - Margin, () => _node.Follow(2));
        Assert.That(TakeSentBytes(), Is.InRange(1, once / 2));
    }

    [Test]
    public void A_backlog_that_was_lost_is_sent_again_whole_and_in_order()
    {
        string[] backlog = Backlog(20_000);
        _node.Follow(2);
        _node.Propose(backlog);
        _node.Connection = new LoneDriver.Wire();
        _node.Propose("last");
        List<string> sent = [];
        int rounds = 0;
        string[] NextRound() => [.. _node.TakeSent().SelectMany(frame => frame.TrimStart('>', ' ').Split(' '))];
        for (; NextRound() is [_, ..] round; rounds++)
        {
            _node.Follow(2, [.. round.Select((_, i) => _node.Named(sent.Count + i + 1, "x"))]);
            sent.AddRange(round);
        }

        Assert.That(sent, Is.EqualTo(backlog.Append("last").Select((word, i) => $"{i + 1}{word}")).AsCollection);
        Assert.That(_node.Outcomes, Has.Count.EqualTo(sent.Count));
        Assert.That(rounds, Is.InRange(2, 5), "the window doubles");
    }

    [Test]
    public void A_refusal_that_is_repeated_after_a_later_one_is_answered()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        _node.Refuse(2, ProposalRefusal.TooLarge);
        _node.Refuse(1, ProposalRefusal.DiskIsFull);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: DiskIsFull", "b refused: TooLarge" }));
    }

    [Test]
    public void A_write_whose_refusal_was_lost_is_refused_without_a_reason()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        _node.Follow(2, _node.Named(2, "b"));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: Unspecified", "b applied" }));
    }

    [Test]
    public void Writes_that_waited_for_an_election_pass_the_admission_check([Values] bool wereSent)
    {
        if (wereSent)
            _node.Follow(2);

        _node.Propose("a", "b");
        _node.Inadmissible.Add("a");
        _node.Lead();
        _node.Commit();
        _node.Commit();
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: DiskIsFull", "b applied" }));
    }

    [Test]
    public void A_proposal_is_withdrawn_once_no_leader_can_commit_it([Values] bool comesToLead)
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Withdrawn.Add("a");
        _node.Connection = new LoneDriver.Wire();
        _node.Follow(2);
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a" }), "this leader may have it");

        if (comesToLead)
        {
            _node.Lead();
            _node.Commit();
        }
        else
        {
            _node.BeOverwritten(3);
        }

        Assert.That(_node.TakeSent(), Is.Empty);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: Withdrawn" }));
    }

    [Test]
    public void A_write_in_a_snapshot_is_not_repeated_after_late_proposals_of_earlier_sessions(
        [Values(1, AppliedProposals.SessionsPerNode)] int earlierRuns)
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.TakeSent();
        long run = _node.Driver.Forwarding.Session;
        AppliedProposals atLeader = new(), restored = new();
        atLeader.Add(run, 1);
        for (int i = 1; i <= earlierRuns; i++)
            atLeader.Add(run ^ i, 9);

        restored.Restore(atLeader.Encode());
        _node.Driver.Steps.Step(
            _ => _node.Driver.Forwarding.FailCoveredBySnapshot(new EntryId(2, 1), restored.Latest(run)));
        _node.BeOverwritten(3);
        Assert.That(_node.TakeSent(), Is.Empty);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
    }

    [Test]
    public void The_host_decides_whether_a_write_in_a_snapshot_is_repeated([Values(2, 9)] int snapshotTerm)
    {
        List<string> covered = [];
        _node.Driver.Forwarding.OnCovered = (writes, _) => covered.AddRange(writes);
        _node.Driver.Forwarding.TryRepeat = write => !covered.Contains(write);
        _node.Follow(2);
        _node.Propose("a");
        _node.Propose("b");
        _node.Driver.Steps.Step(
            _ => _node.Driver.Forwarding.FailCoveredBySnapshot(new EntryId(snapshotTerm, 1), 1));
        Assert.That(covered, Is.EqualTo(new[] { "a" }));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
    }

    [Test]
    public void A_snapshot_covers_a_deposed_leaders_entry_only_until_it_is_known_to_be_overwritten()
    {
        OutstandingProposals<string> proposals = new();
        EntryId snapshot = new(3, 20);
        proposals.AddAppended(new EntryId(2, 7), new byte[1], "a");
        proposals.AddAppended(new EntryId(2, 8), new byte[1], "b");
        Assert.That(proposals.CoveredBy(snapshot, applied: 0), Is.EqualTo(["a", "b"]));

        proposals.TryResolve(new EntryId(3, 7), sequence: 0, out _);
        Assert.That(proposals.TryPeek(term: 3, out _));
        long sent = proposals.MarkSent(term: 3);

        Assert.That(proposals.CoveredBy(snapshot, sent), Is.EqualTo(["a"]));
        Assert.That(proposals.TryTakeCoveredBySnapshot(snapshot, sent, out _));
        Assert.That(proposals.TryTakeCoveredBySnapshot(snapshot, sent, out _), Is.False, "b was not sent again");
    }

    [Test]
    public void The_table_of_applied_proposals_is_bounded_and_keeps_the_recent_sessions()
    {
        AppliedProposals proposals = new();
        for (int i = 1; i <= 3 * AppliedProposals.SessionsPerNode; i++)
        {
            proposals.Add(Node + i, 7);
            proposals.Add(Node, i);
        }

        Assert.That(proposals.Encode(), Has.Length.EqualTo(16 * AppliedProposals.SessionsPerNode));
        Assert.That(proposals.Latest(Node), Is.EqualTo(3 * AppliedProposals.SessionsPerNode));
    }

    private static string[] Backlog(int count) => [.. Enumerable.Repeat(new string('x', LoneDriver.Long / 2), count)];

    private long TakeSentBytes() => _node.TakeSent().Sum(frame => (long)frame.Length);
}
