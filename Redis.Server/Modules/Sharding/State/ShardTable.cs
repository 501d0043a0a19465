using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>Where a slot's keys are, from this group's point of view.</summary>
internal enum SlotPlace : byte
{
    /// <summary>In another group, or unassigned.</summary>
    Elsewhere,

    /// <summary>All in this group.</summary>
    Here,

    /// <summary>
    /// Some keys are here, and the others have moved to the target group. New keys are created in the target group.
    /// </summary>
    Migrating,

    /// <summary>Some keys have moved here. Clients are served only after ASKING.</summary>
    Importing,
}

/// <summary>
/// The slot table: all shard groups, their nodes and their slots. A slot has a stable owner, or while it moves, a
/// migrating and an importing one. Each slot and each group's node list has a version, and the
/// higher one wins when groups merge their tables. Immutable.
/// </summary>
internal sealed class ShardTable : ITopology
{
    private readonly List<ShardGroup> _groups;
    private readonly SlotOwners _owners; // names a group by its number: the 1-based position in _groups, or 0 for none
    private readonly int _ownNumber;

    private ShardTable(string ownId, List<ShardGroup> groups, SlotOwners owners)
    {
        _groups = groups;
        _owners = owners;
        _ownNumber = groups.FindIndex(group => group.Id == ownId) + 1;
        Own = _ownNumber > 0 ? groups[_ownNumber - 1] : new ShardGroup(ownId, [], []);
        HasSlotsElsewhere = groups.Exists(group => group.Id != ownId && group.Ranges.Count > 0)
            || Own.Ranges.Any(range => range.Role != SlotRole.Stable);
    }

    /// <summary>This node's group. It has no slots if the table does not list it.</summary>
    public ShardGroup Own { get; }

    /// <summary>Whether another group has slots, or a part of one.</summary>
    public bool HasSlotsElsewhere { get; }

    /// <summary>All groups, in the order in which they were added.</summary>
    public IReadOnlyList<ShardGroup> Groups => _groups;

    /// <summary>Maps the old id of each restored or recovered group to its current id.</summary>
    public IReadOnlyDictionary<string, string> Successors { get; private init; } = new Dictionary<string, string>();

    public int AssignedSlotCount => _owners.Assigned;

    /// <summary>The highest version of any slot.</summary>
    public long HighestSlotVersion => Enumerable.Range(0, KeySlot.Count).Max(VersionOf);

    /// <summary>Whether this group is alone and has all slots, so that no table is needed.</summary>
    public bool IsSingleGroupWithAllSlots => _ownNumber == 1 && _groups.Count == 1
        && Own.Ranges is [{ First: 0, Last: KeySlot.Count - 1, Role: SlotRole.Stable }];

    /// <summary>A table with a single group.</summary>
    public static ShardTable ForSingleGroup(string ownId, IReadOnlyList<SlotRange> ranges) =>
        Restore(ownId, [new ShardGroup(ownId, ranges, [])]);

    /// <summary>Rebuilds a table without validating it. Versions default to 0.</summary>
    public static ShardTable Restore(string ownId, List<ShardGroup> groups, ReadOnlySpan<long> versions = default,
        IReadOnlyDictionary<string, string>? successors = null)
    {
        SlotOwners owners = new();
        versions.CopyTo(owners.Versions);
        for (int i = 0; i < groups.Count; i++)
        {
            foreach (SlotRange range in groups[i].Ranges)
                owners.Restore(i + 1, range);
        }

        return new ShardTable(ownId, groups, owners) { Successors = successors ?? new Dictionary<string, string>() };
    }

    /// <summary>For REPLACE: a table of these groups, or null and an error reply if their slots conflict.</summary>
    public static ShardTable? TryCreate(string ownId, List<ShardGroup> groups, out string error)
    {
        SlotOwners owners = new();
        string? conflict = null;
        if (groups.DistinctBy(group => group.Id).Count() < groups.Count)
            conflict = "a shard group is listed twice";

        for (int i = 0; i < groups.Count; i++)
        {
            foreach (SlotRange range in groups[i].Ranges)
                conflict ??= owners.Claim(i + 1, range, mayEndMove: false);
        }

        error = conflict is null ? "" : $"ERR Unable to validate shard groups: {conflict}";
        return conflict is null ? new ShardTable(ownId, groups, owners) : null;
    }

