using System.Buffers.Binary;
using Raft.Storage.Log;

namespace Raft.Storage.Driver;

/// <summary>
/// A record of what a member had made durable at some moment. If its files later hold less, data was lost.
/// </summary>
/// <remarks>
/// A note is written after the sync that it describes, so it needs no sync of its own: a power cut leaves an older note
/// or none. It names a place in the files and not an entry, because the files only grow, even when a leader truncates
/// the log or replaces it by a snapshot. The note therefore also stays true under an older release that does not update
/// it.
/// </remarks>
/// <param name="StoreId">The member's store id.</param>
/// <param name="Synced">The end of the log's last synced change; the default value before there is a log.</param>
/// <param name="Segment">The newest segment with records. Its file is durable even if the log does not sync.</param>
/// <param name="Term">The term.</param>
/// <param name="VotedFor">The vote in that term, or 0.</param>
internal readonly record struct DurableNote(long StoreId, LogPosition Synced, uint Segment, long Term, int VotedFor)
{
    /// <summary>The file with the second copy. The first one is in the metadata file.</summary>
    public const string FileName = "raft.durable";

    /// <summary>The fields in their order, and a CRC-32C of them.</summary>
    public const int Size = 8 + 8 + 4 + 8 + 4 + 4;

    /// <summary>Returns null unless the file has an intact note.</summary>
    public static DurableNote? Read(IDisk disk, string path, long offset)
    {
        byte[] bytes = new byte[Size];
        try
        {
            if (!disk.Exists(path))
                return null;

            using IDiskFile file = disk.Open(path, DiskOpen.Read);
            if (file.Read(bytes, offset) < Size)
                return null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(bytes.AsSpan(^4)) != Crc32C.Of(bytes.AsSpan(..^4)))
            return null;

        ByteReader reader = new(bytes.AsSpan(), 0);
        return new DurableNote(
            reader.Long(), LogPosition.Unpack((ulong)reader.Long()), (uint)reader.Int(), reader.Long(), reader.Int());
    }

    public void Encode(Span<byte> bytes)
    {
        ByteWriter writer =
            new ByteWriter(bytes).Put(StoreId).Put((long)Synced.Packed).Put((int)Segment).Put(Term).Put(VotedFor);
        writer.Put((int)Crc32C.Of(bytes[..^4])).End();
    }
}
