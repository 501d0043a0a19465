using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XREAD and XREADGROUP: read the entries after an id, optionally blocking until there are some.</summary>
internal static class StreamReadCommands
{
    // "limit: 2" means that only the first half of the arguments after STREAMS are keys. The others are their ids.
    // PopsIf protects the reply of XREADGROUP in an outage like that of LPOP, because a retry would get other entries.
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xread", -4, CommandFlags.ReadOnly | CommandFlags.Blocking | CommandFlags.MovableKeys, AclCategories.Stream,
            XRead,
            Keys.RangeAfterKeyword("STREAMS", startFrom: 1, last: -1, KeyFlags.ReadOnly | KeyFlags.Access,
                limit: 2))
        {
            Since = GroupVersion.Streams, WaitsIf = StreamReadArguments.HasBlock,
            QuickIf = StreamReadArguments.IsSmallRead, KeyParser = StreamReadArguments.ParseKeys,
        },
        new("xreadgroup", -7, CommandFlags.Write | CommandFlags.Blocking | CommandFlags.MovableKeys,
            AclCategories.Stream, XReadGroup,
            Keys.RangeAfterKeyword("STREAMS", startFrom: 4, last: -1, KeyFlags.ReadOnly | KeyFlags.Access,
                limit: 2))
        {
            Effect = EffectForm.None,
            Since = GroupVersion.Streams, WaitsIf = StreamReadArguments.HasBlock,
            QuickIf = StreamReadArguments.IsSmallRead, KeyParser = StreamReadArguments.ParseKeys,
            WakesAt = StreamClaimWait.NextTime, Traits = CommandTraits.MayGrow, PopsIf = Command.Always,
        },
    ];

    private static void XRead(CommandContext context, CommandArgs args)
    {
        if (!StreamReadArguments.TryParse(context, args, isGroup: false, out StreamReadArguments read))
            return;

        // Validate all keys and ids before the reply begins, so that the second loop cannot fail.
        Span<StreamId> after = read.KeyCount <= 16 ? stackalloc StreamId[16] : new StreamId[read.KeyCount];
        for (int i = 0; i < read.KeyCount; i++)
        {
            if (!context.TryRead(args[read.FirstKey + i], out StreamValue? stream)
                || !TryResolveStartId(context, args[read.FirstId + i], stream, out after[i]))
            {
                return;
            }
        }

        RespWriter reply = context.Reply;
        int headerOffset = reply.BeginDeferred(); // writes nothing, so it needs no end if the client blocks
        int repliedKeys = 0;
        for (int i = 0; i < read.KeyCount; i++)
        {
            context.TryRead(args[read.FirstKey + i], out StreamValue? stream);
            if (stream is null || after[i] >= stream.LastId)
                continue;
            after[i].TryNext(out StreamId first);
            StreamCursor cursor = stream.Range(first, StreamId.Max);
            if (!cursor.MoveNext())
                continue;
            BeginKey(reply, args[read.FirstKey + i]);
            reply.EntriesFrom(ref cursor, read.MaxCount);
            repliedKeys++;
        }

        if (repliedKeys > 0)
            EndKeys(reply, headerOffset, repliedKeys);
        else
            BlockOrReplyNull(context, args, read, after);
    }

    /// <summary>Resolves the id after which XREAD starts. Returns false after replying with an error.</summary>
    private static bool TryResolveStartId(CommandContext context, ReadOnlySpan<byte> text, StreamValue? stream,
        out StreamId after)
    {
        after = stream?.LastId ?? StreamId.Min;
        switch (text)
        {
            case [(byte)'$']:
                return true;
            case [(byte)'+']:
                after = IdBeforeLastEntry(stream); // "+" asks for the last entry itself
                return true;
            case [(byte)'>']:
                context.Reply.Error(
                    "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option."u8);
                return false;
            default:
                return StreamArguments.TryId(context, text, out after);
        }
    }

    private static StreamId IdBeforeLastEntry(StreamValue? stream)
    {
        if (stream is null)
            return StreamId.Min;

        // The entry with the stream's LastId may have been deleted.
        StreamCursor newest = stream.ReverseRange(StreamId.Min, StreamId.Max);
        StreamId last = newest.MoveNext() ? newest.Id : stream.LastId;
        return last.TryPrevious(out StreamId previous) ? previous : StreamId.Min;
    }

    private static void XReadGroup(CommandContext context, CommandArgs args)
    {
        if (!StreamReadArguments.TryParse(context, args, isGroup: true, out StreamReadArguments read))
            return;

        if (!TryValidateGroupRead(context, args, read, out StreamValue? stream, out StreamGroup? group))
            return;

        // The consumer may have to be created in each stream.
        ReadOnlySpan<byte> consumerName = args[read.GroupIndex + 1];
        context.Budget.Charge((long)read.KeyCount * (CountedSize.Table + consumerName.Length));
        StreamReadArguments limited = LimitCountToBudget(context, read);

        int headerOffset = context.Reply.BeginDeferred(); // writes nothing, so it needs no end if the client blocks
        int repliedKeys = 0;
        for (int i = 0; i < read.KeyCount; i++)
        {
            ReadOnlySpan<byte> key = args[read.FirstKey + i];
            // A single key needs no second lookup, because the validation has returned its stream and group.
            if (read.KeyCount > 1)
            {
                context.TryWrite(key, out stream);
                group = stream!.FindGroup(args[read.GroupIndex]);
            }

            TryParseGroupReadId(context, args[read.FirstId + i], out StreamId after, out bool isHistory);
            StreamConsumer consumer = StreamDelivery.GetOrAddConsumer(context, key, group!, consumerName);
            if (isHistory)
            {
                StreamDelivery.ReplyHistory(context, key, stream!, group!, consumer, after, read.MaxCount);
                repliedKeys++; // a history is listed even if it is empty
            }
            else if (StreamDelivery.TryDeliver(context, key, stream!, group!, consumer, limited))
            {
                repliedKeys++;
            }
        }

        if (repliedKeys > 0)
            EndKeys(context.Reply, headerOffset, repliedKeys);
        else
            BlockOrReplyNull(context, args, read, after: []);
    }

    /// <summary>
    /// Checks all keys, groups and ids before the reply begins, and returns the last key's stream and group. Returns
    /// false after replying with an error.
    /// </summary>
    private static bool TryValidateGroupRead(CommandContext context, CommandArgs args, in StreamReadArguments read,
        out StreamValue? stream, out StreamGroup? group)
    {
        stream = null;
        group = null;
        for (int i = 0; i < read.KeyCount; i++)
        {
            ReadOnlySpan<byte> key = args[read.FirstKey + i];
            if (!context.TryWrite(key, out stream))
                return false;

            context.Keyspace.RecordLookup(key, isFound: stream is not null);
            group = stream?.FindGroup(args[read.GroupIndex]);
            if (group is null)
            {
                context.Reply.NoGroup(key, args[read.GroupIndex], " in XREADGROUP with GROUP option"u8);
                return false;
            }

            if (!TryParseGroupReadId(context, args[read.FirstId + i], out _, out _))
                return false;
        }

        return true;
    }

    /// <summary>Lowers COUNT so that the new pending entries fit in memory. NOACK adds no such entries.</summary>
    private static StreamReadArguments LimitCountToBudget(CommandContext context, in StreamReadArguments read)
    {
        long fitting = Math.Max(1, context.Budget.Available / CountedSize.PendingEntry / read.KeyCount);
        return read.IsNoAck ? read : read with { MaxCount = Math.Min(read.MaxCount, fitting) };
    }

    /// <summary>
    /// Parses XREADGROUP's id. ">" asks for new entries. An explicit id asks for the consumer's "history": its pending
    /// entries after that id. Returns false after replying with an error.
    /// </summary>
    private static bool TryParseGroupReadId(CommandContext context, ReadOnlySpan<byte> text, out StreamId after,
        out bool isHistory)
    {
        after = default;
        isHistory = text is not [(byte)'>'];
        if (!isHistory)
            return true;
        if (text is not ([(byte)'$'] or [(byte)'+']))
            return StreamArguments.TryId(context, text, out after);
        context.Reply.Error([
            .. "ERR The "u8, .. text,
            .. " ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by "u8,
            .. "specifying a proper ID, or use the > ID to get new messages. The "u8, .. text,
            .. " ID would just return an empty result set."u8]);
        return false;
    }

    /// <summary>Starts the reply for one key. The caller writes its entries.</summary>
    public static void BeginKey(RespWriter reply, ReadOnlySpan<byte> key)
    {
        if (reply.Version != 3)
            reply.ArrayHeader(2);
        reply.BulkString(key);
    }

    private static void EndKeys(RespWriter reply, int offset, int repliedKeys) =>
        reply.EndDeferred(offset, reply.Version == 3 ? '%' : '*', repliedKeys); // a map, or an array of pairs

    /// <summary>
    /// Blocks the client until entries arrive, or replies with null if the command must not block. A blocked command is
    /// stored so that it can run again. In the stored copy, each "$" is replaced by the corresponding id in
    /// <paramref name="after"/>.
    /// </summary>
    private static void BlockOrReplyNull(CommandContext context, CommandArgs args, in StreamReadArguments read,
        ReadOnlySpan<StreamId> after)
    {
        if (read.Blocks)
        {
            bool isBlocked = context.State.Waiting.TryWait(args, read.FirstKey, read.KeyCount, RedisType.Stream,
                read.Deadline, frame: read.BuildBlockingFrame(args, after));
            if (isBlocked)
                return;
        }

        context.Reply.NullArray();
    }
}
