using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>
/// The kinds of <see cref="MembershipRequest"/>. The numbers are sent to peers, so they must not change.
/// </summary>
internal enum MembershipChange
{
    /// <summary>A node with an empty directory asks to become a member.</summary>
    Join = 0,

    /// <summary>An operator registers a member in advance. The node that joins at its address gets its id.</summary>
    Register = 1,

    /// <summary>Removes a member.</summary>
    Remove = 2,

    /// <summary>Changes a member's address.</summary>
    Move = 3,

    /// <summary>Makes a member a voter or a learner.</summary>
    SetRole = 4,

    /// <summary>For tests: takes a member's vote away, although its configured role stays that of a voter.</summary>
    Demote = 5,

    /// <summary>Replaces voters with learners in one step, through joint consensus.</summary>
    Replace = 6,

    /// <summary>Makes a member the leader.</summary>
    TransferLeadership = 7,
}

/// <summary>A request that the leader change the configuration.</summary>
/// <param name="Change">What to do.</param>
/// <param name="NodeId">The member concerned. For a new member, 0 means the next unused id.</param>
/// <param name="Address">The address of a member that is added or moved.</param>
internal sealed record MembershipRequest(MembershipChange Change, int NodeId, string Address = "")
{
    /// <summary>The role of a new member, or the new role of an existing one.</summary>
    public MemberRole Role { get; init; }

    /// <summary>
    /// The random id of the joining node's process (<see cref="ClusterMembership.Instance"/>). The leader uses it to
    /// verify that the given address reaches that node. Null skips the check.
    /// </summary>
    public string? Instance { get; init; }

    /// <summary>The <see cref="MembershipOptions.ClusterName"/> of a joining node.</summary>
    public string ClusterName { get; init; } = "";

    /// <summary>
    /// Whether to remove a voter even if the remaining voters that respond are too few to form a majority.
    /// </summary>
    public bool Force { get; init; }

    /// <summary>For <see cref="MembershipChange.Replace"/>: each voter, and the learner that succeeds it.</summary>
    public IReadOnlyList<(int Voter, int Successor)> Replacements { get; init; } = [];

    /// <summary>
    /// Whether the leader first removes an unresponsive member at the joining node's address. That member is the node's
    /// former identity, from before it lost its data. Otherwise the joining node removes its former identity itself,
    /// once it is a voter.
    /// </summary>
    internal bool EvictsFormerMember { get; init; }

    /// <summary>Whether the sender has a way to set <see cref="Force"/>, so that a refusal can suggest it.</summary>
    internal bool CanBeForced { get; init; } = true;

    /// <summary>Whether the change takes away any vote that the member has.</summary>
    internal bool TakesVote => this is { Change: MembershipChange.Remove or MembershipChange.Demote }
        or { Change: MembershipChange.SetRole, Role: MemberRole.Learner };
}

/// <summary>The outcome of a <see cref="MembershipRequest"/>.</summary>
internal enum MembershipStatus
{
    /// <summary>The change is committed.</summary>
    Done,

    /// <summary>Another node leads. The text of the reply is its address.</summary>
    Redirect,

    /// <summary>Nothing was done, but a later attempt may succeed.</summary>
    Retry,

    /// <summary>The change may or may not take effect. Repeating the request is safe.</summary>
    InDoubt,

    /// <summary>
    /// The node at this address cannot be used (wrong password, unknown host), but another address may work.
    /// </summary>
    Denied,

    /// <summary>The request names a node that is not a member.</summary>
    NoSuchMember,

    /// <summary>The request is invalid, whichever member receives it.</summary>
    Refused,
}

/// <summary>The reply to a <see cref="MembershipRequest"/>.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Text">The reason for a failure, the leader's address, or on success the cluster id.</param>
/// <param name="NodeId">On success, the id of the member concerned.</param>
internal sealed record MembershipReply(MembershipStatus Status, string Text = "", int NodeId = 0)
{
    /// <summary>
    /// If the request failed because Raft accepts no proposals at the moment, Raft's reason; otherwise null.
    /// </summary>
    public ProposeResult? Cause { get; init; }

    /// <summary>Whether a refusal depends on which nodes respond, so that the request may succeed later.</summary>
    internal bool IsTransient { get; init; }
}
