using NUnit.Framework;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary>A <see cref="SimpleRaftServer"/> refuses what would stop its cluster, and says how to go on.</summary>
public sealed class SimpleRefusalTests
{
    private static IEnumerable<object[]> Removals =>
        from size in Enumerable.Range(2, 4)
        from dead in Enumerable.Range(0, (size + 1) / 2)
        from id in new[] { 1, 2, size }.Distinct()
        select new object[] { size, dead, id };

    /// <summary>The last nodes are dead, since just now or for three seconds.</summary>
    [TestCaseSource(nameof(Removals))]
    public void ARemoval_IsRefused_ExactlyIfTheRestHasNoMajority(int size, int dead, int id)
    {
        foreach (int stepsSinceDeath in (int[])[0, 60])
        {
            SimpleCluster cluster = new(hasSnapshots: false, size: size);
            cluster.Stopped.UnionWith(Enumerable.Range(size - dead + 1, dead));
            cluster.Run(stepsSinceDeath);
            int remaining = Enumerable.Range(1, size - dead).Count(running => running != id);
            bool isSafe = 2 * remaining > size - 1;
            Assert.That(Remove(cluster, id), Is.EqualTo(isSafe ? Succeeded : Rejected));
            Assert.That(cluster[1].Raft.OutcomeReason, isSafe ? Is.Null : Does.Contain($"{size} would not answer"));
            AssertWrites(cluster);
        }
    }

    [TestCase(1, Succeeded)]
    [TestCase(0, Rejected)]
    public void ARemoval_IsJudged_InTheFirstStepOfALeader(int id, RequestOutcome expected)
    {
        SimpleCluster cluster = new();
        cluster.Stopped.Add(1);
        cluster.RunUntil(() => cluster.Leader.Raft.Leader == cluster.Leader.Id);
        Assert.That(Remove(cluster, id == 0 ? 5 - cluster.Leader.Id : id), Is.EqualTo(expected));
        AssertWrites(cluster);
    }

    [Test]
    public void RemovalsInOneBatch_AreJudgedOneAfterAnother()
    {
        SimpleCluster cluster = new(size: 5);
        cluster.Stopped.Add(5);
        List<RequestOutcome> outcomes = [];
        foreach (int id in (int[])[2, 3, 4])
            cluster[1].Raft.RemoveMember(id, outcomes.Add);

        cluster.RunUntil(() => outcomes.Count == 3);
        Assert.That(outcomes, Is.EquivalentTo(new[] { Succeeded, Succeeded, Rejected }));
        AssertWrites(cluster);
    }

    [Test]
    public void ARemovalThatHasWaited_NeedsNewAnswers()
    {
        SimpleCluster cluster = new(hasSnapshots: false) { MaxMessageBytes = 1000 };
        cluster[1].Raft.MoveMember(1, new string('a', 1000), _ => { });
        List<RequestOutcome> removal = cluster[1].Request(done => cluster[1].Raft.RemoveMember(2, done));
        cluster.Run(10);
        cluster.Stopped.Add(3);
        cluster.Run(4);
        cluster.Heal();
        cluster.RunUntil(() => removal.Count > 0);
        Assert.That(removal.Single(), Is.EqualTo(Rejected));
    }

    [TestCase("wiped", "3 would not answer")]
    [TestCase("stalled", "3 would not acknowledge")]
    [TestCase("lagging", null)]
    public void AVoterThatAnswers_Counts_OnlyIfItCanAcknowledge(string condition, string? reason)
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster.Isolate(3);
        cluster.Await(done => cluster[1].Raft.Propose(new byte[1000], done));
        cluster.Run(60);
        cluster.Heal();
        if (condition == "stalled")
            cluster.MaxMessageBytes = 1000;
        if (condition == "wiped")
            cluster[3].Stored.Clear();

