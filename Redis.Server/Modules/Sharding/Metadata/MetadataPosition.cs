namespace Redis.Server.Modules.Sharding;

/// <summary>A point in the history of the cluster's users, functions and scripts.</summary>
/// <param name="Lineage">Identifies the history: the entry that began its first epoch. Empty before that.</param>
/// <param name="Epoch">Increases whenever a group takes a vacant coordinator role, like a Raft term.</param>
/// <param name="Author">The group that began the epoch. It breaks the tie between concurrent takeovers.</param>
/// <param name="Version">
/// Increases with every change. Before the first epoch it counts this group's own changes.
/// </param>
/// <param name="Coordinator">The group that orders changes; empty until all groups have joined the first epoch.</param>
internal sealed record MetadataPosition(string Lineage, long Epoch, string Author, long Version, string Coordinator)
{
    public static MetadataPosition None { get; } = new("", 0, "", 0, "");

    /// <summary>Whether an epoch has begun.</summary>
    public bool IsOrdered => Epoch > 0;

    /// <summary>The coordinator, or the group that is about to become it.</summary>
    public string Owner => Coordinator.Length > 0 ? Coordinator : Author;

    public bool IsSameEpoch(MetadataPosition other) => Epoch == other.Epoch && Author == other.Author;

    /// <summary>Whether a group at this position has every change up to the other one.</summary>
    public bool Includes(MetadataPosition other) => IsSameEpoch(other) && Version >= other.Version;

    /// <summary>Whether this position supersedes the other one.</summary>
    public bool IsAfter(MetadataPosition other) => IsOrdered && (IsSameEpoch(other) ? Version > other.Version
        : Epoch != other.Epoch ? Epoch > other.Epoch : string.CompareOrdinal(Author, other.Author) > 0);
}
