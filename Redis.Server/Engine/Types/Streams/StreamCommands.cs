using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The stream commands that do not involve consumer groups: https://redis.io/docs/latest/commands/?group=stream
/// </summary>
internal static class StreamCommands
{
    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xadd", -5, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Stream,
            StreamAdd.XAdd,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.StreamEntry, Since = GroupVersion.Streams },
        new("xlen", 2, CommandFlags.ReadOnly | CommandFlags.Fast, AclCategories.Stream, XLen,
            Keys.At(1, KeyFlags.ReadOnly)) { Since = GroupVersion.Streams },
        new("xrange", -4, CommandFlags.ReadOnly, AclCategories.Stream, XRange,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
        new("xrevrange", -4, CommandFlags.ReadOnly, AclCategories.Stream, XRevRange,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
        new("xdel", -3, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XDel,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete)) { Since = GroupVersion.Streams },
        new("xtrim", -4, CommandFlags.Write, AclCategories.Stream, XTrim,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete))
        { Effect = EffectForm.StreamLength, Since = GroupVersion.Streams },
        new("xsetid", -3, CommandFlags.Write | CommandFlags.DenyOom | CommandFlags.Fast, AclCategories.Stream, XSetId,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.StreamLastId, Since = GroupVersion.Streams },
    ];

    private static void XLen(CommandContext context, CommandArgs args)
    {
        if (context.TryRead(args[1], out StreamValue? stream))
            context.Reply.Integer(stream?.Count ?? 0);
    }

    private static void XRange(CommandContext context, CommandArgs args) => Range(context, args, isReverse: false);

    private static void XRevRange(CommandContext context, CommandArgs args) => Range(context, args, isReverse: true);

    private static void Range(CommandContext context, CommandArgs args, bool isReverse)
    {
        // XREVRANGE gives the upper id first.
        int start = isReverse ? 3 : 2;
        int end = isReverse ? 2 : 3;
        if (!StreamArguments.TryStart(context, args[start], out StreamId from)
            || !StreamArguments.TryEnd(context, args[end], out StreamId to))
        {
            return;
        }

        long maxCount = long.MaxValue;
        for (int i = 4; i < args.Count; i += 2)
        {
            if (!args.Is(i, "count"u8) || i + 1 == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return;
            }

            if (!context.TryInteger(args[i + 1], out maxCount))
                return;
        }

        if (!context.TryRead(args[1], out StreamValue? stream))
            return;
        if (stream is null)
            context.Reply.EmptyArray();
        else if (maxCount <= 0)
            context.Reply.NullArray();
        else
            context.Reply.Entries(isReverse ? stream.ReverseRange(from, to) : stream.Range(from, to), maxCount);
    }

    private static void XDel(CommandContext context, CommandArgs args)
    {
        const int first = 2;
        int count = args.Count - first;
        Span<StreamId> ids = count <= 16 ? stackalloc StreamId[16] : new StreamId[count];
        if (!context.TryWrite(args[1], out StreamValue? stream))
            return;

        if (stream is null)
        {
            context.Reply.Integer(0); // even for invalid ids
            return;
        }

        if (!StreamArguments.TryIds(context, args, first, ids[..count]))
            return;

        int deleted = 0;
        for (int i = 0; i < count; i++)
        {
            if (stream.Delete(ids[i]))
                deleted++;
        }

        if (deleted > 0)
            context.Keyspace.SignalModified(args[1], EventClass.Stream, "xdel"u8);
        context.Reply.Integer(deleted);
    }

    private static void XTrim(CommandContext context, CommandArgs args)
    {
        StreamTrimArguments options = default;
        for (int i = 2; i < args.Count;)
        {
            OptionResult result = options.ReadOption(context, args, ref i);
            if (result == OptionResult.Parsed)
                continue;
            if (result == OptionResult.Unrecognized)
                context.Reply.Error(Errors.Syntax);
            return;
        }

        if (!options.TryFinish(context, out StreamTrim rule, isRequired: true)
            || !context.TryWrite(args[1], out StreamValue? stream))
        {
            return;
        }

        long trimmed = stream is null ? 0 : StreamDeletion.Trim(context, args[1], stream, rule);
        if (trimmed > 0)
            context.Keyspace.SignalModified(args[1], EventClass.Stream, "xtrim"u8);
        context.Reply.Integer(trimmed);
    }

    private static void XSetId(CommandContext context, CommandArgs args)
    {
        if (!StreamArguments.TryId(context, args[2], out StreamId last)
            || !TryParseSetIdOptions(context, args, last, out long added, out StreamId maxDeleted)
            || !context.TryWrite(args[1], out StreamValue? stream))
        {
            return;
        }

        if (stream is null)
        {
            context.Reply.Error(Errors.NoSuchKey);
        }
        else if (last < stream.MaxDeletedId)
        {
            context.Reply.Error("ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"u8);
        }
        else if (stream.Count > 0 && last < LastEntryOf(stream))
        {
            context.Reply.Error("ERR The ID specified in XSETID is smaller than the target stream top item"u8);
        }
        else if (added >= 0 && added < stream.Count)
        {
            context.Reply.Error("ERR The entries_added specified in XSETID is smaller than the target stream length"u8);
        }
        else
        {
            bool isLower = last < stream.LastId;
            stream.LastId = last;
            if (isLower)
                stream.Repair(context.Version);
            if (added >= 0)
                stream.EntriesAdded = added;
            if (maxDeleted != StreamId.Min)
                stream.MaxDeletedId = maxDeleted;
            context.Keyspace.Notify(EventClass.Stream, "xsetid"u8, args[1]);
            context.Reply.Ok();
        }
    }

    /// <summary>
    /// Parses ENTRIESADDED (-1 if omitted) and MAXDELETEDID (0-0 if omitted). Returns false after replying with an
    /// error.
    /// </summary>
    private static bool TryParseSetIdOptions(CommandContext context, CommandArgs args, StreamId last, out long added,
        out StreamId maxDeleted)
    {
        added = -1;
        maxDeleted = StreamId.Min;
        for (int i = 3; i < args.Count; i += 2)
        {
            bool hasValue = i + 1 < args.Count;
            if (hasValue && args.Is(i, "entriesadded"u8))
            {
                if (!context.TryInteger(args[i + 1], out added))
                    return false;
                if (added < 0)
                    return Fail(context, "ERR entries_added must be positive"u8);
            }
            else if (hasValue && args.Is(i, "maxdeletedid"u8))
            {
                if (!StreamArguments.TryId(context, args[i + 1], out maxDeleted))
                    return false;
                if (last < maxDeleted)
                {
                    return Fail(context,
                        "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"u8);
                }
            }
            else
            {
                return Fail(context, Errors.Syntax);
            }
        }

        return true;
    }

    private static bool Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return false;
    }

    private static StreamId LastEntryOf(StreamValue stream)
    {
        StreamCursor last = stream.ReverseRange(StreamId.Min, StreamId.Max);
        last.MoveNext();
        return last.Id;
    }
}
