using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XINFO: reports on a stream, its groups and their consumers.</summary>
internal static class StreamInfoCommands
{
    private const int DefaultCount = 10;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xinfo", -2, CommandFlags.None, AclCategories.None,
        [
            new("consumers", 4, CommandFlags.ReadOnly, AclCategories.Stream, Consumers,
                Keys.At(2, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
            new("groups", 3, CommandFlags.ReadOnly, AclCategories.Stream, Groups,
                Keys.At(2, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
            new("help", 2, CommandFlags.Loading | CommandFlags.Stale, AclCategories.Stream, Help),
            new("stream", -3, CommandFlags.ReadOnly, AclCategories.Stream, Stream,
                Keys.At(2, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
        ]),
    ];

    private static void Help(CommandContext context, CommandArgs args) => HelpReply.Write(context, "XINFO");

    private static void Consumers(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out StreamValue stream))
            return;
        if (stream.FindGroup(args[3]) is not { } group)
        {
            context.Reply.NoGroupFor(args[2], args[3]);
            return;
        }

        context.Reply.ArrayHeader(group.Consumers.Count);
        foreach (StreamConsumer consumer in group.Consumers)
        {
            context.Reply.MapHeader(4);
            context.Reply.Text("name"u8, consumer.Name);
            context.Reply.Number("pending"u8, consumer.PendingCount);
            context.Reply.Number("idle"u8, Math.Max(context.Step.LeaderClockNow - consumer.SeenTime, 0));
            context.Reply.Number("inactive"u8,
                consumer.ActiveTime == -1 ? -1 : Math.Max(context.Step.LeaderClockNow - consumer.ActiveTime, 0));
        }
    }

    private static void Groups(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out StreamValue stream))
            return;
        context.Reply.ArrayHeader(stream.Groups.Count);
        foreach (StreamGroup group in stream.Groups)
        {
            context.Reply.MapHeader(6);
            context.Reply.Text("name"u8, group.Name);
            context.Reply.Number("consumers"u8, group.Consumers.Count);
            context.Reply.Number("pending"u8, group.PendingCount);
            WriteProgress(context, stream, group);
        }
    }

