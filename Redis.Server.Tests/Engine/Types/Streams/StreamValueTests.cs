using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>A stream behaves like a sorted list of entries, and its copies are unaffected by later changes.</summary>
[NonParallelizable]
internal sealed class StreamValueTests
{
    private static readonly Pairs[] Entries =
    [
        new("field", "value"), new("field", "7", "other", "-70000"), new("field", "", "field", "again"),
        new("12", new string('x', 300)),
        new("field", new string('y', 5000)), new("field", "1", "other", "2"), new("a", "1", "b", "2", "c", "3"),
    ];

    private static readonly DataOptions[] Sizes =
    [
        new(), new() { StreamNodeMaxEntries = 3 }, new() { StreamNodeMaxBytes = 100 },
        new() { StreamNodeMaxEntries = 0, StreamNodeMaxBytes = 0 },
        new() { StreamNodeMaxEntries = 1 },
    ];

    [Test]
    public void AnyOperations_BehaveAsOnASortedList()
    {
        Gen<(int[], int)> plans =
            from steps in Gen.ArrayOf(Gen.Choose(0, int.MaxValue))
            from size in Gen.Choose(0, Sizes.Length - 1)
            select (steps, size);
        Prop.ForAll(Arb.From(plans), plan => Run(plan.Item1, Sizes[plan.Item2]))
            .Check(Config.QuickThrowOnFailure.WithMaxTest(300).WithEndSize(700).WithReplay(20_261_218, 1));
    }

    [Test]
    public void Ranges_ReachBothWaysFromAnywhere()
    {
        StreamValue stream = new();
        SortedDictionary<StreamId, Pairs> model = [];
        for (ulong i = 1; i <= 2000; i++)
            Append(stream, model, new StreamId(i / 7 * 10, i % 7), Entries[i % 7], Sizes[1]);
        foreach (StreamId id in model.Keys.Where((_, i) => i % 3 == 0 || i is > 500 and < 900).ToArray())
            Assert.That(stream.Delete(id) && model.Remove(id));
        for (ulong from = 0; from < 3000; from += 95)
        {
            foreach (ulong length in (ulong[])[0, 9, 10, 400, 5000])
                AssertRange(stream, model, new StreamId(from, 2), new StreamId(from + length, 3));
        }
    }

