using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Cluster.Crashes;

/// <summary>
/// When the disk fills up, the log is compacted and then writes are refused. When it is read-only or gone, the node
/// stops with a message. When it stalls, the node gives up leadership. No acknowledged write is lost.
/// </summary>
[Category("Long")]
internal sealed class DiskFailureTests
{
    private const int SmallMegabytes = 24;

    // Incompressible data, so that snapshots do not shrink it.
    private static readonly string Value = Convert.ToBase64String(RandomBytes(75_000));

    private SmallDisk? _disk;
    private TestNode? _node;
    private TestCluster? _others;

    [TearDown]
    public void TearDown()
    {
        if (TestContext.CurrentContext.Result.Outcome.Status == NUnit.Framework.Interfaces.TestStatus.Failed)
            TestContext.Out.WriteLine(_node?.Output);
        _disk?.Thaw();
        _others?.ReportIfFailed();
        _others?.Dispose();
        _node?.Dispose();
        _disk?.Dispose();
        (_others, _node, _disk) = (null, null, null);
    }

    [Test]
    public async Task ASmallDisk_TakesManyTimesItsSize_InWrites()
    {
        TestNode node = await FoundOnSmallDiskAsync();
        using TestClient client = await node.ConnectAsync();
        for (int i = 0; i < 4 * SmallMegabytes * 10; i++)
        {
            // If writes outpace snapshots on a busy machine, a write is refused until the next snapshot.
            await Eventually.TrueAsync($"write {i}",
                async () => await client.AskAsync("SET", $"key:{i % 8}", Value) == "+OK");
        }
    }

    [Test]
    public async Task AFullDisk_RefusesWrites_UntilSpaceIsFreed()
    {
        TestNode node = await FoundOnSmallDiskAsync();
        string[] counted = ["RAFT.ONCE", "counted", "INCR", "counter"];
        Assert.That(await node.AskAsync(counted), Is.EqualTo(":1"));
        int acknowledged = await FillAsync(node);
        Assert.That(acknowledged, Is.GreaterThan(50));
        using TestClient client = await node.ConnectAsync();
        string[][] refused = [["SET", "small", "1"], ["EVAL", "return redis.call('SET', 'small', 1)", "0"], counted];
        foreach (string[] words in refused)
            Assert.That(await client.AskAsync(words), Does.StartWith("-MISCONF The cluster's disks are nearly full"));

        await client.AskAsync("MULTI");
        await client.AskAsync("SET", "small", "1");
        Assert.That(await client.AskAsync("EXEC"), Does.StartWith("-EXECABORT Transaction discarded because of: MISCONF"));
        await client.AskAsync("SELECT", "3");
        Assert.That(await client.AskAsync("SET", "large", new string('x', 1 << 20)), Does.StartWith("-MISCONF"));
        await client.AskAsync("SELECT", "0");
        Assert.That(await client.AskAsync("STRLEN", "key:0"), Is.EqualTo($":{Value.Length}"));
        await AssertHeldAsync(node, acknowledged);

        for (int i = 0; i < acknowledged - 10; i++)
            Assert.That(await client.AskAsync("DEL", $"key:{i}"), Is.EqualTo(":1"));

        await Eventually.TrueAsync("a snapshot to make room", async () =>
            await client.AskAsync("SET", $"key:{acknowledged - 1}", Value) == "+OK");
        Assert.That(await client.AskAsync(counted), Is.EqualTo(":1"));
    }

    /// <summary>
    /// Something else filled the disk while the node was down, so the log releases the space that it does not need.
    /// </summary>
    [Test]
    public async Task ANode_StartsOnAFullDisk_AndFreesSpace()
    {
        TestNode node = await FoundOnSmallDiskAsync();
        using (TestClient client = await node.ConnectAsync())
        {
            for (int i = 0; i < 80; i++)
                Assert.That(await client.AskAsync("SET", $"key:{i % 2}", Value), Is.EqualTo("+OK"));
        }

        node.Process.Kill();
        await node.Process.ExitAsync();
        _disk!.FillUpTo(freeKilobytes: 1300);
        node.Start();
        await node.ReadyAsync();
        await Eventually.TrueAsync("the log to make room", async () => await node.AskAsync("SET", "key:1", Value) == "+OK");
        await AssertHeldAsync(node, 2);
    }

