using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

internal static class ListReplies
{
    /// <summary>
    /// Resolves an inclusive Redis index range, in which negative indexes count from the end, and clamps it to the
    /// length.
    /// </summary>
    public static (long Start, long Count) Clamp(long start, long end, long length)
    {
        if (start < 0)
            start = Math.Max(start + length, 0);
        if (end < 0)
            end += length;
        end = Math.Min(end, length - 1);
        return start > end ? (Math.Min(start, length), 0) : (start, end - start + 1);
    }

    /// <summary>
    /// Writes an array of <paramref name="count"/> elements, starting at <paramref name="at"/>. The cursor moves away
    /// from the end of the list that <paramref name="origin"/> names.
    /// </summary>
    public static void Range(RespWriter reply, QuickListCursor at, int count, ListEnd origin)
    {
        reply.ArrayHeader(count);
        if (reply.IsMuted)
            return;
        for (; count > 0; count--)
        {
            reply.BulkString(at.Element);
            at = origin == ListEnd.Head ? at.Next() : at.Previous();
        }
    }
}
