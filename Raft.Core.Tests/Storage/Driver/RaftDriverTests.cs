using NUnit.Framework;
using Raft.Storage.Driver;
using Raft.Storage.Links;

namespace Raft.Core.Tests.Storage.Driver;

/// <summary>
/// Every waiter is completed once, in order and without needless delay. In tests of complete nodes, a timeout or the
/// next heartbeat would mask most such bugs.
/// </summary>
internal sealed class RaftDriverTests
{
    private static readonly string Long = new('x', LoneDriver.Long);

    private LoneDriver _node = null!;

    [SetUp]
    public void Start() => _node = new LoneDriver(new RaftOptions());

    [TearDown]
    public void Stop() => _node.Dispose();

    [Test]
    public void ARefusedProposal_IsAnsweredAfterEarlierOnes()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        _node.Refuse(2, ProposalRefusal.DiskIsFull);
        Assert.That(_node.Outcomes, Is.Empty);

        _node.Follow(2, _node.Named(1, "a"));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a applied", "b refused: DiskIsFull" }));

        _node.Propose("c");
        _node.Refuse(3, ProposalRefusal.TooLarge);
        Assert.That(_node.Outcomes.Skip(2), Is.EqualTo(new[] { "c refused: TooLarge" }));
    }

    [Test]
    public void ARefusalForAnEarlierSession_IsIgnored()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Receive(queue =>
            ForwardingCodec.WriteRefusal(queue, _node.Driver.Forwarding.Session + 1, 1, ProposalRefusal.TooLarge));
        _node.Follow(2, _node.Named(1, "a"));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a applied" }));
    }

    [Test]
    public void ADeferredProposal_IsResentSoon()
    {
        _node.Follow(2);
        _node.Propose("a", "b");
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a", "2b" }));

        _node.Refuse(1, ProposalRefusal.Deferred);
        Assert.That(_node.TakeSent(), Is.Empty, "not at once");
        _node.Pass(TimeSpan.FromMilliseconds(50));
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a 2b" }));
    }

    [Test]
    public void AnUnacknowledgedProposal_IsResent()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.TakeSent();
        _node.Pass(TimeSpan.FromSeconds(1.5), () => _node.Follow(2));
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a" }));
    }

    [Test]
    public void ANewConnection_ResendsAllOutstandingProposals()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Connection = new LoneDriver.Wire();
        _node.Propose("b");
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a 2b" }));
    }

    [Test]
    public void ALongProposal_StaysInOrderDespiteItsSeparateConnection()
    {
        _node.Follow(2);
        _node.Propose("a", Long, "b");
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a" }));
        Assert.That(_node.TakeSent(_node.Lane), Is.Empty);

        _node.Follow(2, _node.Named(1, "a"));
        Assert.That(_node.TakeSent(_node.Lane), Is.EqualTo(new[] { $"> 2{Long}" }));
        Assert.That(_node.TakeSent(), Is.Empty);

        _node.Follow(2, _node.Named(2, Long));
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 3b" }));
    }

    [Test]
    public void AfterALongTimeWithoutALeader_SentProposalsAreUnknownAndOthersRefused()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Connection = null;
        _node.Propose("b");
        _node.Pass(LoneDriver.MaxWait);
        Assert.That(_node.Outcomes, Is.Empty);

        _node.Pass(TimeSpan.FromMilliseconds(100));
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown", "b refused: Unspecified" }));
    }

    [Test]
    public void ALeader_AdmitsItsOwnProposalsInOrder()
    {
        _node.Lead();
        _node.Verdicts["a"] = ProposalRefusal.DiskIsFull;
        _node.Verdicts["b"] = ProposalRefusal.Deferred;
        _node.Propose("a", "b", "c");
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a refused: DiskIsFull" }));
        Assert.That(_node.Appended, Is.Empty);

        _node.Verdicts.Clear();
        _node.Pass(TimeSpan.FromMilliseconds(50));
        _node.Commit();
        Assert.That(_node.Outcomes.Skip(1), Is.EqualTo(new[] { "b applied", "c applied" }));
    }

    [Test]
    public void ALeader_DefersItsOwnProposalsAtTheUncommittedLimit()
    {
        using LoneDriver node = new(new RaftOptions { MaxUncommittedBytes = 1 });
        node.Lead();
        node.Commit();
        node.Propose("a", "b");
        Assert.That(node.Appended, Is.EqualTo(new[] { "0a" }));

        node.Commit();
        node.Commit();
        Assert.That(node.Outcomes, Is.EqualTo(new[] { "a applied", "b applied" }));
    }

    /// <summary>
    /// With its old sequence number, the entry would complete a later proposal that has the same number.
    /// </summary>
    [Test]
    public void ANewLeader_AppendsItsForwardedProposalsWithoutASequenceNumber()
    {
        _node.Follow(2);
        _node.Propose("a");
        _node.Lead();
        _node.Commit();
        Assert.That(_node.Appended, Is.EqualTo(new[] { "0a" }));

        _node.Commit();
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a applied" }));
    }

    [Test]
    public void OverwrittenProposalsOfADeposedLeader_AreForwardedUnchanged()
    {
        _node.Lead();
        _node.Propose("a");
        _node.BeOverwritten(_node.Term + 1);
        Assert.That(_node.TakeSent(), Is.EqualTo(new[] { "> 1a" }));
    }

    [TestCase(0, "1a")]
    [TestCase(-1, null)]
    public void ALeader_AcceptsOnlyProposalsForItsTerm(int later, string? appended)
    {
        _node.Lead();
        _node.Receive(queue => ForwardingCodec.Write(
            queue, new ForwardingFrameInfo(_node.Term + later, 7, 1, StartsAtOldest: true), [new(_node.Named(1, "a"), null)]));
        Assert.That(_node.Appended.SingleOrDefault(), Is.EqualTo(appended));
    }

    [Test]
    public void OnlyTheLastCommitOfASeries_GetsASeparateNotification()
    {
        const int Writes = 200;
        _node.Lead();
        _node.Commit();
        _node.TakeCommits();
        for (int i = 0; i < Writes; i++)
        {
            _node.Propose("a");
            _node.Commit();
            _node.Wait(TimeSpan.FromMilliseconds(0.5));
        }

        Assert.That(_node.TakeCommits(), Has.Count.EqualTo(Writes).And.All.LessThan(_node.Last));
        _node.Wait(CommitNotifier.MaxDelay);
        Assert.That(_node.TakeCommits(), Is.EqualTo(new[] { _node.Last }));
        _node.Wait(TimeSpan.FromSeconds(1));
        Assert.That(_node.TakeCommits(), Is.Empty);

        _node.Propose("alone");
        _node.Commit();
        _node.Wait(CommitNotifier.MinDelay);
        Assert.That(_node.TakeCommits(), Is.EqualTo(new[] { _node.Last - 1, _node.Last }));
    }

    [Test]
    public void AWaiterForAnEntryOfAnyKind_IsNotified()
    {
        _node.Lead();
        _node.Commit();
        _node.Driver.Propose(static (RaftServer server, out EntryId id) => server.AddMember(4, "", out id), "add");
        _node.Commit();
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "add applied" }));
    }

    [Test]
    public void PendingRequests_AreCompleted_WhenALeaderStops()
    {
        _node.Lead();
        _node.Propose("a");
        _node.Driver.Stop();
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "a lost: Unknown" }));
    }

    [Test]
    public void AReadThatCannotWaitForTheNextLeader_IsNotConfirmed()
    {
        _node.SurvivesLeaderChange = false;
        _node.Lead();
        _node.Driver.TryRead("read", needsLeader: true);
        _node.BeOverwritten(_node.Term + 1);
        Assert.That(_node.Outcomes, Is.EqualTo(new[] { "read lost: Unknown" }));
    }

    [Test]
    public void EntriesHeldBackFromASlowStateMachine_AreDelivered_WhenItCatchesUp()
    {
        using LoneDriver node = new(new RaftOptions { MaxUnappliedBytes = 1 });
        node.Follow(2);
        node.Propose("a");
        node.Follow(2, node.Named(1, "a"));
        Assert.That(node.Outcomes, Is.Empty);

        node.Applied = 1;
        node.Driver.OnApplied();
        Assert.That(node.Outcomes, Is.EqualTo(new[] { "a applied" }));
    }

    [Test]
    public void OnlyALeader_ReportsTheCopiesOfAnEntry([Values] bool leads, [Values(2, 3)] int from)
    {
        _node.Follow(2);
        _node.Connection!.Frames.Clear();
        _node.Driver.CountCopies(1);
        byte[] request = _node.Connection.Frames.Single();
        if (leads)
            _node.Lead();

        _node.Driver.Steps.Receive(from, request, new PeerFrameContext());
        Assert.That(_node.Connection.Frames.Count(frame => PeerCodec.Kind(frame) == PeerFrame.SyncedReply),
            Is.EqualTo(leads && from == 2 ? 1 : 0), "there is no link to node 3");
    }

    [Test]
    public void AFollowerWithoutALinkToItsLeader_CountsOnlyItsOwnCopy()
    {
        _node.Driver.Steps.Step(static server => server.Receive(3, new AppendRequest(2, 3, new(1, 1), 0, 0, default)));
        Assert.That(_node.Driver.CountCopies(1), Is.EqualTo((true, 0)));
    }

    [Test]
    public void TheTimeOfTheLeader_IsUnknown_UntilItAnswersARead()
    {
        _node.Follow(2);
        Assert.That(_node.Driver.LeaderTime.Now, Is.Null);

        _node.Receive(queue => PeerCodec.Write(queue, new ReadIndexReply(2, 1, 1), leaderTime: 5000));
        Assert.That(_node.Driver.LeaderTime.Now, Is.EqualTo(5000));
    }

    [Test]
    public void ATruncatedTableOfAppliedProposals_IsRefused([Values(8, 31)] int length) =>
        Assert.Throws<FormatException>(() => new AppliedProposals().Restore(new byte[length]));

    [Test]
    public void AReplyOfAMemberWithoutALink_Counts()
    {
        _node.Lead();
        LoneDriver.Wire wire = new();
        PeerCodec.Write(wire, new AppendReply(9, false, 0, default, 0, 3), 0, PeerStatusFlags.None);
        _node.Driver.Steps.Receive(3, wire.Frames.Single(), new PeerFrameContext());
        Assert.That(_node.Term, Is.EqualTo(9));
    }
}
