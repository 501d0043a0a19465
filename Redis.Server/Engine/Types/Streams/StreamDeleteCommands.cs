using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>XDELEX and XACKDEL of Redis 8.2, which reply with one status per id.</summary>
internal static class StreamDeleteCommands
{
    // The statuses in the reply. StillNeeded: with the ACKED option, a group has yet to acknowledge the entry.
    private const int NotFound = -1, Deleted = 1, StillNeeded = 2;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xdelex", -5, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XDelEx,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete))
        { Effect = EffectForm.StreamRemovals, Since = GroupVersion.Redis88 },
        new("xackdel", -6, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XAckDel,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update | KeyFlags.Delete))
        { Effect = EffectForm.StreamRemovals, Since = GroupVersion.Redis88 },
    ];

    private static void XDelEx(CommandContext context, CommandArgs args)
    {
        if (context.TryWrite(args[1], out StreamValue? stream)
            && TryParse(context, args, 2, out int first, out int count, out StreamReferences references))
        {
            if (stream is null)
                ReplyAllNotFound(context.Reply, count);
            else
                Delete(context, args, stream, group: null, first, count, references);
        }
    }

    private static void XAckDel(CommandContext context, CommandArgs args)
    {
        if (StreamGroupCommands.TryFindGroup(context, args, out StreamValue? stream, out StreamGroup? group)
            && TryParse(context, args, 3, out int first, out int count, out StreamReferences references))
        {
            if (stream is null || group is null)
                ReplyAllNotFound(context.Reply, count);
            else
                Delete(context, args, stream, group, first, count, references);
        }
    }

    private static void ReplyAllNotFound(RespWriter reply, int count)
    {
        reply.ArrayHeader(count);
        for (int i = 0; i < count; i++)
            reply.Integer(NotFound);
    }

    /// <summary>
    /// Deletes the entries and replies with a status for each. For XACKDEL, <paramref name="group"/> acknowledges them
    /// first.
    /// </summary>
    private static void Delete(CommandContext context, CommandArgs args, StreamValue stream, StreamGroup? group,
        int first, int count, StreamReferences references)
    {
        Span<StreamId> ids = count <= 16 ? stackalloc StreamId[16] : new StreamId[count];
        if (!StreamArguments.TryIds(context, args, first, ids[..count]))
            return;

        int deleted = 0;
        context.Reply.ArrayHeader(count);
        for (int i = 0; i < count; i++)
        {
            // XACKDEL acknowledges the entry first, and deletes it only if it was pending in the group.
            if (group is not null && !Acknowledge(context, args[1], group, ids[i]))
            {
                context.Reply.Integer(NotFound);
                continue;
            }

            // For XACKDEL, an entry that was pending counts as deleted even if it no longer exists.
            bool canDelete = StreamDeletion.TryDelete(context, args[1], stream, ids[i], references, out bool isDeleted);
            if (!canDelete)
                context.Reply.Integer(StillNeeded);
            else if (isDeleted || group is not null)
                context.Reply.Integer(Deleted);
            else
                context.Reply.Integer(NotFound);
            if (isDeleted)
                deleted++;
        }

        if (deleted > 0)
            context.Keyspace.SignalModified(args[1], EventClass.Stream, "xdel"u8);
    }

    private static bool Acknowledge(CommandContext context, ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        if (!group.Acknowledge(id))
            return false;
        context.Step.Effects?.OnPendingEntryDropped(key, group, id);
        return true;
    }

    /// <summary>
    /// Parses "[KEEPREF|DELREF|ACKED] IDS numids id ...". Returns false after replying with an error.
    /// </summary>
    private static bool TryParse(CommandContext context, CommandArgs args, int from, out int first, out int count,
        out StreamReferences references)
    {
        first = 0;
        count = 0;
        references = StreamReferences.Keep;
        bool hasReferences = false;
        for (int i = from; i < args.Count; i++)
        {
            if (!hasReferences && StreamDeletion.TryParse(args, i, out references))
            {
                hasReferences = true;
                continue;
            }

            if (!args.Is(i, "ids"u8) || i + 1 == args.Count)
            {
                context.Reply.Error(Errors.Syntax);
                return false;
            }

            if (!context.TryInteger(args[i + 1], 1, long.MaxValue, out long ids,
                "ERR Number of IDs must be a positive integer"u8))
            {
                return false;
            }

            if (ids > args.Count - i - 2)
            {
                context.Reply.Error("ERR The `numids` parameter must match the number of arguments"u8);
                return false;
            }

            first = i + 2;
            count = (int)ids;
            i += 1 + count;
        }

        if (count == 0)
            context.Reply.Error(Errors.Syntax);
        return count > 0;
    }
}
