using System.Diagnostics;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text.RegularExpressions;
using NUnit.Framework;
using NUnit.Framework.Interfaces;
using static Redis.Server.Tests.Documents.Walks.Production.ProductionCluster;

namespace Redis.Server.Tests.Documents.Walks.Production;

/// <summary>
/// Follows docs/production.md, and then the manual's procedures on that one cluster, while redis-py writes and pops
/// through the proxy or the balancer. After each procedure, all writes so far are checked. The tests run alone or in
/// any order.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[UnsupportedOSPlatform("windows")]
internal sealed class ProductionWalkTests
{
    private const string ThroughBalancer = "redis-cli -h redis.example";

    private ProductionCluster? _cluster;

    private ProductionCluster Cluster => _cluster!;

    private Ledger Ledger => Cluster.Ledger;

    [SetUp]
    public async Task SetUp()
    {
        if (_cluster is not null)
            return;
        _cluster = await PrepareAsync(ServerProcess.Program);
        await Cluster.RunAsync(
            @"printf 'raft.fail-keys fatal:\nbackup-archive-every 1\n' >> redis-raft-production.conf");
        await Cluster.SetUpNodesAsync(Nodes);
        await Cluster.SettleAsync();
        await Cluster.FollowAsync(Cluster.Page.Steps(ProxySection, "scp"));
        await Cluster.FollowAsync(Cluster.Page.Steps(BalancerSection, "ssh"));
        await Cluster.FollowAsync(Cluster.Page.Steps("Verify the backups", "redis-raft-server restore"));
        await Cluster.FollowAsync(Cluster.Page.Steps("Verify the backups", "redis-raft-server backup"));
    }

    /// <summary>A failed procedure may leave the cluster in any state, so the next one gets a new cluster.</summary>
    [TearDown]
    public void TearDown()
    {
        if (TestContext.CurrentContext.Result.Outcome.Status != TestStatus.Passed)
            Dismantle();
    }

    [OneTimeTearDown]
    public void Dismantle()
    {
        _cluster?.Dispose();
        _cluster = null;
    }

    /// <summary>The old servers have no TLS, so migrate leaves the cut-over to the operator.</summary>
    [Test]
    public async Task ARedisWithSentinels_IsMigrated()
    {
        const string section = "Cut over by hand";
        Page page = Page.ReadAll("migration.md");
        Ledger.WriteOffSince(0); // the copy replaces the cluster's data
        await StartRedisAsync("old", "--port 6379 --repl-diskless-sync-delay 0");
        await Cluster.RunOnAsync("old", """
            redis-server --port 6381 --replicaof old.example 6379 --daemonize yes --pidfile ~/replica.pid
            printf 'sentinel %s\n' 'monitor mymaster 10.0.0.7 6379 1' 'down-after-milliseconds mymaster 3000' > s.conf
            redis-server s.conf --sentinel --daemonize yes --protected-mode no --pidfile ~/sentinel.pid
            """);
        await Ledger.StartAsync("redis = Sentinel([('old.example', 26379)]).master_for('mymaster')");

        string migrate = page.Find("From a running Redis", "redis-raft-server migrate").Command;
        Assert.That(await Cluster.RunAsync($"{migrate} --replace || echo \"code $?\""),
            Does.Contain("only one side has TLS").And.Contain("SENTINEL REMOVE mymaster").And.EndWith("code 6\n"));
        Assert.That(page.NotFollowed("From a running Redis"), Is.Empty);
        int leader = await Cluster.LeaderAsync();
        Assert.That(
            await Cluster.ExpectAsync($"redis-cli -h node{leader}.example INFO replication", "master_link_status:up"),
            Does.Contain("slave_priority:0"));
        await Ledger.ProgressAsync();
        await Cluster.FollowAsync(Plain(page.Find(section, "redis-cli -h old.example -p 26379 SENTINEL REMOVE")));
        await Cluster.FollowAsync(Plain(page.Find(section, "redis-cli -h old.example CLIENT PAUSE")));
        string role = Plain(page.Find(section, "redis-cli -h old.example ROLE")).Command;
        await Eventually.TrueAsync("the offsets to be equal", async () =>
            Regex.IsMatch(await Cluster.RunAsync(role), @"^master\n(\d+)\n(.+\n\d+\n\1\n){2}\z"));
        await Cluster.FollowAsync(page.Steps(section, "redis-cli -h node1.example REPLICAOF NO ONE"));

        // The old replica was left running, and the old application has not been moved yet.
        Assert.That(await Cluster.RunOnAsync("old", "redis-cli -p 26379 SENTINEL MASTERS"), Is.EqualTo("\n"));
        await Ledger.StopAsync();
        await Ledger.StartAsync(Cluster.Sample);
        await FinishAsync(page, section, mayLoseJobsInTransit: true);
    }

