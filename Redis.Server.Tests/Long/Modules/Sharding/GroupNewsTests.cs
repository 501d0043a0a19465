using NUnit.Framework;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>What concerns all groups, on three groups of one node: messages, users, functions, scripts.</summary>
[TestFixture]
[Category("Long")]
internal sealed class GroupNewsTests
{
    private const string Library = "#!lua name=mine\nredis.register_function('mine', function() return 7 end)";

    private TestGroups _groups = null!;

    private IEnumerable<TestNode> Nodes => _groups.Groups.Select(group => group.Nodes[0]);

    [OneTimeSetUp]
    public async Task FormAsync()
    {
        _groups = await TestGroups.FormAsync(3, 1, TestCluster.ProductTiming);
        Assert.That(await _groups[0].AskAsync("FUNCTION", "LOAD", Library.Replace("mine", "old")), Is.EqualTo("$old"));
        Assert.That(await _groups[0].AskAsync("ACL", "SETUSER", "old", "on"), Is.EqualTo("+OK"));
        Assert.That(await _groups[1].AskAsync("ACL", "SETUSER", "old", "on", "+@all"), Is.EqualTo("+OK"));
        await _groups.AssignAsync("0 4999 1 0", "5000 9999 1 0", "10000 16383 1 0");
    }

    [TearDown]
    public void Report() => _groups.ReportIfFailed();

    [OneTimeTearDown]
    public void Stop() => _groups.Dispose();

    [Test]
    public async Task SubscribersOfAllGroups_HearEachMessageOnceAndInOrder()
    {
        TestClient[] subscribers = await Task.WhenAll(Nodes.Select(node => node.ConnectAsync()));
        foreach (TestClient subscriber in subscribers)
        {
            Assert.That(await subscriber.AskAsync("SUBSCRIBE", "news"), Does.StartWith("[$subscribe"));
        }

        for (int i = 0; i < 3; i++)
        {
            using TestClient publisher = await _groups[i].ConnectAsync();
            await publisher.PipelineAsync([.. Enumerable.Range(0, 100).Select(n => new Request("PUBLISH", "news", $"{i} {n}")),
                new("MULTI"), new("PUBLISH", "news", $"{i} 100"), new("PUBLISH", "news", $"{i} 101"), new("EXEC")]);
        }

        foreach (TestClient subscriber in subscribers)
        {
            string[] heard = [.. (await subscriber.ReadAsync(306)).Select(message => message.Elements[2].AsString)];
            for (int i = 0; i < 3; i++)
            {
                Assert.That(heard.Where(text => text.StartsWith($"{i} ", StringComparison.Ordinal)),
                    Is.EqualTo(Enumerable.Range(0, 102).Select(n => $"{i} {n}")));
            }

            Assert.That(await subscriber.AskAsync("PING"), Is.EqualTo("[$pong, $]"), "nothing twice");
            subscriber.Dispose();
        }
    }

