using Raft.Core;
using Raft.Storage.Disk;
using Raft.Storage.Log;
using Raft.Storage.Node;

namespace Raft.Storage;

/// <summary>Prints and checks log files offline. It changes nothing, and takes no lock.</summary>
internal static class LogTool
{
    // The dot and the ten digits that end the name of a segment.
    private const int SequenceLength = 11;

    // Ten digits of a date or a Unix time are never below this.
    private const uint LowestDate = 100_000_000;

    private static readonly PosixDisk Disk = new();

    /// <summary>Prints a segment file with a description of each entry.</summary>
    /// <param name="file">A segment of the log.</param>
    /// <param name="output">Receives the human-readable listing.</param>
    /// <param name="describe">Describes an application entry in one line, or returns null to omit it.</param>
    /// <param name="isSearch">
    /// True to list only the entries that <paramref name="describe"/> selects, and the records that truncate or reset
    /// the log. False to list all of Raft's own records too.
    /// </param>
    public static bool Show(string file, TextWriter output, Func<ReadOnlySpan<byte>, string?> describe, bool isSearch)
    {
        try
        {
            using IDiskFile opened = Disk.Open(file, DiskOpen.Read);
            SegmentHeader header = SegmentFile.ReadHeader(opened);
            output.WriteLine($"file       {file}");
            output.WriteLine($"cluster    {header.ClusterId}");
            output.WriteLine($"node       {header.NodeId}");
            output.WriteLine($"segment    {header.Sequence}");
            output.WriteLine();
            output.WriteLine($"{"offset",10} {"kind",-13} {"term",8} {"index",12} {"bytes",10}  time");
            ShowRecords(opened, new RecordReader(opened, header.Sequence, header.Salt), output, describe, isSearch);
            return true;
        }
        catch (Exception e) when (e is StorageException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine(e.Message);
            return false;
        }
    }

    /// <summary>The file names of all log segments in a directory, sorted by log name and sequence number.</summary>
    public static IEnumerable<string> SegmentsIn(string directory) => Disk.List(directory)
        .Where(name => name.Length > SequenceLength && SegmentFile.TryParseName(name[..^SequenceLength], name, out _))
        .GroupBy(name => name[..^SequenceLength], StringComparer.Ordinal)
        .Where(files => IsLog(directory, files.Key, files))
        .SelectMany(files => files)
        .Order(StringComparer.Ordinal);

    /// <summary>The names of the logs in a directory.</summary>
    public static string[] LogsIn(string directory) =>
        [.. SegmentsIn(directory).Select(name => name[..^SequenceLength]).Distinct()];

    /// <summary>Checks one log as recovery at startup would.</summary>
    /// <param name="directory">The data directory.</param>
    /// <param name="log">The name of the log.</param>
    /// <param name="output">Receives the human-readable result.</param>
    /// <param name="owner">The node that the log must belong to; null for any.</param>
    /// <returns>The log's base: the entry before its first one.</returns>
    /// <exception cref="StorageException">It is damaged, or belongs to another node.</exception>
    public static EntryId Verify(string directory, string log, TextWriter output, Metadata? owner)
    {
        if (owner is not null)
            CheckOwner(directory, log, owner);

        LogRecovery recovery = LogRecovery.Inspect(Disk, directory, log);
        EntryTable entries = recovery.Entries;
        output.WriteLine(
            $"{log}: {recovery.Segments.Count} files, begins after entry {entries.Base}, last entry {entries.Last}, "
            + $"{entries.Last.Index - entries.Base.Index} entries.");
        foreach (string warning in recovery.Warnings)
            output.WriteLine($"warning: {warning}");

        output.WriteLine("The log is sound.");
        return entries.Base;
    }

    /// <summary>Reads a metadata file, and repairs nothing.</summary>
    /// <returns>The metadata, and whether the two redundant copies in the file are intact and agree.</returns>
    /// <exception cref="StorageException">Both copies are damaged, or of a newer format.</exception>
    public static (Metadata Current, bool IsWhole) ReadMetadata(string path) => MetadataFile.Inspect(Disk, path);

