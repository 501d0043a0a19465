using System.Buffers.Binary;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>
/// Stops a node whose new build, while it replays the log after a restart, accepts or refuses other entries than the
/// earlier run did. A stricter parser would otherwise drop acknowledged commands, and a higher limit would apply
/// refused ones. An entry is "refused" if Apply throws an exception that fails only that command. The replay must still
/// run such an entry, because Apply may have changed the state before it threw.
/// </summary>
/// <remarks>
/// Only refused entries, and those that the operator has skipped, are listed. For example, _knownThrough = 9 and
/// _listed = {4, -7} mean that entry 4 was refused, 7 was skipped, and all others up to 9 were applied. The file has
/// two parts:
/// <code>
/// written as a whole    CRC-32C, id of the data directory (store id), _knownThrough, the listed indexes
/// appended later        an index and a check value for each further refusal
/// </code>
/// _knownThrough advances only when the node stops, so accepted entries cost no write. Nothing is synced, so after a
/// crash the file may cover fewer entries, but what it records is still true. Used by the apply loop, and by the node's
/// disposal once the loop has stopped.
/// </remarks>
internal sealed class RefusalRecord
{
    private const string FileName = ReplicaFiles.RefusalsName;

    private const int StoreIdAt = sizeof(uint);
    private const int AppliedIndexAt = StoreIdAt + sizeof(long);
    private const int HeaderSize = sizeof(uint) + (2 * sizeof(long));
    private const int AppendedSize = 2 * sizeof(long);
    private const int MinPruneCount = 1024;
    private const long NeedsRewrite = 0;
    private const long CheckMagic = 0x5246_5452_4546_5553; // "RFTREFUS"

    private readonly HashSet<long> _listed = [];
    private readonly ReplicaFiles _files;
    private readonly ILogger _logger;
    private long _knownThrough; // up to this index, an entry that is not listed was applied
    private long _fileLength; // or NeedsRewrite
    private int _pruneAt = MinPruneCount; // at this many indexes, those that a snapshot covers are dropped
    private bool _hasWarned;

    /// <summary>Reads the record. One that is damaged or belongs to other files is ignored.</summary>
    public RefusalRecord(ReplicaFiles files, ILogger logger)
    {
        _files = files;
        _logger = logger;
        if (!files.IsMember || !files.Directory.Disk.Exists(Path))
            return;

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
            return;

        _knownThrough = LongAt(bytes[AppliedIndexAt..]);
        _fileLength = file.Length;
        _listed.UnionWith(appended);
        for (bytes = bytes[HeaderSize..]; bytes.Length >= sizeof(long); bytes = bytes[sizeof(long)..])
            _listed.Add(LongAt(bytes));
    }

    private string Path => _files.Directory.PathOf(FileName);

    /// <summary>Checks an entry that Apply has accepted against the earlier runs.</summary>
    /// <exception cref="InvalidOperationException">An earlier run has refused the entry.</exception>
    public void OnAccepted(long index)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasRefused(index))
        {
            throw new InvalidOperationException(
                "The entry was refused before the restart, but is now applied. Keep refusing it, list it in "
                + $"{nameof(RaftNodeOptions.SkippedEntries)}, or take a snapshot with the earlier build first.");
        }
    }

    /// <summary>Checks an entry that Apply has refused against the earlier runs, and records it.</summary>
    /// <param name="index">The entry.</param>
    /// <param name="refusal">The state machine's exception.</param>
    /// <param name="mayWrite">False if the node has stopped, or its state has diverged.</param>
    /// <exception cref="InvalidOperationException">An earlier run has applied the entry.</exception>
    public void OnRefused(long index, Exception refusal, bool mayWrite)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
        {
            throw new InvalidOperationException(
                $"The entry was applied before the restart, but is now refused: {refusal.Message}", refusal);
        }

        bool isNew = _listed.Add(index);
        if (!isNew || !mayWrite)
            return;

        if (_fileLength == NeedsRewrite || _listed.Count >= _pruneAt)
        {
            WriteAll();
            return;
        }

        Span<byte> bytes = stackalloc byte[AppendedSize];
        new ByteWriter(bytes).Put(index).Put(CheckValueOf(index)).End();
        Write(bytes, _fileLength);
    }

    /// <summary>
    /// Records a skipped entry. If an earlier run applied it, the state now differs from that run's. Later entries may
    /// then rightly have other outcomes, so their recorded outcomes are discarded.
    /// </summary>
    public void OnSkipped(long index)
    {
        Affinity.Require(ThreadRole.Apply);
        if (WasApplied(index))
        {
            _knownThrough = index;
            _fileLength = NeedsRewrite;
            _listed.RemoveWhere(later => later > index);
        }

        _listed.Add(AsSkipped(index));
    }

    /// <summary>Called when the node stops. Records that all unlisted entries up to the index were applied.</summary>
    public void Save(long appliedIndex)
    {
        if (appliedIndex <= _knownThrough)
            return;

        _knownThrough = appliedIndex;
        WriteAll();
    }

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
    private long CheckValueOf(long index) => ~(index ^ _files.Identity.StoreId) ^ CheckMagic;

    private static long AsSkipped(long index) => -index;

    private bool WasRefused(long index) => _listed.Contains(index);

    private bool WasSkipped(long index) => _listed.Contains(AsSkipped(index));

    private bool WasApplied(long index) => index <= _knownThrough && !WasRefused(index) && !WasSkipped(index);

    /// <summary>Rewrites the file. Drops the indexes that the snapshot covers, which are never replayed.</summary>
    private void WriteAll()
    {
        long compacted = _files.Snapshots.Id.Last.Index;
        _listed.RemoveWhere(index => Math.Abs(index) <= compacted);
        _pruneAt = Math.Max(MinPruneCount, 2 * _listed.Count);

        Span<byte> bytes = new byte[HeaderSize + (_listed.Count * sizeof(long))];
        new ByteWriter(bytes[StoreIdAt..HeaderSize]).Put(_files.Identity.StoreId).Put(_knownThrough).End();
        foreach ((int position, long index) in _listed.Index())
            BinaryPrimitives.WriteInt64LittleEndian(bytes[(HeaderSize + (position * sizeof(long)))..], index);

        BinaryPrimitives.WriteUInt32LittleEndian(bytes, Crc32C.Of(bytes[StoreIdAt..]));
        Write(bytes, position: 0);
    }

    private void Write(ReadOnlySpan<byte> bytes, long position)
    {
        try
        {
            DiskOpen mode = position == 0 ? DiskOpen.Create : DiskOpen.ReadWrite;
            using IDiskFile file = _files.Directory.Disk.Open(Path, mode);
            file.Write(bytes, position);
            _fileLength = position + bytes.Length;
        }
        catch (Exception exception)
        {
            // The record is only a safeguard, so a failure must neither stop the node nor disturb its shutdown.
            if (!_hasWarned)
                _logger.LogWarning("Cannot write '{File}': {Reason}", Path, exception.Message);

            _hasWarned = true;
        }
    }
}
