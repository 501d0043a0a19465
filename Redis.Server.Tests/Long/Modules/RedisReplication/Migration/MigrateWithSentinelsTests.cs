using System.Diagnostics;
using NUnit.Framework;
using NUnit.Framework.Interfaces;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Tests.Applications;

namespace Redis.Server.Tests.Modules.RedisReplication.Migration;

/// <summary>
/// migrate moves a Redis or Valkey with Sentinels, while redis-py, ioredis and StackExchange.Redis write.
/// </summary>
[Category("Long")]
[NonParallelizable]
[Platform("Linux")]
internal sealed class MigrateWithSentinelsTests() : FreshCluster(0)
{
    private const string AdminPassword = "admin-secret";
    private const string HandsOver = " hands over to ", IsMaster = "the cluster is the master";

    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(5);

    // The line that ends each step.
    private static readonly string[] Steps =
    [
        "the checks have passed", "users copied", "the cluster follows", "the cluster has copied",
        "the old servers are prepared", HandsOver, IsMaster, "the Sentinels name", "the old servers are replicas",
    ];

    private static readonly string[] StepsOfAbort =
    [
        "no Sentinel can promote", "have their options back", "has stopped following", "have forgotten the nodes",
    ];

    private static readonly string[] StepsOfBack =
    [
        "the old master is ready", "has paused its writes", "the cluster is read-only", " is the master",
        "the Sentinels name", "have their options back", "the cluster follows",
    ];

    private readonly List<SentinelWriter> _writers = [];
    private readonly List<Relay> _mappedPorts = [];
    private OldDeployment? _old;

    // If there is one, the tool and the nodes reach the old master through it.
    private Relay? _link;

    public enum Fault { ToolIsKilled, LeaderIsKilled, LinkIsCut }

    private OldDeployment Old => _old!;

    private string[] Arguments =>
    [
        "--from", $"127.0.0.1:{_link?.Port ?? Old.Master.Port}", "--sentinel", Old.Sentinels[0].Address,
        "--master-name", OldDeployment.Name, "--yes", Cluster.Running.First().Address,
        .. Old.Authority is { } authority ? ["--tls", "--from-tls", "--cacert", authority.CaFile] : (string[])[],
    ];

    [TearDown]
    public void StopOldServers()
    {
        _writers.ForEach(writer => writer.Dispose());
        _writers.Clear();
        if (TestContext.CurrentContext.Result.Outcome.Status == TestStatus.Failed)
            _old?.Report();

        _old?.Dispose();
        _old = null;
        _link?.Dispose();
        _link = null;
        _mappedPorts.ForEach(relay => relay.Dispose());
        _mappedPorts.Clear();
    }

    [Test]
    public async Task Redis_WithTlsAndPasswords_MovesInAndBack()
    {
        using TestAuthority authority = new("both sides");
        await StartAsync(RealRedis.Redis8, authority);

        // The applications' password is not the cluster's.
        Assert.That(await RunProcessAsync(ExitCode.CommandFailed), Does.Contain("ACL SETUSER default on >PASSWORD"));
        using (ServerProcess plain = ServerProcess.Start(["migrate", .. Arguments.Except(["--from-tls"])]))
        {
            Assert.That(await plain.ExitAsync(), Is.EqualTo(ExitCode.CommandFailed));
            Assert.That(plain.Output, Does.Contain("add --from-tls"));
        }

        await Cluster.Nodes[0].AskAsync("ACL", "SETUSER", "default", $">{OldDeployment.Password}");
        string file = await File.ReadAllTextAsync(Old.Master.ConfigurationFile);
        Assert.That(await RunProcessAsync(ExitCode.Success, "--dry-run"), Does.Contain("watcher would be copied"));
        Assert.That(await File.ReadAllTextAsync(Old.Master.ConfigurationFile), Is.EqualTo(file));
        Assert.That(await Cluster.Nodes[0].AskAsync("ACL", "USERS"), Is.EqualTo("[$default]"));
        Assert.That(await Cluster.Nodes[0].AskAsync("DBSIZE"), Is.EqualTo(":0"));

        Assert.That(await RunProcessAsync(ExitCode.Success),
            Does.Contain("users copied: replica, watcher").And.Contain("  masteruser replica\n"));

        await AssertMovedAsync();
        Assert.That(_writers.Select(writer => writer.LongestPause), Is.All.LessThan(MaxPause));
        Assert.That(await Old.Master.InfoAsync("sync_full"), Is.EqualTo("2"), "the replica's and the cluster's");
        await GoBackAsync();

        await RunProcessAsync(ExitCode.Success, "--abort");
        foreach (TestNode node in Cluster.Nodes)
            Assert.That(await node.AskAsync("CONFIG", "GET", "masterauth"), Is.EqualTo("[$masterauth, $]"));
    }