        cluster[3].Start().Step();
        Assert.That(Remove(cluster, 2), Is.EqualTo(reason is null ? Succeeded : Rejected));
        Assert.That(cluster[1].Raft.OutcomeReason, reason is null ? Is.Null : Does.Contain(reason));
        AssertWrites(cluster);
    }

    [Test]
    public void AMemberWithoutAVote_DoesNotCount_AndCanAlwaysBeRemoved()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster.Await(done => cluster[1].Raft.Propose(new byte[1000], done));
        cluster.MaxMessageBytes = 1000;
        cluster.Stopped.Add(3);
        Assert.That(cluster.Await(done => cluster[1].Raft.AddMember(cluster.AddHost().Id, done)), Is.EqualTo(Unknown));
        Assert.That(cluster[1].Raft.OutcomeReason, Does.StartWith("Node 4 has not caught up"));
        Assert.That((Remove(cluster, 2), Remove(cluster, 4)), Is.EqualTo((Rejected, Succeeded)));
    }

    [Test]
    public void AfterAMistypedAddress_TheReasonsLeadToTheCure()
    {
        SimpleCluster cluster = new();
        SimpleRaftServer leader = cluster[1].Raft;
        cluster.Isolate(cluster.AddHost().Id);
        Assert.That(cluster.Await(done => leader.AddMember(4, "fuor", done)), Is.EqualTo(Unknown));
        Assert.That(leader.OutcomeReason, Does.Contain("'fuor'").And.Contain(nameof(leader.MoveMember)));
        Assert.That(cluster.Await(done => leader.AddMember(4, "four", done)), Is.EqualTo(Rejected));
        Assert.That(leader.OutcomeReason, Does.Contain("'fuor'").And.Contain(nameof(leader.MoveMember)));

        Assert.That(cluster.Await(done => leader.MoveMember(4, "four", done)), Is.EqualTo(Succeeded));
        cluster.Heal();
        Assert.That(cluster.Await(done => leader.AddMember(4, "four", done)), Is.EqualTo(Succeeded));
        Assert.That(leader.OutcomeReason, Is.Null);
    }

    [Test]
    public void EachOutcomeOfABatch_HasItsOwnReason()
    {
        SimpleCluster cluster =
            new(hasSnapshots: false, size: 2, options: new() { MaxEntryBytes = 2, MaxUncommittedBytes = 2 });
        Remove(cluster, 2);
        SimpleRaftServer leader = cluster[1].Raft;
        SimpleRaftServer empty = cluster.AddHost().Raft;
        int outcomes = 0;
        leader.Propose("abc"u8, Expect(leader, nameof(RaftOptions.MaxEntryBytes)));
        leader.Propose("ab"u8, _ => Assert.That(leader.OutcomeReason, Is.Null));
        leader.Propose("cd"u8, Expect(leader, nameof(RaftOptions.MaxUncommittedBytes)));
        leader.Bootstrap(Expect(leader, "already belongs to a cluster"));
        leader.HandOver(Expect(leader, "No other member votes"));
        leader.AddMember(0, Expect(leader, "1 or more"));
        leader.AddMember(2, Expect(leader, "under a new id"));
        leader.MoveMember(9, "nine", Expect(leader, "not a member"));
        leader.RemoveMember(9, Expect(leader, "not a member"));
        leader.RemoveMember(1, Expect(leader, "the last voter"));
        empty.Propose("a"u8, Expect(empty, "not the leader"));
        empty.Read(Expect(empty, "No leader"));
        empty.RecoverAlone(Expect(empty, "no data"));
        cluster.Run(5);
        Assert.That(outcomes, Is.EqualTo(12));

        Action<RequestOutcome> Expect(SimpleRaftServer server, string reason) => _ =>
        {
            Assert.That(server.OutcomeReason, Does.Contain(reason));
            outcomes++;
        };
    }

    private static RequestOutcome Remove(SimpleCluster cluster, int id) =>
        cluster.Await(done => cluster.Leader.Raft.RemoveMember(id, done));

    private static void AssertWrites(SimpleCluster cluster)
    {
        cluster.Run(30);
        Assert.That(cluster.Await(done => cluster.Leader.Raft.Propose("w"u8, done)), Is.EqualTo(Succeeded));
    }
}
