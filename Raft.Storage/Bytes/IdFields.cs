using Raft.Core;

namespace Raft.Storage;

internal ref partial struct ByteReader
{
    public EntryId Id() => new(Long(), Long());

    public SnapshotId SnapshotId() => new(Id(), Long(), (ulong)Long());
}

internal readonly ref partial struct ByteWriter
{
    public ByteWriter Put(EntryId id) => Put(id.Term).Put(id.Index);

    public ByteWriter Put(SnapshotId id) => Put(id.Last).Put(id.Size).Put((long)id.Checksum);
}
