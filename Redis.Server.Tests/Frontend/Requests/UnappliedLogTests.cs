using NUnit.Framework;
using Redis.Server.Tests.Frontend.Health;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Requests;

/// <summary>A node that has restarted gives no answer from the state that it had before the end of its log.</summary>
internal sealed class UnappliedLogTests : FreshSimulation
{
    private const string AllRights = "~* &* +@all";

    private static readonly (string Request, string Reply)[] Questions =
    [
        ("CONFIG GET change-stream*", "change-stream, changes"),
        ("CONFIG GET port timeout", "timeout, 70"),
        ("RAFT.CONFIG GET client-scope", "group"),
        ("CONFIG SET change-stream changes", "OK"),
        ("ACL USERS", "app"),
        ("ACL LIST", "user app"),
        ("ACL GETUSER app", "+@all"),
        ("ACL DRYRUN app GET k", "OK"),
        ("INFO keyspace", "db0:keys=2"),
        ("CLUSTER COUNTKEYSINSLOT 7629", "1"),
        ("PUBSUB NUMPAT", "0"),
    ];

    [Test]
    public void QuestionsAboutLoggedState_WaitForTheElection()
    {
        CrashAllAndStartOne();
        SimulatedClient[] clients = [.. Questions.Select(question => Ask(question.Request))];
        Cluster.RunFor(1000);
        Cluster[1].Start();

        using IDisposable all = Assert.EnterMultipleScope();
        foreach ((SimulatedClient client, (string request, string reply)) in clients.Zip(Questions))
            Assert.That(client.Read(), Does.Contain(reply), request);
    }

    [TestCase("--raft.proxy-response-timeout 2000")]
    [TestCase("--raft.follower-proxy no")]
    public void QuestionsAboutLoggedState_AreRefused_WhileThereIsNoLeader(string options)
    {
        Cluster[3].Options = options;
        CrashAllAndStartOne();

        using IDisposable all = Assert.EnterMultipleScope();
        foreach (string request in Questions.Select(one => one.Request).Concat(["SAVE", "BGSAVE", "BGREWRITEAOF"]))
            Assert.That(Cluster[3].Call(request), Does.StartWith("-LOADING"), request);

        Assert.That(Cluster[3].Call("PSYNC ? -1"), Does.StartWith("-LOADING"));
    }

    [Test]
    public void TheNodesOwnState_IsShownAtOnce()
    {
        CrashAllAndStartOne();
        TimeSpan began = Cluster.Now;

        using IDisposable all = Assert.EnterMultipleScope();
        Assert.That(Cluster[3].Call("CONFIG GET port"), Is.EqualTo("[port, 6379]"));
        Assert.That(Cluster[3].Call("CONFIG GET *"), Does.Contain("port, 6379").And.Not.Contain("change-stream"));
        Assert.That(Cluster[3].Call("RAFT.CONFIG GET *"), Does.Contain("id, 3").And.Not.Contain("client-scope"));
        Assert.That(Cluster[3].Call("CONFIG SET timeout 5 slowlog-max-len 5"), Does.Contain("is set at this node"));
        Assert.That(Cluster[3].Call("INFO"), Does.Contain("redis_version:8.8"));
        Assert.That(Cluster[3].Call("HELLO 2"), Does.Contain("version, 8.8"));
        Assert.That(Cluster.Now - began, Is.LessThan(TimeSpan.FromSeconds(1)));
    }

    [Test]
    public void ANodeThatHasCaughtUpOnce_AnswersInALaterOutage()
    {
        CrashAllAndStartOne();
        Cluster[1].Start();
        Cluster[3].Call("CONFIG GET timeout");
        Cluster[1].Crash();
        Cluster.RunUntil(() => !Cluster[3].KnowsLeader);

        Assert.That(Cluster[3].Call("CONFIG GET timeout"), Is.EqualTo("[timeout, 70]"));
        Assert.That(Cluster[3].Call("AUTH app wrong"), Does.StartWith("-WRONGPASS"));
    }

