using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>After a write whose outcome is unknown, WAIT and WAITAOF confirm no copy.</summary>
internal sealed class WaitInDoubtTests() : FreshSimulation("--raft.proxy-response-timeout 3000")
{
    [Test]
    public void EveryForm_CountsNothing_AndEnds([Values(1, 2)] int node, [Values] bool isMuted)
    {
        SimulatedClient client = Cluster[node].Connect();
        LoseWrite(client, isMuted ? ["CLIENT REPLY SKIP", "SET k v", "WAIT 1 0"] : ["SET k v", "WAIT 1 0"]);
        if (!isMuted)
            Assert.That(client.Read(), Does.StartWith("-TIMEOUT"));

        Assert.That(client.Read(), Is.EqualTo("0"));
        Recover();
        Assert.That(client.Pipeline("WAIT 2 0", "WAIT 0 0", "WAITAOF 1 0 0", "WAITAOF 0 1 0", "WAIT x 0"),
            Is.EqualTo(["0", "0", "[0, 0]", "[0, 0]", "-ERR value is not an integer or out of range"]));
        Assert.That(client.Pipeline("MULTI", "WAIT 1 0", "EXEC")[^1], Is.EqualTo("[0]"));
        Assert.That(Cluster[node].Call("WAIT 2 0"), Is.EqualTo("2"), "on another connection");
    }

    [TestCase("SET k v", "2")]
    [TestCase("SET text v NX", "2")]
    [TestCase("MULTI; INCR n; EXEC", "2")]
    [TestCase("RAFT.ONCE token INCR n", "2")]
    [TestCase("GET k", "0")]
    [TestCase("INCR text", "0")]
    [TestCase("BLPOP idle 0.01", "0")]
    [TestCase("EVAL_RO \"return 1\" 0", "0")]
    [TestCase("WATCH gone; MULTI; INCR n; EXEC IFEQ text other", "0")]
    [TestCase("RESET", "0")]
    public void OnlyAnAcknowledgedWrite_EndsTheDoubt(string requests, string copies)
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Call("SET text v");
        LoseWrite(client, "SET k v");
        Assert.That(client.Read(), Does.StartWith("-TIMEOUT"));
        Recover();
        client.Pipeline(requests.Split("; "));

        Assert.That(client.Call("WAIT 2 0"), Is.EqualTo(copies));
    }

    [Test]
    public void AReadThatTimesOut_LeavesNoDoubt()
    {
        SimulatedClient client = Cluster[1].Connect();
        client.Call("SET k v");
        LoseWrite(client, "GET k");
        Assert.That(client.Read(), Does.StartWith("-TIMEOUT"));
        Recover();

        Assert.That(client.Call("WAIT 2 0"), Is.EqualTo("2"));
    }

    private void LoseWrite(SimulatedClient client, params string[] requests)
    {
        Cluster.RunFor(1);
        Cluster.Network.Partition(client.Node.Id);
        client.Send(requests);
    }

    private void Recover()
    {
        Cluster.Network.Heal();
        Cluster.Converge();
    }
}
