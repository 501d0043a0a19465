using System.Globalization;
using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Types;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Engine.Types;

/// <summary>Each fast path of a command gives exactly the result of the plain computation.</summary>
internal sealed class FastPathTests
{
    [FsCheck.NUnit.Property(MaxTest = 10)]
    public void DenseRegisters_AreMergedAndStored_AsOneByOne(int seed)
    {
        Random random = new(seed);
        foreach (int count in (int[])[0, 4, 16, 20, 24, 32, 36, 40, 56, 72, HyperLogLog.Registers])
        {
            byte[] packed = Bytes(random, count * 3 / 4, below: 256);
            byte[] maxima = Bytes(random, count, below: 64);
            byte[] expected = [.. maxima.Select((value, i) => Math.Max(value, HllDense.Get(packed, i)))];
            HllDense.MergeInto(packed, maxima);
            AssertSame(maxima, expected);

            HllDense.SetAll(packed, maxima);
            AssertSame([.. Enumerable.Range(0, count).Select(i => HllDense.Get(packed, i))], expected);
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void AHyperLogLog_IsRaisedAndCounted_AsOneByOne(int seed)
    {
        Random random = new(seed);
        int maxSparse = Pick(random, 0, 30, 3000);
        int highest = Pick(random, 2, HllSparse.MaxValue, HllSparse.MaxValue + 1, 63);
        byte[] maxima = new byte[HyperLogLog.Registers];
        for (int left = Pick(random, 0, 5, 300); left > 0; left--)
            maxima[Pick(random, 0, maxima.Length - 1, random.Next(maxima.Length))] = (byte)random.Next(highest + 1);

        HyperLogLogEditor plain = new(HyperLogLog.Create(), maxSparse);
        foreach (int register in Enumerable.Range(0, maxima.Length).Where(i => maxima[i] != 0))
            plain.Raise(register, maxima[register]);
        HyperLogLogEditor fast = new(HyperLogLog.Create(), maxSparse);
        fast.RaiseAll(maxima);
        AssertSame(fast.Value, plain.Value);
        Assert.That(fast.Replacement?.Length, Is.EqualTo(plain.Replacement?.Length));

        byte[] merged = new byte[maxima.Length];
        Assert.That(HyperLogLog.TryMergeInto(fast.Value, merged));
        AssertSame(merged, maxima);
        Assert.That(HyperLogLog.TryCount(plain.Value, out ulong cardinality));
        Assert.That(HyperLogLog.Count(maxima), Is.EqualTo(cardinality));
    }

    [FsCheck.NUnit.Property(MaxTest = 10)]
    public void Bits_AreCounted_AsByteByByte(int seed)
    {
        Random random = new(seed);
        byte[] bytes = Bytes(random, 10_000, below: 256);
        bytes.AsSpan(random.Next(1000), 2000).Fill(byte.MaxValue);
        int[] edges = [1, 8, 128, 256, 512, 2176, 4352, 8704];
        foreach (int length in edges.SelectMany(edge => Enumerable.Range(edge - 1, 3)))
        {
            ArraySegment<byte> part = new(bytes, random.Next(64), length);
            Assert.That(PopulationCount.Of(part), Is.EqualTo(part.Sum(one => byte.PopCount(one))));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 20)]
    public void Decimals_AreWrittenAndRead_AsByTheRuntime(int seed)
    {
        Random random = new(seed);
        byte[] text = new byte[Numbers.MaxDoubleLength];
        for (int i = 0; i < 300; i++)
        {
            double power = Math.Pow(10, random.Next(-6, 19));
            double tie = Math.ScaleB(random.NextInt64(1, 1L << random.Next(1, 54)), -random.Next(25));
            double value = Pick(random, 1, 1, -1) * Near(random, Pick(random, power, tie, power * random.NextDouble()));
            AssertSame(text.AsSpan(0, Numbers.FormatDouble17Digits(value, text)), Format(value, "g17"));
            if (PlainDecimal.TryFormat4Decimals(value, text, out int length))
                AssertSame(text.AsSpan(0, length), Format(value, "F4"));

            AssertParsed(Format(value, $"g{random.Next(14, 22)}"));
            AssertParsed(Format(random.NextInt64(1L << 50, 1L << 54) + (random.Next(8) / 8m), "G")); // often a tie
            AssertParsed(Format(ulong.MaxValue + (decimal)random.Next(-3, 4), "G"));
        }

        static void AssertParsed(byte[] digits)
        {
            Assert.That(Numbers.TryParseDouble(digits, out double parsed));
            Assert.That(parsed, Is.EqualTo(double.Parse(digits, CultureInfo.InvariantCulture)));
        }
    }

    [Test]
    public void ALongDecimal_IsLeftToTheRuntime_WithAnyByteButADigit()
    {
        byte[] valid = [.. "1.23456789012345678"u8];
        Assert.That(PlainDecimal.TryParse(valid, out _));
        for (int at = 2; at < valid.Length; at++)
        {
            IEnumerable<int> accepted = Enumerable.Range(0, 256).Where(
                other => PlainDecimal.TryParse([.. valid.AsSpan(0, at), (byte)other, .. valid.AsSpan(at + 1)], out _));
            Assert.That(accepted, Is.SubsetOf(Enumerable.Range('0', 10)));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 20)]
    public void AShape_ContainsWhatExactDistancesSay_EvenOnItsEdge(int seed)
    {
        Random random = new(seed);
        for (int i = 0; i < 200; i++)
        {
            (GeoPoint centre, GeoPoint point) = Points(random);
            double distance = GeoShape.Distance(centre, point);
            double across = GeoShape.Distance(point, point with { Longitude = centre.Longitude });
            double offset = Pick(random, 0, 0, 1e-4, -1e-4, 2e-4, -2e-4, 3e7);
            double reach = Math.Abs(Near(random, Pick(random, distance, across)) + offset);
            Assert.That(GeoShape.Circle(centre, reach).Contains(point, out _), Is.EqualTo(distance <= reach));
            Assert.That(GeoShape.Rectangle(centre, 2 * reach, 1e8).Contains(point, out _),
                Is.Not.EqualTo(across > reach));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 20)]
    public void AChord_IsFarWithinItsTolerance_AndGivesTheDigitsOfTheDistance(int seed)
    {
        Random random = new(seed);
        for (int i = 0; i < 200; i++)
        {
            (GeoPoint centre, GeoPoint point) = Points(random);
            double distance = GeoShape.Distance(centre, point);
            double chord = new GeoRuler(centre).ChordTo(point);
            if (double.IsNaN(chord))
                Assert.That(distance, Is.NaN.Or.GreaterThan(20_020_000));
            else
                Assert.That(chord, Is.EqualTo(GeoRuler.ChordOf(distance)).Within(GeoRuler.Tolerance / 100));

            // The last unit puts the distance halfway between two replies.
            double unit = Pick(random, 0.3048, 1, 1000, Math.Max(1, distance / 1.00005));
            if (GeoRuler.TryEstimateForReply(chord, unit, out double estimate))
                AssertSame(Format(estimate, "F4"), Format(distance / unit, "F4"));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void ASet_IsBuilt_AsByAddingEachMember(int seed)
    {
        Random random = new(seed);
        DataOptions options = new() { SetMaxListpackEntries = Pick(random, 0, 1, 128, 511, 512, 513, 2000) };
        SetBuilder builder = new(options, new int[SetBuilder.Slots]);
        SetValue plain = SetValue.CreateIntegers();
        int integers = Pick(random, 0, 5, 200);
        for (int i = 0; i < 900; i++)
        {
            string prefix = i < integers ? "" : Pick(random, "", "m", "0");
            byte[] text = Encoding.ASCII.GetBytes($"{prefix}{random.Next(500)}".PadRight(i > 880 ? i - 825 : 0));
            builder.Add(random.Next(2) == 0 ? PackedElement.FromText(text) : PackedElement.FromBytes(text));
            plain.Add(text, options);
            if (Sizes(builder.Result) != Sizes(plain))
                Assert.Fail($"After member {i}: {Sizes(builder.Result)} instead of {Sizes(plain)}");
        }

        Assert.That(Members(builder.Result), Is.EqualTo(Members(plain)));

        static string Members(SetValue set) =>
            string.Join(',', Enumerable.Range(0, set.Count).Select(i => Encoding.ASCII.GetString(set[i].ToArray())));
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void AListPack_IsSearched_AsElementByElement(int seed)
    {
        string[] texts = ["", "0", "00", "a", "ab", "bb", "aa", "-5000", new('x', 63), new('x', 64)];
        string[] stored = new Random(seed).GetItems(texts, 8);
        ListPack pack = ListPack.Create();
        foreach (string text in stored)
            pack.Append(PackedElement.FromText(Encoding.ASCII.GetBytes(text)));

        foreach (string text in texts)
        {
            int index = Array.IndexOf(stored, text);
            Assert.That(pack.Find(PackedElement.FromText(Encoding.ASCII.GetBytes(text)), pack.First),
                Is.EqualTo(index < 0 ? ListPack.None : pack.Seek(index)));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 10)]
    public void ASortedSet_IsCopiedAndLosesRanges_AsMemberByMember(int seed)
    {
        Random random = new(seed);
        DataOptions options = new() { ZsetMaxListpackEntries = 0 };
        SortedSetValue plain = SortedSetValue.Create(options, entries: 1, longest: 0);
        for (int i = 0; i < 400; i++)
        {
            string member = $"{i}".PadRight(Pick(random, 0, 255, 256, 256, 257, 1000, 4090, 4091));
            plain.Set(Encoding.ASCII.GetBytes(member), random.Next(50), options);
        }

        SortedSetValue fast = (SortedSetValue)plain.Clone();
        while (plain.Count > 0)
        {
            Assert.That(Sizes(fast), Is.EqualTo(Sizes(plain)));
            Assert.That(Enumerable.Range(0, plain.Count).Where(Differs), Is.Empty);
            int count = Math.Min(plain.Count, random.Next(1, 80));
            int first = random.Next(plain.Count - count + 1);
            fast.RemoveRange(new RankRange(first, count));
            for (; count > 0; count--)
                plain.Remove(plain.Seek(first).Member.ToArray());
        }

        Assert.That(fast.CountedBytes, Is.EqualTo(plain.CountedBytes));

        bool Differs(int i) => !fast.Seek(i).Member.Equals(plain.Seek(i).Member)
            || fast.Table!.Members.IndexOf(plain.Table!.Members.KeyAt(i)) != i;
    }

    [Test]
    public void RemovingARange_ReusesArrays_UnlessASnapshotReadsThem([Values] bool isFrozen)
    {
        byte[][] members = [.. Enumerable.Range(0, 2000).Select(i => Encoding.ASCII.GetBytes($"{i,1000}"))];
        SortedSetTable table = new();
        foreach ((int i, byte[] member) in members.Index())
            table.Set(member, score: i % 2);
        ElementTable<double>? view = isFrozen ? table.Freeze().Members : null;

        long before = GC.GetAllocatedBytesForCurrentThread();
        table.RemoveRange(new RankRange(0, 1000));
        long allocated = GC.GetAllocatedBytesForCurrentThread() - before;

        Assert.That(Enumerable.Range(0, 1000).All(i => table.Order.Seek(i).Member.SequenceEqual(members[(2 * i) + 1])));
        if (view is null)
            Assert.That(allocated, Is.LessThan(500_000));
        else
            Assert.That(Enumerable.Range(0, 2000).All(i => view.KeyAt(i).SequenceEqual(members[i])));
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void ASortWithALimit_ReturnsItsPartOfTheFullSort(int seed)
    {
        Random random = new(seed);
        using LocalExecutor node = new();
        int length = Pick(random, 6, 7, 8, 40, 41, 300), start = random.Next(length), count = random.Next(length + 1);
        bool isAlphabetic = random.Next(2) == 0;

        // The elements differ, but many have equal weights: a comparison of texts ends at a NUL.
        node.Run(["RPUSH", "l", .. Enumerable.Range(0, length)
            .Select(i => isAlphabetic ? $"{random.Next(9)}\0{i}" : $"{random.Next(9)}".PadLeft(i % 4, '0'))]);
        string[] sort = ["SORT", "l", isAlphabetic ? "ALPHA" : "ASC", Pick(random, "ASC", "DESC")];
        string[] all = [.. node.Run(sort).Elements.Select(one => one.AsString)];
        Assert.That(all, Has.Length.EqualTo(length));
        Assert.That(node.Run([.. sort, "LIMIT", $"{start}", $"{count}"]).Elements.Select(one => one.AsString),
            Is.EqualTo(all.Skip(start).Take(count)));
    }

    /// <summary>Ignoring the case turns the fast path off, and changes nothing else without letters.</summary>
    [FsCheck.NUnit.Property(MaxTest = 10)]
    public void APatternsPlainStart_RejectsOnlyWhatThePatternDoes(int seed)
    {
        Random random = new(seed);
        for (int i = 0; i < 500; i++)
        {
            byte[] pattern = random.GetItems(@"112*?[]^\"u8, random.Next(5));
            byte[] text = random.GetItems(@"112*\"u8, random.Next(4));
            Assert.That(Glob.Matches(pattern, text), Is.EqualTo(Glob.Matches(pattern, text, ignoreCase: true)));
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void SparseRegisters_AreRaised_AsBySearchingFromTheStart(int seed)
    {
        Random random = new(seed);
        HyperLogLogEditor fast = new(HyperLogLog.Create(), maxSparse: 3000);
        Span<byte> plain = HyperLogLog.Create();
        for (int i = 0, register = 0, range = Pick(random, 40, 300, HyperLogLog.Registers); i < 300; i++)
        {
            register = (register + Pick(random, 0, 1, 1, 1, 2, 65, 66, range - 1, range - 3)) % range;
            byte value = (byte)(Pick(random, 1, 1, 1, 2) + (i / 100));
            HyperLogLogEditor fresh = new(plain, maxSparse: 3000);
            Assert.That(fast.Raise(register, value), Is.EqualTo(fresh.Raise(register, value)));
            plain = fresh.Value;
            AssertSame(fast.Value, plain);
        }
    }

    [Test]
    public void BitsOfExactlyOneSource_AreFoundInPieces_AsByteByByte([Values(3, 64, 65)] int count)
    {
        Random random = new(count);
        using LocalExecutor node = new();
        foreach (int length in (int[])[8191, 8192, 8193, 20_000, 20_000])
        {
            string[] texts = [.. new[] { 100, length, random.Next(length) }.Select(one => random.GetHexString(one))];
            node.Run("MSET", "0", texts[0], "1", texts[1], "2", texts[2]);
            node.Run(["BITOP", "ONE", "d", .. Enumerable.Range(0, count).Select(i => $"{i}")]);
            byte[] expected = [.. Enumerable.Range(0, length)
                .Select(i => (byte)((At(0, i) ^ At(1, i) ^ At(2, i)) & ~(At(0, i) & At(1, i))))];
            AssertSame(node.Keyspace.Peek("d"u8).Buffer, expected);

            int At(int source, int i) => i < texts[source].Length ? texts[source][i] : 0;
        }
    }

    [FsCheck.NUnit.Property(MaxTest = 5)]
    public void ABitOperation_OverwritesItsDestination_AsItCreatesANewOne(int seed)
    {
        Random random = new(seed);
        using LocalExecutor node = new();
        string[] keys = ["a", "b", "c", "d"];
        for (int i = 0; i < 200; i++)
        {
            node.Run("SET", Pick(random, keys), random.GetHexString(Pick(random, 1, 1024, 1100, 1100, 1100)));
            string operation = Pick(random, "AND", "OR", "XOR", "NOT", "DIFF", "DIFF1", "ANDOR", "ONE");
            string[] sources = random.GetItems(keys, operation == "NOT" ? 1 : random.Next(2, 4));
            node.Run("DEL", "n");
            node.Run(["BITOP", operation, "n", .. sources]);
            node.Run(["BITOP", operation, "d", .. sources]);
            AssertSame(node.Keyspace.Peek("d"u8).Buffer, node.Keyspace.Peek("n"u8).Buffer);
        }
    }

    [Test]
    public void ABitOperation_ReusesItsDestination_UnlessASnapshotReadsIt([Values(2000, 300_000)] int length)
    {
        using LocalExecutor node = new();
        node.Run("SETRANGE", "d", $"{length}", "x");
        Span<byte> buffer = node.Keyspace.Peek("d"u8).Buffer;
        node.Run("BITOP", "NOT", "d", "d");
        Assert.That(node.Keyspace.Peek("d"u8).Buffer == buffer);

        byte[] before = buffer.ToArray();
        using SnapshotView view =
            SnapshotView.Begin(node.Databases, [], new SnapshotSink(long.MaxValue), compress: false);
        node.Run("BITOP", "NOT", "d", "d");
        AssertSame(buffer, before);
    }

    [FsCheck.NUnit.Property(MaxTest = 5)]
    public void Names_AreKept_AsInASortedSet(int seed)
    {
        Random random = new(seed);
        NameTable<StreamGroup> table = new();
        SortedSet<string> plain = new(StringComparer.Ordinal);
        foreach (int count in (int[])[1, 0, 256, 257, 900, 3, 600, 0])
        {
            while (plain.Count != count)
            {
                string text = $"{random.Next(1000)}";
                byte[] name = Encoding.ASCII.GetBytes(text);
                bool agrees = (table.Find(name) is not null) == plain.Contains(text);
                agrees &= plain.Count < count
                    ? table.TryAdd(new StreamGroup(name, new MemoryCounter())) == plain.Add(text)
                    : (table.Remove(name) is not null) == plain.Remove(text);
                if (!agrees)
                    Assert.Fail($"{text} among {plain.Count} names");
            }

            Assert.That(table.Select(group => Encoding.ASCII.GetString(group.Name)), Is.EqualTo(plain));
            Assert.That(Enumerable.Range(0, table.Count).Select(i => table[i]).SequenceEqual(table));
            table = Pick(random, table, new NameTable<StreamGroup>(table));
        }
    }

    /// <summary>Two points at any distance. Many are at the edges of the map, or opposite each other.</summary>
    private static (GeoPoint, GeoPoint) Points(Random random)
    {
        GeoPoint first = new(Any(GeoPoint.MaxLongitude), Any(GeoPoint.MaxLatitude));
        GeoPoint near = random.Next(5) == 0 ? new(first.Longitude + 180, -first.Latitude) : first;
        double spread = Math.Pow(10, random.Next(-9, 3));
        return (first, new GeoPoint(Math.IEEERemainder(near.Longitude + Any(spread), 360),
            Math.Clamp(near.Latitude + Any(spread), -GeoPoint.MaxLatitude, GeoPoint.MaxLatitude)));

        double Any(double max) => max * Pick(random, -1, 0, 1, random.NextDouble(), -random.NextDouble());
    }

    private static (string, int, long, long) Sizes(RedisObject value) =>
        (value.Encoding, value.Count, value.MemoryBytes, value.CountedBytes);

    private static T Pick<T>(Random random, params T[] choices) => choices[random.Next(choices.Length)];

    private static double Near(Random random, double value) =>
        Pick(random, Math.BitDecrement(value), value, Math.BitIncrement(value));

    private static byte[] Bytes(Random random, int count, int below) =>
        [.. Enumerable.Range(0, count).Select(_ => (byte)random.Next(below))];

    private static byte[] Format<T>(T value, string format)
        where T : IFormattable =>
        Encoding.ASCII.GetBytes(value.ToString(format, CultureInfo.InvariantCulture));

    private static void AssertSame(ReadOnlySpan<byte> actual, ReadOnlySpan<byte> expected) =>
        Assert.That(Encoding.Latin1.GetString(actual), Is.EqualTo(Encoding.Latin1.GetString(expected)));
}
