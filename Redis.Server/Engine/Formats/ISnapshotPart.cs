namespace Redis.Server.Engine.Formats;

/// <summary>
/// Replicated state other than keys (blocked commands, functions, users, …), which a snapshot must therefore include.
/// Registered in <see cref="Commands.ReplicatedState.SnapshotParts"/>. Its methods run on the apply thread, between log
/// entries.
/// </summary>
internal interface ISnapshotPart
{
    /// <summary>
    /// Whether this is user data, which a backup restores into another cluster, as opposed to the cluster's own
    /// bookkeeping.
    /// </summary>
    bool IsUserData => false;

    /// <summary>
    /// Adds the current state to the non-key content of an RDB file, as an auxiliary field named <c>raft-…</c> or as
    /// function libraries. No entry is applied during this call, so it must be fast.
    /// </summary>
    void Save(RdbExtras extras);

    /// <summary>
    /// Adds the state that must be byte for byte identical on all members, whether they replayed the log or loaded a
    /// snapshot.
    /// </summary>
    void SaveForDigest(RdbExtras extras) => Save(extras);

    /// <summary>
    /// Replaces the state with that of a file. If the file lacks this part's field, because an older release or Redis
    /// wrote it, the state is reset to that of a new cluster.
    /// </summary>
    /// <exception cref="FormatException">The field is malformed.</exception>
    void Restore(RdbExtras extras);

    /// <summary>
    /// Restores this part from a backup, after the backup's keys have been loaded. By default only user data is
    /// restored.
    /// </summary>
    void RestoreBackup(RdbExtras extras)
    {
        if (IsUserData)
            Restore(extras);
    }
}
