using System.Globalization;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// Hash slots that migrate together from one Raft group to another. Groups are identified by their index in the
/// <see cref="SlotPlan"/>.
/// </summary>
/// <param name="From">
/// The source group; <see cref="SlotPlan.NoGroup"/> for unassigned slots, which have no keys.
/// </param>
/// <param name="To">The target group.</param>
/// <param name="Slots">The slots, in ascending order.</param>
internal sealed record SlotBatch(int From, int To, IReadOnlyList<int> Slots)
{
    /// <summary>The reverse migration.</summary>
    public SlotBatch Reversed => new(To, From, Slots);
}

/// <summary>
/// The reshard and backup tools' model of a sharded cluster: for each hash slot, the group that owns it and the group
/// that it is migrating to, if any.
/// </summary>
internal sealed class SlotPlan
{
    public const int NoGroup = -1;

    // Requests for migrating slots may need a redirect, so only this many migrate at a time.
    private const int BatchSlots = 512;

    private readonly int _groupCount;
    private readonly int[] _owners = NoGroupForEachSlot();
    private readonly int[] _targets = NoGroupForEachSlot();

    /// <summary>Combines the slots that each group reports for itself, even in the middle of a migration.</summary>
    /// <exception cref="FormatException">Two groups serve the same slot.</exception>
    public SlotPlan(IReadOnlyList<ShardGroup> groups)
    {
        _groupCount = groups.Count;

        // A group reports each of its slots as stable, as importing (it is the target) or as migrating (the source).
        int[] importing = NoGroupForEachSlot();
        int[] migrating = NoGroupForEachSlot();

        for (int group = 0; group < groups.Count; group++)
        {
            foreach (SlotRange range in groups[group].Ranges)
            {
                for (int slot = range.First; slot <= range.Last; slot++)
                {
                    if (range.Role == SlotRole.Stable && _owners[slot] != NoGroup)
                    {
                        throw new FormatException($"groups {groups[_owners[slot]].Id} and {groups[group].Id} both serve slot {slot}: "
                            + "a new group begins with raft.slot-config \"\"");
                    }

                    RecordRole(slot, group, range.Role, importing, migrating);
                }
            }
        }

        ResolveMigrations(importing, migrating);
    }

    /// <summary>The migrations that have begun and not ended.</summary>
    public IReadOnlyList<SlotBatch> Unfinished =>
        Batches(Enumerable.Range(0, KeySlot.Count).Where(slot => _targets[slot] != NoGroup)
            .Select(slot => (slot, _owners[slot], _targets[slot])), haveBegun: true);

    /// <summary>The number of a group's slots, including those that are migrating away.</summary>
    public int CountOf(int group) => _owners.Count(owner => owner == group);

    /// <summary>A group's slots, including those that are migrating away.</summary>
    public IEnumerable<int> SlotsOf(int group) =>
        Enumerable.Range(0, KeySlot.Count).Where(slot => _owners[slot] == group);

    /// <summary>The slots that a group is importing.</summary>
    public IEnumerable<int> ArrivingAt(int group) =>
        Enumerable.Range(0, KeySlot.Count).Where(slot => _targets[slot] == group);

    /// <summary>The migrations that give slots to a group.</summary>
    public IReadOnlyList<SlotBatch> PlanMove(IEnumerable<int> slots, int group) =>
        Batches(slots.Where(slot => _owners[slot] != group).Select(slot => (slot, _owners[slot], group)));

    /// <summary>The fewest migrations that assign all slots in proportion to the weights.</summary>
    public IReadOnlyList<SlotBatch> PlanRebalance(IReadOnlyList<double> weights)
    {
        int[] shares = SharesOf(weights);
        int[] counts = [.. Enumerable.Range(0, _groupCount).Select(CountOf)];
        int[] surplus = [.. counts.Zip(shares, (count, share) => count - share)];

        // Collect the unassigned slots and the highest slots of each group with a surplus, then hand them to the groups
        // that are short.
        List<(int Slot, int From)> free = [];
        for (int slot = KeySlot.Count - 1; slot >= 0; slot--)
        {
            int owner = _owners[slot];
            if (owner == NoGroup)
            {
                free.Add((slot, owner));
            }
            else if (surplus[owner] > 0)
            {
                surplus[owner]--;
                free.Add((slot, owner));
            }
        }

        free.Reverse();
        List<(int Slot, int From, int To)> moves = [];
        for (int group = 0; group < _groupCount; group++)
        {
            int missing = Math.Max(0, shares[group] - counts[group]);
            moves.AddRange(free.Take(missing).Select(one => (one.Slot, one.From, group)));
            free.RemoveRange(0, missing);
        }

        return Batches(moves);
    }

    /// <summary>Marks the slots as migrating.</summary>
    public void Begin(SlotBatch batch) => Set(batch, batch.From, batch.To);

    /// <summary>Assigns the slots to the target.</summary>
    public void End(SlotBatch batch) => Set(batch, batch.To, NoGroup);

