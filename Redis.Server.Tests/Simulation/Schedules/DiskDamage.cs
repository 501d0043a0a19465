using Raft.Core.Tests.Harness;
using Raft.Storage;
using Raft.Storage.Log;

namespace Redis.Server.Tests.Simulation;

/// <summary>The files whose bits a simulation flips.</summary>
public enum DamagedFile
{
    Log,
    SegmentHeader,
    Snapshot,
    Metadata,
    BothMetadataCopies,
}

/// <summary>Flips bits in the files of a running node, and knows which of them are still wrong.</summary>
internal sealed class DiskDamage(SimulatedNode node)
{
    private const int Mask = 0x10;

    // The cluster id, which is the same in every version of the metadata file.
    private const int ClusterIdOffset = 44;
    private const int SecondCopyOffset = 4096;

    private readonly List<Flipped> _flipped = [];

    /// <summary>Whether any bit was ever flipped.</summary>
    public bool HasOccurred => _flipped.Count > 0;

    /// <summary>Whether a file that a start would read has a flipped bit.</summary>
    public bool IsPresent => _flipped.Exists(IsWrong);

    private ReplicaFiles Files => node.Server.Host.Replica.Files!;

    /// <summary>Omits compacted segments that await their removal, which the scrubber skips.</summary>
    private SegmentFile[] Segments =>
        Array.FindAll(Files.Log!.Segments.All, segment => segment.Sequence >= Files.Log!.FirstSegmentInUse);

    /// <summary>Flips a bit, if the node has such a file. The number selects the place.</summary>
    public void Flip(DamagedFile file, int place)
    {
        switch (file)
        {
            case DamagedFile.Log when ProvenRecords(prefersUnapplied: place % 3 != 0) is { Count: > 0 } records:
                (string path, LogRecord record) = records[place % records.Count];
                Flip(path, record.Position.Offset + (place % record.Size));
                break;
            case DamagedFile.SegmentHeader when Segments is { Length: > 0 } segments:
                Flip(segments[place % segments.Length].File.Path, place % 64);
                break;
            case DamagedFile.Snapshot when Files.Snapshots.Exists:
                Flip(Files.Snapshots.Path, place % Files.Snapshots.Size);
                break;
            case DamagedFile.Metadata:
                FlipMetadata(place % 2, place);
                break;
            case DamagedFile.BothMetadataCopies:
                FlipMetadata(0, place);
                FlipMetadata(1, place);
                break;
        }
    }

    /// <summary>Flips a bit in the payload of an entry.</summary>
    public void FlipEntry(long index)
    {
        (string path, LogRecord record) = Records().Last(one => one.Record.IsEntry && one.Record.Id.Index == index);
        Flip(path, record.End.Offset - 1);
    }

    /// <summary>What an operator does who has intact copies of the files.</summary>
    public void Undo() =>
        _flipped.FindAll(IsWrong).ForEach(flipped => flipped.File.Corrupt(flipped.Offset, Mask));

    private void FlipMetadata(int copy, int place) => Flip(Path.Combine(Files.Path, MetadataFile.FileName),
        (copy * SecondCopyOffset) + ClusterIdOffset + (place % Metadata.MaxClusterIdLength));

    private void Flip(string path, long offset)
    {
        if (!node.Disk.Exists(path) || _flipped.Exists(other => other.Path == path && other.Offset == offset))
            return;

        FaultyFile file = node.Disk[path];
        file.Corrupt(offset, Mask);
        _flipped.Add(new Flipped(path, file, offset, ByteAt(file, offset)));
    }

    private bool IsWrong(Flipped flipped) => node.Disk.Exists(flipped.Path) && node.Disk[flipped.Path] == flipped.File
        && ByteAt(flipped.File, flipped.Offset) == flipped.Value;

    private static byte ByteAt(FaultyFile file, long offset)
    {
        Span<byte> value = stackalloc byte[1];
        file.Read(value, offset);
        return value[0];
    }

    /// <summary>
    /// The records that a later record proves to have been durable. Without that proof, recovery cannot tell damage
    /// from a torn write.
    /// </summary>
    private List<(string Path, LogRecord Record)> ProvenRecords(bool prefersUnapplied)
    {
        List<(string Path, LogRecord Record)> records = [.. Records()];
        LogPosition proven = records.Select(one => one.Record.Durable).DefaultIfEmpty().Max();
        records.RemoveAll(one => one.Record.End > proven);

        // Few entries wait to be applied, so an even choice would rarely hit one.
        List<(string Path, LogRecord Record)> unapplied =
            records.FindAll(one => one.Record.Id.Index > node.AppliedIndex);
        return prefersUnapplied && unapplied.Count > 0 ? unapplied : records;
    }

    private IEnumerable<(string Path, LogRecord Record)> Records()
    {
        RaftLog log = Files.Log!;
        foreach (SegmentFile segment in Segments)
        {
            RecordReader reader = new(segment);
            long end = log.DurableBytesOf(segment.Sequence);
            for (long at = SegmentFile.HeaderSize; at < end && reader.TryRead(at, out LogRecord read); at += read.Size)
                yield return (segment.File.Path, read);
        }
    }

    private sealed record Flipped(string Path, FaultyFile File, long Offset, byte Value);
}
