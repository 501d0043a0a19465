namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The replicated state of the metadata protocol, which gives all groups the same users, functions and scripts without
/// comparing clocks. Apply thread only; <see cref="MetadataService"/> drives it.
/// </summary>
/// <remarks>
/// <para>
/// One group is the coordinator, and its log orders every change. Other groups forward commands that change metadata to
/// the coordinator. A group that is ahead sends a lagging group the missing changes as one entry, so each group holds a
/// prefix of the coordinator's history. A client is answered only when every group with slots has committed its change.
/// </para>
/// <para>
/// Therefore a group with stable slots can take over from a lost coordinator without undoing an acknowledged change,
/// unless it <see cref="MayBeStale"/>. The new coordinator begins a new epoch, and its metadata replaces the metadata
/// of the other groups. A planned handover is an ordinary change within the epoch, so a stale coordinator's handover
/// never outranks a takeover.
/// </para>
/// <para>
/// Release 0.2.0 has no coordinator: its groups gossip changes, and the later timestamp wins. A newer group also
/// gossips until all groups have been upgraded.
/// </para>
/// </remarks>
internal sealed class Coordination(CommandContext context, ShardState state) : ISnapshotPart
{
    public const string StaleError = "ERR this shard group may lack changes of users and functions: "
        + "start all other groups, or remove the lost ones with RAFT.SHARDGROUP REPLACE";

    private const string Field = "raft-coordination";
    private const string Outdated = "TRYAGAIN the shard group's metadata has changed meanwhile";

    private MetadataPosition _epoch = MetadataPosition.None;

    public MetadataPosition Position => _epoch with { Version = state.SharedItems.Latest };

    public bool IsOrdered => _epoch.IsOrdered;

    /// <summary>Whether this group still uses the protocol of release 0.2.0.</summary>
    public bool IsGossiping { get => field || context.Version < GroupVersion.OrderedMetadata; private set; }

    /// <summary>
    /// Whether an operator made this group serve slots while it could lack acknowledged changes, and it has not caught
    /// up with all other groups since. It must not begin an epoch, which would undo those changes everywhere.
    /// </summary>
    public bool MayBeStale { get; private set; }

    public bool IsCoordinator => _epoch.Coordinator == state.Table?.Own.Id;

    /// <summary>The coordinator; null while the role is vacant.</summary>
    public ShardGroup? Coordinator => state.Table?.Find(_epoch.Coordinator);

    /// <summary>Whether commands that change metadata run in this group, instead of being forwarded.</summary>
    public bool AcceptsChanges => !state.HasOthers || IsGossiping || IsCoordinator;

    /// <summary>Applies an entry of this protocol. Returns an error reply, or an empty string.</summary>
    public string Apply(ShardAction action, ref ShardReader reader)
    {
        string group = reader.Text();
        switch (action)
        {
            case ShardAction.Gossip when IsGossiping:
                _ = reader.Number();
                return state.SharedItems.Merge(reader.Items(), isOrdered: false);
            case ShardAction.Gossip:
                return IsOrdered ? "ERR a coordinator orders such changes: upgrade the sending group" : Outdated;
            case ShardAction.BeginGossip when !IsOrdered:
                IsGossiping = true;
                return "";
            case ShardAction.Sync:
                return ApplySync(reader.Position(), reader.Position(), reader.Items());
            case ShardAction.Merge when _epoch.Owner == state.Table!.Own.Id:
                return state.SharedItems.Merge(reader.Items(), isOrdered: true);
            case ShardAction.CaughtUp:
                MayBeStale = false;
                return "";
            case ShardAction.TakeOver when MayBeStale:
                return StaleError;
            case ShardAction.TakeOver when _epoch.IsSameEpoch(reader.Position()):
                BeginEpoch(group, after: reader.Number());
                return "";
            case ShardAction.HandOver when _epoch.Owner == state.Table!.Own.Id && state.Table.Find(group) is not null:
                _epoch = _epoch with { Coordinator = group };
                state.SharedItems.Advance();
                return "";
            default:
                return Outdated;
        }
    }