    [Test]
    public async Task ThePage_LeavesUnprivilegedNodes_ThatAdmitOnlyClientsWithTlsAndAPassword()
    {
        Assert.That(Cluster.Page.NotFollowed(
            "Create the secrets", NodeSection, ProxySection, BalancerSection, "Verify the backups"), Is.Empty);
        await Cluster.ExpectAsync("ssh root@app.example redis-cli PING", "NOAUTH");
        await Cluster.ExpectAsync("command redis-cli -h app.example PING", "Connection refused");
        Assert.That(await Cluster.RunOnAsync("node1", "cat /proc/$(cat ../services/redis-raft.pid)/status"),
            Does.Match(@"CapEff:\s0+\n"));
        await Cluster.ExpectAsync("command redis-cli -h redis.example PING", "exit status");
        await Cluster.ExpectAsync($"(unset REDISCLI_AUTH; {ThroughBalancer} PING)", "NOAUTH");
        foreach (string command in (string[])["FLUSHALL", "SHUTDOWN", "CONFIG GET requirepass", "RAFT.NODE REMOVE 2",
            "RAFT.TRANSFER_LEADER", "RAFT.DEBUG COMPACT", "RAFT.HELD SKIP 1"])
        {
            Assert.That(await Cluster.RunAsync($"REDISCLI_AUTH=$APP_PASSWORD {ThroughBalancer} --user app {command}"),
                Does.StartWith("NOPERM"), command);
        }
    }

    [Test]
    public async Task TheJavaScriptSamples_Connect()
    {
        if (InstalledProgram.Find("node") is null
            || (await ExternalProcess.RunAsync("node", "-e", "require('ioredis'); require('redis')")).Code != 0)
        {
            Assert.Ignore("Node.js with ioredis and node-redis is not installed.");
        }

        string program = $$"""
            const Redis = require('ioredis'), { createClient } = require('redis'), { readFileSync } = require('fs');
            {{Page.ReadAll("direct-connections.md").Block("TLS and passwords", "const tls")}}
            const sentinel = new Redis({ name: 'mymaster', sentinels: [{ host: 'node2.example', port: 6379 }],
                tls, ...login, enableTLSForSentinelMode: true, sentinelTLS: tls,
                sentinelUsername: 'app', sentinelPassword: login.password });
            (async () => {
                await client.connect();
                await io.multi().set('js', 1).incr('js').exec();
                await sentinel.eval('return redis.call("INCR", KEYS[1])', 1, 'js');
                console.log(await client.sendCommand(['RAFT.ONCE', 'token', 'INCR', 'js']));
                process.exit();
            })();
            """;
        Assert.That(await Cluster.RunAsync($"node -e {Machines.Quoted(program)}"), Is.EqualTo("4\n"));
    }

    [Test]
    public async Task EveryNode_AppearsAsAStandaloneMaster()
    {
        foreach (int node in Nodes)
        {
            string client = $"REDISCLI_AUTH=$APP_PASSWORD redis-cli -h node{node}.example --user app";
            Assert.That(await Cluster.RunAsync($"{client} ROLE"), Does.StartWith("master"));
            Assert.That(await Cluster.RunAsync($"{client} INFO", isQuiet: true),
                Does.Contain("role:master").And.Contain("cluster_enabled:0"));
        }
    }

