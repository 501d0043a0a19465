using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tests.Releases;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>migrate without Sentinels: its checks, its question, and what it does when a step fails.</summary>
[Category("Long")]
[Platform("Linux")]
internal sealed class MigrateTests() : FreshCluster(1)
{
    private const int Failed = ExitCode.CommandFailed;
    private const string HandsOver = " hands over to ";

    private TestNode Node => Cluster.Nodes[0];

    [Test]
    public async Task AMove_CopiesUsersAndData_AsksFirst_AndLeavesAReplica()
    {
        using RealRedis old = await StartOldAsync("user app on >a ~a* +get (%R~b* +strlen)", "user both on >a +get",
            "notify-keyspace-events KEA", "replica-read-only no");
        await old.RunAsync(["SCRIPT LOAD return", "VADD vectors VALUES 1 1 one", "DEL vectors"]);
        await old.RunAsync(["CONFIG SET repl-diskless-sync-delay 2"]);
        await Node.AskAsync("ACL", "SETUSER", "both", "on", ">b", "+get");

        string declined = await new MigrateTool(Arguments(old)) { Input = "no\n" }.RunAsync(Failed);
        Assert.That(declined, Does.Contain("not confirmed").And.Contain("modules vectorset")
            .And.Contain($"{old.Address}: connecting\r").And.Contain("commands that the cluster lacks: VADD")
            .And.Contain("cached scripts are not copied")
            .And.Contain("notify-keyspace-events is 'AKE' there").And.Contain("user both, which differs in passwords"));
        Assert.That(await old.AskAsync("SET", "later", "1"), Is.EqualTo("+OK"));

        string output = await new MigrateTool(Arguments(old)) { Input = "migrate\r\n" }.RunAsync(ExitCode.Success);

        Assert.That(output, Does.Contain($"get READONLY. Connect them to {Node.Address}")
            .And.Contain($"  replicaof 127.0.0.1 {Node.Port}").And.Contain("  replica-priority 0"));
        Assert.That(await Node.AskAsync("ACL", "GETUSER", "app"),
            Is.EqualTo(await old.AskAsync("ACL", "GETUSER", "app")));
        Assert.That(await Node.AskAsync("AUTH", "both", "b"), Is.EqualTo("+OK"));
        Assert.That(await Node.AskAsync("GET", "later"), Is.EqualTo("$1"));
        await AssertMovedAsync(old);
        Assert.That(await Tool(old).RunAsync(Failed, "--finish"), Does.Contain("stop these old servers"));
        old.Kill();
        await Tool(old).RunAsync(ExitCode.Success, "--finish");
    }

    [Test]
    public async Task OtherData_IsReplacedOnlyOnRequest_AndAPromotedClusterNever()
    {
        using RealRedis old = await StartOldAsync();
        await Node.AskAsync("SET", "other", "1");
        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain("With --replace"));
        Assert.That(await Node.AskAsync("GET", "other"), Is.EqualTo("$1"));
        await Tool(old).RunAsync(ExitCode.Success, "--replace");
        Assert.That(await Node.AskAsync("SET", "other", "2", "GET"), Is.EqualTo("(nil)"));

        // As after a restart from its original file.
        await old.AskAsync("REPLICAOF", "NO", "ONE");
        Assert.That(await Tool(old).RunAsync(Failed, "--replace"), Does.Contain("both masters")
            .And.Contain("has accepted writes").And.Contain($"send {old.Address} REPLICAOF 127.0.0.1 {Node.Port}"));
        Assert.That(await Node.AskAsync("GET", "other"), Is.EqualTo("$2"));

