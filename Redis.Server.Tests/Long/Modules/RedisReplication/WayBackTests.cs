using NUnit.Framework;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>A standalone node and a Redis take turns in one directory. Each adds 1 to the same counter.</summary>
[Category("Long")]
internal sealed class WayBackTests() : FreshCluster(0, [.. TestCluster.ProductTiming, "--raft.standalone", "yes"])
{
    private static readonly string[] AppendOnly = ["--appendonly", "yes", "--appendfsync", "always"];

    private string Folder => Path.Combine(Cluster.Root, "data");

    private string Dump => Path.Combine(Folder, "dump.rdb");

    private TestNode Node => Cluster.Nodes is [var node] ? node : Cluster.Place("data", LoopbackPorts.Next());

    [TestCase(RealRedis.Redis8, true, "PING")]
    [TestCase(RealRedis.Redis8, true, "SAVE")]
    [TestCase(RealRedis.Redis8, true, "BGREWRITEAOF")]
    [TestCase(RealRedis.Redis8, false, "SAVE")]
    [TestCase(RealRedis.RedisServer, true, "PING")]
    [TestCase(RealRedis.Valkey, true, "SAVE")]
    public async Task ThreeTrials_LoseNoWrite(string program, bool isAppendOnly, string last)
    {
        string[] options = isAppendOnly ? AppendOnly : [];
        for (int count = 1; count < 6; count += 2)
        {
            await RunNodeAsync(count, options);
            await RunRedisAsync(count + 1, last, options, program);
        }

        await RunNodeAsync(7, options);
        await RunNodeAsync(8, options);
        Assert.That(Node.Output, Does.Not.Contain("imports its data again"));
    }

    [Test]
    public async Task ARedisWithoutItsAppendOnlyFile_IsNotUndoneByTheExport()
    {
        await RunNodeAsync(1, AppendOnly);
        await RunRedisAsync(2, "SAVE", []);
        await RunNodeAsync(3, AppendOnly);
    }

    [Test]
    public async Task ARedisThatWroteNothing_LeavesTheNodeItsCluster()
    {
        await RunNodeAsync(1, AppendOnly);
        (await StartRedisAsync(AppendOnly)).Dispose();
        await RunNodeAsync(2, AppendOnly);
        Assert.That(Node.Output, Does.Not.Contain("imports its data again"));
    }

    [Test]
    public async Task AfterACrash_RedisRefusesToStart_UntilTheNodeHasStoppedCleanly()
    {
        await RunNodeAsync(1, AppendOnly, crashes: true);
        string redis = Environment.GetEnvironmentVariable(RealRedis.Redis8) ?? "";
        if (InstalledProgram.Find(redis) is null)
            Assert.Ignore($"{RealRedis.Redis8} is not installed");

        (int exitCode, _) = await ExternalProcess.RunAsync(
            redis, ["--bind", "127.0.0.1", "--port", $"{Node.Port}", "--dir", Folder, .. AppendOnly]);

        Assert.That(exitCode, Is.Not.Zero);
        await RunNodeAsync(2, AppendOnly);
        await RunRedisAsync(3, "PING", AppendOnly);
    }

    [Test]
    public async Task ARedisThatLackedWrites_IsNotImported()
    {
        await RunNodeAsync(1, []);
        await RunNodeAsync(2, [], crashes: true);
        await RunRedisAsync(2, "SAVE", []);
        await AssertRefusedAsync("belongs to a redis-server");
    }

    [Test]
    public async Task ARedisThatStartedEmpty_IsNeitherImportedNorDropped_AndTheAdviceWorks([Values] bool keepsRedis)
    {
        await RunNodeAsync(1, []);
        await RunNodeAsync(2, []);
        await RunRedisAsync(1, "PING", AppendOnly);
        await AssertRefusedAsync("each may have writes that the other lacks");

        string empty = Directory.CreateDirectory(Path.Combine(Cluster.Root, "empty")).FullName;
        Directory.Move(Path.Combine(Folder, "appendonlydir"), Path.Combine(empty, "appendonlydir"));
        if (keepsRedis)
        {
            Directory.Delete(Folder, recursive: true);
            Directory.Move(empty, Folder);
        }

        await RunNodeAsync(keepsRedis ? 2 : 3, []);
    }

