using Raft.Storage;

namespace Redis.Server.Snapshots;

/// <summary>
/// A snapshot file cannot be loaded, and the cause is not a fault of this node's disk. The message names the cause and
/// the remedy.
/// </summary>
internal sealed class SnapshotRefusedException(string file, string what, string advice, Exception cause)
    : StorageException($"'{file}' {what}: {Printable(cause).Message}. Nothing was changed. {advice}", cause)
{
    /// <summary>The cause, with a message in which a key's bytes are escaped.</summary>
    public static Exception Printable(Exception cause) =>
        cause is RdbFormatException { BadKey: { } key } && cause.Message.AsSpan().ContainsAnyExceptInRange(' ', '~')
            ? ErrorOf(key) : cause;

    public static SnapshotRefusedException ForBadKey(string file, BadKey key) => new(
        file, "is whole, but cannot be loaded by this version",
        "If a newer version made the file, start that. If other nodes are running, delete the key there, and replace "
            + $"this node. Otherwise, recover {Tools.BadKeyRemover.Option} DIRECTORY keeps all other keys.",
        ErrorOf(key));

    /// <summary>This node's own snapshot is undamaged, but has a newer format.</summary>
    public static SnapshotRefusedException ForNewerVersion(string file, Exception cause) => new(
        file, "is whole, but cannot be loaded by this version",
        "Start the version of this program that made the file, or a newer one.", cause);

    /// <summary>A file to import holds something that this server does not support.</summary>
    public static SnapshotRefusedException ForUnsupported(string file, Exception cause) => new(
        file, "is whole, but cannot be loaded here",
        "Remove what is named on the server that made the file, save there again, and put the new file here.", cause);

    /// <summary>
    /// The data does not fit in memory. Its size is unknown, except for what the file's writer has recorded, if any.
    /// </summary>
    public static SnapshotRefusedException ForTooLarge(string path, long recordedBytes, Exception cause)
    {
        long least = HeapBudget.ContainerMegabytesFor(HeapBudget.DataCapacity(NodeHeap.OfProcess.Bytes));
        long likely = HeapBudget.ContainerMegabytesFor(recordedBytes);
        return new(path, "holds more data than this node has memory for",
            $"Give it more memory: a container needs a limit of at least {least} MB"
                + (likely > least ? $", and probably {likely} MB." : "."), cause);
    }

    /// <summary>A file to import was damaged when it was copied.</summary>
    public static SnapshotRefusedException ForDamagedCopy(string file, Exception cause) => new(
        file, "is damaged",
        "Copy it once more from the server that made it; redis-check-rdb tells there whether that one is in order.",
        cause);

    private static RdbFormatException ErrorOf(BadKey key) => new($"{key}") { BadKey = key };
}
