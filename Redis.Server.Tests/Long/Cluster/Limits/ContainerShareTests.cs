using System.Globalization;
using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>
/// A node in a container of 256 MB serves what release 0.6.0 serves there with the same data. When it is full under its
/// own limit, it stays within the container and finishes its snapshots.
/// </summary>
[Category("Long")]
[Platform("Linux")]
[NonParallelizable] // the scripts take seconds, and a snapshot in a full heap has a deadline
internal sealed class ContainerShareTests() : FreshCluster(0)
{
    private const long Container = 256 << 20;

    // It keeps ARGV[1] megabytes in small blocks, and makes as much garbage.
    private const string Hold = "local t, v = {}, string.rep('x', 950) "
        + "for i = 1, 2 * ARGV[1] * 1000 do t[i % (ARGV[1] * 1000) + 1] = v .. i end return redis.call('incr', 'runs')";

    private static readonly string[] Options = ["--raft.election-timeout", "10000", "--busy-reply-threshold", "60000",
        "--raft.proxy-response-timeout", "60000", "--enable-debug-command", "yes"];

    [TestCase("DOTNET_GCTotalPhysicalMemory", 128, 96, 42)]
    [TestCase("DOTNET_GCTotalPhysicalMemory", 256, 208, 126)]
    [TestCase("DOTNET_GCHeapHardLimit", 192, 192, 114)]
    public async Task TheHeap_FollowsTheContainer_UnlessItIsSet(string variable, long size, long heap, long data)
    {
        Cluster = new TestCluster(Options);
        Cluster.Variables[variable] = $"{size << 20:X}";
        TestNode node = await Cluster.AddAsync();
        await Cluster.FormAsync();

        Assert.That(await NumberAsync(node, "total_system_memory"), Is.EqualTo(heap << 20));
        await Eventually.TrueAsync("the limit", async () => await NumberAsync(node, "maxmemory") == data << 20);
    }

    [Test]
    public async Task AStorageProgram_KeepsTheQuarterOfTheContainerThatItHadBefore()
    {
        Cluster = new TestCluster(Options);
        Cluster.Variables["DOTNET_GCTotalPhysicalMemory"] = $"{Container:X}";
        TestNode node = await Cluster.AddAsync("--backup-to", "/bin/true");
        await Cluster.FormAsync();

        Assert.That(await NumberAsync(node, "total_system_memory"), Is.EqualTo(Container / 4 * 3));
    }

