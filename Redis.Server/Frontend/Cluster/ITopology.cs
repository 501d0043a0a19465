namespace Redis.Server.Frontend;

/// <summary>An immutable view of the groups that share the hash slots.</summary>
internal interface ITopology
{
    /// <summary>This node's group.</summary>
    ShardGroup Own { get; }

    IReadOnlyList<ShardGroup> Groups { get; }

    /// <summary>The number of slots that some group serves.</summary>
    int Assigned { get; }

    /// <summary>The group that has a slot in the given role, or null.</summary>
    ShardGroup? Owner(int slot, SlotRole role);

    /// <summary>The group that clients ask first for a slot; null if the slot is unassigned.</summary>
    ShardGroup? Serving(int slot);

    /// <summary>Whether this node's group serves a slot, including one that is migrating away.</summary>
    bool Serves(int slot);
}
