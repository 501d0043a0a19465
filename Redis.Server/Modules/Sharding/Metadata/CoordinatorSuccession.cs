namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Decides when this shard group takes over or hands over the role of coordinator: the group that orders all changes of
/// metadata (users, functions and scripts). Runs on the leader's apply thread.
/// </summary>
/// <remarks>
/// A position is a point in the history of those changes. Its Owner is the coordinator, or the group that is about to
/// become it. Its epoch rises at each takeover, like a Raft term, and it IsOrdered from the first epoch on. Clusters
/// that were formed independently have different lineages, and the sides of a split cluster have different branches.
/// <para>
/// Each peer is the connection to another group, and holds the digest in which that group reports its position. A peer
/// is exempt if its group is unreachable and has no slots.
/// </para>
/// </remarks>
internal sealed class CoordinatorSuccession(Coordination coordination, Func<GroupMessenger[]> peers)
{
    /// <summary>The log entry that is due, or null.</summary>
    public ShardWriter? NextEntry(ShardTable table)
    {
        MetadataPosition own = coordination.Position;
        if (own.Owner != table.Own.Id)
            return TakeOverIfDue(table, own);

        bool awaitsFirstCoordinator = own.Coordinator.Length == 0;
        if (awaitsFirstCoordinator)
            return HaveAllReached(own) ? HandOverTo(table.Own.Id) : null;

        return table.Own.ServesSlots ? null : HandOverToGroupWithSlots(table, own);
    }

    private bool HaveAllReached(MetadataPosition own) => peers().All(peer => peer.HasReached(own) || peer.IsExempt);

    private ShardWriter? HandOverToGroupWithSlots(ShardTable table, MetadataPosition own)
    {
        GroupMessenger? next = Array.Find(peers(),
            peer => peer.Failure.Length == 0 && peer.HasReached(own) && table.Find(peer.Group)!.ServesSlots);
        return next is null ? null : HandOverTo(next.Group);
    }

    private static ShardWriter HandOverTo(string group) => new ShardWriter(ShardAction.HandOver).Text(group);

    private ShardWriter? TakeOverIfDue(ShardTable table, MetadataPosition own)
    {
        bool isVacant = table.Find(own.Owner) is null;
        bool isCandidate = isVacant && !coordination.MayBeStale && BestCandidate(table, own)?.Id == table.Own.Id;
        if (!isCandidate || !peers().All(peer => AllowsTakeOver(peer, own)))
            return null;

        long highestEpoch = peers().Max(peer => peer.Digest?.Position?.Epoch ?? 0);
        return new ShardWriter(ShardAction.TakeOver).Text(table.Own.Id).Position(own).Number(highestEpoch);
    }

    // A group on another branch is no candidate, because it lacks this group's metadata history.
    private ShardGroup? BestCandidate(ShardTable table, MetadataPosition own) => table.Groups
        .Where(group => !IsOnOtherBranch(group, own))
        .OrderByDescending(group => group.HasStableSlots)
        .ThenBy(group => LowestServedSlot(group) ?? KeySlot.Count)
        .ThenBy(group => group.Id, StringComparer.Ordinal).FirstOrDefault();

    private bool IsOnOtherBranch(ShardGroup group, MetadataPosition own) =>
        own.IsOrdered && peers().Any(peer => peer.Group == group.Id && peer.Digest?.Position?.Branch != own.Branch);

    private static int? LowestServedSlot(ShardGroup group) =>
        group.Ranges.Where(range => range.Role != SlotRole.Importing).Min(range => (int?)range.First);

    private static bool AllowsTakeOver(GroupMessenger peer, MetadataPosition own)
    {
        // The position is unknown if the group has not answered, knows no other group yet, or runs release 0.2.0.
        if (peer.Digest is not { Position: { } theirs } digest)
            return peer.IsExempt;

        bool isUnrelatedAndEmpty = theirs.Lineage != own.Lineage && !digest.ServesSlots;
        return !theirs.IsAfter(own) || isUnrelatedAndEmpty;
    }
}
