namespace Redis.Server.Frontend.Cluster;

/// <summary>An immutable view of a sharded cluster: its Raft groups and the hash slots of each.</summary>
internal interface ITopology
{
    /// <summary>This node's group.</summary>
    ShardGroup Own { get; }

    IReadOnlyList<ShardGroup> Groups { get; }

    /// <summary>The number of slots that some group serves.</summary>
    int AssignedSlotCount { get; }

    /// <summary>The group that is a slot's stable owner, migration source or migration target; null if none.</summary>
    ShardGroup? Owner(int slot, SlotRole role);

    /// <summary>The group that clients ask first for a slot; null if the slot is unassigned.</summary>
    ShardGroup? Serving(int slot);

    /// <summary>Whether this node's group serves a slot, including one that is migrating away.</summary>
    bool Serves(int slot);
}
