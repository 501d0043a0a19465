using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Removes elements from lists: the common part of LPOP, LMOVE, LMPOP and the blocking commands.</summary>
internal static class ListPops
{
    /// <summary>
    /// The arguments of LMPOP and BLMPOP: the range of keys, the end to pop from, and the maximum count.
    /// </summary>
    internal readonly record struct MultiPopArguments(int FirstKey, int KeyCount, ListEnd End, long Count);

    /// <summary>
    /// Parses "numkeys key … LEFT|RIGHT [COUNT n]" from argument <paramref name="at"/> on; false after an error reply.
    /// </summary>
    public static bool TryParseMultiple(CommandContext context, CommandArgs args, int at, out MultiPopArguments pop)
    {
        pop = default;
        if (!context.TryInteger(args[at], 1, long.MaxValue, out long keys, "ERR numkeys should be greater than 0"u8))
            return false;
        if (keys >= args.Count - at - 1)
        {
            context.Reply.Error(Errors.Syntax);
            return false;
        }
        int endIndex = at + (int)keys + 1;
        if (!ListCommands.TryParseEnd(context, args[endIndex], out ListEnd end))
            return false;
        if (!TryParseCount(context, args, endIndex + 1, out long count))
            return false;
        pop = new MultiPopArguments(at + 1, (int)keys, end, count);
        return true;
    }

    /// <summary>
    /// Parses "[COUNT n]" from argument <paramref name="at"/> to the end; false after an error reply.
    /// </summary>
    public static bool TryParseCount(CommandContext context, CommandArgs args, int at, out long count)
    {
        count = 1;
        if (args.Count == at)
            return true;
        bool isCount = args.Is(at, "count"u8) && at + 1 < args.Count;
        if (isCount && !context.TryInteger(args[at + 1], 1, long.MaxValue, out count,
            "ERR count should be greater than 0"u8))
        {
            return false;
        }

        if (isCount && args.Count == at + 2)
            return true;
        context.Reply.Error(Errors.Syntax);
        return false;
    }

    /// <summary>
    /// LMPOP: pops from the first existing list and replies with its key and the elements. Returns false without
    /// replying if none of the lists exists. Returns true after any reply, including a WRONGTYPE error.
    /// </summary>
    public static bool TryPopFirst(CommandContext context, CommandArgs args, MultiPopArguments pop)
    {
        for (int index = pop.FirstKey; index < pop.FirstKey + pop.KeyCount; index++)
        {
            if (TryPopWithKey(context, args[index], pop.End, pop.Count))
                return true;
        }
        return false;
    }

    /// <summary>As <see cref="TryPopFirst"/> with one key.</summary>
    public static bool TryPopWithKey(CommandContext context, ReadOnlySpan<byte> key, ListEnd end, long count)
    {
        if (!context.TryWrite(key, out QuickList? list))
            return true;
        if (list == null)
            return false;
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(key);
        PopRange(context, key, list, end, count);
        return true;
    }

    /// <summary>
    /// BLPOP: pops one element and replies with the key and the element. Returns false without replying if the list
    /// does not exist, and true after an error reply.
    /// </summary>
    public static bool TryPopPair(CommandContext context, ReadOnlySpan<byte> key, ListEnd end)
    {
        if (!context.TryWrite(key, out QuickList? list))
            return true;
        if (list == null)
            return false;
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(key);
        PopOne(context, key, list, end);
        return true;
    }

    /// <summary>
    /// LMOVE: moves one element and replies with it; returns false without replying if the source list does not exist,
    /// and true after an error reply.
    /// </summary>
    public static bool TryMove(CommandContext context, ReadOnlySpan<byte> source, ReadOnlySpan<byte> destination,
        ListEnd from, ListEnd to)
    {
        if (!context.TryWrite(source, out QuickList? list))
            return true;
        if (list == null)
            return false;
        if (!context.TryWrite(destination, out QuickList? target))
            return true;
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
        context.Reply.BulkString(element);
        OnElementsRemoved(context, source, list, from == ListEnd.Head ? "lpop"u8 : "rpop"u8);
        return true;
    }

    /// <summary>Pops and replies with one element of a list that is not empty.</summary>
    public static void PopOne(CommandContext context, ReadOnlySpan<byte> key, QuickList list, ListEnd end)
    {
        // If a blocked command is being served, record the element, so that it can be put back if the client has left.
        context.State.Waiting.Reserving?.Taken.Add(TakenElements.OfList(context.Keyspace, key, list, end, count: 1));
        QuickListCursor cursor = list.At(end);
        context.Reply.BulkString(cursor.Element);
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
