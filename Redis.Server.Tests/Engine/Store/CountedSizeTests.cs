using System.Reflection;
using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Tests.Engine.Memory;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>Data takes at most 1.3 times the heap that it counts, whatever its history.</summary>
internal sealed class CountedSizeTests
{
    private const double MaxRatio = 1.3;

    // Lua statements that add, overwrite and remove element i of key k. It is named m, and v is a text.
    private static readonly Dictionary<string, (string Add, string Overwrite, string Remove)> Types = new()
    {
        ["string"] = ("c('append', k, v)", "c('set', k, c('getrange', k, 0, -#v - 1))", "c('setrange', k, i, 'y')"),
        ["intset"] = ("c('sadd', k, i * #v)", "c('spop', k) c('sadd', k, -i)", "c('spop', k)"),
        ["set"] = ("c('sadd', k, m)", "c('srem', k, m) c('sadd', k, m)", "c('srem', k, m)"),
        ["hash"] = ("c('hset', k, i, v)", "c('hset', k, i, v:sub(i % 3 * #v / 3))", "c('hdel', k, i)"),
        ["expiring"] = ("c('hsetex', k, 'ex', 9000 + i, 'fields', 1, m, v)", "c('hset', k, m, 1)", "c('hdel', k, m)"),
        ["zset"] = ("c('zadd', k, i, m)", "c('zadd', k, math.random(9999), m)", "c('zrem', k, m)"),
        ["list"] = ("c('rpush', k, m)", "c('lset', k, i - 1, m:sub(#m / 3))", "c('lpop', k)"),
        ["stream"] = ("c('xadd', k, i, 'f', v)", "c('xadd', k, 'maxlen', n, '*', 'f', v)",
            "c('xtrim', k, 'maxlen', c('xlen', k) - 1)"),
        ["group"] = ("c('xadd', k, i, 'f', v) if i == 1 then c('xgroup', 'create', k, 'g', 0) end "
            + "c('xreadgroup', 'group', 'g', i % 2, 'streams', k, '>')", "c('xclaim', k, 'g', 2, 0, i)",
            "c('xack', k, 'g', i) c('xdel', k, i)"),
    };

    private static IEnumerable<string> TypeNames => Types.Keys;

    [TestCase("set", 130, 1)]
    [TestCase("stream", 500, 500)]
    public void ValuesThatOnceExhaustedTheHeap(string type, int count, int length) => Check(type, count, length, 2);

    [Test]
    [LongInGate(DefaultCases = 1)]
    public void AValue_Grown_Overwritten_Shrunk_OrLoaded([ValueSource(nameof(TypeNames))] string type)
    {
        Gen<(int Count, int Length, int Percent)> shapes =
            from boundary in Gen.Elements(2, 8, 32, 64, 100, 128, 256, 512, 1024, 2048)
            from offset in Gen.Choose(-1, 3)
            from length in Gen.Elements(1, 8, 16, 60, 65, 250, 500, 1024, 2100, 4100, 8200)
            from percent in Gen.Elements(2, 30, 45, 70, 85)
            where boundary * length < 600_000 && (type != "string" || boundary <= 128)
            select (boundary + offset, length, percent);
        Prop.ForAll(Arb.From(shapes), shape => Check(type, shape.Count, shape.Length, shape.Percent))
            .Check(Config.QuickThrowOnFailure.WithMaxTest(TestScale.Of(25)).WithReplay(20_261_229, 1));
    }

    [Test]
    public void ManySmallKeys_Grown_Overwritten_Shrunk_OrLoaded()
    {
        using MemoryBudgetTests.Replica node = new();
        node.SetMemory(1L << 30);
        string[] steps = ["'SET', i, text:sub(1, 500)", "'SET', i, text:sub(1, 300 + i % 900)", "'DEL', i * 4",
            "'DEL', i * 2"];
        foreach (string step in steps)
        {
            Assert.That(node.Loop(16_400, step), Is.EqualTo("$-1"));
            while (node.Context.Databases.IsFragmented)
                node.Context.Databases.Defragment();
            Assert.That(Ratio(), Is.InRange(1, MaxRatio), step);
        }

        node.Reload();
        Assert.That(Ratio(), Is.InRange(1, MaxRatio));

        double Ratio() => (double)ObjectGraph.Measure(KeysOf(node)) / node.Context.Keyspace.UsedMemory;
    }

    private static KeyTable KeysOf(MemoryBudgetTests.Replica node) => (KeyTable)typeof(Keyspace)
        .GetField("_keys", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(node.Context.Keyspace)!;

    /// <summary>Each round of removals keeps <paramref name="percent"/> of the elements.</summary>
    private static void Check(string type, int count, int length, int percent)
    {
        using MemoryBudgetTests.Replica node = new();
        node.SetMemory(1L << 30);
        (string add, string overwrite, string remove) = Types[type];
        Run(add);
        Run(overwrite, "i % 3 == 0");
        Run(remove, $"i * 37 % 100 >= {percent}");
        Run(remove, $"i * 37 % 100 < {percent} and i * 37 % 100 >= {percent * percent / 100}");
        node.Run("DEL key");
        Run(add);
        node.Reload();
        AssertRatio("loaded");

        void Run(string statement, string condition = "true")
        {
            string script = $"local c, k, n, v = redis.call, 'key', {count}, string.rep('x', {length}) "
                + $"for i = 1, n do local m = v .. i if {condition} then {statement} end end";
            Assert.That(node.Run(new Request("EVAL", script, "0")), Is.EqualTo("$-1"));
            AssertRatio(statement);
        }

        void AssertRatio(string step)
        {
            const int slotAndName = 88, recordHeaderAndName = 7;
            if (KeysOf(node) is not { Count: 1 } keys)
                return; // its last element was removed

            long real = KeyTable.BytesPerEntry + (keys.EntryAt(0).IsOutOfLine
                ? slotAndName + ObjectGraph.Measure(keys.ValueAt(0))
                : (recordHeaderAndName + keys.ValueAt(0).Pack(new byte[8]).Length + 7) & ~7);
            Assert.That((double)real / node.Context.Keyspace.CountedBytesAt(0), Is.AtMost(MaxRatio),
                $"{type} of {count} times {length} bytes takes {real} bytes after: {step}");
        }
    }
}
