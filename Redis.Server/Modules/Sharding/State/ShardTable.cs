using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>Where the keys of a slot are, as the own group sees it.</summary>
internal enum SlotPlace : byte
{
    /// <summary>In another group, or in none.</summary>
    Elsewhere,

    /// <summary>Here.</summary>
    Here,

    /// <summary>
    /// Some are here, and others have gone to the group that takes the slot over. New ones are made there.
    /// </summary>
    Migrating,

    /// <summary>
    /// Some have come here. Clients ask here only when the group that hands the slot over sends them.
    /// </summary>
    Importing,
}

/// <summary>The groups and their slots at one moment. Never changes: another state is another table.</summary>
internal sealed class ShardTable : ITopology
{
    private const string Objection = "ERR Unable to validate shard groups: ";

    private readonly List<ShardGroup> _groups;
    private readonly SlotOwners _owners;
    private readonly int _own;

    private ShardTable(string ownId, List<ShardGroup> groups, SlotOwners owners)
    {
        (_groups, _owners) = (groups, owners);
        _own = groups.FindIndex(group => group.Id == ownId) + 1;
        Own = _own > 0 ? groups[_own - 1] : new ShardGroup(ownId, [], []);
    }

    /// <summary>The group that this node belongs to; without slots where the table does not have it.</summary>
    public ShardGroup Own { get; }

    /// <summary>All groups, in the order in which they came.</summary>
    public IReadOnlyList<ShardGroup> Groups => _groups;

    /// <summary>By the ids of groups that were restored or recovered those under which they go on.</summary>
    public IReadOnlyDictionary<string, string> Successors { get; private init; } = new Dictionary<string, string>();

    /// <summary>Slots that some group answers for.</summary>
    public int Assigned => _owners.Assigned;

    /// <summary>The group that takes a vacant coordinator role: the one that serves the lowest slot.</summary>
    public ShardGroup? DefaultCoordinator => Enumerable.Range(0, KeySlot.Count).Select(Serving).OfType<ShardGroup>()
        .FirstOrDefault() ?? _groups.MinBy(group => group.Id, StringComparer.Ordinal);

    /// <summary>The latest version of a slot.</summary>
    public long Latest => Enumerable.Range(0, KeySlot.Count).Max(VersionOf);

    /// <summary>Whether the own group is the only one and has all slots: then nobody needs a table.</summary>
    public bool IsTrivial => _own == 1 && _groups.Count == 1
        && Own.Ranges is [{ First: 0, Last: KeySlot.Count - 1, Role: SlotRole.Stable }];

    /// <summary>The table of one group alone.</summary>
    public static ShardTable Of(string ownId, IReadOnlyList<SlotRange> ranges) =>
        Restore(ownId, [new ShardGroup(ownId, ranges, [])]);

    /// <summary>A table that was valid before.</summary>
    /// <param name="ownId">Whose.</param>
    /// <param name="groups">Its groups.</param>
    /// <param name="versions">That of each slot; none: nobody has given them any.</param>
    /// <param name="successors">See <see cref="Successors"/>.</param>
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

    /// <summary>
    /// RAFT.SHARDGROUP REPLACE: a table of these groups; null with the error reply when they contradict each other.
    /// </summary>
    public static ShardTable? TryCreate(string ownId, List<ShardGroup> groups, out string error)
    {
        SlotOwners owners = new();
        error = groups.DistinctBy(group => group.Id).Count() < groups.Count
            ? $"{Objection}a shard group is listed twice" : "";
        for (int i = 0; i < groups.Count && error.Length == 0; i++)
        {
            foreach (SlotRange range in groups[i].Ranges)
            {
                if (owners.Claim(i + 1, range, mayEndMove: false) is { } reason)
                {
                    error = Objection + reason;
                    break;
                }
            }
        }

        return error.Length == 0 ? new ShardTable(ownId, groups, owners) : null;
    }

    /// <summary>
    /// RAFT.SHARDGROUP ADD: this table with one more group; null with the error reply when it cannot have its slots.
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

            owners.Versions[range.First..(range.Last + 1)].Clear(); // it knows better
        }

        return new ShardTable(Own.Id, [.. _groups, added], owners) { Successors = Successors };
    }

    /// <summary>This table with other nodes of a group; the same one when it knows later ones.</summary>
    public ShardTable WithNodes(string id, IReadOnlyList<ShardNode> nodes, EntryId version) =>
        Find(id) is not { } known || (version <= known.Version && version != EntryId.None)
            || (version == EntryId.None && known.Version != EntryId.None)
            ? this
            : new(Own.Id, [.. _groups.Select(group => group.Id == id
                ? group with { Nodes = nodes, Version = version } : group)], _owners)
            { Successors = Successors };

    /// <summary>
    /// This table with the nodes that another one knows: whoever says who has which slots may repeat what he was told
    /// of the nodes long ago. Other nodes than those are his word.
    /// </summary>
    public ShardTable WithKnownNodes(ShardTable? other) => other is null ? this
        : new(Own.Id, [.. _groups.Select(group => other.Find(group.Id) is { } known
            && (group.Id == Own.Id || known.Nodes.ToHashSet().SetEquals(group.Nodes))
                ? group with { Nodes = known.Nodes, Version = known.Version } : group)], _owners)
        { Successors = other.Successors };

    /// <summary>The group of this id, or null.</summary>
    public ShardGroup? Find(string id) => _groups.Find(group => group.Id == id);

    /// <summary>The group that has the slot in this role, or null.</summary>
    public ShardGroup? Owner(int slot, SlotRole role) =>
        _owners.Of(slot, role) is > 0 and int group ? _groups[group - 1] : null;

    /// <summary>The other group that has a node at an address, or null.</summary>
    public ShardGroup? GroupAt(string address) => _groups.Find(group =>
        group.Id != Own.Id && group.Nodes.Any(node => HostPort.AreSame(node.Address, address)));

    /// <summary>The group that clients ask for a slot first; null: nobody serves it.</summary>
    public ShardGroup? Serving(int slot) => Owner(slot, SlotRole.Stable) ?? Owner(slot, SlotRole.Migrating);

    /// <summary>The number of the move that a slot is in.</summary>
    public long SessionOf(int slot) => (Owner(slot, SlotRole.Importing)?.RangeOf(slot, SlotRole.Importing)
        ?? Owner(slot, SlotRole.Migrating)?.RangeOf(slot, SlotRole.Migrating))?.Session ?? 0;

    /// <summary>
    /// The <see cref="Stamp"/> of a slot's last change. Who serves a slot that never changed knows more than others who
    /// heard of it.
    /// </summary>
    public long VersionOf(int slot) => _owners.Versions[slot] is not 0 and long version ? version
        : PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating ? 1 : 0;

    public bool Serves(int slot) => PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating;

    public SlotPlace PlaceOf(int slot)
    {
        if (_own == 0)
            return SlotPlace.Elsewhere;

        if (_owners.Of(slot, SlotRole.Stable) is > 0 and int owner)
            return owner == _own ? SlotPlace.Here : SlotPlace.Elsewhere;

        bool leaves = _owners.Of(slot, SlotRole.Migrating) == _own;
        bool arrives = _owners.Of(slot, SlotRole.Importing) == _own;
        return (leaves, arrives) switch
        {
            (true, true) => SlotPlace.Here,
            (true, false) => SlotPlace.Migrating,
            (false, true) => SlotPlace.Importing,
            _ => SlotPlace.Elsewhere,
        };
    }
}
