namespace Raft.Storage;

/// <summary>
/// The file positions of consecutive log entries, in little more than two bytes each: a position is stored as a 16-bit
/// offset from the first position in its group of 32 entries. If an offset does not fit, as after a large entry, the
/// table switches to full 64-bit positions.
/// </summary>
internal sealed class PositionTable(int size)
{
    private const int GroupBits = 5;

    // The first position of each group, and the offset of each entry from that position.
    private readonly ulong[] _groups = new ulong[size >> GroupBits];
    private ushort[]? _distances = new ushort[size];

    // The full positions, which replace the offsets; null as long as all offsets fit.
    private ulong[]? _wide;
    private bool _isEmpty = true;

    public ulong this[int slot] => _wide is { } wide ? wide[slot] : _groups[slot >> GroupBits] + _distances![slot];

    /// <summary>Stores the position of the next entry. Slots must be set in ascending order.</summary>
    public void Set(int slot, ulong position)
    {
        ref ulong first = ref _groups[slot >> GroupBits];

        // The first entry of a group sets its base position. In an empty table, that entry may be in any slot.
        if (_isEmpty || (slot & ((1 << GroupBits) - 1)) == 0)
        {
            first = position;
            _isEmpty = false;
        }

        if (_wide is null && position - first > ushort.MaxValue)
        {
            _wide = new ulong[size];
            for (int i = 0; i < slot; i++)
                _wide[i] = _groups[i >> GroupBits] + _distances![i];

            _distances = null;
        }

        if (_wide is null)
            _distances![slot] = (ushort)(position - first);
        else
            _wide[slot] = position;
    }

    /// <summary>Empties the table for reuse.</summary>
    public void Clear()
    {
        _isEmpty = true;
        _wide = null;
        _distances ??= new ushort[size];
    }
}