    [Test]
    public void ALoginOrPermissionThatOnlyTheLogHas_GetsAnErrorThatClientsRetry()
    {
        Cluster[3].Options = "--raft.follower-proxy no --user reader on nopass";
        CrashAllAndStartOne("ACL SETUSER reader on nopass ~* +get");

        using IDisposable all = Assert.EnterMultipleScope();
        Assert.That(Cluster[3].Call("AUTH app secret"), Does.StartWith("-LOADING"));
        Assert.That(Cluster[3].Call("HELLO 3 AUTH app secret"), Does.StartWith("-LOADING"));
        Assert.That(Cluster[3].Call("AUTH secret"), Does.StartWith("-LOADING"));
        Assert.That(Cluster[3].Connect().Pipeline("AUTH reader any", "GET k")[1], Does.StartWith("-LOADING"));
    }

    [Test]
    public void APasswordThatTheLogRevokes_LosesItsConnection()
    {
        Cluster[3].Options = $"--user ops on >old >kept {AllRights}";
        Cluster[3].Restart();
        Cluster.RunFor(2000);
        CrashAllAndStartOne($"ACL SETUSER ops on >kept {AllRights}");
        SimulatedClient revoked = Cluster[3].Connect(), kept = Cluster[3].Connect();
        Assert.That(revoked.Call("AUTH ops old"), Is.EqualTo("OK"));
        Assert.That(kept.Call("AUTH ops kept"), Is.EqualTo("OK"));

        Cluster[1].Start();

        Assert.That(kept.Call("GET k"), Is.EqualTo("v"));
        Assert.That(revoked.IsClosed);
    }

    [Test]
    public void AnOperator_ChangesThePassword_AndStaysConnected()
    {
        CrashAllAndStartOne();

        Assert.That(Cluster[3].Connect().Pipeline(
                "CONFIG SET requirepass one", "AUTH one", "CONFIG SET requirepass two", "AUTH wrong", "ECHO OK"),
            Is.EqualTo(["OK", "OK", "OK", "-WRONGPASS invalid username-password pair or user is disabled.", "OK"]));
    }

    [Test]
    public void Status_WithAPasswordThatTheNodeDoesNotNeed_ShowsTheNode()
    {
        CrashAllAndStartOne();
        using HealthViews views = new(Cluster);

        Assert.That(views.Status(Cluster[3], "--password", "spare").Text, Is.EqualTo(views.Status(Cluster[3]).Text));
    }

    [Test]
    public void AMemberThatDoesNotKnowTheToolsLogin_CountsAsRunning()
    {
        Cluster[3].Options = $"--user ops on >new {AllRights}";
        CrashAllAndStartOne();
        Cluster.Network.Cut(2, 3);
        Cluster.Network.Cut(3, 2);
        Cluster[2].Start();
        Cluster.RunUntil(() => Cluster[2].IsLoaded);
        using HealthViews views = new(Cluster);

        Assert.That(views.Status(Cluster[3], "--can-stop", "--user", "ops", "--password", "new").Text,
            Does.Contain("must not be stopped"));
    }

    private void CrashAllAndStartOne(params string[] more)
    {
        Cluster[1].Connect().Pipeline(["CONFIG SET change-stream changes timeout 70 raft.client-scope group",
            $"ACL SETUSER app on >secret {AllRights}", "SET k v", .. more]);
        Cluster.Converge();
        Cluster.RunFor(100);
        foreach (SimulatedNode node in Cluster.Nodes)
            node.Crash();

        // The crash comes before the node has copied its users from the log.
        Cluster[3].Disk.Put(Cluster[3].Disk.Paths.Single(path => Path.GetFileName(path) == "raft.users"), null);
        Cluster[3].Start();
        Cluster.RunUntil(() => Cluster[3].IsLoaded);
    }

    private SimulatedClient Ask(string request)
    {
        SimulatedClient client = Cluster[3].Connect();
        client.Send(request);
        return client;
    }
}
