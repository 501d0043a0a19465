using NUnit.Framework;

namespace Redis.Server.Tests.Cluster.Limits;

/// <summary>The default maxmemory of a container leaves enough of the heap, whatever the kind of data.</summary>
[Category("Long")]
internal sealed class FullHeapTests
{
    private const int Batch = 500;

    // In a command, # is the number of the write, and * is a value of the given length.
    [TestCase("HSET job:# name mail data * delay 0", 200)]
    [TestCase("SET key:# * EX 86400", 16, Category = "Nightly")]
    [TestCase("SET session:# *", 2000, Category = "Nightly")]
    [TestCase("HSET hash field:# *", 32, Category = "Nightly")]
    [TestCase("HSETEX user:# EX 86400 FIELDS 1 token *", 32, Category = "Nightly")]
    [TestCase("SADD set #*", 16, Category = "Nightly")]
    [TestCase("ZADD ranks # #*", 16, Category = "Nightly")]
    [TestCase("RPUSH list *", 200, Category = "Nightly")]
    [TestCase("XADD stream 1-# data *", 200, Category = "Nightly")]
    [TestCase("XADD events:# 1-1 data *", 16, Category = "Nightly")]
    public async Task NodesAtTheLimit_SurviveASnapshotACatchUpAndADigest(string command, int valueBytes)
    {
        using TestCluster cluster = new("--raft.election-timeout", "5000");
        cluster.Variables["DOTNET_GCHeapHardLimit"] = "D000000"; // 208 MB, as in a container of 256 MB
        await cluster.AddAsync(3);
        await cluster.FormAsync();
        TestNode leader = await cluster.LeaderAsync();
        TestNode follower = await cluster.FollowerAsync();
        await FillAsync(leader, command.Replace("*", new string('v', valueBytes), StringComparison.Ordinal));
        await cluster.SettledAsync();

        // The follower starts with all the data, and must replace it because the leader's log has moved on.
        await CompactAsync(follower);
        Assert.That(await follower.TerminateAsync(), Is.Zero, follower.Output);
        Assert.That(await leader.AskAsync("DEL", "absent"), Is.EqualTo(":0"));
        await CompactAsync(leader);
        follower.Start(cluster.Variables);
        await Eventually.TrueAsync("the leader's snapshot",
            async () => (await follower.TryInfoAsync())?.Number("raft_snapshots_received") > 0);
        await cluster.SettledAsync();

        Assert.That(await leader.AskAsync("RAFT.COMPARE"), Does.Contain("equal"));
        Assert.That(await follower.AskAsync("DBSIZE"), Is.EqualTo(await leader.AskAsync("DBSIZE")));
        Assert.That(cluster.Nodes.Where(node => !node.IsRunning).Select(node => node.Output), Is.Empty);
    }

    private static Task CompactAsync(TestNode node) => Eventually.TrueAsync("a snapshot",
        async () => (await node.AskAsync("RAFT.DEBUG", "COMPACT")).StartsWith("+OK", StringComparison.Ordinal));

    private static async Task FillAsync(TestNode node, string command)
    {
        using TestClient client = await node.ConnectAsync();
        string reply = "";
        for (int first = 0; !reply.StartsWith('-'); first += Batch)
        {
            await client.SendAsync(string.Concat(Enumerable.Range(first, Batch)
                .Select(number => command.Replace("#", $"{number}", StringComparison.Ordinal) + "\r\n")));
            reply = ReplyText.Of((await client.ReadAsync(Batch))[^1]);
        }

        Assert.That(reply, Does.StartWith("-OOM"), node.Output);
    }
}
