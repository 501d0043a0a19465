using Raft.Storage.Node;

namespace Raft.Storage;

/// <summary>
/// A state machine that keeps its state in a database or files of its own, which survive a restart. The node then
/// applies only the entries that the database lacks, and restores a snapshot only if the database is older than the
/// snapshot.
/// </summary>
/// <remarks>
/// Let <see cref="IStateMachine{TResult}.Apply"/> write within a transaction, and end the transaction in
/// <see cref="Commit"/>. Commits have to be atomic, but need not be synced: the node syncs its own log, and reapplies
/// any entries that the database loses in a power failure. What the database of a cluster's first node holds before its
/// first start becomes the first state of all nodes.
/// </remarks>
/// <typeparam name="TResult">The result of a proposal.</typeparam>
public interface IDurableStateMachine<TResult> : IStateMachine<TResult>
{
    /// <summary>
    /// Returns the checkpoint that was last stored by <see cref="Commit"/>, or null if there is none yet. The node
    /// calls this when it starts, to learn which entries the database already has.
    /// </summary>
    string? ReadCheckpoint();

    /// <summary>
    /// Ends a batch of entries: stores the checkpoint atomically with all changes since the last call. It is called
    /// before any read and before <see cref="SaveFiles"/>, and after <see cref="RestoreFiles"/>. An exception stops
    /// the node.
    /// </summary>
    /// <param name="checkpoint">A short text that identifies the node's directory and the last applied entry.</param>
    void Commit(string checkpoint);

    /// <summary>
    /// Puts a consistent copy of the state into a directory, for a snapshot or a backup. No entry is applied meanwhile;
    /// the node packs the files afterwards, on another thread. An exception fails only this snapshot, but it stops a
    /// new node, which saves its database once when it founds or joins a cluster.
    /// </summary>
    /// <param name="directory">
    /// An empty directory inside the node's data directory, so that immutable files can be hard-linked into it. The
    /// node deletes it afterwards.
    /// </param>
    void SaveFiles(string directory);

    /// <summary>
    /// Replaces the whole state by files that <see cref="SaveFiles"/> wrote, here or on another node. If this is
    /// interrupted, the database must be unchanged, or have no checkpoint.
    /// </summary>
    /// <param name="directory">Holds the files, which may be moved away. The node deletes it.</param>
    void RestoreFiles(string directory);

    /// <inheritdoc/>
    void IStateMachine<TResult>.Save(Stream snapshot)
    {
        using StagingDirectory staging = new(parent: null);
        SaveFiles(staging.Path);
        staging.Pack(snapshot);
    }

    /// <inheritdoc/>
    void IStateMachine<TResult>.Restore(Stream snapshot)
    {
        using StagingDirectory staging = new(parent: null);
        staging.Unpack(snapshot);
        RestoreFiles(staging.Path);
    }
}
