// Raft.Storage compiles this file too.
#if RAFT_CORE
namespace Raft.Core.Codec;
#else
using Raft.Core;

namespace Raft.Storage;
#endif

internal static class IdFields
{
    public static EntryId Id(this ref ByteReader reader) => new(reader.Long(), reader.Long());

    public static SnapshotId SnapshotId(this ref ByteReader reader) =>
        new(reader.Id(), reader.Long(), (ulong)reader.Long());

    public static ByteWriter Put(this ByteWriter writer, EntryId id) => writer.Put(id.Term).Put(id.Index);

    public static ByteWriter Put(this ByteWriter writer, SnapshotId id) =>
        writer.Put(id.Last).Put(id.Size).Put((long)id.Checksum);
}