    /// <summary>
    /// Builds the entry that brings another group from the position in its digest to this group's position.
    /// </summary>
    public ShardWriter SyncFor(GroupDigest theirs)
    {
        // A coordinator can only lag if its disks were rolled back. It may then have reused version numbers, so it is
        // sent all items instead of a delta.
        MetadataPosition basis = theirs.Position!.Coordinator == theirs.Group && theirs.Position.IsSameEpoch(_epoch)
            ? theirs.Position with { Version = 0 } : theirs.Position;
        return new ShardWriter(ShardAction.Sync).Text(state.Table!.Own.Id).Position(basis).Position(Position)
            .Items(state.SharedItems.ChangesAfter(basis.IsSameEpoch(_epoch) ? basis.Version : 0));
    }

    /// <summary>Called when the first other group has been added to the slot table.</summary>
    public void OnJoined(bool servesSlots)
    {
        IsGossiping = context.Version < GroupVersion.OrderedMetadata;
        state.SharedItems.RecordAll(servesSlots ? context.Now : 0);
    }

    /// <summary>Called when an operator makes this group serve slots before it has caught up.</summary>
    public void OnForcedToServe() => MayBeStale = state.HasOthers;

    /// <summary>Called when the slot table changes and lists no other group.</summary>
    /// <param name="own">This group.</param>
    /// <param name="mayBeStale">
    /// Whether this group may lack acknowledged changes, so that the metadata of any cluster it joins must win.
    /// </param>
    /// <param name="hadStableSlots">Whether the coordinator was certain to wait for this group until now.</param>
    public void OnAlone(ShardGroup own, bool mayBeStale, bool hadStableSlots)
    {
        mayBeStale |= _epoch.Coordinator != own.Id && (MayBeStale || !hadStableSlots);
        (IsGossiping, MayBeStale) = (false, false);
        if (!IsOrdered || mayBeStale)
        {
            _epoch = MetadataPosition.None;
            state.SharedItems.Clear();
        }
        else if (_epoch.Coordinator != own.Id)
        {
            // The history continues, so that a removed group that returns cannot bring deleted users back.
            BeginEpoch(own.Id, after: 0);
        }
    }

    public void Save(RdbExtras extras)
    {
        if (context.Version >= GroupVersion.OrderedMetadata && (state.HasOthers || IsOrdered))
            extras.Add(Field, new ShardWriter().Position(_epoch).Flag(IsGossiping).Flag(MayBeStale).ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        (_epoch, IsGossiping, MayBeStale) = (MetadataPosition.None, state.HasOthers, false);
        ShardReader.Restore(extras, Field, (ref ShardReader reader) =>
            (_epoch, IsGossiping, MayBeStale) = (reader.Position(), reader.Flag(), reader.Flag()));
    }

    private string ApplySync(MetadataPosition basis, MetadataPosition next, List<SharedItem> items)
    {
        MetadataPosition own = Position;
        if (own.Includes(next))
            return "";

        // A delta applies only if this group has reached the delta's basis. A full state from another history (lineage)
        // applies only if this group is still exactly at the basis: the coordinator has merged this group's items up to
        // that position, and later changes would be lost.
        bool isDelta = basis.IsSameEpoch(next) && basis.Version > 0;
        if (!next.IsAfter(own) || (isDelta ? !own.Includes(basis) : own.Lineage != next.Lineage && own != basis))
            return Outdated;

        (_epoch, IsGossiping) = (next, false);
        return state.SharedItems.Sync(items, next.Version, isComplete: !isDelta);
    }

    private void BeginEpoch(string ownId, long after)
    {
        // The first epoch has no coordinator until every group's items are merged: a gossiped change and an ordered
        // one could otherwise overwrite each other.
        _epoch = new MetadataPosition(IsOrdered ? _epoch.Lineage : $"{ownId}:{context.Entry.Index}",
            Math.Max(_epoch.Epoch, after) + 1, ownId, 0, IsOrdered ? ownId : "");
        IsGossiping = false;
        state.SharedItems.Advance();
    }
}
