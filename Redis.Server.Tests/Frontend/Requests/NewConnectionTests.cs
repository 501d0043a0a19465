using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>A new password of the default user holds for later connections only, also at a node that lags.</summary>
[TestFixture(1, 0)]
[TestFixture(2, 0)]
[TestFixture(2, 300)]
[TestFixture(2, -300)]
internal sealed class NewConnectionTests(int lagging, int skewMilliseconds)
{
    private SimulatedCluster _cluster = null!;
    private SimulatedClient _admin = null!;

    private SimulatedNode Node => _cluster[lagging];

    [SetUp]
    public void Start()
    {
        _cluster = SimulatedCluster.Start(new ClusterSettings { Options = "--raft.cluster-password pw" });
        _admin = _cluster[3].Connect();
        _admin.Call("SET k before");
        Node.ClockSkew = TimeSpan.FromMilliseconds(skewMilliseconds);
        Node.Call("GET k");
        Node.WithholdEntries();
    }

    [TearDown]
    public void Stop()
    {
        _admin.Dispose();
        _cluster.Dispose();
    }

    [TestCase("GET k")]
    [TestCase("SET k after")]
    [TestCase("ACL SETUSER default nopass")]
    [TestCase("SUBSCRIBE channel")]
    [TestCase("MULTI", "SET k after", "EXEC")]
    [LongInGate(DefaultCases = 7)]
    public void ALaterConnection_HasToLogIn(params string[] requests)
    {
        SetPassword();
        SimulatedClient client = Node.Connect();
        client.Send(requests);
        CatchUp();

        Assert.That(requests.Select(_ => client.Read()).ToList()[^1], Does.Contain("NOAUTH"));
        Assert.That(client.Call("GET k"), Does.StartWith("-NOAUTH"));
        Assert.That(client.Pipeline("AUTH pw", "GET k"), Is.EqualTo(new[] { "OK", "before" }));
    }

    [Test]
    public void ALaterMonitor_IsDisconnected()
    {
        SetPassword();
        SimulatedClient client = Node.Connect();
        client.Send("MONITOR");
        CatchUp();

        Assert.That(client.IsClosed);
    }

    [Test]
    public void ASubscriptionOfTheDefaultUser_ObeysARevocation()
    {
        Assert.That(_admin.Call("ACL SETUSER default resetchannels"), Is.EqualTo("OK"));
        SimulatedClient client = Node.Connect();
        client.Send("SUBSCRIBE channel");
        CatchUp();

        Assert.That(client.Read(), Does.StartWith("-NOPERM"));
    }

    [Test]
    public void AnEarlierConnection_StaysLoggedIn_UntilReset()
    {
        SimulatedClient client = Node.Connect();
        _cluster.RunFor(5);
        SetPassword();
        client.Send("SET k after", "GET k");
        SimulatedClient reset = Node.Connect();
        reset.Send("AUTH default pw", "RESET", "GET k");
        CatchUp();

        Assert.That(new[] { client.Read(), client.Read(), client.Call("GET k") },
            Is.EqualTo(new[] { "OK", "after", "after" }));
        Assert.That(new[] { reset.Read(), reset.Read(), reset.Read() }[^1], Does.StartWith("-NOAUTH"));
    }

    [Test]
    public void ANodeThatStartsFromASnapshot_RefusesTheSameWrite()
    {
        SetPassword();
        _cluster[3].Compact();
        _cluster[3].Restart();
        SimulatedClient client = Node.Connect();
        client.Send("SET k after");
        CatchUp();
        _cluster.Converge();

        Assert.That(client.Read(), Does.StartWith("-NOAUTH"));
        Assert.That(_cluster[3].Digest, Is.EqualTo(Node.Digest));
    }

    private void SetPassword() => Assert.That(_admin.Call("ACL SETUSER default >pw"), Is.EqualTo("OK"));

    private void CatchUp()
    {
        _cluster.RunFor(100);
        Node.WithholdEntries(false);
        _cluster.RunFor(500);
    }
}
