namespace Redis.Server.Engine;

/// <summary>
/// Replicated state other than keys (blocked commands, functions, users, …), which a snapshot must therefore include.
/// Registered in <see cref="CommandContext.SnapshotParts"/>. Its methods run on the apply thread, between log entries.
/// </summary>
internal interface ISnapshotPart
{
    /// <summary>
    /// Whether this is user data, which a backup restores into another cluster, as opposed to the cluster's own
    /// bookkeeping.
    /// </summary>
    bool IsUserData => false;

    /// <summary>
    /// Adds the current state, as a field named <c>raft-…</c> or as function libraries. It is not incremental, so it
    /// must be fast.
    /// </summary>
    void Save(RdbExtras extras);

    /// <summary>
    /// Adds what must be byte for byte the same on all members, however they came by their state. A member that differs
    /// is taken out of service (<see cref="DigestView"/>).
    /// </summary>
    void SaveForDigest(RdbExtras extras) => Save(extras);

    /// <summary>
    /// Replaces the state with that of a file. If the file lacks this part's field, because an older release or Redis
    /// wrote it, the state is reset to that of a new cluster.
    /// </summary>
    /// <exception cref="FormatException">The field is malformed.</exception>
    void Restore(RdbExtras extras);

    /// <summary>Restores the state that belongs with the keys of a backup, after those were loaded.</summary>
    void RestoreBackup(RdbExtras extras)
    {
        if (IsUserData)
            Restore(extras);
    }
}