    [Test]
    public async Task AnOldFileOfRedis_IsNotLoadedOverNewerData([Values] bool isAppendOnly)
    {
        string[] options = isAppendOnly ? AppendOnly : [];
        await RunRedisAsync(1, "SAVE", options);
        await Task.Delay(TimeSpan.FromSeconds(1)); // an RDB file has its time in whole seconds
        await RunNodeAsync(2, options);

        string name = isAppendOnly ? "appendonlydir" : "dump.rdb";
        File.Delete(isAppendOnly ? Path.Combine(Folder, "appendonly.aof") : Dump);
        Directory.Move(Path.Combine(Folder, "before-import", name), Path.Combine(Folder, name));

        if (isAppendOnly)
            await RunNodeAsync(3, options);
        else
            await AssertRefusedAsync("belongs to a redis-server");
    }

    [Test]
    public async Task ACopyOfTheFilesOfRedis_HasWhatItAppended_AndFollowsNobody()
    {
        await StartNodeAsync(AppendOnly);
        await Node.AskAsync("INCR", "n");
        Assert.That(await Node.AskAsync("REPLICAOF", "127.0.0.1", $"{Node.SecondPort}"), Is.EqualTo("+OK"));
        await Node.TerminateAsync();
        await RunRedisAsync(2, "PING", AppendOnly);

        foreach (string file in Directory.GetFiles(Folder).Where(file => file != Dump))
            File.Delete(file);

        await RunNodeAsync(3, AppendOnly);
    }

    [Test]
    public async Task ASecondSignal_DoesNotSkipTheSave()
    {
        await StartNodeAsync([.. AppendOnly, "--rdb-key-save-delay", "2000000"]);
        await Node.AskAsync("INCR", "n");
        Node.Process.Terminate();
        await Node.PrintedAsync("shutting down");

        Assert.That(await Node.TerminateAsync(), Is.Zero);

        await Node.PrintedAsync("Received SIGTERM again");
        await RunRedisAsync(2, "PING", AppendOnly);
    }

    [Test]
    public async Task ASecondSignal_DoesNotSkipTheWaitForAReplica()
    {
        await StartNodeAsync(["--shutdown-timeout", "60"]);
        using RealRedis replica = await RealRedis.StartAsync(RealRedis.Redis8, ClientProfile.Plain,
            "--replicaof", "127.0.0.1", $"{Node.Port}", "--enable-debug-command", "yes");
        await Eventually.TrueAsync("the copy", async () => await replica.InfoAsync("master_link_status") == "up");
        Task sleeping = replica.AskAsync("DEBUG", "SLEEP", "4");
        string value = new('v', 1_000_000);
        for (int key = 0; key < 20; key++)
            Assert.That(await Node.AskAsync("SET", $"{key}", value), Is.EqualTo("+OK"));

        Node.Process.Terminate();
        await Node.PrintedAsync("shutting down");
        Assert.That(await Node.TerminateAsync(), Is.Zero);

        await sleeping;
        Assert.That(await replica.AskAsync("DBSIZE"), Is.EqualTo(":20"));
    }

    private async Task StartNodeAsync(string[] options)
    {
        Node.Start(options);
        await Node.ReadyAsync();
        await Cluster.SettledAsync();
    }

    private async Task RunNodeAsync(int expected, string[] options, bool crashes = false)
    {
        await StartNodeAsync(options);
        Assert.That(await Node.AskAsync("INCR", "n"), Is.EqualTo($":{expected}"));
        if (crashes)
            Node.Process.Kill();
        else
            Node.Process.Terminate();

        await Node.Process.ExitAsync();
    }

    private async Task<RealRedis> StartRedisAsync(string[] options, string program = RealRedis.Redis8)
    {
        Directory.CreateDirectory(Folder);
        RealRedis redis = await RealRedis.StartAsync(program, ClientProfile.Plain, ["--dir", Folder, .. options]);
        await Eventually.TrueAsync("Redis to load", async () => await redis.InfoAsync("loading") == "0");
        return redis;
    }

    private async Task RunRedisAsync(int expected, string last, string[] options, string program = RealRedis.Redis8)
    {
        using RealRedis redis = await StartRedisAsync(options, program);
        Assert.That(await redis.AskAsync("INCR", "n"), Is.EqualTo($":{expected}"));
        Assert.That(await redis.AskAsync(last), Does.StartWith("+"));
        await Eventually.TrueAsync("the rewrite", async () => await redis.InfoAsync("aof_rewrite_in_progress") == "0");
    }

    private async Task AssertRefusedAsync(string reason)
    {
        for (int attempt = 0; attempt < 2; attempt++)
        {
            Node.Start();
            Assert.That(await Node.Process.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged));
            await Node.PrintedAsync(reason);
        }
    }
}
