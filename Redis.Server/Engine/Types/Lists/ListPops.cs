using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>The outcome of a pop from a list or sorted set.</summary>
internal enum PopResult
{
    /// <summary>There is nothing to pop, and no reply yet. The caller blocks, or replies with null.</summary>
    KeyAbsent,

    /// <summary>The reply is written: the popped elements, or a WRONGTYPE error.</summary>
    Replied,
}

/// <summary>Removes elements from lists: the common part of LPOP, LMOVE, LMPOP and the blocking commands.</summary>
internal static class ListPops
{
    /// <summary>LMPOP with one key.</summary>
    public static PopResult PopWithKey(CommandContext context, ReadOnlySpan<byte> key, MultiPop pop)
    {
        if (!context.TryWrite(key, out QuickList? list))
            return PopResult.Replied;
        if (list == null)
            return PopResult.KeyAbsent;
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(key);
        PopRange(context, key, list, pop.IsFromBack ? ListEnd.Tail : ListEnd.Head, pop.Count);
        return PopResult.Replied;
    }

    /// <summary>BLPOP: pops one element and replies with the key and the element.</summary>
    public static PopResult PopOneWithKey(CommandContext context, ReadOnlySpan<byte> key, ListEnd end)
    {
        if (!context.TryWrite(key, out QuickList? list))
            return PopResult.Replied;
        if (list == null)
            return PopResult.KeyAbsent;
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(key);
        PopOne(context, key, list, end);
        return PopResult.Replied;
    }

    /// <summary>LMOVE: moves one element and replies with it.</summary>
    public static PopResult Move(CommandContext context, ReadOnlySpan<byte> source, ReadOnlySpan<byte> destination,
        ListEnd from, ListEnd to)
    {
        if (!context.TryWrite(source, out QuickList? list))
            return PopResult.Replied;
        if (list == null)
            return PopResult.KeyAbsent;
        if (!context.TryWrite(destination, out QuickList? target))
            return PopResult.Replied;
        context.Reply.BulkString(list.At(from).Element);
        if (context.IsReplyLost)
            return PopResult.Replied;
        byte[] element = list.At(from).Element.ToArray();

        // The move may need memory, because a snapshot in progress keeps the element in its old place too.
        context.Budget.Announce(element.Length);
        list.Remove(list.At(from));
        if (target == null)
        {
            target = new QuickList(context.Options.ListMaxListpackSize);
            context.Keyspace.Set(destination, new RedisValue(target));
        }
        target.Push(to, element, context.Options);
        context.Keyspace.SignalModified(destination, EventClass.List, to == ListEnd.Head ? "lpush"u8 : "rpush"u8);
        OnElementsRemoved(context, source, list, from == ListEnd.Head ? "lpop"u8 : "rpop"u8);
        return PopResult.Replied;
    }

    /// <summary>Pops and replies with one element of a list that is not empty.</summary>
    public static void PopOne(CommandContext context, ReadOnlySpan<byte> key, QuickList list, ListEnd end)
    {
        // If a blocked command is being served, record the element, so that it can be put back if the client has left.
        context.State.Waiting.Reserving?.Taken.Add(TakenElements.OfList(context.Keyspace, key, list, end, count: 1));
        QuickListCursor cursor = list.At(end);
        context.Reply.BulkString(cursor.Element);
        if (context.IsReplyLost)
            return;
        list.Remove(cursor);
        OnElementsRemoved(context, key, list, end == ListEnd.Head ? "lpop"u8 : "rpop"u8);
    }

    /// <summary>Pops and replies with an array of at most <paramref name="maxCount"/> elements.</summary>
    public static void PopRange(CommandContext context, ReadOnlySpan<byte> key, QuickList list, ListEnd end,
        long maxCount)
    {
        int count = (int)Math.Min(maxCount, list.Count);
        context.State.Waiting.Reserving?.Taken.Add(TakenElements.OfList(context.Keyspace, key, list, end, count));
        ListReplies.Range(context.Reply, list.At(end), count, end);
        if (context.IsReplyLost)
            return;
        list.RemoveRange(end == ListEnd.Head ? 0 : list.Count - count, count);
        OnElementsRemoved(context, key, list, end == ListEnd.Head ? "lpop"u8 : "rpop"u8);
    }

    /// <summary>Publishes the events for removed elements, and deletes the key if the list is empty.</summary>
    public static void OnElementsRemoved(CommandContext context, ReadOnlySpan<byte> key, QuickList list,
        ReadOnlySpan<byte> eventName)
    {
        context.Keyspace.Notify(EventClass.List, eventName, key);
        if (list.Count == 0)
        {
            context.Keyspace.Remove(key);
            context.Keyspace.Notify(EventClass.Generic, "del"u8, key);
        }
        context.Keyspace.SignalModified(key);
    }
}
