using NUnit.Framework;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Releases;

/// <summary>State that the snapshots of release 0.9.0 lack, in a cluster that has nodes of both releases.</summary>
[Category("Long")]
internal sealed class MixedClusterStateTests() : RollingUpgrade(Released.V090)
{
    private static readonly string[] Limit = ["--raft.max-group-version", "9"];

    private static readonly string[] Writes =
    [
        "ACL SETUSER app on nopass ~* &* +@all -flushall", "ACL SETUSER app +flushall", "XADD jobs 1-0 f v",
        "XADD jobs 2-0 f v", "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g c STREAMS jobs >",
        "XNACK jobs g FAIL IDS 1 1-0", "XNACK jobs g FAIL IDS 1 1-0", "XGROUP CREATE jobs idle $",
    ];

    [Test]
    public async Task NoNodeIsTakenToDiffer_AndTheEarlierReleaseLoadsTheSavedState()
    {
        TestNode last = await Cluster.LeaderAsync();
        TestNode[] others = [.. Cluster.Nodes.Except([last])];
        await CompactAsync(others[0]);
        foreach (string write in Writes)
            Assert.That(await last.AskAsync(write.Split(' ')), Does.Not.StartWith("-"), write);

        using TestClient waiter = await last.ConnectAsync();
        await waiter.SendAsync("XREADGROUP GROUP idle c BLOCK 0 CLAIM 3600000 STREAMS jobs >\r\n");
        await Eventually.TrueAsync("a waiter", async () =>
            (await last.AskAsync("INFO", "clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        await last.AskAsync("SET", "sets", "the timer");
        await CompactAsync(others[1]);

        // One of them replays the writes, and the other has them from a snapshot of the earlier release.
        foreach (TestNode node in others)
            await RestartAsync(node, program: null, Limit);
        await AssertAgreeAsync(members: 2);

        await CompactAsync(others[0]);
        await RestartAsync(others[0], Earlier);
        await AssertAgreeAsync(members: 2);

        foreach (TestNode node in others.Append(last))
            await RestartAsync(node, program: null);
        await Eventually.TrueAsync("the upgrade", async () => await VersionAsync(last) == GroupVersion.Newest);
        await AssertAgreeAsync(members: 3);
    }

    private async Task CompactAsync(TestNode node)
    {
        await Cluster.SettledAsync();
        Assert.That(await node.AskAsync("RAFT.DEBUG", "COMPACT"), Is.EqualTo("+OK"));
    }

    private async Task RestartAsync(TestNode node, string? program, params string[] options)
    {
        await node.TerminateAsync();
        node.Program = program;
        node.Start(options);
        await node.ReadyAsync();
        await Cluster.SettledAsync();
    }

    /// <summary>Only digests of one release are compared.</summary>
    private Task AssertAgreeAsync(int members) => Eventually.TrueAsync($"{members} equal members", async () =>
    {
        using TestClient leader = await (await Cluster.LeaderAsync()).ConnectAsync();
        Reply reply = await leader.CallAsync("RAFT.COMPARE");
        Dictionary<string, Reply> fields =
            reply.Elements.Chunk(2).ToDictionary(pair => pair[0].AsString, pair => pair[1]);
        Assert.That(fields.GetValueOrDefault("differing")?.Elements ?? [], Is.Empty);
        return fields.GetValueOrDefault("agreeing")?.Elements.Length == members;
    });
}
