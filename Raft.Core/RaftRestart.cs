namespace Raft.Core;

/// <summary>The metadata that Raft needs about a snapshot.</summary>
/// <param name="Id">Identifies the snapshot's content.</param>
/// <param name="Time">Time of the last entry that it covers.</param>
/// <param name="Configuration">The members as of the snapshot.</param>
public sealed record RaftSnapshot(SnapshotId Id, long Time, ClusterConfiguration Configuration);

/// <summary>The persistent state that a server starts from, apart from its log.</summary>
/// <param name="StoreId">
/// A non-zero random number, chosen when the data directory is created and stored in it. It reveals a node that returns
/// under its old id with a wiped disk.
/// </param>
/// <param name="Term">Persisted term, 0 at first.</param>
/// <param name="VotedFor">Persisted vote, or 0.</param>
/// <param name="Snapshot">The newest durable snapshot, already loaded by the state machine, or null.</param>
public sealed record RaftRestart(long StoreId, long Term, int VotedFor, RaftSnapshot? Snapshot)
{
    /// <summary>
    /// The election timeout of an earlier run with <see cref="RaftOptions.LeaseReads"/> whose lease may still be
    /// valid. The server neither votes nor campaigns for so long, whatever its options are now.
    /// </summary>
    public TimeSpan GrantedLease { get; init; }
}

/// <summary>A server's progress through the log, as indexes.</summary>
/// <param name="Last">The last entry in the log.</param>
/// <param name="Synced">The last entry that is durable on this server.</param>
/// <param name="Committed">The last entry known to be committed.</param>
/// <param name="Applied">The last entry that the state machine has applied.</param>
public readonly record struct LogCursors(long Last, long Synced, long Committed, long Applied);
