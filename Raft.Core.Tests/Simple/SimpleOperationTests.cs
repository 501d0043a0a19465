using NUnit.Framework;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>Planned stops, leadership, members and warnings of a <see cref="SimpleRaftServer"/>.</summary>
public sealed class SimpleOperationTests
{
    private const int StepsPerTimeout = 20;

    [Test]
    public void AHandOver_CostsNoTimeout_AndNoProposal([Values(0, 2, 3)] int justStopped)
    {
        SimpleCluster cluster = new();
        cluster.Stopped.Add(justStopped);
        long? term = cluster[1].Raft.LeadingTerm;
        List<RequestOutcome> write = cluster[1].Propose("a");
        List<RequestOutcome>[] calls =
            [cluster[1].Request(cluster[1].Raft.HandOver), cluster[1].Request(cluster[1].Raft.HandOver)];
        Assert.That(cluster[1].Raft.LeadingTerm, Is.Null);
        Assert.That(cluster.RunUntil(() => calls[0].Count > 0), Is.LessThan(StepsPerTimeout / 2));
        Assert.That(calls.Append(write).Select(outcomes => outcomes.Single()), Is.All.EqualTo(Succeeded));
        cluster.Run(4);
        Assert.That(cluster[cluster[1].Raft.Leader].Raft.LeadingTerm, Is.EqualTo(term + 1));
    }

    [Test]
    public void AHandOver_PrefersAVoterThatHasCaughtUp()
    {
        SimpleCluster cluster = new();
        cluster.Isolate(2);
        cluster[1].Propose(new string('a', 20_000));
        cluster.Run(5);
        cluster[1].Propose(new string('b', 30_000));
        cluster.Run(5);
        cluster.Heal();
        Assert.That(cluster.Await(cluster[1].Raft.HandOver), Is.EqualTo(Succeeded));
        Assert.That(cluster[1].Raft.Leader, Is.EqualTo(3));
    }

    [Test]
    public void AHandOver_Ends_WhenNoNodeCanTakeOver()
    {
        ListHost alone = new ListHost(1, new Random(1)).Found();
        List<RequestOutcome> call = alone.Request(alone.Raft.HandOver);
        alone.Step();
        Assert.That((call.Single(), alone.Raft.LeadingTerm), Is.EqualTo((Rejected, 2)));

        SimpleCluster cluster = new(hasSnapshots: false) { MaxMessageBytes = 500 };
        Assert.That(cluster.Await(cluster[2].Raft.HandOver), Is.EqualTo(NotLeader));
        cluster[1].Propose(new string('a', 500));
        Assert.That(cluster.Await(cluster[1].Raft.HandOver), Is.EqualTo(Unknown));
        Assert.That(cluster[1].Raft.LeadingTerm, Is.Not.Null);
        cluster.Isolate(1);
        Assert.That(cluster.Await(cluster[1].Raft.HandOver), Is.AnyOf(TryAgain, Unknown));
    }

    /// <summary>The nodes in <paramref name="stopped"/> have just failed, so they still look healthy.</summary>
    [Test]
    public void AHandOver_CostsLessThanAKill_IfTheLeaderCannotReceive(
        [Values("", "2", "5")] string stopped, [Values] bool isWriting, [Values(0, 1, 2, 3)] int deafAfterSteps)
    {
        SimpleCluster cluster = new(hasSnapshots: false, size: 5);
        cluster.Stopped.UnionWith(stopped.Select(id => id - '0'));
        if (isWriting)
            cluster[1].Propose("a");

        List<RequestOutcome> call = cluster[1].Request(cluster[1].Raft.HandOver);
        cluster.Run(deafAfterSteps);
        cluster.Deafen(1);
        int steps = cluster.RunUntil(() => cluster.Hosts.Any(host => host.Raft.LeadingTerm > 2));
        Assert.That(deafAfterSteps + steps, Is.LessThan(StepsPerTimeout));
        Assert.That(cluster.RunUntil(() => call.Count > 0), Is.LessThan(2 * StepsPerTimeout));
    }

    [Test]
    public void AHandOver_WaitsForNoAnswer_IfAllConnectionsHaveClosed()
    {
        SimpleCluster cluster = new();
        cluster.Deafen(1);
        cluster[1].Propose("a");
        cluster[1].Raft.PeerDisconnected(2);
        cluster[1].Raft.PeerDisconnected(3);
        cluster.Hosts.ForEach(host => host.Raft.PeerDisconnected(1));
        cluster[1].Raft.HandOver(_ => { });
        Assert.That(cluster.RunUntil(() => cluster.Leader.Id != 1), Is.AtMost(4));
    }

