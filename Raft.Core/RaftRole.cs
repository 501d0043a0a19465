namespace Raft.Core;

/// <summary>The role of a server (Raft paper, figure 4; pre-candidate: thesis, section 9.6).</summary>
public enum RaftRole
{
    /// <summary>Follows a leader, or waits for one.</summary>
    Follower,

    /// <summary>Runs a pre-vote to find out whether it could win an election.</summary>
    PreCandidate,

    /// <summary>Asks for votes.</summary>
    Candidate,

    /// <summary>Accepts proposals and replicates them.</summary>
    Leader,
}

/// <summary>A change of role, term or leader.</summary>
/// <param name="Role">The role now.</param>
/// <param name="Term">The term now.</param>
/// <param name="Leader">The leader known now, or 0.</param>
/// <param name="Reason">A short description of the cause, for logging.</param>
public readonly record struct RaftChange(RaftRole Role, long Term, int Leader, string Reason);

/// <summary>Whether a proposal was appended to the log, or why not.</summary>
public enum ProposeResult
{
    /// <summary>The entry was appended. Its outcome is known once an entry with its index is applied.</summary>
    Accepted,

    /// <summary>This server is not the leader; nothing was appended.</summary>
    NotLeader,

    /// <summary>A leadership transfer is in progress; nothing was appended.</summary>
    Transferring,

    /// <summary>
    /// Too many bytes wait to be committed (<see cref="RaftOptions.MaxUncommittedBytes"/>); nothing was appended.
    /// </summary>
    Overloaded,

    /// <summary>The entry is larger than <see cref="RaftOptions.MaxEntryBytes"/>; nothing was appended.</summary>
    TooLarge,

    /// <summary>
    /// A membership change is already under way, or none is allowed yet in this term; nothing was appended.
    /// </summary>
    ChangeInProgress,

    /// <summary>
    /// The membership change is invalid, for example because it reuses an id or names an unknown member.
    /// </summary>
    InvalidChange,

    /// <summary>
    /// There is not enough free disk space; nothing was appended. <see cref="RaftServer"/> has no access to the disk,
    /// so only the program that hosts it returns this value.
    /// </summary>
    NoRoom,

    /// <summary>A member that is to be promoted is lagging or unresponsive; nothing was appended.</summary>
    NotCaughtUp,
}
