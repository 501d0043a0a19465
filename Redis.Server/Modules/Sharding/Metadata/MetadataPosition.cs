namespace Redis.Server.Modules.Sharding;

/// <summary>
/// A point in the history of the metadata. Groups compare positions to decide whose metadata is newer.
/// </summary>
/// <remarks>
/// For example, a cluster on branch X is split when it is at epoch 1 and version 7, written X/1/7. One side begins
/// branch Y, which supersedes X/1/7:
/// <code>
/// one group   another                             whose metadata wins
/// X/1/7       X/1/5                               X/1/7, by its version
/// X/2/6       X/1/7                               X/2/6, by its epoch
/// Y/2/8       X/1/7                               Y/2/8, because it supersedes X/1/7
/// Y/2/8       Z/2/8, which supersedes X/1/7 too   neither: they have diverged
/// </code>
/// </remarks>
/// <param name="Lineage">
/// Identifies the history by the log entry that began the history's first epoch. It is empty until that epoch begins.
/// Clusters that were formed independently have different lineages.
/// </param>
/// <param name="Branch">
/// Identifies a branch of the history by the log entry that began it. When an operator removes a group that has slots,
/// that group may keep changing its own metadata. The coordinator then begins a new branch, so that the two
/// continuations can be told apart.
/// </param>
/// <param name="Epoch">Increases whenever a group takes a vacant coordinator role, like a Raft term.</param>
/// <param name="Author">The group that began the epoch. It breaks the tie between concurrent takeovers.</param>
/// <param name="Version">
/// Increases with every change. Before the first epoch it counts this group's own changes.
/// </param>
/// <param name="Coordinator">The group that orders changes; empty until all groups have joined the first epoch.</param>
internal sealed record MetadataPosition(
    string Lineage, string Branch, long Epoch, string Author, long Version, string Coordinator)
{
    public static MetadataPosition None { get; } = new("", "", 0, "", 0, "");

    /// <summary>The last position of each replaced branch that this branch may overwrite.</summary>
    public IReadOnlyList<MetadataPosition> Superseded { get; init; } = [];

    /// <summary>
    /// Whether the first epoch has begun. Until then, versions of different groups are not comparable.
    /// </summary>
    public bool IsOrdered => Epoch > 0;

    /// <summary>The coordinator, or the group that is about to become it.</summary>
    public string Owner => Coordinator.Length > 0 ? Coordinator : Author;

    public bool IsSameEpoch(MetadataPosition other) =>
        Branch == other.Branch && Epoch == other.Epoch && Author == other.Author;

    /// <summary>Whether a group at this position has every change up to the other position.</summary>
    public bool Includes(MetadataPosition other) => IsSameEpoch(other) && Version >= other.Version;

    /// <summary>Whether a group at this position may overwrite the metadata of a group at the other position.</summary>
    public bool IsAfter(MetadataPosition other)
    {
        // Another branch may be overwritten only up to the position at which this branch replaced it.
        if (IsOnOtherBranch(other))
            return Superseded.Any(last => last.Branch == other.Branch && !other.IsAfter(last));
        if (!IsOrdered)
            return false;
        if (IsSameEpoch(other))
            return Version > other.Version;
        if (Epoch != other.Epoch)
            return Epoch > other.Epoch;
        return string.CompareOrdinal(Author, other.Author) > 0;
    }

    /// <summary>Whether each position may include acknowledged changes that the other one lacks.</summary>
    public bool HasDivergedFrom(MetadataPosition? other) =>
        other is not null && IsOnOtherBranch(other) && !IsAfter(other) && !other.IsAfter(this);

    /// <summary>The <see cref="Superseded"/> list of a new branch that replaces this one.</summary>
    /// <param name="includesFutureChanges">
    /// Whether the new branch may also overwrite all later positions of the current branch.
    /// </param>
    public IEnumerable<MetadataPosition> PositionsToSupersede(bool includesFutureChanges) =>
        Superseded.Append(this with { Epoch = includesFutureChanges ? long.MaxValue : Epoch, Superseded = [] });

    /// <summary>Compares only the branch, the epoch with its author, and the version.</summary>
    public bool Equals(MetadataPosition? other) => other is not null && IsSameEpoch(other) && Version == other.Version;

    public override int GetHashCode() => HashCode.Combine(Branch, Epoch, Version);

    private bool IsOnOtherBranch(MetadataPosition other) => Lineage == other.Lineage && Branch != other.Branch;
}
