using System.Globalization;
using Raft.Core;

namespace Redis.Server.Frontend;

/// <summary>What a group does with some slots. The numbers stand in requests, in the log and in snapshots.</summary>
internal enum SlotRole : byte
{
    /// <summary>It serves them.</summary>
    Stable = 1,

    /// <summary>It takes their keys over from another group.</summary>
    Importing = 2,

    /// <summary>It hands their keys over to another group.</summary>
    Migrating = 3,
}

/// <summary>Slots of a group that lie side by side.</summary>
/// <param name="First">The first one.</param>
/// <param name="Last">The last one.</param>
/// <param name="Role">What the group does with them.</param>
/// <param name="Session">A number that both ends of a move know: imports of another move are refused.</param>
internal readonly record struct SlotRange(int First, int Last, SlotRole Role, long Session)
{
    public bool IsValid => First >= 0 && First <= Last && Last < KeySlot.Count
        && Role is >= SlotRole.Stable and <= SlotRole.Migrating && Session >= 0;

    public bool Includes(int slot) => slot >= First && slot <= Last;

    /// <summary>Whether two groups do the same with the same slots, however those are divided.</summary>
    public static bool AreSame(IReadOnlyList<SlotRange> one, IReadOnlyList<SlotRange> other) =>
        Joined(one).SequenceEqual(Joined(other));

    /// <summary>Adds a slot behind all others, to the last range if it continues that.</summary>
    public static void Add(List<SlotRange> ranges, int slot, SlotRole role, long session)
    {
        SlotRange alone = new(slot, slot, role, session);
        if (ranges is [.., var last] && last with { First = slot, Last = slot } == alone && last.Last == slot - 1)
            ranges[^1] = last with { Last = slot };
        else
            ranges.Add(alone);
    }

    private static List<SlotRange> Joined(IReadOnlyList<SlotRange> ranges)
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

/// <summary>A node of another group.</summary>
/// <param name="Id">40 characters: the group's id and the node's.</param>
/// <param name="Address">host:port.</param>
internal readonly record struct ShardNode(string Id, string Address);

/// <summary>One Raft cluster among those that share the slots.</summary>
/// <param name="Id">Its cluster id, 32 characters.</param>
/// <param name="Ranges">Its slots, in the order in which they were given.</param>
/// <param name="Nodes">Its nodes, the leader first as far as is known. Of the own group nobody looks at them: Raft
/// knows better.</param>
internal sealed record ShardGroup(string Id, IReadOnlyList<SlotRange> Ranges, IReadOnlyList<ShardNode> Nodes)
{
    public const int IdLength = 32;
    public const int NodeIdLength = 40;

    /// <summary>
    /// When the group noted these nodes (milliseconds; before version 3 a term) and the entry of its log: of two lists
    /// the later one counts, whoever told it. None: an operator's list.
    /// </summary>
    public EntryId Version { get; init; }

    /// <summary>Where clients are sent; null where no node is known.</summary>
    public string? Address => Nodes.Count > 0 ? Nodes[0].Address : null;

    /// <summary>What RAFT.SHARDGROUP GET answers; null: it is something else.</summary>
    /// <exception cref="IOException">There is no number where one should be.</exception>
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

        return nodes.Items.All(node => node.Items.Count == 2)
            ? new ShardGroup(id, slots,
                [.. nodes.Items.Select(node => new ShardNode(node.Items[0].Text, node.Items[1].Text))])
            : null;
    }

    /// <summary>Whether it has slots other than those that it imports.</summary>
    public bool ServesSlots => Ranges.Any(range => range.Role != SlotRole.Importing);

    public SlotRange RangeOf(int slot, SlotRole role) =>
        Ranges.FirstOrDefault(range => range.Role == role && range.Includes(slot));

    private static int Number(string text) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
        ? number
        : throw new IOException($"'{text}' is not a slot number");
}
