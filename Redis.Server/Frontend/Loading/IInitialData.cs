using Raft.Storage;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Imports the initial data of a new cluster from files that a Redis has left in the data directory, such as its
/// append-only file. A plain RDB file is loaded without this interface.
/// </summary>
internal interface IInitialData
{
    /// <summary>Whether the data directory has such files.</summary>
    /// <exception cref="StorageException">The files are incomplete.</exception>
    bool Exists { get; }

    /// <summary>
    /// Loads the files. Returns false if there are none, or if an RDB file is newer and should be loaded instead.
    /// </summary>
    /// <exception cref="StorageException">The files cannot be loaded.</exception>
    bool TryLoad(InitialLoad load);

    /// <summary>Such files, unless they hold just what <see cref="Export"/> has left; otherwise null.</summary>
    /// <param name="snapshot">The node's snapshot file.</param>
    RedisWrites? FindWrites(string snapshot);

    /// <summary>
    /// Sets such files aside, and leaves one from which Redis refuses to start. Does nothing unless there are such
    /// files, or a Redis with this configuration would look for them.
    /// </summary>
    /// <param name="snapshot">The node's snapshot file. An unchanged export of it is not kept.</param>
    /// <param name="keptPathOf">Gives the new path for a file or folder of this name.</param>
    void Supersede(string snapshot, Func<string, string> keptPathOf);

    /// <summary>Replaces the file that <see cref="Supersede"/> has left, if any, with a snapshot's data.</summary>
    /// <returns>Whether there was such a file.</returns>
    bool Export(string snapshot);
}

/// <summary>Files in the data directory to which a Redis has written.</summary>
/// <param name="Path">Their folder, or the single file.</param>
/// <param name="BeganAt">When the data was saved with which they begin; null if they do not say.</param>
/// <param name="WrittenAt">Their latest modification time.</param>
internal sealed record RedisWrites(string Path, DateTime? BeganAt, DateTime WrittenAt);

/// <summary>What the host provides for loading <see cref="IInitialData"/>.</summary>
/// <param name="RdbPath">Another server's RDB file in the data directory, or null.</param>
/// <param name="LoadRdb">Replaces the data with the RDB image at the start of a file, and returns its length.</param>
/// <param name="RunOnApplyThread">Runs an action on the apply thread and waits for it.</param>
/// <param name="Stop">Signaled when the node stops.</param>
internal sealed record InitialLoad(
    string? RdbPath, Func<FileStream, long> LoadRdb, Action<Action> RunOnApplyThread, CancellationToken Stop);
