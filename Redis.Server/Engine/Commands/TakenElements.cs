using System.Globalization;
using System.Text;

namespace Redis.Server.Engine;

/// <summary>Where elements were taken from. The values are part of the snapshot format.</summary>
internal enum ElementSource : byte
{
    ListHead = 0,
    ListTail = 1,
    SortedSet = 2,
    ConsumerGroup = 3,
}

/// <summary>The elements that a <see cref="Reservation"/> has taken from one key, and how they are put back.</summary>
/// <param name="Source">Where they were.</param>
/// <param name="Key">The key.</param>
/// <param name="Expiry">The expiry that the key had, or -1.</param>
/// <param name="Words">
/// For a list, the elements in the order of their pops. For a sorted set, pairs of score and member. For a consumer
/// group: its name, the consumer, the group's previous id and read count, and the ids that were read.
/// </param>
internal sealed record TakenElements(ElementSource Source, byte[] Key, long Expiry, List<byte[]> Words)
{
    /// <summary>Records the elements that are about to be popped from a list.</summary>
    public static TakenElements OfList(
        Keyspace keyspace, ReadOnlySpan<byte> key, QuickList list, ListEnd end, int count)
    {
        List<byte[]> elements = new(count);
        bool isHead = end == ListEnd.Head;
        for (QuickListCursor at = list.At(end); elements.Count < count; at = isHead ? at.Next() : at.Previous())
            elements.Add(at.Element.ToArray());

        ElementSource source = isHead ? ElementSource.ListHead : ElementSource.ListTail;
        return new TakenElements(source, key.ToArray(), keyspace.ExpiryOf(key), elements);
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

        return new TakenElements(ElementSource.SortedSet, key.ToArray(), keyspace.ExpiryOf(key), pairs);
    }

    /// <summary>Records the entries that XREADGROUP NOACK is about to read.</summary>
    public static TakenElements OfGroup(
        ReadOnlySpan<byte> key, StreamValue stream, StreamGroup group, StreamConsumer consumer, long maxCount)
    {
        List<byte[]> words =
            [group.Name.ToArray(), consumer.Name.ToArray(), Word(group.LastDeliveredId), Word(group.EntriesRead)];
        for (StreamCursor at = stream.UndeliveredTo(group); maxCount > 0 && at.MoveNext(); maxCount--)
            words.Add(Word(at.Id));

        return new TakenElements(ElementSource.ConsumerGroup, key.ToArray(), Expiry: -1, words);
    }

    /// <summary>
    /// Puts the elements back with ordinary commands, so that waiters, watches, notifications and Redis replicas see an
    /// ordinary write. They are dropped if their key has expired or has another type by now, as they would have been
    /// had they stayed.
    /// </summary>
    public void PutBack(CommandContext context, int database)
    {
        (int selected, RespWriter reply) = (context.Keyspace.Number, context.Reply);
        using RespWriter ignored = context.Reply = new RespWriter();
        context.Select(database);
        if (Source == ElementSource.ConsumerGroup)
            RewindGroup(context);
        else
            Push(context);

        context.Select(selected);
        context.Reply = reply;
    }

    private static byte[] Word(string text) => Encoding.ASCII.GetBytes(text);

    private static byte[] Word(long number) => Word(number.ToString(CultureInfo.InvariantCulture));

    private static byte[] Word(StreamId id) => Word(id.ToString());

    private static void Run(CommandContext context, byte[][] words)
    {
        byte[] frame = FrameRewriting.Build(words, default, 0);
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        parser.Parse(frame, out _);
        CommandArgs args = parser.Args(frame);
        context.Run(context.Table.Lookup(args)!, args);
    }

    private void Push(CommandContext context)
    {
        bool restoresExpiry = Expiry >= 0 && context.Keyspace.Peek(Key).IsNone;
        if (restoresExpiry && Expiry <= context.Now)
            return;

        // NX keeps the score of a member that was added again meanwhile.
        Run(context, Source == ElementSource.SortedSet ? [Word("ZADD"), Key, Word("NX"), .. Words]
            : [Word(Source == ElementSource.ListHead ? "LPUSH" : "RPUSH"), Key, .. Enumerable.Reverse(Words)]);
        if (restoresExpiry)
            Run(context, [Word("PEXPIREAT"), Key, Word(Expiry)]);
    }

    /// <summary>
    /// If the group has read on, rewinding it would deliver later entries twice. The entries then become pending, as
    /// after a read without NOACK.
    /// </summary>
    private void RewindGroup(CommandContext context)
    {
        if (Words is not [var name, var consumer, var previousId, var previousCount, .. var ids]
            || (context.Keyspace.Peek(Key).Object as StreamValue)?.FindGroup(name) is not { } group)
        {
            return;
        }

        Run(context, Word(group.LastDeliveredId).AsSpan().SequenceEqual(Words[^1])
            ? [Word("XGROUP"), Word("SETID"), Key, name, previousId, Word("ENTRIESREAD"), previousCount]
            : [Word("XCLAIM"), Key, name, consumer, Word(0), .. ids, Word("FORCE"), Word("JUSTID")]);
        context.Databases.Blocked.SignalKeyAsReady(context.Keyspace.Number, Key);
    }
}
