using System.IO.Hashing;

namespace Redis.Server.Modules.Backups;

/// <summary>Reads and verifies a node's snapshot, which is an RDB file, without loading its keys.</summary>
internal static class SnapshotFile
{
    /// <summary>Reads the Raft group's id and the last included log entry from a snapshot's header.</summary>
    /// <exception cref="InvalidDataException">The file is corrupt, or is an RDB file without Raft metadata.</exception>
    public static (string GroupId, LogPoint Last) ReadPosition(Stream file)
    {
        try
        {
            RdbReader reader = new(file, new DataOptions());
            reader.ReadFields();
            SnapshotFields fields = SnapshotFields.Read(reader.Extras) ?? throw new FormatException("no node wrote it");
            return (fields.ClusterId, new LogPoint(fields.Last, fields.Time));
        }
        catch (Exception exception) when (exception is RdbFormatException or FormatException or EndOfStreamException)
        {
            throw new InvalidDataException($"the snapshot cannot be read: {exception.Message}", exception);
        }
    }

    /// <summary>Copies a snapshot and verifies its CRC-64.</summary>
    /// <exception cref="InvalidDataException">The file is truncated or corrupt.</exception>
    public static void Copy(Stream from, Stream to, CancellationToken stop)
    {
        byte[] buffer = new byte[256 * 1024];
        Crc64 residue = new(RdbFormat.Crc);
        bool hasContent = false;
        while (from.Read(buffer) is > 0 and int count)
        {
            stop.ThrowIfCancellationRequested();
            hasContent = hasContent || buffer.AsSpan(0, count).ContainsAnyExcept((byte)0);
            residue.Append(buffer.AsSpan(0, count));
            to.Write(buffer, 0, count);
        }

        // The CRC of a message followed by its own CRC is zero. The CRC of an empty or zero-filled file is zero too, so
        // such a file is rejected separately.
        if (residue.GetCurrentHashAsUInt64() != 0 || !hasContent)
            throw new InvalidDataException("it is damaged: its checksum does not match");
    }
}
