using Raft.Core;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Merges slot tables. Each slot and each node list has a version, and the higher one wins, so tables converge in
/// whatever order and however often they are exchanged.
/// </summary>
/// <remarks>
/// A slot's changes are sequential: the source group begins a migration, then the target group ends it. Each change
/// raises the slot's version (<see cref="VersionStamp"/>). Only operators' commands can make concurrent changes.
/// The known table is this group's current one, a given table comes from a command, and a received one from a group.
/// </remarks>
internal static class TableMerge
{
    private const long NoVersion = 0;

    private static readonly SlotRole[] Roles = [SlotRole.Stable, SlotRole.Importing, SlotRole.Migrating];

    /// <summary>
    /// RAFT.SHARDGROUP REPLACE: accepts all owners in the given table. A slot gets <c>version</c>, which exceeds all
    /// known versions, if its owners change and this group is an old or a new owner.
    /// </summary>
    public static ShardTable Force(ShardTable known, ShardTable given, long version)
    {
        return Combine(given, other: given, Decide);

        SlotDecision Decide(int slot)
        {
            bool isOwnChange =
                !HasSameOwners(known, given, slot) && (IsInvolved(known, slot) || IsInvolved(given, slot));
            return new SlotDecision(OwnersFrom: given, isOwnChange ? version : known.VersionOf(slot));
        }
    }

    /// <summary>
    /// RAFT.SHARDGROUP REPLACEIF, whose sender may have an outdated table. This group accepts only some of the given
    /// owners, and raises a slot's version only if the change is its own to decide.
    /// </summary>
    public static ShardTable Request(ShardTable known, ShardTable given, long version)
    {
        return Combine(given, other: known, Decide);

        SlotDecision Decide(int slot)
        {
            long knownVersion = known.VersionOf(slot);
            if (MayDecide(known, given, slot))
                return new SlotDecision(OwnersFrom: given, HasSameOwners(known, given, slot) ? knownVersion : version);

            // Another group decides, so the version stays. Still accept the given owners if this group knows no version
            // of the slot, or is to import it, as B is in the first row of the example above.
            bool accepts = knownVersion == NoVersion || ImportsFromKnownOwner(known, given, slot);
            return new SlotDecision(OwnersFrom: accepts ? given : known, knownVersion);
        }
    }

    /// <summary>
    /// Merges another group's table. Returns <c>known</c> itself if the received table has nothing new. For
    /// <c>resetsNodes</c>, see AssignSuccessorId.
    /// </summary>
    public static ShardTable Merge(ShardTable known, ShardTable received, bool resetsNodes)
    {
        // A restored group has a new id, called its successor. First make both tables use the latest ids.
        foreach ((string id, string successor) in received.Successors)
        {
            // Skip a renaming if this group has already replaced the old id, or even the new one.
            if (!known.Successors.ContainsKey(id) && !known.Successors.ContainsKey(successor))
                known = AssignSuccessorId(known, id, successor, resetsNodes);
        }

        foreach ((string id, string successor) in known.Successors)
            received = AssignSuccessorId(received, id, successor, resetsNodes);

        if (!IsAhead(received, known.VersionOf, id => known.Find(id)?.Version ?? default))
            return known;

        return Combine(known, received, slot =>
        {
            // A merge never unassigns a slot that this group serves. If the received table shows no owner, the group
            // keeps the slot and raises the slot's version.
            long version = received.VersionOf(slot);
            if (version <= known.VersionOf(slot))
                return new SlotDecision(OwnersFrom: known, known.VersionOf(slot));
            if (received.Serving(slot) is null && known.Serves(slot))
                return new SlotDecision(OwnersFrom: known, version + 1);
            return new SlotDecision(OwnersFrom: received, version);
        });
    }

    /// <summary>
    /// Whether a table has a slot version, node list or new group id that another group lacks. That group's digest
    /// lists the versions and the ids that it has.
    /// </summary>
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
        // Every former id of the group maps directly to its new one, which has no successor itself.
        Dictionary<string, string> successors = table.Successors.Where(pair => pair.Key != successor)
            .ToDictionary(pair => pair.Key, pair => pair.Value == id ? successor : pair.Value);
        successors[id] = successor;

        // Rename the group. If the table already lists the new id, move the old group's slots there instead.
        ShardGroup? listedSuccessor = table.Find(successor);
        List<ShardGroup> groups = [];
        foreach (ShardGroup group in table.Groups)
        {
            if (group.Id == id && listedSuccessor is not null)
                continue;

            if (group.Id == id)
                groups.Add(group with { Id = successor, Version = resetsNodes ? EntryId.None : group.Version });
            else if (group == listedSuccessor && table.Find(id) is { } old)
                groups.Add(group with { Ranges = [.. old.Ranges, .. group.Ranges] });
            else
                groups.Add(group);
        }