    /// <summary>
    /// Ten million entries would take no longer, because pages and nodes are looked up rather than scanned.
    /// </summary>
    [Test]
    public void ADeletionInTheMiddleOfMany_TouchesLittle()
    {
        StreamValue stream = new();
        Pairs small = new("f", "v");
        DataOptions options = new() { StreamNodeMaxEntries = 1 };
        for (ulong i = 1; i <= 200_000; i++)
            small.AppendTo(stream, new StreamId(i, 0), options);
        RedisObject frozen = stream.Freeze();
        long before = GC.GetAllocatedBytesForCurrentThread();
        for (ulong i = 0; i < 100; i++)
            Assert.That(stream.Delete(new StreamId(100_000 + i, 0)));
        Assert.That(stream.Trim(StreamTrim.ByLength(199_000)), Is.EqualTo(900));
        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(200_000),
            "what a frozen copy shares is copied by the page");
        Assert.That(frozen.Count, Is.EqualTo(200_000));
    }

    /// <summary>The nodes of large streams are stored in blocks, which are freed and reused.</summary>
    [Test]
    public void ALargeStream_BehavesAsASortedList([Values(1, 2, 3)] int seed, [Values(0, 1)] int size)
    {
        Random random = new(seed);
        StreamValue stream = new();
        SortedDictionary<StreamId, Pairs> model = [];
        List<(StreamValue Copy, StreamId[] Ids, Digest Digest)> copies = [];
        for (int round = 0; round < 40; round++)
        {
            for (int i = 0; i < 600; i++)
            {
                Pairs pairs = Entries[random.Next(50) == 0 ? 4 : random.Next(4)];
                Append(stream, model, stream.LastId with { Sequence = stream.LastId.Sequence + 1 }, pairs, Sizes[size]);
            }

            if (random.Next(8) == 0)
                copies.Add(((StreamValue)stream.Freeze(), [.. model.Keys], DigestOf(stream)));
            foreach (StreamId id in model.Keys.Skip(random.Next(model.Count)).Take(400).ToArray())
                Assert.That(random.Next(100) == 0 || (stream.Delete(id) && model.Remove(id)));
            int trimmed = random.Next(300);
            Assert.That(stream.Trim(StreamTrim.ByLength(model.Count - trimmed)), Is.EqualTo(trimmed));
            foreach (StreamId id in model.Keys.Take(trimmed).ToArray())
                model.Remove(id);
        }

        AssertRange(stream, model, StreamId.Min, StreamId.Max);
        AssertUnchanged(copies, Sizes[size]);
        AssertRange(stream, model, StreamId.Min, StreamId.Max);
    }

    [Test]
    public void AStreamTrimmedAsItGrows_ReusesItsMemory()
    {
        StreamValue stream = new();
        Pairs pairs = new("field", new string('x', 100));
        DataOptions options = new();
        long allocated = 0;
        for (ulong i = 1; i <= 300_000; i++)
        {
            if (i == 100_000)
                allocated = GC.GetAllocatedBytesForCurrentThread();
            pairs.AppendTo(stream, new StreamId(i, 0), options);
            stream.Trim(StreamTrim.ByLength(50_000, isApproximate: true));
        }

        allocated = GC.GetAllocatedBytesForCurrentThread() - allocated;
        Assert.That(allocated, Is.LessThan(1_000_000), "23 million bytes of entries came and went");
        Assert.That(stream.MemoryBytes, Is.InRange(5_500_000, 6_500_000));
    }

    /// <summary>A few surviving entries must not retain the memory of all the others.</summary>
    [Test]
    public void FewRemainingEntries_UseLittleMemory()
    {
        StreamValue stream = new();
        Pairs pairs = new("field", new string('x', 100));
        for (ulong i = 1; i <= 200_000; i++)
            pairs.AppendTo(stream, new StreamId(i, 0), new DataOptions());
        long before = GC.GetTotalMemory(forceFullCollection: true);
        for (ulong i = 1; i <= 200_000; i++)
            Assert.That(i % 5000 == 0 || stream.Delete(new StreamId(i, 0)));
        Assert.That(stream.Count, Is.EqualTo(40));
        Assert.That(before - GC.GetTotalMemory(forceFullCollection: true), Is.GreaterThan(20_000_000));
        Assert.That(stream.MemoryBytes, Is.LessThan(300_000));
        Assert.That(Ids(stream.Range(StreamId.Min, StreamId.Max)).Count, Is.EqualTo(40));
    }

    private static bool Run(int[] steps, DataOptions options)
    {
        StreamValue stream = new();
        SortedDictionary<StreamId, Pairs> model = [];
        List<(StreamValue Copy, StreamId[] Ids, Digest Digest)> copies = [];
        foreach (int step in steps)
        {
            Change(stream, model, step, options);
            Assert.That(stream.Count, Is.EqualTo(model.Count));
            Assert.That(stream.FirstId, Is.EqualTo(model.Keys.FirstOrDefault()));
            if (step % 40 == 7)
            {
                copies.Add(((StreamValue)(step % 80 == 7 ? stream.Clone() : stream.Freeze()), [.. model.Keys],
                    DigestOf(stream)));
            }
        }

        AssertRange(stream, model, StreamId.Min, StreamId.Max);
        AssertUnchanged(copies, options);
        AssertRange(stream, model, StreamId.Min, StreamId.Max);
        return true;
    }

    private static void AssertUnchanged(List<(StreamValue Copy, StreamId[] Ids, Digest Digest)> copies,
        DataOptions options)
    {
        foreach ((StreamValue copy, StreamId[] ids, Digest digest) in copies)
        {
            Assert.That(Ids(copy.Range(StreamId.Min, StreamId.Max)), Is.EqualTo(ids));
            Assert.That(DigestOf(copy), Is.EqualTo(digest));
            Entries[0].AppendTo(copy, copy.LastId with { Milliseconds = copy.LastId.Milliseconds + 1 }, options);
            copy.Trim(StreamTrim.ByLength(0));
            Assert.That(copy.MemoryBytes, Is.LessThan(1000), "nothing is left in the account");
        }
    }

    private static void Change(StreamValue stream, SortedDictionary<StreamId, Pairs> model, int step,
        DataOptions options)
    {
        StreamId[] ids = step % 16 is 11 or 12 or 13 ? [.. model.Keys] : [];
        int some = step / 16;
        switch (step % 16)
        {
            case 11 or 12 when ids.Length > 0:
                StreamId id = ids[some % ids.Length];
                Assert.That(stream.Contains(id));
                Assert.That(stream.Delete(id) && model.Remove(id));
                Assert.That(stream.Contains(id) || stream.Delete(id), Is.False);
                Assert.That(stream.MaxDeletedId, Is.GreaterThanOrEqualTo(id));
                break;
            case 13 when ids.Length > 0 && some % 5 == 0:
                StreamId first = ids[some % ids.Length];
                Assert.That(stream.Trim(StreamTrim.ById(first)), Is.EqualTo(ids.Count(other => other < first)));
                Array.ForEach([.. ids.Where(other => other < first)], gone => model.Remove(gone));
                break;
            case 14 when some % 5 == 0:
                int kept = some % (model.Count + 2);
                Assert.That(stream.Trim(StreamTrim.ByLength(kept)), Is.EqualTo(Math.Max(0, model.Count - kept)));
                Array.ForEach([.. model.Keys.Take(Math.Max(0, model.Count - kept))], gone => model.Remove(gone));
                break;
            default:
                StreamId last = stream.LastId;
                StreamId next = some % 3 == 0
                    ? new StreamId(last.Milliseconds + (ulong)(some % 1000) + 1, (ulong)(some % 5))
                    : last with { Sequence = last.Sequence + 1 };
                Append(stream, model, next, Entries[some % Entries.Length], options);
                break;
        }
    }

    private static void Append(StreamValue stream, SortedDictionary<StreamId, Pairs> model, StreamId id, Pairs pairs,
        DataOptions options)
    {
        pairs.AppendTo(stream, id, options);
        model.Add(id, pairs);
    }

    private static void AssertRange(StreamValue stream, SortedDictionary<StreamId, Pairs> model, StreamId from,
        StreamId to)
    {
        string[] expected =
            [.. model.Where(entry => entry.Key >= from && entry.Key <= to)
                .Select(entry => $"{entry.Key}: {string.Join('|', entry.Value.Words)}")];
        Assert.That(Texts(stream.Range(from, to)), Is.EqualTo(expected));
        Assert.That(Texts(stream.ReverseRange(from, to)), Is.EqualTo(expected.Reverse()));
        Assert.That(Ids(stream.Range(from, to)), Has.Count.EqualTo(expected.Length),
            "also without a look at the fields");
    }

    private static List<StreamId> Ids(StreamCursor at)
    {
        List<StreamId> ids = [];
        while (at.MoveNext())
            ids.Add(at.Id);
        return ids;
    }

    private static List<string> Texts(StreamCursor at)
    {
        List<string> texts = [];
        while (at.MoveNext())
        {
            List<string> words = [];
            while (at.MoveNextField())
            {
                words.AddRange(
                    [System.Text.Encoding.Latin1.GetString(at.Field.ToArray()),
                        System.Text.Encoding.Latin1.GetString(at.Value.ToArray())]);
            }

            Assert.That(words, Has.Count.EqualTo(2 * at.FieldCount));
            texts.Add($"{at.Id}: {string.Join('|', words)}");
        }

        return texts;
    }

    private static Digest DigestOf(StreamValue stream)
    {
        Digest digest = default;
        stream.AddTo(ref digest);
        return digest;
    }
}
