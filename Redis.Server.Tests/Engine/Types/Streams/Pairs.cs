using System.Text;
using Redis.Server.Engine.Values;
using Redis.Server.Protocol;

namespace Redis.Server.Tests.Engine.Types.Streams;

/// <summary>Fields and values as they appear in a command.</summary>
internal sealed class Pairs(params string[] words)
{
    private readonly byte[] _frame = Encoding.Latin1.GetBytes(string.Concat(words));
    private readonly ArgRange[] _ranges =
        [.. words.Select((word, i) => new ArgRange(words.Take(i).Sum(before => before.Length), word.Length))];

    public IReadOnlyList<string> Words => words;

    /// <summary>
    /// A stream of several nodes with deleted entries, two groups, and pending entries for three consumers.
    /// </summary>
    public static StreamValue StreamWithGroup(int entries = 250)
    {
        StreamValue stream = new();
        for (ulong i = 1; i <= (ulong)entries; i++)
        {
            new Pairs("field", $"{i}", i % 4 == 0 ? "more" : "other", "value").AppendTo(stream, new StreamId(i, 0),
                new DataOptions());
        }

        StreamGroup group = stream.AddGroup("group"u8, StreamId.Min, 0)!;
        stream.AddGroup("other"u8, new StreamId(9, 0), StreamGroup.UnknownCount);
        StreamConsumer[] consumers = [group.AddConsumer("ann"u8, 1000)!, group.AddConsumer("bob"u8, 2000)!,
            group.AddConsumer("eve"u8, 3000)!];
        consumers[1].ActiveTime = 1900;
        for (ulong i = 1; i <= (ulong)entries / 2; i++)
        {
            group.RecordRead(stream, new StreamId(i, 0));
            group.SetPending(new StreamId(i, 0), consumers[i % 3], 5000 + (long)i, 1);
        }

        for (ulong i = 3; i < (ulong)entries; i += 10)
            stream.Delete(new StreamId(i, 0));
        return stream;
    }

    public void AppendTo(StreamValue stream, StreamId id, DataOptions options) =>
        stream.Append(id, new CommandArgs(_frame, _ranges), options);
}