        return ShardTable.Restore(table.Own.Id == id ? successor : table.Own.Id, groups,
            [.. Enumerable.Range(0, KeySlot.Count).Select(table.VersionOf)], successors);
    }

    private static bool IsAhead(ShardTable table, Func<int, long> versionOf, Func<string, EntryId> nodesVersionOf) =>
        Enumerable.Range(0, KeySlot.Count).Any(slot => table.VersionOf(slot) > versionOf(slot))
            || table.Groups.Any(group => group.Version > nodesVersionOf(group.Id));

    /// <summary>Copies a table, with newer node lists and the owners of some slots from another table.</summary>
    /// <remarks>
    /// The result lists all groups of the copied table, but those of the other only if they get a slot.
    /// </remarks>
    /// <param name="table">The table to copy.</param>
    /// <param name="other">The other table.</param>
    /// <param name="decide">For each slot, which of the two tables supplies the owners, and the new version.</param>
    private static ShardTable Combine(ShardTable table, ShardTable other, Func<int, SlotDecision> decide)
    {
        List<ShardGroup> groups = [.. table.Groups.Select(WithNewerNodes)];
        bool ownersChanged = false;
        SlotOwners owners = new();
        bool[] takesOther = new bool[KeySlot.Count];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            (ShardTable source, long version) = decide(slot);
            owners.Versions[slot] = version;
            takesOther[slot] = !ReferenceEquals(source, table);
            ownersChanged |= takesOther[slot] && !HasSameOwners(table, other, slot);
            foreach (SlotRole role in Roles)
            {
                if (source.Owner(slot, role) is { } owner)
                    owners.Set(slot, role, FindOrAppend(owner));
            }
        }

        // Rebuild each group's slot ranges. A migrating slot keeps the id of its migration (its "session").
        if (ownersChanged)
        {
            for (int i = 0; i < groups.Count; i++)
                groups[i] = groups[i] with { Ranges = owners.RangesOf(i + 1, slot => SourceOf(slot).SessionOf(slot)) };
        }

        return ShardTable.Restore(table.Own.Id, groups, owners.Versions, table.Successors);

        ShardTable SourceOf(int slot) => takesOther[slot] ? other : table;

        ShardGroup WithNewerNodes(ShardGroup group)
        {
            if (other.Find(group.Id) is { } known && known.Version > group.Version)
                return group with { Nodes = known.Nodes, Version = known.Version };
            return group;
        }

        // Returns the group's 1-based position, by which SlotOwners names it.
        int FindOrAppend(ShardGroup group)
        {
            for (int index = 0; index < groups.Count; index++)
            {
                if (groups[index].Id == group.Id)
                    return index + 1;
            }

            groups.Add(group with { Ranges = [] });
            return groups.Count;
        }
    }

    /// <summary>Whether this group has the authority to change a slot's owners, and so to raise its version.</summary>
    private static bool MayDecide(ShardTable known, ShardTable given, int slot)
    {
        bool completesImport = known.PlaceOf(slot) == SlotPlace.Importing && given.PlaceOf(slot) == SlotPlace.Here;
        bool claimsUnassignedSlot = known.Serving(slot) is null && IsInvolved(given, slot);
        return known.Serves(slot) || completesImport || claimsUnassignedSlot;
    }

    /// <summary>Whether this group is to import the slot from the group that it knows to serve it.</summary>
    private static bool ImportsFromKnownOwner(ShardTable known, ShardTable given, int slot) =>
        given.PlaceOf(slot) == SlotPlace.Importing && known.Serving(slot)?.Id == given.Serving(slot)?.Id;

    /// <summary>Whether the table's own group is one of the slot's owners.</summary>
    private static bool IsInvolved(ShardTable table, int slot) => table.PlaceOf(slot) != SlotPlace.Elsewhere;

    private static bool HasSameOwners(ShardTable one, ShardTable other, int slot) =>
        one.Owner(slot, SlotRole.Stable)?.Id == other.Owner(slot, SlotRole.Stable)?.Id
        && one.Owner(slot, SlotRole.Migrating)?.Id == other.Owner(slot, SlotRole.Migrating)?.Id
        && one.Owner(slot, SlotRole.Importing)?.Id == other.Owner(slot, SlotRole.Importing)?.Id;

    private readonly record struct SlotDecision(ShardTable OwnersFrom, long Version);
}
