using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>Why a group refuses requests for its slots. The numbers are stored in snapshots.</summary>
/// <remarks>
/// The leader proposes a Resume entry when the group has caught up with the others. From GroupVersion.OrderedMetadata
/// on, the transitions are:
/// <code>
/// any              to Restored         this group, one of several, gets its new id after a restore
/// Restored         to MigratingSlots   Resume, if slots are migrating away
/// Restored         to None             Resume otherwise
/// MigratingSlots   to None             no slot is migrating away any more
/// None             to Joining          REPLACEIF makes this group import its first slots
/// Joining          to None             Resume, or the group is left alone or without slots
/// any              to None             an operator's RAFT.SHARDGROUP RESUME or REPLACE
/// </code>
/// </remarks>
internal enum Fence : byte
{
    None = 0,

    /// <summary>The group was restored from an old snapshot, and has not yet caught up with all other groups.</summary>
    Restored = 1,

    /// <summary>The group is importing its first slots, and may lack changes of users and functions.</summary>
    Joining = 2,

    /// <summary>
    /// The group was restored while slots were migrating away, and cannot tell which of their keys had moved.
    /// </summary>
    MigratingSlots = 3,
}

/// <summary>
/// The sharding module's replicated state: the slot table, the keys in migration, and the metadata that all groups
/// share. Apply thread only, except for the properties documented as thread-safe.
/// </summary>
/// <remarks>
/// Each slot and each node list in the table has a version, and the higher one wins when groups merge their tables.
/// The table's revision is never compared between groups. The group version selects the rules of older releases.
/// </remarks>
internal sealed class ShardState : ISnapshotPart
{
    /// <summary>Identifies the refusal for half-moved keys, also to the tools of earlier releases.</summary>
    public const string RepeatMigrate = "repeat MIGRATE";

    public const string Success = "";
    public const string OutdatedError = "ERR the slots have changed: read them again with RAFT.SHARDGROUP STATE";
    public const string AloneError = "ERR this shard group knows no other one yet";
    public const string NotMigratingError = "ERR keys are not migratable";
    public const string JoiningError = "TRYAGAIN This shard group is catching up with the coordinator";

    public const string RestoredError =
        "CLUSTERDOWN This shard group was restored, and waits for all other groups: see RAFT.SHARDGROUP RESUME";

    public const string UnfinishedMoveError =
        "ERR this shard group was restored while the slot was migrating: run reshard --back";

    private const string SnapshotField = "raft-shards";

    private readonly CommandContext _context;
    private readonly Imports _imports;
    private readonly DepartingKeys _keys;
    private volatile ShardTable? _table;

    public ShardState(CommandContext context)
    {
        _context = context;
        _imports = new Imports(context, this);
        _keys = new DepartingKeys(context, this);
        Guard = new SlotGuard(context, this);
        Coordination = new Coordination(context, this);
        SharedItems = new SharedItems(context, this);
        context.State.SharedItemObserver = SharedItems;
        Messages = new PublishedMessages(context);
        context.State.Published = OnPublished;
    }

    /// <summary>Raised when there is something to send to the other groups.</summary>
    public event Action? Changed;

    /// <summary>Null while this group is alone and has all slots. Thread-safe.</summary>
    public ShardTable? Table => _table;

    /// <summary>Whether the table has other groups. Thread-safe.</summary>
    public bool HasOthers => _table is { Groups.Count: > 1 };

    /// <summary>
    /// Increases with each change of the slots. REPLACEIF carries the revision that its sender has read, and is refused
    /// if the revision has changed since. A delayed request therefore cannot overwrite a newer table.
    /// Thread-safe: a <see cref="Table"/> that is read afterwards is no older.
    /// </summary>
    public long Revision
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>The <see cref="Revision"/> at which a stable slot last began to leave this group; else 0.</summary>
    public long LastDeparture { get; private set; }

    /// <summary>Whether any slot is moving from this group to another.</summary>
    public bool IsMigrating => _table?.Own.Ranges.Any(range => range.Role == SlotRole.Migrating) == true;

    /// <summary>Why this group currently refuses requests for its slots, if it does.</summary>
    public Fence Fence { get; private set; }

    public bool IsRestored => Fence == Fence.Restored;

    /// <summary>Whether the group may lack changes that other groups have acknowledged.</summary>
    public bool IsCatchingUp => Fence is Fence.Restored or Fence.Joining;

    /// <summary>The error reply while this group must not migrate keys; otherwise null.</summary>
    public string? MigrationRefusal =>
        IsRestored ? RestoredError
        : Fence == Fence.MigratingSlots ? UnfinishedMoveError
        : null;

