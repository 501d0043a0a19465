using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>No request causes an election on slow links or disks, and small ones starve no large one.</summary>
public sealed class LargeRequestTests
{
    private const int Election = 200;

    private static readonly ClusterSettings Settings = new()
    {
        ElectionTimeout = TimeSpan.FromMilliseconds(Election),
        Options = "--raft.proxy-response-timeout 60000",
    };

    /// <summary>The sizes lie below and above those from which appends and proposals use a second connection.</summary>
    [Test]
    [LongInGate(DefaultCases = 2)]
    public void OnSlowLinks_AWriteCausesNoElection([Values(100_000, 1_200_000)] int bytes, [Values(1, 2)] int node) =>
        Check(new Load(node, bytes, Count: 1, LinkRate: bytes / 2));

    [Test]
    public void OnSlowLinks_PipelinesAtBothFollowersCauseNoElection() =>
        Check(new Load(Node: 0, Bytes: 2000, Count: 100, LinkRate: 200_000));

    [Test]
    public void OnSlowDisks_AWriteCausesNoElection([Values(1, 3)] int slowDisks) =>
        Check(new Load(Node: 1, Bytes: 500_000, Count: 1, DiskRate: 300_000, SlowDisks: slowDisks));

    [FsCheck.NUnit.Property(MaxTest = 12)]
    [Category("Long")]
    public Property AnyWrites_CauseNoElection() => Prop.ForAll((
        from node in Gen.Choose(0, 3)
        from bits in Gen.Choose(12, 20)
        from bytes in Gen.Choose(1 << bits, 2 << bits)
        from count in Gen.Choose(1, Math.Clamp((2 << 20) / bytes, 1, 20))
        from linkRate in Gen.Elements(0, bytes * count / 3, bytes * count)
        from diskRate in Gen.Elements(0, 300_000, 2_000_000)
        from slowDisks in Gen.Choose(1, 3)
        from nodes in Gen.Elements(3, 5)
        from seed in Gen.Choose(1, 1000)
        select new Load(node, bytes, count, linkRate, diskRate, slowDisks, nodes, seed)).ToArbitrary(), Check);

    [Test]
    public void ALeaderWhoseDiskHangsInALargeWrite_StillStepsDown()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        cluster[1].DiskRate = 1;

        Assert.That(Set(cluster[1], "k", 300_000).Read(), Is.EqualTo("OK"));

