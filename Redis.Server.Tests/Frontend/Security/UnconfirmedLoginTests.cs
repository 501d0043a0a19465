using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Logins that have passed no barrier, with and without the header that names their password.</summary>
internal sealed class UnconfirmedLoginTests : FreshSimulation
{
    private SimulatedClient _admin = null!;

    [SetUp]
    public void Start()
    {
        const string Options = "--requirepass old --user app on >old ~* &* +@all --raft.follower-reads stale";
        Cluster = new SimulatedCluster(new ClusterSettings { Options = Options });
        Cluster.Form();
        _admin = Cluster[1].Connect();
        Administer("AUTH old", "SET k private");
    }

    [TearDown]
    public void Disconnect() => _admin?.Dispose();

    [Test]
    [LongInGate(DefaultCases = 2)]
    public void TheNodesRevokedPassword_ReachesNoData_AtANodeThatLags(
        [Values("SET k changed", "READONLY;GET k", "GET k", "MONITOR", "SUBSCRIBE c", "ACL SETUSER x")] string requests)
    {
        Cluster.Converge();
        Cluster[3].WithholdEntries();
        RevokeTheNodesPassword();
        SimulatedClient client = Cluster[3].Connect();
        List<string> received = [];
        client.Received = reply => received.Add(SimulatedClient.Format(reply));
        client.Send(["AUTH default old", .. requests.Split(';')]);
        Cluster.RunFor(100);
        _admin.Call("PUBLISH c private");
        Cluster[3].WithholdEntries(false);
        Cluster.RunUntil(() => client.IsClosed);

        Assert.That(received, Does.Contain("OK").And.None.Contains("private"));
        Assert.That(_admin.Pipeline("GET k", "ACL GETUSER x"), Is.EqualTo(["private", "nil"]));
    }

    [Test]
    public void AClient_StaysLoggedIn_WhenItRevokesItsOwnPassword([Values(1, 2)] int node) => Assert.That(
        Cluster[node].Connect().Pipeline("AUTH default old", "CONFIG SET raft.cluster-password new",
            "ACL SETUSER default >new", "ACL SETUSER default <old", "SET k v"),
        Is.All.EqualTo("OK"));

    [Test]
    public void ABlockedClient_OutlivesItsPassword_AlsoIfItsCommandIsProposedAgain()
    {
        SimulatedClient worker = Cluster[3].Connect();
        worker.Send("AUTH default old", "BLPOP jobs 0");
        Cluster.RunFor(100);
        RevokeTheNodesPassword();
        Cluster[2].Configure("raft.cluster-password", "new");
        Cluster[3].Configure("raft.cluster-password", "new");
        Cluster.Network.Reset(3, 1);
        Cluster.RunFor(3000);
        _admin.Call("RPUSH jobs one");

        Assert.That((worker.Read(), worker.Read()), Is.EqualTo(("OK", "[jobs, one]")));
    }

    [Test]
    public void WithoutALeader_AnOperatorLogsIn_AndWeakerReadsWork()
    {
        Cluster.Converge();
        Cluster.Network.Partition(3);
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);
        TimeSpan began = Cluster.Now;