    /// <summary>Counts the changes of the table and the metadata that originated in this group.</summary>
    public long Changes { get; private set; }

    public SlotGuard Guard { get; }

    /// <summary>The keys that are locked for migration, or of which the target group may have a copy.</summary>
    public MovingKeys Moving { get; } = new();

    /// <summary>Records which group is the coordinator, and how far this group is.</summary>
    public Coordination Coordination { get; }

    /// <summary>The ACL users, function libraries and scripts, which all groups share.</summary>
    public SharedItems SharedItems { get; }

    public PublishedMessages Messages { get; }

    /// <summary>The error reply of the last entry that <see cref="Apply"/> applied; empty if it succeeded.</summary>
    public string Refusal { get; private set; } = Success;

    /// <summary>A sharded cluster has only database 0, like Redis Cluster.</summary>
    private Keyspace Keyspace => _context.Databases[0];

    private bool MustStayAlone => _table is null && _context.Options.ChangeStream is not null
        && _context.Version >= GroupVersion.ChangeStreamWithSharding;

    /// <summary>Whether the group version is high enough for the table to store a version per slot.</summary>
    private bool SupportsSlotVersions => _context.Version >= GroupVersion.ShardAgreement;

    /// <summary>False under the rules of releases before 0.3.0, which fence only restored groups.</summary>
    private bool SupportsAllFences => _context.Version >= GroupVersion.OrderedMetadata;

    public static ShardState Of(CommandContext context) =>
        context.State.Parts.Get(static owner => new ShardState(owner));

