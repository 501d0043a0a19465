using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>
/// Three nodes without a plain-text port: mutual TLS for peers and clients, a password for every user, and a dedicated
/// user for the nodes.
/// </summary>
[Category("Long")]
internal sealed class SecureClusterTests() : FreshCluster(0)
{
    private const string ClusterUser = "nodes";
    private const string ClusterPassword = "between us";

    private readonly TestAuthority _authority = new("ours");
    private readonly TestAuthority _foreign = new("theirs");
    private ClientProfile _admin = null!;

    private string[] Options =>
    [
        .. _authority.ServerOptions("node"), "--tls-cluster", "yes", "--requirepass", "admin's secret",
        "--user", ClusterUser,
        "on", $"#{Redis.Server.Engine.Acl.AclPassword.Hash(System.Text.Encoding.UTF8.GetBytes(ClusterPassword))}",
        "-@all", "+raft.peer", "+raft.node", "+raft.nodeshutdown",
        "--raft.cluster-user", ClusterUser, "--raft.cluster-password", ClusterPassword,
    ];

    [SetUp]
    public async Task StartAsync()
    {
        _admin = new ClientProfile(_authority, _authority.Issue("admin"), "admin's secret");
        Cluster = new TestCluster([.. TestCluster.ProductTiming, .. Options]) { Profile = _admin };
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
    }

    [OneTimeTearDown]
    public void Forget()
    {
        _authority.Dispose();
        _foreign.Dispose();
    }

