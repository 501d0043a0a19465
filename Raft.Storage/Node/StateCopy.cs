using Raft.Core;

namespace Raft.Storage;

/// <summary>The state at one entry, as a snapshot or a backup holds it.</summary>
/// <param name="Last">The last entry in the state.</param>
/// <param name="Time">The time of that entry.</param>
/// <param name="Members">The members as of that entry.</param>
/// <param name="Content">Which tables precede the state machine's bytes.</param>
/// <param name="Write">Writes those tables and the state machine's bytes.</param>
internal sealed record StateCopy(
    EntryId Last, long Time, ClusterConfiguration Members, NodeSnapshotContent Content, Action<Stream> Write);

/// <summary>Which of the node's own tables precede the state machine's bytes.</summary>
internal enum NodeSnapshotContent
{
    /// <summary>No table: only the state machine's bytes.</summary>
    State,

    /// <summary>The results of entries with an idempotency token.</summary>
    ResultsAndState,

    /// <summary>The ids of the applied proposals, then the results of entries with an idempotency token.</summary>
    ProposalsResultsAndState,
}