    [Test]
    public async Task TheAspireSample_StaysHealthy_ThroughARollingRestart()
    {
        const string served = "Healthy written";
        await Cluster.RunAsync($"cp -r {Machines.Quoted(await AspireProgram.BuildAsync())} aspire");
        await Cluster.RunAsync("(APP_PASSWORD=$APP_PASSWORD /run/dotnet/dotnet aspire/app.dll >aspire/out 2>&1 & "
            + "echo $! >aspire/pid)");
        await ProgressAsync();
        foreach (int node in Nodes)
        {
            await Cluster.RunOnAsync($"node{node}", "systemctl stop redis-raft");
            await ProgressAsync();
            await Cluster.RunOnAsync($"node{node}", "systemctl start redis-raft");
            await Cluster.SettleAsync();
        }

        await ProgressAsync();
        string output = await Cluster.RunAsync("kill $(cat aspire/pid); uniq -c aspire/out");

        // A request can cross the end of its connection, so one round may fail when the program's node stops.
        Assert.That(output, Does.Match($@"\A +\d+ {served}\n( +1 \w+ \w+\n +\d+ {served}\n){{0,3}}\z"));

        async Task ProgressAsync()
        {
            int before = await CountAsync();
            await Eventually.TrueAsync("five healthy rounds", async () => await CountAsync() >= before + 5);
        }

        async Task<int> CountAsync() => Regex.Count(await Cluster.RunAsync("cat aspire/out", isQuiet: true), served);
    }

    [Test]
    [Category("Nightly")]
    public async Task AnOutageOf15Seconds_EndsNoConnection_AndLosesNoJob()
    {
        await StartBothApplicationsAsync();
        int[] followers = [.. Nodes.Except([await Cluster.LeaderAsync()])];
        int before = Ledger.Position;
        await Cluster.SignalAsync("STOP", followers);
        await Task.Delay(TimeSpan.FromSeconds(15));
        await Cluster.SignalAsync("CONT", followers);
        await FinishAsync();
        Assert.That(Ledger.FailuresSince(before), Is.Empty);
    }

    /// <summary>The balancer's clients have no timeout here. The Sentinel clients have only theirs.</summary>
    [TestCase(false, Category = "Nightly")]
    [TestCase(true)]
    public async Task TheClientsOfASilentMachine_AreServedAgainWithin30Seconds(bool isReloaded)
    {
        Assert.That(Cluster.Sample, Does.Contain("socket_timeout=25"));
        string patient = await Ledger.StartAsync(
            Cluster.Sample.Replace("socket_timeout=25", "socket_timeout=None", StringComparison.Ordinal));
        await Ledger.StartAsync(SentinelSample());
        int leader = await Cluster.LeaderAsync();
        if (isReloaded)
            await Cluster.RunOnAsync("redis", "systemctl reload haproxy");
        await Cluster.SetConnectedAsync(leader, false);
        await ServedWithinAsync(patient, TimeSpan.FromSeconds(30));
        await Ledger.ProgressAsync();
        await Cluster.SetConnectedAsync(leader, true);
        await Cluster.SettleAsync();
        await Ledger.ProgressAsync();
        await Ledger.StopAsync();

        // TCP may still retransmit the pops that clients have abandoned. They must not take the jobs of a later test.
        await Cluster.RunAsync($"redis-cli -h node{leader}.example CLIENT KILL USER app");
        await Ledger.CheckAsync(ThroughBalancer, mayLoseJobsInTransit: true);
    }

    [Test]
    public async Task AKilledLeader_CostsAShortPause()
    {
        string application = await Ledger.StartAsync(Cluster.Sample);
        int leader = await Cluster.LeaderAsync();
        await Cluster.CrashAsync(leader);
        await ServedWithinAsync(application, TimeSpan.FromSeconds(5));
        await Cluster.RunOnAsync($"node{leader}", "systemctl start redis-raft");
        await FinishAsync(mayLoseJobsInTransit: true);
    }

    /// <summary>The application's node dies as the leader, and the next one is cut off.</summary>
    [Test]
    public async Task TheApplicationWithTheProxy_OutlivesItsNode_WithoutAFailedCall()
    {
        int before = Ledger.Position;
        string application = await Ledger.StartWithProxyAsync();
        int node = await Cluster.NodeOfProxyAsync();
        await MakeLeaderAsync(node);
        await Cluster.CrashAsync(node);
        await ServedWithinAsync(application, TimeSpan.FromSeconds(10));
        await Cluster.RunOnAsync($"node{node}", "systemctl start redis-raft");
        await Cluster.SettleAsync();

        node = await Cluster.NodeOfProxyAsync();
        await Cluster.SetConnectedAsync(node, false);
        await ServedWithinAsync(application, TimeSpan.FromSeconds(10));
        await Cluster.SetConnectedAsync(node, true);
        await FinishAsync();
        Assert.That(Ledger.FailuresSince(before), Is.Empty);
        Assert.That(await Ledger.JobsSinceAsync(before, ThroughBalancer), Is.Unique);
    }

