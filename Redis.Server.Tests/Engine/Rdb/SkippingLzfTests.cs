using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Engine.Rdb;

internal sealed class SkippingLzfTests
{
    private static readonly string[] Words =
        ("the of and to in a is that for it as was with be by on not he this are or his from at which but have an had "
        + "they you were their one all we can her has there been if more when will would who so no order customer "
        + "shipped payment invoice address delivery product quantity account message session").Split(' ');

    private static readonly Dictionary<string, Func<Random, int, byte[]>> Kinds = new()
    {
        ["random"] = RandomBytes,
        ["base64"] = (random, length) => Repeat(length, () => Convert.ToBase64String(RandomBytes(random, 30))),
        ["hex"] = (random, length) => Repeat(length, () => Convert.ToHexString(RandomBytes(random, 16))),
        ["digits"] = (random, length) => Repeat(length, () => $"{random.Next(1_000_000)},"),
        ["prose"] = (random, length) => Repeat(length, () => Words[random.Next(Words.Length)] + " "),
        ["json"] = (random, length) => Repeat(length, () =>
            $"{{\"order\":{random.Next()},\"paid\":true,\"id\":\"{new Guid(RandomBytes(random, 16))}\"}},"),
        ["json with tokens"] = (random, length) => Repeat(length, () =>
            $"{{\"type\":\"bearer\",\"scope\":\"read\",\"token\":\"{Convert.ToBase64String(RandomBytes(random, 150))}\"}}"),
        ["small integers"] = (random, length) =>
            [.. Enumerable.Range(0, length).Select(at => (byte)(at % 4 == 0 ? random.Next(100) : 0))],
        ["sparse bitmap"] = (random, length) =>
            [.. Enumerable.Range(0, length).Select(_ => (byte)(random.Next(8) == 0 ? 1 << random.Next(8) : 0))],
        ["random, then zeros"] = (random, length) => [.. RandomBytes(random, length / 2), .. new byte[length / 2]],
        ["a repeated random block"] = (random, length) =>
            [.. Enumerable.Repeat(RandomBytes(random, (length / 5) + 1), 5).SelectMany(block => block)],
    };

    private static IEnumerable<string> KindNames => Kinds.Keys;

    [TestCaseSource(nameof(KindNames))]
    public void Data_TakesAtMostATenthMoreThanInADump(string kind)
    {
        Random random = new(1);
        SkippingLzf skipping = new();
        Lzf exhaustive = new();
        foreach (int length in (int[])[40, 100, 300, 1000, 8000, 100_000])
        {
            byte[][] values = [.. Enumerable.Range(0, 100_000 / length).Select(_ => Kinds[kind](random, length))];
            double ratio = (double)values.Sum(value => StoredSize(skipping, value))
                / values.Sum(value => StoredSize(exhaustive, value));
            Assert.That(ratio, Is.LessThanOrEqualTo(1.1), $"values of {length} bytes");
        }
    }

    [Test]
    public void AnyInput_RoundTrips_OrIsRefusedIfItDoesNotFit()
    {
        Random random = new(1);
        SkippingLzf lzf = new();
        for (int round = 0; round < 5000; round++)
        {
            int length = random.Next(1, random.Next(100) == 0 ? 20_000 : 400);
            byte[] input = Kinds.Values.ElementAt(round % Kinds.Count)(random, length + 1);
            byte[] compressed = new byte[(2 * input.Length) + 3];
            int size = lzf.Compress(input, compressed);
            AssertExpands(compressed.AsSpan(0, size), input);
            Assert.That(lzf.Compress(input, new byte[random.Next(size)]), Is.Zero);
        }
    }

    [Test]
    public void AMatch_ThatBeginsFarBeforeTheSearchFindsIt_RoundTrips()
    {
        Random random = new(1);
        for (int length = 1000; length < 9000; length += 37)
        {
            byte[] half = RandomBytes(random, length);
            _ = StoredSize(new SkippingLzf(), [.. half, .. half]);
        }
    }

    [Test]
    public void AMatch_IsUsedUpToTheGreatestDistance(
        [Values(256, 257, 8191, 8192, 8193, 8194)] int distance, [Values] bool skips)
    {
        // The zeros between the two words match each other, so the search steps over neither word.
        ReadOnlySpan<byte> word = "abcdefghijklmnop"u8;
        byte[] input = [1, .. word, .. new byte[distance - word.Length], .. word, 2, 3, 4];
        byte[] compressed = new byte[input.Length];

        int size = CompressorOf(skips).Compress(input, compressed);

        AssertExpands(compressed.AsSpan(0, size), input);
        Assert.That(compressed.AsSpan().Count(word), Is.EqualTo(distance <= 8192 ? 1 : 2));
    }

    [Test]
    public void MatchesAndLiterals_RoundTripAtEveryLength([Values] bool skips)
    {
        Random random = new(1);
        ILzfCompressor compressor = CompressorOf(skips);
        for (int length = 1; length <= (2 * Lzf.MaxMatch) + 3; length++)
        {
            byte[] block = RandomBytes(random, length);
            byte[] input = [1, .. block, 2, .. block, .. new byte[40]];
            Assert.That(StoredSize(compressor, input), Is.LessThan(input.Length));
        }
    }

    [TestCase(2, 1)]
    [TestCase(265, 1)]
    [TestCase(3, 0)]
    [TestCase(3, 8193)]
    public void AMatchBeyondTheLimits_IsAFaultOfTheNode(int length, int distance) => Assert.That(
        DeterministicFault.IsDeterministic(Assert.Catch(() => SkippingLzf.CheckMatch(length, distance))!), Is.False);

    [Test]
    public void ASnapshotOfMegabytes_KeepsEveryByte()
    {
        Random random = new(1);
        using EngineGroup group = new(GroupVersion.Newest);
        string[] texts = ["json", "hex", "digits"];
        byte[][] values = [.. Enumerable.Range(0, 120).Select(i => Kinds[texts[i % texts.Length]](random, 30_000))];
        for (byte key = 0; key < values.Length; key++)
            group.Apply(TestClient.Encode(new Request(["SET"u8.ToArray(), [key], values[key]])));

        Databases loaded = group.Load(group.Save()).Context.Databases;

        for (byte key = 0; key < values.Length; key++)
            Assert.That(loaded[0].Peek([key]).ToArray().AsSpan().SequenceEqual(values[key]), $"value {key}");
    }

    private static ILzfCompressor CompressorOf(bool skips) => skips ? new SkippingLzf() : new Lzf();

    private static int StoredSize(ILzfCompressor compressor, byte[] value)
    {
        byte[] compressed = new byte[value.Length - 4];
        int size = compressor.Compress(value, compressed);
        if (size == 0)
            return value.Length;

        AssertExpands(compressed.AsSpan(0, size), value);
        return size;
    }

    private static void AssertExpands(ReadOnlySpan<byte> compressed, byte[] expected)
    {
        byte[] expanded = new byte[expected.Length];
        Assert.That(Lzf.TryDecompress(compressed, expanded) && expanded.AsSpan().SequenceEqual(expected));
    }

    private static byte[] RandomBytes(Random random, int length)
    {
        byte[] bytes = new byte[length];
        random.NextBytes(bytes);
        return bytes;
    }

    private static byte[] Repeat(int length, Func<string> next)
    {
        StringBuilder text = new();
        while (text.Length < length)
            text.Append(next());
        return Encoding.ASCII.GetBytes(text.ToString(0, length));
    }
}
