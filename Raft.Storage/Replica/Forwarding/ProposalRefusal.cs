using System.ComponentModel;
using System.Diagnostics.CodeAnalysis;

namespace Raft.Storage.LowLevel;

/// <summary>Why a leader does not append a proposal. The values are sent to peers, so they must not change.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
[Experimental(LowLevelApi.Id)]
public enum ProposalRefusal : byte
{
    /// <summary>The proposal is accepted. This value is never sent to a peer.</summary>
    None = 0,

    /// <summary>
    /// The leader cannot append the proposal now. The proposer sends it again, with all its later proposals.
    /// </summary>
    Deferred = 1,

    /// <summary>
    /// The proposal is conditional, like a transaction after WATCH, and its condition no longer holds.
    /// </summary>
    Aborted = 2,

    /// <summary>It exceeds the maximum size of an entry.</summary>
    TooLarge = 3,

    /// <summary>The cluster's disks are nearly full.</summary>
    DiskIsFull = 4,

    /// <summary>The state exceeds the leader's memory limit.</summary>
    OutOfMemory = 5,

    /// <summary>
    /// Its proposer no longer wants it (<see cref="IReplicaHost{TWaiter}.IsWithdrawn"/>). This value is never sent to a
    /// peer.
    /// </summary>
    Withdrawn = 254,

    /// <summary>
    /// No leader received it in time, or the leader's reason for refusing it was lost. This value is never sent to a
    /// peer.
    /// </summary>
    Unspecified = 255,
}
