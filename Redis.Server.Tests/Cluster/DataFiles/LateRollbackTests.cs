using NUnit.Framework;
using Raft.Storage;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Cluster.DataFiles;

/// <summary>A node that meets the data of a newer release stops at every start, and is never held.</summary>
internal sealed class LateRollbackTests : FreshSimulation
{
    [TestCase(EntryPayload.Version, GroupVersion.Newest + 1)]
    [TestCase(EntryPayload.Shards, byte.MaxValue)]
    [TestCase(0xF0, 0)]
    public void EntryOfANewerRelease_EndsEveryStart(int kind, int detail)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = 1 });
        Propose((byte)kind, (byte)detail);

        AssertEveryStartEnds(Cluster[1]);
    }

    /// <summary>The upgraded members refuse its links, so it never learns that the entry is committed.</summary>
    [Test]
    public void NewerVersionInTheLog_EndsTheStartWithoutALeader()
    {
        Propose(EntryPayload.Version, GroupVersion.Newest + 1);

        AssertEveryStartEnds(Cluster[1]);
    }

    [Test]
    public void NewerVersionThatALeaderHasOverwritten_DoesNotEndTheStart()
    {
        Cluster.Network.Partition([1]);
        Propose(EntryPayload.Version, GroupVersion.Newest + 1);
        Cluster.RunUntil(() => Cluster.CurrentLeader is { Id: > 1 });
        Cluster.Network.Heal();
        Cluster.Converge();
        Cluster.RunFor(100);
        Cluster[1].Restart();

        Poll("the node to serve", () => Cluster[1].IsLoaded && Cluster[1].Call("SET key value") == "OK");
    }

    [Test]
    public void SnapshotOfANewerVersion_EndsEveryStart()
    {
        SimulatedNode node = Cluster[3];
        node.Options = "--raft.id 0";
        node.Server.Context.Version = GroupVersion.Newest + 1;
        node.Compact();

        AssertEveryStartEnds(node);
    }

    private void Propose(params byte[] entry)
    {
        foreach (SimulatedNode node in Cluster.Nodes)
            node.MayFailOnDisk = true;

        Cluster[1].Post(() => Cluster[1].Server.Host.Consensus.ProposeAsLeader(entry, static _ => { }));
        Cluster.RunFor(100);
    }

    private static void AssertEveryStartEnds(SimulatedNode node)
    {
        for (int start = 0; start < 4; start++)
        {
            StorageException refusal = node.RestartRefused();
            Assert.That(Runtime.NodeProcess.ExitCodeOf(refusal), Is.EqualTo(3));
            Assert.That(refusal.Message, Does.Contain("newer"));
        }

        Assert.That(node.Warnings, Has.None.Contains("SKIP"));
    }
}