    [Test]
    public void AHandOver_ChoosesAgain_IfTheSuccessorFailsAfterItsAnswer()
    {
        SimpleCluster cluster = new(size: 5);
        List<RequestOutcome> call = cluster[1].Request(cluster[1].Raft.HandOver);
        cluster.Run(2);
        cluster.Stopped.Add(2);
        Assert.That(cluster.RunUntil(() => call.Count > 0), Is.LessThan(StepsPerTimeout));
        Assert.That(call.Single(), Is.EqualTo(Succeeded));
    }

    [Test]
    public void AHandOver_LeavesNoOutcomeUnknown_IfTheVotersAreSlow()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        List<RequestOutcome> write = cluster[1].Propose("a");
        List<RequestOutcome> call = cluster[1].Request(cluster[1].Raft.HandOver);
        List<RequestOutcome> late = cluster[1].Propose("b");
        cluster.BytesPerStep = 0;
        cluster.Run(3);
        cluster.Heal();
        cluster.Run(StepsPerTimeout / 2);
        Assert.That((write.Single(), call.Single(), late.Single()), Is.EqualTo((Succeeded, Succeeded, TryAgain)));
    }

    [Test]
    public void AClosedConnection_CausesAnElectionAtOnce_ButOnlyIfTheLeaderIsGone()
    {
        SimpleCluster cluster = new();
        long? term = cluster[1].Raft.LeadingTerm;
        foreach (int id in (int[])[1, 2, 3, 99])
            cluster[2].Raft.PeerDisconnected(id);

        cluster[1].Raft.PeerDisconnected(2);
        cluster.Run(2 * StepsPerTimeout);
        Assert.That(cluster[1].Raft.LeadingTerm, Is.EqualTo(term));

        cluster.Stopped.Add(1);
        cluster.Hosts.ForEach(host => host.Raft.PeerDisconnected(1));
        Assert.That(cluster.RunUntil(() => cluster.Leader.Raft.LeadingTerm > term), Is.LessThan(StepsPerTimeout / 2));
        Assert.Throws<ArgumentOutOfRangeException>(() => cluster[2].Raft.PeerDisconnected(0));
    }

    [Test]
    public void TheLeadingTerm_AppearsOnlyOnceTheStateIsCurrent()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster.Await(done => cluster[1].Raft.Propose("a"u8, done));
        cluster.Hosts.ForEach(host => host.Start());
        cluster.RunUntil(() => cluster.Leader.Raft.Leader == cluster.Leader.Id);
        ListHost leader = cluster.Leader;
        Assert.That((leader.Raft.LeadingTerm, leader.State.Count), Is.EqualTo(((long?)null, 0)));
        cluster.RunUntil(() => leader.Raft.LeadingTerm is not null);
        Assert.That((leader.Raft.LeadingTerm, leader.State.Count), Is.EqualTo((leader.Raft.Status().Term, 1)));
        cluster.Isolate(leader.Id);
        Assert.That(cluster.RunUntil(() => leader.Raft.LeadingTerm is null), Is.LessThan(StepsPerTimeout + 3));
    }

    [Test]
    public void AFounder_LeadsInItsCallback_AndHasItsAddress()
    {
        ListHost host = new ListHost(1, new Random(1)).Start();
        long? term = null;
        host.Raft.Bootstrap("one", _ => term = host.Raft.LeadingTerm);
        host.Step();
        Assert.That((term, host.Start().Raft.AddressOf(1)), Is.EqualTo((2, "one")));
    }

    [Test]
    public void Addresses_ReachAllMembers_AndSurviveRestarts([Values] bool hasSnapshots)
    {
        SimpleCluster cluster = new(hasSnapshots: hasSnapshots);
        SimpleRaftServer leader = cluster[1].Raft;
        Assert.That(cluster.Await(done => leader.MoveMember(1, "one", done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => leader.AddMember(2, "two", done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => leader.AddMember(2, done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => leader.AddMember(2, "mistyped", done)), Is.EqualTo(Rejected));
        Assert.That(cluster.Await(done => leader.MoveMember(9, "nine", done)), Is.EqualTo(Rejected));
        Assert.That(cluster.Await(done => cluster[2].Raft.MoveMember(2, "", done)), Is.EqualTo(NotLeader));
        cluster.AddHost();
        Assert.That(cluster.Await(done => leader.AddMember(4, "old", done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => leader.MoveMember(4, "four", done)), Is.EqualTo(Succeeded));
        cluster.Run(10);
        foreach (ListHost host in cluster.Hosts)
        {
            Assert.That(Enumerable.Range(1, 5).Select(host.Start().Raft.AddressOf),
                Is.EqualTo(new[] { "one", "two", null, "four", null }));
        }
    }

    [Test]
    public void AChangeOfMembers_SucceedsOnlyOnceItIsCommitted()
    {
        SimpleCluster cluster = new();
        List<RequestOutcome> removal = cluster[1].Request(done => cluster[1].Raft.RemoveMember(3, done));
        cluster.RunUntil(() => cluster[1].Raft.Status().Configuration.Find(3) is null);
        cluster.Isolate(1);
        cluster.Run(2 * StepsPerTimeout);
        Assert.That(removal.Single(), Is.EqualTo(Unknown));
    }

    [TestCase("healthy", Succeeded)]
    [TestCase("restarted", Succeeded)]
    [TestCase("stopped", Unknown)]
    [TestCase("stalled", Unknown)]
    [TestCase("wiped", Rejected)]
    public void AddingAVoterAgain_SucceedsOnlyIfItHasCaughtUp(string condition, RequestOutcome expected)
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        if (condition == "stalled")
            cluster.Isolate(3);

        cluster.Await(done => cluster[1].Raft.Propose(new byte[1000], done));
        cluster.Run(5);
        cluster.Heal();
        cluster.MaxMessageBytes = 1000;
        if (condition == "stopped")
            cluster.Stopped.Add(3);
        if (condition == "wiped")
            cluster[3].Stored.Clear();
        if (condition is "wiped" or "restarted")
            cluster[3].Start();

        Assert.That(cluster.Await(done => cluster[1].Raft.AddMember(3, done)), Is.EqualTo(expected));
    }

    [TestCase(false, nameof(RaftOptions.MaxAppendBytes))]
    [TestCase(true, nameof(RaftOptions.MaxSnapshotChunkBytes))]
    public void APeerThatAnswersButDoesNotAdvance_IsNamed_WithTheOption(bool hasSnapshots, string option)
    {
        SimpleCluster cluster = new(hasSnapshots: hasSnapshots);
        cluster.Isolate(3);
        cluster[1].Propose(new string('a', 1000));
        cluster.Run(10 * StepsPerTimeout);
        Assert.That(cluster[1].Raft.Status().Warnings, Has.One.StartsWith("Node 3 does not answer"));

        // A request for the snapshot's offset fits, and one with a chunk does not.
        cluster.Heal();
        cluster.MaxMessageBytes = 175;
        cluster.Run(4 * StepsPerTimeout);
        Assert.That(cluster[1].Raft.Status().Warnings, Is.Empty);
        cluster.Run(2 * StepsPerTimeout);
        Assert.That(cluster[1].Raft.Status().Warnings.Single(), Does.StartWith("Node 3 answers").And.Contain(option));

        cluster.Heal();
        cluster.Run(StepsPerTimeout);
        Assert.That((cluster[1].Raft.Status().Warnings.Count, cluster[3].State.Count), Is.EqualTo((0, 1)));
    }

    [Test]
    public void TheLagTime_IsTrueOrUnknown_AlsoAfterAChangeOfLeader()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster.Run(10 * StepsPerTimeout);
        cluster[2].Start(); // its clock is now behind the timestamps
        cluster.Stopped.Add(3);
        cluster[1].Propose("a");
        cluster.Run(5);
        cluster.Await(cluster[1].Raft.HandOver);
        cluster.Run(5);
        Assert.That(LagTimeOfThird(), Is.Null);

        cluster.Stopped.Clear();
        cluster.Run(10);
        Assert.That(LagTimeOfThird(), Is.EqualTo(TimeSpan.Zero));
        cluster.Stopped.Add(3);
        cluster.Run(3 * StepsPerTimeout);
        cluster[2].Propose("b");
        Assert.That(LagTimeOfThird()?.TotalSeconds, Is.InRange(3, 4));

        TimeSpan? LagTimeOfThird() => cluster[2].Raft.Status().Peers.Single(peer => peer.Id == 3).LagTime;
    }
}
