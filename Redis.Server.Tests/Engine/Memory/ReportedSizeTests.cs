using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Commands;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>MEMORY USAGE reports what a key counts in used_memory, except in the oldest logs.</summary>
internal sealed class ReportedSizeTests
{
    private const string Usage = "MEMORY USAGE key";

    /// <summary>The arguments of a command that is called for i from 1 to a count.</summary>
    private static readonly TestCaseData[] Values =
    [
        new(1, "'SET', 'key', 12345"),
        new(1, "'SET', 'key', 'text', 'EX', 9000"),
        new(20, "'APPEND', 'key', string.rep('x', 100)"),
        new(200, "'APPEND', 'key', string.rep('x', 100)"),
        new(3, "'HSETEX', 'key', 'EX', 9000, 'FIELDS', 1, 'f' .. i, i"),
        new(600, "'HSETEX', 'key', 'EX', 9000, 'FIELDS', 1, 'f' .. i, i"),
        new(5, "'HSET', 'key', i, string.rep('x', 100)"),
        new(5, "'RPUSH', 'key', i"),
        new(300, "'RPUSH', 'key', string.rep('x', 100)"),
        new(5, "'SADD', 'key', i"),
        new(300, "'SADD', 'key', 'm' .. i"),
        new(5, "'ZADD', 'key', i, i"),
        new(300, "'ZADD', 'key', i, i"),
        new(300, "'XADD', 'key', '*', 'f', i"),
    ];

    [TestCaseSource(nameof(Values))]
    public void AKey_ReportsWhatItAddsToUsedMemory_EvenWithinTheEntryThatChangesIt(int count, string arguments)
    {
        foreach (int version in (int[])[GroupVersion.AgreedLocalReplies, GroupVersion.Newest])
        {
            using LocalExecutor node = new([.. MemoryCommands.Rows]) { Version = version };
            long empty = node.Databases.UsedMemory;

            string inScript = node.Run("EVAL",
                $"for i = 1, {count} do redis.call({arguments}) end return redis.call('MEMORY', 'USAGE', 'key')",
                "0").AsString;

            Assert.That(inScript, Is.EqualTo($"{node.Databases.UsedMemory - empty}"));
            Assert.That(node.Run(Request.Parse(Usage)).AsString, Is.EqualTo(inScript));
        }
    }

    [TestCase(GroupVersion.AgreedLocalReplies - 1, "818")]
    [TestCase(GroupVersion.Newest, "131")]
    public void ASmallHashWithExpiringFields_HasItsNominalSizeOnlyInTheOldestLogs(int version, string expected)
    {
        using LocalExecutor node = new([.. MemoryCommands.Rows]) { Version = version };
        node.Run(Request.Parse("HSETEX key EX 9000 FIELDS 3 a 1 b 2 c 3"));

        Assert.That(node.Run("EVAL", "return redis.call('MEMORY', 'USAGE', 'key')", "0").AsString,
            Is.EqualTo(expected));
    }

    [Test]
    public void ANodeThatHasLoadedASnapshot_ReportsTheSameAsTheOthers()
    {
        using SimulatedCluster cluster = SimulatedCluster.Start();
        cluster[1].Call("EVAL \"for i = 1, 40 do redis.call('HSET', 'key', i, string.rep('x', 70)) end\" 0");
        cluster[1].Call("EVAL \"for i = 1, 25 do redis.call('HDEL', 'key', i) end\" 0");
        cluster.Converge();
        cluster[3].Compact();
        cluster[3].Restart();
        cluster.Converge();

        Assert.That(cluster.Nodes.Select(node => node.Server.Context.Databases[0].NominalMemoryOf("key"u8)).Distinct(),
            Has.Exactly(2).Items);
        Assert.That(cluster.Nodes.Select(node => node.Call(Usage)),
            Is.All.EqualTo($"{cluster[1].Server.Context.Databases[0].MemoryOf("key"u8)}"));
    }
}
