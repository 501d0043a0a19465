using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Entries;

/// <summary>
/// A step of replicating from an upstream Redis (the "source"). The values are part of the disk and wire formats and
/// must never change.
/// </summary>
internal enum SourceStep : byte
{
    /// <summary>A full sync begins, replacing any unfinished one.</summary>
    FullSyncStarted = 1,

    /// <summary>The next chunk of the RDB file.</summary>
    FullSyncChunk = 2,

    /// <summary>The RDB file is complete. The data is the replication id of the command stream that follows.</summary>
    FullSyncCompleted = 3,

    /// <summary>Commands from the replication stream. A transaction is never split across entries.</summary>
    Commands = 4,

    /// <summary>The source continues under a new replication id.</summary>
    ReplicationIdChanged = 5,

    /// <summary>Replication has stopped. The data is the reason.</summary>
    Refused = 6,

    /// <summary>The connection was lost before the full sync completed.</summary>
    FullSyncAborted = 7,

    /// <summary>
    /// The source itself replicates from this cluster. The cluster breaks the loop by becoming a master again.
    /// </summary>
    LoopDetected = 8,

    /// <summary>
    /// The source hands over to the cluster (PSYNC FAILOVER). The data is its replication id. The step is ignored
    /// unless the cluster stands at the step's offset under that id.
    /// </summary>
    Promoted = 9,
}

/// <summary>
/// The log entry payload of a <see cref="SourceStep"/>. Layout: payload kind (1 byte), step (1 byte), source number (8
/// bytes), replication offset before the step (8 bytes), the step's data. Numbers are little-endian. The source number
/// is the log index of the REPLICAOF entry that selected the source; steps proposed for an earlier source are ignored.
/// </summary>
internal static class SourcePayload
{
    public const int HeaderSize = 18;

    public static byte[] Build(SourceStep step, long source, long offset, ReadOnlySpan<byte> bytes)
    {
        byte[] payload = GC.AllocateUninitializedArray<byte>(HeaderSize + bytes.Length);
        new ByteWriter(payload).Put(EntryPayload.Source).Put((byte)step).Put(source).Put(offset).Put(bytes);
        return payload;
    }

    public static SourceStep StepOf(ReadOnlySpan<byte> payload) => (SourceStep)payload[1];

    public static (long Source, long Offset) PositionOf(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 2);
        return (reader.Long(), reader.Long());
    }
}
