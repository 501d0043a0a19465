using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Protocol;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>A restore that is refused leaves every node as it was.</summary>
[Category("Long")]
[TestFixture]
internal sealed class RefusedRestoreTests
{
    [Test]
    public async Task NoGroup_IsFormed_UntilTheBackupAndAllNodesAreInOrder()
    {
        using TestCluster nodes = new();
        string backups = Directory.CreateDirectory(Path.Combine(nodes.Root, "backups")).FullName;
        using (TestGroups lost = await TestGroups.FormAsync(2, 1))
        {
            await lost.AssignAsync("0 8191 1 0", "8192 16383 1 0");
            await Tool.RunAsync(ExitCode.Success, "backup", lost[0].Address, "--to", backups);
        }

        string[] sharded = [.. (await nodes.AddAsync(2, "--raft.sharding", "yes")).Select(node => node.Address)];
        string plain = (await nodes.AddAsync()).Address;
        await RefusedAsync("the backup has 2 groups, and there are 1", string.Join(',', sharded));
        await RefusedAsync("is named in two groups", sharded[0], sharded[0]);
        await RefusedAsync("sharding is not enabled", sharded[0], plain);

        string file = Directory.GetFiles(backups).Single();
        byte[] whole = await File.ReadAllBytesAsync(file);
        await File.WriteAllBytesAsync(file, whole[..^1]);
        await RefusedAsync("it is truncated", sharded);

        await File.WriteAllBytesAsync(file, whole);
        await Tool.RunAsync(ExitCode.Success, "restore", [.. sharded, "--from", backups]);

        async Task RefusedAsync(string reason, params string[] groups)
        {
            Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "restore", [.. groups, "--from", backups]),
                Does.Contain(reason));
            foreach (TestNode node in nodes.Nodes)
                Assert.That((await node.InfoAsync()).IsUninitialized, Is.True, reason);
        }
    }

    [Test]
    [Category("Nightly")]
    public async Task WithoutMemoryForBoth_TheDataMustBeRemovedFirst()
    {
        const int keys = 800;
        using TestCluster cluster = await TestCluster.FormAsync(1, TestCluster.ProductTiming);
        TestNode node = cluster.Nodes[0];
        await node.TerminateAsync();
        node.Start(new Dictionary<string, string> { ["DOTNET_GCHeapHardLimit"] = "0xC000000" }, "--maxmemory", "115mb");
        await node.ReadyAsync();
        await cluster.LeaderAsync();
        byte[] noise = new byte[75_000];
        new Random(1).NextBytes(noise);
        using (TestClient client = await node.ConnectAsync())
        {
            for (int i = 0; i < keys; i++)
                Assert.That(await client.AskAsync("SET", $"key{i}", Convert.ToBase64String(noise)), Is.EqualTo("+OK"));
        }

        string backups = Directory.CreateDirectory(Path.Combine(cluster.Root, "backups")).FullName;
        await Tool.RunAsync(ExitCode.Success, "backup", node.Address, "--to", backups);
        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "restore", node.Address, "--from", backups, "--replace"),
            Does.Contain("has memory for").And.Contain("FLUSHALL"));

        // A caller that skips the tool's checks is stopped before the data enters the log.
        string restore = (await node.AskAsync("RAFT.RESTORE", "BEGIN", "REPLACE")).TrimStart(':');
        using (RdbOutput header = new(compress: false))
        using (RespWriter request = new())
        using (LeaderLink leader = new(NodeAccess.Plain, [node.Address]))
        {
            RdbFile.WriteHeader(header, [], 0, usedMemory: 80_000_000);
            request.ArrayHeader(5);
            foreach (string word in (string[])["RAFT.RESTORE", "PIECE", restore, "0"])
                request.BulkString(word);

            request.BulkString(header.Written);
            Assert.That(leader.Call(request.WrittenMemory).Text, Does.StartWith("OOM this node has memory for"));
        }

        Assert.That(await node.AskAsync("RAFT.RESTORE", "ABORT"), Is.EqualTo("+OK"));
        Assert.That(await node.AskAsync("FLUSHALL"), Is.EqualTo("+OK"));
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", node.Address, "--from", backups),
            Does.Match(@"sent .* \(5\d %\)").And.Contain($": {keys} keys"));
    }
}
