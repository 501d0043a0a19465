using System.Buffers.Binary;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>
/// Remembers which entries the state machine has refused. A new build that refuses others during its replay, such as by
/// a stricter parser, would drop acknowledged commands. Used by the apply loop, and after it has stopped.
/// </summary>
/// <remarks>
/// The file is written when the node stops, so proposals pay nothing for it. After a crash the earlier file is still
/// true, but covers fewer entries. It has a CRC-32C, the store id, the last applied index and the refused indexes.
/// </remarks>
internal sealed class RefusalRecord
{
    private const string FileName = ReplicaFiles.RefusalsName;

    private const int HeaderSize = sizeof(uint) + (2 * sizeof(long));
    private const int MinPruneCount = 1024;

    private readonly HashSet<long> _refused = [];
    private readonly ReplicaFiles _files;
    private long _through;
    private int _pruneAt = MinPruneCount;

    /// <summary>Reads the record. One that is damaged or belongs to other files is ignored.</summary>
    public RefusalRecord(ReplicaFiles files)
    {
        _files = files;
        if (!files.IsMember || !files.Directory.Disk.Exists(Path))
            return;

        using IDiskFile file = files.Directory.Disk.Open(Path, DiskOpen.Read);
        Span<byte> bytes = new byte[file.Length];
        if (file.Read(bytes, 0) < HeaderSize || BinaryPrimitives.ReadUInt32LittleEndian(bytes) != Crc32C.Of(bytes[4..])
            || BinaryPrimitives.ReadInt64LittleEndian(bytes[4..]) != files.Identity.StoreId)
        {
            return;
        }

        _through = BinaryPrimitives.ReadInt64LittleEndian(bytes[12..]);
        for (bytes = bytes[HeaderSize..]; bytes.Length >= sizeof(long); bytes = bytes[sizeof(long)..])
            _refused.Add(BinaryPrimitives.ReadInt64LittleEndian(bytes));
    }

    private string Path => _files.Directory.PathOf(FileName);

    /// <exception cref="InvalidOperationException">An earlier run has applied the entry.</exception>
    public void OnRefused(long index, Exception refusal)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
        {
            throw new InvalidOperationException(
                $"The entry was applied before the restart, but is now refused: {refusal.Message}", refusal);
        }

        _refused.Add(index);
        if (_refused.Count >= _pruneAt)
            Prune();
    }

    /// <summary>Skipping an applied entry changes the state, so later entries may rightly end otherwise.</summary>
    public void OnSkipped(long index)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
            _through = index;

        _refused.Add(index);
    }

    public void Save(long appliedIndex, ILogger logger)
    {
        if (appliedIndex <= _through)
            return;

        Prune();
        Span<byte> bytes = new byte[HeaderSize + (_refused.Count * sizeof(long))];
        new ByteWriter(bytes[4..HeaderSize]).Put(_files.Identity.StoreId).Put(appliedIndex).End();
        foreach ((int position, long index) in _refused.Index())
            BinaryPrimitives.WriteInt64LittleEndian(bytes[(HeaderSize + (position * sizeof(long)))..], index);

        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes[4..]));
        try
        {
            using IDiskFile file = _files.Directory.Disk.Open(Path, DiskOpen.Create);
            file.Write(bytes, 0);
        }
        catch (Exception exception)
        {
            logger.LogWarning("Cannot write '{File}': {Reason}", Path, exception.Message); // the node must still stop
        }
    }

    private bool WasApplied(long index) => index <= _through && !_refused.Contains(index);

    private void Prune()
    {
        long compacted = _files.Snapshots.Id.Last.Index;
        _refused.RemoveWhere(index => index <= compacted);
        _pruneAt = Math.Max(MinPruneCount, 2 * _refused.Count);
    }
}
