using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Writes sorted set members as replies. With scores, the reply is a flat array in RESP2 and an array of pairs in
/// RESP3.
/// </summary>
internal static class SortedSetReplies
{
    public static void Header(RespWriter reply, long count, bool hasScores) =>
        reply.ArrayHeader((int)Math.Min(hasScores && reply.Version == 2 ? count * 2 : count, int.MaxValue));

    public static void Entry(RespWriter reply, PackedElement member, double score, bool hasScore)
    {
        if (hasScore && reply.Version == 3)
            reply.ArrayHeader(2);
        reply.BulkString(member);
        if (hasScore)
            reply.Double(score);
    }

    /// <summary>
    /// An array of the entries of a range, from its last to its first when <paramref name="isReverse"/>.
    /// </summary>
    public static void Range(RespWriter reply, SortedSetValue? set, RankRange range, bool isReverse, bool hasScores)
    {
        Header(reply, range.Count, hasScores);
        if (range.Count == 0 || reply.IsMuted)
            return;
        SortedSetCursor cursor = set!.Seek(isReverse ? range.Last : range.First);
        for (int left = range.Count; left > 0; left--)
        {
            Entry(reply, cursor.Member, hasScores ? cursor.Score : 0, hasScores); // a listpack parses each score
            if (isReverse)
                cursor.MovePrevious();
            else
                cursor.MoveNext();
        }
    }
}
