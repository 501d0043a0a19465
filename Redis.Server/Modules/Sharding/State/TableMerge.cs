namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Puts together what groups know of each other, so that all say the same once they have told each other: of each slot
/// the later change counts, and of a group's nodes the later list. It does not matter who tells whom, in which order, how
/// often, or what somebody has forgotten.
/// </summary>
internal static class TableMerge
{
    private static readonly SlotRole[] Roles = [SlotRole.Stable, SlotRole.Importing, SlotRole.Migrating];

    /// <summary>An operator's order: it counts for all slots that the group has or had.</summary>
    /// <param name="known">What the group knew.</param>
    /// <param name="told">What it is to know.</param>
    /// <param name="version">That of this change.</param>
    public static ShardTable Obey(ShardTable known, ShardTable told, long version) => Combine(told, told, slot =>
        (false, !HasSameOwners(known, told, slot) && (IsConcerned(known, slot) || IsConcerned(told, slot))
            ? version : known.VersionOf(slot)));

    /// <summary>
    /// What a program that moves slots says. It may know less than the groups: only who has a slot can give it away, who
    /// takes it over can say that it has arrived, and the rest counts where nobody knows better.
    /// </summary>
    /// <param name="known">What the group knew.</param>
    /// <param name="told">What the program says.</param>
    /// <param name="version">That of this change.</param>
    public static ShardTable Follow(ShardTable known, ShardTable told, long version) => Combine(told, known, slot =>
    {
        SlotPlace was = known.PlaceOf(slot);
        SlotPlace becomes = told.PlaceOf(slot);
        bool isEntitled = was is SlotPlace.Here or SlotPlace.Migrating
            || (was == SlotPlace.Importing && becomes == SlotPlace.Here)
            || (becomes != SlotPlace.Elsewhere && known.Serving(slot) is null);
        bool isRight = isEntitled || known.VersionOf(slot) == 0
            || (becomes == SlotPlace.Importing && known.Serving(slot)?.Id == told.Serving(slot)?.Id);
        return (!isRight, isEntitled && !HasSameOwners(known, told, slot) ? version : known.VersionOf(slot));
    });

    /// <summary>What a group knows once another has told it all; the same table where that is nothing new.</summary>
    public static ShardTable Hear(ShardTable known, ShardTable told)
    {
        ShardTable before = known;
        foreach ((string id, string successor) in told.Successors)
        {
            if (!known.Successors.ContainsKey(id) && !known.Successors.ContainsKey(successor))
                known = Succeed(known, id, successor);
        }

        foreach ((string id, string successor) in known.Successors)
            told = Succeed(told, id, successor);

        return !IsNews(told, known.VersionOf, id => known.Find(id)?.Version ?? default) ? known
            : Combine(known, told, slot =>
        {
            long version = told.VersionOf(slot);
            bool isNews = version > known.VersionOf(slot);
            // Nobody has it, they say: then they do not know that this group serves it.
            bool isWrong = isNews && told.Serving(slot) is null
                && known.PlaceOf(slot) is SlotPlace.Here or SlotPlace.Migrating;
            return (isNews && !isWrong, isWrong ? version + 1 : isNews ? version : known.VersionOf(slot));
        });
    }

    /// <summary>Whether a table has something that another group does not know.</summary>
    public static bool IsNews(ShardTable table, GroupDigest theirs) =>
        IsNews(table, slot => theirs.Slots[slot], id => theirs.Nodes.GetValueOrDefault(id))
            || table.Successors.Keys.Any(id => !theirs.Successors.ContainsKey(id));

    /// <summary>Whether another group knows a later change of a slot.</summary>
    public static bool IsBehind(ShardTable table, GroupDigest theirs) =>
        Enumerable.Range(0, KeySlot.Count).Any(slot => theirs.Slots[slot] > table.VersionOf(slot));

    /// <summary>A group goes on under another id, since it was restored or recovered.</summary>
    public static ShardTable Succeed(ShardTable table, string id, string successor)
    {
        Dictionary<string, string> successors = table.Successors.Where(pair => pair.Key != successor)
            .ToDictionary(pair => pair.Key, pair => pair.Value == id ? successor : pair.Value);
        successors[id] = successor;
        ShardGroup? known = table.Find(successor);
        List<ShardGroup> groups = [.. table.Groups.Where(group => known is null || group.Id != id).Select(
            group => group.Id == id ? group with { Id = successor }
                : group == known && table.Find(id) is { } old ? group with { Ranges = [.. old.Ranges, .. group.Ranges] }
                : group)];
        return ShardTable.Restore(table.Own.Id == id ? successor : table.Own.Id, groups, VersionsOf(table), successors);
    }

    private static bool IsNews(ShardTable table, Func<int, long> versionOf, Func<string, Raft.Core.EntryId> nodesOf) =>
        Enumerable.Range(0, KeySlot.Count).Any(slot => table.VersionOf(slot) > versionOf(slot))
            || table.Groups.Any(group => group.Version > nodesOf(group.Id));

    /// <summary>The groups of one table, with what another knows better: the nodes, and some of the slots.</summary>
    /// <param name="table">Whose groups these are.</param>
    /// <param name="other">The other one.</param>
    /// <param name="decide">Of a slot whether the other one is right, and the version from now on.</param>
    private static ShardTable Combine(ShardTable table, ShardTable other, Func<int, (bool IsOther, long Version)> decide)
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

        // Whoever has a slot is known from then on.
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

    private static long[] VersionsOf(ShardTable table) =>
        [.. Enumerable.Range(0, KeySlot.Count).Select(table.VersionOf)];

    private static bool IsConcerned(ShardTable table, int slot) => table.PlaceOf(slot) != SlotPlace.Elsewhere;

    private static bool HasSameOwners(ShardTable one, ShardTable other, int slot) =>
        one.Owner(slot, SlotRole.Stable)?.Id == other.Owner(slot, SlotRole.Stable)?.Id
        && one.Owner(slot, SlotRole.Migrating)?.Id == other.Owner(slot, SlotRole.Migrating)?.Id
        && one.Owner(slot, SlotRole.Importing)?.Id == other.Owner(slot, SlotRole.Importing)?.Id;
}
