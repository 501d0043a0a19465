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
/// A record is little-endian: the CRC-32C of the rest (4 bytes), the entry's index (8), a length (4), and the
/// outcome. The length is n for a result of n bytes, -2 - n for a refusal, and -1 for a refusal that is not remembered.
/// Reading ends at the first damaged record, which a crash has torn.
/// </para>
/// </remarks>
internal sealed class ResultJournal(DataDirectory directory) : IDisposable
{
    private const string FileName = ReplicaFiles.ResultsName;
    private const int IndexAt = sizeof(uint); // after the checksum, which covers everything from here
    private const int LengthAt = IndexAt + sizeof(long);
    private const int HeaderSize = LengthAt + sizeof(int);
    private const int Forgotten = -1;
    private const int EmptyRefusal = -2;

    private readonly string _path = directory.PathOf(FileName);
    private readonly Dictionary<long, TokenOutcome?> _results = [];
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
            bool isRefusal = length <= EmptyRefusal;
            int size = isRefusal ? EmptyRefusal - length : Math.Max(length, 0);
            if (size > file.Length - offset)
                return;

            byte[] result = new byte[size];
            offset += file.Read(result, offset);
            uint checksum = Crc32C.Append(Crc32C.Of(header.AsSpan(IndexAt)), result);
            if (checksum != BinaryPrimitives.ReadUInt32LittleEndian(header))
                return;

            long index = BinaryPrimitives.ReadInt64LittleEndian(header.AsSpan(IndexAt));
            _results[index] = length == Forgotten ? null : new TokenOutcome(result, isRefusal);
        }
    }

    /// <summary>Finds the outcome of an entry; it is null for a refusal that is not remembered.</summary>
    public bool TryFind(long index, out TokenOutcome? result) => _results.TryGetValue(index, out result);

    /// <summary>Adds the outcome of an entry. It is durable after <see cref="Sync"/>.</summary>
    public void Add(long index, TokenOutcome? result)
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
        foreach ((long index, TokenOutcome? result) in _results)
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

    private void Encode(long index, TokenOutcome? result)
    {
        byte[] bytes = result?.Bytes ?? [];
        int length = result switch
        {
            null => Forgotten,
            { IsRefusal: true } => EmptyRefusal - bytes.Length,
            _ => bytes.Length,
        };
        int size = HeaderSize + bytes.Length;
        Span<byte> record = _unwritten.GetSpan(size)[..size];
        new ByteWriter(record[IndexAt..]).Put(index).Put(length).Put(bytes.AsSpan()).End();
        BinaryPrimitives.WriteUInt32LittleEndian(record, Crc32C.Of(record[IndexAt..]));
        _unwritten.Advance(size);
    }
}