    /// <summary>
    /// For ADD: this table with one more group, or null and an error reply if its slots are taken. The group may become
    /// the stable owner of a slot that this table shows as moving, which ends that move.
    /// </summary>
    public ShardTable? TryAdd(ShardGroup added, out string error)
    {
        error = "";
        if (added.Id == Own.Id || Find(added.Id) is not null)
        {
            error = "ERR Invalid ShardGroup Update";
            return null;
        }

        SlotOwners owners = new(_owners);
        foreach (SlotRange range in added.Ranges)
        {
            if (owners.Claim(_groups.Count + 1, range, mayEndMove: true) is not null)
            {
                error = "ERR invalid shardgroup configuration. Consult the logs for more info.";
                return null;
            }

            // Reset the versions of these slots to 0, so that the added group's own table wins the next merge.
            owners.Versions[range.First..(range.Last + 1)].Clear();
        }

        return new ShardTable(Own.Id, [.. _groups, added], owners) { Successors = Successors };
    }

    /// <summary>This table with a group's new node list, unless the table has a later version of it.</summary>
    public ShardTable WithNodes(string id, IReadOnlyList<ShardNode> nodes, EntryId version)
    {
        if (Find(id) is not { } known)
            return this;

        // A list without a version replaces only another list without one.
        bool isOutdated = version == EntryId.None ? known.Version != EntryId.None : version <= known.Version;
        if (isOutdated)
            return this;

        IEnumerable<ShardGroup> groups =
            _groups.Select(group => group.Id == id ? group with { Nodes = nodes, Version = version } : group);
        return new ShardTable(Own.Id, [.. groups], _owners) { Successors = Successors };
    }

    /// <summary>
    /// Completes the table of a REPLACE with the node lists of the current table, so that they keep their versions.
    /// </summary>
    public ShardTable WithKnownNodes(ShardTable? current)
    {
        if (current is null)
            return this;
        return new ShardTable(Own.Id, [.. _groups.Select(Update)], _owners) { Successors = current.Successors };

        ShardGroup Update(ShardGroup group)
        {
            if (current.Find(group.Id) is not { } known)
                return group;

            // REPLACE can change the nodes of other groups only.
            if (group.Id != Own.Id && !known.Nodes.ToHashSet().SetEquals(group.Nodes))
                return group;
            return group with { Nodes = known.Nodes, Version = known.Version };
        }
    }

    public ShardGroup? Find(string id) => _groups.Find(group => group.Id == id);

    public ShardGroup? Owner(int slot, SlotRole role)
    {
        int number = _owners.GroupOf(slot, role);
        return number > 0 ? _groups[number - 1] : null;
    }

    /// <summary>The other group that has a node at an address, or null.</summary>
    public ShardGroup? GroupAt(string address) => _groups.Find(group =>
        group.Id != Own.Id && group.Nodes.Any(node => HostPort.AreSame(node.Address, address)));

    /// <summary>The slot's stable owner, or the source of its migration; null if the slot is unassigned.</summary>
    public ShardGroup? Serving(int slot) => Owner(slot, SlotRole.Stable) ?? Owner(slot, SlotRole.Migrating);

    /// <summary>The id of the slot's migration session; 0 if the slot is not migrating.</summary>
    public long SessionOf(int slot)
    {
        if (Owner(slot, SlotRole.Importing) is { } target)
            return target.RangeOf(slot, SlotRole.Importing).Session;
        if (Owner(slot, SlotRole.Migrating) is { } source)
            return source.RangeOf(slot, SlotRole.Migrating).Session;
        return 0;
    }

    /// <summary>
    /// The <see cref="VersionStamp"/> of a slot's last change. A slot that never changed has version 1 in its owner's
    /// table and 0 in other tables, so that the owner's table wins a merge.
    /// </summary>
    public long VersionOf(int slot)
    {
        long version = _owners.Versions[slot];
        if (version != 0)
            return version;
        return Serves(slot) ? 1 : 0;
    }

    public bool Serves(int slot) => PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating;

    public SlotPlace PlaceOf(int slot)
    {
        if (_ownNumber == 0)
            return SlotPlace.Elsewhere;

        int owner = _owners.GroupOf(slot, SlotRole.Stable);
        if (owner > 0)
            return owner == _ownNumber ? SlotPlace.Here : SlotPlace.Elsewhere;

        bool isSource = _owners.GroupOf(slot, SlotRole.Migrating) == _ownNumber;
        bool isTarget = _owners.GroupOf(slot, SlotRole.Importing) == _ownNumber;
        return (isSource, isTarget) switch
        {
            (true, true) => SlotPlace.Here, // a migration from this group to itself moves nothing
            (true, false) => SlotPlace.Migrating,
            (false, true) => SlotPlace.Importing,
            _ => SlotPlace.Elsewhere,
        };
    }
}
