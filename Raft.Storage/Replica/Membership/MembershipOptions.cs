using Raft.Core;

namespace Raft.Storage.LowLevel;

/// <summary>The settings of a <see cref="ClusterMembership"/>.</summary>
internal sealed record MembershipOptions
{
    /// <summary>
    /// The addresses of the nodes that form a cluster automatically. The first one bootstraps it. Empty: the program
    /// bootstraps or joins explicitly. A change at run time has no effect.
    /// </summary>
    public IReadOnlyList<string> Seeds { get; init; } = [];

    /// <summary>
    /// If positive, <see cref="Seeds"/> holds a single DNS name that resolves to all nodes. No node bootstraps until
    /// the name resolves to at least this many nodes.
    /// </summary>
    public int ExpectedNodes { get; init; }

    /// <summary>A node joins only a cluster with the same name.</summary>
    public string ClusterName { get; init; } = "";

    /// <summary>The id to ask for when joining; 0 for the next unused one.</summary>
    public int NodeId { get; init; }

    /// <summary>The role to ask for when joining.</summary>
    public MemberRole Role { get; init; }

    /// <summary>
    /// Whether the operator has assigned this node its address. When such a node rejoins under a new id, it assumes
    /// that an older member with the same address is its own former identity. It therefore removes that member. This
    /// would be unsafe with an automatically assigned address, which may have belonged to another member that is merely
    /// down.
    /// </summary>
    public bool HasFixedAddress { get; init; }

    /// <summary>
    /// How long a member may be unreachable before it is removed, provided that a new node has joined in its place.
    /// Zero: never.
    /// </summary>
    public TimeSpan RemoveDeadAfter { get; init; }

    /// <summary>The address of the member that should lead whenever it is healthy; empty for none.</summary>
    public string PreferredLeader { get; init; } = "";

    /// <summary>The size that the log may reach. It is used only to decide when to warn about low disk space.</summary>
    public long MaxLogBytes { get; init; }

    /// <summary>The time limit of a request that the receiver answers at once, including the connection.</summary>
    public TimeSpan ConnectTimeout { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>The time limit of a request that the receiver answers after a commit.</summary>
    public TimeSpan RequestTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// The time limit of a best-effort request, such as notifying a removed member. When a caller cancels a join, a
    /// request that is already in flight also gets this much time to finish.
    /// </summary>
    public TimeSpan ResponseTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How long <see cref="ClusterMembership.JoinAsync"/> keeps trying.</summary>
    public TimeSpan JoinTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The program's names for settings and operations, which messages refer to.</summary>
    public SettingNames SettingNames { get; init; } = new();

    /// <summary>Whether this node takes part in replacing a leader that a majority finds slow.</summary>
    internal bool ReplacesSlowLeader { get; init; } = true;

    /// <summary>After this time, the reason why no cluster forms is logged as a warning. Null: never.</summary>
    internal TimeSpan? WarnAfter { get; init; }
}

/// <summary>
/// The names under which the program's users know settings and operations. Log lines and error messages use these
/// names.
/// </summary>
/// <param name="Seeds">The name of <see cref="MembershipOptions.Seeds"/>.</param>
/// <param name="Address">The name of the setting for <see cref="IMembershipHost.Address"/>.</param>
/// <param name="ClusterName">The name of <see cref="MembershipOptions.ClusterName"/>.</param>
/// <param name="NodeId">The name of <see cref="MembershipOptions.NodeId"/>.</param>
/// <param name="RemoveDeadAfter">The name of <see cref="MembershipOptions.RemoveDeadAfter"/>.</param>
/// <param name="Remove">The operation that removes a member.</param>
/// <param name="Join">The operation that joins a cluster explicitly.</param>
internal sealed record SettingNames(
    string Seeds = "Seeds",
    string Address = "Address",
    string ClusterName = "ClusterName",
    string NodeId = "NodeId",
    string RemoveDeadAfter = "RemoveDeadAfter",
    string Remove = "RemoveAsync",
    string Join = "JoinAsync");