    private static void Stream(CommandContext context, CommandArgs args)
    {
        if (!TryFind(context, args[2], out StreamValue stream))
            return;
        // XINFO STREAM key [FULL [COUNT count]]
        long count = DefaultCount;
        bool isFull = args.Count > 3;
        bool hasValidTail = args.Count == 4 || (args.Count == 6 && args.Is(4, "count"u8));
        if (isFull && !(hasValidTail && args.Is(3, "full"u8)))
        {
            context.Reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1],
                "'. Try XINFO HELP."u8);
            return;
        }

        if (args.Count == 6 && !context.TryInteger(args[5], out count))
            return;
        RespWriter reply = context.Reply;
        // Redis 8.8 added the fields about idempotent producers and released (XNACK) entries.
        bool includesNewFields = context.UsesRedis88Replies;
        int streamFields = isFull ? 9 : 10;
        int producerFields = includesNewFields ? 6 : 0;
        reply.MapHeader(streamFields + producerFields);
        reply.Number("length"u8, stream.Count);
        reply.Number("radix-tree-keys"u8, stream.NodeCount);
        reply.Number("radix-tree-nodes"u8, stream.NodeCount + 1);
        reply.Id("last-generated-id"u8, stream.LastId);
        reply.Id("max-deleted-entry-id"u8, stream.MaxDeletedId);
        reply.Number("entries-added"u8, stream.EntriesAdded);
        reply.Id("recorded-first-entry-id"u8, stream.FirstId);
        if (includesNewFields)
        {
            // A stream without producers reports the default settings.
            WriteProducers(reply, stream.Producers ?? new StreamProducers(new MemoryCounter()),
                context.Step.LeaderClockNow);
        }
        if (isFull)
        {
            // COUNT 0 means all, and a negative COUNT means the default.
            long limit = count switch
            {
                < 0 => DefaultCount,
                0 => long.MaxValue,
                _ => count,
            };
            WriteContents(context, stream, limit, includesNewFields);
            return;
        }

        reply.Number("groups"u8, stream.Groups.Count);
        WriteFirstEntry(reply, "first-entry"u8, stream.Range(StreamId.Min, StreamId.Max));
        WriteFirstEntry(reply, "last-entry"u8, stream.ReverseRange(StreamId.Min, StreamId.Max));
    }

    /// <summary>Writes the settings and counters of idempotent producers.</summary>
    private static void WriteProducers(RespWriter reply, StreamProducers producers, long now)
    {
        (int producerCount, int ids) = producers.CountAt(now);
        reply.Number("idmp-duration"u8, producers.Duration);
        reply.Number("idmp-maxsize"u8, producers.MaxSize);
        reply.Number("pids-tracked"u8, producerCount);
        reply.Number("iids-tracked"u8, ids);
        reply.Number("iids-added"u8, producers.Added);
        reply.Number("iids-duplicates"u8, producers.Duplicates);
    }

    /// <summary>
    /// Writes the entries, groups and consumers of XINFO STREAM FULL, with at most <paramref name="maxCount"/> items in
    /// each list of entries.
    /// </summary>
    private static void WriteContents(CommandContext context, StreamValue stream, long maxCount, bool includesNewFields)
    {
        RespWriter reply = context.Reply;
        reply.BulkString("entries"u8);
        reply.Entries(stream.Range(StreamId.Min, StreamId.Max), maxCount);
        reply.BulkString("groups"u8);
        reply.ArrayHeader(stream.Groups.Count);
        foreach (StreamGroup group in stream.Groups)
        {
            reply.MapHeader(includesNewFields ? 8 : 7);
            reply.Text("name"u8, group.Name);
            WriteProgress(context, stream, group);
            reply.Number("pel-count"u8, group.PendingCount);
            if (includesNewFields)
                reply.Number("nacked-count"u8, group.ReleasedCount);
            WritePending(reply, group.Pending(StreamId.Min, StreamId.Max), maxCount, showsConsumer: true);
            reply.BulkString("consumers"u8);
            reply.ArrayHeader(group.Consumers.Count);
            foreach (StreamConsumer consumer in group.Consumers)
            {
                reply.MapHeader(5);
                reply.Text("name"u8, consumer.Name);
                reply.Number("seen-time"u8, consumer.SeenTime);
                reply.Number("active-time"u8, consumer.ActiveTime);
                reply.Number("pel-count"u8, consumer.PendingCount);
                WritePending(reply, group.PendingOf(consumer, StreamId.Min, StreamId.Max), maxCount,
                    showsConsumer: false);
            }
        }
    }

    /// <summary>Writes a group's last delivered id, read count and lag.</summary>
    private static void WriteProgress(CommandContext context, StreamValue stream, StreamGroup group)
    {
        RespWriter reply = context.Reply;
        reply.Id("last-delivered-id"u8, group.LastDeliveredId);
        reply.Count("entries-read"u8, group.EntriesRead);
        reply.Count("lag"u8, stream.LagOf(group, context.Version));
    }

    private static void WritePending(RespWriter reply, StreamGroup.PendingCursor at, long maxCount, bool showsConsumer)
    {
        reply.BulkString("pending"u8);
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        for (; count < maxCount && at.MoveNext(); count++)
        {
            reply.ArrayHeader(showsConsumer ? 4 : 3);
            reply.StreamId(at.Current.Id);
            if (showsConsumer)
                reply.BulkString(at.Current.ConsumerName);
            reply.Integer(at.Current.DeliveryTime);
            reply.Integer(at.Current.DeliveryCount);
        }

        reply.EndDeferred(headerOffset, '*', count);
    }

    private static bool TryFind(CommandContext context, ReadOnlySpan<byte> key, out StreamValue stream)
    {
        stream = null!;
        if (!context.TryRead(key, out StreamValue? found))
            return false;
        stream = found!;
        if (found is null)
            context.Reply.Error(Errors.NoSuchKey);
        return found is not null;
    }

    private static void WriteFirstEntry(RespWriter reply, ReadOnlySpan<byte> name, StreamCursor at)
    {
        reply.BulkString(name);
        if (at.MoveNext())
            reply.Entry(ref at);
        else
            reply.Null();
    }

    private static void Text(this RespWriter reply, ReadOnlySpan<byte> name, ReadOnlySpan<byte> text)
    {
        reply.BulkString(name);
        reply.BulkString(text);
    }

    private static void Number(this RespWriter reply, ReadOnlySpan<byte> name, long number)
    {
        reply.BulkString(name);
        reply.Integer(number);
    }

    private static void Id(this RespWriter reply, ReadOnlySpan<byte> name, StreamId id)
    {
        reply.BulkString(name);
        reply.StreamId(id);
    }

    /// <summary>Writes a named count, or null as its value if the count is unknown.</summary>
    private static void Count(this RespWriter reply, ReadOnlySpan<byte> name, long count)
    {
        reply.BulkString(name);
        if (count == StreamGroup.UnknownCount)
            reply.Null();
        else
            reply.Integer(count);
    }
}
