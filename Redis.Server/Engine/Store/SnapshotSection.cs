using System.Buffers.Binary;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Tracks the progress of saving one database in a snapshot (<see cref="Rdb.SnapshotView"/>). The snapshot walks the
/// key table by index while writes continue. A key that is about to change before the walk reaches it is saved early.
/// </summary>
/// <remarks>
/// All nodes must keep their keys in the same order, so the file records where an early key belongs, as a pair of its
/// position in the file and its index.
/// </remarks>
/// <param name="number">The database's number when the snapshot began.</param>
/// <param name="saveEarly">
/// Saves the key at an index out of order, before the snapshot's walk through the table reaches it.
/// </param>
internal sealed class SnapshotSection(int number, Action<SnapshotSection, int> saveEarly)
{
    // The pairs, of 4 + 4 bytes, are buffered in _order, and written as auxiliary RDB fields of at most this size.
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

    /// <summary>
    /// Captures the tables to save, and must be called first. <paramref name="epoch"/> identifies this snapshot. A key
    /// is stamped with it when it is saved or newly created, so that the walk skips it.
    /// </summary>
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

    /// <summary>The expiry time of the key at an index, or -1 if it has none.</summary>
    public long ExpiryOf(int index)
    {
        int slot = Keys.EntryAt(index).ExpirySlot;
        return slot > 0 ? _expiries.TimeOf(slot) : -1;
    }

    /// <summary>
    /// Records the table index of the key that is about to be written early. This is still the index that the key had
    /// when the snapshot began, because a key is always saved before it moves.
    /// </summary>
    public void RecordOutOfOrder(int index, RdbOutput output)
    {
        _order ??= new byte[OrderFieldLength];
        Span<byte> pair = _order.AsSpan(_orderLength);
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
