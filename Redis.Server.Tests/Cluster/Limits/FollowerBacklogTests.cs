using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>The writes that a follower has yet to apply wait on its disk, and not in its memory.</summary>
public sealed class FollowerBacklogTests
{
    private const int CacheBytes = 50_000;

    private static readonly ClusterSettings Settings = new()
    {
        Options = $"--raft.log-max-cache-size {CacheBytes}",
        QueueBytes = 50_000,
    };

    public enum History
    {
        StayedUp,
        Restarted,
        ReceivedSnapshot,
    }

    [Test]
    public void AFollowerWithASlowStateMachine_KeepsItsCacheWithinTheLimit([Values] History history)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        SimulatedNode leader = cluster[1], follower = cluster[3];
        Append(leader, count: 5);
        if (history != History.StayedUp)
        {
            follower.Crash();
            Append(leader, count: 5);
            if (history == History.ReceivedSnapshot)
                leader.Compact();

            follower.Start();
        }

        if (history == History.ReceivedSnapshot)
            cluster.RunUntil(() => follower.ReceivedSnapshots == 1 && !follower.IsInstallingSnapshot);

        cluster.RunUntil(() => follower.IsLoaded);
        follower.StallApply();
        Append(leader, count: 50);
        cluster.RunFor(500);

        Assert.That(follower.LastIndex - follower.AppliedIndex, Is.AtLeast(50));
        Assert.That(follower.Server.Host.Consensus.Read(static (_, log) => log.CacheBytes, -1L),
            Is.InRange(1, CacheBytes));

        follower.StallApply(false);
        cluster.RunUntil(() => follower.AppliedIndex == leader.LastIndex);
        Assert.That(follower.Digest, Is.EqualTo(leader.Digest));
    }

    [Test]
    public void NodesThatKeepUp_ReadNoEntryBack_EvenIfItExceedsTheCache()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { QueueBytes = null });

        Append(cluster[1], count: 3, bytes: 300_000);
        cluster.RunUntil(() => cluster[3].AppliedIndex == cluster[1].LastIndex);

        Assert.That(cluster[1].LongestForegroundRead, Is.LessThan(300_000));
        Assert.That(cluster[3].LongestForegroundRead, Is.LessThan(300_000));
    }

    [Test]
    public void AFollowerWithASlowDisk_EvictsNothingThatItHasYetToWrite()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        SimulatedNode leader = cluster[1], follower = cluster[3];
        follower.SyncDelay = TimeSpan.FromMilliseconds(800);
        follower.WithholdEntries();

        // After this time, the follower knows that its entries are committed, but has not begun to write them.
        Append(leader, count: 8, bytes: 100_000);
        cluster.RunFor(300);
        follower.WithholdEntries(false);

        cluster.RunUntil(() => follower.AppliedIndex == leader.LastIndex);
        Assert.That(follower.Digest, Is.EqualTo(leader.Digest));
        Assert.That((follower.ReceivedSnapshots, follower.Warnings.Count(IsAboutDamage)), Is.EqualTo((0, 0)));
    }

    [Test]
    public void DamageInTheBacklog_IsRepairedByASnapshot([Values(10_000, 300_000)] int bytes, [Values] bool isElected)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        SimulatedNode follower = cluster[3];
        follower.WithholdEntries();
        Append(cluster[1], count: 12, bytes);
        cluster.RunFor(200);
        follower.Damage.FlipEntry(follower.LastIndex - 9);
        if (isElected)
            Assert.That(cluster[1].Call("RAFT.TRANSFER_LEADER 3"), Is.EqualTo("OK"));

        follower.WithholdEntries(false);

        cluster.RunUntil(() => follower.ReceivedSnapshots == 1 && !follower.Damage.IsPresent);
        Assert.That(follower.Call("STRLEN key"), Is.EqualTo($"{(12 * bytes) + 14}"));
        Assert.That(follower.Warnings, Has.One.Contains("is damaged and not yet applied"));
    }

    [Test]
    public void AnElectedFollower_DoesNotReadItsBacklog_ButCountsIt()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        SimulatedNode follower = cluster[3];
        follower.WithholdEntries();
        Append(cluster[1], count: 4, bytes: 300_000);
        cluster.RunFor(200);

        Assert.That(cluster[1].Call("RAFT.TRANSFER_LEADER 3"), Is.EqualTo("OK"));
        cluster.RunUntil(() => follower.IsLeader);
        Assert.That(WaitingBytesOf(follower), Is.InRange(1_200_000, 1_210_000));

        follower.WithholdEntries(false);
        cluster.Converge();
        Assert.That(follower.LongestForegroundRead, Is.LessThan(300_000));
        Assert.That(WaitingBytesOf(follower), Is.Zero);
    }

    [Test]
    public void AScriptWhoseAnswerLiesFarAhead_LeavesTheBacklogOnDisk([Values] bool isDamaged)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { QueueBytes = null });
        SimulatedNode leader = cluster[1], follower = cluster[3];
        using SimulatedClient caller = leader.Connect();
        follower.WithholdEntries();
        leader.StallApply();
        caller.Send("EVAL \"redis.call('incr', 'n') redis.call('info', 'keyspace') return 1\" 0");
        cluster.RunFor(50);
        long script = leader.LastIndex;
        SimulatedClient[] writers = [.. Enumerable.Range(0, 30).Select(_ => leader.Connect())];
        Array.ForEach(writers, writer => writer.Send($"APPEND key {new string('v', 100_000)}"));
        cluster.RunFor(200);
        leader.StallApply(false);
        Assert.That(caller.Read(), Is.EqualTo("1"));
        cluster.RunFor(200);
        if (isDamaged)
            follower.Damage.FlipEntry(script + 20);

        long deliveredAhead = 0;
        cluster.Stepped += _ => deliveredAhead = Math.Max(
            deliveredAhead, follower.Server.Host.Consensus.Replica.Driver.Delivered - follower.AppliedIndex);
        follower.Server.Host.Consensus.Step(
            static server => server.Options = server.Options with { MaxUnappliedBytes = 50_000 });
        cluster.RunUntil(() => follower.AppliedIndex == leader.LastIndex);

        Assert.That(deliveredAhead, Is.InRange(1, 15), "a batch of delivered entries has a megabyte at most");
        Assert.That((follower.Digest, follower.ReceivedSnapshots), Is.EqualTo((leader.Digest, isDamaged ? 1 : 0)));
        Array.ForEach(writers, writer => writer.Dispose());
    }

    private static bool IsAboutDamage(string warning) => warning.Contains("damaged", StringComparison.Ordinal);

    private static long WaitingBytesOf(SimulatedNode node) =>
        node.Server.Host.Consensus.Read(static (server, _) => server.WaitingBytes, -1L);

    private static void Append(SimulatedNode node, int count, int bytes = 10_000)
    {
        for (int i = 0; i < count; i++)
            Assert.That(node.Call($"APPEND key {i}{new string('v', bytes)}"), Does.Match("[0-9]+$"));
    }
}
