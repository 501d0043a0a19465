using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Modules.RedisReplication;

/// <summary>The data directory of a Redis with "appendonly yes" seeds a cluster with all its data.</summary>
[TestFixture]
[Category("Long")]
internal sealed class AppendOnlyTests() : FreshCluster(0, TestCluster.ProductTiming)
{
    private static readonly DateTime Earlier = DateTime.UtcNow.AddMinutes(-10);

    private string Directory => Path.Combine(Cluster.Root, "new");

    private string Folder => Path.Combine(Directory, "appendonlydir");

    [Test]
    public async Task TheMostRecentlyWrittenFile_IsLoaded([Values] bool isDumpNewer)
    {
        WriteParts("SET key appended", "SELECT 3", "SET far 1", "SELECT 0", "MULTI", "SET a 1", "SET b 1", "EXEC", "DEL base");
        WriteDump(Path.Combine(Directory, "dump.rdb"), "key", "saved");
        File.SetLastWriteTimeUtc(isDumpNewer ? Part("incr.aof") : Path.Combine(Directory, "dump.rdb"), Earlier);
        File.SetLastWriteTimeUtc(Part("base.rdb"), Earlier);

        TestNode node = await StartAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("GET", "key"), Is.EqualTo(isDumpNewer ? "$saved" : "$appended"));
        await node.PrintedAsync("Of the two files with data, ",
            $"{(isDumpNewer ? "dump.rdb" : "manifest")} is newer and is loaded");
        if (isDumpNewer)
            return;

