using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>A request of LMPOP, ZMPOP or their blocking forms, which pop from the first key that exists.</summary>
/// <param name="FirstKey">The position of the first key among the arguments.</param>
/// <param name="KeyCount">The number of keys.</param>
/// <param name="IsFromBack">Whether it pops from the tail of a list, or the highest scores.</param>
/// <param name="Count">The most elements to pop.</param>
internal readonly record struct MultiPop(int FirstKey, int KeyCount, bool IsFromBack, long Count)
{
    /// <summary>Pops from one key, and replies with the key and the elements.</summary>
    public delegate PopResult FromKey(CommandContext context, ReadOnlySpan<byte> key, MultiPop pop);

    /// <summary>
    /// Parses "numkeys key … FRONT|BACK [COUNT n]" from argument <paramref name="at"/> on; false after an error reply.
    /// </summary>
    public static bool TryParse(CommandContext context, CommandArgs args, int at, ReadOnlySpan<byte> front,
        ReadOnlySpan<byte> back, out MultiPop pop)
    {
        pop = default;
        if (!context.TryInteger(args[at], 1, long.MaxValue, out long keys, "ERR numkeys should be greater than 0"u8))
            return false;

        int endAt = at + (int)Math.Min(keys, args.Count) + 1;
        if (endAt >= args.Count || !(args.Is(endAt, front) || args.Is(endAt, back)))
        {
            context.Reply.Error(Errors.Syntax);
            return false;
        }

        if (!TryParseCount(context, args, endAt + 1, out long count))
            return false;

        pop = new MultiPop(at + 1, (int)keys, args.Is(endAt, back), count);
        return true;
    }

    /// <summary>Replies with null if no key exists.</summary>
    public void Pop(CommandContext context, CommandArgs args, FromKey fromKey)
    {
        for (int i = FirstKey; i < FirstKey + KeyCount; i++)
        {
            if (fromKey(context, args[i], this) == PopResult.Replied)
                return;
        }

        context.Reply.NullArray();
    }

    /// <summary>Blocks if no key exists. Inside MULTI or a script it cannot, and replies as on a timeout.</summary>
    public void PopOrWait(CommandContext context, CommandArgs args, FromKey fromKey, RedisType type, long deadline)
    {
        for (int i = FirstKey; i < FirstKey + KeyCount; i++)
        {
            // MayTake is false only in entries of release 0.1.0, where a woken command may pop only from the key that
            // woke it.
            if (context.State.Waiting.MayTake(args[i]) && fromKey(context, args[i], this) == PopResult.Replied)
                return;
        }

        if (!context.State.Waiting.TryWait(args, FirstKey, KeyCount, type, deadline))
            context.Reply.NullArray();
    }

    /// <summary>
    /// Parses "[COUNT n]" from argument <paramref name="at"/> to the end; false after an error reply.
    /// </summary>
    private static bool TryParseCount(CommandContext context, CommandArgs args, int at, out long count)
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
}
