using System.Security.Cryptography;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Types;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine;

/// <summary>
/// Scripts can store these results, so logs replay correctly only while they stay the same. Each test hashes the
/// outputs for seeded inputs. The expected hashes were computed with the algorithms of release 0.3.0.
/// </summary>
[TestFixture]
internal sealed class PinnedOutputTests
{
    private static readonly string[] PatternParts =
        @"a b a b . . * + - ? ( ) () (a*) (.-) %1 %2 %0 %a %A %d %s %p %W %c %z %x %u %l %. % [ ] [^ [a-c] [^b] []] [%d-] ^ $ %b() %baa %b %f[%w] %f"
            .Split(' ');

    private static readonly string[] TextParts = ["a", "a", "b", "ab", "(", ")", "1", " ", "]", "-", "\0", "Z", "é"];

    private static readonly string[] JsonParts =
    [
        .. """[ [ ] ] { } , , : " "a" {"k": [1, "\n\/" "\u00e9" "\ud83d \ude00" \u12 \x \ true false null tru""".Split(' '),
        .. "1 0 -1.5e3 007 0x1f + - . e inf nan Infinity".Split(' '), " ", "\n", "\0",
    ];

    [Test]
    public void Doubles_KeepTheirDigits() => AssertPinned("ae1bafbe4bef8f61", 300_000, random =>
    {
        double value = random.Next(4) switch
        {
            0 => Math.ScaleB(random.Next(1, 4), random.Next(-1074, 1022)),
            1 => random.Next(1, 1_000_000) * 1.37 / 100,
            2 => random.NextInt64(1, long.MaxValue) >> random.Next(20),
            _ => BitConverter.Int64BitsToDouble(random.NextInt64(1, 0x7FF0L << 48)),
        };
        byte[] text = new byte[Numbers.MaxDoubleLength];
        return text[..ShortDouble.Format(value, text)];
    });

    [Test]
    public void Compression_KeepsItsBytes()
    {
        Lzf lzf = new();
        AssertPinned("7d4b201c37e5f7eb", 20_000, random =>
        {
            int alphabet = 1 << random.Next(7), length = random.Next(4, random.Next(100) == 0 ? 20_000 : 150);
            byte[] input = [.. Enumerable.Range(0, length).Select(_ => (byte)random.Next(alphabet))];
            byte[] output = new byte[length + random.Next(-4, 8)];
            return output[..lzf.Compress(input, output)];
        });
    }

    [Test]
    public void Patterns_KeepTheirMatchesAndErrors()
    {
        const string Script = "return {{pcall(string.find, ARGV[1], ARGV[2])}, {pcall(string.gsub, ARGV[1], ARGV[2], '<%1>')}}";
        using LocalExecutor executor = new();
        AssertPinned("c8564429525771da", 15_000, random =>
        {
            int repeats = random.Next(50) == 0 ? random.Next(195, 205) : 1;
            string pattern = repeats > 1 ? Join(random, ["x*", "x-", "x?", "()"], 2) : Join(random, PatternParts, 5);
            pattern = string.Concat(Enumerable.Repeat(pattern, repeats));
            return executor.Run("EVAL", Script, "0", Join(random, TextParts, 12), pattern).Raw;
        });
    }

    [Test]
    [LongInGate]
    public void Patterns_KeepTheirCost()
    {
        const string Script = "while true do string.find(string.rep('a', redis.call('incr', 'n') % 40), ARGV[1]) end";
        using LocalExecutor executor = new() { ScriptInstructions = 200_000 };
        executor.Version = GroupVersion.ScriptShortcuts - 1;
        AssertPinned("9dadcc560ea2efba", 40, random =>
        {
            executor.Run("EVAL", Script, "0", $"a*{Join(random, ["a+", ".-", "a?", "(a)", "b?", "b*", "b+"], 3)}b");
            return executor.Run("GETDEL", "n").Raw;
        });
    }

    [Test]
    public void Json_KeepsItsValuesAndErrors()
    {
        const string Script = """
            cjson.decode_invalid_numbers(#ARGV[1] % 2 == 0) cjson.decode_max_depth(2)
            return cmsgpack.pack(pcall(cjson.decode, ARGV[1]))
            """;
        using LocalExecutor executor = new();
        Assert.That(executor.Run("EVAL", Script, "0", "[1 2]").AsString, Does.Contain("found T_NUMBER"));
        AssertPinned("30391eb3a65da07b", 15_000, random => executor.Run("EVAL", Script, "0", Join(random, JsonParts, 5)).Raw);
    }

    [Test]
    public void Lists_KeepTheirNodes()
    {
        // Later versions give back spare capacity. Their scripts never see the nominal size, so it may change.
        using LocalExecutor old = new() { Version = GroupVersion.MemoryBudget - 1 };
        using LocalExecutor executor = new();
        old.Options = executor.Options = executor.Options with { QuickListPackedThreshold = 5000 };
        AssertPinned("d299d2722962d57b", 1500, random =>
        {
            string element = $"{random.Next()}".PadRight(1 << random.Next(8, 14));
            string index = $"{random.Next(20)}", pivot = executor.Run("LINDEX", "l", index).AsString;
            string[] command = random.Next(9) switch
            {
                0 => ["LPUSH", "l", element],
                1 => ["RPUSH", "l", element],
                2 => ["LSET", "l", index, element],
                3 => ["LTRIM", "l", "1", "25"],
                4 or 5 => ["LREM", "l", "1", pivot],
                _ => ["LINSERT", "l", random.Next(2) == 0 ? "BEFORE" : "AFTER", pivot, element],
            };
            executor.Run(command);
            old.Run(command);
            return [.. executor.Run("DUMP", "l").Raw, .. BitConverter.GetBytes(old.Keyspace.NominalMemoryOf("l"u8))];
        });
    }

    [Test]
    public void APartialSort_KeepsItsOrderOfEqualElements() => AssertPinned("6c6f756e1c1fe42e", 2000, random =>
    {
        byte[] items = new byte[random.Next(1, 200)];
        random.NextBytes(items);
        int first = random.Next(items.Length);
        new PartialSort<byte>(items, (a, b) => (a / 16) - (b / 16), (a, b) => a - b)
            .Run(first, random.Next(first, items.Length));
        return items;
    });

    [TestCase(4, "db815401b9eed94f")]
    [TestCase(5, "00f01e077e69c25f", Description = "The texts of 0.4.0. A change to them needs a new group version.")]
    public void HelpInScripts_KeepsItsTextWithinAGroupVersion(int version, string expected)
    {
        using LocalExecutor executor = new() { Version = version };
        AssertPinned(expected, 1, _ =>
        [
            .. "FUNCTION OBJECT SCRIPT XGROUP XINFO".Split(' ')
                .SelectMany(name => executor.Run("EVAL", "return redis.call(ARGV[1], 'help')", "0", name).Raw),
        ]);
    }

    private static string Join(Random random, string[] parts, int max) =>
        string.Concat(Enumerable.Range(0, random.Next(max) + 1).Select(_ => parts[random.Next(parts.Length)]));

    private static void AssertPinned(string expected, int count, Func<Random, byte[]> output)
    {
        Random random = new(1);
        using IncrementalHash hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        for (int i = 0; i < count; i++)
            hash.AppendData([.. output(random), 0]);
        Assert.That(Convert.ToHexStringLower(hash.GetCurrentHash(), 0, 8), Is.EqualTo(expected));
    }
}