    [Test]
    public async Task Valkey_MovesIn_AndIsRetired()
    {
        await StartAsync(RealRedis.Valkey);
        MigrateTool tool = new(Arguments);
        Assert.That(await new MigrateTool(["--from", Old.Master.Address, Cluster.Nodes[0].Address])
            .RunAsync(ExitCode.CommandFailed), Does.Contain("add --sentinel"));
        Assert.That(await tool.RunAsync(ExitCode.CommandFailed, "--finish"), Does.Contain("without --finish"));

        Assert.That(await tool.RunAsync(ExitCode.Success),
            Does.Contain("  sentinel monitor mymaster 127.0.0.1 ").And.Contain("  replica-priority 1"));

        await AssertMovedAsync();
        Assert.That(_writers.Select(writer => writer.LongestPause), Is.All.LessThan(MaxPause));
        await AssertSentinelsAreRestoredAsync();

        Old.Master.Kill();
        Assert.That(await tool.RunAsync(ExitCode.CommandFailed, "--finish"),
            Does.Match($"stop these old servers.*{Old.Replica.Address}"));
        Old.Replica.Kill();
        await Old.UntilAllSentinelsAsync("to miss the old servers", async sentinel =>
            (await OldDeployment.ListAsync(sentinel, "REPLICAS")).Count(one => one["flags"] != "slave") == 2);
        await tool.RunAsync(ExitCode.Success, "--finish");
        TestNode leader = await Cluster.LeaderAsync();
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            Assert.That((await OldDeployment.ListAsync(sentinel, "REPLICAS")).Select(one => one["name"]),
                Is.EquivalentTo(Cluster.Nodes.Except([leader]).Select(node => node.Address)));
        }

