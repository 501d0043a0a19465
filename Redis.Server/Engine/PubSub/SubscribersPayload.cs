using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.PubSub;

/// <summary>Identifies a node's report of its subscribers.</summary>
internal readonly record struct ReportId(int Node, long Session, long Number);

/// <summary>What a <see cref="SubscribersPayload"/> does. The values are part of the log's format.</summary>
internal enum ReportKind : byte
{
    /// <summary>Replaces all counts of the node.</summary>
    Complete = 0,

    /// <summary>Replaces the listed counts. It is ignored unless it directly follows the node's last report.</summary>
    Changes = 1,

    /// <summary>The leader removes the counts of a silent node, unless the node has reported again since.</summary>
    Dropped = 2,
}

/// <summary>
/// A log entry that changes the <see cref="SubscriberCounts"/> of one node. Layout: entry kind (1 byte),
/// <see cref="ReportKind"/> (1), node id (4), session (8), number (8). Then, for each topic, its
/// <see cref="SubscriptionKind"/> (1), its subscribers at that node (4), the length of its name (4) and the name.
/// The high bit of the report's kind says that some of the node's subscribers may be behind a proxy.
/// </summary>
internal static class SubscribersPayload
{
    /// <summary>The bytes that a topic takes besides its name.</summary>
    public const int TopicOverhead = 1 + sizeof(int) + sizeof(int);

    private const int HeaderSize = 2 + sizeof(int) + sizeof(long) + sizeof(long);
    private const int ServesProxy = 0x80; // only from GroupVersion.Fences on
    private const int MaxQuickBytes = 16 * 1024;

    /// <summary>Whether the entry is cheap enough to be applied on a network thread.</summary>
    public static bool IsQuick(ReadOnlySpan<byte> payload) =>
        payload is [_, var kind, ..] && KindOf(kind) == ReportKind.Changes && payload.Length <= MaxQuickBytes;

    public static byte[] Build(
        ReportKind kind, ReportId id, List<(Topic Topic, int Count)> counts, bool servesProxy = false)
    {
        byte[] payload = new byte[HeaderSize + counts.Sum(static one => TopicOverhead + one.Topic.Name.Length)];
        ByteWriter writer = new ByteWriter(payload).Put(EntryPayload.Subscribers)
            .Put((byte)((int)kind | (servesProxy ? ServesProxy : 0))).Put(id.Node).Put(id.Session).Put(id.Number);
        foreach ((Topic topic, int count) in counts)
            writer = writer.Put((byte)topic.Kind).Put(count).Put(topic.Name.Length).Put(topic.Name);

        writer.End();
        return payload;
    }

    public static (ReportKind Kind, ReportId Id, bool ServesProxy) ReadHeader(ref ByteReader reader)
    {
        int first = reader.Byte();
        if (KindOf(first) > ReportKind.Dropped)
            throw new FormatException("A report of subscribers has an unknown kind.");

        ReportId id = new(Node: reader.Int(), Session: reader.Long(), Number: reader.Long());
        return (KindOf(first), id, (first & ServesProxy) != 0);
    }

    /// <summary>Reads the next topic's <see cref="SubscriptionKind"/> and count, and returns its name.</summary>
    public static ReadOnlySpan<byte> ReadCount(scoped ref ByteReader reader, out int kind, out int count)
    {
        kind = reader.Byte();
        count = reader.Int();
        return kind <= (int)SubscriptionKind.ShardChannel && count >= 0
            ? reader.Take(reader.Int()) : throw new FormatException("A report of subscribers has an invalid count.");
    }

    private static ReportKind KindOf(int first) => (ReportKind)(first & ~ServesProxy);
}
