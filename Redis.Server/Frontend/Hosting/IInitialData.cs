using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Files of another server in the data directory, other than an RDB file, that seed a new cluster.</summary>
internal interface IInitialData
{
    /// <exception cref="StorageException">The files are incomplete.</exception>
    bool Exists { get; }

    /// <summary>Loads the files; false if there are none, or the RDB file takes precedence.</summary>
    /// <exception cref="StorageException">The files cannot be loaded.</exception>
    bool TryLoad(InitialLoad load);
}

/// <summary>What the host provides for loading <see cref="IInitialData"/>.</summary>
/// <param name="RdbPath">Another server's RDB file in the data directory, or null.</param>
/// <param name="LoadRdb">Replaces the data with the RDB image at the start of a file, and returns its length.</param>
/// <param name="RunOnApplyThread">Runs an action on the apply thread and waits for it.</param>
/// <param name="Stop">Signaled when the node stops.</param>
internal sealed record InitialLoad(
    string? RdbPath, Func<FileStream, long> LoadRdb, Action<Action> RunOnApplyThread, CancellationToken Stop);
