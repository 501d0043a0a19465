using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Executor = Redis.Server.Tests.Engine.Memory.MemoryBudgetTests.Replica;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>A command that hands data to a script takes it only if the script can get the reply.</summary>
internal sealed class LostReplyTests
{
    // The hard limit is 4.5 MB, and a reply may take a quarter of that.
    private const int Heap = 32 << 20;

    private const string Many = "for i = 1, 400 do redis.call(COMMAND, i .. string.rep('x', 6000)) end";
    private const string One = "for i = 1, 1 do redis.call(COMMAND, string.rep('x', 2000000)) end";

    [TestCase(Many, "'RPUSH', 'k'", "LPOP k 400")]
    [TestCase(Many, "'RPUSH', 'k'", "RPOP k 399")]
    [TestCase(Many, "'RPUSH', 'k'", "LMPOP 1 k LEFT COUNT 400")]
    [TestCase(Many, "'RPUSH', 'k'", "BLMPOP 0 1 k RIGHT COUNT 400")]
    [TestCase(Many, "'ZADD', 'k', i", "ZPOPMIN k 400")]
    [TestCase(Many, "'ZADD', 'k', i", "ZPOPMAX k 399")]
    [TestCase(Many, "'ZADD', 'k', i", "ZMPOP 1 k MIN COUNT 400")]
    [TestCase(Many, "'ZADD', 'k', i", "BZMPOP 0 1 k MAX COUNT 400")]
    [TestCase(Many, "'SADD', 'k'", "SPOP k 400")]
    [TestCase(Many, "'SADD', 'k'", "SPOP k 399")]
    [TestCase(Many, "'SADD', 'k'", "SPOP k 300")]
    [TestCase(One, "'RPUSH', 'k'", "LPOP k")]
    [TestCase(One, "'RPUSH', 'k'", "BRPOP k 0")]
    [TestCase(One, "'RPUSH', 'k'", "LMOVE k other LEFT LEFT")]
    [TestCase(One, "'ZADD', 'k', 1", "BZPOPMIN k 0")]
    [TestCase(One, "'SADD', 'k'", "SPOP k")]
    [TestCase(One, "'SET', 'k'", "GETDEL k")]
    [TestCase(One, "'SET', 'k'", "GETSET k v")]
    [TestCase(One, "'SET', 'k'", "SET k v GET")]
    [TestCase(One, "'SET', 'k'", "GETEX k PXAT 1")]
    [TestCase(One, "'HSET', 'k', 'f'", "HGETDEL k FIELDS 1 f")]
    [TestCase(One, "'HSET', 'k', 'f'", "HGETEX k PXAT 1 FIELDS 1 f")]
    public void AReplyThatIsTooLong_TakesNothing_ExceptInOlderEntries(string fill, string command, string line)
    {
        using Executor node = Filled(fill, command);
        Digest before = Digest.Of(node.Context.Databases);

        Assert.That(Call(node, line), Does.Contain("is longer than the"));
        Assert.That(Digest.Of(node.Context.Databases), Is.EqualTo(before));

        node.Context.Version = GroupVersion.WholeRequests - 1;
        Assert.That(Call(node, line), Does.Contain("is longer than the"));
        Assert.That(Digest.Of(node.Context.Databases), Is.Not.EqualTo(before));
    }

    [TestCase("'RPUSH', 'k'", "LPOP", "LLEN")]
    [TestCase("'ZADD', 'k', 1", "ZPOPMIN", "ZCARD")]
    [TestCase("'SADD', 'k'", "SPOP", "SCARD")]
    public void TheLargestBatch_IsThatOfOlderEntries(string command, string pop, string length)
    {
        using Executor node = Filled(Many, command), older = Filled(Many, command);
        older.Context.Version = GroupVersion.WholeRequests - 1;
        int count = (int)(node.Budget.MeasureBufferLimit() / 6000);
        while (Call(node, $"{pop} k {count}").StartsWith('-'))
            count--;

        Assert.That(node.Run($"{length} k"), Is.EqualTo($":{400 - count}"));
        Assert.That(Call(older, $"{pop} k {count + 1}"), Does.Contain("is longer than the"));
    }

    /// <summary>The largest of these replies would fit into their buffer, but not into the script's memory.</summary>
    [TestCase(2, "'RPUSH', 'k', i", "LPOP", "LLEN")]
    [TestCase(2, "'RPUSH', 'k', 'same'", "RPOP", "LLEN")]
    [TestCase(2, "'ZADD', 'k', i, i", "ZPOPMAX", "ZCARD")]
    [TestCase(3, "'ZADD', 'k', i, i", "ZPOPMIN", "ZCARD")]
    public void ManyShortElements_ReachTheScriptOrStay(int protocol, string add, string pop, string length)
    {
        const int total = 90_000;
        using LocalExecutor node = new();
        node.Run("EVAL", $"for i = 1, {total} do redis.call({add}) end", "0");
        node.ScriptMemory = 1 << 20;
        string script = $"redis.setresp({protocol}) redis.call('{pop}', 'k', ARGV[1]) return 1";
        List<string> replies = [];
        int left = total;

        // The first batch that is served is close to the limit.
        for (int count = 80_000; left == total; count -= count / 8)
        {
            replies.Add(node.Run("EVAL", script, "0", $"{count}").AsString);
            left -= replies[^1] == "1" ? count : 0;
            Assert.That(node.Run(length, "k").AsString, Is.EqualTo($"{left}"), replies[^1]);
        }

        Assert.That(replies[^2], Does.Contain("needs more memory than the script may use"));
    }

    [Test]
    public void AFewMembersOfALargeSet_AreThoseThatLeaveIt()
    {
        const string script = "local left = 0 for _, member in ipairs(redis.call('SPOP', 'k', 50)) do "
            + "left = left + redis.call('SISMEMBER', 'k', member) end return {left, redis.call('SCARD', 'k')}";
        using Executor node = Filled(Many, "'SADD', 'k'");

        Assert.That(node.Run(new Request("EVAL", script, "0")), Is.EqualTo("*2\r\n:0\r\n:350"));
    }

    [Test]
    public void AFieldOfALargeHash_IsReturnedOnce()
    {
        using Executor node = Filled(Many, "'HSET', 'k', i");
        node.Run("HSET k f v");

        Assert.That(node.Run("EVAL \"return redis.call('HGETDEL', 'k', 'FIELDS', 2, 'f', 'f')\" 0"),
            Is.EqualTo("*2\r\n$1\r\nv\r\n$-1"));
    }

    private static Executor Filled(string fill, string command)
    {
        Executor node = new();
        node.SetMemory(256 << 20);
        string script = fill.Replace("COMMAND", command, StringComparison.Ordinal);
        Assert.That(node.Run(new Request("EVAL", script, "0")), Is.EqualTo("$-1"));
        node.SetMemory(Heap);
        return node;
    }

    private static string Call(Executor node, string line) =>
        node.Run(new Request(["EVAL", "return #redis.call(unpack(ARGV))", "0", .. line.Split(' ')]));
}
