using NUnit.Framework;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>The pending entries of the group and of each consumer match a simple table model.</summary>
internal sealed class StreamGroupTests
{
    private static readonly string[] Names = ["ann", "bob", "", "12"];

    /// <summary>Each number encodes one change: the operation, the consumer and the entry.</summary>
    [FsCheck.NUnit.Property(MaxTest = 200, EndSize = 2000)]
    public void AnyOperations_BehaveAsOnATable(int[] script)
    {
        StreamValue stream = new();
        long empty = stream.MemoryBytes;
        StreamGroup group = stream.AddGroup("group"u8, StreamId.Min, 0)!;
        SortedDictionary<StreamId, (string Consumer, long Time, long Count)> model = [];
        List<(StreamValue Copy, string[] Pending)> copies = [];
        foreach (int step in script)
        {
            Change(group, model, step);
            if (step % 50 == 3)
                copies.Add(((StreamValue)stream.Clone(), Texts(model)));
        }

        Verify(group, model);
        foreach ((StreamValue copy, string[] pending) in copies)
            Assert.That(Texts(copy.Groups[0].Pending(StreamId.Min, StreamId.Max)), Is.EqualTo(pending));
        Assert.That(stream.RemoveGroup("group"u8));
        Assert.That(stream.MemoryBytes, Is.EqualTo(empty));
    }

    [Test]
    public void Names_AreInTheOrderOfTheirBytes()
    {
        StreamValue stream = new();
        foreach (byte name in "bzaZ"u8)
            Assert.That(stream.AddGroup([name], StreamId.Min, 0), Is.Not.Null);
        Assert.That(stream.AddGroup("a"u8, StreamId.Min, 0), Is.Null);
        Assert.That(string.Concat(stream.Groups.Select(group => (char)group.Name[0])), Is.EqualTo("Zabz"));
        Assert.That(stream.RemoveGroup("c"u8), Is.False);
    }

    private static void Change(StreamGroup group,
        SortedDictionary<StreamId, (string Consumer, long Time, long Count)> model, int step)
    {
        uint some = (uint)step / 8;
        string name = Names[some % Names.Length];
        byte[] bytes = System.Text.Encoding.ASCII.GetBytes(name);
        StreamId id = new(some / 4 % 400, 0);
        switch (step & 7)
        {
            case 0:
                Assert.That(group.Acknowledge(id), Is.EqualTo(model.Remove(id)));
                break;
            case 1 when some % 7 == 0 && group.FindConsumer(bytes) is { } leaving:
                StreamId[] theirs = [.. model.Where(entry => entry.Value.Consumer == name).Select(entry => entry.Key)];
                Assert.That(group.RemoveConsumer(leaving), Is.EqualTo(theirs.Length));
                Array.ForEach(theirs, gone => model.Remove(gone));
                break;
            default:
                StreamConsumer consumer = group.FindConsumer(bytes) ?? group.AddConsumer(bytes, step)!;
                group.SetPending(id, consumer, step, some);
                model[id] = (name, step, some);
                break;
        }
    }

    private static void Verify(StreamGroup group,
        SortedDictionary<StreamId, (string Consumer, long Time, long Count)> model)
    {
        Assert.That(group.PendingCount, Is.EqualTo(model.Count));
        Assert.That(Texts(group.Pending(StreamId.Min, StreamId.Max)), Is.EqualTo(Texts(model)));
        StreamId from = new(100, 0), to = new(300, 5);
        foreach (StreamConsumer consumer in group.Consumers)
        {
            string name = System.Text.Encoding.ASCII.GetString(consumer.Name);
            Assert.That(consumer.PendingCount, Is.EqualTo(model.Count(entry => entry.Value.Consumer == name)));
            Assert.That(Texts(group.PendingOf(consumer, from, to)), Is.EqualTo(
                Texts(model.Where(entry => entry.Value.Consumer == name && entry.Key >= from && entry.Key <= to))));
        }

        foreach ((StreamId id, (string Consumer, long Time, long Count) pending) in model)
        {
            Assert.That(group.TryFindPending(id, out PendingEntry entry));
            Assert.That((entry.DeliveryTime, entry.DeliveryCount), Is.EqualTo((pending.Time, pending.Count)));
        }
    }

    private static string[] Texts(
        IEnumerable<KeyValuePair<StreamId, (string Consumer, long Time, long Count)>> pending) =>
        [.. pending.Select(entry => $"{entry.Key} {entry.Value.Consumer} {entry.Value.Time} {entry.Value.Count}")];

    private static List<string> Texts(StreamGroup.PendingCursor at)
    {
        List<string> texts = [];
        while (at.MoveNext())
            texts.Add($"{at.Current.Id} {System.Text.Encoding.ASCII.GetString(at.Current.ConsumerName)} {at.Current.DeliveryTime} {at.Current.DeliveryCount}");
        return texts;
    }
}
