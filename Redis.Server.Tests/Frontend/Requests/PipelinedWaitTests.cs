using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>A WAIT that a commit satisfies holds nothing up, and any other waits.</summary>
internal sealed class PipelinedWaitTests : FreshSimulation
{
    /// <summary>Only a bare majority runs, so the reply is the most that is true.</summary>
    [TestCase(1, 0)]
    [TestCase(3, 1)]
    [TestCase(5, 2)]
    public void ACommit_ProvesOneReplicaFewerThanAMajority(int nodes, int proven)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        foreach (SimulatedNode lost in Cluster.Nodes.Skip(proven + 1))
            lost.Pause();

        SimulatedClient client = Cluster[Math.Min(2, nodes)].Connect();
        Assert.That(client.Pipeline("INCR n", $"WAIT {proven} 0", "INCR n", "WAIT 0 0", "WAIT 0 x", "INCR n")
            .Select(reply => reply.Split(' ')[0]), Is.EqualTo(["1", $"{proven}", "2", $"{proven}", "-ERR", "3"]));

        client.Send($"WAIT {proven + 1} 300", "INCR n");
        Cluster.RunFor(200);
        Assert.That((client.Available, Cluster[1].Call("GET n")), Is.EqualTo((0, "3")));
        Assert.That((client.Read(), client.Read()), Is.EqualTo(($"{proven}", "4")));
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Pause(false);
    }

    [Test]
    public void ACommit_DoesNotProveTheLocalCopy()
    {
        SimulatedClient client = Cluster[2].Connect();
        Cluster[2].SyncDelay = TimeSpan.FromMilliseconds(500);
        client.Send("INCR n", "WAITAOF 0 1 0", "WAITAOF 1 1 0");

        Assert.That((client.Read(), client.Read()[..2], client.Read()[..2]), Is.EqualTo(("1", "[0", "[1")));
    }

    [Test]
    public void AWaitOfAPipeline_KeepsItsProof_WhenAVoterIsRemoved()
    {
        SimulatedClient client = Cluster[2].Connect();
        Cluster[2].StallApply();
        client.Send("INCR n", "WAIT 1 0", "INCR n");
        Cluster.RunFor(5);
        Assert.That(Cluster[1].Call($"RAFT.NODE REMOVE {Cluster[3].MemberId}"), Is.EqualTo("OK"));
        Cluster.RunUntil(() => Cluster[2].Voters == 2);
        Cluster[2].StallApply(false);

        Assert.That((client.Read(), client.Read(), client.Read()), Is.EqualTo(("1", "1", "2")));
        Cluster.ComparesStatesAtEnd = false; // the removed node stays behind
    }

    [TestCase("WAIT 1 0", "0", "1")]
    [TestCase("WAIT 1 0; WAIT 3 0", "1", "-UNBLOCKED")]
    public void ClientUnblock_EndsOnlyAWaitThatCanBlock(string waits, string unblocked, string lastReply)
    {
        SimulatedClient client = Cluster[2].Connect();
        string id = client.Call("CLIENT ID");
        string[] requests = ["INCR n", .. waits.Split("; ")];
        Cluster.Network.Delay(2, 1, TimeSpan.FromMilliseconds(100));
        client.Send(requests);
        Cluster.RunFor(5);

        Assert.That(Cluster[2].Call($"CLIENT UNBLOCK {id} ERROR"), Is.EqualTo(unblocked));
        Assert.That(requests.Select(_ => client.Read()).ToList()[^1], Does.StartWith(lastReply));
    }
}
