using NUnit.Framework;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>Requests with a token (RAFT.ONCE) while their slot goes to another group.</summary>
[TestFixture]
[Category("Long")]
internal sealed class OnceMoveTests
{
    private static readonly string[] Count = ["RAFT.ONCE", "count", "INCR", "{a}count"];
    private static readonly string[] Pop = ["RAFT.ONCE", "pop", "LPOP", "{a}list"];

    private TestGroups _groups = null!;

    [SetUp]
    public async Task FormAsync() => _groups = await TestGroups.FormAsync(2, 1);

    [TearDown]
    public void Stop()
    {
        _groups.ReportIfFailed();
        _groups.Dispose();
    }

    [Test]
    public async Task AreAnsweredTheSame_WhoeverHasTheirSlot()
    {
        await _groups.AssignAsync("0 16383 1 0", "");
        Assert.That(await _groups[0].AskAsync("RPUSH", "{a}list", "only"), Is.EqualTo(":1"));
        Assert.That(await _groups[0].AskAsync(Pop), Is.EqualTo("$only"));
        Assert.That(await _groups[0].AskAsync(Count), Is.EqualTo(":1"));
        Assert.That(await TransactAsync(_groups[0]), Is.EqualTo("[+OK, :2]"));

        // The keys that are left are still here, and the list would be made anew there.
        await _groups.AssignAsync("0 16383 3 1", "0 16383 2 1");
        Assert.That(await _groups[0].AskAsync(Pop), Is.EqualTo("$only"));
        Assert.That(await _groups[0].AskAsync("RAFT.ONCE", "new", "LPOP", "{a}list"), Does.StartWith("-ASK "));

        await _groups.AssignAsync("0 16383 1 0", "");
        using StringWriter output = new();
        int code = await Task.Run(() => Tool.Run("reshard",
            [_groups[0].Address, "--slots", "0-16383", "--to", TestGroups.IdOf(1)], output));
        Assert.That(code, Is.EqualTo(ExitCode.Success), $"{output}");
        foreach (TestNode node in new[] { _groups[1], _groups[0] })
        {
            Assert.That(await node.AskAsync(Pop), Is.EqualTo("$only"));
            Assert.That(await node.AskAsync(Count), Is.EqualTo(":1"));
            Assert.That(await TransactAsync(node), Is.EqualTo("[+OK, :2]"));
        }

        Assert.That(await _groups[1].AskAsync("GET", "{a}count"), Is.EqualTo("$2"));
        Assert.That(await _groups[0].AskAsync("RAFT.ONCE", "new", "LPOP", "{a}list"), Does.StartWith("-MOVED "));
        Assert.That(await _groups[1].AskAsync("RAFT.ANSWERS", "damaged"), Is.EqualTo("-ERR Bad data format"));
    }

    private static async Task<string> TransactAsync(TestNode node)
    {
        using TestClient client = await node.ConnectAsync();
        await client.AskAsync("MULTI");
        await client.AskAsync("RAFT.ONCE", "transaction");
        await client.AskAsync("INCR", "{a}count");
        return await client.AskAsync("EXEC");
    }
}
