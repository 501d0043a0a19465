using Raft.Storage;

namespace Redis.Server.Entries;

/// <summary>
/// What an entry says about the Redis that the cluster follows. On disk and on the wire: the numbers never change.
/// </summary>
internal enum SourceStep : byte
{
    /// <summary>A full copy begins, and replaces an unfinished one.</summary>
    CopyBegins = 1,

    /// <summary>The next bytes of its RDB file.</summary>
    CopyPiece = 2,

    /// <summary>The file is complete; the bytes are the replication id of the commands behind it.</summary>
    CopyEnds = 3,

    /// <summary>Commands as they were received. Those of a transaction are all in one entry.</summary>
    Commands = 4,

    /// <summary>The source goes on under another replication id.</summary>
    Renamed = 5,

    /// <summary>It cannot be followed; the bytes say why.</summary>
    Refused = 6,

    /// <summary>The connection ended before the copy was complete.</summary>
    CopyBreaksOff = 7,

    /// <summary>It has its data from this cluster, which is its own master again.</summary>
    LeadsBack = 8,
}

/// <summary>
/// A step in following a Redis: kind, <see cref="SourceStep"/>, number of the source and its replication offset before
/// the step (8 bytes each, little-endian), then the bytes that belong to it.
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

    public static (long Source, long Offset) PlaceOf(ReadOnlySpan<byte> payload)
    {
        ByteReader reader = new(payload, 2);
        return (reader.Long(), reader.Long());
    }
}