    [Test]
    public async Task Users_AreTheSameEverywhere_AlsoAfterTheLeadersDeathAndFromASnapshot()
    {
        TestNode leader = await Cluster.LeaderAsync();
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "app", "on", ">app", "~app:*", "+@string",
            "(~log:* +rpush)"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "gone", "on"), Is.EqualTo("+OK"));
        Assert.That(await leader.AskAsync("ACL", "DELUSER", "gone"), Is.EqualTo(":1"));
        ClientProfile app = _admin with { Login = ["app", "app"] };
        using (TestClient client = await leader.ConnectAsync(app))
        {
            Assert.That(await client.AskAsync("SET", "app:1", "before"), Is.EqualTo("+OK"));
            Assert.That(await client.AskAsync("SET", "b", "before"), Does.StartWith("-NOPERM"));
        }

        await Cluster.SettledAsync();
        leader.Process.Kill();
        TestNode next = await Cluster.LeaderAsync();
        using (TestClient client = await next.ConnectAsync(app))
        {
            Assert.That(await client.AskAsync("GET", "app:1"), Is.EqualTo("$before"));
            Assert.That(await client.AskAsync("RPUSH", "log:1", "after"), Is.EqualTo(":1"));
            Assert.That(await client.AskAsync("RPUSH", "app:l", "after"), Does.StartWith("-NOPERM"));
        }

        // One that comes back gets the users from a snapshot, another from the log.
        Assert.That(await next.AskAsync("RAFT.DEBUG", "COMPACT"), Does.StartWith("+OK"));
        leader.Start();
        await leader.ReadyAsync();
        TestNode fourth = await Cluster.AddAsync();
        Assert.That(await fourth.AskAsync("RAFT.CLUSTER", "JOIN", next.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        string[] lists = await Task.WhenAll(Cluster.Nodes.Select(node => node.AskAsync("ACL", "LIST")));
        Assert.That(lists, Is.All.EqualTo(lists[0]));
        Assert.That(lists[0], Does.Contain("user app on sanitize-payload #").And.Not.Contain("user gone"));
    }

    [Test]
    public async Task APeer_MustAuthenticate()
    {
        TestNode node = await Cluster.LeaderAsync();
        RaftInfo info = await node.InfoAsync();
        string[] introduction = ["RAFT.PEER", "3", info.Field("raft_dbid"), "2", $"{info.NodeId}", "127.0.0.1:1"];

        using (TestClient stranger = await node.ConnectAsync(_admin with { Login = [] }))
            Assert.That(await stranger.AskAsync(introduction), Is.EqualTo("-NOAUTH Authentication required."));
        Assert.That(await node.AskAsync("ACL", "SETUSER", "app", "on", ">app", "~*", "+@all", "-raft.peer"),
            Is.EqualTo("+OK"));
        using (TestClient app = await node.ConnectAsync(_admin with { Login = ["app", "app"] }))
        {
            Assert.That(await app.AskAsync(introduction),
                Is.EqualTo("-NOPERM User app has no permissions to run the 'raft.peer' command"));
        }

        Assert.That(
            async () => await node.ConnectAsync(_admin with { Certificate = _foreign.Issue("node") }),
            Throws.InstanceOf<IOException>().Or.InstanceOf<System.Security.Authentication.AuthenticationException>());
        Assert.That(await node.AskAsync("ACL", "DELUSER", "app", ClusterUser),
            Does.StartWith("-ERR the nodes of this cluster log in as 'nodes' and would be locked out"));
        Assert.That(await node.AskAsync("ACL", "SETUSER", ClusterUser, "-raft.peer"),
            Does.StartWith("-ERR the nodes of this cluster"));
        Assert.That(await node.AskAsync("ACL", "SETUSER", ClusterUser, "resetpass", ">new"),
            Does.StartWith("-ERR the nodes of this cluster"));
        Assert.That(await node.AskAsync("ACL", "SETUSER", ClusterUser, ">new"), Is.EqualTo("+OK"));
        using TestClient plain = await TestClient.ConnectAsync(node.Port);
        await plain.SendAsync(TestClient.Encode(new Request(introduction)));
        Assert.That(await plain.IsClosedAsync());
    }

    [Test]
    public async Task Status_ShowsASecureCluster_ToWhoeverHasCredentials()
    {
        string leader = (await Cluster.LeaderAsync()).Address;
        (string cert, string key) = _authority.IssueFiles("operator");
        string[] certificate = ["--tls", "--cacert", _authority.CaFile, "--cert", cert, "--key", key];
        (int code, string text) = Status([leader, .. certificate, "--password", "admin's secret"]);
        Assert.That((code, text.Split('\n').Count(line => line.Contains(" yes ", StringComparison.Ordinal))),
            Is.EqualTo((ExitCode.Success, 3)), text);
        Assert.That(Status(
            [leader, .. certificate, "--user", "default", "--password", "admin's secret", "--json"]).Code,
            Is.EqualTo(ExitCode.Success));

        (string foreignCert, string foreignKey) = _foreign.IssueFiles("operator");
        const string login = "answers: (NOAUTH|WRONGPASS).* set REDISCLI_AUTH";
        const string files = "does not answer. If it runs, check --cacert and --cert";
        (string Advice, string[] Arguments)[] refused =
        [
            (login, [leader, .. certificate]),
            (login, [leader, .. certificate, "--password", "wrong"]),
            ("does not answer. If it needs TLS, add --tls", [leader, "--password", "admin's secret"]),
            ("does not answer. If it needs a client certificate, add --cert",
                [leader, "--tls", "--cacert", _authority.CaFile, "--password", "admin's secret"]),
            ("is not trusted: its certificate .* which is no authority .*; check --cacert",
                [leader, "--tls", "--cacert", _foreign.CaFile, "--cert", cert, "--key", key]),
            (files, [leader, "--tls", "--cacert", _authority.CaFile, "--cert", foreignCert, "--key", foreignKey,
                "--password", "admin's secret"]),
        ];
        foreach ((string advice, string[] arguments) in refused)
        {
            (int exit, string reason) = Status(arguments);
            Assert.That(exit, Is.EqualTo(ExitCode.CommandFailed), string.Join(' ', arguments));
            Assert.That(reason, Does.Match($"^{leader} {advice}"));
        }

        // The JSON has the reason too, and the row of another member has the same text.
        Assert.That(Status([leader, "--tls", "--cacert", _foreign.CaFile, "--cert", cert, "--key", key, "--json"]).Text,
            Does.Contain("not trusted: its certificate"));

        static (int Code, string Text) Status(string[] arguments)
        {
            using StringWriter output = new();
            return (Tool.Run("status", arguments, output), output.ToString().Trim());
        }
    }

    [Test]
    public async Task Backup_NamesTheCause_WhenEitherSideRefusesACertificate()
    {
        using TemporaryDirectory directory = new();
        string leader = (await Cluster.LeaderAsync()).Address;

        // Each of them retries for a while.
        string[] reports = await Task.WhenAll(
            BackUpAsync(trusted: _foreign, issuer: _authority), BackUpAsync(trusted: _authority, issuer: _foreign));

        Assert.That(reports[0], Does.Contain("which is no authority").And.Contain("check --cacert"));
        Assert.That(reports[1], Does.Contain("if the other side has refused a certificate, its log says why"));

        Task<string> BackUpAsync(TestAuthority trusted, TestAuthority issuer)
        {
            (string cert, string key) = issuer.IssueFiles("operator");
            return Tool.RunAsync(ExitCode.CommandFailed, "backup", leader, "--to", directory.Path,
                "--tls", "--cacert", trusted.CaFile, "--cert", cert, "--key", key);
        }
    }

    [Test]
    public async Task ADeletedUser_IsDisconnected_OnEveryNode()
    {
        TestNode leader = await Cluster.LeaderAsync();
        TestNode follower = await Cluster.FollowerAsync();
        Assert.That(await leader.AskAsync("ACL", "SETUSER", "app", "on", ">app", "~*", "&*", "+@all"),
            Is.EqualTo("+OK"));
        await Cluster.SettledAsync();
        ClientProfile app = _admin with { Login = ["app", "app"] };
        using TestClient onLeader = await leader.ConnectAsync(app);
        using TestClient onFollower = await follower.ConnectAsync(app);
        Assert.That(await onLeader.AskAsync("SUBSCRIBE", "c"), Is.EqualTo("[$subscribe, $c, :1]"));
        Assert.That(await onFollower.AskAsync("ACL", "WHOAMI"), Is.EqualTo("$app"));
        Assert.That(await leader.AskAsync("ACL", "DELUSER", "app"), Is.EqualTo(":1"));
        Assert.That(await onLeader.IsClosedAsync() && await onFollower.IsClosedAsync());
        Assert.That(async () => await leader.ConnectAsync(app),
            Throws.InstanceOf<IOException>().With.Message.Contains("WRONGPASS"));
    }

    [Test]
    public async Task ANodeWithoutCredentials_OrOfAnotherAuthority_DoesNotJoin()
    {
        string leader = (await Cluster.LeaderAsync()).Address;
        TestNode unknown = await Cluster.AddAsync("--raft.cluster-password", "wrong");
        Assert.That(await unknown.AskAsync("RAFT.CLUSTER", "JOIN", leader),
            Does.StartWith("-ERR failed to connect to cluster for join").And.Contain("WRONGPASS"));
        ClientProfile itsProfile = new(_foreign, _foreign.Issue("client"), "admin's secret");
        TestNode foreign =
            (await Cluster.AddAsync(1, itsProfile, ["--raft.join-timeout", "5000",
                .. _foreign.ServerOptions("node")]))[0];
        Assert.That(await foreign.AskAsync("RAFT.CLUSTER", "JOIN", leader),
            Does.StartWith("-ERR failed to connect to cluster for join").And.Contain("TLS handshake"));
    }
}
