using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The commands for pending entries: XPENDING lists them, and XCLAIM and XAUTOCLAIM transfer them to another consumer.
/// These two report each change to Step.Effects themselves, for Redis replicas, so their rows have EffectForm.None.
/// </summary>
internal static class StreamPendingCommands
{
    // XAUTOCLAIM examines at most COUNT times this many entries. That bounds its time when few are idle long enough.
    private const int AttemptsPerClaim = 10;

    // The Lua instructions that a calling script is charged for a step in the pending list, and a lookup in the stream.
    private const int PendingStepCost = 2;
    private const int EntryLookupCost = 50;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new("xpending", -3, CommandFlags.ReadOnly, AclCategories.Stream, XPending,
            Keys.At(1, KeyFlags.ReadOnly | KeyFlags.Access)) { Since = GroupVersion.Streams },
        new("xclaim", -6, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XClaim,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Update))
        { Effect = EffectForm.None, Since = GroupVersion.Streams, Traits = CommandTraits.MayGrow },
        new("xautoclaim", -6, CommandFlags.Write | CommandFlags.Fast, AclCategories.Stream, XAutoClaim,
            Keys.At(1, KeyFlags.ReadWrite | KeyFlags.Delete))
        { Effect = EffectForm.None, Since = GroupVersion.Streams, Traits = CommandTraits.MayGrow },
    ];

    private static void XPending(CommandContext context, CommandArgs args)
    {
        if (args.Count == 3)
            XPendingSummary(context, args);
        else if (args.Count is >= 6 and <= 9)
            XPendingRange(context, args);
        else
            context.Reply.Error(Errors.Syntax);
    }

    /// <summary>XPENDING key group.</summary>
    private static void XPendingSummary(CommandContext context, CommandArgs args)
    {
        if (FindGroupOrReplyError(context, args) is { } group)
            Summarize(context.Reply, group);
    }

    /// <summary>XPENDING key group [IDLE min-idle-time] start end count [consumer].</summary>
    private static void XPendingRange(CommandContext context, CommandArgs args)
    {
        long minIdle = 0;
        bool hasIdle = args.Is(3, "idle"u8);
        if (hasIdle && !context.TryInteger(args[4], out minIdle))
            return;

        int startAt = hasIdle ? 5 : 3;
        int consumerAt = startAt + 3;
        if (args.Count < consumerAt)
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }

        if (!context.TryInteger(args[startAt + 2], out long count)
            || !StreamArguments.TryStart(context, args[startAt], out StreamId from)
            || !StreamArguments.TryEnd(context, args[startAt + 1], out StreamId to)
            || FindGroupOrReplyError(context, args) is not { } group)
        {
            return;
        }

        if (args.Count == consumerAt)
            ReplyPending(context, group.Pending(from, to), minIdle, count);
        else if (group.FindConsumer(args[consumerAt]) is { } consumer)
            ReplyPending(context, group.PendingOf(consumer, from, to), minIdle, count);
        else
            context.Reply.EmptyArray();
    }

    private static StreamGroup? FindGroupOrReplyError(CommandContext context, CommandArgs args)
    {
        if (!context.TryRead(args[1], out StreamValue? stream))
            return null;

        StreamGroup? group = stream?.FindGroup(args[2]);
        if (group is null)
            context.Reply.NoGroup(args[1], args[2]);
        return group;
    }

    /// <summary>Writes XPENDING's summary: the count, the lowest and highest ids, and the count per consumer.</summary>
    private static void Summarize(RespWriter reply, StreamGroup group)
    {
        reply.ArrayHeader(4);
        reply.Integer(group.PendingCount);
        if (group.PendingCount == 0)
        {
            reply.Null();
            reply.Null();
            reply.NullArray();
            return;
        }

        reply.StreamId(group.FirstPendingId);
        reply.StreamId(group.LastPendingId);
        reply.ArrayHeader(group.Consumers.Count(consumer => consumer.PendingCount > 0));
        foreach (StreamConsumer consumer in group.Consumers)
        {
            if (consumer.PendingCount == 0)
                continue;
            reply.ArrayHeader(2);
            reply.BulkString(consumer.Name);
            reply.BulkInteger(consumer.PendingCount);
        }
    }

    private static void ReplyPending(CommandContext context, StreamGroup.PendingCursor at, long idle, long maxCount)
    {
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        while (count < maxCount && at.MoveNext())
        {
            context.Request.Work += PendingStepCost;
            PendingEntry entry = at.Current;
            if (!entry.IsIdle(context.Step.LeaderClockNow, idle))
                continue;
            context.Reply.ArrayHeader(4);
            context.Reply.StreamId(entry.Id);
            context.Reply.BulkString(entry.ConsumerName);
            bool isReleased = entry.Consumer is null; // by XNACK
            long idleTime = isReleased ? -1 : Math.Max(context.Step.LeaderClockNow - entry.DeliveryTime, 0);
            context.Reply.Integer(idleTime);
            context.Reply.Integer(entry.DeliveryCount);
            count++;
        }

        context.Reply.EndDeferred(headerOffset, '*', count);
    }

    private static void XClaim(CommandContext context, CommandArgs args)
    {
        if (!StreamGroupCommands.TryFindGroup(context, args, out StreamValue? stream, out StreamGroup? group))
            return;
        if (group is null)
        {
            context.Reply.NoGroup(args[1], args[2]);
            return;
        }

        if (!StreamClaim.TryParse(context, args, out StreamClaim claim, out int idsEnd))
            return;
        if (claim.LastId > group.LastDeliveredId)
        {
            group.LastDeliveredId = claim.LastId;
            context.Step.Effects?.OnGroupAdvanced(args[1], group);
        }

        StreamConsumer consumer = StreamDelivery.GetOrAddConsumer(context, args[1], group, args[3]);
        int headerOffset = context.Reply.BeginDeferred();
        int count = 0;
        const int firstId = 5; // XCLAIM key group consumer min-idle-time id ...
        for (int i = firstId; i < idsEnd; i++)
        {
            StreamId.TryParse(args[i], 0, out StreamId id); // StreamClaim.TryParse has validated it
            StreamCursor entry = stream!.Range(id, id);
            if (!entry.MoveNext())
            {
                DropDeletedEntry(context, args[1], group, id);
                continue;
            }

            if (!claim.TryClaim(context, group, consumer, id))
                continue;
            context.Step.Effects?.OnDelivered(args[1], group, id);
            claim.Reply(context.Reply, ref entry);
            count++;
        }

        context.Reply.EndDeferred(headerOffset, '*', count);

        // A delivery time in the past makes an entry idle sooner, which may wake clients blocked in XREADGROUP CLAIM.
        if (count > 0 && claim.IsBackdated(context.Now))
            context.Databases.Blocked.OnEntryClaimable(context.Keyspace.Number, args[1]);
    }

    private static void XAutoClaim(CommandContext context, CommandArgs args)
    {
        context.Keyspace.Find(args[1]); // like Redis, look up the key first, which may publish keymiss
        if (!StreamClaim.TryParseAutoClaim(context, args, out StreamClaim claim, out StreamId start, out long maxCount)
            || !context.TryWrite(args[1], out StreamValue? stream))
        {
            return;
        }

        if (stream?.FindGroup(args[2]) is not { } group)
        {
            context.Reply.NoGroup(args[1], args[2]);
            return;
        }

        StreamConsumer consumer = StreamDelivery.GetOrAddConsumer(context, args[1], group, args[3]);
        List<StreamId> claimed = [];
        List<StreamId> deleted = [];
        StreamGroup.PendingCursor cursor = group.Pending(start, StreamId.Max);
        for (long attempts = maxCount * AttemptsPerClaim; attempts > 0; attempts--)
        {
            if (claimed.Count + deleted.Count >= maxCount || !cursor.MoveNext())
                break;
            context.Request.Work += EntryLookupCost;
            StreamId id = cursor.Current.Id;
            if (!stream!.Contains(id))
            {
                DropDeletedEntry(context, args[1], group, id);
                deleted.Add(id);
                cursor = group.Pending(id, StreamId.Max); // the pending list has changed, so seek again
            }
            else if (claim.TryClaim(context, group, consumer, id))
            {
                claimed.Add(id);
                context.Step.Effects?.OnDelivered(args[1], group, id);
            }
        }

        StreamId nextStart = cursor.MoveNext() ? cursor.Current.Id : StreamId.Min; // 0-0 ends the scan
        ReplyAutoClaim(context, stream, claim, nextStart, claimed, deleted);
    }

    private static void ReplyAutoClaim(CommandContext context, StreamValue stream, in StreamClaim claim,
        StreamId nextStart, List<StreamId> claimed, List<StreamId> deleted)
    {
        context.Reply.ArrayHeader(3);
        context.Reply.StreamId(nextStart);
        context.Reply.ArrayHeader(claimed.Count);
        foreach (StreamId id in claimed)
        {
            StreamCursor entry = stream.Range(id, id);
            entry.MoveNext();
            claim.Reply(context.Reply, ref entry);
        }

        context.Reply.ArrayHeader(deleted.Count);
        foreach (StreamId id in deleted)
            context.Reply.StreamId(id);
    }

    /// <summary>Removes an id from the pending list, because the stream no longer has its entry.</summary>
    private static void DropDeletedEntry(CommandContext context, ReadOnlySpan<byte> key, StreamGroup group, StreamId id)
    {
        group.Acknowledge(id);
        context.Step.Effects?.OnPendingEntryDropped(key, group, id);
    }
}
