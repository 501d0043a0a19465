namespace Redis.Server.Modules.Sharding;

/// <summary>
/// The replicated state of the metadata protocol, which gives all groups the same users, functions and scripts without
/// comparing clocks. Apply thread only; <see cref="MetadataService"/> drives it.
/// </summary>
/// <remarks>
/// From epoch 1 on, positions (<see cref="MetadataPosition"/>) are ordered by Epoch, then Author, then Version. The
/// exception is two branches of one lineage: there, a position is later only if its Superseded list covers the other.
/// <para>
/// Other groups forward commands that change metadata to the coordinator. A group that is ahead sends a lagging group
/// the missing changes as one entry, so each group holds a prefix of the coordinator's history, up to its position. A
/// client is answered only when every group with slots has committed its change.
/// </para>
/// <para>
/// Therefore a group with stable slots can take over from a lost coordinator without undoing an acknowledged change,
/// unless it <see cref="MayBeStale"/>. The new coordinator begins a new epoch, and its metadata replaces the metadata
/// of the other groups. A planned handover is an ordinary change within the epoch, so a stale coordinator's handover
/// never outranks a takeover.
/// </para>
/// <para>
/// This guarantee ends when an operator removes a group that has slots, because both sides of such a split can then
/// acknowledge changes. So before a coordinator acknowledges a change without the removed group, it begins a new branch
/// of the history (<see cref="MetadataPosition.Branch"/>). If both sides have begun a branch, neither overwrites the
/// other until an operator chooses.
/// </para>
/// <para>
/// Release 0.2.0 had no coordinator: its groups gossiped changes, and the later timestamp won. Groups that open its
/// data gossip until they have chosen a coordinator. Restored groups need that to catch up before they can choose one.
/// </para>
/// </remarks>
internal sealed class Coordination(CommandContext context, ShardState state) : ISnapshotPart
{
    public const string StaleError = "ERR this shard group may lack changes of users and functions: "
        + "start all other groups, or remove the lost ones with RAFT.SHARDGROUP REPLACE";

    public const string DivergedReason = "its users and functions have diverged from this group's since REPLACE split "
        + "the cluster. Send RAFT.SHARDGROUP TAKEOVER HOST:PORT to the side that keeps its own, "
        + "naming a node of the other";

    private const string Field = "raft-coordination";
    private const string NoError = "";
    private const string Outdated = "TRYAGAIN the shard group's metadata has changed meanwhile";

    // This group's position, except that its Version is not kept current. Position supplies the version.
    private MetadataPosition _position = MetadataPosition.None;

    private Split _split;

    // This group's id as of the last change of the slot table. A group that is alone with all slots has no table.
    private string _ownId = "";

    /// <summary>Whether a group with slots was removed, and no branch was begun since. Stored in snapshots.</summary>
    private enum Split : byte
    {
        None = 0,

        /// <summary>This group had all acknowledged changes at the time.</summary>
        WhileCurrent = 1,

        /// <summary>
        /// This group may have lacked changes that the removed groups had acknowledged. Unlike MayBeStale, this is not
        /// cleared by catching up with the remaining groups.
        /// </summary>
        WhileStale = 2,
    }

    public MetadataPosition Position => _position with { Version = state.SharedItems.Latest };

    /// <summary>Whether the first epoch has begun. That ends any gossip.</summary>
    public bool IsOrdered => _position.IsOrdered;

    /// <summary>Whether this group still uses the protocol of release 0.2.0.</summary>
    public bool IsGossiping { get => field || context.Version < GroupVersion.OrderedMetadata; private set; }

    /// <summary>
    /// Whether this group may lack acknowledged changes, for example because an operator forced it to serve slots. The
    /// flag stays set until the group has caught up with all other groups. Meanwhile the group must not begin an epoch,
    /// because that would undo the missing changes everywhere.
    /// </summary>
    public bool MayBeStale { get; private set; }

    /// <summary>Whether this group must begin a branch before it acknowledges a change of users or functions.</summary>
    public bool NeedsBranch => _split != Split.None;

    public bool IsCoordinator => _position.Coordinator == state.Table?.Own.Id;

    /// <summary>The coordinator; null while the role is vacant.</summary>
    public ShardGroup? Coordinator => state.Table?.Find(_position.Coordinator);

    /// <summary>Whether commands that change metadata run in this group, instead of being forwarded.</summary>
    public bool AcceptsChanges => IsAlone || IsGossiping || IsCoordinator;

    private bool IsAlone => !state.HasOthers;