        Assert.That(Cluster[3].Connect().Pipeline("AUTH app old", "CONFIG GET port", "READONLY", "GET k"),
            Is.EqualTo(["OK", "[port, 6379]", "OK", "private"]));
        Assert.That(Cluster.Now - began, Is.LessThan(TimeSpan.FromMilliseconds(100)));
    }

    [Test]
    public void AWriteThatOutlastsTheOutage_IsNotApplied()
    {
        Cluster.Network.Partition(3);
        Administer("ACL SETUSER app resetpass >new");
        Cluster.RunFor(13_000);
        SimulatedClient client = Cluster[3].Connect();
        client.Send("AUTH app old", "MULTI", "SET k changed", "EXEC");
        Cluster.RunFor(100);
        Cluster.Network.Heal();
        Cluster.RunFor(5000);

        Assert.That((client.IsClosed, _admin.Call("GET k")), Is.EqualTo((true, "private")));
    }

    [Test]
    [LongInGate(DefaultCases = 4)]
    public void EachRevocation_StopsATransaction_OfEachKindOfUser(
        [Values("SETUSER {0} off", "SETUSER {0} <old", "SETUSER {0} resetpass", "DELUSER {0}")] string revocation,
        [Values("inheriting", "configured", "stored")] string kind)
    {
        string user = kind == "stored" ? "job" : "app";
        Administer("ACL SETUSER job on >old ~* +@all");
        if (kind == "inheriting")
            Administer("ACL SETUSER app -flushall");

        SimulatedClient client = ConnectToANodeThatMisses($"ACL {string.Format(null, revocation, user)}");
        Assert.That(client.Call($"AUTH {user} old"), Is.EqualTo("OK"));
        client.Send("MULTI", "SET k changed", "EXEC");
        Cluster.RunFor(100);
        Cluster.Network.Heal();
        Cluster.RunFor(5000);

        Assert.That((client.IsClosed, _admin.Call("GET k")), Is.EqualTo((true, "private")));
    }

    [Test]
    public void ASecondLogin_IsNotConfirmedByTheBarrierOfTheFirst([Values("AUTH", "HELLO 2 AUTH")] string login)
    {
        Administer("ACL SETUSER guest on >guest ~* +@all");
        SimulatedClient client = Cluster[3].Connect();
        Assert.That(client.Pipeline("AUTH guest guest", "GET k")[1], Is.EqualTo("private"));
        ConnectToANodeThatMisses("ACL SETUSER app resetpass >new");
        client.Send($"{login} app old", "MULTI", "SET k changed", "EXEC");
        Cluster.RunFor(100);
        Cluster.Network.Heal();
        Cluster.RunFor(5000);

        Assert.That((client.IsClosed, _admin.Call("GET k")), Is.EqualTo((true, "private")));
    }

    [TestCase("CLIENT TRACKING ON BCAST", "DELUSER app", false)]
    [TestCase("CLIENT TRACKING ON BCAST", "SETUSER app >new", true)]
    [TestCase("CLIENT TRACKING ON BCAST", "SETUSER app <old", false)]
    [TestCase("SUBSCRIBE private", "SETUSER app <old", false)]
    [TestCase("SUBSCRIBE private", "SETUSER app >new", true)]
    public void AnObserver_ThatLogsInAgain_DependsOnItsFirstLogin(string request, string change, bool isValid)
    {
        Administer("ACL SETUSER guest on >guest &*");
        SimulatedClient client = ConnectToANodeThatMisses($"ACL {change}");
        List<string> received = [];
        client.Received = reply => received.Add(SimulatedClient.Format(reply));
        client.Send("HELLO 3 AUTH app old", request, "AUTH guest guest", "AUTH guest guest");
        Cluster.RunFor(100);
        Administer("SET private 1");
        Cluster.Network.Heal();
        Cluster.RunFor(5000);
        Cluster[3].Connect().Pipeline("AUTH old", "SET private 2", "PUBLISH private 3");
        Cluster.RunFor(100);

        Assert.That(received, isValid ? Has.Some.Contains("private") : Has.None.Contains("private"));
        if (isValid)
        {
            Administer("ACL SETUSER app <old");
            Cluster.RunFor(500);
            Assert.That(client.IsClosed, Is.False, "its first login has been confirmed");
        }
    }

    [Test]
    public void ThePasswordOfADeletedUser_DoesNotWrite_AsANewUserOfThatName()
    {
        Administer("ACL SETUSER job on >old ~* +@all");
        SimulatedClient client = ConnectToANodeThatMisses("ACL DELUSER job", "ACL SETUSER job on ~* +@all");
        Assert.That(client.Call("AUTH job old"), Is.EqualTo("OK"));
        Cluster[3].WithholdEntries();
        Cluster.Network.Heal();
        client.Send("SET k changed");
        Cluster.RunFor(3000);
        Cluster[3].WithholdEntries(false);
        Cluster.RunUntil(() => client.IsClosed);

        Assert.That(_admin.Call("GET k"), Is.EqualTo("private"));
    }

    [Test]
    public void AValidClient_IsServedAcrossAnElection([Values("AUTH old", "AUTH app old")] string login)
    {
        Cluster.Network.Partition(1);

        Assert.That(Cluster[3].Connect().Pipeline(login, "SET k v"), Is.All.EqualTo("OK"));
    }

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void ARequestThatGetsNoError_WaitsUntilTheOutageEndsOrExpires(
        [Values("MULTI;SET k v;EXEC", "BLPOP jobs 0", "SET lock a NX PX 9000")] string requests, [Values] bool heals)
    {
        Cluster[3].Configure("raft.proxy-response-timeout", "4000");
        SimulatedClient client = ConnectToANodeThatMisses("RPUSH jobs a"), other = Cluster[3].Connect();
        Assert.That(other.Pipeline("AUTH old", "SET k w")[1], Does.StartWith("-CLUSTERDOWN"));

        client.Send(["AUTH old", .. requests.Split(';')]);
        Cluster.RunFor(200);
        other.Send("SET k w");
        Cluster.RunFor(300);
        Assert.That((client.IsClosed, other.Available), Is.EqualTo((false, 1)));

        if (heals)
            Cluster.Network.Heal();
        Cluster.RunFor(4500);

        Assert.That(client.IsClosed, Is.EqualTo(!heals));
        Assert.That(client.Available, Is.EqualTo(requests.Split(';').Length + (heals ? 1 : 0)));
        while (client.Available > 0)
            Assert.That(client.Read(), Does.Not.StartWith("-"));
    }

    [Test]
    public void AnOperator_LogsInDuringALongScript_AndKillsIt()
    {
        Administer("CONFIG SET busy-reply-threshold 1");

        // Each INFO waits for an entry, which lets simulated time pass.
        _admin.Send("EVAL \"for i = 1, 500 do redis.call('info', 'cluster') end while true do end\" 0");
        Cluster.RunUntil(() => Cluster[1].BusyAt is not null);

        Assert.That(Cluster[1].Connect().Pipeline("AUTH app old", "GET k", "SCRIPT KILL")[2], Is.EqualTo("OK"));
        Assert.That(_admin.Read(), Does.Contain("killed"));
    }

    [Test]
    public void AtANodeThatCannotCatchUp_OnlyTheFirstWeakerReadWaits()
    {
        Cluster.Converge();
        Cluster[3].Configure("raft.proxy-response-timeout", "1000");
        Cluster[3].WithholdEntries();
        Administer("SET k later");
        SimulatedClient client = Cluster[3].Connect();
        client.Pipeline("AUTH old", "READONLY", "GET k");
        TimeSpan began = Cluster.Now;

        Assert.That(client.Call("GET k"), Is.EqualTo("private"));
        Assert.That(Cluster.Now - began, Is.LessThan(TimeSpan.FromMilliseconds(100)));
    }

    [Test]
    public void AFunctionThatOnlyReads_IsGuardedLikeAWeakerRead()
    {
        Assert.That(_admin.Call("FUNCTION LOAD \"#!lua name=l\\nredis.register_function{function_name='f', "
            + "flags={'no-writes'}, callback=function() return redis.call('get', 'k') end}\""), Is.EqualTo("l"));

        TheNodesRevokedPassword_ReachesNoData_AtANodeThatLags("READONLY;FCALL f 0");
    }

    [Test]
    public void TheNodesPassword_CostsNoRoundTrip_OnceTheHeaderNamesIt()
    {
        TimeSpan roundTrip = TimeSpan.FromMilliseconds(40);
        foreach (SimulatedNode from in Cluster.Nodes)
        {
            foreach (SimulatedNode to in Cluster.Nodes.Except([from]))
                Cluster.Network.Delay(from.Id, to.Id, roundTrip / 2);
        }

        Cluster.RunFor(3000);
        foreach ((int node, string request) in new[] { (1, "GET k"), (1, "SET k v"), (2, "GET k"), (2, "SET k v") })
        {
            Cluster.RunFor(300);
            TimeSpan began = Cluster.Now;
            string[] requests = ["AUTH old", "INFO server", "SELECT 1", request];
            Assert.That(Array.ConvertAll(requests, Cluster[node].Connect().Call), Has.None.StartsWith("-"));
            Assert.That((Cluster.Now - began) / roundTrip, Is.LessThan(1.5), $"{request} at n{node}");
        }
    }

    private SimulatedClient ConnectToANodeThatMisses(params string[] changes)
    {
        Cluster.Converge();
        Cluster.Network.Partition(3);
        Assert.That(_admin.Pipeline(changes), Has.None.StartsWith("-"));
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);
        return Cluster[3].Connect();
    }

    private void RevokeTheNodesPassword() =>
        Administer("ACL SETUSER default >new", "CONFIG SET raft.cluster-password new", "ACL SETUSER default <old");

    private void Administer(params string[] requests) => Assert.That(_admin.Pipeline(requests), Is.All.EqualTo("OK"));
}
