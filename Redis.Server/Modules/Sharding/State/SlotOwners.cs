namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Who has each slot: at most one group that serves it, one that takes it over and one that hands it over. Groups are
/// numbered from 1.
/// </summary>
internal sealed class SlotOwners
{
    private readonly ushort[] _stable = new ushort[KeySlot.Count];
    private readonly ushort[] _importing = new ushort[KeySlot.Count];
    private readonly ushort[] _migrating = new ushort[KeySlot.Count];
    private readonly long[] _versions = new long[KeySlot.Count];

    public SlotOwners()
    {
    }

    public SlotOwners(SlotOwners other)
    {
        other._stable.CopyTo(_stable, 0);
        other._importing.CopyTo(_importing, 0);
        other._migrating.CopyTo(_migrating, 0);
        other._versions.CopyTo(_versions, 0);
    }

    /// <summary>Of each slot the <see cref="Stamp"/> of its last change; 0: nobody has given it one.</summary>
    public Span<long> Versions => _versions;

    /// <summary>The number of the group that has the slot in this role; 0: none has.</summary>
    public int Of(int slot, SlotRole role) => In(role)[slot];

    /// <summary>Slots that some group answers for.</summary>
    public int Assigned => Enumerable.Range(0, KeySlot.Count).Count(slot => (_stable[slot] | _migrating[slot]) != 0);

    /// <summary>Gives slots to a group; null, or why it cannot have them. Then the owners are of no more use.</summary>
    /// <param name="group">Its number.</param>
    /// <param name="range">The slots, and in which role.</param>
    /// <param name="mayEndMove">Whether a slot that is on its way may get somebody who serves it.</param>
    public string? Claim(int group, in SlotRange range, bool mayEndMove)
    {
        ushort[] owners = In(range.Role);
        for (int slot = range.First; slot <= range.Last; slot++)
        {
            if (_stable[slot] != 0)
                return "shard group already owns this slot";

            if (range.Role == SlotRole.Stable && !mayEndMove && (_importing[slot] | _migrating[slot]) != 0)
                return "slot marked for resharding";

            if (owners[slot] != 0)
            {
                return $"shard group already {(range.Role == SlotRole.Importing ? "importing" : "migrating")} this slot";
            }

            owners[slot] = (ushort)group;
        }

        return null;
    }

    /// <summary>Gives slots to a group that had them before.</summary>
    public void Restore(int group, in SlotRange range) =>
        In(range.Role).AsSpan(range.First, range.Last - range.First + 1).Fill((ushort)group);

    /// <summary>Gives a slot to a group, or to none (0), whoever had it.</summary>
    public void Set(int slot, SlotRole role, int group) => In(role)[slot] = (ushort)group;

    /// <summary>The slots of a group, those that are on their way with the number of their move.</summary>
    public List<SlotRange> RangesOf(int group, Func<int, long> sessionOf)
    {
        List<SlotRange> ranges = [];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            SlotRole role = _stable[slot] == group ? SlotRole.Stable : _migrating[slot] == group ? SlotRole.Migrating
                : _importing[slot] == group ? SlotRole.Importing : default;
            if (role != default)
                SlotRange.Add(ranges, slot, role, role == SlotRole.Stable ? 0 : sessionOf(slot));
        }

        return ranges;
    }

    private ushort[] In(SlotRole role) => role switch
    {
        SlotRole.Stable => _stable,
        SlotRole.Importing => _importing,
        _ => _migrating,
    };
}
