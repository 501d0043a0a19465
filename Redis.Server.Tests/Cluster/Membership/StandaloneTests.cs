using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.Membership;

/// <summary>raft.standalone: a node in place of one Redis, and a group that appears as one.</summary>
public sealed class StandaloneTests
{
    private const string Seeds = "--raft.bootstrap 10.0.0.1:6379,10.0.0.2:6379,10.0.0.3:6379";

    private static readonly ClusterSettings Unformed = new() { Nodes = 0, Options = "--raft.standalone yes" };

    [Test]
    public void ANode_ServesItsFirstRequest_AndKeepsItsData()
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        Assert.That(FirstCall(cluster, node, "INCR a"), Is.EqualTo("1"));
        node.Restart();
        Assert.That(FirstCall(cluster, node, "INCR a"), Is.EqualTo("2"));
        Assert.That(node.Warnings, Is.Empty);
    }

    [Test]
    public void ANodeWithoutItsLogAndMetadata_ServesOlderDataOnlyWhenToldTo([Values] bool hasOnlySnapshot)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        FirstCall(cluster, node, "SET a old");
        node.Compact();
        node.Call("SET a new");
        node.Crash();
        KeepOnly(node, hasOnlySnapshot ? ["dump.rdb"] : ["dump.rdb", "raft.durable"]);

        node.Start();

        if (!hasOnlySnapshot)
        {
            Assert.That(FirstCall(cluster, node, "GET a"), Does.StartWith("-NOCLUSTER"));
            Assert.That(node.Warnings, Has.One.Contains("accept the loss with RAFT.CLUSTER INIT"));
            Assert.That(node.Call("RAFT.CLUSTER INIT"), Does.StartWith("OK"));
        }

        Assert.That(FirstCall(cluster, node, "GET a"), Is.EqualTo("old"));
    }

    [TestCase("SHUTDOWN", "new")]
    [TestCase("SHUTDOWN NOW", "new")]
    [TestCase("SHUTDOWN NOSAVE", "old")]
    public void ACleanStop_LeavesAllDataInTheSnapshot(string stop, string expected)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        FirstCall(cluster, node, "SET a old");
        node.Compact();
        node.Call("SET a new");

        node.Connect().Send(stop);
        cluster.RunUntil(() => node.Process is null);

        node.ReplaceDisk(node.ReadSnapshot());
        node.Start();
        Assert.That(FirstCall(cluster, node, "GET a"), Is.EqualTo(expected));
    }

    [Test]
    public void ACleanStop_SavesEachWriteThatItAcknowledges([Values("SHUTDOWN", "SHUTDOWN NOW")] string stop)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        FirstCall(cluster, node, "SET n 0");
        int acknowledged = 0;
        foreach (SimulatedClient writer in Enumerable.Range(0, 8).Select(_ => node.Connect()))
        {
            writer.Received = reply =>
            {
                acknowledged += reply.Kind == ':' ? 1 : 0;
                writer.Send("INCR n");
            };
            writer.Send("INCR n");
            cluster.RunFor(1);
        }

        node.Connect().Send(stop);
        cluster.RunUntil(() => node.Process is null);

        node.ReplaceDisk(node.ReadSnapshot());
        node.Start();
        Assert.That(acknowledged, Is.Positive);
        Assert.That(FirstCall(cluster, node, $"DECRBY n {acknowledged}"), Does.Match(@"^\d+$"));
    }

    [Test]
    public void ACleanStop_DuringTheReplayOfTheLog_SavesAllOfIt()
    {
        // The log must exceed the apply queue, because a snapshot includes whatever is queued before it.
        using SimulatedCluster cluster = new(Unformed with { QueueBytes = 1 << 20 });
        SimulatedNode node = cluster.AddNode();
        node.Start();
        for (int count = 0; count < 40; count++)
        {
            FirstCall(cluster, node, "INCR n");
            node.Call($"SET padding {new string('v', 200_000)}");
        }

        node.Crash();
        node.Options = "--raft.log-delay-apply 100000";
        node.Start();
        cluster.RunUntil(() => node.IsLoaded && node.AppliedIndex > 0);
        Assert.That(node.AppliedIndex, Is.LessThan(10));
        node.Stop();
        cluster.RunUntil(() => node.Process is null);

        node.Options = "";
        node.ReplaceDisk(node.ReadSnapshot());
        node.Start();
        Assert.That(FirstCall(cluster, node, "GET n"), Is.EqualTo("40"));
    }

    [Test]
    public void AWipedFounder_FormsNoClusterWhileItIsCalled_AndCanJoinAgain(
        [Values("", "--raft.standalone no --raft.bootstrap 10.0.0.1:6379")] string options,
        [Values("", "--raft.cluster-password secret")] string password)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode founder = Grow(cluster, options, password);

        founder.Crash();
        founder.ReplaceDisk();
        cluster.RunFor(15_000);
        founder.Start();

        Assert.That(FirstCall(cluster, founder, "SET lock second NX"), Does.StartWith("-NOCLUSTER"));
        cluster.RunFor(5000);
        Assert.That(founder.Call("GET lock"), Does.StartWith("-NOCLUSTER"));
        Assert.That(founder.Warnings, Has.One.Contains("takes this one for a member"));
        Assert.That(cluster.Leader.Call("RAFT.NODE REMOVE 1"), Is.EqualTo("OK"));
        Assert.That(founder.Call($"RAFT.CLUSTER JOIN {cluster.Leader.Address}"), Does.StartWith("OK"));
        cluster.RunUntil(() => founder.Call("GET lock") == "first");
    }

    [Test]
    public void ACallThatEndsLate_PreventsTheCluster_OnlyIfItBeganInTime([Values] bool beginsInTime)
    {
        byte[] handshake = Encoding.ASCII.GetBytes("*6\r\n$9\r\nraft.peer\r\n$2\r\n13\r\n"
            + $"$32\r\n{new string('a', 32)}\r\n$1\r\n2\r\n$1\r\n1\r\n$13\r\n10.0.0.2:6379\r\n");
        int early = beginsInTime ? handshake.Length - 1 : 1;
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        cluster.RunFor(100);
        SimulatedClient caller = node.Connect();

        caller.SendBytes(handshake.AsMemory(..early));
        cluster.RunFor(600);
        caller.SendBytes(handshake.AsMemory(early..));

        Assert.That(FirstCall(cluster, node, "SET a 1"), Does.StartWith(beginsInTime ? "-NOCLUSTER" : "OK"));
    }

    [Test]
    public void ALaterCaller_StopsNoNode()
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        FirstCall(cluster, node, "SET a 1");

        Assert.That(node.Call($"raft.peer {GroupVersion.Newest} {new string('a', 32)} 2 1 10.0.0.2:6379"),
            Does.Contain("belongs to"));

        cluster.RunFor(2000);
        Assert.That(node.Call("INCR a"), Is.EqualTo("2"));
    }

    [Test]
    public void ARemovedNode_FormsNoClusterOfItsOwn()
    {
        using TemporaryDirectory directory = new();
        Directory.CreateDirectory(directory["removed-node-2"]);
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Arguments = ["--dir", directory.Path];

        node.Start();

        Assert.That(FirstCall(cluster, node, "INCR a"), Does.StartWith("-NOCLUSTER"));
    }

    [TestCase("", "waiting for RAFT.CLUSTER INIT")]
    [TestCase(Seeds, "looking for the nodes of raft.bootstrap")]
    [TestCase($"--raft.bootstrap {SimulatedNameServers.AllNodes}:6379/3", "looking for the nodes of raft.bootstrap")]
    public void ANodeThatDoesNotFormAlone_SaysWhatItWaitsFor(string options, string expected)
    {
        List<string> lines = [];
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 0, Options = options, Trace = lines.Add });
        cluster.AddNode().Start();
        cluster.RunFor(100);
        Assert.That(lines.Single(line => line.Contains("No cluster yet: waiting for RAFT", StringComparison.Ordinal)
            || line.Contains("No cluster yet: looking", StringComparison.Ordinal)), Does.Contain(expected));
    }

    [Test]
    public void ANode_CrashingWhileItForms_FormsAtItsNextStart([Range(0, 6, 2)] int milliseconds)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode node = cluster.AddNode();
        node.Start();
        cluster.RunFor(milliseconds);
        node.Restart();
        Assert.That(FirstCall(cluster, node, "INCR a"), Is.EqualTo("1"));
    }

    [Test]
    public void EveryNodeOfAGroup_AppearsAsAStandaloneMaster()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--raft.standalone member" });
        string[] refused = ["CLUSTER INFO", "CLUSTER SLOTS", "CLUSTER NODES", "CLUSTER SHARDS", "CLUSTER MYID",
            "CLUSTER KEYSLOT a", "CLUSTER COUNTKEYSINSLOT 1", "READONLY", "READWRITE", "ASKING"];
        foreach (SimulatedNode node in cluster.Nodes)
        {
            Assert.That(node.Call("INFO").Split("\r\n"), Is.SupersetOf(new[]
            {
                "redis_mode:standalone", "cluster_enabled:0", "role:master", "connected_slaves:0", "aof_enabled:1",
            }));
            Assert.That(node.Call("ROLE"), Does.StartWith("[master").And.EndWith("[]]"));
            Assert.That(refused.Select(node.Call), Is.All.EqualTo("-ERR This instance has cluster support disabled"));
        }
    }

    [Test]
    public void AnEvictionPolicyKeptFromRedis_GivesWayToALimit_OnAllNodes()
    {
        using SimulatedCluster cluster =
            SimulatedCluster.Start(new ClusterSettings { Options = "--maxmemory-policy allkeys-lru" });
        Assert.That(cluster[1].Call("CONFIG SET maxmemory 1g maxmemory-policy noeviction"), Is.EqualTo("OK"));
        cluster.Converge();
        Assert.That(cluster[2].Call("CONFIG GET maxmemory"), Is.EqualTo("[maxmemory, 1000000000]"));
    }

    [TestCase(Seeds)]
    [TestCase("--raft.standalone member")]
    public void ANodeThatOthersHaveJoined_FormsNoSecondCluster(string advice)
    {
        using SimulatedCluster cluster = new(Unformed);
        SimulatedNode[] nodes = [cluster.AddNode(), cluster.AddNode(), cluster.AddNode()];
        nodes[1].Options = nodes[2].Options = Seeds;
        nodes[0].Start();
        Assert.That(FirstCall(cluster, nodes[0], "SET a 1"), Is.EqualTo("OK"));
        nodes[0].Options = advice;
        nodes[0].EditOptions();
        cluster.Form();
        Assert.That(nodes[2].Call("GET a"), Is.EqualTo("1"));

        Array.ForEach(nodes, node => node.Crash());
        nodes[0].ReplaceDisk();
        nodes[0].Start();
        cluster.RunFor(5000);

        Assert.That(nodes[0].Call("GET a"), Does.StartWith("-NOCLUSTER"));
    }

    /// <summary>The founder keeps its options, as in a cluster that has grown under an earlier release.</summary>
    private static SimulatedNode Grow(SimulatedCluster cluster, string founderOptions, string password)
    {
        SimulatedNode[] nodes = [cluster.AddNode(), cluster.AddNode(), cluster.AddNode()];
        nodes[0].Options = $"{founderOptions} {password}";
        nodes[1].Options = nodes[2].Options = $"{Seeds} {password}";
        nodes[0].Start();
        cluster.RunUntil(() => nodes[0].IsLeader);
        nodes[0].Options = nodes[1].Options;
        nodes[0].EditOptions();
        cluster.Form();
        nodes[0].Options = $"{founderOptions} {password}";
        Assert.That(nodes[0].Call("SET lock first NX"), Is.EqualTo("OK"));
        return nodes[0];
    }

    private static void KeepOnly(SimulatedNode node, string[] names)
    {
        foreach (string path in node.Disk.Paths.Where(path => !names.Contains(Path.GetFileName(path))).ToArray())
            node.Disk.Put(path, null);
    }

    /// <summary>Sends a command on the first connection that the node accepts.</summary>
    private static string FirstCall(SimulatedCluster cluster, SimulatedNode node, string line)
    {
        for (int attempt = 0; attempt < 50_000; attempt++)
        {
            using SimulatedClient client = node.Connect();
            if (client.Socket is not null)
                return client.Call(line);
            cluster.RunFor(TimeSpan.FromMicroseconds(100));
        }

        return "the port stays closed";
    }
}