    /// <summary>
    /// Applies an entry of this protocol. Returns an error reply, or an empty string. An entry whose precondition no
    /// longer holds is refused as outdated.
    /// </summary>
    public string Apply(ShardAction action, ref ShardReader reader)
    {
        string groupId = reader.Text(); // every entry begins with one
        switch (action)
        {
            case ShardAction.Supersede when !state.IsCatchingUp && IsOrdered:
                return ApplySupersede(ownId: groupId, ref reader);
            case ShardAction.Gossip:
                return ApplyGossip(ref reader);
            // Releases 0.3.0 to 0.5.0 wrote this entry.
            case ShardAction.BeginGossip when !IsOrdered:
                IsGossiping = true;
                return NoError;
            case ShardAction.Sync:
                return ApplySync(
                    basis: reader.Position(), next: reader.Position(), items: reader.Items(), isAwaited: reader.Flag(),
                    listsTombstones: !reader.IsAtEnd && reader.Flag());
            // Adds a joining group's items to those of the coordinator.
            case ShardAction.Merge when IsOrBecomesCoordinator(state.Table!.Own.Id):
                return state.SharedItems.MergeAndOrder(reader.Items());
            case ShardAction.CaughtUp:
                MayBeStale = false;
                return NoError;
            case ShardAction.TakeOver:
                return ApplyTakeOver(ownId: groupId, ref reader);
            case ShardAction.HandOver when IsOrBecomesCoordinator(state.Table!.Own.Id):
                return ApplyHandOver(newCoordinator: groupId);
            default:
                return Outdated;
        }
    }

    /// <summary>
    /// Builds the entry that brings another group from the position that it reports (the basis) to this group's. It
    /// holds either a delta, which is the items changed since the basis, or all items.
    /// </summary>
    public ShardWriter SyncFor(GroupDigest theirs)
    {
        const long allItems = 0; // the changes after version 0 are all items
        MetadataPosition reported = theirs.Position!;
        bool isSameEpoch = reported.IsSameEpoch(_position);
        bool isDelta = isSameEpoch && CanCatchUpByDelta(theirs.Group, reported);
        long afterVersion = isDelta ? reported.Version : allItems;

        // Within an epoch, the basis's version tells ApplySync whether the entry is a delta. A basis in another epoch
        // already implies all items, and stays as reported so that the receiver can compare it with its position.
        MetadataPosition basis = isSameEpoch ? reported with { Version = afterVersion } : reported;
        bool isAwaited = state.Table!.Find(theirs.Group) is { Ranges.Count: > 0 }; // changes wait for groups with slots
        return new ShardWriter(ShardAction.Sync).Text(state.Table.Own.Id).Position(basis).Position(Position)
            .Items(state.SharedItems.ChangesAfter(afterVersion)).Flag(isAwaited)
            .Flag(state.SharedItems.ListsTombstonesAfter(basis.Version)); // releases up to 0.6.0 ignore it
    }

    /// <summary>Called when an operator makes this group serve slots before it has caught up.</summary>
    public void OnForcedToServe() => MayBeStale = state.HasOthers;

    /// <summary>Called after each change of the slot table.</summary>
    /// <param name="before">The previous table; null if this group was alone and had all slots.</param>
    /// <param name="next">The new table.</param>
    /// <param name="isRemote">Whether the change comes from another group's table, or renames a restored group.</param>
    public void OnTableChanged(ShardTable? before, ShardTable next, bool isRemote)
    {
        _ownId = next.Own.Id;
        if (IsAlone && (!IsOrdered || next.Own.Ranges.Count == 0))
            DiscardHistory();

        bool hadOthers = before is { Groups.Count: > 1 };
        if (hadOthers && IsOrdered)
            HandleRemovedGroups(before!, next, isRemote);

        if (IsAlone)
        {
            IsGossiping = false;
            MayBeStale = false;
        }
        else if (!hadOthers && !IsOrdered)
        {
            OnFirstLinked(next.Own);
        }

        if (state.Table is null && !IsOrdered)
            _ownId = ""; // as after a snapshot, which then has no field
    }

    /// <summary>
    /// Begins the branch that a split has made necessary, if this group is alone or the coordinator. Called before it
    /// acknowledges a change of users or functions.
    /// </summary>
    public void BranchIfSplit()
    {
        if (NeedsBranch && (IsAlone || IsOrBecomesCoordinator(_ownId)))
            BeginBranch(alsoSuperseded: []);
    }

    public void Save(RdbExtras extras)
    {
        if (context.Version >= GroupVersion.OrderedMetadata && (state.HasOthers || IsOrdered))
        {
            extras.Add(Field, new ShardWriter().Position(_position).Flag(IsGossiping).Flag(MayBeStale)
                .Byte((byte)_split).Text(state.Table?.Own.Id ?? _ownId).ToArray());
        }
    }

