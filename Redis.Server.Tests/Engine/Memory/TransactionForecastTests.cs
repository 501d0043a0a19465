using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Executor = Redis.Server.Tests.Engine.Memory.MemoryBudgetTests.Replica;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>A union, intersection or difference after a write runs, or the transaction changes nothing.</summary>
internal sealed class TransactionForecastTests
{
    // The hard limit is 3.4 MB, and a transaction may store up to 4.7 MB.
    private const int Heap = 24 << 20;

    // Every result fits beside the first filler, and none beside the last.
    private static readonly int[] Fillers = [.. Enumerable.Range(0, 12).Select(step => 10_000 + (step * 240_000))];

    /// <summary>The sets a, b and c and the sorted set z have 500 kB each. Half of b is in a, and z is a.</summary>
    [TestCase("SUNIONSTORE d a b c")]
    [TestCase("SUNIONSTORE d a a b missing")]
    [TestCase("SINTERSTORE d a b")]
    [TestCase("SDIFFSTORE d a b")]
    [TestCase("SDIFFSTORE d a few few few few")]
    [TestCase("ZUNIONSTORE d 3 z b c")]
    [TestCase("ZINTERSTORE d 2 z a WEIGHTS 1 2")]
    [TestCase("ZDIFFSTORE d 2 z b")]
    [TestCase("ZDIFFSTORE d 4 z few none none")]
    [TestCase("SUNIONSTORE a a c")]
    [TestCase("SADD a new", "SREM c none", "SUNIONSTORE d a c")]
    [TestCase("SADD b new", "SDIFFSTORE d a b")]
    [TestCase("ZADD z 1 new", "EXPIRE z 100", "ZUNIONSTORE d 2 z c")]
    [TestCase("RENAME a old", "SUNIONSTORE d old c")]
    [TestCase("SUNIONSTORE t a c", "SINTERSTORE d t b")]
    [TestCase("SINTERSTORE t a b", "SDIFFSTORE d c b")]
    [TestCase("COPY c t", "SUNIONSTORE d a b")]
    [TestCase("DEL b", "SUNIONSTORE d a b c")]
    [TestCase("SUNIONSTORE d a c", "DEL a")]
    [TestCase("PUBLISH news x", "PING", "GET d", "SUNIONSTORE d a c")]
    [TestCase("RAFT.ONCE token", "SUNIONSTORE d a c")]
    [TestCase("RAFT.ONCE token", "COPY c t", "SUNIONSTORE d a b")]
    public void ATransaction_RunsWholeOrNotAtAll_AndRunsIfItDidBefore(params string[] lines)
    {
        bool[] outcomes = [.. Fillers.Select(filler => RunsWhole(filler, lines))];

        Assert.That((outcomes[0], outcomes[^1]), Is.EqualTo((true, false)), "both sides of the limit are tried");
    }

    [TestCase("SUNION a b c")]
    [TestCase("ZUNION 3 z b c")]
    public void AResultThatIsOnlyReturned_IsForeseenToo(string line)
    {
        using Executor node = Filled();
        node.SetMemory(8 << 20);

        Assert.That(Exec(node, "DEL d", line, "DEL a"), Does.StartWith("-EXECABORT"));
        Assert.That(node.Run("EXISTS a d"), Is.EqualTo(":2"));
    }

    [Test]
    public void NearTheLimit_NoSizeIsLeftHalfDone([Values("SUNIONSTORE d a b c", "ZUNIONSTORE d 3 z b c")] string line)
    {
        (int fits, int fails) = (Fillers[0], Fillers[^1]);
        while (fails - fits > 500)
        {
            int filler = (fits + fails) / 2;
            if (RunsWhole(filler, line))
                fits = filler;
            else
                fails = filler;
        }
    }

    [TestCase("SUNIONSTORE d a c z")]
    [TestCase("SET c text", "SUNIONSTORE d c")]
    public void ASourceOfTheWrongType_GetsItsOwnError(params string[] lines)
    {
        using Executor node = Filled();

        Assert.That(Exec(node, ["DEL d", "SETRANGE filler 2000000 x", .. lines]), Does.Contain("-WRONGTYPE"));
    }

    private static bool RunsWhole(int filler, params string[] lines)
    {
        string[] transaction = ["DEL d", $"SETRANGE filler {filler} x", .. lines];
        using Executor node = Filled();
        Digest before = Digest.Of(node.Context.Databases);
        string reply = Exec(node, transaction);
        if (reply.StartsWith('*'))
        {
            Assert.That(reply, Does.Not.Contain("OOM"), $"with {filler} bytes");
            return true;
        }

        Assert.That(Digest.Of(node.Context.Databases), Is.EqualTo(before));
        node.Context.Version = GroupVersion.WholeRequests - 1;
        Assert.That(Exec(node, transaction), Does.Contain("OOM"), $"with {filler} bytes");
        return false;
    }

    private static Executor Filled()
    {
        const string fill = """
            local pad = string.rep('x', 800)
            for i = 1, 600 do
              redis.call('SADD', 'a', i .. pad)
              redis.call('SADD', 'b', (i + 300) .. pad)
              redis.call('SADD', 'c', -i .. pad)
              redis.call('ZADD', 'z', i, i .. pad)
              if i % 4 == 0 then redis.call('SADD', 'few', i .. pad) end
            end
            redis.call('SADD', 'd', 'yesterday')
            """;
        Executor node = new();
        node.SetMemory(Heap);
        Assert.That(node.Run(new Request("EVAL", fill, "0")), Is.EqualTo("$-1"));
        return node;
    }

    private static string Exec(Executor node, params string[] lines) =>
        node.Run([new("MULTI"), .. lines.Select(line => Request.Parse(line)), new("EXEC")]);
}
