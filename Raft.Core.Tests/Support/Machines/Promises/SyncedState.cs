using Raft.Storage;
using Raft.Storage.Log;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>
/// The term, vote and entries that a process has found or made durable. They are read from the bytes that would survive
/// a power cut, and not taken from the node. Each sync is read at once, so later damage does not blame the node.
/// </summary>
internal sealed class SyncedState(FaultyDisk disk)
{
    private readonly Dictionary<string, Segment> _segments = [];
    private readonly Dictionary<long, long> _termsByIndex = [];
    private readonly Dictionary<string, FaultyFile> _unsyncedRenames = [];
    private FaultyFile? _metadataFile;
    private Metadata _metadata = new(0, 0, 0, "", 0);
    private long _lastIndex;
    private long _snapshotIndex;

    public long Term => _metadata.Term;

    public int NodeId => _metadata.NodeId;

    /// <summary>Whether no restart could make the node vote for another candidate in a term.</summary>
    public bool HasVote(long term, int candidate) => Term > term || (Term == term && _metadata.VotedFor == candidate);

    /// <summary>The term of a synced entry; null if there is none at that index.</summary>
    public long? TermAt(long index) =>
        index <= _lastIndex && _termsByIndex.TryGetValue(index, out long term) ? term : null;

    /// <summary>The last index of the latest snapshot whose content and name were synced.</summary>
    public long SnapshotIndex(SnapshotStore store)
    {
        if (!_unsyncedRenames.ContainsKey(store.Path))
            _snapshotIndex = Math.Max(_snapshotIndex, store.Id.Last.Index);

        return _snapshotIndex;
    }

    /// <summary>Called for a file that exists, and is opened for writing.</summary>
    public void OnOpened(string path)
    {
        string name = Path.GetFileName(path);
        if (name == MetadataFile.FileName)
            _metadataFile = disk[path];
        else if (SegmentFile.TryParseName(Path.GetFileNameWithoutExtension(name), name, out _))
            AddSegment(path);

        OnSynced(path);
    }

    public void OnSynced(string path)
    {
        if (_unsyncedRenames.ContainsKey(path))
            return;

        if (_segments.TryGetValue(path, out Segment? segment))
            ReadRecords(segment);
        else if (_metadataFile is not null && Path.GetFileName(path) == MetadataFile.FileName)
            ReadMetadata(_metadataFile);
    }

    public void OnRenamed(string from, string to)
    {
        OnDeleted(from);
        _unsyncedRenames[to] = disk[to];
    }

    public void OnDeleted(string path)
    {
        _segments.Remove(path);
        _unsyncedRenames.Remove(path);
    }

    public void OnDirectorySynced()
    {
        foreach ((string path, FaultyFile file) in _unsyncedRenames)
        {
            if (!file.HasUnsyncedWrites)
                _unsyncedRenames.Remove(path);
        }
    }

    /// <summary>The product's readers need a disk. Reading the node's own would change its counters.</summary>
    private static FaultyDisk DiskWith(string path, ReadOnlySpan<byte> content)
    {
        FaultyDisk copy = new();
        using IDiskFile file = copy.Open(path, DiskOpen.Create);
        file.Write(content, 0);
        return copy;
    }

    private void ReadMetadata(FaultyFile file)
    {
        const string path = MetadataFile.FileName;
        try
        {
            _metadata = MetadataFile.Inspect(DiskWith(path, file.DurableContent), path).Current;
        }
        catch (StorageException)
        {
            // A damaged file keeps no new promise.
        }
    }

    private void AddSegment(string path)
    {
        ReadOnlySpan<byte> content = disk[path].DurableContent;
        FaultyDisk copy = DiskWith(path, content[..Math.Min(content.Length, SegmentFile.HeaderSize)]);
        using IDiskFile header = copy.Open(path, DiskOpen.Read);
        try
        {
            _segments[path] = new Segment(disk[path], SegmentFile.ReadHeader(header));
        }
        catch (StorageException)
        {
            _segments.Remove(path);
        }
    }

    private void ReadRecords(Segment segment)
    {
        while (segment.ReadNext() is { } record)
        {
            if (record.IsEntry)
                _termsByIndex[record.Id.Index] = record.Id.Term;
            else if (record.Kind == RecordKind.Reset)
                _termsByIndex.Clear();

            if (record.Kind is not (RecordKind.Compact or RecordKind.Mark))
                _lastIndex = record.Id.Index;
        }
    }

    private sealed class Segment(FaultyFile file, SegmentHeader header)
    {
        private LogPosition _next = new(header.Sequence, SegmentFile.HeaderSize);

        public LogRecord? ReadNext()
        {
            if (_next.Offset + LogRecord.HeadSize > file.DurableLength)
                return null;

            ReadOnlySpan<byte> rest = file.DurableContent[(int)_next.Offset..];
            if (!LogRecord.TryRead(rest, _next, out LogRecord record) || record.Size > rest.Length)
                return null;

            if (LogRecord.ChecksumIn(rest) != LogRecord.ChecksumOf(rest[..(int)record.Size], header.Salt))
                return null;

            _next = record.End;
            return record;
        }
    }
}
