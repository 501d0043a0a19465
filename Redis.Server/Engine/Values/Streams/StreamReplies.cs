namespace Redis.Server.Engine.Values;

internal static class StreamReplies
{
    public static void StreamId(this RespWriter reply, StreamId id)
    {
        Span<byte> text = stackalloc byte[Values.StreamId.MaxLength];
        reply.BulkString(text[..id.Format(text)]);
    }

    /// <summary>Writes the cursor's current entry: its id and an array of its fields and values.</summary>
    public static void Entry(this RespWriter reply, ref StreamCursor at)
    {
        // A muted reply is discarded (on a follower, for example), so do not decode the entry.
        if (reply.IsMuted)
            return;
        reply.ArrayHeader(2);
        reply.EntryParts(ref at);
    }

    /// <summary>Writes an entry's id and fields without the enclosing array.</summary>
    public static void EntryParts(this RespWriter reply, ref StreamCursor at)
    {
        reply.StreamId(at.Id);
        reply.ArrayHeader(at.FieldCount * 2);
        while (at.MoveNextField())
        {
            reply.BulkString(at.Field);
            reply.BulkString(at.Value);
        }
    }

    /// <summary>Writes an array of the cursor's next entries, at most <paramref name="maxCount"/>.</summary>
    public static void Entries(this RespWriter reply, StreamCursor at, long maxCount)
    {
        if (at.MoveNext())
            reply.EntriesFrom(ref at, maxCount);
        else
            reply.EmptyArray();
    }

    /// <summary>As <see cref="Entries"/>, beginning with the entry that the cursor is at.</summary>
    public static void EntriesFrom(this RespWriter reply, ref StreamCursor at, long maxCount)
    {
        int headerOffset = reply.BeginDeferred();
        int count = 0;
        do
        {
            reply.Entry(ref at);
            count++;
        }
        while (count < maxCount && at.MoveNext());
        reply.EndDeferred(headerOffset, '*', count);
    }

    /// <summary>
    /// Writes the NOGROUP error for a missing key or group. <paramref name="where"/> is appended to the message.
    /// </summary>
    public static void NoGroup(this RespWriter reply, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group,
        ReadOnlySpan<byte> where = default) =>
        reply.Error([.. "NOGROUP No such key '"u8, .. key, .. "' or consumer group '"u8, .. group, .. "'"u8, .. where]);

    /// <summary>Writes the NOGROUP error for an existing key that lacks the group.</summary>
    public static void NoGroupFor(this RespWriter reply, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group) =>
        reply.Error([.. "NOGROUP No such consumer group '"u8, .. group, .. "' for key name '"u8, .. key, .. "'"u8]);
}
