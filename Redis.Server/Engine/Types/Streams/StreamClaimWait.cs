using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Computes when to recheck a consumer that is blocked in XREADGROUP with CLAIM. Pending entries become claimable just
/// by staying idle, so no write would wake that consumer.
/// </summary>
internal static class StreamClaimWait
{
    /// <summary>
    /// Returns the earliest time at which a pending entry can be claimed, or long.MaxValue if the command has no CLAIM.
    /// A later XCLAIM with IDLE or TIME can make an entry claimable sooner, which this cannot foresee. If an entry can
    /// be claimed now, <paramref name="key"/> is the key of its stream; otherwise it is empty. Has no side effects.
    /// </summary>
    public static long NextTime(CommandContext context, CommandArgs args, int database, out ReadOnlySpan<byte> key)
    {
        key = default;
        if (!StreamReadArguments.TryParse(context, args, isGroup: true, out StreamReadArguments read) || !read.Claims)
            return long.MaxValue;
        // An entry delivered from now on cannot become claimable before this time.
        long next = SaturatingAdd(context.Now, read.MinIdle);
        for (int i = 0; i < read.KeyCount; i++)
        {
            // CLAIM applies only to the streams that are read with the id ">".
            if (args[read.FirstId + i] is not [(byte)'>'])
                continue;
            if (context.Databases[database].Peek(args[read.FirstKey + i]).Object is not StreamValue stream)
                continue;
            if (stream.FindGroup(args[read.GroupIndex]) is not { } group)
                continue;

            // Without a minimum idle time, this finds the pending entry that is next to be claimed.
            List<StreamId> oldest = StreamDelivery.FindClaimable(context, stream, group, minIdle: 0, maxCount: 1);
            if (oldest.Count == 0)
                continue;
            group.TryFindPending(oldest[0], out PendingEntry pending);
            if (pending.IsIdle(context.Now, read.MinIdle))
                key = args[read.FirstKey + i];
            next = Math.Min(next, SaturatingAdd(pending.DeliveryTime, read.MinIdle));
        }

        return next;
    }

    private static long SaturatingAdd(long time, long by) => time > long.MaxValue - by ? long.MaxValue : time + by;
}
