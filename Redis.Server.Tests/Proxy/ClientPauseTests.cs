using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Proxy;

/// <summary>As at a Redis, a call waits for the end of CLIENT PAUSE, and then runs.</summary>
internal sealed class ClientPauseTests : ProxySimulation
{
    private const int PauseMilliseconds = 45_000;

    [Test]
    public void ALongPause_ReplacesNoLink([Values("ALL", "WRITE")] string kind)
    {
        SimulatedClient[] clients = [Connect("SELECT 1"), Connect("SELECT 2", "CLIENT TRACKING on")];
        Cluster.Leader.Call($"CLIENT PAUSE {PauseMilliseconds} {kind}");

        AssertServedAfterThePause(clients);
        Assert.That(clients.SelectMany(Proxy.MovesOf), Is.Empty);
    }

    [Test]
    public void AMoveDuringALongPause_FailsNoCall()
    {
        Cluster.Leader.Call("ACL SETUSER app on >secret ~* +@all");
        SimulatedClient[] clients = [Connect("AUTH app secret"), Connect("HELLO 3", "SELECT 1", "CLIENT NO-TOUCH on")];
        Cluster.Leader.Call($"CLIENT PAUSE {PauseMilliseconds} ALL");
        Node.Crash();

        AssertServedAfterThePause(clients);
    }

    [Test]
    public void AClientOfAnotherDatabase_EndsThePause_AlsoAfterAMove()
    {
        SimulatedClient client = Connect("SELECT 1", "SET k 1");
        Cluster.Leader.Call("CLIENT PAUSE 3600000 ALL");
        Node.Crash();
        Cluster.RunFor(5000);

        Assert.That(client.Call("CLIENT UNPAUSE"), Is.EqualTo("OK"));
        Assert.That(client.Call("INCR k"), Is.EqualTo("2"));
    }

    private void AssertServedAfterThePause(SimulatedClient[] clients)
    {
        Array.ForEach(clients, client => client.Send("INCR n"));
        Cluster.RunFor(PauseMilliseconds - 1000);
        Assert.That(clients.Select(client => client.Available), Is.All.Zero);
        Assert.That(clients.Select(client => client.Read()).ToArray(), Is.All.EqualTo("1"));
    }
}
