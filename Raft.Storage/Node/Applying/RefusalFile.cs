using System.Buffers.Binary;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>
/// Stores a <see cref="RefusalRecord"/>: a list of the entries that the state machine has refused or skipped, and the
/// index through which that list is known to be complete.
/// </summary>
/// <remarks>
/// After a restart, the list shows whether the replay of the log refuses the same entries. The file has two parts:
/// <code>
/// written as a whole    CRC-32C, id of the data directory (store id), that index, the list
/// appended later        an index and a check value for each further refusal
/// </code>
/// </remarks>
internal sealed class RefusalFile(ReplicaFiles files, ILogger logger)
{
    private const string FileName = ReplicaFiles.RefusalsName;

    private const int StoreIdAt = sizeof(uint);
    private const int KnownThroughAt = StoreIdAt + sizeof(long);
    private const int HeaderSize = sizeof(uint) + (2 * sizeof(long));
    private const int AppendedSize = 2 * sizeof(long);
    private const long CheckMagic = 0x5246_5452_4546_5553; // "RFTREFUS"

    private long _fileLength; // 0 if the file is missing, unusable or outdated
    private bool _hasWarned;

    public bool CanAppend => _fileLength != 0;

    private string Path => files.Directory.PathOf(FileName);

    /// <summary>Reads the list. A file that is damaged or belongs to another directory is ignored.</summary>
    /// <returns>The index through which the list is complete.</returns>
    public long ReadInto(HashSet<long> listed)
    {
        if (!files.IsMember || !files.Directory.Disk.Exists(Path))
            return 0;

        using IDiskFile file = files.Directory.Disk.Open(Path, DiskOpen.Read);
        Span<byte> bytes = new byte[file.Length];
        bytes = bytes[..file.Read(bytes, 0)];

        // The appended refusals are not covered by the CRC, so take them off the end first.
        List<long> appended = [];
        while (EndsWithAppendedRefusal(bytes))
        {
            appended.Add(LongAt(bytes[^AppendedSize..]));
            bytes = bytes[..^AppendedSize];
        }

        if (!IsIntact(bytes) || LongAt(bytes[StoreIdAt..]) != files.Identity.StoreId)
            return 0;

        long knownThrough = LongAt(bytes[KnownThroughAt..]);
        _fileLength = file.Length;
        listed.UnionWith(appended);
        for (bytes = bytes[HeaderSize..]; bytes.Length >= sizeof(long); bytes = bytes[sizeof(long)..])
            listed.Add(LongAt(bytes));

        return knownThrough;
    }

    public void Append(long index)
    {
        Span<byte> bytes = stackalloc byte[AppendedSize];
        new ByteWriter(bytes).Put(index).Put(CheckValueOf(index)).End();
        Write(bytes, _fileLength, syncs: false);
    }

    public void Rewrite(long knownThrough, HashSet<long> listed, bool syncs)
    {
        Span<byte> bytes = new byte[HeaderSize + (listed.Count * sizeof(long))];
        new ByteWriter(bytes[StoreIdAt..HeaderSize]).Put(files.Identity.StoreId).Put(knownThrough).End();
        foreach ((int position, long index) in listed.Index())
            BinaryPrimitives.WriteInt64LittleEndian(bytes[(HeaderSize + (position * sizeof(long)))..], index);

        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes[StoreIdAt..]));
        Write(bytes, position: 0, syncs);
    }

    /// <summary>Clears CanAppend until the next Rewrite, because the stored list is no longer valid.</summary>
    public void MarkOutdated() => _fileLength = 0;

    private static long LongAt(ReadOnlySpan<byte> bytes) => BinaryPrimitives.ReadInt64LittleEndian(bytes);

    private static bool IsIntact(ReadOnlySpan<byte> bytes) =>
        bytes.Length >= HeaderSize && BinaryPrimitives.ReadUInt32LittleEndian(bytes) == Crc32C.Of(bytes[StoreIdAt..]);

    private bool EndsWithAppendedRefusal(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length < HeaderSize + AppendedSize)
            return false;

        ReadOnlySpan<byte> last = bytes[^AppendedSize..];
        long index = LongAt(last);
        long checkValue = LongAt(last[sizeof(long)..]);
        return checkValue == CheckValueOf(index);
    }

    /// <summary>The value that marks an appended index, and ties it to this directory.</summary>
    private long CheckValueOf(long index) => ~(index ^ files.Identity.StoreId) ^ CheckMagic;

    private void Write(ReadOnlySpan<byte> bytes, long position, bool syncs)
    {
        try
        {
            DiskOpen mode = position == 0 ? DiskOpen.Create : DiskOpen.ReadWrite;
            using IDiskFile file = files.Directory.Disk.Open(Path, mode);
            file.Write(bytes, position);
            if (syncs)
            {
                file.Sync();
                files.Directory.Disk.SyncDirectory(files.Path);
            }

            _fileLength = position + bytes.Length;
        }
        catch (Exception exception)
        {
            // The record is only a safeguard, so a failure must neither stop the node nor disturb its shutdown.
            if (!_hasWarned)
                logger.LogWarning("Cannot write '{File}': {Reason}", Path, exception.Message);

            _hasWarned = true;
        }
    }
}
