using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>ZRANDMEMBER key [count [WITHSCORES]]. A negative count allows a member to be picked repeatedly.</summary>
internal static class SortedSetRandom
{
    public static void ZRandMember(CommandContext context, CommandArgs args)
    {
        if (args.Count == 2)
        {
            if (!context.TryRead(args[1], out SortedSetValue? found))
                return;
            if (found == null)
                context.Reply.Null();
            else
                context.Reply.BulkString(found.Seek(context.Step.Random.Next(found.Count)).Member);
            return;
        }
        if (!HashIteration.TryParseCount(context, args, "withscores"u8, out long count, out bool hasScores)
            || !context.TryRead(args[1], out SortedSetValue? set))
        {
            return;
        }

        if (set == null || count == 0)
            context.Reply.EmptyArray();
        else if (count < 0)
            ReplyWithRepeats(context, set, -count, hasScores);
        else if (count >= set.Count)
            SortedSetReplies.Range(context.Reply, set, new RankRange(0, set.Count), isReverse: false, hasScores);
        else
            ReplyDistinct(context, set, (int)count, hasScores);
    }

    private static void ReplyWithRepeats(CommandContext context, SortedSetValue set, long count, bool hasScores)
    {
        SortedSetReplies.Header(context.Reply, count, hasScores);
        // In a log entry, nodes without the client discard the reply (IsMuted) and skip the loop. It therefore has its
        // own generator, so that Step.Random gives later commands the same numbers on all nodes.
        DeterministicRandom random = context.Step.ForkRandomForReply();
        for (; count > 0 && !context.Reply.IsMuted; count--)
        {
            SortedSetCursor cursor = set.Seek(random.Next(set.Count));
            SortedSetReplies.Entry(context.Reply, cursor.Member, cursor.Score, hasScores);
        }
    }

    private static void ReplyDistinct(CommandContext context, SortedSetValue set, int count, bool hasScores)
    {
        SortedSetReplies.Header(context.Reply, count, hasScores);
        foreach (int rank in Sample.Distinct(context, count, set.Count))
        {
            SortedSetCursor cursor = set.Seek(rank);
            SortedSetReplies.Entry(context.Reply, cursor.Member, cursor.Score, hasScores);
        }
    }
}
