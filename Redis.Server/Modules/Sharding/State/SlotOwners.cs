namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Records, for each slot, its stable owner and the groups that are importing and migrating it. A group is identified
/// by its 1-based position in the slot table; 0 means no group.
/// </summary>
/// <param name="original">The instance to copy; null to begin without owners.</param>
internal sealed class SlotOwners(SlotOwners? original = null)
{
    private readonly ushort[] _stable = original?._stable.ToArray() ?? new ushort[KeySlot.Count];
    private readonly ushort[] _importing = original?._importing.ToArray() ?? new ushort[KeySlot.Count];
    private readonly ushort[] _migrating = original?._migrating.ToArray() ?? new ushort[KeySlot.Count];
    private readonly long[] _versions = original?._versions.ToArray() ?? new long[KeySlot.Count];

    /// <summary>The <see cref="VersionStamp"/> of each slot's last change; 0 if it has none.</summary>
    public Span<long> Versions => _versions;

    public int GroupOf(int slot, SlotRole role) => OwnersInRole(role)[slot];

    /// <summary>The number of slots that some group serves.</summary>
    public int Assigned => Enumerable.Range(0, KeySlot.Count).Count(slot => (_stable[slot] | _migrating[slot]) != 0);

    /// <summary>
    /// Gives slots to a group. Returns null on success, or the description of a conflict, after which this instance
    /// must be discarded.
    /// </summary>
    /// <param name="group">The group's number.</param>
    /// <param name="range">The slots and the role.</param>
    /// <param name="mayEndMove">Whether a slot in migration may get a stable owner.</param>
    public string? Claim(int group, in SlotRange range, bool mayEndMove)
    {
        ushort[] owners = OwnersInRole(range.Role);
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

    /// <summary>Gives slots to a group without checking for conflicts.</summary>
    public void Restore(int group, in SlotRange range) =>
        OwnersInRole(range.Role).AsSpan(range.First, range.Last - range.First + 1).Fill((ushort)group);

    public void Set(int slot, SlotRole role, int group) => OwnersInRole(role)[slot] = (ushort)group;

    /// <summary>
    /// A group's slots as ranges. Ranges that are being migrated carry the id of their migration session.
    /// </summary>
    public List<SlotRange> RangesOf(int group, Func<int, long> sessionOf)
    {
        List<SlotRange> ranges = [];
        for (int slot = 0; slot < KeySlot.Count; slot++)
        {
            if (RoleOf(group, slot) is { } role)
                SlotRange.Add(ranges, slot, role, role == SlotRole.Stable ? 0 : sessionOf(slot));
        }

        return ranges;
    }

    private SlotRole? RoleOf(int group, int slot)
    {
        if (_stable[slot] == group)
            return SlotRole.Stable;
        if (_migrating[slot] == group)
            return SlotRole.Migrating;
        if (_importing[slot] == group)
            return SlotRole.Importing;
        return null;
    }

    private ushort[] OwnersInRole(SlotRole role) => role switch
    {
        SlotRole.Stable => _stable,
        SlotRole.Importing => _importing,
        _ => _migrating,
    };
}