    /// <summary>Checks the snapshot of a <see cref="RaftNode{TResult}"/>, and returns its last entry.</summary>
    /// <param name="path">The file.</param>
    /// <param name="clusterId">The cluster that it must belong to; null for any.</param>
    /// <exception cref="StorageException">It is damaged, or belongs to another cluster.</exception>
    public static EntryId VerifyNodeSnapshot(string path, string? clusterId)
    {
        using DiskFileStream file = new(Disk.Open(path, DiskOpen.Read));
        return NodeSnapshot.Read(file, path, clusterId, out _, out _).Id.Last;
    }

    /// <summary>Tells a log, even one whose headers are all damaged, from copies such as dump.rdb.1798762117.</summary>
    private static bool IsLog(string directory, string log, IEnumerable<string> files)
    {
        bool mayBeCopies = File.Exists(Path.Combine(directory, log));
        return files.Any(name => SegmentFile.TryParseName(log, name, out uint sequence)
            && ((sequence < LowestDate && !mayBeCopies) || HasHeader(name, sequence)));

        bool HasHeader(string name, uint sequence) =>
            SegmentFile.TryReadHeader(Disk, Path.Combine(directory, name), out SegmentHeader header)
            && header.Sequence == sequence;
    }

    private static void CheckOwner(string directory, string log, Metadata owner)
    {
        foreach (string name in SegmentsIn(directory).Where(name => SegmentFile.TryParseName(log, name, out _)))
        {
            using IDiskFile file = Disk.Open(Path.Combine(directory, name), DiskOpen.Read);
            SegmentHeader header = SegmentFile.ReadHeader(file);
            if ((header.ClusterId, header.NodeId) != (owner.ClusterId, owner.NodeId))
            {
                throw new ForeignFileException(file.Path, $"node {header.NodeId} of cluster '{header.ClusterId}'",
                    $"node {owner.NodeId} of cluster '{owner.ClusterId}'");
            }
        }
    }

    private static void ShowRecords(IDiskFile file, RecordReader reader, TextWriter output,
        Func<ReadOnlySpan<byte>, string?> describe, bool isSearch)
    {
        long offset = SegmentFile.HeaderSize;
        byte[] payload = [];
        for (; reader.TryRead(offset, out LogRecord record); offset += record.Size)
        {
            bool removesEntries = record.Kind is RecordKind.Truncate or RecordKind.Reset;

            // The description to print after the record's columns; null omits the record.
            string? text = isSearch && !removesEntries ? null : "";
            if (record.Kind == RecordKind.Application)
            {
                ReadOnlySpan<byte> bytes = reader.Payload(record);
                // A payload that exceeds the reader's buffer is truncated, so read it from the file instead.
                if (bytes.Length < record.PayloadLength)
                {
                    if (payload.Length < record.PayloadLength)
                        payload = new byte[record.PayloadLength];
                    int count = file.Read(payload.AsSpan(0, record.PayloadLength), offset + LogRecord.HeadSize);
                    bytes = payload.AsSpan(0, count);
                }

                text = describe(bytes);
            }

            if (text is null)
                continue;

            string time = TimeColumnOf(reader, record);
            output.WriteLine(
                $"{offset,10} {record.Kind,-13} {record.Id.Term,8} {record.Id.Index,12} "
                + $"{record.PayloadLength,10}  {time}"
                + (text.Length > 0 ? $"  {text}" : ""));
        }

        output.WriteLine(reader.HasContent(offset)
            ? $"{offset,10} not a valid record; verify the directory to learn whether it matters"
            : $"{offset,10} end");
    }

    /// <summary>An entry's time. The record that starts a segment shows the log's base there instead.</summary>
    private static string TimeColumnOf(RecordReader reader, LogRecord record)
    {
        if (record.IsEntry)
        {
            long milliseconds = Math.Clamp(record.Time, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds());
            return DateTimeOffset.FromUnixTimeMilliseconds(milliseconds).ToString("u");
        }

        return record.Kind == RecordKind.Start ? $"base {LogRecord.ReadBase(reader.Payload(record))}" : "";
    }
}
