using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Lifecycle;

/// <summary>The life of the process: exit codes, the data directory's lock, restarts, damage.</summary>
[Category("Long")]
internal sealed class ProcessTests() : FreshCluster(0, TestCluster.ProductTiming)
{
    private delegate void SpanAction(Span<byte> bytes);

    [TestCase("--no-such-option", "1", "no-such-option")]
    [TestCase("--port", "nonsense", "port")]
    [TestCase("--raft.election-timeout", "-5", "raft.election-timeout")]
    [TestCase("--databases", "0", "databases")]
    [TestCase("--cluster-enabled", "yes", "cluster-enabled")]
    public async Task ABadOption_IsNamed(string option, string value, string named)
    {
        using ServerProcess process = ServerProcess.Start(option, value);
        Assert.That(await process.ExitAsync(), Is.EqualTo(ExitCode.BadOptions));
        Assert.That(process.Output, Does.Contain(named));
    }

    [Test]
    [Category("Smoke")]
    public async Task APortInUse_IsReported()
    {
        TestNode node = await Cluster.AddAsync();
        string other = Directory.CreateDirectory($"{node.Directory}-other").FullName;
        using ServerProcess second = ServerProcess.Start("--port", $"{node.Port}", "--bind", "127.0.0.1", "--dir",
            other);
        Assert.That(await second.ExitAsync(), Is.EqualTo(ExitCode.CannotListen), second.Output);
        Assert.That(second.Output, Does.Contain(node.Address));
    }

    [TestCase(true, TestName = "A node comes back with its data after SIGTERM")]
    [TestCase(false, TestName = "A node comes back with its data after kill -9")]
    [Category("Smoke")]
    public async Task ANode_ComesBackWithItsData(bool terminated)
    {
        TestNode node = await SingleAsync();
        Assert.That(await node.AskAsync("SET", "kept", "yes"), Is.EqualTo("+OK"));
        RaftInfo before = await node.InfoAsync();
        if (terminated)
            Assert.That(await node.TerminateAsync(), Is.Zero, node.Process.Output);
        else
            node.Process.Kill();

        node.Start();
        await node.ReadyAsync();
        await Cluster.LeaderAsync();
        Assert.That(await node.AskAsync("GET", "kept"), Is.EqualTo("$yes"));
        RaftInfo after = await node.InfoAsync();
        Assert.Multiple(() =>
        {
            Assert.That((after.NodeId, after.Field("raft_dbid")),
                Is.EqualTo((before.NodeId, before.Field("raft_dbid"))));
            Assert.That(after.Term, Is.EqualTo(before.Term + 1));
            Assert.That(after.Number("raft_current_index"), Is.EqualTo(before.Number("raft_current_index") + 1),
                "the new term's first entry");
        });
    }

