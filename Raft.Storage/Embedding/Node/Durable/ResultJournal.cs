using System.Buffers;
using System.Buffers.Binary;

namespace Raft.Storage.Node;

/// <summary>
/// A file that stores the results of log entries with an idempotency token. It covers the entries since the latest
/// snapshot. Used only on the apply loop.
/// </summary>
/// <remarks>
/// An <see cref="IDurableStateMachine{TResult}"/> persists its own state, so after a restart the node does not apply
/// the persisted entries again, and cannot recompute their results. Without those results, this node would apply a
/// client's retry a second time, while the other nodes skip it as a duplicate. The journal is therefore synced before
/// the state machine persists its state.
/// <para>
/// A record is little-endian: the CRC-32C of the rest (4 bytes), the entry's index (8), the result's length (4; -1 if
/// the entry was refused), and the result. Reading ends at the first damaged record, which a crash has torn.
/// </para>
/// </remarks>
internal sealed class ResultJournal(DataDirectory directory) : IDisposable
{
    private const string FileName = ReplicaFiles.ResultsName;
    private const int IndexAt = sizeof(uint); // after the checksum, which covers everything from here
    private const int LengthAt = IndexAt + sizeof(long);
    private const int HeaderSize = LengthAt + sizeof(int);
    private const int Refused = -1;

    private readonly string _path = directory.PathOf(FileName);
    private readonly Dictionary<long, byte[]?> _results = [];
    private readonly ArrayBufferWriter<byte> _unwritten = new();
    private IDiskFile? _file;
    private long _length;
    private long _compactedThrough;

    public bool HasUnwritten => _unwritten.WrittenCount > 0;

    public void Load()
    {
        if (!directory.Disk.Exists(_path))
            return;

        using IDiskFile file = directory.Disk.Open(_path, DiskOpen.Read);
        byte[] header = new byte[HeaderSize];
        for (long offset = 0; file.Read(header, offset) == HeaderSize;)
        {
            int length = BinaryPrimitives.ReadInt32LittleEndian(header.AsSpan(LengthAt));
            offset += HeaderSize;
            if (length < Refused || length > file.Length - offset)
                return;

            byte[] result = new byte[Math.Max(length, 0)];
            offset += file.Read(result, offset);
            uint checksum = Crc32C.Append(Crc32C.Of(header.AsSpan(IndexAt)), result);
            if (checksum != BinaryPrimitives.ReadUInt32LittleEndian(header))
                return;

            long index = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(IndexAt));
            _results[index] = length == Refused ? null : result;
        }
    }

    /// <summary>Finds the result of an entry; it is null if the entry was refused.</summary>
    public bool TryFind(long index, out byte[]? result) => _results.TryGetValue(index, out result);

    /// <summary>Adds the result of an entry, or null for a refusal. It is durable after <see cref="Sync"/>.</summary>
    public void Add(long index, byte[]? result)
    {
        Affinity.Require(ThreadRole.Apply);
        _results[index] = result;
        Encode(index, result);
    }

    /// <summary>Makes all results durable, and drops the results that the latest snapshot already contains.</summary>
    /// <param name="snapshotIndex">The last entry of the latest snapshot on disk.</param>
    public void Sync(long snapshotIndex)
    {
        // The first sync after a start also rewrites the file, so that no record is appended after a torn one.
        if (_file is null || snapshotIndex > _compactedThrough)
        {
            Rewrite(snapshotIndex);
        }
        else
        {
            _file.Write(_unwritten.WrittenSpan, _length);
            _file.Sync();
            _length += _unwritten.WrittenCount;
        }

        _unwritten.ResetWrittenCount();
    }

    public void Dispose() => _file?.Dispose();

    /// <summary>Replaces the file by one with the results after the snapshot.</summary>
    private void Rewrite(long snapshotIndex)
    {
        _unwritten.ResetWrittenCount();
        foreach ((long index, byte[]? result) in _results)
        {
            if (index <= snapshotIndex)
                _results.Remove(index);
            else
                Encode(index, result);
        }

        directory.Replace(FileName, _unwritten.WrittenSpan, closeOld: Dispose);
        _file = directory.Disk.Open(_path, DiskOpen.ReadWrite);
        _length = _unwritten.WrittenCount;
        _compactedThrough = snapshotIndex;
    }

    private void Encode(long index, byte[]? result)
    {
        int size = HeaderSize + (result?.Length ?? 0);
        Span<byte> record = _unwritten.GetSpan(size)[..size];
        new ByteWriter(record[IndexAt..]).Put(index).Put(result?.Length ?? Refused).Put(result.AsSpan()).End();
        BinaryPrimitives.WriteUInt32LittleEndian(record, Crc32C.Of(record[IndexAt..]));
        _unwritten.Advance(size);
    }
}
