namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// CLUSTER SLOT-STATS of Redis 8.2. It reports key counts only, as Redis does when the other per-slot statistics are
/// disabled.
/// </summary>
internal static class SlotStatistics
{
    // The index of the first argument after "CLUSTER SLOT-STATS".
    private const int FirstArgument = 2;

    public static void Reply(IEnumerable<SlotRange> ownRanges, SlotIndex keys, CommandArgs args, RespWriter reply)
    {
        if (args.Is(FirstArgument, "slotsrange"u8) && args.Count == 5)
            ReplyRange(ownRanges, keys, args, reply);
        else if (args.Is(FirstArgument, "orderby"u8))
            ReplyOrdered(ownRanges, keys, args, reply);
        else
            reply.Error("ERR unknown subcommand or wrong number of arguments for '"u8, args[1], "'. Try CLUSTER HELP."u8);
    }

    private static void ReplyRange(IEnumerable<SlotRange> ownRanges, SlotIndex keys, CommandArgs args, RespWriter reply)
    {
        if (!TrySlot(args[3], out long first) || !TrySlot(args[4], out long last))
            reply.Error("ERR Invalid or out of range slot"u8);
        else if (first > last)
            reply.Error($"ERR Start slot number {first} is greater than end slot number {last}");
        else
            Write([.. Count(ownRanges, keys).Where(slot => slot.Number >= first && slot.Number <= last)], reply);
    }

    private static void ReplyOrdered(IEnumerable<SlotRange> ownRanges, SlotIndex keys, CommandArgs args,
        RespWriter reply)
    {
        if (!args.Is(3, "key-count"u8))
        {
            reply.Error("ERR Unrecognized sort metric for ORDERBY."u8);
            return;
        }

        long limit = 0;
        bool isAscending = false, hasOrder = false;
        for (int i = 4; i < args.Count; i++)
        {
            bool isLimit = args.Is(i, "limit"u8) && i + 1 < args.Count;
            bool isOrder = args.Is(i, "asc"u8) || args.Is(i, "desc"u8);
            if (!isLimit && !isOrder)
            {
                reply.Error(Errors.Syntax);
                return;
            }

            // LIMIT and ASC/DESC may each be given only once.
            bool isRepeated = isLimit ? limit > 0 : hasOrder;
            if (isRepeated)
            {
                reply.Error("ERR Multiple filters of the same type are disallowed."u8);
                return;
            }

            if (isOrder)
            {
                hasOrder = true;
                isAscending = args.Is(i, "asc"u8);
                continue;
            }

            i++;
            if (!Numbers.TryParseInteger(args[i], out limit) || limit is < 1 or > KeySlot.Count)
            {
                reply.Error("ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."u8);
                return;
            }
        }

        IEnumerable<(int Number, int Keys)> slots = Count(ownRanges, keys);
        slots = isAscending
            ? slots.OrderBy(static slot => slot.Keys)
            : slots.OrderByDescending(static slot => slot.Keys);
        Write([.. slots.Take(limit > 0 ? (int)limit : KeySlot.Count)], reply);
    }

    /// <summary>Counts the keys of each slot that this node's shard group owns, in slot order.</summary>
    private static IEnumerable<(int Number, int Keys)> Count(IEnumerable<SlotRange> ownRanges, SlotIndex keys) =>
        ownRanges.SelectMany(static range => Enumerable.Range(range.First, range.Last - range.First + 1))
            .Select(slot => (slot, keys.CountOf(slot)));

    private static bool TrySlot(ReadOnlySpan<byte> text, out long slot) =>
        Numbers.TryParseInteger(text, out slot) && slot is >= 0 and < KeySlot.Count;

    private static void Write(IReadOnlyList<(int Number, int Keys)> slots, RespWriter reply)
    {
        reply.ArrayHeader(slots.Count);
        foreach ((int number, int keys) in slots)
        {
            reply.ArrayHeader(2);
            reply.Integer(number);
            reply.MapHeader(1);
            reply.BulkString("key-count"u8);
            reply.Integer(keys);
        }
    }
}
