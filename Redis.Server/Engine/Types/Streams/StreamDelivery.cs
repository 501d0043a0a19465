using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Delivers the entries of one stream to a consumer of a group (XREADGROUP).</summary>
internal static class StreamDelivery
{
    /// <summary>
    /// Replies with the key and its entries: first the idle pending entries that the CLAIM option takes over, then the
    /// entries that the group has not received yet. Returns false without replying if there are no such entries.
    /// </summary>
    public static bool TryDeliver(
        CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group, StreamConsumer consumer,
        in StreamReadArguments read)
    {
        List<StreamId> claimed = read.Claims ? FindClaimable(context, stream, group, read.MinIdle, read.MaxCount) : [];
        StreamCursor cursor = stream.UndeliveredTo(group);
        bool hasNew = claimed.Count < read.MaxCount && cursor.MoveNext();
        if (!hasNew && claimed.Count == 0)
            return false;
        StreamReadCommands.BeginKey(context.Reply, key);

        int headerOffset = context.Reply.BeginDeferred();
        int count = claimed.Count;
        foreach (StreamId id in claimed)
            Claim(context, key, stream, group, consumer, id);
        if (hasNew)
            count += DeliverNew(context, key, stream, group, consumer, read, ref cursor, read.MaxCount - count);

        bool hasGainedPending = claimed.Count > 0 || !read.IsNoAck;
        if (hasGainedPending)
            consumer.ActiveTime = context.Now;
        if (hasNew)
            context.Step.Effects?.OnGroupAdvanced(key, group);
        context.Reply.EndDeferred(headerOffset, '*', count);
        return true;
    }

    /// <summary>Delivers the cursor's current entry and those after it, and returns their number.</summary>
    private static int DeliverNew(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group,
        StreamConsumer consumer, in StreamReadArguments read, ref StreamCursor cursor, long maxCount)
    {
        // NOACK leaves no pending entries. So if a blocked command is being served, record what it reads, which can
        // then be undone if the client has left.
        if (read.IsNoAck && context.State.Waiting.Reserving is { } reservation)
        {
            reservation.Taken.Add(
                TakenElements.OfGroup(context.Keyspace, key, stream, group, consumer, maxCount));
        }

        int count = 0;
        do
        {
            group.RecordRead(stream, cursor.Id);
            if (!read.IsNoAck)
            {
                group.SetPending(cursor.Id, consumer, context.Now, deliveryCount: 1);
                context.Step.Effects?.OnDelivered(key, group, cursor.Id);
            }

            if (read.Claims)
                ReplyWithClaimInfo(context.Reply, ref cursor, idle: 0, deliveries: 0);
            else
                context.Reply.Entry(ref cursor);

            // The bookmark lets the group's next read continue here without a search.
            group.LastDeliveredBookmark = stream.Bookmark(ref cursor);
            count++;
        }
        while (count < maxCount && cursor.MoveNext());

        return count;
    }

    /// <summary>
    /// Returns at most <paramref name="maxCount"/> pending entries that have been idle long enough to be claimed.
    /// Entries that a consumer has released come first, followed by those that have been idle longest. Deleted entries
    /// are skipped.
    /// </summary>
    public static List<StreamId> FindClaimable(
        CommandContext context, StreamValue stream, StreamGroup group, long minIdle, long maxCount)
    {
        List<StreamId> found = [];
        foreach (StreamId id in group.InClaimOrder)
        {
            if (found.Count >= maxCount || !group.TryFindPending(id, out PendingEntry pending)
                || !pending.IsIdle(context.Now, minIdle))
            {
                break;
            }

            if (stream.Contains(id))
                found.Add(id);
        }

        return found;
    }

    private static void Claim(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group,
        StreamConsumer consumer, StreamId id)
    {
        group.TryFindPending(id, out PendingEntry before);
        group.SetPending(id, consumer, context.Now, before.NextCount(context.Version));
        context.Step.Effects?.OnDelivered(key, group, id);
        StreamCursor entry = stream.Range(id, id);
        entry.MoveNext();
        long idle = Math.Max(0, context.Now - before.DeliveryTime);
        ReplyWithClaimInfo(context.Reply, ref entry, idle, before.DeliveryCount);
    }

    /// <summary>Writes an entry with its idle time and its previous delivery count.</summary>
    private static void ReplyWithClaimInfo(RespWriter reply, ref StreamCursor at, long idle, long deliveries)
    {
        if (reply.IsMuted)
            return;
        reply.ArrayHeader(4);
        reply.EntryParts(ref at);
        reply.Integer(idle);
        reply.Integer(deliveries);
    }

    /// <summary>Finds or creates a consumer and updates its seen time.</summary>
    public static StreamConsumer GetOrAddConsumer(CommandContext context, ReadOnlySpan<byte> key, StreamGroup group,
        ReadOnlySpan<byte> name)
    {
        StreamConsumer? consumer = group.FindConsumer(name);
        if (consumer is null)
        {
            consumer = group.AddConsumer(name, context.Now)!;
            context.Step.Effects?.OnConsumerCreated(key, group, name);
            context.Keyspace.Notify(EventClass.Stream, "xgroup-createconsumer"u8, key);
        }

        consumer.SeenTime = context.Now;
        return consumer;
    }

    /// <summary>
    /// Replies with the key and the consumer's pending entries after an id. Each entry counts as delivered once more.
    /// For a deleted entry only the id is returned.
    /// </summary>
    public static void ReplyHistory(
        CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group, StreamConsumer consumer,
        StreamId after, long maxCount)
    {
        RespWriter reply = context.Reply;
        StreamReadCommands.BeginKey(reply, key);
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        if (after.TryNext(out StreamId first))
        {
            StreamGroup.PendingCursor cursor = group.PendingOf(consumer, first, StreamId.Max);
            for (; count < maxCount && cursor.MoveNext(); count++)
                Redeliver(context, key, stream, group, consumer, cursor.Current);
        }

        reply.EndDeferred(headerOffset, '*', count);
    }

    private static void Redeliver(CommandContext context, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group,
        StreamConsumer consumer, PendingEntry pending)
    {
        StreamCursor entry = stream.Range(pending.Id, pending.Id);
        bool isDeleted = !entry.MoveNext();
        if (isDeleted)
        {
            context.Reply.ArrayHeader(2);
            context.Reply.StreamId(pending.Id);
            context.Reply.NullArray();
            return;
        }

        group.SetPending(pending.Id, consumer, context.Now, pending.NextCount(context.Version));
        context.Step.Effects?.OnDelivered(key, group, pending.Id);
        context.Reply.Entry(ref entry);
    }
}