    [Test]
    public async Task ShardChannels_BelongToTheGroupOfTheirSlot()
    {
        using TestClient subscriber = await _groups[2].ConnectAsync();
        Assert.That(await subscriber.AskAsync("SSUBSCRIBE", "key3"), Is.EqualTo($"-MOVED 935 {_groups[0].Address}"));
        Assert.That(await subscriber.AskAsync("SSUBSCRIBE", "key"), Does.StartWith("[$ssubscribe"));
        Assert.That(await _groups[0].AskAsync("SPUBLISH", "key", "m"), Is.EqualTo($"-MOVED 12539 {_groups[2].Address}"));
        Assert.That(await _groups[2].AskAsync("SPUBLISH", "key", "m"), Is.EqualTo(":1"));
        Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$smessage, $key, $m]"));
        await _groups.AssignAsync("0 4999 1 0, 12539 12539 1 0", "5000 9999 1 0", "10000 12538 1 0, 12540 16383 1 0");
        Assert.That(ReplyText.Of(await subscriber.ReadAsync()), Is.EqualTo("[$sunsubscribe, $key, :0]"));
        await _groups.AssignAsync("0 4999 1 0", "5000 9999 1 0", "10000 16383 1 0");
    }

    [Test]
    public async Task WhatIsGivenToOneGroup_IsInAll()
    {
        Assert.That(await _groups[1].AskAsync("ACL", "SETUSER", "bob", "on", ">secret", "~*", "+@read"),
            Is.EqualTo("+OK"));
        string sha = (await _groups[1].AskAsync("SCRIPT", "LOAD", "return 8"))[1..];
        Assert.That(await _groups[1].AskAsync("FUNCTION", "LOAD", Library), Is.EqualTo("$mine"));
        foreach (TestNode node in Nodes)
        {
            Assert.That(await node.AskAsync("EVALSHA", sha, "0"), Is.EqualTo(":8"));
            Assert.That(await node.AskAsync("FCALL", "mine", "0"), Is.EqualTo(":7"));
            using TestClient bob = await node.ConnectAsync();
            Assert.That(await bob.AskAsync("AUTH", "bob", "secret"), Is.EqualTo("+OK"));
            Assert.That(await bob.AskAsync("FLUSHALL"), Does.StartWith("-NOPERM"));
        }

        Assert.That(await _groups[2].AskAsync("ACL", "DELUSER", "bob"), Is.EqualTo(":1"));
        Assert.That(await _groups[0].AskAsync("FUNCTION", "FLUSH"), Is.EqualTo("+OK"));
        foreach (TestNode node in Nodes)
        {
            Assert.That(await node.AskAsync("ACL", "GETUSER", "bob"), Is.EqualTo("(nil)"));
            Assert.That(await node.AskAsync("FCALL", "mine", "0"), Is.EqualTo("-ERR Function not found"));
        }
    }

    /// <summary>As cluster clients do with FUNCTION: the first has done it for all.</summary>
    [Test]
    public async Task TheSameCommandToEachGroup_SucceedsEverywhere()
    {
        string dump = Library.Replace("mine", "each", StringComparison.Ordinal);
        foreach (TestNode node in Nodes)
            Assert.That(await node.AskAsync("FUNCTION", "LOAD", dump), Is.EqualTo("$each"));
        Assert.That(await _groups[0].AskAsync("FUNCTION", "LOAD", dump),
            Is.EqualTo("-ERR Library 'each' already exists"));
        foreach (TestNode node in Nodes)
            Assert.That(await node.AskAsync("FUNCTION", "DELETE", "each"), Is.EqualTo("+OK"));
        Assert.That(await _groups[0].AskAsync("FUNCTION", "DELETE", "each"), Is.EqualTo("-ERR Library not found"));
    }

    /// <summary>One that joined has what the first had; one that was away gets it when it is back.</summary>
    [Test]
    public async Task AGroupThatWasNotThere_GetsItLater()
    {
        foreach (TestNode node in Nodes)
        {
            await Eventually.TrueAsync("what the first group had", async () =>
                await node.AskAsync("FCALL", "old", "0") == ":7"
                    && (await node.AskAsync("ACL", "LIST")).Contains("user old on", StringComparison.Ordinal));
        }

        _groups[2].Process.Kill();
        Assert.That(await _groups[0].AskAsync("ACL", "SETUSER", "late", "on"),
            Does.Match($"^-ERR done in this shard group, but not yet in {TestGroups.IdOf(2)} \\(.+\\): it follows"));
        Assert.That(await _groups[1].AskAsync("ACL", "GETUSER", "late"), Is.Not.EqualTo("(nil)"));
        _groups[2].Start();
        await _groups[2].ReadyAsync();
        await Eventually.TrueAsync("the user", async () => await _groups[2].AskAsync("ACL", "GETUSER", "late") != "(nil)");
        Assert.That(await _groups[0].AskAsync("ACL", "SETUSER", "late", "off"), Is.EqualTo("+OK"));
    }
}
