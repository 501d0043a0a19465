using Raft.Storage.Disk;

namespace Raft.Storage;

/// <summary>
/// The stored data is unusable, or the disk failed. The message names the file, the cause and the remedy.
/// </summary>
public class StorageException : Exception
{
    /// <summary>What to do with a node that cannot start from its files.</summary>
    internal const string Remedy =
        "Keep the files. If the other nodes are a majority, replace the node: remove it from the cluster, and let a "
        + "new one join with an empty directory. Otherwise recover from a surviving node's files, or restore a backup.";

    /// <inheritdoc/>
    public StorageException(string message)
        : base(message)
    {
    }

    /// <inheritdoc/>
    public StorageException(string message, Exception cause)
        : base(message, cause)
    {
    }

    /// <inheritdoc/>
    public override string Message => WayOut is null ? base.Message : $"{base.Message} {WayOut}";

    /// <summary>What is lost or damaged, without the advice; null for any other fault.</summary>
    internal string? Finding { get; init; }

    /// <summary>Advice that only the program which hosts the node can give.</summary>
    internal string? WayOut { get; set; }
}

/// <summary>Another process uses the data directory.</summary>
public sealed class DataDirectoryLockedException(string directory)
    : StorageException(
        $"The data directory '{directory}' is in use by another process. "
        + "Stop that process, or give this node a directory of its own.")
{
    /// <summary>The path of the locked directory.</summary>
    public string Directory { get; } = directory;
}

/// <summary>A file belongs to another cluster or another node.</summary>
public sealed class ForeignFileException(string file, string belongsTo, string expected)
    : StorageException(
        $"'{file}' belongs to {belongsTo}, but this is {expected}. Start the node with its own data directory.")
{
    /// <summary>The path of the foreign file.</summary>
    public string File { get; } = file;
}

/// <summary>
/// Durable data is corrupt or missing. Continuing could lose acknowledged entries, so the files are left unchanged and
/// the node must not start.
/// </summary>
public sealed class LogDamagedException : StorageException
{
    /// <summary>Creates the exception for a file that cannot be read at an offset.</summary>
    public LogDamagedException(string file, long offset, string what)
        : base($"'{file}' is damaged at offset {offset}: {what} Entries that this node acknowledged may be lost, so it "
            + $"does not start, and nothing was changed. Check the disk. {Remedy}")
    {
        File = file;
        Offset = offset;
        Finding = $"'{file}' is damaged at offset {offset}: {what}";
    }

    internal LogDamagedException(Loss loss)
        : base($"{loss.Text} Entries or a vote that this node acknowledged may be lost, so it does not start, and "
            + $"nothing was changed. Put back what is missing, if you have it. {Remedy}")
    {
        File = loss.File;
        Offset = loss.Offset;
        Finding = loss.Text;
    }

    /// <summary>The path of the damaged file.</summary>
    public string File { get; }

    /// <summary>Byte offset of the damage.</summary>
    public long Offset { get; }
}

/// <summary>The snapshot file is corrupt, or inconsistent with the log.</summary>
public sealed class SnapshotDamagedException : StorageException
{
    private const string Advice = $" Nothing was changed. Put the right file back, if you have it. {Remedy}";

    /// <summary>Creates the exception for a snapshot whose content cannot be read.</summary>
    public SnapshotDamagedException(string file, Exception cause)
        : base($"The snapshot '{file}' is damaged: {cause.Message}.{Advice}", cause) =>
        Finding = $"The snapshot '{file}' is damaged: {cause.Message}.";

    /// <summary>Creates the exception for a snapshot that does not belong to this node's data.</summary>
    public SnapshotDamagedException(string file, string what)
        : base($"The snapshot '{file}' {what}.{Advice}") => Finding = $"The snapshot '{file}' {what}.";
}