        cluster.RunUntil(() => !cluster[1].IsLeader, TimeSpan.FromSeconds(2));
    }

    [Test]
    public void TheLossOfTheConnectionsForLargeFrames_CausesNoElection()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings);
        long term = cluster.Leader.Term;
        for (int round = 0; round < 3; round++)
        {
            Assert.That(Set(cluster[1], "k", 300_000).Read(), Is.EqualTo("OK"));
            cluster.Converge();
            cluster.Network.ResetNewest(1, 2);
            cluster.Network.ResetNewest(1, 3);
            cluster.RunFor(Election);
        }

        Assert.That(cluster.Nodes.Select(node => node.Term), Is.All.EqualTo(term));
    }

    [Test]
    public void AFollowerThatLacksTheLeadersNewPassword_GetsItBehindALargeEntry()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            Settings with { Options = "--raft.connection-timeout 600 --raft.cluster-password old" });
        using SimulatedClient client = cluster[1].Connect();
        client.Call("ACL SETUSER default >old");
        client.Call("AUTH default old");
        cluster.Converge();
        cluster.Network.Delay(1, 2, TimeSpan.FromMilliseconds(50));
        client.Send($"SET k {new string('x', 300_000)}", "ACL SETUSER default >new",
            "CONFIG SET raft.cluster-password new");

        Assert.That((client.Read(), client.Read(), client.Read()), Is.EqualTo(("OK", "OK", "OK")));
        cluster.RunUntil(() => cluster[2].AppliedIndex == cluster[1].AppliedIndex, TimeSpan.FromSeconds(2));
    }

    [Test]
    public void AFollowerThatCannotOpenASecondConnection_StillForwardsALargeWrite()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            Settings with { Options = "--requirepass old --raft.connection-timeout 600" });
        using SimulatedClient client = cluster[2].Connect();
        client.Call("AUTH old");
        Assert.That(client.Call("CONFIG SET raft.cluster-password mistyped requirepass mistyped"), Is.EqualTo("OK"));

        client.Send($"SET k {new string('x', 1_200_000)}");

        Assert.That(client.Read(TimeSpan.FromSeconds(5)), Is.EqualTo("OK"));
    }

    [Test]
    public void ALargeEntryForALaggingFollower_IsReadInTheBackground()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(
            Settings with { Options = "--raft.log-max-cache-size 0" });
        cluster[3].Crash();
        Assert.That((Set(cluster[1], "a", 300_000).Read(), Set(cluster[1], "b", 400_000).Read()),
            Is.EqualTo(("OK", "OK")));

        cluster[3].Start();

        cluster.RunUntil(() => cluster[3].AppliedIndex == cluster[1].LastIndex);
        Assert.That(cluster[3].Digest, Is.EqualTo(cluster[1].Digest));
        Assert.That(cluster[1].LongestForegroundRead, Is.InRange(1, 64 * 1024));
    }

    [Test]
    public void AnEntryFromAFormerLeader_DoesNotDelayTheElection()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { WindowBytes = 4096 });
        cluster.Network.Throttle(1, 2, 500_000);
        cluster.Network.Throttle(1, 3, 500_000);
        Set(cluster[1], "k", 2_500_000);
        cluster.RunFor(Election);

        cluster.Network.Cut(2, 1);
        cluster.Network.Cut(3, 1);

        cluster.RunUntil(() => cluster[2].IsLeader || cluster[3].IsLeader, TimeSpan.FromSeconds(2));
    }

    [Test]
    public void SmallWritesThatFillTheBacklog_DoNotStarveALargeOne([Values(1, 2)] int node)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { QueueBytes = 1000 });
        for (int number = 0; number < 12; number++)
        {
            SimulatedClient writer = cluster[1 + (number % 3)].Connect();
            string request = $"SET small{number} {new string('v', 200)}";
            writer.Received = _ => writer.Send(request);
            writer.Send(request, request);
        }

        cluster.RunFor(20);

        Assert.That(Set(cluster[node], "large", 10_000).Read(TimeSpan.FromMilliseconds(100)), Is.EqualTo("OK"));
    }

    private static SimulatedClient Set(SimulatedNode node, string key, int bytes, int count = 1)
    {
        SimulatedClient client = node.Connect();
        client.Send(Enumerable.Repeat(new Request("SET", key, new string('v', bytes)), count));
        return client;
    }

    private static void Check(Load load)
    {
        using SimulatedCluster cluster = SimulatedCluster.Start(Settings with { Nodes = load.Nodes, Seed = load.Seed });
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.DiskRate = node.Id <= load.SlowDisks ? load.DiskRate : 0;
            foreach (SimulatedNode other in cluster.Nodes)
                cluster.Network.Throttle(node.Id, other.Id, load.LinkRate);
        }

        cluster.Stepped += node =>
        {
            if (node.Server.Host.Consensus.State.Leader != 1)
                throw new SimulationException("election", $"n{node.Id}: {node.Server.Host.Consensus.State}");
        };
        SimulatedClient[] clients = [.. (load.Node == 0 ? cluster.Followers : [cluster[load.Node]])
            .Select(node => Set(node, $"k{node.Id}", load.Bytes, load.Count))];
        foreach (SimulatedClient client in clients)
            Assert.That(Enumerable.Range(0, load.Count).Select(_ => client.Read()).ToArray(), Is.All.EqualTo("OK"));

        cluster.Converge();
        cluster.RunFor(3 * Election);
    }

    /// <summary>Pipelined writes at one node, or with node 0 at every follower. Rates are bytes per second.</summary>
    private sealed record Load(int Node, int Bytes, int Count, int LinkRate = 0, int DiskRate = 0, int SlowDisks = 0,
        int Nodes = 3, int Seed = 1);
}
