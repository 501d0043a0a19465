using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>No write commits after CLIENT PAUSE has answered, and the pause still ends.</summary>
internal sealed class LoggedPauseTests : FreshSimulation
{
    [Test]
    public void AWriteOfAMemberThatWasCutOff_DoesNotCommitDuringThePause(
        [Values("INCR k", "RAFT.ONCE t INCR k", "MULTI;INCR k;EXEC", "EVAL \"redis.call('incr', 'k')\" 0")]
        string write)
    {
        SimulatedClient writer = CutOffWith(write);
        Assert.That(Cluster[1].Call("CLIENT PAUSE 60000 WRITE"), Is.EqualTo("OK"));
        Cluster.Network.Heal();
        Cluster.RunFor(5000);
        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo("nil"));

        Assert.That(Cluster[2].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        string reply = write.Split(';').Select(_ => writer.Read()).ToList()[^1];
        Assert.That(Cluster[1].Call("GET k"), Is.EqualTo(reply.StartsWith('-') ? "nil" : "1"), reply);
    }

    [Test]
    public void ARefusedToken_CanBeUsedAfterThePause()
    {
        SimulatedClient writer = CutOffWith("RAFT.ONCE t INCR k");
        Cluster[1].Call("CLIENT PAUSE 6000 WRITE");
        Cluster.Network.Heal();

        Assert.That(writer.Read(), Does.StartWith("-TRYAGAIN"));
        Assert.That(writer.Call("RAFT.ONCE t INCR k"), Is.EqualTo("1"));
    }

    [Test]
    public void AMessage_PassesThePause_BecauseItChangesNoData()
    {
        SimulatedClient publisher = CutOffWith("PUBLISH c m");
        Cluster[1].Call("CLIENT PAUSE 60000 WRITE");
        Cluster.Network.Heal();

        Assert.That(publisher.Read(), Is.EqualTo("0"));
    }

    [Test]
    public void TheWritersOfConnectedMembers_OnlyWait()
    {
        Cluster.Converge();
        List<Reply> replies = [];
        SimulatedClient[] writers = [.. Cluster.Nodes.Select(node => node.Connect())];
        foreach (SimulatedClient writer in writers)
        {
            writer.Received = reply =>
            {
                replies.Add(reply);
                if (replies.Count < 200)
                    writer.Send("INCR k");
            };
            writer.Send("INCR k");
        }

        Cluster.RunUntil(() => replies.Count > 20);
        Assert.That(Cluster[2].Call("CLIENT PAUSE 1000 WRITE"), Is.EqualTo("OK"));
        string paused = Cluster[1].Call("GET k");
        Cluster.RunFor(800);
        Assert.That((Cluster[1].Call("GET k"), replies.Count < 200), Is.EqualTo((paused, true)));

        Cluster.RunUntil(() => replies.Count >= 200);
        Assert.That(replies.Select(reply => reply.Kind), Is.All.EqualTo(':'));
    }

    [Test]
    public void APause_OutlivesARestartOfAllNodes_UntilItsDeadlineOrItsEnd(
        [Values(1, 3)] int nodes, [Values] bool hasSnapshot, [Values] bool isEnded)
    {
        Cluster = SimulatedCluster.Start(new ClusterSettings { Nodes = nodes });
        TimeSpan began = Cluster.Now;
        Assert.That(Cluster[1].Call("CLIENT PAUSE 20000 WRITE"), Is.EqualTo("OK"));
        Cluster.Converge();
        if (hasSnapshot)
            Cluster.Nodes.ToList().ForEach(node => node.Compact());

        Cluster.Nodes.ToList().ForEach(node => node.Crash());
        Cluster.Nodes.ToList().ForEach(node => node.Start());
        Cluster.RunFor(6000);
        SimulatedClient writer = Cluster[nodes].Connect();
        writer.Send("INCR k");
        Cluster.RunFor(1000);
        Assert.That(writer.Available, Is.Zero);

        if (isEnded)
            Assert.That(Cluster[1].Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));

        Assert.That(writer.Read(), Is.EqualTo("1"));
        Assert.That((Cluster.Now - began).TotalSeconds, isEnded ? Is.LessThan(8) : Is.InRange(19.9, 20.5));
    }

    [Test]
    public void APause_EndsAtItsDeadline_AfterAnElection()
    {
        TimeSpan began = Cluster.Now;
        Cluster[1].Call("CLIENT PAUSE 8000 WRITE");
        Cluster[1].Crash();

        Assert.That(Cluster[2].Call("INCR k"), Is.EqualTo("1"));
        Assert.That((Cluster.Now - began).TotalSeconds, Is.InRange(7.9, 8.5));
    }

    [Test]
    public void WithoutAMajority_APauseIsAnError_ButHoldsOnceTheGroupIsBack()
    {
        Cluster[2].Crash();
        Cluster[3].Crash();
        Cluster.RunFor(5000);
        Assert.That(Cluster[1].Call("CLIENT PAUSE 600000 WRITE"), Does.StartWith("-TIMEOUT no majority"));

        Cluster[2].Start();
        Cluster.RunFor(6000);
        Assert.That(Cluster[2].Server.Context.State.Pause.Until, Is.Positive);
        Assert.That(Cluster[2].Connect().Pipeline("CLIENT UNPAUSE", "INCR k"), Is.EqualTo(["OK", "1"]));
    }

    /// <summary>Node 3 admits the requests, and the others then take it for down.</summary>
    private SimulatedClient CutOffWith(string requests)
    {
        Cluster.Converge();
        SimulatedClient client = Cluster[3].Connect();
        client.Call("GET k");
        Cluster.Network.Partition(3);
        client.Send(requests.Split(';'));
        Cluster.RunFor(100);
        Cluster.Network.Reset(1, 3);
        Cluster.RunFor(200);
        return client;
    }
}