    /// <summary>
    /// A supervisor restarts the node after this exit code, but not after the one for a directory in use.
    /// </summary>
    [Test]
    public async Task AReadOnlyDiskAtStartup_IsNotReportedAsInUse()
    {
        TestNode node = await StartOnSmallDiskAsync();
        Assert.That(await node.TerminateAsync(), Is.Zero);
        _disk!.Remount("ro");
        node.Start();
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryUnusable), node.Output);
        Assert.That(node.Output, Does.Contain("cannot be used: Read-only file system"));
        _disk.Remount("rw");
        node.Start();
        await node.ReadyAsync();
    }

    [Test]
    public async Task ALeaderWhoseDiskIsFull_TransfersLeadership()
    {
        _others = await TestCluster.FormAsync(2, TestCluster.ProductTiming);
        TestNode leader = await StartOnSmallDiskAsync();
        await JoinAndLeadAsync(leader, _others);
        int acknowledged = await WriteUntilItFailsAsync(leader);

        // The disk is not full while it has room for small values, and a late snapshot may free more.
        long taken = 0;
        await Eventually.TrueAsync("the full node to hand over", async () =>
        {
            if (await leader.TryInfoAsync() is not { IsLeader: true })
                return true;

            if (await leader.AskAsync("SET", "small", "1") == "+OK")
                _disk!.Take(taken += 32 * 1024);

            return false;
        });
        await AssertOthersGoOnAsync(_others, acknowledged);

        // The others' further writes do not fit on this disk.
        acknowledged = await WriteAsync(await _others.LeaderAsync(), acknowledged, () => leader.IsRunning);
        Assert.That(await leader.Process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryUnusable), leader.Output);
        Assert.That(leader.Output, Does.Contain("No space left on device"));
        _disk!.Resize(8 * SmallMegabytes);
        leader.Start();
        await leader.ReadyAsync();
        await AssertCaughtUpAsync(leader, _others);
        await AssertHeldAsync(leader, acknowledged);
    }

    [Test]
    public async Task ALeaderWhoseDiskStalls_StepsDown_AndCatchesUpLater()
    {
        const int writes = 20;
        _disk = SmallDisk.MountImage(128);
        _others = await TestCluster.FormAsync(2, TestCluster.ProductTiming);
        TestNode leader = await StartOnDiskAsync();
        await JoinAndLeadAsync(leader, _others);
        for (int i = 0; i < writes; i++)
            Assert.That(await leader.AskAsync("SET", $"key:{i}", Value), Is.EqualTo("+OK"));

        _disk.Freeze();
        using TestClient client = await leader.ConnectAsync();
        await client.SendAsync("SET frozen 1\r\n"); // the others may commit it, or not
        await AssertOthersGoOnAsync(_others, writes);
        Assert.That(leader.IsRunning, Is.True);
        await leader.PrintedAsync("a write to disk has taken");

        _disk.Thaw();
        await AssertCaughtUpAsync(leader, _others);
        await AssertHeldAsync(leader, writes);
    }

    [Test]
    public async Task AVanishedDirectory_StopsTheNode()
    {
        _others = await TestCluster.FormAsync(1, TestCluster.ProductTiming);
        TestNode node = _others.Nodes[0];
        Directory.Move(node.Directory, $"{node.Directory}.moved");
        using TestClient client = await node.ConnectAsync();
        await Eventually.TrueAsync("the node to notice", async () =>
        {
            try
            {
                await client.AskAsync("SET", "a", "b");
                return node.Process.HasExited;
            }
            catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
            {
                return true;
            }
        });
        Assert.That(await node.Process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryUnusable), node.Output);
        Assert.That(node.Output, Does.Contain("vanished"));
        Directory.Move($"{node.Directory}.moved", node.Directory);
    }

    [Test]
    public async Task AReadOnlyDirectory_StopsTheStart()
    {
        _disk = SmallDisk.Mount(SmallMegabytes);
        _disk.Remount("ro");
        using ServerProcess process = ServerProcess.Start("--port", $"{LoopbackPorts.Next()}", "--bind", "127.0.0.1",
            "--dir", _disk.Path);
        Assert.That(await process.ExitAsync(), Is.EqualTo(ExitCode.DirectoryUnusable), process.Output);
        Assert.That(process.Output, Does.Contain("Read-only file system"));
    }

    private static byte[] RandomBytes(int count)
    {
        byte[] bytes = new byte[count];
        new Random(1).NextBytes(bytes);
        return bytes;
    }

    private static Task<int> WriteUntilItFailsAsync(TestNode node) => WriteAsync(node, 0, () => true);

    /// <summary>Writes until no snapshot makes room for another value, and then takes the room for small ones.</summary>
    private async Task<int> FillAsync(TestNode node)
    {
        int acknowledged = await WriteUntilItFailsAsync(node);
        for (int before = 0; before < acknowledged;)
        {
            await Eventually.TrueAsync("a snapshot to succeed or fail", async () =>
                !(await node.AskAsync("SAVE")).Contains("in progress", StringComparison.Ordinal));
            (before, acknowledged) = (acknowledged, await WriteAsync(node, acknowledged, () => true));
        }

        _disk!.Take(2 * Value.Length);
        return acknowledged;
    }

    /// <summary>Writes keys one at a time, and returns the resulting number of keys.</summary>
    private static async Task<int> WriteAsync(TestNode node, int acknowledged, Func<bool> goesOn)
    {
        const int manyRefusals = 20; // a snapshot may free space later
        using TestClient client = await node.ConnectAsync();
        try
        {
            for (int refusals = 0; refusals < manyRefusals && goesOn();)
            {
                if (await client.AskAsync("SET", $"key:{acknowledged}", Value) == "+OK")
                {
                    acknowledged++;
                    refusals = 0;
                }
                else
                {
                    refusals++;
                    await Task.Delay(20);
                }
            }
        }
        catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
        {
            // The node stopped during this write, so its outcome is unknown.
        }

        return acknowledged;
    }

    private static async Task AssertHeldAsync(TestNode node, int acknowledged)
    {
        using TestClient client = await node.ConnectAsync();
        Reply[] lengths = await client.PipelineAsync(
            [.. Enumerable.Range(0, acknowledged)
                .Select(i => new Request("RAFT.DEBUG", "EXEC", "STRLEN", $"key:{i}"))]);
        Assert.That(lengths.Select(reply => reply.AsString), Is.All.EqualTo($"{Value.Length}"));
    }

    private static async Task AssertCaughtUpAsync(TestNode node, TestCluster others)
    {
        RaftInfo ahead = await (await others.LeaderAsync()).InfoAsync();
        await Eventually.TrueAsync("the node to catch up", async () => await node.TryInfoAsync() is { } info
            && info.Number("raft_last_applied_index") >= ahead.Number("raft_current_index"));
    }

    /// <summary>Joins a node to two others and makes it the leader.</summary>
    private static async Task JoinAndLeadAsync(TestNode node, TestCluster others)
    {
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "JOIN", others.Nodes[0].Address), Is.EqualTo("+OK"));
        RaftInfo joined = await Eventually.GetAsync("the node to vote", async () =>
            await node.InfoAsync() is { } info && info.Field("raft_is_voting") == "yes" ? info : null);
        await Eventually.TrueAsync("the node to lead", async () =>
        {
            if ((await node.InfoAsync()).IsLeader)
                return true;
            await others.Nodes[0].AskAsync("RAFT.TRANSFER_LEADER", $"{joined.NodeId}");
            await others.Nodes[1].AskAsync("RAFT.TRANSFER_LEADER", $"{joined.NodeId}");
            return false;
        });
    }

    /// <summary>
    /// Asserts that one of the other nodes leads, both have all acknowledged writes, and new writes succeed.
    /// </summary>
    private static async Task AssertOthersGoOnAsync(TestCluster others, int acknowledged)
    {
        await Eventually.TrueAsync("the others to have it all", async () =>
        {
            RaftInfo[] infos = await Task.WhenAll(others.Nodes.Select(node => node.InfoAsync()));
            return infos.Any(info => info.IsLeader)
                && infos.All(
                    info => info.Number("raft_last_applied_index") >= infos.Max(i => i.Number("raft_current_index")));
        });
        foreach (TestNode node in others.Nodes)
            await AssertHeldAsync(node, acknowledged);
        Assert.That(await (await others.LeaderAsync()).AskAsync("SET", "after", "it"), Is.EqualTo("+OK"));
    }

    /// <summary>A cluster of one.</summary>
    private async Task<TestNode> FoundOnSmallDiskAsync()
    {
        TestNode node = await StartOnSmallDiskAsync();
        Assert.That(await node.AskAsync("RAFT.CLUSTER", "INIT"), Does.StartWith("+OK"));
        await Eventually.TrueAsync("the node to lead", async () => await node.AskAsync("EXISTS", "any") == ":0");
        return node;
    }

    private Task<TestNode> StartOnSmallDiskAsync(params string[] options)
    {
        _disk = SmallDisk.Mount(SmallMegabytes);
        return StartOnDiskAsync(options);
    }

    private async Task<TestNode> StartOnDiskAsync(params string[] options)
    {
        _node = new TestNode(_disk!.Path, options);
        _node.Start();
        await _node.ReadyAsync();
        return _node;
    }
}
