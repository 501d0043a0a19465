using Raft.Storage;

namespace Redis.Server;

/// <summary>
/// A snapshot file cannot be loaded, and no disk of this node is to blame. The message names cause and what to do.
/// </summary>
internal sealed class SnapshotRefusedException(string file, string what, string advice, Exception cause)
    : StorageException($"'{file}' {what}: {cause.Message}. Nothing was changed. {advice}", cause)
{
    /// <summary>This node's own snapshot is as it was written.</summary>
    public static SnapshotRefusedException OfNewerVersion(string file, Exception cause) => new(
        file, "is whole, but cannot be loaded by this version",
        "Start the version of this program that made the file, or a newer one.", cause);

    /// <summary>A file to begin a cluster with holds what this server does not have.</summary>
    public static SnapshotRefusedException OfUnsupported(string file, Exception cause) => new(
        file, "is whole, but cannot be loaded here",
        "Remove what is named on the server that made the file, save there again, and put the new file here.", cause);

    /// <summary>A file to begin a cluster with did not arrive as it was written.</summary>
    public static SnapshotRefusedException OfDamagedCopy(string file, Exception cause) => new(
        file, "is damaged",
        "Copy it once more from the server that made it; redis-check-rdb tells there whether that one is in order.",
        cause);
}
