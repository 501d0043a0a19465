using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Merges slot tables. Each slot and each node list has a version, and the higher one wins, so tables converge in
/// whatever order and however often they are exchanged.
/// </summary>
/// <remarks>
/// A slot's changes are ordered by the logs of its owners: the source begins a migration, and the target ends it. Each
/// of these changes gives the slot a version above the previous one (<see cref="VersionStamp"/>). Only operators' commands can
/// conflict.
/// </remarks>
internal static class TableMerge
{
    private static readonly SlotRole[] Roles = [SlotRole.Stable, SlotRole.Importing, SlotRole.Migrating];

    /// <summary>REPLACE: takes the given table. Changed slots that this group has or had get the new version.</summary>
    public static ShardTable Force(ShardTable known, ShardTable given, long version) => Combine(given, given, slot =>
        (false, !HasSameOwners(known, given, slot) && (IsInvolved(known, slot) || IsInvolved(given, slot))
            ? version : known.VersionOf(slot)));

    /// <summary>
    /// REPLACEIF, whose sender may know less than this group. Only a slot's owner may give it away, and only its target
    /// may complete a migration. The given owners of other slots are accepted only if those slots have no version yet.
    /// </summary>
    public static ShardTable Request(ShardTable known, ShardTable given, long version) => Combine(given, known, slot =>
    {
        SlotPlace becomes = given.PlaceOf(slot);
        bool decides = known.Serves(slot)
            || (known.PlaceOf(slot) == SlotPlace.Importing && becomes == SlotPlace.Here)
            || (becomes != SlotPlace.Elsewhere && known.Serving(slot) is null);
        bool accepts = decides || known.VersionOf(slot) == 0
            || (becomes == SlotPlace.Importing && known.Serving(slot)?.Id == given.Serving(slot)?.Id);
        return (!accepts, decides && !HasSameOwners(known, given, slot) ? version : known.VersionOf(slot));
    });

    /// <summary>Merges another group's table. Returns the same instance if it has nothing new.</summary>
    public static ShardTable Merge(ShardTable known, ShardTable received, bool resetsNodes)
    {
        foreach ((string id, string successor) in received.Successors)
        {
            if (!known.Successors.ContainsKey(id) && !known.Successors.ContainsKey(successor))
                known = AssignSuccessorId(known, id, successor, resetsNodes);
        }

        foreach ((string id, string successor) in known.Successors)
            received = AssignSuccessorId(received, id, successor, resetsNodes);

        return !IsAhead(received, known.VersionOf, id => known.Find(id)?.Version ?? default) ? known
            : Combine(known, received, slot =>
            {
                // A slot that this group serves never becomes unassigned: the group keeps the slot, and raises its
                // version.
                long version = received.VersionOf(slot);
                return version <= known.VersionOf(slot) ? (false, known.VersionOf(slot))
                    : received.Serving(slot) is null && known.Serves(slot) ? (false, version + 1) : (true, version);
            });
    }

    /// <summary>Whether a table has something that another group lacks.</summary>
    public static bool IsAhead(ShardTable table, GroupDigest theirs) =>
        IsAhead(table, slot => theirs.Slots[slot], id => theirs.Nodes.GetValueOrDefault(id))
            || table.Successors.Keys.Any(id => !theirs.Successors.ContainsKey(id));

    /// <summary>Whether another group has a later version of some slot.</summary>
    public static bool IsBehind(ShardTable table, GroupDigest theirs) =>
        Enumerable.Range(0, KeySlot.Count).Any(slot => theirs.Slots[slot] > table.VersionOf(slot));

    /// <summary>Gives a restored or recovered group its new id.</summary>
    /// <param name="table">The table to change.</param>
    /// <param name="id">The old id.</param>
    /// <param name="successor">The new id.</param>
    /// <param name="resetsNodes">
    /// Whether to reset the version of the group's node list, because the group's log starts again.
    /// </param>
    public static ShardTable AssignSuccessorId(ShardTable table, string id, string successor, bool resetsNodes)
    {
        Dictionary<string, string> successors = table.Successors.Where(pair => pair.Key != successor)
            .ToDictionary(pair => pair.Key, pair => pair.Value == id ? successor : pair.Value);
        successors[id] = successor;
        ShardGroup? known = table.Find(successor);
        List<ShardGroup> groups = [.. table.Groups.Where(group => known is null || group.Id != id).Select(
            group => group.Id == id
                ? group with { Id = successor, Version = resetsNodes ? EntryId.None : group.Version }
                : group == known && table.Find(id) is { } old ? group with { Ranges = [.. old.Ranges, .. group.Ranges] }
                : group)];
        return ShardTable.Restore(table.Own.Id == id ? successor : table.Own.Id, groups,
            [.. Enumerable.Range(0, KeySlot.Count).Select(table.VersionOf)], successors);
    }

    private static bool IsAhead(ShardTable table, Func<int, long> versionOf, Func<string, EntryId> nodesOf) =>
        Enumerable.Range(0, KeySlot.Count).Any(slot => table.VersionOf(slot) > versionOf(slot))
            || table.Groups.Any(group => group.Version > nodesOf(group.Id));

    /// <summary>The groups of one table, with later node lists and selected slots from another.</summary>
    /// <param name="table">The base.</param>
    /// <param name="other">The other table.</param>
    /// <param name="decide">For each slot, whether the other table's owners win, and the new version.</param>
    private static ShardTable Combine(
        ShardTable table, ShardTable other, Func<int, (bool IsOther, long Version)> decide)
    {
        List<ShardGroup> groups = [.. table.Groups.Select(group => other.Find(group.Id) is { } known
            && known.Version > group.Version ? group with { Nodes = known.Nodes, Version = known.Version } : group)];
        bool hasMoved = false;
        SlotOwners owners = new();
        ShardTable[] sources = new ShardTable[KeySlot.Count];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            (bool isOther, owners.Versions[slot]) = decide(slot);
            sources[slot] = isOther ? other : table;
            hasMoved |= isOther && !HasSameOwners(table, other, slot);
            foreach (SlotRole role in Roles)
                owners.Set(slot, role, NumberOf(sources[slot].Owner(slot, role)));
        }

        for (int i = 0; hasMoved && i < groups.Count; i++)
            groups[i] = groups[i] with { Ranges = owners.RangesOf(i + 1, slot => sources[slot].SessionOf(slot)) };

        return ShardTable.Restore(table.Own.Id, groups, owners.Versions, table.Successors);

        // An unknown group that has a slot is added to the table.
        int NumberOf(ShardGroup? group)
        {
            if (group is null)
                return 0;

            int index = groups.FindIndex(one => one.Id == group.Id);
            if (index < 0)
            {
                index = groups.Count;
                groups.Add(group with { Ranges = [] });
            }

            return index + 1;
        }
    }

    private static bool IsInvolved(ShardTable table, int slot) => table.PlaceOf(slot) != SlotPlace.Elsewhere;

    private static bool HasSameOwners(ShardTable one, ShardTable other, int slot) =>
        one.Owner(slot, SlotRole.Stable)?.Id == other.Owner(slot, SlotRole.Stable)?.Id
        && one.Owner(slot, SlotRole.Migrating)?.Id == other.Owner(slot, SlotRole.Migrating)?.Id
        && one.Owner(slot, SlotRole.Importing)?.Id == other.Owner(slot, SlotRole.Importing)?.Id;
}