    /// <summary>Without the field, a snapshot that lists other groups dates from the time of gossip.</summary>
    public void Restore(RdbExtras extras)
    {
        _position = MetadataPosition.None;
        IsGossiping = state.HasOthers;
        MayBeStale = false;
        _split = Split.None;
        _ownId = state.Table?.Own.Id ?? "";
        ShardReader.Restore(extras, Field, (ref ShardReader reader) =>
        {
            _position = reader.Position();
            IsGossiping = reader.Flag();
            MayBeStale = reader.Flag();
            _split = (Split)reader.Byte();
            _ownId = reader.Text();
        });
    }

    private bool CanCatchUpByDelta(string groupId, MetadataPosition reported)
    {
        // A coordinator lags only if its disks were rolled back, and it may have reused version numbers since.
        if (reported.Coordinator == groupId)
            return false;

        // Before OldestBasis, a delta could lack deletions whose records have been dropped.
        return reported.Version >= state.SharedItems.OldestBasis;
    }

    /// <summary>
    /// A lone group that has no slots, or never had a coordinator, lets the metadata of any cluster that it joins win.
    /// </summary>
    private void DiscardHistory()
    {
        if (IsOrdered && context.Version >= GroupVersion.FormerClusters)
            state.SharedItems.OnLeft(_position.Lineage);

        _position = MetadataPosition.None;
        _split = Split.None;
        state.SharedItems.Clear();
    }

    /// <summary>Gives this group's items a timestamp. The later one wins when the groups' items are merged.</summary>
    private void OnFirstLinked(ShardGroup own)
    {
        const long losesAllConflicts = 0;
        IsGossiping = context.Version < GroupVersion.OrderedMetadata;
        state.SharedItems.RecordAll(own.ServesSlots ? context.Now : losesAllConflicts);
    }

    /// <summary>
    /// Records whether the new table splits the cluster, and begins a branch or an epoch if one is due.
    /// </summary>
    private void HandleRemovedGroups(ShardTable before, ShardTable next, bool isRemote)
    {
        // A remote change only reports a removal. The group where it was made has checked its own state then.
        bool wasCurrent = !MayBeStale && (isRemote || IsCaughtUpWithStableSlots(before));
        bool splits = before.Groups.Any(group => group != before.Own && IsSplitOff(group, next, wasCurrent));

        // A later split does not clear WhileStale, because the changes that were missed at the first may still be
        // missing.
        if (splits && _split != Split.WhileStale)
            _split = wasCurrent ? Split.WhileCurrent : Split.WhileStale;

        // A coordinator that has all changes branches at once, because it now acknowledges those that were waiting for
        // the removed group. Any other group defers its branch, so that it can rejoin without a conflict if it makes no
        // change.
        if (IsOrBecomesCoordinator(_ownId))
        {
            if (splits && wasCurrent)
                BranchIfSplit();
        }
        else if (IsAlone && _split != Split.WhileStale)
        {
            BeginEpoch(_ownId, highestKnownEpoch: 0); // the only remaining group becomes its own coordinator
        }
    }

    /// <summary>Whether the next table removes another group, or takes all its slots, by force.</summary>
    private static bool IsSplitOff(ShardGroup group, ShardTable next, bool thisGroupWasCurrent)
    {
        string currentId = next.Successors.GetValueOrDefault(group.Id, group.Id); // a restored group has a new id
        ShardGroup? remaining = next.Find(currentId);
        if (remaining is { Ranges.Count: > 0 })
            return false;

        // A group that gave its slots away counts only if it is removed while it may have changes that this one lacks.
        bool gaveSlotsAway = group.Ranges.All(range => range.Role == SlotRole.Migrating);
        return !gaveSlotsAway || (remaining is null && !thisGroupWasCurrent);
    }

    /// <summary>
    /// The coordinator is sure to wait for a group that has a stable slot, so once that group has caught up, it misses
    /// no acknowledged change.
    /// </summary>
    private bool IsCaughtUpWithStableSlots(ShardTable table) => !state.IsCatchingUp && table.Own.HasStableSlots;

    private bool IsOrBecomesCoordinator(string groupId) => _position.Owner == groupId;

    /// <summary>An operator has chosen this branch, which may overwrite all of the other side's history.</summary>
    private string ApplySupersede(string ownId, ref ShardReader reader)
    {
        _ownId = ownId;
        MayBeStale = false;
        MetadataPosition losingSide = reader.Position();
        BeginBranch(losingSide.PositionsToSupersede(includesFutureChanges: true));
        return NoError;
    }

