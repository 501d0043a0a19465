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
        Assert.That(await Tool(old).RunAsync(ExitCode.Success, "--finish"), Does.Not.Contain("warning"));
    }

    [Test]
    public async Task AnOrdinarySource_GetsNoWarning_AndEveryTypeIsCompared(
        [Values(RealRedis.RedisServer, RealRedis.Redis8, RealRedis.Valkey)] string program)
    {
        using RealRedis old = await RealRedis.StartWithFileAsync(program, ClientProfile.Plain, []);
        await old.RunAsync(
        [
            "SET key old", "SET brief 1 EX 50", "SET lasting 1 EX 5000", "RPUSH list a b", "HSET hash f v",
            "SADD set a", "PFADD counted a", "SELECT 3", "ZADD scores 0.1 a -0 b inf c",
            $"XADD jobs 1-1 f {new string('x', 16378)}",
        ]);
        using CancellationTokenSource done = new();
        Task busy = Task.Run(async () =>
        {
            using TestClient client = await old.ConnectAsync();
            while (!done.IsCancellationRequested)
                await client.AskAsync(Random.Shared.Next(2) == 0 ? ["SET", "lock", "1"] : ["DEL", "lock"]);
        });
        MigrateTool tool = new([.. Arguments(old), "--yes"])
        {
            OnLine = line => line.Contains("agrees", StringComparison.Ordinal) ? StopAsync() : Task.CompletedTask,
        };

        Assert.That(await tool.RunAsync(ExitCode.Success), Does.Not.Contain("warning").And.Contain("sides agrees"));

        await AssertMovedAsync(old);
        Assert.That(await Tool(old).RunAsync(ExitCode.Success, "--back"), Does.Not.Contain("warning"));
        Assert.That(await old.AskAsync("SET", "key", "back", "GET"), Is.EqualTo("$new"));

        async Task StopAsync()
        {
            await done.CancelAsync();
            await busy;
        }
    }

    [TestCase("'SET', 'key', 'new'", "key")]
    [TestCase("'HSET', 'hash', 'f', 'w'", "hash")]
    [TestCase("'PEXPIRE', 'key', 5000000", "key")]
    [TestCase("'DEL', 'hash'", "hash")]
    public async Task SidesThatDiffer_AreNotCutOver(string write, string key)
    {
        using RealRedis old = await StartOldAsync();
        await old.AskAsync("HSET", "hash", "f", "v");
        await Tool(old).KillAtAsync("the cluster has copied");
        await old.AskAsync("EVAL", $"redis.set_repl(redis.REPL_NONE) redis.call({write})", "0");

        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain($"differ in the key '{key}'"));

        Assert.That(await old.InfoAsync("role"), Is.EqualTo("master"));
    }

    [Test]
    public async Task WhatTheClientsUse_IsChecked_EvenWithoutKeysOrStatistics()
    {
        using RealRedis old = await StartOldAsync(
            "databases 32", "rename-command FLUSHALL \"\"", "rename-command FLUSHDB secret-flush");
        await old.RunAsync(["VADD vectors VALUES 1 1 one", "CONFIG RESETSTAT"]);
        using TestClient worker = await old.ConnectAsync();
        await worker.AskAsync("SELECT", "20");

        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain("uses database 20")
            .And.Contain("rename-command for: flushall, flushdb").And.Contain("has been renamed: flushdb")
            .And.Contain("lacks the types: vectorset").And.Not.Contain("secret-flush"));
    }

    [Test]
    public async Task TheAnnouncedAddress_CarriesTheCutOver()
    {
        using RealRedis old = await StartOldAsync();
        using Relay mapped = new(long.MaxValue) { Target = Node.Port };
        mapped.Begin();
        await Node.AskAsync(
            "CONFIG", "SET", "replica-announce-ip", "localhost", "replica-announce-port", $"{mapped.Port}");

        Assert.That(await Tool(old).RunAsync(ExitCode.Success), Does.Contain($"  replicaof localhost {mapped.Port}"));

        await AssertMovedAsync(old);
    }

    [Test]
    public async Task ARehearsal_CanBeReplaced([Values] bool usesRealSource)
    {
        using RealRedis real = await StartOldAsync(), test = await StartOldAsync();
        if (usesRealSource)
        {
            await new MigrateTool(Arguments(real)).RunAsync(Failed);
            await Tool(real).RunAsync(ExitCode.Success, "--abort");
        }
        else
        {
            await Tool(test).RunAsync(ExitCode.Success);
        }

        Assert.That(await Node.AskAsync("SET", "key", "tried"), Is.EqualTo("+OK"));
        Assert.That(await Tool(real).RunAsync(Failed), Does.Contain("With --replace").And.Not.Contain("REPLICAOF"));

        await Tool(real).RunAsync(ExitCode.Success, "--replace");

        await AssertMovedAsync(real);
    }

    [Test]
    public async Task AfterACutOverByHand_NeitherSideIsErased_AndNoAdviceErasesTheOldOne()
    {
        using RealRedis old = await StartOldAsync();
        await new MigrateTool(Arguments(old)).RunAsync(Failed);
        await Node.AskAsync("REPLICAOF", "NO", "ONE");
        await Node.AskAsync("SET", "key", "new");

        foreach (string option in (string[])["--replace", "--abort", "--back"])
        {
            Assert.That(await Tool(old).RunAsync(Failed, option),
                Does.Contain("both masters").And.Not.Contain($"send {old.Address}"));
        }

        Assert.That(await Node.AskAsync("GET", "key"), Is.EqualTo("$new"));
    }

    [Test]
    public async Task AbortAndBack_ChangeNothing_AtTheWrongStage()
    {
        using RealRedis old = await StartOldAsync();
        Assert.That(await Tool(old).RunAsync(ExitCode.Success, "--abort"), Does.Contain("no migration has begun"));
        Assert.That(await Node.AskAsync("CONFIG", "GET", "replica-priority"), Does.EndWith("$100]"));
        Assert.That(await Tool(old).RunAsync(Failed, "--back"), Does.Contain("does not follow it"));
        await Tool(old).RunAsync(ExitCode.Success);

        Assert.That(await Tool(old).RunAsync(Failed, "--abort"), Does.Contain("migrate --back"));
        await Tool(old).RunAsync(ExitCode.Success, "--back", "--dry-run");
        Assert.That(await new MigrateTool(Arguments(old)).RunAsync(Failed, "--back"), Does.Contain("not confirmed"));

        await AssertMovedAsync(old);
    }

    [TestCase("allkeys-lru", "evict keys")]
    [TestCase("noeviction", "refuse writes")]
    public async Task AnOldMaster_WithTooLittleMemory_IsNotPromoted(string policy, string consequence)
    {
        using RealRedis old = await StartOldAsync("maxmemory 5mb", $"maxmemory-policy {policy}");
        await Tool(old).RunAsync(ExitCode.Success);
        await Node.AskAsync("EVAL", "for i = 1, 8000 do redis.call('SET', i, string.rep('x', 1000)) end", "0");
        string keys = await Node.AskAsync("DBSIZE");

        Assert.That(await Tool(old).RunAsync(Failed, "--back"), Does.Contain($"old master would {consequence}"));

        await old.AskAsync("CONFIG", "SET", "maxmemory", "50mb");
        await Tool(old).RunAsync(ExitCode.Success, "--back");
        Assert.That(await old.AskAsync("DBSIZE"), Is.EqualTo(keys));
    }

    [Test]
    public async Task AnOldMaster_ThatHasSkippedAWrite_IsNotPromoted()
    {
        using RealRedis old = await StartOldAsync("rename-command HINCRBY \"\"");
        await Tool(old).RunAsync(ExitCode.Success);
        await Node.AskAsync("HINCRBY", "skipped", "f", "5");

        Assert.That(await Tool(old).RunAsync(Failed, "--back"), Does.Contain("failed to run replicated commands (1)"));

        Assert.That(await Node.AskAsync("HINCRBY", "skipped", "f", "1"), Is.EqualTo(":6"));
    }

    [Test]
    public async Task AnOldMaster_ThatLosesItsDataOnTheWayBack_DoesNotReplaceTheClusters()
    {
        using RealRedis old = await StartOldAsync(), restarted = await StartOldAsync();
        using Relay address = new(long.MaxValue) { Target = old.Port };
        address.Begin();
        MigrateTool tool = new(["--from", $"127.0.0.1:{address.Port}", Node.Address, "--yes"]);
        await tool.RunAsync(ExitCode.Success);
        await AssertMovedAsync(old);
        await tool.KillAtAsync($"{address.Port} is the master", "--back");
        address.Target = restarted.Port;

        Assert.That(await tool.RunAsync(Failed, "--back"), Does.Contain("may lack writes of the cluster"));
        Assert.That(await tool.RunAsync(Failed, "--replace"), Does.Contain("the way back has begun"));

        Assert.That(await Node.AskAsync("GET", "key"), Is.EqualTo("$new"));
    }

    [Test]
    public async Task AFailedRun_LeavesAFile_WithWhichTheOldMasterRestartsAsBefore()
    {
        using RealRedis old = await StartOldAsync("replica-read-only no", "masterauth own");
        using CancellationTokenSource stop = new();
        MigrateTool stopped = new([.. Arguments(old), "--yes"])
        {
            OnLine = line => line == "the old servers are prepared" ? stop.CancelAsync() : Task.CompletedTask,
            Stop = stop.Token,
        };

        await stopped.RunAsync(Failed);

        using RealRedis restarted = await RealRedis.StartWithFileAsync(
            RealRedis.Redis8, ClientProfile.Plain, await File.ReadAllLinesAsync(old.ConfigurationFile));
        foreach (string option in (string[])["replica-read-only no", "masterauth own", "cluster-announce-hostname "])
        {
            Assert.That(await restarted.AskAsync("CONFIG", "GET", option.Split(' ')[0]),
                Does.EndWith($"${option.Split(' ')[1]}]"));
        }
    }

    [Test]
    public async Task AMasterOfRedisCluster_CopiesItsKeys_AsTheManualSays()
    {
        using RealRedis old = await RealRedis.StartWithFileAsync(
            RealRedis.Redis8, ClientProfile.Plain, ["cluster-enabled yes", $"cluster-port {LoopbackPorts.Next()}"]);
        await old.AskAsync("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
        await Eventually.TrueAsync("its slots", async () => await old.AskAsync("SET", "key", "old") == "+OK");

        await old.RunAsync([$"MIGRATE 127.0.0.1 {Node.Port} \"\" 0 5000 COPY KEYS key"]);

        Assert.That(await Node.AskAsync("GET", "key"), Is.EqualTo("$old"));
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
        using RealRedis restarted = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain);
        using Relay address = new(long.MaxValue) { Target = old.Port };
        address.Begin();
        MigrateTool tool = new(["--from", $"127.0.0.1:{address.Port}", Node.Address, "--yes", "--replace"]);
        await tool.RunAsync(ExitCode.Success);
        address.Target = restarted.Port;

        Assert.That(await tool.RunAsync(Failed), Does.Contain("both masters")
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

        old.Kill();
        Assert.That(await Tool(old).RunAsync(ExitCode.Success, "--finish", "--password", "admin-secret"),
            Does.Contain("Remove its masteruser and masterauth"));
        Assert.That(await Node.AskAsync("ACL", "USERS"), Is.EqualTo("[$default]"));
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

        old.Kill();
        using ServerProcess finish = ServerProcess.Start(new Dictionary<string, string> { ["MIGRATE_FROM_AUTH"] = "a" },
            ["migrate", "--finish", "--from-user", "admin", .. Arguments(old)]);
        Assert.That(await finish.ExitAsync(), Is.Zero, () => finish.Output);
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "GET", "masterauth"), Does.EndWith("$]"));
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
    [TestCase("user default on nopass ~* &* +@all -acl -client|unpause", "may not send CLIENT UNPAUSE")]
    [TestCase("rename-command CLIENT \"\"", "may not send CLIENT LIST")]
    [TestCase("rename-command PUBSUB \"\"", "problem: .* refuses PUBSUB NUMSUB")]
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

    [Test]
    public async Task AFollowerOfAnEarlierRelease_IsNamedBeforeAnyChange([Values] bool goesBack)
    {
        Cluster = new TestCluster("--raft.max-group-version", "14");
        await Cluster.AddAsync();
        await Cluster.FormAsync();
        using RealRedis old = await StartOldAsync();
        if (goesBack)
            await Tool(old).RunAsync(ExitCode.Success);

        TestNode earlier = Cluster.Place("earlier", LoopbackPorts.Next());
        earlier.Program = await ReleaseBuild.ServerAsync(Released.V0150);
        earlier.Start();
        await earlier.ReadyAsync();
        Assert.That(await earlier.AskAsync("RAFT.CLUSTER", "JOIN", Node.Address), Is.EqualTo("+OK"));
        await Cluster.SettledAsync();

        Assert.That(await Tool(old).RunAsync(Failed, goesBack ? ["--back"] : []),
            Does.Contain($"to release 0.16.0 or later: {earlier.Address}\n"));

        Assert.That(await Node.AskAsync("SET", "key", "new", "GET"), Is.EqualTo(goesBack ? "$old" : "(nil)"));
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
    public async Task AHandOver_ThatHangs_IsAborted()
    {
        using RealRedis old = await StartOldAsync();
        using Relay mapped = new(long.MaxValue) { Target = Node.Port }, silent = new(limit: 0) { Target = Node.Port };
        mapped.Begin();
        silent.Begin();
        await Node.AskAsync("CONFIG", "SET", "replica-announce-port", $"{mapped.Port}");
        MigrateTool tool = new(Arguments(old))
        {
            OnLine = line =>
            {
                mapped.Target = line.Contains(HandsOver, StringComparison.Ordinal) ? silent.Port : Node.Port;
                return Task.CompletedTask;
            },
        };

        Assert.That(await tool.RunAsync(Failed, "--yes"), Does.Contain("accepts writes as before"));

        Assert.That(old.Log, Does.Contain("manually aborted"));
        Assert.That(await old.AskAsync("SET", "during", "1"), Is.EqualTo("+OK"));
        await Tool(old).RunAsync(ExitCode.Success);
        Assert.That(await Node.AskAsync("GET", "during"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task AHandOver_ToAFrozenLeader_ReleasesTheWritesWithoutIt_EvenAfterCtrlC()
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

        Assert.That(await tool.RunAsync(Failed, "--yes"), Does.Contain("is still the master"));

        Assert.That(await old.AskAsync("CONFIG", "GET", "repl-ping-replica-period"), Does.EndWith("$3600]"));
        await Tool(old).RunAsync(ExitCode.Success);
        Assert.That(await Node.AskAsync("GET", "during"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task AFailover_ThatAKilledRunHasLeft_IsVoidedBeforeAnyWrite_WithoutTheLink_AndDespiteTwoSignals()
    {
        using RealRedis old = await StartOldAsync("masterauth wrong");
        await new MigrateTool(Arguments(old)).RunAsync(Failed);
        Assert.That(await old.AskAsync("FAILOVER"), Is.EqualTo("+OK"));
        await Eventually.TrueAsync("it to connect", async () => await old.InfoAsync("role") == "slave");
        Node.Process.Kill();

        using ServerProcess tool = ServerProcess.Start(["migrate", .. Arguments(old)]);
        await tool.PrintedAsync("is in a FAILOVER");
        tool.Terminate();
        await Task.Delay(100); // signals that arrive together count as one
        tool.Terminate();
        await Eventually.TrueAsync("the abort", async () => await old.InfoAsync("role") == "master");
        Task<string> write = old.AskAsync("SET", "key", "newer");
        Assert.That(await write.EndsWithinAsync(TimeSpan.FromSeconds(1)), Is.False);
        Node.Start("--masterauth", "wrong");

        Assert.That(await write, Is.EqualTo("+OK"));

        Assert.That(await InfoField.ReadAsync(Node, "raft_source_replid"),
            Is.EqualTo(await old.InfoAsync("master_replid")));
        Assert.That(await InfoField.ReadAsync(Node, "master_link_status"), Is.EqualTo("down"));
        Assert.That(await tool.ExitAsync(), Is.EqualTo(Failed));
    }

    /// <summary>The reply is late for the same reason as in the next test.</summary>
    [Test]
    public async Task ALeader_ThatDiesBeforeItsReply_LeavesOneMaster([Values] bool isToolKilled)
    {
        Cluster = await TestCluster.FormAsync(3);
        using RealRedis old = await StartOldAsync();
        TestNode leader = await Cluster.LeaderAsync();
        await leader.AskAsync("CONFIG", "SET", "change-stream", "changes", "raft.snapshot-delay", "30");
        await new MigrateTool(Arguments(old)).RunAsync(Failed);
        await old.AskAsync("SET", "recorded", "1");
        string[] arguments = ["--yes", "--from", old.Address, (await Cluster.FollowerAsync()).Address];
        using ServerProcess tool = ServerProcess.Start(["migrate", .. arguments]);
        await leader.PrintedAsync("has promoted the cluster");
        if (isToolKilled)
            tool.Kill();

        leader.Process.Kill();

        if (isToolKilled)
        {
            await Eventually.TrueAsync("Redis to abort", async () => await old.InfoAsync("role") == "master");
            Task<string> write = old.AskAsync("SET", "key", "lost");
            await new MigrateTool(arguments).RunAsync(ExitCode.Success);
            Assert.That(() => write, Throws.Exception, "its connection is closed");
        }
        else
        {
            Assert.That(await tool.ExitAsync(), Is.Zero, () => tool.Output);
        }

        Assert.That(await old.AskAsync("SET", "key", "lost"), Does.StartWith("-READONLY"));
        Assert.That(await (await Cluster.LeaderAsync()).AskAsync("MGET", "key", "recorded"), Is.EqualTo("[$old, $1]"));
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

    [Test]
    public async Task ANodeWithAnAclFile_ThatIsDown_FailsTheChecks()
    {
        using RealRedis old = await StartOldAsync("user app on >a +get");
        Cluster = new TestCluster();
        foreach (string file in ((string[])["1.acl", "2.acl", "3.acl"]).Select(one => Path.Combine(Cluster.Root, one)))
        {
            await File.WriteAllTextAsync(file, "");
            await Cluster.AddAsync("--aclfile", file);
        }

        await Cluster.FormAsync();
        Cluster.Nodes[2].Process.Kill();
        await Eventually.TrueAsync("the leader to miss it", async () =>
            (await (await Cluster.LeaderAsync()).InfoAsync()).Members.Any(member => !member.Answers));

        Assert.That(await Tool(old).RunAsync(Failed), Does.Contain($"problem: the node {Cluster.Nodes[2].Address}"));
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
