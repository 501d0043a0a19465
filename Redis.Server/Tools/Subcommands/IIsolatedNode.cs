using Raft.Core;

namespace Redis.Server.Tools.Subcommands;

/// <summary>A node that works on a data directory without listening or connecting to peers.</summary>
internal interface IIsolatedNode : IDisposable
{
    /// <summary>The state of Raft, which runs after <see cref="OpenAsync"/> if the directory has a cluster.</summary>
    RaftStatus? Status { get; }

    /// <summary>The replicated state.</summary>
    CommandContext State { get; }

    long AppliedIndex { get; }

    /// <summary>Whether a node would start held from these files, because of its crashes or a skip.</summary>
    bool WouldBeHeld { get; }

    /// <summary>The error that has stopped the node, or null.</summary>
    Exception? Failure { get; }

    /// <summary>Opens the data directory and loads its snapshot.</summary>
    /// <exception cref="Raft.Storage.StorageException">The directory is in use or damaged.</exception>
    Task OpenAsync();

    /// <summary>Hands Raft entries, as if a leader had sent them.</summary>
    void Receive(int leader, AppendRequest request);

    /// <summary>Skips a request of an entry that this node has not received yet.</summary>
    void Skip(EntryPart part);

    /// <summary>Makes this node the only member by force, applies the whole log, and writes a snapshot.</summary>
    /// <exception cref="Raft.Storage.StorageException">
    /// The log cannot be applied, or the snapshot cannot be written.
    /// </exception>
    Task RecoverAloneAsync();

    /// <summary>Bootstraps a new cluster from the directory's RDB file, and returns the cluster id.</summary>
    Task<string> BootstrapAsync();
}
