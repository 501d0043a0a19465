using System.Globalization;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Types;

/// <summary>The logic that HSCAN, SSCAN and ZSCAN share: one cursor step that collects about COUNT elements.</summary>
internal static class CollectionScan
{
    /// <summary>Scans one bucket: appends the indexes of its elements and returns the next cursor.</summary>
    internal delegate ulong Step(ulong cursor, List<int> found);

    /// <summary>
    /// Scans until COUNT elements are found or, as in Redis, ten times that many buckets were visited.
    /// </summary>
    public static List<int> Collect(in ScanOptions options, Step step, out ulong cursor)
    {
        List<int> found = [];
        long stepsLeft = options.Count > long.MaxValue / 10 ? long.MaxValue : options.Count * 10;
        cursor = options.Cursor;
        do
        {
            cursor = step(cursor, found);
            stepsLeft--;
        }
        while (cursor != 0 && stepsLeft >= 0 && found.Count < options.Count);
        return found;
    }

    /// <summary>
    /// Writes the start of the reply: an array of two, and the cursor. The caller writes the elements.
    /// </summary>
    public static void ReplyCursor(CommandContext context, ulong cursor)
    {
        context.Reply.ArrayHeader(2);
        context.Reply.BulkString(cursor.ToString(CultureInfo.InvariantCulture));
    }

    /// <summary>Writes the empty reply for an absent key.</summary>
    public static void ReplyEmpty(CommandContext context)
    {
        ReplyCursor(context, 0);
        context.Reply.EmptyArray();
    }
}
