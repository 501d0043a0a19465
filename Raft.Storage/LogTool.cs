using Raft.Core;

namespace Raft.Storage;

/// <summary>Describes an application entry in one line, or returns null to omit the entry.</summary>
internal delegate string? EntryDescriber(ReadOnlySpan<byte> payload);

/// <summary>Prints and checks log files offline. It changes nothing, and takes no lock.</summary>
public static class LogTool
{
    // The dot and the ten digits that end the name of a segment.
    private const int SequenceLength = 11;

    private static readonly PosixDisk Disk = new();

    /// <summary>Prints the header and every record of one file, and where the records end.</summary>
    /// <returns>Whether the header could be read.</returns>
    public static bool Show(string file, TextWriter output) => Show(file, output, static _ => "", isSearch: false);

    /// <summary>Prints a segment file with a description of each entry.</summary>
    /// <param name="file">A segment of the log.</param>
    /// <param name="output">Receives the human-readable listing.</param>
    /// <param name="describe">Decodes application entries.</param>
    /// <param name="isSearch">Whether to omit Raft's own records, except truncations and resets.</param>
    internal static bool Show(string file, TextWriter output, EntryDescriber describe, bool isSearch)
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

    /// <summary>Checks all logs in a directory as recovery at startup would.</summary>
    /// <returns>Whether they are intact. The snapshot and the metadata are not checked.</returns>
    public static bool Verify(string directory, TextWriter output)
    {
        try
        {
            string[] logs = LogsIn(directory);
            if (logs.Length == 0)
            {
                output.WriteLine($"There is no log in '{directory}'.");
                return false;
            }

            foreach (string log in logs)
                Verify(directory, log, output);

            return true;
        }
        catch (Exception e) when (e is StorageException or IOException or UnauthorizedAccessException)
        {
            output.WriteLine(e.Message);
            return false;
        }
    }

    /// <summary>The segments of all logs in a directory, each log's in order.</summary>
    internal static IEnumerable<string> SegmentsIn(string directory) => Disk.List(directory)
        .Where(name => name.Length > SequenceLength && SegmentFile.TryParseName(name[..^SequenceLength], name, out _))
        .Order(StringComparer.Ordinal);

    /// <summary>The names of the logs in a directory.</summary>
    internal static string[] LogsIn(string directory) =>
        [.. SegmentsIn(directory).Select(name => name[..^SequenceLength]).Distinct()];

    /// <summary>Checks one log.</summary>
    /// <returns>The log's base: the entry before its first one.</returns>
    /// <exception cref="StorageException">It is damaged.</exception>
    internal static EntryId Verify(string directory, string log, TextWriter output)
    {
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

    private static void ShowRecords(IDiskFile file, RecordReader reader, TextWriter output, EntryDescriber describe,
        bool isSearch)
    {
        long offset = SegmentFile.HeaderSize;
        byte[] payload = [];
        for (; reader.TryRead(offset, out LogRecord record); offset += record.Size)
        {
            string? text = !isSearch || record.Kind is RecordKind.Truncate or RecordKind.Reset ? "" : null;
            if (record.Kind == RecordKind.Application)
            {
                ReadOnlySpan<byte> bytes = reader.Payload(record);
                if (bytes.Length < record.PayloadLength)
                {
                    payload = payload.Length < record.PayloadLength ? new byte[record.PayloadLength] : payload;
                    bytes = payload.AsSpan(0, file.Read(payload.AsSpan(0, record.PayloadLength),
                        offset + LogRecord.HeadSize));
                }

                text = describe(bytes);
            }

            if (text is null)
                continue;

            string time = record.IsEntry
                ? DateTimeOffset.FromUnixTimeMilliseconds(
                    Math.Clamp(record.Time, 0, DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())).ToString("u")
                : record.Kind == RecordKind.Start ? $"base {LogRecord.ReadBase(reader.Payload(record))}" : "";
            output.WriteLine(
                $"{offset,10} {record.Kind,-13} {record.Id.Term,8} {record.Id.Index,12} "
                + $"{record.PayloadLength,10}  {time}"
                + (text.Length > 0 ? $"  {text}" : ""));
        }

        output.WriteLine(reader.HasContent(offset)
            ? $"{offset,10} not a valid record; verify the directory to learn whether it matters"
            : $"{offset,10} end");
    }
}
