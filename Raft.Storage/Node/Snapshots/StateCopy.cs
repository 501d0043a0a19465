using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>A node's state as of one log entry, ready to be written to a snapshot or a backup.</summary>
/// <param name="Last">The last entry in the state.</param>
/// <param name="Time">The time of that entry.</param>
/// <param name="Members">The members as of that entry.</param>
/// <param name="Content">Which of the node's deduplication tables precede the state machine's bytes.</param>
/// <param name="Write">Writes those tables and the state machine's bytes.</param>
internal sealed record StateCopy(
    EntryId Last, long Time, ClusterConfiguration Members, NodeSnapshotContent Content, Action<Stream> Write);

/// <summary>
/// Which deduplication tables a snapshot has before the state machine's bytes. The node keeps these tables so that a
/// retried proposal is not applied twice.
/// </summary>
internal enum NodeSnapshotContent
{
    /// <summary>No table: only the state machine's bytes.</summary>
    State,

    /// <summary>The results of entries with an idempotency token.</summary>
    ResultsAndState,

    /// <summary>The ids of the applied proposals, then the results of entries with an idempotency token.</summary>
    ProposalsResultsAndState,

    /// <summary>The application version (4 bytes), and then both tables. Only for a version above 0.</summary>
    VersionProposalsResultsAndState,

    /// <summary>The same, with any version, and with refusals among the results. Since protocol 9.</summary>
    WithRefusals,

    /// <summary>The same, with a <see cref="Fingerprint"/> after each result. Since protocol 10.</summary>
    WithFingerprints,
}
