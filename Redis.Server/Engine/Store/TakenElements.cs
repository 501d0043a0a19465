using System.Globalization;
using System.Text;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>Where elements were taken from. The values are part of the snapshot format.</summary>
internal enum ElementSource : byte
{
    ListHead = 0,
    ListTail = 1,
    SortedSet = 2,
    ConsumerGroup = 3,
}

/// <summary>
/// What is needed to undo a blocked command's pop from one key, in case its client leaves before it gets the reply
/// (<see cref="Reservation"/>). The pop is undone by running LPUSH, RPUSH, ZADD, XGROUP SETID or XCLAIM, so the data is
/// kept as arguments ("words") for these commands.
/// </summary>
/// <param name="Source">The kind of value, or the end of the list, that the elements came from.</param>
/// <param name="Database">The database that the key is in now.</param>
/// <param name="Key">The key's present name, which RENAME may have changed since the pop.</param>
/// <param name="Expiry">The key's expiry, which is kept even if the pop has deleted the key; -1 for none.</param>
/// <param name="Words">
/// For a list, the elements in the order of their pops. For a sorted set, pairs of score and member. For a consumer
/// group: its name, the consumer, the group's last-delivered-id and entries-read from before the read, and the ids
/// that were read.
/// </param>
internal sealed record TakenElements(ElementSource Source, int Database, byte[] Key, long Expiry, List<byte[]> Words)
{
    public bool HasExpiredAt(long now) => Expiry >= 0 && Expiry <= now;

    /// <summary>Records the elements that are about to be popped from a list.</summary>
    public static TakenElements OfList(
        Keyspace keyspace, ReadOnlySpan<byte> key, QuickList list, ListEnd end, int count)
    {
        List<byte[]> elements = new(count);
        bool isHead = end == ListEnd.Head;
        for (QuickListCursor at = list.At(end); elements.Count < count; at = isHead ? at.Next() : at.Previous())
            elements.Add(at.Element.ToArray());

        ElementSource source = isHead ? ElementSource.ListHead : ElementSource.ListTail;
        return new TakenElements(source, keyspace.Number, key.ToArray(), keyspace.ExpiryOf(key), elements);
    }

    /// <summary>Records the members that are about to be popped from a sorted set.</summary>
    public static TakenElements OfSortedSet(
        Keyspace keyspace, ReadOnlySpan<byte> key, SortedSetCursor first, int count)
    {
        List<byte[]> pairs = new(2 * count);
        Span<byte> score = stackalloc byte[Numbers.MaxDoubleLength];
        for (; count > 0; count--, first.MoveNext())
        {
            pairs.Add(score[..Numbers.FormatDouble17Digits(first.Score, score)].ToArray());
            pairs.Add(first.Member.ToArray());
        }

        return new(ElementSource.SortedSet, keyspace.Number, key.ToArray(), keyspace.ExpiryOf(key), pairs);
    }

    /// <summary>
    /// Records the entries that XREADGROUP NOACK is about to read. They do not become pending, so the group would lose
    /// them together with the reply.
    /// </summary>
    public static TakenElements OfGroup(
        Keyspace keyspace, ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group, StreamConsumer consumer,
        long maxCount)
    {
        List<byte[]> words =
            [group.Name.ToArray(), consumer.Name.ToArray(), Word(group.LastDeliveredId), Word(group.EntriesRead)];
        for (StreamCursor at = stream.UndeliveredTo(group); maxCount > 0 && at.MoveNext(); maxCount--)
            words.Add(Word(at.Id));

        return new TakenElements(ElementSource.ConsumerGroup, keyspace.Number, key.ToArray(), Expiry: -1, words);
    }

    public static byte[] Word(string text) => Encoding.ASCII.GetBytes(text);

    public static byte[] Word(long number) => Word(number.ToString(CultureInfo.InvariantCulture));

    public static byte[] Word(StreamId id) => Word(id.ToString());
}
