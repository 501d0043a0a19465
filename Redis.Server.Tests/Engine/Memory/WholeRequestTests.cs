using NUnit.Framework;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Executor = Redis.Server.Tests.Engine.Memory.MemoryBudgetTests.Replica;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>Transactions and scripts that need more memory than their arguments.</summary>
internal sealed class WholeRequestTests
{
    private const int MB = 1 << 20;

    // For a heap of 64 MB, maxmemory is 18 MB, the hard limit 20.25, and the overdraft ends at 28.1.
    private const int Heap = 64 * MB;

    // Holds 20 MB. A script may begin with 15.6 MB beside 17 MB of data.
    private const string Hoard = "local t = {} for i = 1, 21 do t[i] = string.rep('x', 1e6 + i) end return #t";

    [TestCase("COPY big new")]
    [TestCase("BITOP NOT new big")]
    [TestCase("SETRANGE new 6000000 x")]
    [TestCase("EVAL \"redis.call('copy', 'big', 'new')\" 0")]
    public void BelowMaxmemory_ATransactionPassesTheHardLimit(string line)
    {
        using Executor node = NearlyFull(bigMegabytes: 6);

        Assert.That(Exec(node, "INCR before", line, "INCR after"), Does.StartWith("*").And.Not.Contain("OOM"));
        Assert.That(node.Run("EXISTS before new after"), Is.EqualTo(":3"));
        Assert.That(node.Budget.UsedBytes, Is.GreaterThan(node.Budget.HardLimit));
    }

    [TestCase("DEL big")]
    [TestCase("UNLINK big")]
    [TestCase("RENAME new big")]
    public void AResultThatReplacesItsSource_MustOnlyFitIntoTheHeap(string line)
    {
        using Executor node = NearlyFull(bigMegabytes: 14);

        Assert.That(Exec(node, "INCR before", "COPY big new", line), Does.StartWith("*").And.Not.Contain("OOM"));
        Assert.That(node.Budget.UsedBytes, Is.LessThan(node.Budget.MaxMemory));
    }

    [TestCase("COPY big new")]
    [TestCase("COPY big new REPLACE")]
    [TestCase("BITOP NOT new big")]
    [TestCase("SETRANGE new 14000000 x")]
    [TestCase("SETBIT new 4000000000 1")]
    public void AnEvidentResultThatDoesNotFit_RefusesTheWholeTransaction(string line)
    {
        using Executor node = NearlyFull(bigMegabytes: 14);
        Digest before = Digest.Of(node.Context.Databases);

        Assert.That(Exec(node, "INCR before", line), Does.StartWith("-EXECABORT").And.Contain("OOM"));
        Assert.That(Digest.Of(node.Context.Databases), Is.EqualTo(before));
    }

    [TestCase("DEL big", "SETRANGE new 14000000 x")]
    [TestCase("SET big small", "COPY big new")]
    [TestCase("FLUSHDB", "SETRANGE new 14000000 x")]
    [TestCase("INCR before", "COPY big filler")]
    [TestCase("INCR before", "SETBIT big 100000000 1", "SETBIT big 100000001 1", "SETBIT big 100000002 1")]
    [TestCase("COPY filler new", "DEL new", "COPY filler b", "DEL b", "COPY filler c", "DEL c", "COPY filler d")]
    public void ATransactionThatFits_IsNotRefused(params string[] lines)
    {
        using Executor node = NearlyFull(bigMegabytes: 14);

        Assert.That(Exec(node, lines), Does.StartWith("*").And.Not.Contain("OOM"));
    }

    [TestCase("SETRANGE new 90000000 x")]
    [TestCase("DUMP big")]
    [TestCase("EVAL \"redis.call('setrange', 'new', 9e7, 'x')\" 0")]
    [TestCase("EVAL \"local t = {} for i = 1, 99 do t[i] = string.rep('x', 1e6 + i) end\" 0")]
    [TestCase("EVAL \"string.rep('x', 9e7)\" 0")]
    [TestCase("EVAL \"redis.call('get', 'big')\" 0")]
    public void AfterACommandLacksMemory_NoNodeRunsTheRest(string line)
    {
        foreach (bool isMuted in (bool[])[false, true])
        {
            using Executor node = NearlyFull(bigMegabytes: 14);

            node.Run([new("MULTI"), Request.Parse(line), new("DEL", "big"), new("EXEC")], isMuted);

            Assert.That(node.Run("EXISTS big"), Is.EqualTo(":1"));
            Assert.That(Exec(node, "DEL big"), Is.EqualTo("*1\r\n:1"));
        }
    }

    [TestCase(GroupVersion.WholeTransactions - 1, "SETRANGE new 90000000 x")]
    [TestCase(GroupVersion.WholeTransactions, "LPUSH big x")]
    [TestCase(GroupVersion.WholeTransactions, "EVAL \"error('OOM')\" 0")]
    public void AfterOtherErrors_AndInOlderEntries_TheRestRuns(int version, string line)
    {
        using Executor node = NearlyFull(bigMegabytes: 14);
        node.Context.Version = version;

        Assert.That(Exec(node, line, "DEL big"), Does.StartWith("*2\r\n-").And.EndWith(":1"));
    }

    [TestCase(GroupVersion.WholeTransactions, "redis.call('del', 'big')", Heap, ":21")]
    [TestCase(GroupVersion.WholeTransactions, "redis.call('exists', 'big')", Heap, "-ERR Script stopped")]
    [TestCase(GroupVersion.WholeTransactions, "redis.call('del', 'big')", Heap / 2, "-ERR Script stopped")]
    [TestCase(GroupVersion.WholeTransactions - 1, "redis.call('del', 'big')", Heap, "-ERR Script stopped")]
    public void AScriptThatHasWritten_GetsWhatEveryMemberCanSpare(int version, string call, int smallest, string reply)
    {
        using Executor node = NearlyFull(bigMegabytes: 14);
        node.Context.Version = version;
        node.Budget.Members.SetMembers([1, 2, 3], [1, 2, 3]);
        node.Apply([EntryPayload.MemberMemory, .. GroupMemory.Encode(3, smallest)]);

        Assert.That(node.Run(new Request("EVAL", $"{call} {Hoard} ", "0")), Does.StartWith(reply));
    }

    [Test]
    public void AScriptThatHasWritten_StoresDataUpToTheOverdraftLimit()
    {
        using Executor node = NearlyFull(bigMegabytes: 14);

        Assert.That(node.Loop(100_000, "'SET', i, text"), Does.StartWith("-OOM"));
        Assert.That(node.Budget.UsedBytes, Is.EqualTo(28.125 * MB).Within(40_000));
    }

    [TestCase(16 << 10, 256, 5285)]
    [TestCase(16 << 10, 100, 100)]
    [TestCase(456, 256, 256)]
    [TestCase(96, 256, 51)]
    public void OnlyTheDefaultLimitOfScripts_GivesWay(long heap, long configured, long expected) => Assert.That(
        MemoryRules.Of(GroupVersion.WholeTransactions).WritingScriptMemory(heap * MB, 0, configured * MB) / MB,
        Is.EqualTo(expected));

    // The data takes 17 MB.
    private static Executor NearlyFull(int bigMegabytes)
    {
        Executor node = new();
        node.SetMemory(Heap);
        node.Run($"SETRANGE big {bigMegabytes * MB} x");
        node.Run($"SETRANGE filler {(17 - bigMegabytes) * MB} x");
        return node;
    }

    private static string Exec(Executor node, params string[] lines) =>
        node.Run([new("MULTI"), .. lines.Select(line => Request.Parse(line)), new("EXEC")]);
}
