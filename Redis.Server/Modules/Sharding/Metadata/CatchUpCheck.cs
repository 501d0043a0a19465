namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Decides whether this shard group has caught up with the other groups' slot tables and metadata. A group that was
/// restored, or is importing its first slots, is fenced until then: it serves no slots. If an operator makes it serve
/// earlier, it is marked MayBeStale instead. Runs on the leader's apply thread.
/// </summary>
/// <remarks>
/// A peer is fresh if the digest was requested after this group's status last changed. It is exempt if its group is
/// unreachable and has no slots.
/// <code>
/// status           ends when
/// Fence.Restored   all groups list this one, and none has later slots or metadata
/// Fence.Joining    this group has the coordinator's changes, and the coordinator knows that it has slots
/// MayBeStale       as for Restored, and fresh digests show that changes of metadata wait for this group
/// </code>
/// </remarks>
internal sealed class CatchUpCheck(ShardState state, ModuleContext node, Func<GroupMessenger[]> peers)
{
    private Coordination Coordination => state.Coordination;

    public bool MayLiftFence(ShardTable table)
    {
        // With raft.external-sharding, groups do not exchange tables, and this group cannot check that its table is
        // current: the operator must resume a restored group.
        bool isExternal = node.Options.Sharding.IsExternal;
        return state.Fence switch
        {
            Fence.Restored => !isExternal && HasCaughtUpWithAllGroups(table),
            Fence.Joining => isExternal || HasJoined(table),
            _ => false,
        };
    }

    public bool MayClearStaleMark(ShardTable table)
    {
        if (!Coordination.MayBeStale || state.IsCatchingUp || !HasCaughtUpWithAllGroups(table))
            return false;

        // A peer without a digest has passed the check above, so it is exempt and another group has removed it.
        return peers().All(peer => peer.Digest is null || (peer.IsFresh && WaitsForThisGroup(peer.Digest, table)));
    }

    /// <summary>
    /// Whether another group has a later version of some slot. Always false with raft.external-sharding, where groups
    /// do not exchange tables, so that their versions are not comparable.
    /// </summary>
    public bool HasLaterTable(GroupDigest theirs, ShardTable table) =>
        !node.Options.Sharding.IsExternal && TableMerge.IsBehind(table, theirs);

    // A change of metadata is acknowledged once the groups with slots have it. So if this group has slots, the other
    // group must know that.
    private static bool WaitsForThisGroup(GroupDigest theirs, ShardTable table) =>
        table.Own.Ranges.Count == 0 || theirs.GroupsWithSlots.Contains(table.Own.Id);

    /// <summary>
    /// Whether this group, which is importing its first slots, has joined the metadata protocol. The group must have
    /// every acknowledged change. Also, the coordinator must know to wait for this group before acknowledging further
    /// changes.
    /// </summary>
    private bool HasJoined(ShardTable table)
    {
        // Gossip is the protocol of release 0.2.0, in which the later timestamp wins. It has no coordinator to confirm
        // the join.
        if (Coordination.IsGossiping)
            return peers().All(peer => peer.IsExempt || peer.Digest is { IsGossiping: true });
        return IsUndisputedCoordinator() || peers().Any(ConfirmsAsCoordinator);

        bool ConfirmsAsCoordinator(GroupMessenger peer) =>
            peer is { IsFresh: true, Digest.Position: { } theirs }
            && theirs.Owner == peer.Group
            && Coordination.Position.Includes(theirs)
            && peer.Digest.GroupsWithSlots.Contains(table.Own.Id);
    }

    /// <summary>
    /// Whether this group is the coordinator, and no other group reports a later position. The second check is needed
    /// because a coordinator that was removed while it was down does not know that another group has taken over.
    /// </summary>
    private bool IsUndisputedCoordinator() =>
        Coordination.IsCoordinator && peers().All(peer => peer.IsExempt || (peer.IsFresh && !IsAhead(peer.Digest!)));

    private bool IsAhead(GroupDigest theirs) => theirs.Position?.IsAfter(Coordination.Position) == true;

    /// <summary>
    /// After a restore, every group must be asked: a slot may have moved to any group since the snapshot, and those
    /// that answer may have been restored too.
    /// </summary>
    private bool HasCaughtUpWithAllGroups(ShardTable table) => peers().All(peer => HasCaughtUpWith(peer, table));

    /// <summary>Whether the peer's group lists this one, and has no slots or metadata that are newer.</summary>
    private bool HasCaughtUpWith(GroupMessenger peer, ShardTable table)
    {
        // A group that has never answered is skipped only if it is exempt, and another group no longer lists it.
        if (peer.Digest is not { } theirs)
            return peer.IsExempt && peers().Any(other => HasRemoved(other.Digest, peer.Group));

        if (!ListsGroup(theirs, table.Own.Id))
            return false;

        // This group lacks changes if the other is ahead, if both sides of a split cluster have made changes, or if the
        // other has later timestamps from gossip (see HasJoined).
        bool lacksChanges = IsAhead(theirs)
            || Coordination.Position.HasDivergedFrom(theirs.Position)
            || state.SharedItems.IsBehind(theirs);
        return !lacksChanges && !HasLaterTable(theirs, table);
    }

    // A missing group proves no removal if the digest is from a restored group, whose table may be outdated, or if
    // Nodes is empty, which means that the request for a digest was refused.
    private static bool HasRemoved(GroupDigest? digest, string group) =>
        digest is { IsRestored: false, Nodes.Count: > 0 } && !ListsGroup(digest, group);

    private static bool ListsGroup(GroupDigest digest, string group) => digest.Nodes.ContainsKey(group);
}
