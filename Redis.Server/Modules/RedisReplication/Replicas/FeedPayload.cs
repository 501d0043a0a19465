using Raft.Storage;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The log entry that starts or prolongs the replication stream for Redis replicas. Layout: kind, the cluster time
/// until which the stream is kept (8 bytes, little-endian), and the replication id to use if this entry starts the
/// stream (20 bytes).
/// </summary>
internal static class FeedPayload
{
    private const int ReplicationIdOffset = 9;
    private const int ReplicationIdSize = 20;

    public static byte[] Build(long until)
    {
        byte[] payload = new byte[ReplicationIdOffset + ReplicationIdSize];
        new PayloadWriter(payload).Put(EntryPayload.Feed).Put(until);
        System.Security.Cryptography.RandomNumberGenerator.Fill(payload.AsSpan(ReplicationIdOffset));
        return payload;
    }

    public static (long Until, string ReplicationId) Read(ReadOnlySpan<byte> payload) =>
        (new PayloadReader(payload, 1).Long(), Convert.ToHexStringLower(payload[ReplicationIdOffset..]));
}
