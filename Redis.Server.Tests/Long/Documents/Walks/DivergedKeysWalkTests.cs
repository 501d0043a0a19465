using NUnit.Framework;

namespace Redis.Server.Tests.Documents.Walks;

/// <summary>Follows docs/repairs.md to find the writes that only an outvoted node had.</summary>
[Category("Long")]
[Platform("Linux")]
internal sealed class DivergedKeysWalkTests
{
    [Test]
    public async Task TheKeysThatTheMajorityLost_AreListed()
    {
        await RealRedis.RequireOnPathAsync();
        using TestCluster cluster =
            await TestCluster.FormAsync(3, "--raft.digest-interval", "0", "--enable-debug-command", "yes");
        TestNode right = await cluster.FollowerAsync();
        await right.AskAsync("EVAL", "for i = 1, 700 do redis.call('HSET', 'hash', i, i) redis.call('SADD', 'set', i) "
            + "redis.call('ZADD', 'scores', i, i) redis.call('XADD', 'stream', '*', 'f', i) end", "0");
        await right.AskAsync("MSET", "lost key", "1", "changed", "new", "same", "1");
        await Eventually.TrueAsync("all digests to count", async () =>
        {
            await right.AskAsync("RAFT.COMPARE");
            return cluster.Nodes.All(node => File.Exists(Path.Combine(node.Directory, "raft.confirmed")));
        });
        await cluster.SettledAsync();
        foreach (TestNode node in cluster.Nodes.Where(node => node != right))
        {
            await node.AskAsync("RAFT.DEBUG", "EXEC", "DEL", "lost key");
            await node.AskAsync("RAFT.DEBUG", "EXEC", "MSET", "changed", "old", "deleted", "1");
        }

        await right.AskAsync("RAFT.COMPARE");
        await right.PrintedAsync("serves again");
        string steps = Page.ReadAll("repairs.md").Block("Nodes whose data differs", "mkdir")
            .Replace("7000", "$copy_port", StringComparison.Ordinal)
            .Replace("6379", $"{right.Port}", StringComparison.Ordinal)
            .Replace("/tmp/copy", "../copy", StringComparison.Ordinal)
            .Replace(" &\n", " --bind 127.0.0.1 >/dev/null &\n", StringComparison.Ordinal)
            .Replace("redis-raft-server", "\"$2\"", StringComparison.Ordinal);

        (_, string output) = await ExternalProcess.RunAsync("bash", "-c",
            $"cd \"$1\"; copy_port={LoopbackPorts.Next()}; exec 2>/dev/null; trap 'kill $!; wait' EXIT\n{steps}",
            "bash", right.Directory, ServerProcess.Program);

        Assert.That(output, Does.EndWith("7\nchanged\ndeleted\nlost key\n"));
    }
}
