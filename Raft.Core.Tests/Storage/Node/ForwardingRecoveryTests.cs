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
    public void AFollowerRead_TimesOut_IfItsRequestsDoNotReachTheLeader([Values] bool isConnected)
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
    public void AWriteThatTheLeaderIgnoresOrKeepsDeferring_TimesOut([Values] bool isDeferred)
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
    public void AWriteAfterAnAbandonedOne_IsMarkedAsFirst()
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
    public void AWriteAtALeaderThatCannotCommit_TimesOut()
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
    public void EachRequest_HasItsOwnDeadline()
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
    public void AQueueThatMakesProgress_DoesNotTimeOut()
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
    public void APauseOfTheProcessAlone_ExpiresNoDeadline()
    {
        ManualTime time = new();
        StallTimer timer = new(time);
        timer.HasExpired(wait: 1, LoneDriver.MaxWait);
        time.Advance(10 * LoneDriver.MaxWait);
        Assert.That(timer.HasExpired(wait: 1, LoneDriver.MaxWait), Is.False);
    }

    [Test]
    public void ABacklog_IsNotSentAgainAtEveryRetry([Values] bool isDeferred)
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
    public void ABacklogThatWasLost_IsSentAgainWholeAndInOrder()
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
    public void ARefusalThatIsRepeatedAfterALaterOne_IsAnswered()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        _node.Refuse(2, ProposalRefusal.TooLarge);
        _node.Refuse(1, ProposalRefusal.DiskIsFull);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: DiskIsFull", "b refused: TooLarge" }));
    }

    [Test]
    public void AWriteWhoseRefusalWasLost_IsRefusedWithoutAReason()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        _node.Follow(2, _node.Named(2, "b"));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: Unspecified", "b applied" }));
    }

    [Test]
    public void WritesThatWaitedForAnElection_PassTheAdmissionCheck([Values] bool wereSent)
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
    public void AProposal_IsWithdrawnOnceNoLeaderCanCommitIt([Values] bool comesToLead)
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
    public void AWriteInASnapshot_IsNotRepeatedAfterLateProposalsOfEarlierSessions(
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
    public void TheHost_DecidesWhetherAWriteInASnapshotIsRepeated([Values(2, 9)] int snapshotTerm)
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
    public void ASnapshot_CoversADeposedLeadersEntry_OnlyUntilItIsKnownToBeOverwritten()
    {
        OutstandingProposals<string> proposals = new();
        EntryId snapshot = new(3, 20);
        proposals.AddAppended(new EntryId(2, 7), new byte[1], "a");
        proposals.AddAppended(new EntryId(2, 8), new byte[1], "b");
        Assert.That(proposals.CoveredBy(snapshot, appliedSequence: 0), Is.EqualTo(["a", "b"]));

        proposals.TryResolve(new EntryId(3, 7), sequence: 0, out _);
        Assert.That(proposals.TryPrepareNext(term: 3, out _));
        long sent = proposals.MarkSent(term: 3);

        Assert.That(proposals.CoveredBy(snapshot, sent), Is.EqualTo(["a"]));
        Assert.That(proposals.TryTakeCoveredBySnapshot(snapshot, sent, out _));
        Assert.That(proposals.TryTakeCoveredBySnapshot(snapshot, sent, out _), Is.False, "b was not sent again");
    }

    [Test]
    public void TheTableOfAppliedProposals_IsBounded_AndKeepsTheRecentSessions()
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
