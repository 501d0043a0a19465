using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Store;

/// <summary>The storage of keys and values under arbitrary changes.</summary>
internal sealed class KeyTableTests
{
    private static readonly DataOptions Options = new();

    /// <summary>
    /// Values of all sizes are added, changed in place, replaced and removed. The arena is small, so it sometimes fills
    /// up.
    /// </summary>
    [FsCheck.NUnit.Property(MaxTest = 100)]
    public void EveryKey_KeepsItsValue(ushort[] steps, bool isTight)
    {
        KeyTable table = new(isTight ? new RecordArena(maxBlocks: 3) : new RecordArena());
        Dictionary<string, string> model = [];
        foreach (int step in steps.SelectMany(s => Enumerable.Range(s, 40)))
        {
            string name = $"key{step % 97}{new string('n', step % 31 == 0 ? 1100 : 0)}";
            byte[] key = Encoding.ASCII.GetBytes(name);
            int index = table.IndexOf(key);
            Assert.That(index >= 0, Is.EqualTo(model.ContainsKey(name)));
            switch (step % 7)
            {
                case 0 when index >= 0:
                    table.RemoveAt(index);
                    model.Remove(name);
                    break;
                case 1 when index >= 0 && table.ValueForWrite(index).Object is HashValue hash:
                    hash.Set("field"u8, Encoding.ASCII.GetBytes(Text(step)), Options);
                    model[name] = $"{Text(step)}!";
                    break;
                case 2:
                    HashValue added = new();
                    table.SetValue(table.GetOrAdd(key, out _), new RedisValue(added));
                    // after setting the value, as commands do
                    added.Set("field"u8, Encoding.ASCII.GetBytes(Text(step)), Options);
                    model[name] = $"{Text(step)}!";
                    break;
                case 3:
                    table.SetValue(table.GetOrAdd(key, out _),
                        RedisValue.FromBytes("0123"u8).Resize(4 + (step % 1500)));
                    model[name] = "0123" + new string('\0', step % 1500);
                    break;
                default:
                    PackedValue form = PackedValue.FromString(Encoding.ASCII.GetBytes(Text(step)),
                        new byte[PackedValue.MaxIntegerBytes]);
                    table.SetString(table.GetOrAdd(key, out _, form.Bytes.Length), form);
                    model[name] = Text(step);
                    break;
            }

            if (step % 3 == 0)
                table.EndEntry();
        }

        Assert.That(Contents(table), Is.EquivalentTo(model));
        while (table.Count > 0)
            table.RemoveAt(table.Count / 2);
        table.EndEntry();
        Assert.That(table.DataBytes, Is.Zero);
    }

    [Test]
    public void BatchedWrites_DoNotOutrunDefragmentation()
    {
        RecordArena records = new();
        KeyTable table = new(records);
        Add(0, 4000);
        long full = records.UsedBytes;
        for (int i = 0; i < 4000; i += 2)
            table.RemoveAt(table.IndexOf(BitConverter.GetBytes(i)));
        table.EndEntry();

        for (int first = 4000; first < 6000; first += 100)
        {
            Add(first, 100);
            Assert.That(records.UsedBytes + records.SpareBytes, Is.LessThan(full * 1.1));
        }

        void Add(int first, int count)
        {
            PackedValue value = new(RecordKind.Text, new byte[2000]);
            for (int i = first; i < first + count; i++)
                table.SetString(table.GetOrAdd(BitConverter.GetBytes(i), out _, value.Length), value);
            table.EndEntry();
        }
    }

    [Test]
    [Category("Long")]
    public void Memory_IsReleasedAfterManyKeysAreRemoved()
    {
        RecordArena records = new();
        KeyTable table = new(records);
        Dictionary<string, string> model = [];
        for (int i = 0; i < 40_000; i++)
        {
            PackedValue form = new(RecordKind.Text, Encoding.ASCII.GetBytes($"value of {i}"));
            table.SetString(table.GetOrAdd(Encoding.ASCII.GetBytes($"key{i}"), out _, form.Bytes.Length), form);
            if (i % 10 == 0)
                model.Add($"key{i}", $"value of {i}");
            table.EndEntry();
        }

        for (int i = 0; i < 40_000; i++)
        {
            if (i % 10 != 0)
                table.RemoveAt(table.IndexOf(Encoding.ASCII.GetBytes($"key{i}")));
            table.EndEntry();
        }

        while (table.IsFragmented)
            table.Defragment(64 * 1024);
        Assert.That(records.SpareBytes, Is.LessThan(600_000), "of 1.2 million");
        Assert.That(Contents(table), Is.EquivalentTo(model));
    }

    [Test]
    public void Integers_TakeTheBytesThatTheyNeed(
        [Values(0, 1, -1, 127, 128, -128, -129, 65_535, long.MinValue, long.MaxValue)] long value)
    {
        PackedValue form = PackedValue.FromInteger(value, new byte[PackedValue.MaxIntegerBytes]);
        Assert.That(PackedValue.ReadInteger(form.Bytes), Is.EqualTo(value));
        Assert.That(form.Bytes.Length,
            Is.EqualTo(value switch { >= -128 and <= 127 => 1, -129 or 128 => 2, 65_535 => 3, _ => 8 }));
    }

    private static string Text(int step) =>
        step % 5 == 0 ? $"{step * 12345L}" : new string((char)('a' + (step % 26)), step % 1300);

    private static Dictionary<string, string> Contents(KeyTable table) => Enumerable.Range(0, table.Count).ToDictionary(
        index => Encoding.ASCII.GetString(table.KeyAt(index)),
        index => table.ValueAt(index) is { IsString: true } text
            ? Encoding.ASCII.GetString(text.ToArray())
            : Encoding.ASCII.GetString(((HashValue)table.ValueAt(index).Object!).FieldAt(0).Value.ToArray()) + "!");
}