    /// <summary>Applies an entry. Each handler returns an error reply, or Success.</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        ShardReader reader = new(payload[1..]);
        ShardAction action = (ShardAction)reader.Byte();
        Refusal = action switch
        {
            ShardAction.Bootstrap => SetTable(ShardTable.ForSingleGroup(reader.Text(), reader.Ranges())),
            ShardAction.Add or ShardAction.Replace or ShardAction.ReplaceIf when MustStayAlone =>
                SingleGroupOptions.ChangeStreamError,
            ShardAction.Add => Add(ownId: reader.Text(), reader.Group()),
            ShardAction.Nodes => SetNodes(id: reader.Text(), reader.Nodes(), version: reader.Entry()),
            ShardAction.Replace => Replace(ref reader, isForced: true),
            ShardAction.ReplaceIf => reader.Number() == Revision ? Replace(ref reader, isForced: false) : OutdatedError,
            ShardAction.Table when _table is { } known => MergeTable(known, reader.Table()),
            ShardAction.AssignSuccessorId when _table is { } known =>
                AssignSuccessorId(known, id: reader.Text(), successor: reader.Text()),
            ShardAction.Resume => Resume(isForced: reader.Flag()),
            ShardAction.Lock => _keys.Lock(reader.Keys()),
            ShardAction.BeginCopy => _keys.MarkPossiblyCopied(reader.Keys()),
            ShardAction.Moved => _keys.RemoveMoved(reader.Entry(), reader.Keys()),
            ShardAction.Release => _keys.Release(reader.Entry(), isInDoubt: reader.Flag()),
            ShardAction.Import => _imports.Apply(ref reader),
            _ => ApplySharedAction(action, ref reader),
        };
    }

    /// <summary>Signals a change of the table or the metadata that the other groups must receive.</summary>
    public void OnLocalChange()
    {
        Changes++;
        Changed?.Invoke();
    }

    /// <summary>
    /// Unlocks the keys that the previous leader was migrating, because that leader cannot finish. The keys stay marked
    /// as in doubt.
    /// </summary>
    public void BeginTerm() => UnlockAllAsInDoubt();

    /// <summary>Begins to copy a large value as of the last entry. Null if it is absent or cannot be split.</summary>
    public LiveCopy? BeginCopy(byte[] key) => LiveCopy.TryBegin(_context, key);

    /// <summary>Whether the key exists here, or the target group may have a copy that must be deleted.</summary>
    public bool HasKeyToMigrate(byte[] key) => !Keyspace.Peek(key).IsNone || Moving.Includes(key);

    public void Save(RdbExtras extras)
    {
        if (_table is null && Revision == 0)
            return;

        ShardWriter writer =
            new ShardWriter().Number(Revision).Text(_table?.Own.Id ?? "").Groups([.. _table?.Groups ?? []]);
        Moving.Write(writer);
        _imports.Write(writer);
        if (_table is { } table && SupportsSlotVersions)
            writer.Table(table).Byte((byte)Fence);
        if (LastDeparture != 0)
            writer.Number(LastDeparture);

        extras.Add(SnapshotField, writer.ToArray());
    }

    public void Restore(RdbExtras extras)
    {
        (long revision, ShardTable? table, Fence, LastDeparture) = LoadSnapshotField(extras);
        InstallTable(table);
        Revision = revision;
    }

    /// <summary>
    /// Loads the migration state from a backup. The restore tool has assigned the slots already. The backup only tells
    /// which keys of migrating slots may have an outdated copy in the target group.
    /// </summary>
    public void RestoreBackup(RdbExtras extras)
    {
        if (_table is not { } table || table.Own.Ranges.All(range => range.Role == SlotRole.Stable))
            return;

        LoadSnapshotField(extras); // only to load the migrating keys
        // Forget each slot's latest import. Its id refers to the source group's log, which may no longer exist.
        _imports.Clear();
        UnlockAllAsInDoubt();
        Moving.RetainMigrating(table);
    }

    /// <summary>The slot table, or its equivalent while this group is alone and has all slots. Thread-safe.</summary>
    public ShardTable TableOrAllSlots(string ownId) =>
        _table ?? ShardTable.ForSingleGroup(ownId, [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)]);

    /// <summary>
    /// Loads the migrating keys and the id of each slot's latest import from an RDB file, and returns the other values
    /// stored there.
    /// </summary>
    private (long Revision, ShardTable? Table, Fence Fence, long LastDeparture) LoadSnapshotField(RdbExtras extras)
    {
        (long, ShardTable?, Fence, long) read = default;
        Moving.Clear();
        _imports.Clear();
        ShardReader.Restore(extras, SnapshotField, (ref ShardReader reader) =>
        {
            long revision = reader.Number();
            string ownId = reader.Text();
            List<ShardGroup> groups = reader.Groups();
            Moving.Read(ref reader);
            _imports.Read(ref reader);
            bool isOlderFormat = reader.IsAtEnd;
            if (isOlderFormat)
                read = (revision, ownId.Length > 0 ? ShardTable.Restore(ownId, groups) : null, Fence.None, 0);
            else
                read = (revision, reader.Table(), (Fence)reader.Byte(), reader.IsAtEnd ? 0 : reader.Number());
        });
        return read;
    }

    private void OnPublished(ReadOnlySpan<byte> channel, ReadOnlySpan<byte> message)
    {
        if (HasOthers && _context.Step.IsApplying)
        {
            Messages.Add(channel, message);
            Changed?.Invoke();
        }
    }

    /// <summary>Applies an entry about what the groups share: pub/sub messages and metadata.</summary>
    private string ApplySharedAction(ShardAction action, ref ShardReader reader)
    {
        if (!Enum.IsDefined(action))
            throw new UnknownEntryException($"the sharding action {(byte)action}");

        // An operator sends Supersede before linking this group to another, so it also works in a lone group.
        if (action != ShardAction.Supersede && !HasOthers)
            return AloneError;

        return action == ShardAction.Published ? Messages.Apply(ref reader) : Coordination.Apply(action, ref reader);
    }

    private string Add(string ownId, ShardGroup group) =>
        TableOrAllSlots(ownId).TryAdd(group, out string error) is { } next ? SetTable(next) : error;

    /// <summary>Replaces the slot table.</summary>
    private string Replace(ref ShardReader reader, bool isForced)
    {
        ShardTable? given = ShardTable.TryCreate(reader.Text(), reader.Groups(), out string error)
            ?.WithKnownNodes(_table);
        if (given is null)
            return error;

        if (!SupportsSlotVersions)
            return SetTable(given);

        ShardTable known = TableOrAllSlots(given.Own.Id);
        long highestSeenBySender = reader.IsAtEnd ? 0 : reader.Number();
        long highestVersion = Math.Max(known.HighestSlotVersion, highestSeenBySender);
        long newVersion = SlotVersionAbove(highestVersion, known.Own.Id);
        return isForced
            ? SetForcedTable(known, given, newVersion)
            : SetRequestedTable(known, TableMerge.Request(known, given, newVersion), highestVersion);
    }

    /// <summary>A version with which changed slots win later merges. Release 0.2.0's gossip uses timestamps.</summary>
    private long SlotVersionAbove(long highest, string ownId) => Coordination.IsGossiping
        ? VersionStamp.FromClock(highest, _context.Now, ownId)
        : VersionStamp.Next(highest, ownId);

    // Used only before GroupVersion.OrderedMetadata, where REPLACEIF lifts the fence just as REPLACE does.
    private string SetTableAndLiftFence(ShardTable next)
    {
        string error = SetTable(next);
        Fence = Fence.None;
        return error;
    }

    private string SetForcedTable(ShardTable known, ShardTable given, long newVersion)
    {
        ShardTable versioned = TableMerge.Force(known, given, newVersion);
        if (!SupportsAllFences)
            return SetTableAndLiftFence(versioned);

        // A table that lists only this group, without slots, takes it out of its cluster. That table is stored without
        // slot versions. Otherwise its unowned slots would win later merges, and hide the real owners.
        bool leavesCluster = given.Groups is [{ Ranges.Count: 0 }];
        ShardTable next = leavesCluster ? given : versioned;
        string error = SetTable(next);
        if (error != Success)
            return error;

        // If an operator forces this group to serve slots before it has caught up, record that the group may lack
        // metadata changes that other groups have acknowledged.
        bool gainsStableSlots = Coordination.IsOrdered && !known.Own.HasStableSlots && next.Own.HasStableSlots;
        if (IsCatchingUp || gainsStableSlots)
            Coordination.OnForcedToServe();

        Fence = Fence.None;
        return Success;
    }

    /// <summary>Sets the table of a REPLACEIF, and fences a group that begins to import its first slots.</summary>
    private string SetRequestedTable(ShardTable known, ShardTable next, long highestVersion)
    {
        if (!SupportsAllFences)
            return SetTableAndLiftFence(next);

        if (IsRestored)
            return RestoredError;
        if (Fence == Fence.Joining && next.Own.Ranges.Any(range => range.Role == SlotRole.Stable))
            return JoiningError;

        string error = SetTable(next);
        if (error != Success)
            return error;

        bool onlyImports = next.Own is { Ranges.Count: > 0, ServesSlots: false };
        if (HasOthers && onlyImports && MayHaveHadNoSlots(known, next, highestVersion))
            Fence = Fence.Joining;

        return Success;
    }

    /// <summary>
    /// Whether the other groups may have seen this one without slots, and so changed metadata without waiting for it.
    /// For example, A migrates its last slots to B, and the reshard tool stops after telling only B that the move is
    /// done. A still lists the slots as migrating, but for B it has none.
    /// </summary>
    private bool MayHaveHadNoSlots(ShardTable known, ShardTable next, long highestVersion)
    {
        if (known.Own.Ranges.Count == 0)
            return true;
        if (known.Own.Ranges.Any(range => range.Role != SlotRole.Migrating))
            return false;

        bool othersHaveNewerTable = highestVersion > known.HighestSlotVersion;
        if (othersHaveNewerTable)
            return true;

        // If the migration's target has ended up alone with all slots, it has dropped its table and the slot versions.
        // The only sign that the migration has ended is then that this group imports other slots. Taking back the
        // migrating slots does not count, because that must work while their target is down.
        return _context.Version >= GroupVersion.FencedReturns && Enumerable.Range(0, KeySlot.Count)
            .Any(slot => known.PlaceOf(slot) == SlotPlace.Elsewhere && next.PlaceOf(slot) == SlotPlace.Importing);
    }

    private string MergeTable(ShardTable known, ShardTable received)
    {
        // Under the older group version, any table from another group ends the fence of a restored group.
        if (!SupportsAllFences)
            Fence = Fence.None;

        // With resetsNodes, a restored group's node list loses its version, because that group's log starts again.
        ShardTable next = TableMerge.Merge(known, received, resetsNodes: SupportsAllFences);
        return next == known ? Success : SetTable(next, isRemote: true);
    }

    /// <summary>
    /// Records that the group with the given id was restored from a snapshot and now has the id of its successor.
    /// </summary>
    private string AssignSuccessorId(ShardTable known, string id, string successor)
    {
        if (id == known.Own.Id && HasOthers)
        {
            // This group is the restored one, so its table may be outdated.
            Fence = Fence.Restored;

            // Delete leftover keys of slots that the snapshot assigns to other groups. While catching up, this group
            // may learn that such a slot is now its own, and would then serve those outdated keys.
            _keys.RemoveKeysOf(slot => known.PlaceOf(slot) == SlotPlace.Elsewhere && known.Serving(slot) is not null);
            if (SupportsAllFences)
                Moving.Clear(); // a migration cannot be reverted while keys are marked as possibly copied to the target
        }

        return SetTable(
            TableMerge.AssignSuccessorId(known, id, successor, resetsNodes: SupportsAllFences), isRemote: true);
    }

    /// <summary>
    /// Lifts the fence. A restored group with migrating slots keeps those fenced, unless an operator forces it.
    /// </summary>
    private string Resume(bool isForced)
    {
        if (isForced && IsCatchingUp)
            Coordination.OnForcedToServe();

        bool wasRestored = Fence is Fence.Restored or Fence.MigratingSlots;
        bool keepsMigratingSlotsFenced = !isForced && wasRestored && IsMigrating;
        Fence = keepsMigratingSlotsFenced ? Fence.MigratingSlots : Fence.None;
        return Success;
    }

    /// <summary>Sets a group's node list. This group's own list gets a new version instead of the given one.</summary>
    private string SetNodes(string id, List<ShardNode> nodes, EntryId version)
    {
        if (id == _table?.Own.Id)
        {
            OnLocalChange();
            version = NextVersionOfNodes(_table.Own);
        }

        _table = _table?.WithNodes(id, nodes, version);
        return Success;
    }

    private EntryId NextVersionOfNodes(ShardGroup own)
    {
        if (!SupportsSlotVersions)
            return _context.Step.Entry.Id;

        // The Term of such a version is not a Raft term. It is a counter, or a timestamp while the groups gossip.
        long counter = Math.Max(Coordination.IsGossiping ? _context.Now : 0, own.Version.Term + 1);
        return new EntryId(counter, _context.Step.Entry.Index);
    }

    /// <summary>Validates and installs a table, and updates all state that depends on the slots.</summary>
    /// <param name="next">The new table.</param>
    /// <param name="isRemote">Whether the change was made elsewhere, so that moving keys cannot prevent it.</param>
    private string SetTable(ShardTable next, bool isRemote = false)
    {
        ShardTable? before = _table;
        if (RefusalOfTable(next, isRemote) is { } refusal)
            return refusal;

        bool concernsOnlyOtherGroups = isRemote && next.Own.Ranges.SequenceEqual(before!.Own.Ranges);
        InstallTable(next.IsSingleGroupWithAllSlots ? null : next);
        if (!concernsOnlyOtherGroups)
            RaiseRevision();

        NoteDeparture(before, next);
        Moving.RetainMigrating(next);
        _imports.RetainImporting(next);
        Coordination.OnTableChanged(before, next, isRemote);
        if (!HasOthers)
            Messages.Clear();

        LiftFenceIfMigrationEnded(next);
        if (!isRemote)
            OnLocalChange();

        _keys.OnSlotsChanged(before, next);
        return Success;
    }

    private void RaiseRevision()
    {
        // The entry's index alone could be too low, because a restored group's log starts again.
        long minimum = SupportsSlotVersions ? Revision + 1 : 0;
        Revision = Math.Max(_context.Step.Entry.Index, minimum);
    }

    private void NoteDeparture(ShardTable? before, ShardTable next)
    {
        if (_table is null)
            LastDeparture = 0; // snapshots store it only with a table
        else if (_context.Version >= GroupVersion.FinishedMoves && Enumerable.Range(0, KeySlot.Count).Any(Departs))
            LastDeparture = Revision;

        bool Departs(int slot) =>
            (before?.PlaceOf(slot) ?? SlotPlace.Here) == SlotPlace.Here && next.PlaceOf(slot) != SlotPlace.Here;
    }

    private string? RefusalOfTable(ShardTable next, bool isRemote)
    {
        if (!next.IsSingleGroupWithAllSlots && _context.State.IsReplica)
            return "ERR the cluster follows a Redis, which has all slots: end that with REPLICAOF NO ONE";

        if (!next.IsSingleGroupWithAllSlots && HasOtherDatabases())
            return "ERR several groups can use only database 0, but another database has keys";

        if (!isRemote && Moving.Keys.FirstOrDefault(key => !next.Serves(KeySlot.Of(key))) is { } moving)
            return $"ERR keys of slot {KeySlot.Of(moving)} are being moved: {RepeatMigrate} for what RAFT.SCAN lists, then give the slot away";

        return null;
    }

    private void LiftFenceIfMigrationEnded(ShardTable next)
    {
        bool endsJoin = Fence == Fence.Joining && (!HasOthers || next.Own.Ranges.Count == 0);
        bool endsMigration = Fence == Fence.MigratingSlots && !IsMigrating;
        if (endsJoin || endsMigration)
            Fence = Fence.None;
    }

    private bool HasOtherDatabases()
    {
        foreach (Keyspace keyspace in _context.Databases.Used)
        {
            if (keyspace.Number > 0 && keyspace.Count > 0)
                return true;
        }

        return false;
    }

    private void InstallTable(ShardTable? table)
    {
        _table = table;
        _context.State.Slots = table is null ? null : Guard;
        Keyspace.IndexSlots(table is not null);
    }

    private void UnlockAllAsInDoubt() => Moving.Release(entry: null, isInDoubt: true);
}
