namespace Raft.Storage;

/// <summary>Why a leader does not append what another member proposes. On the wire: the numbers never change.</summary>
internal enum ProposalRefusal : byte
{
    /// <summary>The proposal is accepted. Never sent.</summary>
    None = 0,

    /// <summary>Not now: it is to be sent again, with all behind it.</summary>
    PutOff = 1,

    /// <summary>What it depends on has changed.</summary>
    Aborted = 2,

    /// <summary>It is longer than an entry may be.</summary>
    TooLarge = 3,

    /// <summary>The cluster's disks are nearly full.</summary>
    DiskIsFull = 4,

    /// <summary>The data exceed what the leader may hold.</summary>
    OutOfMemory = 5,

    /// <summary>Its proposer no longer wants it (<see cref="IDriverHost{TWaiter}.IsWithdrawn"/>). Never sent.</summary>
    Withdrawn = 254,

    /// <summary>No leader received it in time, or the leader's reason for refusing it was lost. Never sent.</summary>
    Unspecified = 255,
}