    private string ApplyGossip(ref ShardReader reader)
    {
        if (!IsGossiping)
            return IsOrdered ? "ERR a coordinator orders such changes: upgrade the sending group" : Outdated;

        _ = reader.Number(); // the sender's version
        return state.SharedItems.Merge(reader.Items());
    }

    private string ApplyHandOver(string newCoordinator)
    {
        if (state.Table!.Find(newCoordinator) is null)
            return Outdated;

        _position = _position with { Coordinator = newCoordinator };
        state.SharedItems.Advance(); // raises the version, so that a Sync tells the other groups
        return NoError;
    }

    private string ApplyTakeOver(string ownId, ref ShardReader reader)
    {
        if (MayBeStale)
            return StaleError;

        MetadataPosition proposedAt = reader.Position();
        if (!_position.IsSameEpoch(proposedAt))
            return Outdated;

        BeginEpoch(ownId, highestKnownEpoch: reader.Number());
        if (_split == Split.WhileStale)
            BranchIfSplit(); // otherwise the higher epoch would overwrite the removed groups' changes

        return NoError;
    }

    /// <summary>
    /// Applies another group's SyncFor, which leads from the position "basis" to "next". This group is awaited if it
    /// has slots in the sender's table. With listsTombstones, the entry has all that the sender keeps, and this group
    /// drops the others.
    /// </summary>
    private string ApplySync(
        MetadataPosition basis, MetadataPosition next, List<SharedItem> items, bool isAwaited, bool listsTombstones)
    {
        MetadataPosition own = Position;
        if (own.Includes(next))
            return NoError;

        // A delta applies only if this group has reached the delta's basis. A full state from another history (lineage)
        // applies only if this group is still exactly at the basis. The coordinator has merged this group's items only
        // up to the basis, so the full state would erase any later change in this group.
        bool isDelta = basis.IsSameEpoch(next) && basis.Version > 0;
        bool fitsBasis = isDelta ? own.Includes(basis) : own.Lineage == next.Lineage || own == basis;
        if (!next.IsAfter(own) || !fitsBasis)
            return Outdated;

        // After RAFT.SHARDGROUP REPLACE, this group may still serve slots although it has none in the coordinator's
        // table. The coordinator then acknowledges changes without waiting for this group, so this group must not take
        // over as coordinator.
        bool changesBranch = own.Branch != next.Branch;
        if (changesBranch && !isAwaited && state.Table!.Own.ServesSlots)
            MayBeStale = true;

        _position = next;
        IsGossiping = false;
        return state.SharedItems.Sync(items, next.Version, isComplete: !isDelta, listsTombstones);
    }

    /// <summary>Begins a branch, and lists the positions of other branches that it may overwrite (supersede).</summary>
    private void BeginBranch(IEnumerable<MetadataPosition> alsoSuperseded)
    {
        // If this group has stable slots, a coordinator on the old branch must wait for this group, and so cannot
        // acknowledge any change. The new branch may then overwrite even the changes that the old branch makes later.
        bool hasStableSlots = state.Table is not { } table || table.Own.HasStableSlots; // no table means all slots
        bool blocksOldBranch = hasStableSlots && !MayBeStale && _split != Split.WhileStale;

        MetadataPosition[] superseded =
            [.. Position.PositionsToSupersede(includesFutureChanges: blocksOldBranch).Union(alsoSuperseded)];
        BeginEpoch(_ownId, highestKnownEpoch: 0);
        _position = _position with { Branch = EntryName(_ownId), Superseded = superseded };
        _split = Split.None;
    }

    /// <summary>Names a lineage or branch after the entry that is being applied.</summary>
    private string EntryName(string ownId) => $"{ownId}:{context.Step.Entry.Index}";

    /// <summary>
    /// Begins an epoch above both this group's and highestKnownEpoch, which is the highest that other groups have
    /// reported, or 0. The Author breaks the tie if two groups begin the same epoch.
    /// </summary>
    private void BeginEpoch(string ownId, long highestKnownEpoch)
    {
        // The first epoch has no coordinator until every group's items are merged. Otherwise a gossiped change and a
        // change that the coordinator has ordered could overwrite each other.
        if (IsOrdered)
            _position = _position with { Coordinator = ownId };
        else
            _position = MetadataPosition.None with { Lineage = EntryName(ownId), Branch = EntryName(ownId) };

        _position = _position with { Epoch = Math.Max(_position.Epoch, highestKnownEpoch) + 1, Author = ownId };
        IsGossiping = false;
        state.SharedItems.Advance();
    }
}
