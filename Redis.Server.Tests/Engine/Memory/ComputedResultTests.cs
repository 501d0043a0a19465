using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using LoneEngine = Redis.Server.Tests.Engine.Memory.MemoryBudgetTests.Replica;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>No result that is far larger than its request passes the hard limit, although the heap has space.</summary>
internal sealed class ComputedResultTests
{
    private const int Memory = 64 << 20;
    private const int Earlier = GroupVersion.ChargedResults - 1;

    [TestCase("BITOP ONE new text", true)]
    [TestCase("BITOP XOR new text", true)]
    [TestCase("BITOP NOT new text", true)]
    [TestCase("BITOP DIFF new text text", true)]
    [TestCase("BITOP DIFF1 new text text", true)]
    [TestCase("BITOP ANDOR new text text", true)]
    [TestCase("SETBIT new 2400000 1", true)]
    [TestCase("BITFIELD new SET u8 #300000 1", false)]
    [TestCase("SETRANGE text 600000 x", true)]
    [TestCase("COPY text new", true)]
    [TestCase("SUNIONSTORE new set", true)]
    [TestCase("SINTERSTORE new set", true)]
    [TestCase("SDIFFSTORE new set", true)]
    [TestCase("ZUNIONSTORE new 1 set", true)]
    [TestCase("ZINTERSTORE new 1 set", true)]
    [TestCase("ZDIFFSTORE new 1 set", true)]
    [TestCase("ZRANGESTORE new places 0 -1", true)]
    [TestCase("GEOSEARCHSTORE new places FROMLONLAT 1 1 BYRADIUS 9 km", false)]
    [TestCase("GEORADIUS places 1 1 9 km STORE new", false)]
    [TestCase("SORT set BY nosort STORE new", false)]
    public void ACommand_IsRefusedOnlyIfItsResultDoesNotFit(string line, bool isKnownBeforehand)
    {
        using LoneEngine node = Create(GroupVersion.Newest);
        node.Run("SETRANGE text 300000 x");
        node.Loop(300, "'SADD', 'set', i .. text:sub(1, 1000)");
        node.Loop(300, "'GEOADD', 'places', 1, 1, i .. text:sub(1, 1000)");

        Assert.That(RunWithSpace(node, 200_000, isAborted: isKnownBeforehand, line.Split(' ')), Does.Contain("OOM"));
        Assert.That(RunWithSpace(node, 400_000, line.Split(' ')), Does.Not.Contain("OOM"));
        Assert.That(node.Budget.UsedBytes, Is.LessThan(LimitOf(node)));
    }

    [Test]
    public void BitOpOne_InAnEarlierEntry_PassesTheLimit()
    {
        using LoneEngine node = Create(Earlier);
        node.Run("SETRANGE text 300000 x");
        Assert.That(RunWithSpace(node, 200_000, "BITOP", "ONE", "new", "text"), Does.EndWith(":300001"));
    }

    [TestCase(Earlier, 300_000, ExpectedResult = false)]
    [TestCase(GroupVersion.ChargedResults, 300_000, ExpectedResult = true)]
    [TestCase(GroupVersion.ChargedResults, 1_000_000, ExpectedResult = false)]
    public bool AStreamWithManyGroups_IsNotRestored(int version, int space)
    {
        using LocalExecutor source = new();
        source.Run("EVAL", "for i = 1, 2000 do redis.call('XGROUP', 'CREATE', 's', i, 0, 'MKSTREAM') end", "0");
        using LoneEngine node = Create(version);

        return RunWithSpace(node, space, "RESTORE", "new", "0", source.Run("DUMP", "s").AsString)
            .Contains("-OOM", StringComparison.Ordinal);
    }

    [TestCase(Earlier, 2000, 0, ExpectedResult = false)]
    [TestCase(GroupVersion.ChargedResults, 500, 0, ExpectedResult = false)]
    [TestCase(GroupVersion.ChargedResults, 2000, 0, ExpectedResult = true)]
    [TestCase(GroupVersion.ChargedResults, 10, 30_000, ExpectedResult = true)]
    public bool ALibraryThatComputesItsFunctions_IsNotLoaded(int version, int functions, int description)
    {
        using LoneEngine node = Create(version);
        return RunWithSpace(node, 200_000, "FUNCTION", "LOAD", Library(functions, description))
            .Contains("-OOM", StringComparison.Ordinal);
    }

    [Test]
    public void ComputedDescriptions_CountAsData_AndAsTheMemoryOfTheirScript()
    {
        using LoneEngine node = Create(GroupVersion.Newest);
        node.Run(new Request("FUNCTION", "LOAD", Library(10, 100_000)));
        Assert.That(node.Budget.UsedBytes, Is.EqualTo(1_000_000).Within(5000));
        Assert.That(node.Run(new Request("FUNCTION", "LOAD", "REPLACE", Library(500, 100_000))),
            Does.Contain("not enough memory"));
        node.Run("FUNCTION DELETE l");
        Assert.That(node.Budget.UsedBytes, Is.LessThan(5000));
    }

    /// <summary>A node that has loaded a snapshot may hold a small value in another form.</summary>
    [TestCase("SDIFFSTORE new a a b b b b b b")]
    [TestCase("ZDIFFSTORE new 8 a a b b b b b b")]
    public void ASetMinusItself_NeedsNoMemory(string line)
    {
        using LoneEngine node = Create(GroupVersion.Newest);
        node.Loop(40, "'SADD', 'a', 'a short member ' .. i");
        node.Run("SADD b x");
        node.Reload();

        Assert.That(RunWithSpace(node, 100, line.Split(' ')), Does.EndWith(":0"));
    }

    private static string Library(int functions, int description) => $$"""
        #!lua name=l
        local text = ('x'):rep({{description}})
        for i = 1, {{functions}} do
          redis.register_function{function_name = 'f' .. i, callback = function() end, description = text}
        end
        """;

    private static LoneEngine Create(int version)
    {
        LoneEngine node = new();
        node.Context.Version = version;
        node.SetMemory(Memory);
        return node;
    }

    private static long LimitOf(LoneEngine node) => node.Context.Version >= GroupVersion.WholeTransactions
        ? node.Budget.Rules.OverdraftLimit(Memory)
        : node.Budget.HardLimit;

    private static string RunWithSpace(LoneEngine node, int space, params string[] words) =>
        RunWithSpace(node, space, isAborted: false, words);

    /// <summary>Runs a command in a transaction that first fills all but this many bytes below the limit.</summary>
    private static string RunWithSpace(LoneEngine node, int space, bool isAborted, string[] words)
    {
        node.Run("DEL filler");
        node.Run("SETRANGE filler 10000 x");
        node.Run("EXISTS filler");
        long length = 10000 + LimitOf(node) - node.Budget.UsedBytes - MemoryRules.BytesPerWrite - space;
        string reply = node.Run([new("MULTI"), new("DEL", "filler"), new("SETRANGE", "filler", $"{length}", "x"),
            new(words), new("EXEC")]);
        Assert.That(reply, Does.StartWith(isAborted ? "-EXECABORT" : $"*3\r\n:1\r\n:{length + 1}"));
        return reply;
    }
}