        Assert.That(await node.AskAsync("MGET", "a", "b", "base"), Is.EqualTo("[$1, $1, (nil)]"));
        await node.AskAsync("SET", "key", "later");
        node.Process.Kill();
        await node.Process.ExitAsync();
        node.Start();
        await Cluster.SettledAsync();
        using TestClient client = await node.ConnectAsync();
        Assert.That(await client.AskAsync("GET", "key"), Is.EqualTo("$later"), "it is loaded once");
        await client.AskAsync("SELECT", "3");
        Assert.That(await client.AskAsync("GET", "far"), Is.EqualTo("$1"));
    }

    [Test]
    public async Task InPlaceOfRedis_TheOldFilesAreKept_AndACleanStopLeavesTodaysData()
    {
        WriteParts("SET key appended");
        WriteDump(Path.Combine(Directory, "dump.rdb"), "key", "saved");
        File.SetLastWriteTimeUtc(Path.Combine(Directory, "dump.rdb"), Earlier);
        byte[] dump = await File.ReadAllBytesAsync(Path.Combine(Directory, "dump.rdb"));
        string standIn = Path.Combine(Directory, "appendonly.aof"), kept = Path.Combine(Directory, "before-import");
        TestNode node = await StartAsync();
        node.Process.Kill();
        await node.Process.ExitAsync();
        node.Start("--raft.standalone", "yes");
        for (int run = 1; run <= 2; run++)
        {
            await Cluster.SettledAsync();
            Assert.That(await node.AskAsync("SET", "key", $"run-{run}"), Is.EqualTo("+OK"));
            Assert.That(await File.ReadAllTextAsync(standIn), Does.StartWith("The data is in"));

            node.Process.Terminate();
            await node.Process.ExitAsync();

            Assert.That(await File.ReadAllTextAsync(standIn), Does.StartWith("REDIS").And.Contain($"run-{run}"));
            node.Start("--raft.standalone", "yes");
        }

        Assert.That(System.IO.Directory.GetFileSystemEntries(kept).Select(Path.GetFileName),
            Is.EquivalentTo(new[] { "appendonlydir", "dump.rdb" }));
        Assert.That(await File.ReadAllBytesAsync(Path.Combine(kept, "dump.rdb")), Is.EqualTo(dump));
        Assert.That(Folder, Does.Not.Exist);
    }

    [Test]
    public async Task ATornTail_IsDropped_AndAnyOtherDamageRefused()
    {
        WriteParts("SET key 1", "MULTI", "SET half 1");
        TestNode node = await StartAsync();
        await File.AppendAllTextAsync(Part("incr.aof"), "*3\r\n$3\r\nSET\r\n$3\r\nne");
        string damaged = await File.ReadAllTextAsync(Part("incr.aof"));
        await File.WriteAllTextAsync(Part("incr.aof"), damaged.Replace("*1\r\n$5", "*x\r\n$5", StringComparison.Ordinal));
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"),
            Does.StartWith("-ERR").And.Contain("incr.aof' is damaged near byte"));
        Assert.That(await node.AskAsync("INFO", "keyspace"), Does.Not.Contain("keys="), "nothing stays of it");

        await File.WriteAllTextAsync(Part("incr.aof"), damaged);
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("MGET", "base", "key", "half"), Is.EqualTo("[$1, $1, (nil)]"));
        await node.PrintedAsync("ends in the middle of a command");
    }

    [Test]
    public async Task FilesWithoutReliableTimestamps_LeaveTheChoiceToTheOperator()
    {
        WriteParts("SET key appended");
        string dump = Path.Combine(Directory, "dump.rdb");
        WriteDump(dump, "key", "saved", DateTimeOffset.UtcNow.AddDays(-1));
        TestNode node = await StartAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("-ERR cannot tell whether '")
            .And.Contain("copying lost their timestamps").And.Contain("CONFIG GET appendonly"));

        System.IO.Directory.Move(Folder, $"{Folder}.old");
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("GET", "key"), Is.EqualTo("$saved"));
    }

    [Test]
    public async Task ForFilesWithoutReliableTimestamps_AnExplicitAppendonlyDecides([Values("yes", "no")] string value)
    {
        WriteParts("SET key appended");
        WriteDump(Path.Combine(Directory, "dump.rdb"), "key", "saved", DateTimeOffset.UtcNow.AddDays(-1));
        using TestNode node = new(Directory, "--appendonly", value);
        node.Start();
        await node.ReadyAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("GET", "key"), Is.EqualTo(value == "yes" ? "$appended" : "$saved"));
    }

    /// <summary>Redis 7 moves the file into its folder unchanged, and lists it as the base.</summary>
    [Test]
    public async Task TheFileOfRedis6_IsLoaded_LongAfterItsLastRewrite([Values] bool wasUpgraded)
    {
        System.IO.Directory.CreateDirectory(Folder);
        string file = Path.Combine(wasUpgraded ? Folder : Directory, "appendonly.aof");
        if (wasUpgraded)
            await File.WriteAllTextAsync($"{file}.manifest", "file appendonly.aof seq 1 type b\n");

        WriteDump(file, "base", "1", DateTimeOffset.UtcNow.AddDays(-1));
        await File.AppendAllBytesAsync(file, RespClient.Request(["SET", "key", "appended"]));
        WriteDump(Path.Combine(Directory, "dump.rdb"), "key", "saved", Earlier);
        File.SetLastWriteTimeUtc(Path.Combine(Directory, "dump.rdb"), Earlier);

        TestNode node = await StartAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Assert.That(await node.AskAsync("MGET", "base", "key"), Is.EqualTo("[$1, $appended]"));
    }

    [Test]
    public async Task EverythingThatRedisWrote_IsLoaded([Values("yes", "no")] string preamble)
    {
        // Unless it always syncs, Redis defers writes during an fsync, and the files would lack the latest commands.
        using RealRedis source = await RealRedis.StartAsync(
            "--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", preamble);
        using (OracleConnection connection = new(source.Port, 2))
        {
            connection.Run(GeneratedCommands.Sequence(500, 1));
            connection.Run([new Request("BGREWRITEAOF")]);
            await Eventually.TrueAsync("a new base",
                async () => await source.InfoAsync("aof_rewrite_in_progress") == "0"
                    && await source.InfoAsync("aof_rewrite_scheduled") == "0");
            connection.Run(GeneratedCommands.Sequence(500, 2));
        }

        System.IO.Directory.CreateDirectory(Folder);
        foreach (string file in System.IO.Directory.GetFiles(Path.Combine(source.Directory, "appendonlydir")))
            File.Copy(file, Path.Combine(Folder, Path.GetFileName(file)));

        TestNode node = await StartAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        Datasets.AssertEqual(source.Port, node.Port);
    }

    private string Part(string kind) => Path.Combine(Folder, $"appendonly.aof.1.{kind}");

    private void WriteParts(params string[] commands)
    {
        System.IO.Directory.CreateDirectory(Folder);
        File.WriteAllText(Path.Combine(Folder, "appendonly.aof.manifest"), """
            file appendonly.aof.1.base.rdb seq 1 type b
            file appendonly.aof.9.incr.aof seq 9 type h
            file appendonly.aof.1.incr.aof seq 1 type i

            """);
        WriteDump(Part("base.rdb"), "base", "1");
        File.WriteAllBytes(Part("incr.aof"),
            [.. "#TS:1700000000\r\n"u8, .. commands.SelectMany(line => RespClient.Request(line.Split(' ')))]);
    }

    private static void WriteDump(string path, string key, string value, DateTimeOffset? savedAt = null)
    {
        using RdbOutput output = new(compress: false);
        output.Raw("REDIS0010"u8);
        if (savedAt is { } time)
        {
            output.Byte((byte)RdbOpcode.Aux);
            output.String("ctime"u8);
            output.String(Encoding.ASCII.GetBytes($"{time.ToUnixTimeSeconds()}"));
        }

        RdbFile.WriteKey(output, Encoding.ASCII.GetBytes(key), RdbType.String, expiry: -1);
        output.String(Encoding.ASCII.GetBytes(value));
        output.Byte((byte)RdbOpcode.Eof);
        output.Int64LittleEndian(0); // no checksum
        File.WriteAllBytes(path, output.Written);
    }

    private async Task<TestNode> StartAsync()
    {
        TestNode node = Cluster.Open("new", LoopbackPorts.Next());
        await node.ReadyAsync();
        return node;
    }
}
