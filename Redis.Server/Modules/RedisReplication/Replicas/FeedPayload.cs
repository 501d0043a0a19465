namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The log entry that starts or prolongs the replication stream for Redis replicas. Layout: the entry kind (1 byte),
/// the time until which the stream is kept (Unix milliseconds by the leader's clock; 8 bytes, little-endian), and the
/// replication id to use if this entry starts the stream (20 bytes). From the group version Promotions on, the byte 1
/// may follow, which asks for a stream with high offsets.
/// </summary>
internal static class FeedPayload
{
    private const int ReplicationIdOffset = 9;
    private const int ReplicationIdSize = 20;

    public static byte[] Build(long until, bool raisesOffsets = false)
    {
        byte[] payload = new byte[ReplicationIdOffset + ReplicationIdSize];
        new ByteWriter(payload).Put(EntryPayload.Feed).Put(until);
        Platform.RandomBytes(ReplicationIdSize).CopyTo(payload, ReplicationIdOffset);
        return raisesOffsets ? [.. payload, 1] : payload;
    }

    public static (long Until, string ReplicationId) Read(ReadOnlySpan<byte> payload)
    {
        ReadOnlySpan<byte> replicationId = payload.Slice(ReplicationIdOffset, ReplicationIdSize);
        return (new ByteReader(payload, 1).Long(), Convert.ToHexStringLower(replicationId));
    }

    public static bool RaisesOffsets(ReadOnlySpan<byte> payload) =>
        payload[(ReplicationIdOffset + ReplicationIdSize)..] is [1, ..];
}
