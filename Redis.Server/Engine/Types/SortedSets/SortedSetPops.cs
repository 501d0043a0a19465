using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>Pops members: the common part of ZPOPMIN, ZPOPMAX, ZMPOP and the blocking commands.</summary>
internal static class SortedSetPops
{
    public static void ZPopMin(CommandContext context, CommandArgs args) => Pop(context, args, isMax: false);

    public static void ZPopMax(CommandContext context, CommandArgs args) => Pop(context, args, isMax: true);

    public static void ZMPop(CommandContext context, CommandArgs args)
    {
        if (MultiPop.TryParse(context, args, 1, "min"u8, "max"u8, out MultiPop pop))
            pop.Pop(context, args, PopWithKey);
    }

    /// <summary>ZMPOP with one key.</summary>
    public static PopResult PopWithKey(CommandContext context, ReadOnlySpan<byte> key, MultiPop pop)
    {
        if (!context.TryWrite(key, out SortedSetValue? set))
            return PopResult.Replied;
        if (set == null)
            return PopResult.KeyAbsent;
        int popped = (int)Math.Min(pop.Count, set.Count);
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(key);
        context.Reply.ArrayHeader(popped);
        PopEntries(context, key, set, pop.IsFromBack, popped, isNested: true);
        return PopResult.Replied;
    }

    /// <summary>BZPOPMIN: pops one member and replies with the key, member and score.</summary>
    public static PopResult PopOneWithKey(CommandContext context, ReadOnlySpan<byte> key, bool isMax)
    {
        if (!context.TryWrite(key, out SortedSetValue? set))
            return PopResult.Replied;
        if (set == null)
            return PopResult.KeyAbsent;
        context.Reply.ArrayHeader(3);
        context.Reply.BulkString(key);
        PopEntries(context, key, set, isMax, 1, isNested: false);
        return PopResult.Replied;
    }

    private static void Pop(CommandContext context, CommandArgs args, bool isMax)
    {
        if (args.Count > 3)
        {
            context.Reply.Error(Errors.Syntax);
            return;
        }
        long count = 1;
        bool hasCount = args.Count == 3;
        if (hasCount && !context.TryInteger(args[2], 0, long.MaxValue, out count, Errors.NotPositive))
            return;
        if (!context.TryWrite(args[1], out SortedSetValue? set))
            return;
        if (set == null || count == 0)
        {
            context.Reply.EmptyArray();
            return;
        }
        int popped = (int)Math.Min(count, set.Count);
        bool isNested = hasCount && context.Reply.Version == 3;
        context.Reply.ArrayHeader(isNested ? popped : popped * 2);
        PopEntries(context, args[1], set, isMax, popped, isNested);
    }

    /// <summary>
    /// Removes members and writes them with their scores to the reply. With <paramref name="isNested"/>, each member
    /// and its score form an array of their own.
    /// </summary>
    private static void PopEntries(CommandContext context, ReadOnlySpan<byte> key, SortedSetValue set, bool isMax,
        int count, bool isNested)
    {
        RankRange range = new(isMax ? set.Count - count : 0, count);

        // If a blocked command is being served, record the members, so that they can be put back if the client has
        // left.
        context.State.Waiting.Reserving?.Taken.Add(
            TakenElements.OfSortedSet(context.Keyspace, key, set.Seek(range.First), count));
        SortedSetCursor cursor = set.Seek(isMax ? range.Last : range.First);
        for (int left = count; left > 0; left--)
        {
            if (isNested)
                context.Reply.ArrayHeader(2);
            context.Reply.BulkString(cursor.Member);
            context.Reply.Double(cursor.Score);
            if (isMax)
                cursor.MovePrevious();
            else
                cursor.MoveNext();
        }
        if (context.IsReplyLost)
            return;
        set.RemoveRange(range);
        SortedSetCommands.OnMembersRemoved(context, key, set, isMax ? "zpopmax"u8 : "zpopmin"u8);
    }
}
