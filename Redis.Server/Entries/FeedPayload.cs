using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// Some node feeds plain replicas: kind, the cluster time until when (8 bytes, little-endian), and the replication id
/// that the feed gets if it begins with this entry (20 bytes).
/// </summary>
internal static class FeedPayload
{
    private const int HistoryAt = 9;
    private const int HistorySize = 20;

    public static byte[] Build(long until)
    {
        byte[] payload = new byte[HistoryAt + HistorySize];
        new ByteWriter(payload).Put(EntryPayload.Feed).Put(until);
        System.Security.Cryptography.RandomNumberGenerator.Fill(payload.AsSpan(HistoryAt));
        return payload;
    }

    public static (long Until, string History) Read(ReadOnlySpan<byte> payload) =>
        (new ByteReader(payload, 1).Long(), Convert.ToHexStringLower(payload[HistoryAt..]));
}