    /// <summary>Threads get 1.5 MB of stack by default on Windows and macOS, and on Linux what ulimit allows.</summary>
    [Test]
    [Platform("Linux")]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public async Task WithSmallStacks_ADeepRecursionInAScript_IsOnlyAnError()
    {
        TestNode node = Cluster.Place("node", LoopbackPorts.Next());
        node.Program = Path.Combine(Cluster.Root, "small-stacks");
        await File.WriteAllTextAsync(node.Program, $"#!/bin/sh\nulimit -s 1536\nexec '{ServerProcess.Program}' \"$@\"\n");
        File.SetUnixFileMode(node.Program, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        node.Start();
        await node.ReadyAsync();
        await Cluster.FormAsync();

        foreach (string script in (string[])[
            "local t = {} t[1] = t cjson.encode_max_depth(2e9) return cjson.encode(t)",
            "cjson.decode_max_depth(2e9) return cjson.decode(('['):rep(1e6))",
            "local function f() string.gsub('a', 'a', f) end f()", "return cmsgpack.unpack(('\\145'):rep(1e6))"])
        {
            Assert.That(await node.AskAsync("EVAL", script, "0"), Does.StartWith("-ERR"), script);
        }
    }

    [Test]
    public async Task Shutdown_EndsTheProcess()
    {
        TestNode node = await SingleAsync();
        using TestClient client = await node.ConnectAsync();
        await client.SendAsync("SHUTDOWN\r\n");
        Assert.That(await client.IsClosedAsync());
        Assert.That(await node.Process.ExitAsync(), Is.Zero);
    }

    /// <summary>The only other node does not answer, so the leader would wait for it to take over.</summary>
    [Test]
    public async Task ASecondSignal_EndsTheProcessAtOnce()
    {
        Cluster = new TestCluster(); // its longer election timeout keeps the leader waiting
        TestNode node = await Cluster.AddAsync("--pidfile", "redis.pid", "--shutdown-timeout", "1000");
        TestNode other = await Cluster.AddAsync();
        await Cluster.FormAsync();
        Assert.That(await node.AskAsync("ROLE"), Does.StartWith("[$master"));
        other.Process.Stop();
        node.Process.Terminate();
        await node.PrintedAsync("Received SIGTERM, shutting down");
        Assert.That(await node.TerminateAsync(), Is.Zero, node.Output);
        Assert.That(node.Output, Does.Contain("Received SIGTERM again, exiting now"));
        Assert.That(File.Exists(Path.Combine(node.Directory, "redis.pid")), Is.False);
    }

    [Test]
    public async Task ShutdownSave_SavesAllEarlierWrites_EvenDuringAnotherSnapshot()
    {
        TestNode node = await SingleAsync();
        using TestClient client = await node.ConnectAsync();
        await client.CallAsync("SET", "early", "1");
        await client.CallAsync("CONFIG", "SET", "raft.snapshot-delay", "3");
        await client.CallAsync("BGSAVE");
        await Eventually.TrueAsync("the snapshot to begin",
            async () => (await node.InfoAsync()).Number("raft_snapshot_in_progress_last_idx") > 0);
        await client.CallAsync("SET", "late", "1");
        await client.SendAsync("SHUTDOWN SAVE\r\n");
        Assert.That(await node.Process.ExitAsync(), Is.Zero);
        byte[] file = await File.ReadAllBytesAsync(Path.Combine(node.Directory, "dump.rdb"));
        Assert.That(file.AsSpan().IndexOf("late"u8), Is.Positive);
    }

    [Test]
    public async Task ShutdownSave_ThatCannotSave_IsRefused_UnlessForced()
    {
        TestNode node = await SingleAsync();
        using TestClient client = await node.ConnectAsync();
        await client.CallAsync("CONFIG", "SET", "raft.snapshot-fail", "yes");
        Assert.That(await client.AskAsync("SHUTDOWN", "SAVE"),
            Is.EqualTo("-ERR Errors trying to SHUTDOWN. Check logs."));
        Assert.That(await client.AskAsync("PING"), Is.EqualTo("+PONG"));
        await client.SendAsync("SHUTDOWN SAVE FORCE\r\n");
        Assert.That(await node.Process.ExitAsync(), Is.Zero);
    }

    [Test]
    [Category("Smoke")]
    public async Task DamageInTheMiddleOfTheLog_StopsTheStart()
    {
        TestNode node = await SingleAsync();
        for (int i = 0; i < 10; i++)
            Assert.That(await node.AskAsync("SET", $"key{i}", $"value-number-{i}"), Is.EqualTo("+OK"));
        Assert.That(await node.TerminateAsync(), Is.Zero);
        Overwrite(node.Directory, "value-number-4"u8, log => log[0] ^= 0x40);

        node.Start();
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged), node.Process.Output);
        Assert.That(node.Process.Output, Does.Contain("damage").IgnoreCase);
        using ServerProcess verify = ServerProcess.Start("log", "verify", node.Directory);
        Assert.That(await verify.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged));
    }

    [Test]
    [Category("Smoke")]
    public async Task ATornLastRecord_IsTruncated_UnlessItWasSynced()
    {
        string[] notes = ["raft.meta", "raft.durable"];
        TestNode node = await SingleAsync();
        Assert.That(await node.AskAsync("SET", "key8", "value-number-8"), Is.EqualTo("+OK"));
        foreach (string name in notes)
            File.Copy(Path.Combine(node.Directory, name), Path.Combine(Cluster.Root, name));

        Assert.That(await node.AskAsync("SET", "key9", "value-number-9"), Is.EqualTo("+OK"));
        Assert.That(await node.TerminateAsync(), Is.Zero);
        Overwrite(node.Directory, "value-number-9"u8, log => log.Clear());
        node.Start();
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DataDamaged), node.Output);

        // If the power had failed during that write, no file would say that it was synced.
        foreach (string name in notes)
            File.Copy(Path.Combine(Cluster.Root, name), Path.Combine(node.Directory, name), overwrite: true);

        node.Start();
        await node.ReadyAsync();
        await Cluster.LeaderAsync();
        Assert.That(await node.AskAsync("MGET", "key8", "key9"), Is.EqualTo("[$value-number-8, (nil)]"));
    }

    private async Task<TestNode> SingleAsync()
    {
        TestNode node = await Cluster.AddAsync();
        await Cluster.FormAsync();
        return node;
    }

    /// <summary>Modifies the log file, starting where the given content is found.</summary>
    private static void Overwrite(string directory, ReadOnlySpan<byte> at, SpanAction change)
    {
        foreach (string file in Directory.GetFiles(directory, "redisraft.db.*"))
        {
            using FileStream stream = new(file, FileMode.Open, FileAccess.ReadWrite);
            byte[] head = new byte[64 * 1024];
            Span<byte> log = head.AsSpan(0, stream.Read(head));
            int position = log.IndexOf(at);
            if (position < 0)
                continue;
            change(log[position..]);
            stream.Position = position;
            stream.Write(log[position..]);
            return;
        }

        Assert.Fail("The log does not hold the entry.");
    }
}