    [Test]
    public async Task ThePassword_TheCertificates_AndTheAuthority_AreRenewed()
    {
        const string password = "Renew a password", section = "Renew certificates", authority = "Replace the CA";
        Page page = Page.ReadAll("users-and-passwords.md", "tls.md");
        await StartBothApplicationsAsync();
        int before = Ledger.Position;
        await Cluster.FollowAsync(page.Steps(password, "old="));
        await Cluster.FollowAsync(page.Steps(authority, "authority"));
        await Cluster.FollowAsync(page.Steps(section, "for n in"));
        await Cluster.FollowAsync(page.Steps(authority, "for node in node1 node2 node3; do redis-cli --cacert"));
        await Cluster.FollowAsync(page.Steps(authority, "authority").TakeLast(2));
        await Ledger.ProgressAsync();
        Assert.That(Ledger.FailuresSince(before), Is.Empty);

        // Only new connections show that every node has the new secrets, also in its files.
        foreach (int node in Nodes)
        {
            await Cluster.RunOnAsync($"node{node}", "systemctl restart redis-raft");
            await Cluster.SettleAsync();
        }

        await Cluster.ExpectAsync("redis-cli -h node1.example AUTH nodes $old", "WRONGPASS");
        Assert.That(page.NotFollowed(password, authority), Is.Empty);
        await FinishAsync(page, section);
    }

    [Test]
    public async Task AMachine_IsReplaced_ByOneWithAnotherAddress()
    {
        const string section = "Replace a node";
        Page page = Page.ReadAll("operations.md");
        await StartBothApplicationsAsync();
        string id = (await Cluster.InfoAsync(2)).Field("raft_node_id");
        await Cluster.FollowAsync(page.Find(section, "redis-cli").With("REMOVE 2", $"REMOVE {id}"));
        await Eventually.TrueAsync("the removed node to exit",
            () => Task.FromResult(Cluster.LogOf(2).EndsWith("redis-raft exited with 0\n", StringComparison.Ordinal)));
        Assert.That(await Cluster.RunOnAsync("node2", "ls /var/lib/redis-raft"), Does.Contain($"removed-node-{id}"));
        Cluster.MoveToSpare(2);
        await Cluster.SetUpNodesAsync(2);
        await Cluster.FollowAsync(page.Steps(section, "ssh"));
        await Cluster.ExpectAsync($"{ThroughBalancer} CONFIG GET raft.addr", "node2.example");
        await FinishAsync(page, section, mayLoseJobsInTransit: true);
    }

    [Test]
    public async Task AnEntryThatHoldsTheNodes_IsSkipped()
    {
        const string section = "A node is held";
        Page page = Page.ReadAll("repairs.md");
        string Request(string beginning) =>
            $"redis-cli -h node1.example {page.Block(section, $"> {beginning}").Split('\n')[0][2..]}";
        await StartBothApplicationsAsync();
        await Cluster.RunAsync($"({ThroughBalancer} SET fatal:overflow 1 >/dev/null 2>&1 &)");
        foreach (int node in Nodes)
            await Cluster.ExpectAsync($"redis-cli -h node{node}.example RAFT.HEALTH", "held", 3 * Eventually.Limit);
        await Cluster.ExpectAsync($"{ThroughBalancer} PING", "SSL_connect failed"); // /ready admits no new client

        // A held node may try the entry once more by itself, and be down again meanwhile.
        string shown = await Cluster.ExpectAsync(Request("RAFT.HELD SHOW"), "index");
        string index = Regex.Match(shown, @"index\n(\d+)").Groups[1].Value;
        await Cluster.ExpectAsync(
            Request("RAFT.HELD SKIP").Replace("SKIP 8", $"SKIP {index}", StringComparison.Ordinal), "OK");
        await FinishAsync(mayLoseJobsInTransit: true);
        Assert.That(await Cluster.RunAsync($"{ThroughBalancer} EXISTS fatal:overflow"), Is.EqualTo("0\n"));
    }

