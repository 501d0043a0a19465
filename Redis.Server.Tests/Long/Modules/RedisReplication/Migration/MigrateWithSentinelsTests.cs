using System.Diagnostics;
using NUnit.Framework;
using NUnit.Framework.Interfaces;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.RedisReplication.Migration;
using Redis.Server.Tests.Applications;
using Redis.Server.Tests.Documents.Walks;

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

    private readonly List<SentinelWriter> _writers = [];
    private OldDeployment? _old;

    private OldDeployment Old => _old!;

    private string[] Arguments =>
    [
        "--from", Old.Master.Address, "--sentinel", Old.Sentinels[0].Address, "--master-name", OldDeployment.Name,
        "--yes", Cluster.Running.First().Address,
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
    }

    [Test]
    public async Task Redis_WithTlsAndPasswords_MovesInAndBack()
    {
        using TestAuthority authority = new("both sides");
        await StartAsync(RealRedis.Redis8, authority);

        // The applications' password is not the cluster's.
        Assert.That(await RunProcessAsync(ExitCode.CommandFailed), Does.Contain("ACL SETUSER default on >PASSWORD"));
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
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            Assert.That((await OldDeployment.ListAsync(sentinel, "MASTERS"))[0]["down-after-milliseconds"],
                Is.EqualTo($"{OldDeployment.DownAfter}"));
        }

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
        await GoBackAsync();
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
        await GoBackAsync();
    }

    /// <summary>The Sentinels know only the node that has died, so they cannot recover by themselves.</summary>
    [Test]
    public async Task TheToolAndTheLeader_DieAfterTheHandOver_AndASecondRunFinishes()
    {
        await StartAsync(RealRedis.Redis8);
        MigrateTool first = new(Arguments)
        {
            OnLine = line => line == IsMaster ? throw new InvalidOperationException("killed") : Task.CompletedTask,
        };
        Assert.That(() => first.RunAsync(ExitCode.Success), Throws.InvalidOperationException);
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
        foreach (RealRedis server in Old.Servers)
            Assert.That(await server.AskAsync("CONFIG", "GET", "replica-priority"), Does.EndWith("$100]"));

        Assert.That(await Cluster.Nodes[0].AskAsync("CONFIG", "GET", "replica-priority"), Does.EndWith("$0]"));

        await new MigrateTool(Arguments).RunAsync(ExitCode.Success);

        await AssertMovedAsync();
        Assert.That(_writers.Select(writer => writer.LongestPause), Is.All.LessThan(MaxPause));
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
        MigrateTool killed = new(Arguments)
        {
            OnLine = line => line.Contains(HandsOver, StringComparison.Ordinal)
                ? throw new InvalidOperationException("killed") : Task.CompletedTask,
        };
        Assert.That(() => killed.RunAsync(ExitCode.Success), Throws.InvalidOperationException);

        await Old.Replica.AskAsync("CONFIG", "SET", "replica-priority", "100");
        Assert.That(await Cluster.Nodes[0].AskAsync("REPLICAOF", "NO", "ONE"), Is.EqualTo("+OK"));

        // A Sentinel needs three rounds of ten seconds: to see the role, to object, and to see the priority.
        foreach (RealRedis sentinel in Old.Sentinels)
        {
            await Eventually.TrueAsync("the Sentinel to rule out the cluster", async () =>
                (await OldDeployment.ListAsync(sentinel, "REPLICAS")).All(one => one["port"] == $"{Old.Replica.Port}"),
                2 * Eventually.Limit);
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

    /// <summary>Sends the commands of the manual, and waits where it says so.</summary>
    private async Task GoBackAsync()
    {
        const string section = "Back to the old servers";
        Page page = Page.ReadAll("migration.md");
        string port = $"{Old.Master.Port}";
        await TypeAsync("node1.example CONFIG SET");
        await Old.UntilAllSentinelsAsync("to see the priorities", async sentinel =>
            (await OldDeployment.ListAsync(sentinel, "REPLICAS"))
            .All(one => one["slave-priority"] == (one["port"] == port ? "1" : "0")));
        TestNode leader = await Cluster.LeaderAsync();
        await TypeAsync("node1.example CLIENT PAUSE");
        await Eventually.TrueAsync("the offsets to be equal", async () =>
            await Old.Master.InfoAsync("slave_repl_offset") == await InfoField.ReadAsync(leader, "master_repl_offset"));
        await TypeAsync("old.example -p 26379 SENTINEL FAILOVER");
        await Old.UntilAllSentinelsAsync("to name the old master", async sentinel =>
            (await sentinel.AskAsync("SENTINEL", "GET-MASTER-ADDR-BY-NAME", OldDeployment.Name))
            .EndsWith($"${port}]", StringComparison.Ordinal));
        await TypeAsync("old.example -p 26379 SENTINEL SET");
        foreach (TestNode node in Cluster.Nodes.Skip(1))
            await node.AskAsync(page.Find(section, "redis-cli -h node1.example CLIENT KILL").Command.Split(' ')[3..]);

        await Old.Replica.AskAsync("REPLICAOF", "127.0.0.1", port);

        Assert.That(page.NotFollowed(section), Is.Empty);
        using TestClient master = await Old.Master.ConnectAsync();
        foreach (SentinelWriter writer in _writers)
            await writer.AssertHeldByAsync(master);

        await Eventually.TrueAsync("the old replica to follow the old master", async () =>
            (await Old.Master.AskAsync("ROLE")).Contains($"${Old.Replica.Port},", StringComparison.Ordinal));

        async Task TypeAsync(string beginning)
        {
            foreach (Example step in page.Steps(section, $"redis-cli -h {beginning}"))
            {
                string reply = await (step.With("old.example 6379", $"127.0.0.1 {port}").Command.Split(' ') switch
                {
                    [_, _, "node1.example", .. var words] => Cluster.Nodes[0].AskAsync(words),
                    [_, _, _, "-p", _, .. var words] => Old.Sentinels[0].AskAsync(words),
                    var line => Old.Master.AskAsync(line[3..]),
                });
                Assert.That(reply, Does.Match(@"^(\+OK|:\d+)$"), step.Command);
            }
        }
    }
}
