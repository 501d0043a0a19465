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
            context.Reply.NamedText("name"u8, consumer.Name);
            context.Reply.NamedNumber("pending"u8, consumer.PendingCount);
            context.Reply.NamedNumber("idle"u8, Math.Max(context.Step.LeaderClockNow - consumer.SeenTime, 0));
            context.Reply.NamedNumber("inactive"u8,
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
            context.Reply.NamedText("name"u8, group.Name);
            context.Reply.NamedNumber("consumers"u8, group.Consumers.Count);
            context.Reply.NamedNumber("pending"u8, group.PendingCount);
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
        WriteStream(context, stream, isFull, count);
    }

    private static void WriteStream(CommandContext context, StreamValue stream, bool isFull, long count)
    {
        RespWriter reply = context.Reply;
        // Redis 8.8 added the fields about idempotent producers and released (XNACK) entries.
        bool hasRedis88Fields = context.UsesRedis88Replies;
        int streamFields = isFull ? 9 : 10;
        int producerFields = hasRedis88Fields ? 6 : 0;
        reply.MapHeader(streamFields + producerFields);
        reply.NamedNumber("length"u8, stream.Count);
        reply.NamedNumber("radix-tree-keys"u8, stream.NodeCount);
        reply.NamedNumber("radix-tree-nodes"u8, stream.NodeCount + 1);
        reply.NamedId("last-generated-id"u8, stream.LastId);
        reply.NamedId("max-deleted-entry-id"u8, stream.MaxDeletedId);
        reply.NamedNumber("entries-added"u8, stream.EntriesAdded);
        reply.NamedId("recorded-first-entry-id"u8, stream.FirstId);
        if (hasRedis88Fields)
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
            WriteContents(context, stream, limit, hasRedis88Fields);
            return;
        }

        reply.NamedNumber("groups"u8, stream.Groups.Count);
        WriteNextEntry(reply, "first-entry"u8, stream.Range(StreamId.Min, StreamId.Max));
        WriteNextEntry(reply, "last-entry"u8, stream.ReverseRange(StreamId.Min, StreamId.Max));
    }

    private static void WriteProducers(RespWriter reply, StreamProducers producers, long now)
    {
        (int producerCount, int ids) = producers.CountAt(now);
        reply.NamedNumber("idmp-duration"u8, producers.Duration);
        reply.NamedNumber("idmp-maxsize"u8, producers.MaxSize);
        reply.NamedNumber("pids-tracked"u8, producerCount);
        reply.NamedNumber("iids-tracked"u8, ids);
        reply.NamedNumber("iids-added"u8, producers.Added);
        reply.NamedNumber("iids-duplicates"u8, producers.Duplicates);
    }

    /// <summary>
    /// Writes the entries, groups and consumers of XINFO STREAM FULL, with at most <paramref name="maxCount"/> items in
    /// each list of entries.
    /// </summary>
    private static void WriteContents(CommandContext context, StreamValue stream, long maxCount, bool hasRedis88Fields)
    {
        RespWriter reply = context.Reply;
        reply.BulkString("entries"u8);
        reply.Entries(stream.Range(StreamId.Min, StreamId.Max), maxCount);
        reply.BulkString("groups"u8);
        reply.ArrayHeader(stream.Groups.Count);
        foreach (StreamGroup group in stream.Groups)
        {
            reply.MapHeader(hasRedis88Fields ? 8 : 7);
            reply.NamedText("name"u8, group.Name);
            WriteProgress(context, stream, group);
            reply.NamedNumber("pel-count"u8, group.PendingCount);
            if (hasRedis88Fields)
                reply.NamedNumber("nacked-count"u8, group.ReleasedCount);
            WritePending(reply, group.Pending(StreamId.Min, StreamId.Max), maxCount, showsConsumer: true);
            reply.BulkString("consumers"u8);
            reply.ArrayHeader(group.Consumers.Count);
            foreach (StreamConsumer consumer in group.Consumers)
            {
                reply.MapHeader(5);
                reply.NamedText("name"u8, consumer.Name);
                reply.NamedNumber("seen-time"u8, consumer.SeenTime);
                reply.NamedNumber("active-time"u8, consumer.ActiveTime);
                reply.NamedNumber("pel-count"u8, consumer.PendingCount);
                WritePending(reply, group.PendingOf(consumer, StreamId.Min, StreamId.Max), maxCount,
                    showsConsumer: false);
            }
        }
    }

    /// <summary>Writes a group's last delivered id, read count and lag.</summary>
    private static void WriteProgress(CommandContext context, StreamValue stream, StreamGroup group)
    {
        RespWriter reply = context.Reply;
        reply.NamedId("last-delivered-id"u8, group.LastDeliveredId);
        reply.NamedCount("entries-read"u8, group.EntriesRead);
        reply.NamedCount("lag"u8, stream.LagOf(group, context.Version));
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

    private static void WriteNextEntry(RespWriter reply, ReadOnlySpan<byte> name, StreamCursor at)
    {
        reply.BulkString(name);
        if (at.MoveNext())
            reply.Entry(ref at);
        else
            reply.Null();
    }

    private static void NamedText(this RespWriter reply, ReadOnlySpan<byte> name, ReadOnlySpan<byte> text)
    {
        reply.BulkString(name);
        reply.BulkString(text);
    }

    private static void NamedNumber(this RespWriter reply, ReadOnlySpan<byte> name, long number)
    {
        reply.BulkString(name);
        reply.Integer(number);
    }

    private static void NamedId(this RespWriter reply, ReadOnlySpan<byte> name, StreamId id)
    {
        reply.BulkString(name);
        reply.StreamId(id);
    }

    /// <summary>Writes a named count, or null as its value if the count is unknown.</summary>
    private static void NamedCount(this RespWriter reply, ReadOnlySpan<byte> name, long count)
    {
        reply.BulkString(name);
        if (count == StreamGroup.UnknownCount)
            reply.Null();
        else
            reply.Integer(count);
    }
}