    [Test]
    [Category("Nightly")]
    public async Task AFlushAll_IsUndone_AcrossARenewalOfThePassword()
    {
        const string section = "Restore a past moment";
        Page page = Page.ReadAll("restore.md");
        await Ledger.StartAsync(Cluster.Sample);
        IReadOnlyList<Example> renewal = Page.ReadAll("users-and-passwords.md").Steps("Renew a password", "old=");
        await Cluster.FollowAsync(renewal);
        int before = Ledger.Position;
        await Cluster.RunAsync($"{ThroughBalancer} FLUSHALL; {ThroughBalancer} SET later 1");
        await Cluster.FollowAsync(renewal);
        await ArchivedAsync();
        Example search = page.Find(section, "redis-raft-server backup log");
        await Cluster.FollowAsync(search);
        string index = Regex.Match(await Cluster.RunAsync(search.Command), @" (\d+) .* FLUSHALL").Groups[1].Value;
        await Cluster.FollowAsync(page.Find(section, "redis-raft-server restore").With("4711", index));
        Ledger.WriteOffSince(before);
        await Cluster.RunOnAsync("node2", "systemctl restart redis-raft");
        await FinishAsync(page, section);
        Assert.That(await Cluster.RunAsync($"{ThroughBalancer} EXISTS later"), Is.EqualTo("0\n"));
    }

    /// <summary>The leader survives, because only it is sure to have every acknowledged write.</summary>
    [Test]
    public async Task ALostMajority_IsRecovered()
    {
        const string section = "Recover from a lost majority";
        Page page = Page.ReadAll("lost-majority.md");
        await StartBothApplicationsAsync();
        int survivor = await Cluster.LeaderAsync();
        int[] lost = [.. Nodes.Except([survivor])];
        await Cluster.DestroyAsync(lost);
        Task<string> TypeAsync(string beginning) =>
            Cluster.RunOnAsync($"node{survivor}", $"{page.Find(section, beginning).Command} <<< recover");

        await TypeAsync("systemctl stop");
        string first = await TypeAsync("runuser");
        Assert.That(first, Does.Contain("Type \"recover\" to go on:").And.Contain("Recovered: cluster "));
        string undo = string.Join(" && ", page.Steps("Undo a recovery", "cd").Select(step => step.Command));
        string oldFiles = Regex.Match(first, "before-recovery-[0-9a-f-]+").Value;
        await Cluster.RunOnAsync(
            $"node{survivor}", undo.Replace("before-recovery-139d2eae", oldFiles, StringComparison.Ordinal));
        Assert.That((await TypeAsync("runuser")).Split('\n')[..3], Is.EqualTo(first.Split('\n')[..3]),
            "the first recovery was undone");
        await TypeAsync("systemctl start");
        await Ledger.ProgressAsync();
        await Cluster.SetUpNodesAsync(lost);
        await FinishAsync(page, section, mayLoseJobsInTransit: true);
    }

    [Test]
    public async Task AllMachinesAreLost_AndTheArchivedWritesAreRestored()
    {
        const string section = "All machines are gone";
        Page page = Page.ReadAll("restore.md");
        await StartBothApplicationsAsync();
        int archived = Ledger.Position;
        await ArchivedAsync();
        await Cluster.DestroyAsync(Nodes);
        Ledger.WriteOffSince(archived);
        await Cluster.FollowAsync(page.Steps(section, "ssh root@redis"));
        await Cluster.SetUpNodesAsync(Nodes);
        await Cluster.SettleAsync();
        await Cluster.FollowAsync(page.Steps(section, "redis-raft-server restore"));
        await FinishAsync(mayLoseJobsInTransit: true);
    }

    /// <summary>This stops the cluster, so its name sorts last.</summary>
    [Test]
    public async Task TheWayBackToRedis_LosesNoWrite()
    {
        const string section = "Back to Redis";
        Page page = Page.ReadAll("migration.md");
        await Ledger.StartAsync(Cluster.Sample);
        await StartRedisAsync("new", "--port 6379");
        await Cluster.RunAsync(
            "for file in ca.crt client.crt client.key; do scp $file root@new.example:/var/lib/redis-raft; done");
        await Cluster.RunOnAsync("new", "chown redis /var/lib/redis-raft/*");
        await Cluster.FollowAsync(page.Steps(section, "redis-cli -h node1.example ACL").Select(Plain));
        const string replica = "env -u REDISCLI_AUTH redis-cli -h new.example";
        await Cluster.ExpectAsync($"{replica} INFO replication", "master_link_status:up");
        await Ledger.ProgressAsync();

        int leader = await Cluster.LeaderAsync();
        string pause = page.Inline(section, "CLIENT PAUSE");
        await Cluster.FollowAsync(new Example($"redis-cli -h node1.example {pause}", "OK"));
        await Eventually.TrueAsync("the offsets to be equal", async () =>
            await OffsetAsync(replica, "slave_repl_offset")
            == await OffsetAsync($"redis-cli -h node{leader}.example", "master_repl_offset"));
        await Cluster.FollowAsync(
            Plain(new Example($"redis-cli -h new.example {page.Inline(section, "REPLICAOF NO")}", "OK")));
        await Cluster.RunOnAsync("redis", "systemctl stop haproxy");
        foreach (int node in Nodes)
            await Cluster.RunOnAsync($"node{node}", "systemctl stop redis-raft");

        await Ledger.StopAsync();
        await Ledger.StartAsync("from redis import Redis\nredis = Redis('new.example')");
        await Ledger.CheckAsync(replica, mayLoseJobsInTransit: true);
        Assert.That(page.NotFollowed(section), Is.Empty);
        Dismantle();

        async Task<long> OffsetAsync(string client, string field) => long.Parse(
            Regex.Match(await Cluster.RunAsync($"{client} INFO replication"), $@"{field}:(\d+)").Groups[1].Value,
            CultureInfo.InvariantCulture);
    }

