namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Decides when this shard group takes over or hands over the role of coordinator. Runs on the leader's apply thread.
/// </summary>
/// <remarks>
/// The role's owner is the coordinator, or the group that is about to become it. The two differ only after a cluster's
/// first takeover, when the owner must merge the metadata of all groups before it orders changes.
/// <code>
/// situation                                   entry                      result
/// no group in the table owns the role         TakeOver                   the best candidate owns it
/// the others have the first owner's metadata  HandOver to itself         that owner becomes the coordinator
/// the coordinator serves no slots             HandOver to another group  that group becomes the coordinator
/// </code>
/// </remarks>
internal sealed class CoordinatorSuccession(Coordination coordination, Func<GroupMessenger[]> peers)
{
    /// <summary>The log entry that is due, or null.</summary>
    public ShardWriter? NextEntry(ShardTable table)
    {
        MetadataPosition own = coordination.Position;
        if (own.Owner != table.Own.Id)
            return TakeOverIfDue(table, own);

        bool isFirstOwner = own.Coordinator.Length == 0;
        if (isFirstOwner)
            return HaveAllReached(own) ? HandOverTo(table.Own.Id) : null;

        return table.Own.ServesSlots ? null : HandOverToGroupWithSlots(table, own);
    }

    // A peer is exempt if its group is unreachable and has no slots.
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

        // An epoch is like a Raft term. The entry carries the highest that the peers report. When it is applied,
        // Coordination.BeginEpoch begins an epoch above both that one and this group's own.
        long highestEpoch = peers().Max(peer => peer.Digest?.Position?.Epoch ?? 0);
        return new ShardWriter(ShardAction.TakeOver).Text(table.Own.Id).Position(own).Number(highestEpoch);
    }

    // A group with stable slots (not being migrated) comes first, because no change is acknowledged without it. The
    // slot and the id break ties, so that groups with the same table choose alike.
    private ShardGroup? BestCandidate(ShardTable table, MetadataPosition own) => table.Groups
        .Where(group => !IsOnOtherBranch(group, own))
        .OrderByDescending(group => group.HasStableSlots)
        .ThenBy(group => LowestServedSlot(group) ?? KeySlot.Count)
        .ThenBy(group => group.Id, StringComparer.Ordinal).FirstOrDefault();

    // The sides of a split cluster have different branches of the history, and may lack each other's changes. There
    // are no branches until the first takeover sets IsOrdered. From then on, a peer whose position is unknown also
    // counts as being on another branch. This group never does, because it is not among the peers.
    private bool IsOnOtherBranch(ShardGroup group, MetadataPosition own) =>
        own.IsOrdered && peers().Any(peer => peer.Group == group.Id && peer.Digest?.Position?.Branch != own.Branch);

    private static int? LowestServedSlot(ShardGroup group) =>
        group.Ranges.Where(range => range.Role != SlotRole.Importing).Min(range => (int?)range.First);

    private static bool AllowsTakeOver(GroupMessenger peer, MetadataPosition own)
    {
        // The position is unknown if the group has not answered, knows no other group yet, or runs release 0.2.0.
        if (peer.Digest is not { Position: { } theirs } digest)
            return peer.IsExempt;

        // A group that is ahead prevents the takeover, unless it comes from another cluster and serves no slots.
        bool isFromOtherCluster = theirs.Lineage != own.Lineage;
        return !theirs.IsAfter(own) || (isFromOtherCluster && !digest.ServesSlots);
    }
}
