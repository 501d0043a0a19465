using System.Buffers.Binary;

namespace Redis.Server.Engine;

/// <summary>
/// The state of one database in a <see cref="SnapshotView"/>: its key table and the progress of saving it.
/// </summary>
/// <param name="number">The database's number when the snapshot began.</param>
/// <param name="saveEarly">
/// Saves the key at an index out of order, before the snapshot's walk through the table reaches it.
/// </param>
internal sealed class SnapshotSection(int number, Action<SnapshotSection, int> saveEarly)
{
    // Keys that are saved early appear out of order in the file. Auxiliary RDB fields of at most this many bytes list
    // them, as pairs of 4-byte numbers: the key's position in the file, and its original table index.
    private const int OrderFieldLength = 64 * 1024;

    private ExpiryHeap _expiries = null!;
    private byte _epoch;
    private byte[]? _order;
    private int _orderLength;

    public int Number => number;

    public KeyTable Keys { get; private set; } = null!;

    /// <summary>The number of keys, and of keys with an expiry, when the snapshot began.</summary>
    public (int All, int Expiring) Size { get; private set; }

    /// <summary>The index of the next key to visit.</summary>
    public int Next { get; set; }

    /// <summary>The number of keys written so far.</summary>
    public int Saved { get; set; }

    /// <summary>Whether the database's size has been written to the file.</summary>
    public bool IsSizeWritten { get; set; }

    /// <summary>Captures the tables to save. Saved keys will be marked with <paramref name="epoch"/>.</summary>
    public void Begin(KeyTable keys, ExpiryHeap expiries, byte epoch)
    {
        Keys = keys;
        Size = (keys.Count, expiries.Count);
        _expiries = expiries;
        _epoch = epoch;
    }

    /// <summary>
    /// Saves and marks an unsaved key that is about to be modified, removed or moved to another index.
    /// </summary>
    public void Save(int index) => saveEarly(this, index);

    public bool IsSaved(int index) => Keys.EntryAt(index).SnapshotEpoch == _epoch;

    public void MarkSaved(int index) => Keys.EntryAt(index).SnapshotEpoch = _epoch;

    public long ExpiryOf(int index) => Keys.EntryAt(index).ExpirySlot is > 0 and int slot ? _expiries.TimeOf(slot) : -1;

    /// <summary>
    /// Records the original index of the next key in the file, so that the loader can restore the order. The index is
    /// still the original one, because a key is saved before it moves.
    /// </summary>
    public void RecordOutOfOrder(int index, RdbOutput output)
    {
        Span<byte> pair = (_order ??= new byte[OrderFieldLength]).AsSpan(_orderLength);
        BinaryPrimitives.WriteInt32LittleEndian(pair, Saved);
        BinaryPrimitives.WriteInt32LittleEndian(pair[4..], index);
        _orderLength += 8;
        if (_orderLength == _order.Length)
            FlushOutOfOrderKeys(output);
    }

    /// <summary>Whether <see cref="FlushOutOfOrderKeys"/> has something to write.</summary>
    public bool HasOutOfOrderKeys => _orderLength > 0;

    public void FlushOutOfOrderKeys(RdbOutput output)
    {
        RdbFile.WriteField(output, RdbFile.OrderField, _order.AsSpan(0, _orderLength));
        _orderLength = 0;
    }
}
