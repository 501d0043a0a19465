using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Tests.Modules.Backups;

/// <summary>Two groups are lost with all their disks, and come back by one command.</summary>
[Category("Long")]
[TestFixture]
internal sealed class LostClusterTests
{
    private const string Library = "#!lua name=mine\nredis.register_function('seven', function() return 7 end)";

    private readonly string _directory = Directory.CreateTempSubdirectory("redis-raft-backup").FullName;

    [OneTimeTearDown]
    public void Delete() => Directory.Delete(_directory, recursive: true);

    [Test]
    public async Task TwoGroups_AreBackWithAllKeysUsersAndScriptsAndEverySlotWhereItWas()
    {
        const int keys = 500;
        string script;
        using (TestGroups lost = await TestGroups.FormAsync(2, 3))
        {
            await lost.AssignAsync("0 99 1 0, 9000 16383 1 0", "100 8999 1 0");
            foreach (int key in Enumerable.Range(0, keys))
                Assert.That(await lost[OwnerOf($"key{key}")].AskAsync("SET", $"key{key}", $"{key}"), Is.EqualTo("+OK"));

            Assert.That(await lost[0].AskAsync("ACL", "SETUSER", "ann", "on", ">secret", "~*", "+@all"),
                Is.EqualTo("+OK"));
            Assert.That(await lost[0].AskAsync("FUNCTION", "LOAD", Library), Is.EqualTo("$mine"));
            script = (await lost[0].AskAsync("SCRIPT", "LOAD", "return 5"))[1..];
            Assert.That(await Tool.RunAsync(ExitCode.Success, "backup", lost[1].Address, "--to", _directory),
                Does.Contain("slots 0-99 9000-16383, ").And.Contain("slots 100-8999, "));
        }

        using TestCluster nodes = new("--raft.sharding", "yes");
        await nodes.AddAsync(6);
        string[] addresses = [.. nodes.Nodes.Select(node => node.Address)];
        Assert.That(await Tool.RunAsync(ExitCode.Success, "restore", string.Join(',', addresses[..3]),
            string.Join(',', addresses[3..]), "--from", _directory), Does.Contain("restored in "));
        nodes.ReportIfFailed();

        TestNode[] leaders = [await LeaderOfAsync(nodes.Nodes.Take(3)), await LeaderOfAsync(nodes.Nodes.Skip(3))];
        if (await leaders[0].AskAsync("GET", "key1") != "$1" && OwnerOf("key1") == 0)
            Array.Reverse(leaders); // it is all the same which nodes have which group
        foreach (int key in Enumerable.Range(0, keys))
        {
            Assert.That(await leaders[OwnerOf($"key{key}")].AskAsync("GET", $"key{key}"), Is.EqualTo($"${key}"));
            Assert.That(await leaders[1 - OwnerOf($"key{key}")].AskAsync("GET", $"key{key}"), Does.StartWith("-MOVED "));
        }

        foreach (TestNode leader in leaders)
        {
            Assert.That(await leader.AskAsync("FCALL", "seven", "0"), Is.EqualTo(":7"));
            Assert.That(await leader.AskAsync("EVALSHA", script, "0"), Is.EqualTo(":5"));
            Assert.That(await leader.AskAsync("AUTH", "ann", "secret"), Is.EqualTo("+OK"));
            Assert.That(await leader.AskAsync("SET", leader == leaders[0] ? "{key1}new" : "{key}new", "1"),
                Is.EqualTo("+OK").Or.StartsWith("-MOVED "));
        }
    }

    private static int OwnerOf(string key) =>
        KeySlot.Of(Encoding.ASCII.GetBytes(key)) is >= 100 and < 9000 ? 1 : 0;

    private static Task<TestNode> LeaderOfAsync(IEnumerable<TestNode> nodes) => Eventually.GetAsync("a leader", async () =>
    {
        foreach (TestNode node in nodes)
        {
            if (await node.TryInfoAsync() is { IsLeader: true })
                return node;
        }

        return null;
    });
}
