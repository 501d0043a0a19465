using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>The tables of large collections, and the flat form of small ones, against simple models.</summary>
internal sealed class ElementTableTests
{
    [FsCheck.NUnit.Property(MaxTest = 20)]
    public void ATableAndItsFrozenViews_BehaveAsLists(int seed)
    {
        Random random = new(seed);
        ElementTable<int> table = new();
        List<(string Key, string Text, int Value)> model = [];
        List<(ElementTable<int> Table, (string Key, string Text, int Value)[] Model)> views = [];
        for (int step = 0; step < 3000; step++)
        {
            string key = $"{random.Next(200)}";
            string text = new((char)('a' + (step % 26)), random.GetItems([0, 9, 9, 9, 254, 255, 4200], 1)[0]);
            int index = model.FindIndex(entry => entry.Key == key);
            Assert.That(table.IndexOf(Bytes(key)), Is.EqualTo(index));
            if (index < 0)
            {
                table.GetOrAddIndex(Bytes(key), out _, Bytes(text));
                model.Add((key, text, 0));
            }
            else if (random.Next(2) == 0)
            {
                table.SetText(index, Bytes(text));
                table.SetValue(index, step);
                model[index] = (key, text, step);
            }
            else
            {
                table.RemoveAt(index);
                model[index] = model[^1];
                model.RemoveAt(model.Count - 1);
            }

            table.Compact();
            if (step is 1000 or 2000 or 2950)
                views.Add((table.Freeze(isSearchable: true), [.. model]));
        }

        views.Add((table, [.. model]));
        foreach ((ElementTable<int> view, (string Key, string Text, int Value)[] entries) in views)
        {
            Assert.That(
                Enumerable.Range(0, view.Count)
                    .Select(i => (Text(view.KeyAt(i)), Text(view.TextAt(i)), view.ValueAt(i))),
                Is.EqualTo(entries));
            foreach (string key in Enumerable.Range(0, 200).Select(number => $"{number}"))
                Assert.That(view.IndexOf(Bytes(key)), Is.EqualTo(Array.FindIndex(entries, entry => entry.Key == key)));
        }

        Assert.That(table.Blocks.FreedBytes, Is.LessThan(table.Blocks.LiveBytes / 2));
    }

    [FsCheck.NUnit.Property(MaxTest = 30)]
    public void AFlatHash_BehavesAsATable(int seed)
    {
        Random random = new(seed);
        DataOptions options = new();
        HashValue flat = new(), model = new();
        flat.PrepareForInsert(int.MaxValue, 0, options);
        model.PrepareForInsert(int.MaxValue, 0, options);
        model.Unflatten();
        for (int step = 0; step < 1000; step++)
        {
            // The hash grows and shrinks in waves, of which the last ones outgrow the flat form.
            byte[] field = Bytes($"{random.Next(10 + (step / 7))}"), value = new byte[random.Next(140)];
            if (step % 160 >= 90 && model.Count > 1)
            {
                field = model.FieldAt(random.Next(model.Count)).Name.ToArray();
                Assert.That(flat.Remove(field), Is.EqualTo(model.Remove(field)));
            }
            else
            {
                Assert.That(flat.Set(field, value, options), Is.EqualTo(model.Set(field, value, options)));
            }

            int index = random.Next(model.Count);
            Assert.That((flat.MemoryBytes, Text(flat.FieldAt(index).Name.Text), flat.FieldAt(index).Value.Text.Length),
                Is.EqualTo((model.MemoryBytes, Text(model.FieldAt(index).Name.Text),
                    model.FieldAt(index).Value.Text.Length)));
        }
    }

    [Test]
    public void AFrozenView_CopiesOnlyUnreadEntriesThatChange()
    {
        ElementTable<int> table = new();
        for (int i = 0; i < 100_000; i++)
            table.GetOrAddIndex(Bytes($"{i}"), out _);
        long before = GC.GetAllocatedBytesForCurrentThread();
        ElementTable<int> view = table.Freeze();
        view.MarkRead(50_000);
        for (int i = 0; i < 100_000; i += i < 50_000 ? 1 : 500)
            table.SetValue(i, 1);

        Assert.That(GC.GetAllocatedBytesForCurrentThread() - before, Is.LessThan(50_000));
        Assert.That(Enumerable.Range(50_000, 50_000).Sum(view.ValueAt), Is.Zero);
    }

    [Test]
    public void AShrinkingSortedSet_KeepsItsOrderAndReleasesMemory()
    {
        SortedSetTable set = new();
        for (int i = 0; i < 20_000; i++)
            set.Set(Bytes($"{i,100}"), i % 20);
        long full = ObjectGraph.Measure(set);
        while (set.Count > 1000)
            set.RemoveRange(RankRange.Between(1000, 1500));

        Assert.That(ObjectGraph.Measure(set), Is.LessThan(full / 7));
        Assert.That(Enumerable.Range(0, 1000).Select(rank => Text(set.Order.Seek(rank).Member)),
            Is.EqualTo(Enumerable.Range(0, 1000).Select(rank => $"{rank * 20,100}")));
    }

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text);

    private static string Text(ReadOnlySpan<byte> bytes) => Encoding.ASCII.GetString(bytes);
}
