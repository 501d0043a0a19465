using NUnit.Framework;
using static Raft.Core.RequestOutcome;

namespace Raft.Core.Tests.Simple;

/// <summary><see cref="SimpleRaftServer.RecoverAlone"/> after a lost majority, on a copy, and by mistake.</summary>
public sealed class SimpleRecoveryTests
{
    [Test]
    public void ASurvivor_FoundsANewCluster_ThatRefusesTheOldNodes(
        [Values(1, 2)] int id, [Values] bool isRestarted, [Values] bool hasSnapshots)
    {
        SimpleCluster cluster = Start(hasSnapshots);
        ListHost survivor = cluster[id];
        cluster.LoseAllBut(survivor);
        if (isRestarted)
            survivor.Start();

        (RequestOutcome, string, bool)? seen = null;
        survivor.Raft.RecoverAlone(outcome =>
            seen = (outcome, string.Join(',', survivor.State), survivor.Raft.LeadingTerm > 1_000_000));
        Assert.That(cluster.RunUntil(() => seen is not null), Is.InRange(60, 62), "three election timeouts");
        Assert.That(seen, Is.EqualTo((Succeeded, "a,b", true)));

        // The two old nodes are a majority of the old cluster, and elect a leader that addresses the survivor.
        cluster.Stopped.Clear();
        survivor.Start();
        cluster.Run(100);
        Assert.That(survivor.Raft.Status().Warnings.Single(), Does.Contain("another cluster"));
        Assert.That(cluster.Await(done => survivor.Raft.AddMember(3, done)), Is.EqualTo(Rejected));
        Assert.That(cluster.Await(done => survivor.Raft.AddMember(cluster.AddHost().Id, done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => survivor.Raft.Propose("c"u8, done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(cluster[4].Raft.Read), Is.EqualTo(Succeeded));
        Assert.That(string.Join(',', cluster[4].State), Is.EqualTo("a,b,c"));
        Assert.That(string.Join(',', cluster[3].State), Is.EqualTo("a,b"));
    }

    [Test]
    public void ACopy_BecomesAnotherCluster_EachTimeItIsRestored()
    {
        ListHost original = new ListHost(1, new Random(1)).Found("a");
        ListHost[] copies = [Restore(seed: 2, minTerm: 0), Restore(seed: 3, minTerm: 1L << 41)];
        Assert.That(copies.Append(original).Select(host => host.Raft.Stored.ClusterId), Is.Unique);
        Assert.That(copies.Select(host => host.State.Single()), Is.All.EqualTo("a"));
        Assert.That(copies[1].Raft.LeadingTerm, Is.GreaterThan(1L << 41));

        ListHost Restore(int seed, long minTerm)
        {
            ListHost host = new(1, new Random(seed));
            host.Stored.AddRange(original.Stored);
            List<RequestOutcome> recovered = host.Request(done => host.Start().Raft.RecoverAlone(done, minTerm));
            for (int step = 0; step <= 60; step++)
                host.Step();

            Assert.That(recovered.Single(), Is.EqualTo(Succeeded));
            return host;
        }
    }

    [Test]
    public void ASwitchThatWasLeftOn_IsHarmless(
        [Values("1", "2", "12", "123")] string ids, [Values] bool isRestarted, [Values] bool isThirdDown)
    {
        SimpleCluster cluster = Start();
        long clusterId = cluster[1].Raft.Stored.ClusterId;
        if (isThirdDown)
            cluster.Stopped.Add(3);

        List<List<RequestOutcome>> recoveries = [];
        foreach (ListHost host in ids.Select(id => cluster[id - '0']).Where(host => !cluster.Stopped.Contains(host.Id)))
            recoveries.Add(host.Request(done => (isRestarted ? host.Start() : host).Raft.RecoverAlone(done)));

        cluster.Run(100);
        Assert.That(recoveries.Select(outcomes => outcomes.Single()), Is.All.EqualTo(Rejected));
        Assert.That(cluster.Hosts.Select(host => host.Raft.Stored.ClusterId), Is.All.EqualTo(clusterId));
        Assert.That(cluster.Await(done => cluster.Leader.Raft.Propose("c"u8, done)), Is.EqualTo(Succeeded));
    }

    [Test]
    public void ASwitchThatWasLeftOn_IsHarmless_AlsoIfOnlyAnUnknownMemberAsksForItsVote()
    {
        SimpleCluster cluster = Start();
        cluster.Stopped.Add(3);
        cluster.AddHost();
        Assert.That(cluster.Await(done => cluster[1].Raft.AddMember(4, done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => cluster[1].Raft.RemoveMember(1, done)), Is.EqualTo(Succeeded));
        cluster.Stopped.UnionWith([1, 2]);
        cluster.Run(50);

        // Nodes 3 and 4 are a majority of 2, 3 and 4, but node 3 still believes in 1, 2 and 3.
        cluster.Stopped.Remove(3);
        Assert.That(cluster.Await(done => cluster[3].Start().Raft.RecoverAlone(done)), Is.EqualTo(Rejected));
        Assert.That(cluster[3].Raft.OutcomeReason, Does.StartWith("Node 4 has joined"));
        cluster.RunUntil(() => cluster[4].Raft.LeadingTerm is not null);
    }

    [Test]
    public void ACopyThatHasHeardOfItsLostEntries_StillCampaignsAfterItsRecovery()
    {
        SimpleCluster cluster = Start(hasSnapshots: false);
        ListHost host = cluster[3];
        byte[] copy = [.. host.Stored];
        cluster[1].Propose("c");
        cluster.Run(10);
        host.Stored.Clear();
        host.Stored.AddRange(copy);
        host.Start().Step(); // persists, so that the check of the stored bytes opens them again
        cluster.RunUntil(() => host.Raft.Status().HasForgotten);
        cluster.LoseAllBut(host);
        Assert.That(cluster.Await(done => host.Raft.RecoverAlone(done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => host.Raft.AddMember(cluster.AddHost().Id, done)), Is.EqualTo(Succeeded));

        // The recovered node steps down with the longer log, so only it can be elected.
        cluster.Isolate(4);
        Assert.That(cluster.Await(done => host.Raft.Propose("d"u8, done)), Is.EqualTo(Unknown));
        cluster.Heal();
        cluster.RunUntil(() => host.Raft.LeadingTerm is not null);
    }

    [Test]
    public void TermsFromAClock_Rise_AlsoIfAnOlderCopyIsRestoredAfterRecoveries()
    {
        ListHost host = new ListHost(1, new Random(1)).Found("a");
        byte[] copy = [.. host.Stored];
        long microseconds = 1_800_000_000_000_000;
        List<long> terms = [Recover(), Recover(), Recover()];
        host.Stored.Clear();
        host.Stored.AddRange(copy);
        terms.Add(Recover());
        Assert.That(terms, Is.Ordered.And.Unique);

        long Recover()
        {
            host.Start().Raft.RecoverAlone(_ => { }, microseconds);
            for (int step = 0; step <= 60; step++, microseconds += 50_000)
                host.Step();

            return host.Raft.LeadingTerm!.Value;
        }
    }

    [Test]
    public void APause_DoesNotCountAsListening()
    {
        SimpleCluster cluster = Start();
        List<RequestOutcome> recovery = cluster[2].Request(done => cluster[2].Start().Raft.RecoverAlone(done));
        cluster[2].Step();
        cluster[2].Step(10_000);
        cluster.Run(20);
        Assert.That(recovery.Single(), Is.EqualTo(Rejected));
    }

    [Test]
    public void ALeaderThatIsOnlyHeard_PreventsARecovery()
    {
        SimpleCluster cluster = Start();
        cluster.CutLinks.UnionWith([(2, 1), (2, 3)]);
        Assert.That(cluster.Await(done => cluster[2].Raft.RecoverAlone(done)), Is.EqualTo(Rejected));
        Assert.That(cluster[2].Raft.OutcomeReason, Does.StartWith("Node 1 leads"));
    }

    [Test]
    public void AListeningNode_NeitherVotesNorCampaigns()
    {
        SimpleCluster cluster = Start();
        cluster.Stopped.Add(1);
        cluster[2].Start().Raft.RecoverAlone(_ => { });
        cluster.Hosts.ForEach(host => host.Raft.PeerDisconnected(1));
        long term = cluster[2].Raft.Status().Term;
        cluster.Run(9);
        Assert.That(cluster.Hosts.Select(host => host.Raft.Status().Term), Is.All.EqualTo(term));

        ListHost alone = new ListHost(1, new Random(1)).Found().Start();
        alone.Raft.RecoverAlone(_ => { });
        alone.Step();
        alone.Step(2900);
        Assert.That(alone.Raft.Leader, Is.Zero);
    }

    [Test]
    public void MembersThatHaveLostTheirStorage_PreventNoRecovery()
    {
        SimpleCluster cluster = Start();
        cluster.LoseAllBut(cluster[1]);
        cluster.Stopped.Clear();
        foreach (ListHost host in cluster.Hosts[1..])
        {
            host.Stored.Clear();
            host.Start();
        }

        Assert.That(cluster.Await(done => cluster[2].Raft.RecoverAlone(done)), Is.EqualTo(Rejected), "it has no data");
        Assert.That(cluster.Await(done => cluster[1].Raft.RecoverAlone(done)), Is.EqualTo(Succeeded));
    }

    [Test]
    public void OfTwoSurvivors_OnlyTheFirstIsRecovered()
    {
        SimpleCluster cluster = Start();
        cluster.AddMember(cluster[1]);
        cluster.AddMember(cluster[1]);
        cluster.Run(40);
        cluster.LoseAllBut(cluster[4]);
        cluster.Stopped.Remove(5);
        Assert.That(cluster.Await(done => cluster[4].Raft.RecoverAlone(done)), Is.EqualTo(Succeeded));
        Assert.That(cluster.Await(done => cluster[5].Raft.RecoverAlone(done)), Is.EqualTo(Rejected));
        Assert.That(cluster[5].Raft.OutcomeReason, Does.StartWith("Node 4 has been recovered"));
    }

    [Test]
    public void AnInterruptedRecovery_CanBeRepeated([Values(0, 40, 100)] int storedBytes)
    {
        SimpleCluster cluster = Start(hasSnapshots: false);
        cluster.LoseAllBut(cluster[2]);
        cluster[2].Raft.RecoverAlone(_ => Assert.Fail("The node has crashed."));
        cluster.Run(50);
        cluster[2].CrashAt = storedBytes;
        cluster.RunUntil(() => cluster[2].CrashAt is null);
        Assert.That(cluster.Await(done => cluster[2].Raft.RecoverAlone(done)), Is.EqualTo(Succeeded));
        Assert.That(string.Join(',', cluster[2].State), Is.EqualTo("a,b"));
    }

    private static SimpleCluster Start(bool hasSnapshots = true)
    {
        SimpleCluster cluster = new(hasSnapshots: hasSnapshots);
        cluster[1].Propose("a");
        cluster[1].Propose("b");
        cluster.Run(10);
        return cluster;
    }
}
