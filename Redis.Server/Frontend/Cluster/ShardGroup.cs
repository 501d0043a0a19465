using System.Globalization;
using Raft.Core;

namespace Redis.Server.Frontend.Cluster;

/// <summary>
/// A shard group's role for a hash slot. The numbers are RedisRaft's, and are stored in the log and in snapshots.
/// </summary>
internal enum SlotRole : byte
{
    /// <summary>The group is the only owner.</summary>
    Stable = 1,

    /// <summary>The group is the target of a migration.</summary>
    Importing = 2,

    /// <summary>The group is the source of a migration.</summary>
    Migrating = 3,
}

/// <summary>Consecutive slots with the same role.</summary>
/// <param name="First">The first slot.</param>
/// <param name="Last">The last slot, inclusive.</param>
/// <param name="Role">The group's role.</param>
/// <param name="Session">Identifies a migration. The target refuses imports with another session.</param>
internal readonly record struct SlotRange(int First, int Last, SlotRole Role, long Session)
{
    public bool IsValid => First >= 0 && First <= Last && Last < KeySlot.Count
        && Role is >= SlotRole.Stable and <= SlotRole.Migrating && Session >= 0;

    public bool Includes(int slot) => slot >= First && slot <= Last;

    /// <summary>
    /// Whether two lists give the same slots the same roles, ignoring sessions and how ranges are split.
    /// </summary>
    public static bool AreSame(IReadOnlyList<SlotRange> one, IReadOnlyList<SlotRange> other) =>
        MergeAdjacent(one).SequenceEqual(MergeAdjacent(other));

    /// <summary>Appends a slot, and extends the last range if the slot continues it.</summary>
    public static void Add(List<SlotRange> ranges, int slot, SlotRole role, long session)
    {
        if (ranges is [.., var last] && last.Role == role && last.Session == session && last.Last == slot - 1)
            ranges[^1] = last with { Last = slot };
        else
            ranges.Add(new SlotRange(slot, slot, role, session));
    }

    /// <summary>Sorts the ranges, drops their sessions, and merges adjacent ranges of the same role.</summary>
    private static List<SlotRange> MergeAdjacent(IReadOnlyList<SlotRange> ranges)
    {
        List<SlotRange> joined = [];
        foreach (SlotRange range in ranges.OrderBy(range => range.First))
        {
            for (int slot = range.First; slot <= range.Last; slot++)
                Add(joined, slot, range.Role, 0);
        }

        return joined;
    }
}

/// <summary>A node of a group. Its id has 40 characters: the group's id (32) followed by the node's id (8).</summary>
internal readonly record struct ShardNode(string Id, string Address);

/// <summary>One of the Raft clusters that share the hash slots.</summary>
/// <param name="Id">Its cluster id, 32 characters.</param>
/// <param name="Ranges">Its slots, in the order in which they were given.</param>
/// <param name="Nodes">
/// Its nodes, the last known leader first. For this node's own group, use Raft's configuration instead.
/// </param>
internal sealed record ShardGroup(string Id, IReadOnlyList<SlotRange> Ranges, IReadOnlyList<ShardNode> Nodes)
{
    public const int IdLength = 32;
    public const int NodeIdLength = 40;

    /// <summary>
    /// The version of the node list. The version's Term field holds a counter, or a timestamp if release 0.2.0 wrote
    /// the list. The Index field holds the index of the log entry that recorded the list. Both are 0 if an operator
    /// supplied the list.
    /// </summary>
    public EntryId Version { get; init; }

    /// <summary>The address to which clients are redirected; null if no node is known.</summary>
    public string? Address => Nodes.Count > 0 ? Nodes[0].Address : null;

    /// <summary>Parses the reply of RAFT.SHARDGROUP GET. Returns null if it has another shape.</summary>
    /// <exception cref="IOException">A slot is not a number.</exception>
    public static ShardGroup? Parse(RespReply reply)
    {
        if (reply.Items is not [{ Text: { Length: ShardGroup.IdLength } id }, var ranges, var nodes])
            return null;

        List<SlotRange> slots = [];
        foreach (RespReply range in ranges.Items)
        {
            if (range.Items is not [var first, var last, var role])
                return null;

            SlotRange slot = new(Number(first.Text), Number(last.Text), (SlotRole)Number(role.Text), 0);
            if (!slot.IsValid)
                return null;

            slots.Add(slot);
        }

        // Each node is a pair of id and address.
        if (nodes.Items.Any(node => node.Items.Count != 2))
            return null;

        return new ShardGroup(
            id, slots, [.. nodes.Items.Select(node => new ShardNode(node.Items[0].Text, node.Items[1].Text))]);
    }

    /// <summary>
    /// Whether the group has a stable or migrating slot. Slots that it is still importing do not count.
    /// </summary>
    public bool ServesSlots => Ranges.Any(range => range.Role != SlotRole.Importing);

    /// <summary>
    /// Whether the group is the only owner of at least one slot. If all its slots are migrating, the group may already
    /// have lost them without knowing it, because the target group is the one that ends a migration.
    /// </summary>
    public bool HasStableSlots => Ranges.Any(range => range.Role == SlotRole.Stable);

    /// <summary>The range that has this slot in this role; the default value if there is none.</summary>
    public SlotRange RangeOf(int slot, SlotRole role) =>
        Ranges.FirstOrDefault(range => range.Role == role && range.Includes(slot));

    private static int Number(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
        ? number
        : throw new IOException($"'{text}' is not a slot number");
}
