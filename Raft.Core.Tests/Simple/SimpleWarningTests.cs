using NUnit.Framework;

namespace Raft.Core.Tests.Simple;

/// <summary>Each reason why a <see cref="SimpleRaftServer"/> waits has a warning, which ends with its cause.</summary>
public sealed class SimpleWarningTests
{
    private const int StepsPerTimeout = 20;

    [Test]
    public void ASilentMember_IsNamed_AlsoInAnIdleCluster([Values(0, 3)] int idleSeconds)
    {
        SimpleCluster cluster =
            new(hasSnapshots: false, options: new() { IdleHeartbeatInterval = TimeSpan.FromSeconds(idleSeconds) });
        cluster.Run(2 * StepsPerTimeout);
        cluster.Stopped.Add(3);
        cluster.Run(4 * StepsPerTimeout);
        Assert.That(cluster.Warnings, Is.Empty);
        cluster.Run(5 * StepsPerTimeout);
        Assert.That(cluster.Warnings.Single(), Does.StartWith("Node 3 does not answer"));
        cluster.Stopped.Clear();
        cluster.Run(StepsPerTimeout / 2);
        Assert.That(cluster.Warnings, Is.Empty);
    }

    [TestCase("23", "2, 3")]
    [TestCase("12", "1, 2")]
    [TestCase("145", "1, 4, 5")]
    public void AMissingMajority_IsNamed_AtEverySurvivor(string stopped, string names)
    {
        SimpleCluster cluster = new(size: (2 * stopped.Length) - 1);
        cluster.Stopped.UnionWith(stopped.Select(id => id - '0'));
        cluster.Run(8 * StepsPerTimeout);
        for (int step = 0; step < 20 * StepsPerTimeout; step++)
        {
            cluster.Run(1);
            Assert.That(cluster.Warnings, Has.Exactly(stopped.Length - 1).Contains($"reconnect node {names}."));
        }

        cluster.Stopped.Clear();
        cluster.Run(3 * StepsPerTimeout);
        Assert.That(cluster.Warnings, Is.Empty);
    }

    [TestCase(1, "cannot be elected")]
    [TestCase(3, "a majority answers. This node has been removed")]
    public void ARemovedNodeThatStillRuns_SaysSo(int id, string warning)
    {
        SimpleCluster cluster = new();
        cluster.Await(done => cluster[1].Raft.RemoveMember(id, done));
        cluster.Run(8 * StepsPerTimeout);
        Assert.That(cluster.Warnings.Single(), Does.Contain(warning));
    }

    [Test]
    public void ALongFirstStep_IsNoMissingMajority()
    {
        ListHost host = new SimpleCluster()[2].Start();
        host.Step();
        host.Step(60_000);
        Assert.That(host.Raft.Status().Warnings, Is.Empty);
    }

    [Test]
    public void ElectionsWithoutEnd_AreNamed_ButHandOversAreNot([Values] bool isPlanned)
    {
        SimpleCluster cluster = new();
        for (int round = 0; round < 12; round++)
        {
            ListHost leader = cluster.Leader;
            if (isPlanned)
                leader.Raft.HandOver(_ => { });
            else
                cluster.Isolate(leader.Id);

            cluster.RunUntil(() => cluster.Leader != leader && cluster.Leader.Raft.LeadingTerm is not null);
            cluster.Heal();
            cluster.Run(10);
        }

        Assert.That(cluster.Warnings, Has.Exactly(isPlanned ? 0 : 3).Contains("keeps losing its leader"));
        cluster.Run(10 * StepsPerTimeout);
        Assert.That(cluster.Warnings, Is.Empty);
    }

    [Test]
    public void AMemberThatAnswersRarely_AndNeverAdvances_IsNamed()
    {
        SimpleCluster cluster = new(hasSnapshots: false);
        cluster.Isolate(3);
        cluster.Await(done => cluster[1].Raft.Propose(new byte[1000], done));
        for (int round = 0; round < 6; round++)
        {
            cluster.Heal();
            cluster.MaxMessageBytes = 1000;
            cluster.Run(6);
            cluster.Isolate(3);
            cluster.Run(2 * StepsPerTimeout);
        }

        Assert.That(cluster[1].Raft.Status().Warnings.Single(), Does.StartWith("Node 3 answers, but its log"));
    }

    /// <summary>Each snapshot is sent at once, and brings the follower up to date.</summary>
    [Test]
    public void SnapshotAfterSnapshot_IsNamed_AlsoIfTheStateIsSmall([Values(1, 12)] int timeoutsBetween)
    {
        SimpleCluster cluster = new();
        for (int round = 0; round < 4; round++)
        {
            cluster.Isolate(3);
            for (int write = 0; write < 6; write++)
            {
                cluster[1].Propose("a");
                cluster.Run(2);
            }

            cluster.Heal();
            cluster.Run(timeoutsBetween * StepsPerTimeout);
            Assert.That(cluster[3].State, Is.EqualTo(cluster.History));
        }

        Assert.That(cluster.Warnings, Has.Exactly(timeoutsBetween == 1 ? 1 : 0).Contains("one snapshot after another"));
        for (int step = 0; step < 11 * StepsPerTimeout; step++)
        {
            cluster[1].Raft.MoveMember(1, $"{step / 10}", _ => { });
            cluster.Run(1);
        }

        Assert.That(cluster.Warnings, Is.Empty);
    }

    [TestCase(150, null, 30)]
    [TestCase(5000, null, 200)]
    [TestCase(150, 140, 140)]
    [TestCase(200, 200, 200)]
    public void TheHeartbeat_FollowsAShortTimeout_AndOneThatCannotWorkIsNamed(int timeout, int? set, int expected)
    {
        RaftOptions options = set is null ? new() : new() { HeartbeatInterval = TimeSpan.FromMilliseconds(set.Value) };
        options = options with { ElectionTimeout = TimeSpan.FromMilliseconds(timeout) };
        Assert.That(options.HeartbeatInterval.TotalMilliseconds, Is.EqualTo(expected));
        Assert.That(new ListHost(1, new Random(1), options).Found().Raft.Status().Warnings,
            Has.Exactly(expected < timeout ? 0 : 1).StartsWith("HeartbeatInterval is not shorter"));
    }
}