    /// <summary>The manual sends the commands for a Redis from a shell without admin.sh.</summary>
    private static Example Plain(Example step) => Regex.IsMatch(step.Command, "^redis-cli -h (old|new)")
        ? step with { Command = $"env -u REDISCLI_AUTH {step.Command}" } : step;

    /// <summary>The manual's Sentinel client, with the settings for TLS twice, as it advises.</summary>
    private string SentinelSample()
    {
        string secure = Regex.Match(Cluster.Sample, @"(?s)username=.*app\.key""").Value;
        string sample = Page.ReadAll("direct-connections.md").Block("Libraries", "# redis-py");
        return "import os\n" + Regex.Replace(
            Regex.Replace(sample, @"node\d", "$0.example"), "socket_timeout=", $"{secure}, $0");
    }

    private async Task StartRedisAsync(string host, string options)
    {
        if (InstalledProgram.Find("redis-server") is not { } program)
        {
            Assert.Ignore("redis-server is not installed.");
            return;
        }

        await Cluster.RunOnAsync(host, $"""
            useradd --uid 999 redis && install {Machines.Quoted(program)} /usr/local/bin/redis-server
            printf '%s\n' User=redis StateDirectory=redis-raft StateDirectoryMode=750 \
                'ExecStart=/usr/local/bin/redis-server --dir /var/lib/redis-raft --protected-mode no {options}' \
                > /etc/systemd/system/redis-server.service
            systemctl start redis-server
            """);
    }

    private async Task StartBothApplicationsAsync()
    {
        await Ledger.StartWithProxyAsync();
        await Ledger.StartAsync(Cluster.Sample);
    }

    private async Task MakeLeaderAsync(int node)
    {
        string id = (await Cluster.InfoAsync(node)).Field("raft_node_id");
        await Eventually.TrueAsync($"node{node} to lead", async () =>
        {
            int leader = await Cluster.LeaderAsync();
            if (leader != node)
                await Cluster.RunAsync($"redis-cli -h node{leader}.example RAFT.TRANSFER_LEADER {id}");
            return leader == node;
        });
    }

    private async Task ServedWithinAsync(string application, TimeSpan limit)
    {
        long start = Stopwatch.GetTimestamp();
        await Ledger.ProgressAsync([application], limit);
        await TestContext.Out.WriteLineAsync(
            $"served again after {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s");
    }

    /// <summary>Waits until the archive has everything that was committed before this call.</summary>
    private async Task ArchivedAsync()
    {
        int leader = await Cluster.LeaderAsync();
        async Task<long> IndexAsync(string field) =>
            long.Parse((await Cluster.InfoAsync(leader)).Field(field), CultureInfo.InvariantCulture);
        long committed = await IndexAsync("raft_commit_index");
        await Eventually.TrueAsync("the archive", async () => await IndexAsync("raft_archived_index") >= committed);
    }

    private async Task FinishAsync(Page? page = null, string section = "", bool mayLoseJobsInTransit = false)
    {
        await Cluster.SettleAsync();
        await Ledger.ProgressAsync();
        await Ledger.CheckAsync(ThroughBalancer, mayLoseJobsInTransit);
        Assert.That(page?.NotFollowed(section) ?? [], Is.Empty, "every line was typed");
    }
}
