namespace Raft.Storage.Log;

/// <summary>
/// The file positions of consecutive log entries, in little more than two bytes each: a position is stored as a 16-bit
/// offset from the first position in its group of 32 entries. If an offset does not fit, as after a large entry, the
/// table switches to full 64-bit positions.
/// </summary>
internal sealed class PositionTable(int size)
{
    private const int GroupBits = 5;

    // The first position of each group, and the offset of each entry from that position.
    private readonly ulong[] _groupStarts = new ulong[size >> GroupBits];
    private ushort[]? _offsets = new ushort[size];

    // The full positions, which replace the offsets; null as long as all offsets fit.
    private ulong[]? _fullPositions;
    private bool _isEmpty = true;

    public ulong this[int slot] =>
        _fullPositions is { } wide ? wide[slot] : _groupStarts[slot >> GroupBits] + _offsets![slot];

    /// <summary>Stores the position of the next entry. Slots must be set in ascending order.</summary>
    public void Set(int slot, ulong position)
    {
        ref ulong first = ref _groupStarts[slot >> GroupBits];

        // The first entry of a group sets its base position. In an empty table, that entry may be in any slot.
        if (_isEmpty || (slot & ((1 << GroupBits) - 1)) == 0)
        {
            first = position;
            _isEmpty = false;
        }

        if (_fullPositions is null && position - first > ushort.MaxValue)
        {
            _fullPositions = new ulong[size];
            for (int i = 0; i < slot; i++)
                _fullPositions[i] = _groupStarts[i >> GroupBits] + _offsets![i];

            _offsets = null;
        }

        if (_fullPositions is null)
            _offsets![slot] = (ushort)(position - first);
        else
            _fullPositions[slot] = position;
    }

    public void Clear()
    {
        _isEmpty = true;
        _fullPositions = null;
        _offsets ??= new ushort[size];
    }
}