    [Test]
    public async Task ADirectoryInMemory_KeepsAQuarterOfTheContainer()
    {
        if (new DriveInfo("/dev/shm") is not { IsReady: true, DriveFormat: "tmpfs" })
            Assert.Ignore("/dev/shm is not a tmpfs.");

        DirectoryInfo directory = Directory.CreateDirectory($"/dev/shm/container-share-{Guid.NewGuid():N}");
        try
        {
            using TestNode node = new(directory.FullName);
            node.Start(new Dictionary<string, string> { ["DOTNET_GCTotalPhysicalMemory"] = $"{Container:X}" });
            await node.ReadyAsync();

            Assert.That(await NumberAsync(node, "total_system_memory"), Is.EqualTo(Container / 4 * 3));
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    /// <summary>The sizes are the largest that 0.6.0 admits, less a megabyte or two.</summary>
    [Test]
    public async Task WithTheDataOfRelease060_ItsLargestRequestsAreServed()
    {
        using TestAuthority authority = new("shares");
        Cluster = new TestCluster([.. Options, .. authority.ServerOptions("node"), "--tls-cluster", "yes"])
        {
            Profile = new ClientProfile(authority, authority.Issue("client")),
        };
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("EVAL", Hold, "0", "60"), Is.EqualTo(":1"));
        await FillAsync(node, "'set', ARGV[1] .. i, v", 95 << 20);
        List<TestClient> idle = [];
        try
        {
            while (idle.Count < 300)
                idle.Add(await node.ConnectAsync());

            for (int round = 0; round < 3; round++)
            {
                Assert.That(await client.AskAsync("SET", "large", new('v', 11 << 20)), Is.EqualTo("+OK"));
                Assert.That((await client.CallAsync("MGET", "large", "large")).Raw, Has.Length.AtLeast(22 << 20));
                Assert.That(await client.AskAsync("DEL", "large"), Is.EqualTo(":1"));
                Assert.That(await client.AskAsync("EVAL", Hold, "0", "30"), Does.StartWith(":"));
            }

            Assert.That(await client.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
            foreach (TestClient other in idle)
                Assert.That(await other.AskAsync("PING"), Is.EqualTo("+PONG"));
        }
        finally
        {
            idle.ForEach(other => other.Dispose());
        }

        AssertFits(peak);
    }

    [Test]
    public async Task AFullNode_RunsTheScriptsThatItAdmits_BesideItsGarbage_AndStopsLargerOnes()
    {
        Cluster = new TestCluster(Options);
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        await FillAsync(node, "'set', ARGV[1] .. i, v", 124 << 20);
        for (int round = 0; round < 3; round++)
        {
            for (int copy = 0; copy < 10; copy++)
            {
                Assert.That(await node.AskAsync("SET", "large", new('v', 8 << 20)), Is.EqualTo("+OK"));
                Assert.That(await node.AskAsync("DEL", "large"), Is.EqualTo(":1"));
            }

            Assert.That(await node.AskAsync("EVAL", Hold, "0", "26"), Does.StartWith(":"));
            Assert.That(await node.AskAsync("EVAL", Hold, "0", "60"), Does.Contain("not enough memory"));
        }

        Assert.That(await node.AskAsync("SET", "large", new('v', 12 << 20)), Does.StartWith("-OOM"));
        AssertFits(peak);
    }

    [TestCase("allkeys-lru", 600)]
    [TestCase("noeviction", 200)]
    public async Task AFullNode_ServesAsManyTlsClientsAsFit_AndRefusesTheRest(string policy, int least)
    {
        using TestAuthority authority = new("shares");
        Cluster = new TestCluster([.. Options, .. authority.ServerOptions("node"), "--tls-cluster", "yes",
            "--maxmemory", "1gb", "--maxmemory-policy", policy])
        {
            Profile = new ClientProfile(authority, authority.Issue("client")),
        };
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        await FillAsync(node, "'set', ARGV[1] .. i, v", 124 << 20);
        using TestClient first = await node.ConnectAsync();
        Assert.That(await first.AskAsync("SET", "page", new('x', 50_000)), Is.EqualTo("+OK"));
        List<TestClient> clients = [], served = [];
        try
        {
            while (clients.Count < 2500)
            {
                clients.Add(await node.ConnectAsync());
                string reply = await clients[^1].AskAsync("PING");
                Assert.That(reply, Is.AnyOf("+PONG", "-ERR max number of clients reached"));
                if (reply != "+PONG")
                    continue;

                served.Add(clients[^1]);
                Assert.That((await clients[^1].CallAsync("ECHO", new('x', 50_000))).Raw, Has.Length.AtLeast(50_000));
            }

            TestContext.Out.WriteLine($"{served.Count} clients, {await first.AskAsync("DBSIZE")} keys");
            Assert.That(served, Has.Count.InRange(least, 2499));
            foreach (TestClient client in served)
                Assert.That(await client.AskAsync("PING"), Is.EqualTo("+PONG"));

            Assert.That(await first.AskAsync("INFO", "stats"),
                Does.Match(policy == "noeviction" ? "evicted_keys:0" : "evicted_keys:[1-9]"));
            Assert.That(await node.AskAsync("RAFT.HEALTH"), Does.EndWith("ready"));
        }
        finally
        {
            clients.ForEach(client => client.Dispose());
        }

        await Eventually.TrueAsync("a new client", async () => await node.AskAsync("PING") == "+PONG");
        AssertFits(peak);
    }

    /// <summary>The snapshot keeps every job that is moved, so it must end before the heap is full of them.</summary>
    [Test]
    public async Task AFullQueue_IsRotatedDuringASnapshot_AndIsRestoredIntoANodeOfTheSameSize()
    {
        const string rotate = "for i = 1, 2000 do redis.call('rpoplpush', 'queue', 'queue') end return 1";
        Cluster = new TestCluster(Options);
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        await FillAsync(node, "'rpush', 'queue', noise:sub(i % 39 * 1000 + 1, i % 39 * 1000 + 1000)", 124 << 20);
        using (TestClient client = await node.ConnectAsync())
        {
            await Eventually.TrueAsync("a new snapshot", async () => await client.AskAsync("BGSAVE") is ['+', ..]);
            for (int megabytes = 0; megabytes < 120; megabytes += 2)
                Assert.That(await client.AskAsync("EVAL", rotate, "0"), Is.EqualTo(":1"));
        }

        await Eventually.TrueAsync("the snapshot", async () => await NumberAsync(node, "rdb_bgsave_in_progress") == 0);
        Assert.That(node.Output, Does.Not.Contain("abandoned"));

        string backups = Directory.CreateDirectory(Path.Combine(Cluster.Root, "backups")).FullName;
        await Tool.RunAsync(ExitCode.Success, "backup", [node.Address, "--to", backups]);
        TestNode empty = await Cluster.AddAsync();
        peak.Watch(empty.Process.Id);
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", [empty.Address, "--from", backups]),
            Does.Not.Contain("warning"));
        Assert.That(await empty.DigestAsync(), Is.EqualTo(await node.DigestAsync()));
        AssertFits(peak);
    }

    /// <summary>No pace between entries can help here, because one entry copies all that the snapshot keeps.</summary>
    [TestCase(1000, "for i = 1, redis.call('llen', 'queue') do redis.call('rpoplpush', 'queue', 'queue') end")]
    [TestCase(300_000, "for i = 1, redis.call('llen', 'queue') do redis.call('rpoplpush', 'queue', 'queue') end",
        Category = "Nightly")]
    [TestCase(1000, "for i = 0, redis.call('llen', 'queue') - 1, 15 do redis.call('lset', 'queue', i, '') end",
        Category = "Nightly")]
    [TestCase(1000, "redis.call('lrem', 'queue', 0, 'done')",
        Category = "Nightly")]
    [TestCase(1000, "redis.call('flushall') for i = 1, 1.2e5 do redis.call('set', i, ('x'):rep(1000)) end")]
    public async Task AFullQueue_IsRewrittenByOneScript_AndItsSnapshotFinishesUnchanged(int jobLength, string script)
    {
        const string fill = "local n = '' for i = 1, 8000 do n = n .. redis.sha1hex(i) end for i = 1, ARGV[2] do "
            + "redis.call('rpush', 'queue', n:sub(i % 19 * 1000 + 1, i % 19 * 1000 + ARGV[1]), 'done') end return 1";
        Cluster = new TestCluster(Options);
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        Assert.That(await node.AskAsync("EVAL", fill, "0", $"{jobLength}", $"{(115 << 20) / jobLength}"),
            Is.EqualTo(":1"));
        await Eventually.TrueAsync("a new snapshot", async () => await node.AskAsync("BGSAVE") is ['+', ..]);
        Assert.That(await node.AskAsync("EVAL", script + " return 1", "0"), Is.EqualTo(":1"));

        await Eventually.TrueAsync("the snapshot", async () => await NumberAsync(node, "rdb_bgsave_in_progress") == 0);
        Assert.That(node.Output, Does.Not.Contain("abandoned"));
        AssertFits(peak);

        // The script is replayed on top of the snapshot.
        string digest = await node.DigestAsync();
        node.Process.Kill();
        node.Start(Cluster.Variables);
        await node.ReadyAsync();
        await Cluster.SettledAsync();
        Assert.That(await node.DigestAsync(), Is.EqualTo(digest));
    }

    /// <summary>Unwritten pages would become resident all at once, when a collection moves them.</summary>
    [Test]
    public async Task TheGapsOfSparseStrings_CountAsResidentAtOnce()
    {
        Cluster = new TestCluster(Options);
        using ResidentPeak peak = new();
        TestNode node = await StartAsync(peak, HeapBudget.HeapFor(Container));
        for (int i = 0; i < 60; i++)
            Assert.That(await node.AskAsync("SETRANGE", $"k{i}", $"{2 << 20}", "x"), Does.StartWith(":"));

        Assert.That(ResidentPeak.Measure(node.Process.Id), Is.AtLeast(120 << 20));

        // Each of these makes an equal string garbage.
        for (int i = 0; i < 1000; i++)
        {
            Assert.That(await node.AskAsync("EVAL", "redis.call('del', KEYS[1]) "
                + "return redis.call('setrange', KEYS[1], 2e6, 'x')", "1", $"k{i % 60}"), Does.StartWith(":"));
        }

        AssertFits(peak);
    }

    private static void AssertFits(ResidentPeak peak)
    {
        TestContext.Out.WriteLine($"The peak was {peak.Bytes >> 20} MB");
        Assert.That(peak.Bytes, Is.AtMost(ResidentPeak.AllowedIn(Container)));
    }

    private static async Task<long> NumberAsync(TestNode node, string field) =>
        long.Parse(await InfoField.ReadAsync(node, field), CultureInfo.InvariantCulture);

    /// <summary>Calls a command that adds about a kilobyte, until the data has nearly this size.</summary>
    private static async Task FillAsync(TestNode node, string arguments, long bytes)
    {
        string script = "local v, noise = ('x'):rep(1000), '' for i = 1, 1000 do noise = noise .. redis.sha1hex(i) end "
            + $"for i = 1, ARGV[2] do redis.call({arguments}) end return 1";
        for (int part = 0; bytes - await NumberAsync(node, "used_memory") is > 100_000 and long missing; part++)
        {
            Assert.That(await node.AskAsync("EVAL", script, "0", $"{part}:", $"{Math.Min(missing / 1100, 20_000)}"),
                Is.EqualTo(":1"));
        }
    }

    private async Task<TestNode> StartAsync(ResidentPeak peak, long heap)
    {
        Cluster.Variables["DOTNET_GCHeapHardLimit"] = $"{heap:X}";
        TestNode node = await Cluster.AddAsync();
        peak.Watch(node.Process.Id);
        await Cluster.FormAsync();
        await Eventually.TrueAsync("the memory rules", async () => await NumberAsync(node, "raft_group_version") > 6);
        return node;
    }
}
