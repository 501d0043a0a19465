using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>What a node that cannot confirm a login still does for it.</summary>
internal sealed class LoginProofTests() : FreshSimulation(
    "--requirepass secret --raft.cluster-user nodes --raft.cluster-password secret-2 --masterauth secret-3")
{
    private const string Configured = "AUTH secret", Stored = "AUTH former pw", OfNodes = "AUTH nodes secret-2";

    private static readonly string[] Revealing =
    [
        "MONITOR", "SYNC", "PSYNC ? -1", "SLOWLOG GET", "ACL LIST", "ACL GETUSER default", "ACL LOG", "HOTKEYS GET",
        "PUBSUB CHANNELS", "RAFT.DEBUG EXEC GET k", "RAFT RAFT.DEBUG EXEC GET k", "RAFT.ONCE t ACL LIST",
        "CONFIG SET raft.follower-reads stale", "CONFIG SET timeout 0 RAFT.QUORUM-READS no",
        "RAFT.CONFIG SET follower-reads stale", "CONFIG SET raft.ignored-commands get", "CONFIG SET requirepass \"\"",
    ];

    [SetUp]
    public void Start() => Assert.That(
        Cluster[1].Connect().Pipeline(Configured, "ACL SETUSER former on >pw ~* &* +@all", "SET k private"),
        Is.All.EqualTo("OK"));

    [Test]
    public void WithoutALeader_ALoginGetsNoDataAndNoSecret([Values(Configured, Stored)] string login)
    {
        SimulatedClient client = CutOff(login);

        foreach (string request in Revealing)
            Assert.That(client.Call(request), Does.StartWith("-").And.Contain("cannot confirm"), request);

        Assert.That(client.Pipeline("CONFIG GET *", "RAFT.CONFIG GET *", "CONFIG GET requirepass"),
            Has.None.Contains("secret").And.None.StartsWith("-"));
        Assert.That(client.Pipeline("MULTI", "ACL LIST", "EXEC")[2], Does.StartWith("-EXECABORT"));
        Assert.That(client.Pipeline("INFO", "CLIENT LIST", "LATENCY LATEST", "RAFT.HELD SHOW", "RAFT.DEBUG COMPACT"),
            Has.None.StartsWith("-"));
    }

    [Test]
    public void OnlyAConfiguredLogin_RepairsTheNode([Values(Configured, Stored)] string login) => Assert.That(
        CutOff(login).Pipeline("CONFIG SET raft.cluster-password other protected-mode no tls-auth-clients no",
            "CONFIG SET requirepass other", "CONFIG SET raft.election-timeout 2000"),
        login == Configured ? Is.All.EqualTo("OK") : Is.All.Contains("cannot confirm"));

    [Test]
    public void TheNodesLogin_GetsNoCopy_WithoutALeader() =>
        Assert.That(CutOff(OfNodes).Call("SYNC"), Does.Contain("cannot confirm"));

    [Test]
    public void AConfirmedLogin_KeepsItsRightsInAnOutage()
    {
        SimulatedClient client = Cluster[3].Connect();
        client.Pipeline(Stored, "GET k");
        Cluster.RunFor(500);
        CutOff(Configured);

        Assert.That(client.Call("CONFIG GET requirepass"), Is.EqualTo("[requirepass, secret]"));
        Assert.That(client.Call("SLOWLOG GET"), Is.EqualTo("[]"));
    }

    [Test]
    public void WithALeader_TheFirstCommandOfANewLogin_IsServed([Values(Configured, Stored)] string login)
    {
        foreach (SimulatedNode node in Cluster.Nodes)
        {
            Assert.That(node.Connect().Pipeline(login, "CONFIG GET requirepass")[1], Does.Contain("secret"));
            Assert.That(node.Connect().Pipeline(login, "MULTI", "CONFIG GET masterauth", "EXEC")[3],
                Does.Contain("secret"));
            foreach (string request in (string[])["ACL LIST", "SLOWLOG GET", "MONITOR", "CONFIG SET timeout 0"])
                Assert.That(node.Connect().Pipeline(login, request), Has.None.StartsWith("-"), request);
        }
    }

    private SimulatedClient CutOff(string login)
    {
        Cluster.Converge();
        Cluster.Network.Partition(3);
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);
        SimulatedClient client = Cluster[3].Connect();
        Assert.That(client.Call(login), Is.EqualTo("OK"));
        return client;
    }
}
