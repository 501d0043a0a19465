using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Computes "entries-read" and "lag" of XINFO GROUPS: how many entries a consumer group has read, and has yet to read.
/// As in Redis, only the stream's counters are used, so a deleted entry in the middle can make the result unknown.
/// </summary>
internal static class StreamLag
{
    /// <summary>
    /// Whether an entry at or after <paramref name="id"/> may have been deleted from the middle of the stream, which
    /// makes read counts unreliable.
    /// </summary>
    public static bool HasDeletedFrom(this StreamValue stream, StreamId id) =>
        stream.Count > 0 && stream.FirstId <= stream.MaxDeletedId && id <= stream.MaxDeletedId;

    /// <summary>
    /// Returns how many entries were ever added up to and including this id, which is the entries-read of a group at
    /// that id; -1 if it is unknown.
    /// </summary>
    public static long EntriesReadAt(this StreamValue stream, StreamId id)
    {
        if (stream.EntriesAdded == 0)
            return 0;
        if (id == stream.LastId || (stream.Count == 0 && id < stream.LastId))
            return stream.EntriesAdded;
        // If no entry was deleted from the middle, the count is also known for the first entry's id and all lower ids.
        bool mayHaveGaps = stream.MaxDeletedId != StreamId.Min && stream.MaxDeletedId >= stream.FirstId;
        if (id > stream.LastId || mayHaveGaps || id > stream.FirstId)
            return StreamGroup.UnknownCount;
        if (id == stream.FirstId)
            return stream.EntriesAdded - stream.Count + 1;
        return stream.EntriesAdded - stream.Count;
    }

    /// <summary>
    /// Returns the number of entries that the consumer group has yet to read, or -1 if that would need a scan.
    /// </summary>
    public static long LagOf(this StreamValue stream, StreamGroup group, int groupVersion = GroupVersion.Newest)
    {
        if (stream.EntriesAdded == 0 || stream.Count == 0)
            return 0;
        bool isAllUnread = group.LastDeliveredId < stream.FirstId;
        bool hasNoGaps = stream.MaxDeletedId < stream.FirstId;
        if (isAllUnread && hasNoGaps)
            return stream.Count;

        // The group's own counter is used if it is known, unless a deletion may lie among its unread entries.
        bool isCountExact = group.EntriesRead != StreamGroup.UnknownCount
            && !stream.HasDeletedFrom(group.LastDeliveredId);
        long read = isCountExact ? group.EntriesRead : stream.EntriesReadAt(group.LastDeliveredId);
        // XSETID can lower EntriesAdded below what the group has read. Older versions then return a negative lag.
        if (read > stream.EntriesAdded && groupVersion >= GroupVersion.Redis88Details)
            return group.LastDeliveredId >= stream.LastId ? 0 : StreamGroup.UnknownCount;
        return read == StreamGroup.UnknownCount ? StreamGroup.UnknownCount : stream.EntriesAdded - read;
    }
}