        await old.AskAsync("REPLICAOF", "127.0.0.1", $"{Node.Port}");
        await Tool(old).RunAsync(ExitCode.Success);
        await AssertMovedAsync(old);
    }

    [Test]
    public async Task AnOldMaster_ThatReturnsEmpty_IsNotPresentedAsTheSafeChoice()
    {
        using RealRedis old = await StartOldAsync();
        await Tool(old).RunAsync(ExitCode.Success);
        using RealRedis restarted = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);

        Assert.That(await Tool(restarted).RunAsync(Failed), Does.Contain("both masters")
            .And.Contain("may have lost data that the cluster has").And.Not.Contain("accepted no write"));
    }

    [Test]
    public async Task AnOldMaster_WhoseLoginTheClusterRefuses_GetsOneOfItsOwn()
    {
        using RealRedis old = await StartOldAsync("masterauth wrong-secret");
        await Node.AskAsync("CONFIG", "SET", "requirepass", "admin-secret");
        Node.Profile = new ClientProfile(null, null, "admin-secret");

        string output = await Tool(old).RunAsync(ExitCode.Success, "--password", "admin-secret");

        await AssertMovedAsync(old);
        string password = (await old.AskAsync("CONFIG", "GET", "masterauth")).Split('$')[^1].TrimEnd(']');
        Assert.That(output,
            Does.Contain("  masteruser migrate-replica").And.Not.Contain("-secret").And.Not.Contain(password));
    }

    [Test]
    public async Task NodesWithAclFiles_EachGetTheUsers_AndTheLoginForTheOldMaster()
    {
        using RealRedis old = await RealRedis.StartWithFileAsync(RealRedis.Redis8,
            new ClientProfile(null, null, "admin", "a"), ["user default off", "user admin on >a ~* &* +@all"]);
        Cluster = new TestCluster();
        string[] files = [Path.Combine(Cluster.Root, "1.acl"), Path.Combine(Cluster.Root, "2.acl")];
        foreach (string file in files)
        {
            await File.WriteAllTextAsync(file, "");
            await Cluster.AddAsync("--aclfile", file);
        }

        await Cluster.FormAsync();

        using ServerProcess tool = ServerProcess.Start(
            new Dictionary<string, string> { ["MIGRATE_FROM_AUTH"] = "a\r\n" },
            ["migrate", "--yes", "--from-user", "admin", .. Arguments(old)]);

        Assert.That(await tool.ExitAsync(), Is.Zero, () => tool.Output);
        Assert.That(files.Select(File.ReadAllText), Has.All.Contain("user admin on"));
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "GET", "masteruser"), Does.EndWith("$admin]"));
    }

    [Test]
    public async Task APlainSource_HandsOverToNodesWithTls_OnceItHasACertificate()
    {
        using TestAuthority authority = new("ours");
        Cluster = await TestCluster.FormAsync(1, new ClientProfile(authority, null),
            [.. authority.ServerOptions("node"), "--tls-cluster", "yes", "--tls-auth-clients", "no"]);
        using RealRedis old = await StartOldAsync();
        string[] tls = ["--tls", "--cacert", authority.CaFile];
        Assert.That(await Tool(old).RunAsync(Failed, tls), Does.Contain("has no tls-cert-file"));

        await old.AskAsync(["CONFIG", "SET", .. authority.ServerOptions("old").Select(word => word.TrimStart('-'))]);

        Assert.That(await Tool(old).RunAsync(ExitCode.Success, tls), Does.Contain("  tls-replication yes"));
        await AssertMovedAsync(old);
    }

    [TestCase("requirepass old-secret", "NOAUTH.*MIGRATE_FROM_AUTH")]
    [TestCase("replicaof 127.0.0.1 1", "is a replica of 127.0.0.1:1")]
    [TestCase("user default on nopass ~* &* +@all -config|rewrite", "may not send CONFIG REWRITE")]
    [TestCase("user default on nopass ~* &* +@all -psync", "nodes cannot log in")]
    [TestCase("rename-command PSYNC \"\"", "allows no replica(.|\n)*dump.rdb")]
    [TestCase("cluster-enabled yes", "runs in cluster mode")]
    public async Task AnUnfitSource_IsRefused_BeforeAnyChange(string line, string reason)
    {
        using RealRedis old = await RealRedis.StartWithFileAsync(
            RealRedis.Redis8, ClientProfile.Plain, [line, "user app on >a +get"]);

        Assert.That(await Tool(old).RunAsync(Failed), Does.Match(reason));

        Assert.That(await Node.AskAsync("ACL", "USERS"), Is.EqualTo("[$default]"));
        Assert.That(await InfoField.ReadAsync(Node, "role"), Is.EqualTo("master"));
    }

    [Test]
    public async Task AClusterThatIsHeldOrTooSmall_IsRefused()
    {
        Cluster = new TestCluster("--raft.max-group-version", "13", "--maxmemory", "2mb", "--databases", "2")
        {
            Program = await ReleaseBuild.ServerAsync(Released.V0150), // this release does not run at that version
        };
        await Cluster.AddAsync();
        await Cluster.FormAsync();
        using RealRedis old = await StartOldAsync();
        await old.RunAsync(["SELECT 2", "SETRANGE large 8000000 x"]);

        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain("group version 13, and needs 14")
            .And.Contain("would refuse writes").And.Contain("uses database 2"));
    }

    [TestCase(false, "without a configuration file")]
    [TestCase(true, "refuses CONFIG")]
    public async Task ASource_ThatCannotRewriteItsFile_MovesOnlyOnRequest(bool hasFile, string reason)
    {
        using RealRedis old = hasFile ? await StartOldAsync()
            : await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);
        await old.AskAsync("SET", "key", "old");

        // Unlike a lack of permission, this stops root too.
        File.Delete(old.ConfigurationFile);
        Directory.CreateDirectory(old.ConfigurationFile);
        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain(reason).And.Contain("--no-rewrite"));
        Assert.That(await Node.AskAsync("DBSIZE"), Is.EqualTo(":0"));

        await Tool(old).RunAsync(ExitCode.Success, "--no-rewrite");
        await AssertMovedAsync(old);
    }

    [TestCase(RealRedis.Redis8, "rename-command FAILOVER \"\"", "does not allow FAILOVER")]
    [TestCase(RealRedis.Redis8, "rename-command CONFIG \"\"", "does not allow CONFIG")]
    [TestCase(RealRedis.Redis6, "", "before 7.0")]
    public async Task ASource_ThatCannotHandOver_IsCopied_AndTheStepsAreListed(
        string program, string line, string reason)
    {
        using RealRedis old = await RealRedis.StartWithFileAsync(program, ClientProfile.Plain, [line]);
        await old.AskAsync("SET", "key", "old");

        Assert.That(await Tool(old).RunAsync(Failed),
            Does.Contain(reason).And.Contain("3. Send the cluster REPLICAOF NO ONE"));

        Assert.That(await Node.AskAsync("GET", "key"), Is.EqualTo("$old"));
        Assert.That(await old.AskAsync("SET", "key", "newer"), Is.EqualTo("+OK"));
    }

    [Test]
    public async Task ACopy_ThatTheClusterRefuses_IsResumedWithoutTheCause()
    {
        using RealRedis old = await StartOldAsync();
        await old.RunAsync(["VADD vectors VALUES 1 1 one"]);
        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain("the copy has stopped"));

        await old.RunAsync(["DEL vectors"]);
        await Tool(old).RunAsync(ExitCode.Success);
        await AssertMovedAsync(old);
    }

    /// <summary>With equal offsets Redis connects at once, which the timeout of FAILOVER does not cover.</summary>
    [Test]
    public async Task AHandOver_ThatHangs_IsAborted_EvenAfterCtrlC()
    {
        using RealRedis old = await StartOldAsync("repl-ping-replica-period 3600");
        using CancellationTokenSource stop = new();
        MigrateTool tool = new(Arguments(old))
        {
            Stop = stop.Token,
            OnLine = async line =>
            {
                if (line.Contains(HandsOver, StringComparison.Ordinal))
                {
                    await old.WaitForReplicaAsync();
                    Node.Process.Stop();
                    await stop.CancelAsync();
                }
                else if (line.EndsWith("has not handed over", StringComparison.Ordinal))
                {
                    Assert.That(await old.AskAsync("SET", "during", "1"), Is.EqualTo("+OK"));
                    Node.Process.Continue();
                }
            },
        };

        Assert.That(await tool.RunAsync(Failed, "--yes"), Does.Contain("accepts writes as before"));

        Assert.That(old.Log, Does.Contain("manually aborted"));
        await Tool(old).RunAsync(ExitCode.Success);
        Assert.That(await Node.AskAsync("GET", "during"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task AFailover_ThatAKilledRunHasLeft_IsAborted_EvenWithoutTheCluster_AndDespiteTwoSignals()
    {
        using RealRedis old = await StartOldAsync("masterauth wrong");
        await new MigrateTool(Arguments(old)).RunAsync(Failed);
        Assert.That(await old.AskAsync("FAILOVER"), Is.EqualTo("+OK"));
        Node.Process.Kill();

        using ServerProcess tool = ServerProcess.Start(["migrate", .. Arguments(old)]);
        await tool.PrintedAsync("is in a FAILOVER");
        tool.Terminate();
        await Task.Delay(100); // signals that arrive together count as one
        tool.Terminate();
        Assert.That(await tool.ExitAsync(), Is.EqualTo(Failed));

        Assert.That(await old.AskAsync("SET", "key", "newer"), Is.EqualTo("+OK"));
    }

    /// <summary>With a stream of changes, the old master needs a full sync, and waits for a snapshot.</summary>
    [Test]
    public async Task AHandOver_WhoseReplyIsLate_IsNotAborted()
    {
        using RealRedis old = await StartOldAsync();
        Assert.That(await Node.AskAsync("CONFIG", "SET", "change-stream", "changes", "raft.snapshot-delay", "5"),
            Is.EqualTo("+OK"));
        await new MigrateTool(Arguments(old)).RunAsync(Failed);
        await old.AskAsync("SET", "recorded", "1");

        await Tool(old).RunAsync(ExitCode.Success);

        Assert.That(old.Log, Does.Contain("manually aborted"), "it has been turned into a REPLICAOF");
        await AssertMovedAsync(old);
    }

    private static async Task<RealRedis> StartOldAsync(params string[] file)
    {
        RealRedis old = await RealRedis.StartWithFileAsync(RealRedis.Redis8, ClientProfile.Plain, file);
        await old.AskAsync("SET", "key", "old");
        return old;
    }

    private string[] Arguments(RealRedis old) => ["--from", old.Address, Node.Address];

    private MigrateTool Tool(RealRedis old) => new([.. Arguments(old), "--yes"]);

    private async Task AssertMovedAsync(RealRedis old)
    {
        Assert.That(await old.AskAsync("SET", "key", "lost"), Does.StartWith("-READONLY"));
        Assert.That(await Node.AskAsync("SET", "key", "new", "GET"), Is.EqualTo("$old"));
        await Eventually.TrueAsync("the old master to follow", async () => await old.AskAsync("GET", "key") == "$new");
    }
}
