using System.Numerics;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// Fills a new set exactly as <see cref="SetValue.Add(PackedElement, DataOptions)"/> does. That method searches a whole
/// listpack for each member, so this one keeps a temporary hash index of the listpack.
/// </summary>
/// <param name="options">The encoding thresholds.</param>
/// <param name="slots"><see cref="Slots"/> zeros. A used slot holds a member's position in the listpack.</param>
internal ref struct SetBuilder(DataOptions options, Span<int> slots)
{
    public const int Slots = 1024;

    private const int Unused = 0;

    private readonly Span<int> _slots = slots;
    private bool _isIndexed;

    /// <summary>It begins as an intset. Once the caller changes it, the builder must not be used again.</summary>
    public SetValue Result { get; } = SetValue.CreateIntegers();

    public void Add(scoped PackedElement member)
    {
        if (Result.Packed is not { Count: < Slots / 2 } pack)
        {
            Result.Add(member, options);
            return;
        }

        if (!_isIndexed)
            Index(pack);

        // A hash table yields its integers as text.
        ref int slot = ref _slots[SlotOf(pack, member.IsInteger ? member : PackedElement.FromText(member.Text))];
        if (slot != Unused)
            return;

        slot = pack.Size - 1; // the member takes the terminator's place
        Result.AppendToListPack(member.AsText(stackalloc byte[Numbers.MaxIntegerLength]), options);
    }

    private void Index(scoped in ListPack pack)
    {
        for (int position = pack.First; position != ListPack.None; position = pack.Next(position))
            _slots[SlotOf(pack, pack[position])] = position;
        _isIndexed = true;
    }

    /// <summary>Finds a member's slot by linear probing, or the unused slot that it would get.</summary>
    private readonly int SlotOf(scoped in ListPack pack, scoped PackedElement member)
    {
        ulong hash = member.IsInteger ? BitOperations.Crc32C(0, (ulong)member.Integer) : SipHash.Hash(member.Text);
        int slot = (int)(hash % Slots);
        while (_slots[slot] != Unused && !pack[_slots[slot]].Equals(member))
            slot = (slot + 1) % Slots;
        return slot;
    }
}
