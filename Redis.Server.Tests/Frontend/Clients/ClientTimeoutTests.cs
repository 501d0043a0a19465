using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Clients;

/// <summary>
/// timeout and client-query-buffer-limit: a client that is idle, or sends too much at once, is disconnected.
/// </summary>
[TestFixture]
internal sealed class ClientTimeoutTests : FreshSimulation
{
    [Test]
    public void AnIdleClient_IsDisconnectedAndAWaitingOneIsNot()
    {
        using SimulatedClient idle = Cluster.Leader.Connect();
        using SimulatedClient waiting = Cluster.Leader.Connect();
        using SimulatedClient admin = Cluster.Leader.Connect();
        using SimulatedClient subscriber = Cluster.Leader.Connect();
        subscriber.Ask("SUBSCRIBE", "news");
        waiting.Send(new Request("BLPOP", "nothing", "0"));
        idle.Ask("PING");
        admin.Ask("CONFIG", "SET", "timeout", "1");
        Cluster.RunUntil(() => idle.IsClosed);
        using SimulatedClient later = Cluster.Leader.Connect();
        later.Ask("CONFIG", "SET", "timeout", "0");
        later.Ask("RPUSH", "nothing", "v");
        Assert.That(ReplyText.Of(waiting.ReadReply()), Is.EqualTo("[$nothing, $v]"));
        Assert.That(later.Ask("PUBLISH", "news", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(subscriber.ReadReply()), Is.EqualTo("[$message, $news, $m]"));
    }

    [Test]
    public void ARequestBeyondTheLimit_EndsTheConnection()
    {
        using SimulatedClient admin = Cluster.Leader.Connect();
        admin.Ask("CONFIG", "SET", "client-query-buffer-limit", "1mb");
        using SimulatedClient greedy = Cluster.Leader.Connect();
        greedy.SendBytes("*2\r\n$4\r\nECHO\r\n$3000000\r\n"u8.ToArray());
        greedy.SendBytes(new byte[2_000_000]);
        Cluster.RunUntil(() => greedy.IsClosed);
        Assert.That(admin.Ask("CONFIG", "SET", "client-query-buffer-limit", "1gb"), Is.EqualTo("+OK"));
    }
}