    /// <summary>
    /// A group's slot ranges. Migrating and importing ranges are tagged with <paramref name="session"/>, the id of the
    /// migration.
    /// </summary>
    public IReadOnlyList<SlotRange> RangesOf(int group, long session)
    {
        List<SlotRange> ranges = [];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            if (_targets[slot] == group)
                SlotRange.Add(ranges, slot, SlotRole.Importing, session);
            else if (_owners[slot] == group && _targets[slot] == NoGroup)
                SlotRange.Add(ranges, slot, SlotRole.Stable, session: 0);
            else if (_owners[slot] == group)
                SlotRange.Add(ranges, slot, SlotRole.Migrating, session);
        }

        return ranges;
    }

    /// <summary>
    /// The arguments of RAFT.SHARDGROUP REPLACE for this plan, with the ids and nodes of the given groups.
    /// </summary>
    public IReadOnlyList<string> ToReplaceArguments(IReadOnlyList<ShardGroup> groups, long session)
    {
        List<string> words = [Text(groups.Count)];
        foreach ((int number, ShardGroup group) in groups.Index())
        {
            IReadOnlyList<SlotRange> ranges = RangesOf(number, session);
            words.AddRange([group.Id, Text(ranges.Count), Text(group.Nodes.Count)]);
            foreach (SlotRange range in ranges)
                words.AddRange([Text(range.First), Text(range.Last), Text((int)range.Role), Text(range.Session)]);

            words.AddRange(group.Nodes.SelectMany(node => new[] { node.Id, node.Address }));
        }

        return words;

        static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
    }

    private static int[] NoGroupForEachSlot()
    {
        int[] groups = new int[KeySlot.Count];
        Array.Fill(groups, NoGroup);
        return groups;
    }

    private void RecordRole(int slot, int group, SlotRole role, int[] importing, int[] migrating)
    {
        switch (role)
        {
            case SlotRole.Stable:
                _owners[slot] = group;
                break;
            case SlotRole.Importing:
                // Two groups import the same slot only if the reversal of a migration was interrupted. Treat the first
                // of them as the source.
                if (importing[slot] != NoGroup)
                    migrating[slot] = importing[slot];
                importing[slot] = group;
                break;
            default:
                migrating[slot] = group;
                break;
        }
    }

    /// <summary>Decides the owner and target of each slot, given the groups that import and migrate it.</summary>
    private void ResolveMigrations(int[] importing, int[] migrating)
    {
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            // If a slot has a stable owner and another group still reports it as migrating, the target has completed
            // the migration and the source has not caught up.
            bool isEnding = _owners[slot] != NoGroup && migrating[slot] != NoGroup;
            _targets[slot] = isEnding ? NoGroup : importing[slot];

            // If the slot has no stable owner, the migration's source owns it. If there is no source either, the
            // importing group owns it.
            if (_owners[slot] == NoGroup)
                _owners[slot] = migrating[slot];
            if (_owners[slot] == NoGroup)
            {
                _owners[slot] = importing[slot];
                _targets[slot] = NoGroup;
            }
        }
    }

    /// <summary>The number of slots that each group should have.</summary>
    private int[] SharesOf(IReadOnlyList<double> weights)
    {
        double[] exact = [.. weights.Select(weight => KeySlot.Count * weight / weights.Sum())];
        int[] shares = [.. exact.Select(share => (int)share)];

        // Rounding down leaves some slots over. Add them to the shares of the groups that exceed their share the most,
        // so that fewer slots have to move.
        int[] roundedUp = [.. Enumerable.Range(0, _groupCount)
            .Where(group => exact[group] > shares[group])
            .OrderByDescending(group => CountOf(group) - shares[group])
            .Take(KeySlot.Count - shares.Sum())];
        foreach (int group in roundedUp)
            shares[group]++;

        return shares;
    }

    /// <summary>
    /// Splits slot moves into batches by source and target. The first batch for a target without slots has a single
    /// slot, because some clients cannot follow ASK to a node that has no slots.
    /// </summary>
    private List<SlotBatch> Batches(IEnumerable<(int Slot, int From, int To)> moves, bool haveBegun = false)
    {
        List<SlotBatch> batches = [];
        foreach (IGrouping<(int From, int To), int> route in
            moves.GroupBy(move => (move.From, move.To), move => move.Slot))
        {
            (int source, int target) = route.Key;
            int[] slots = [.. route.Order()];
            if (!haveBegun && CountOf(target) == 0)
            {
                batches.Add(new SlotBatch(source, target, slots[..1]));
                slots = slots[1..];
            }

            foreach (int[] chunk in slots.Chunk(BatchSlots))
                batches.Add(new SlotBatch(source, target, chunk));
        }

        return batches;
    }

    private void Set(SlotBatch batch, int owner, int target)
    {
        foreach (int slot in batch.Slots)
        {
            _owners[slot] = owner;
            _targets[slot] = target;
        }
    }
}