        // From now on, the Sentinels follow the cluster's failovers by themselves.
        leader.Process.Kill();
        await AssertHeldByClusterAsync();
    }

    [Test]
    public async Task NodesBehindMappedPorts_AreKnownByThese_AndReplaceEachOther()
    {
        await StartAsync(RealRedis.Redis8);
        foreach (TestNode node in Cluster.Nodes)
        {
            _mappedPorts.Add(new Relay(long.MaxValue) { Target = node.Port });
            _mappedPorts[^1].Begin();
            await node.AskAsync("CONFIG", "SET", "replica-announce-port", $"{_mappedPorts[^1].Port}");
        }

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);
        (await Cluster.LeaderAsync()).Process.Kill();

        await AssertHeldByClusterAsync();
        int[] ports = [.. _mappedPorts.Select(relay => relay.Port), Old.Master.Port, Old.Replica.Port];
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            Dictionary<string, string>[] known = [.. await OldDeployment.ListAsync(sentinel, "MASTERS"),
                .. await OldDeployment.ListAsync(sentinel, "REPLICAS")];
            Assert.That(known.Select(one => one["port"]).Except(ports.Select(one => $"{one}")), Is.Empty);
        }
    }

    [Test]
    public async Task TheTool_IsKilledAfterEachStep()
    {
        await StartAsync(RealRedis.Redis8);
        foreach (string step in Steps)
        {
            using ServerProcess tool = ServerProcess.Start(["migrate", .. Arguments]);
            TaskCompletionSource killed = new();
            using Process process = Process.GetProcessById(tool.Id);
            tool.Printed = line =>
            {
                if (line.Contains(step, StringComparison.Ordinal) && killed.TrySetResult())
                    process.Kill();
            };
            await tool.ExitAsync();
            await TestContext.Out.WriteLineAsync($"killed after '{step}':\n{tool.Output}");
            Assert.That(killed.Task.IsCompleted, $"it has not come to '{step}'");
        }

        await RunProcessAsync(ExitCode.Success);
        await AssertMovedAsync();
        await AssertSentinelsAreRestoredAsync();
    }

    [Test]
    public async Task TheLeader_IsKilledAfterEachStep()
    {
        await StartAsync(RealRedis.Valkey);
        Queue<string> steps = new(Steps);
        MigrateTool tool = new(Arguments)
        {
            OnLine = async line =>
            {
                if (!steps.TryPeek(out string? step) || !line.Contains(step, StringComparison.Ordinal))
                    return;

                steps.Dequeue();
                await RestartNodesAsync();
                (await Cluster.LeaderAsync()).Process.Kill();
            },
        };

        await tool.RunAsync(ExitCode.Success);

        Assert.That(steps, Is.Empty);
        await AssertHeldByClusterAsync();
        await RestartNodesAsync();
        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);
        await AssertMovedAsync();
    }

    [Test]
    public async Task AbortAndBack_LoseNoWrite_DespiteAFaultAtEachStep([Values] Fault fault)
    {
        await StartAsync(RealRedis.Redis8);
        _link = new Relay(long.MaxValue) { Target = Old.Master.Port };
        _link.Begin();
        await new MigrateTool(Arguments).KillAtAsync(HandsOver);

        await RunWithFaultsAsync("--abort", StepsOfAbort, fault);

        await AssertReturnedAsync();
        Assert.That(await Cluster.Nodes[0].AskAsync("SET", "stray", "1"), Does.StartWith("-READONLY"));
        foreach (RealRedis sentinel in Old.Sentinels)
            Assert.That((await OldDeployment.ListAsync(sentinel, "MASTERS"))[0]["num-slaves"], Is.EqualTo("1"));

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success, "--replace");
        await AssertMovedAsync();

        await RunWithFaultsAsync("--back", StepsOfBack, fault);

        await AssertReturnedAsync();
        Assert.That(await Cluster.Nodes[0].AskAsync("SET", "late", "1"), Does.StartWith("-READONLY"));
    }

    /// <summary>A Sentinel that is replacing a node sends this order to each replica, one after the other.</summary>
    [Test]
    public async Task AnOldMaster_ThatIsDemotedOnTheWayBack_KeepsItsWrites_AndIsPromotedAgain()
    {
        await StartAsync(RealRedis.Redis8);
        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);
        await AssertMovedAsync();
        int promotions = 0;

        await new MigrateTool(Arguments) { OnLine = DemoteOnceAsync }.RunAsync(ExitCode.Success, "--back");

        Assert.That(promotions, Is.EqualTo(2));
        Assert.That(await Old.Master.AskAsync("GET", "early"), Is.EqualTo("$1"));
        await AssertReturnedAsync();

        async Task DemoteOnceAsync(string line)
        {
            if (!line.EndsWith($"{Old.Master.Port} is the master", StringComparison.Ordinal) || ++promotions > 1)
                return;

            string port = $"{(await Cluster.LeaderAsync()).Port}";
            Assert.That(await Old.Master.AskAsync("SET", "early", "1"), Is.EqualTo("+OK"));
            Assert.That(await Old.Master.AskAsync("REPLICAOF", "127.0.0.1", port), Does.Contain("OK"));
            await Eventually.TrueAsync("the reply to its PSYNC", async () =>
                Old.Master.Log.Contains("NOMASTERLINK", StringComparison.Ordinal)
                || await Old.Master.InfoAsync("master_link_status") == "up");
        }
    }

    [Test]
    public async Task AWayBack_ThatIsRepeatedWithoutItsSentinels_ChangesNothing()
    {
        await StartAsync(RealRedis.Redis8);
        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);
        MigrateTool without = new(["--from", Old.Master.Address, "--yes", Cluster.Nodes[0].Address]);
        foreach (string step in (string[])["the cluster is read-only", "the Sentinels name"])
        {
            await new MigrateTool(Arguments).KillAtAsync(step, "--back");
            TestNode leader = await Cluster.LeaderAsync();
            string fence = await InfoField.ReadAsync(leader, "master_host");
            await leader.AskAsync("CLIENT", "KILL", "TYPE", "pubsub");

            Assert.That(await without.RunAsync(ExitCode.CommandFailed, "--back"),
                Does.Contain("add --sentinel").And.Not.Contain("still the master"));

            Assert.That(await InfoField.ReadAsync(leader, "master_host"), Is.EqualTo(fence));
        }

        await GoBackAsync();
    }

    [Test]
    public async Task ACopyThatWasDetachedByHand_BecomesReadOnlyAtAnAbort_UnlessItIsInUse()
    {
        await AbandonAsync(sentinels: 1);

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success, "--abort");
        Assert.That(await Cluster.Nodes[0].AskAsync("SET", "tried", "1"), Does.StartWith("-READONLY"));

        await Cluster.Nodes[0].AskAsync("REPLICAOF", "NO", "ONE");
        await Cluster.Nodes[0].AskAsync("SET", "tried", "1");
        await new MigrateTool(Arguments).RunAsync(ExitCode.Success, "--abort");
        Assert.That(await Cluster.Nodes[0].AskAsync("INCR", "tried"), Is.EqualTo(":2"));
    }

    [Test]
    public async Task ACeleryWorker_AndIoredis_SeeOnlyClosedConnections_OnTheWayInAndBack()
    {
        await StartAsync(RealRedis.Redis8);
        using Application celery = await StartCeleryAsync();
        foreach (string[] options in (string[][])[[], ["--back"]])
        {
            await celery.GoesOnAsync();
            await new MigrateTool(Arguments).RunAsync(ExitCode.Success, options);
            await celery.GoesOnAsync();
        }

        await AssertReturnedAsync();
        Assert.That(_writers.Single(writer => writer.Name == "ioredis").Failures, Is.Empty);
    }

    /// <summary>The Sentinels know only the node that has died, so they cannot recover by themselves.</summary>
    [Test]
    public async Task TheToolAndTheLeader_DieAfterTheHandOver_AndASecondRunFinishes()
    {
        await StartAsync(RealRedis.Redis8);
        await new MigrateTool(Arguments).KillAtAsync(IsMaster);
        (await Cluster.LeaderAsync()).Process.Kill();

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);

        await AssertMovedAsync();
    }

    [Test]
    public async Task ASingleSentinel_IsSwitched_AfterAStoppedRunHasRestoredThePriorities()
    {
        await StartAsync(RealRedis.Redis8, sentinels: 1, standalone: "no");
        using CancellationTokenSource stop = new();
        MigrateTool stopped = new(Arguments)
        {
            OnLine = line => line == "the old servers are prepared" ? stop.CancelAsync() : Task.CompletedTask,
            Stop = stop.Token,
        };
        Assert.That(await stopped.RunAsync(ExitCode.CommandFailed), Does.Contain("is still the master"));
        await AssertReturnedAsync();
        Assert.That(await Cluster.Nodes[0].AskAsync("CONFIG", "GET", "replica-priority"), Does.EndWith("$0]"));

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);

        await AssertMovedAsync();
        await GoBackAsync();
        Assert.That(_writers.Select(writer => writer.LongestPause), Is.All.LessThan(MaxPause));
        Assert.That(await OldDeployment.ListAsync(Old.Sentinels[0], "SENTINELS"), Is.Empty);
    }

    [Test]
    public async Task TheCluster_IsNotPromoted_AfterAKilledRunWasAbandoned()
    {
        await AbandonAsync(sentinels: 3);

        Old.Master.Kill();

        await Old.UntilAllSentinelsAsync("to name the old replica", async sentinel =>
            (await sentinel.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", OldDeployment.Name))
            .EndsWith($"${Old.Replica.Port}]", StringComparison.Ordinal));
    }

    [Test]
    public async Task ASingleSentinel_IsSwitched_IfTheOperatorChoosesTheAbandonedCluster()
    {
        await AbandonAsync(sentinels: 1);
        TestNode leader = await Cluster.LeaderAsync();
        await Old.Master.AskAsync("REPLICAOF", "127.0.0.1", $"{leader.Port}");

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);

        Assert.That(await Old.Sentinels[0].AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", OldDeployment.Name),
            Does.EndWith($"${leader.Port}]"));
    }

    /// <summary>Kills a run once the Sentinels would choose the cluster, and waits until they would not.</summary>
    private async Task AbandonAsync(int sentinels)
    {
        await StartAsync(RealRedis.Redis8, sentinels: sentinels);
        await new MigrateTool(Arguments).KillAtAsync(HandsOver);
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            await sentinel.AskAsync(
                "SENTINEL", "SET", OldDeployment.Name, "down-after-milliseconds", $"{OldDeployment.DownAfter}");
        }

        await Old.Replica.AskAsync("CONFIG", "SET", "replica-priority", "100");
        Assert.That(await Cluster.Nodes[0].AskAsync("REPLICAOF", "NO", "ONE"), Is.EqualTo("+OK"));

        foreach (RealRedis sentinel in Old.Sentinels)
        {
            await Eventually.TrueAsync("the Sentinel to rule out the cluster", async () =>
                (await OldDeployment.ListAsync(sentinel, "REPLICAS")).All(one => one["port"] == $"{Old.Replica.Port}"));
        }
    }

    /// <summary>By default, the nodes have the options of the production configuration that concern Sentinels.</summary>
    private async Task StartAsync(
        string program, TestAuthority? authority = null, int sentinels = 3, string standalone = "member")
    {
        string[] secure = authority is null ? [] :
        [
            .. authority.ServerOptions("node"), "--tls-cluster", "yes", "--tls-auth-clients", "no",
            "--requirepass", AdminPassword, "--raft.cluster-password", AdminPassword,
        ];
        _old = new OldDeployment(program, authority);
        await Old.StartAsync(sentinels);
        Cluster = await TestCluster.FormAsync(
            3, authority is null ? ClientProfile.Plain : new(authority, null, AdminPassword),
            ["--raft.standalone", standalone, "--replica-priority", "0", .. secure]);
        try
        {
            _writers.Add(await SentinelWriter.StartScriptAsync("redis-py", "python3", "migrating.py", Old));
            _writers.Add(await SentinelWriter.StartScriptAsync("ioredis", "node", "migrating.js", Old));
        }
        catch (MissingDependencyException missing)
        {
            Assert.Ignore(missing.Message);
        }

        _writers.Add(await SentinelWriter.StartStackExchangeAsync(Old));
        await Task.WhenAll(_writers.Select(writer => writer.ProgressAsync()));
    }

    private async Task<string> RunProcessAsync(int code, params string[] more)
    {
        Dictionary<string, string> passwords = Old.Authority is null ? [] : new()
        {
            ["REDISCLI_AUTH"] = AdminPassword,
            [MigrateCommand.SourceVariable] = OldDeployment.Password,
            [MigrateCommand.SentinelVariable] = OldDeployment.SentinelPassword,
        };
        using ServerProcess tool = ServerProcess.Start(passwords, ["migrate", .. Arguments, .. more]);
        int ended = await tool.ExitAsync();
        await TestContext.Out.WriteLineAsync(tool.Output);
        Assert.That(ended, Is.EqualTo(code));
        Assert.That(tool.Output, Does.Not.Contain("-secret"));
        return tool.Output;
    }

    private async Task RestartNodesAsync()
    {
        foreach (TestNode node in Cluster.Nodes.Where(node => !node.IsRunning))
        {
            node.Start();
            await node.ReadyAsync();
        }

        await Cluster.SettledAsync();
    }

    private async Task AssertHeldByClusterAsync()
    {
        // A Sentinel's failover closes the nodes' connections, so connect only after it.
        await Task.WhenAll(_writers.Select(writer => writer.ProgressAsync()));
        using TestClient leader = await (await Cluster.LeaderAsync()).ConnectAsync();
        foreach (SentinelWriter writer in _writers)
            await writer.AssertHeldByAsync(leader);
    }

    private async Task AssertMovedAsync()
    {
        await AssertHeldByClusterAsync();
        foreach (RealRedis server in Old.Servers)
        {
            Assert.That(await server.AskAsync("SET", "late", "1"), Does.StartWith("-READONLY"));
            Assert.That(await server.InfoAsync("master_link_status"), Is.EqualTo("up"));
            string port = await server.InfoAsync("master_port");
            Assert.That(Cluster.Running.Select(node => $"{node.Port}"), Has.One.EqualTo(port));
            Assert.That(await File.ReadAllLinesAsync(server.ConfigurationFile),
                Does.Contain($"replicaof 127.0.0.1 {port}").And.Contain("replica-priority 0"));
        }
    }

    private async Task<Application> StartCeleryAsync()
    {
        string ports = string.Join(',', Old.Sentinels.Select(sentinel => sentinel.Port));
        try
        {
            return await ApplicationScript.StartAsync("Celery", "python3", "migrating-celery.py", ports);
        }
        catch (MissingDependencyException missing)
        {
            throw new IgnoreException(missing.Message);
        }
    }

    /// <summary>Repeats the command until it has met the fault after each step, and has succeeded.</summary>
    private async Task RunWithFaultsAsync(string option, string[] lines, Fault fault)
    {
        Queue<string> steps = new(lines);
        for (int? code = null; code != ExitCode.Success;)
        {
            int left = steps.Count;
            (code, string output) = await new MigrateTool(Arguments) { OnLine = OnLineAsync }.TryRunAsync(option);
            Assert.That(code == ExitCode.Success || steps.Count < left, $"it fails without a fault: {output}");

            // Before the old master may have been promoted, a run that fails leaves the cluster in charge.
            if (fault == Fault.LinkIsCut && option == "--back" && steps.Contains(" is the master"))
                await AssertHeldByClusterAsync();

            _link!.Target = Old.Master.Port;
            await Old.Master.AskAsync("CONFIG", "SET", "masterauth", "");
            await RestartNodesAsync();
        }

        Assert.That(steps, Is.Empty);
        await new MigrateTool(Arguments).RunAsync(ExitCode.Success, option);

        async Task OnLineAsync(string line)
        {
            bool isCut = _link!.Target != Old.Master.Port;
            if (isCut || !steps.TryPeek(out string? step) || !line.Contains(step, StringComparison.Ordinal))
                return;

            steps.Dequeue();
            await CauseAsync(fault);
        }
    }

    private async Task CauseAsync(Fault fault)
    {
        switch (fault)
        {
            case Fault.ToolIsKilled:
                throw MigrateTool.Kill;
            case Fault.LeaderIsKilled:
                await RestartNodesAsync();
                (await Cluster.LeaderAsync()).Process.Kill();
                break;
            default:
                _link!.Target = LoopbackPorts.Next();
                _link.Cut();

                // As a replica, the old master connects to the nodes directly.
                await Old.Master.RunAsync(["CONFIG SET masterauth wrong", "CLIENT KILL TYPE master"]);
                break;
        }
    }

    private async Task GoBackAsync()
    {
        await RunProcessAsync(ExitCode.Success, "--back");
        await AssertReturnedAsync();
    }

    private async Task AssertSentinelsAreRestoredAsync()
    {
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            Assert.That((await OldDeployment.ListAsync(sentinel, "MASTERS"))[0]["down-after-milliseconds"],
                Is.EqualTo($"{OldDeployment.DownAfter}"));
        }
    }

    /// <summary>Asserts that the old servers have every write, and are as before, also after a restart.</summary>
    private async Task AssertReturnedAsync()
    {
        await Task.WhenAll(_writers.Select(writer => writer.ProgressAsync()));
        using TestClient master = await Old.Master.ConnectAsync();
        foreach (SentinelWriter writer in _writers)
            await writer.AssertHeldByAsync(master);

        await Eventually.TrueAsync("the old replica to follow the old master", async () =>
            (await Old.Master.AskAsync("ROLE")).Contains($"${Old.Replica.Port},", StringComparison.Ordinal));
        await AssertSentinelsAreRestoredAsync();
        foreach (RealRedis server in Old.Servers)
        {
            Assert.That(await server.AskAsync("CONFIG", "GET", "replica-priority"), Does.EndWith("$100]"));
            Assert.That(await File.ReadAllTextAsync(server.ConfigurationFile),
                Does.Not.Contain("replica-priority 0").And.Not.Contain("before-migrate"));
        }

        Assert.That(await File.ReadAllTextAsync(Old.Master.ConfigurationFile), Does.Not.Contain("replicaof"));
    }
}
