using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Replica;
using Redis.Server.Snapshots;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A node neither reports nor saves a part of its state, and loads no state of another cluster.</summary>
internal sealed class StateGuardTests : FreshSimulation
{
    [SetUp]
    public void Fill() => Cluster[1].Call("EVAL \"for i = 1, 500 do redis.call('SETRANGE', i, 1000, i) end\" 0");

    [Test]
    public void AnOverlappingOrAbandonedDigest_HasNoResult([Values] bool isAbandoned)
    {
        Node node = Cluster[1].Server;
        ServerDigests digests = new(node.Host.ApplyLoop, node.Context, new ServerOptions(ModuleList.All).Raft);
        List<bool> hasResult = [];
        Cluster.RunFor(3000); // the new members have compared their states
        Cluster[1].Post(() => node.Host.ApplyLoop.Post(() =>
        {
            digests.Compute(digest => hasResult.Add(digest is not null));
            if (isAbandoned)
                digests.Abandon();

            digests.Compute(digest => hasResult.Add(digest is not null));
        }));
        Cluster.RunUntil(() => hasResult.Count == 2);

        Assert.That(hasResult, Is.EqualTo(new[] { false, !isAbandoned }));
    }

    [Test]
    public void AnAbandonedSnapshot_DoesNotReplaceThePreviousOne()
    {
        RaftHost host = Cluster[1].Server.Host;
        Cluster[1].Compact();
        byte[] previous = Cluster[1].ReadSnapshot();
        using SimulatedClient client = Cluster[1].Connect();
        client.Call("SET k v");
        client.Send("RAFT.DEBUG COMPACT");
        Cluster.RunUntil(() => host.SnapshotPacer.IsCapturing);
        Cluster[1].Post(() => host.ApplyLoop.Post(host.SnapshotPacer.ReleaseView));

        Assert.That(client.Read(), Does.StartWith("-"));
        Assert.That(Cluster[1].ReadSnapshot(), Is.EqualTo(previous));
    }

    [Test]
    public void ASnapshotOfAnotherCluster_IsRefused_BeforeTheKeysAreFreed()
    {
        Node node = Cluster[1].Server;
        Cluster[1].Compact();
        using RdbLoader loader = new(node.Context, node.Host.ApplyLoop, new ServerOptions(ModuleList.All),
            Microsoft.Extensions.Logging.Abstractions.NullLogger.Instance);

        Assert.That(() => loader.Load(node.Host.Consensus.Replica.Files!.Snapshots, "another"),
            Throws.Exception.With.Message.Contains("a node of cluster 'another'"));
        Assert.That(Cluster[1].Call("DBSIZE"), Is.EqualTo("500"));
    }
}
