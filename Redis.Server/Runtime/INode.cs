namespace Redis.Server.Runtime;

/// <summary>A node, as <see cref="NodeProcess"/> starts and stops it.</summary>
internal interface INode : IAsyncDisposable
{
    /// <summary>Completes after SHUTDOWN or the node's removal from the cluster; faults on a fatal error.</summary>
    Task Ended { get; }

    /// <summary>Completes when the stored data is loaded. Until then, data commands get LOADING.</summary>
    Task Loaded { get; }

    /// <summary>Counts the ticks of Raft's clock, each of which needs the consensus lock. Thread-safe.</summary>
    long Ticks { get; }

    /// <summary>How long the running sync of the log, or of the term and vote, has taken so far. Thread-safe.</summary>
    TimeSpan DiskWait { get; }

    /// <summary>
    /// Whether a Redis depends on the end of a clean stop for its data: one that may take over the directory, or a
    /// replica. Thread-safe.
    /// </summary>
    bool MustFinishStop { get; }

    /// <summary>Opens the data directory, restores the state and listens.</summary>
    /// <exception cref="Raft.Storage.StorageException">The data cannot be used.</exception>
    /// <exception cref="System.Net.Sockets.SocketException">A port cannot be listened on.</exception>
    Task StartAsync();

    /// <summary>Transfers leadership, completes the requests in flight, and closes everything.</summary>
    Task StopAsync();

    /// <summary>Closes the ports and the clients' connections at once. Thread-safe.</summary>
    void Disconnect();
}
