using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The keys and values of a database. If a key's name and value are small, they are packed together into a record, so
/// they need no heap object. A record is a slice of a large block in a <see cref="RecordArena"/>. Any other value is
/// stored out of line: in a slot of a separate array, as an <see cref="OutOfLineValue"/>. A small collection is also
/// out of line while a log entry modifies it, and is packed again when that entry has been applied.
/// </summary>
/// <remarks>
/// A key has two sizes: the counted size, for the memory limits, and the "nominal" size, for MEMORY USAGE. The nominal
/// size treats a long record (LongText or FlatHash) as an out-of-line value, as it was up to release 0.3.0. The nominal
/// size of such a value is updated only when the log entry ends, so a long record gets an out-of-line slot while an
/// entry changes its size.
/// </remarks>
internal sealed class KeyTable : HashTable<KeyEntry>
{
    // Bytes of records moved per log entry during defragmentation.
    private const int DefragmentStepBytes = 512;

    // Further bytes to move for each byte that the entry added. At least a fifth of the old blocks is free space, which
    // is not reused during defragmentation. This pace releases it as fast as new records need space.
    public const int DefragmentPace = 4;

    // The size of an out-of-line slot in MEMORY USAGE.
    private const int NominalSlotBytes = 40;

    // A small value that is unpacked for a change leaves about this much garbage when it is packed again.
    private const int UnpackedBytes = 1024;

    private readonly RecordArena _records;
    private readonly OutOfLineValues _outOfLine = new();
    // The out-of-line slots that the current log entry has modified.
    private readonly List<int> _modified = [];
    private readonly int[] _prefetched = new int[Prefetch.MaxKeys];

    // The number of slots at the start of _modified that MeasureModified has already counted.
    private int _measured;

    // Whether memory is given back (Databases.ShrinksValues).
    private bool _shrinks;
    private int _countAtLastRepack;

    public KeyTable()
        : this(new RecordArena())
    {
    }

    public KeyTable(RecordArena records) => _records = records;

    /// <summary>
    /// The <see cref="CountedSize"/> of the keys and values. Changes in place show after <see cref="MeasureModified"/>.
    /// May be read from any thread.
    /// </summary>
    public long DataBytes { get; private set; }

    /// <inheritdoc cref="RecordArena.SpareBytes"/>
    public long SpareBytes => _records.SpareBytes;

    /// <summary>An estimate of the memory that <see cref="EndEntry"/> would free.</summary>
    public long GarbageBytes => _records.FreedBytes + ((long)_modified.Count * UnpackedBytes);

    /// <summary>Returns the key's index, or -1. Indexes change when a key is removed.</summary>
    public int IndexOf(ReadOnlySpan<byte> key) => IndexOf(key, HashOf(key));

    /// <summary>
    /// Returns a reference to the key's entry, or a null reference (<see cref="Unsafe.IsNullRef{T}"/>). It is valid
    /// until the next add or remove.
    /// </summary>
    public ref KeyEntry Find(ReadOnlySpan<byte> key, out int index)
    {
        index = IndexOf(key);
        return ref index < 0 ? ref Unsafe.NullRef<KeyEntry>() : ref EntryAt(index);
    }

    /// <summary>Returns the index of a key with this hash, or -1.</summary>
    public int IndexOfHash(uint hash)
    {
        int link = Bucket(hash);
        while (link != 0 && At(link - 1).Hash != hash)
            link = At(link - 1).Next;
        return link - 1;
    }

    public uint HashAt(int index) => At(index).Hash;

    /// <summary>The key's part of <see cref="DataBytes"/>.</summary>
    public long CountedBytesAt(int index) => CountedBytesOf(in EntryAt(index));

    /// <summary>Returns the table entry of the key at an index.</summary>
    public ref KeyEntry EntryAt(int index) => ref At(index).Item;

    /// <summary>Returns the name of the key at an index. It is valid until <see cref="EndEntry"/>.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => NameOf(in EntryAt(index));

    /// <summary>Returns the key's index, adding the key without a value if it is absent.</summary>
    /// <param name="key">The key's name.</param>
    /// <param name="existed">Whether the key already existed.</param>
    /// <param name="valueSizeHint">The expected size of a new key's value, to reserve in its record.</param>
    public int GetOrAdd(ReadOnlySpan<byte> key, out bool existed, int valueSizeHint = 0)
    {
        uint hash = HashOf(key);
        int index = IndexOf(key, hash);
        existed = index >= 0;
        if (existed)
            return index;
        KeyEntry entry = default;
        int reserved = valueSizeHint <= RecordHeader.MaxBytes ? valueSizeHint : 0;
        if (!TryAddRecord(ref entry, key, RecordKind.None, 0, reserved))
            entry.OutOfLineIndex = AddOutOfLine(default, RecordArena.NullAddress, key.ToArray(), index: Count);
        return Add(entry, hash);
    }

    /// <summary>Adds a key loaded from a snapshot. Returns its index, or -1 if it already exists.</summary>
    public int TryAdd(byte[] key, in RedisValue value)
    {
        uint hash = HashOf(key);
        if (IndexOf(key, hash) >= 0)
            return -1;
        Span<byte> scratch = stackalloc byte[PackedValue.MaxIntegerBytes];
        PackedValue packed = value.Pack(scratch);
        KeyEntry entry = default;
        if (packed.FitsRecord && TryAddRecord(ref entry, key, packed.Kind, packed.Tag, packed.Length))
        {
            packed.CopyTo(_records.ValueAt(entry.Record));
        }
        else
        {
            int slot = AddOutOfLine(value, RecordArena.NullAddress, key, index: Count);
            entry.OutOfLineIndex = slot;
            UpdateNominalBytes(ref _outOfLine[slot]);
        }

        Recount(in entry, before: 0);
        return Add(entry, hash);
    }

    /// <summary>Returns the value at an index, for reading. It is valid until <see cref="EndEntry"/>.</summary>
    public RedisValue ValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsOutOfLine ? _outOfLine[entry.OutOfLineIndex].Value : ValueIn(entry.Record);
    }

    /// <summary>Returns the value at an index, for modification in place.</summary>
    public RedisValue ValueForWrite(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine)
        {
            MarkModified(entry.OutOfLineIndex);
            return _outOfLine[entry.OutOfLineIndex].Value;
        }

        RedisValue value = ValueIn(entry.Record);
        // A collection may outgrow its record, so it stays out of line until the log entry ends.
        if (value.Object is not null)
        {
            long bytes = CountedSize.OfKey(_records.HeaderAt(entry.Record).NameLength, value.CountedBytes);
            SetOutOfLine(ref entry, index, value, NominalBytesOf(entry.Record, value));
            _outOfLine[entry.OutOfLineIndex].Bytes = bytes;
        }

        return value;
    }

    /// <summary>
    /// Like <see cref="ValueAt"/>, but returns the default if the value is packed in a record. This suits callers that
    /// look only for values that are never packed: large values, streams, and hashes with expiring fields.
    /// </summary>
    public RedisValue OutOfLineValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsOutOfLine ? _outOfLine[entry.OutOfLineIndex].Value : default;
    }

    /// <summary>Replaces the value at an index, or stores one that was modified in place.</summary>
    public void SetValue(int index, in RedisValue value)
    {
        ref KeyEntry entry = ref EntryAt(index);
        long before = CountedBytesOf(in entry);
        StoreValue(ref entry, index, value);
        Recount(in entry, before);
    }

    /// <summary>Sets the value at an index to a string, reusing the memory of the previous string if it fits.</summary>
    public void SetString(int index, PackedValue packed)
    {
        ref KeyEntry entry = ref EntryAt(index);
        long before = CountedBytesOf(in entry);
        StoreString(ref entry, index, packed);
        Recount(in entry, before);
    }

    public override void RemoveAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        DataBytes -= CountedBytesOf(in entry);
        if (entry.IsOutOfLine)
            RemoveOutOfLine(entry.OutOfLineIndex);
        else
            _records.Free(entry.Record);
        base.RemoveAt(index);
        // The removal has moved the last entry to this index. Update that entry's back reference.
        if (index < Count && EntryAt(index) is { IsOutOfLine: true } moved)
            _outOfLine[moved.OutOfLineIndex].KeyIndex = index;
    }

    public override void Permute(ReadOnlySpan<int> indexes)
    {
        base.Permute(indexes);
        for (int i = 0; i < Count; i++)
        {
            if (EntryAt(i) is { IsOutOfLine: true } entry)
                _outOfLine[entry.OutOfLineIndex].KeyIndex = i;
        }
    }

    /// <summary>
    /// Updates <see cref="DataBytes"/> for the values that were modified in place. No modification may be in progress.
    /// </summary>
    public void MeasureModified()
    {
        for (; _measured < _modified.Count; _measured++)
        {
            ref OutOfLineValue item = ref _outOfLine[_modified[_measured]];
            if (item.KeyIndex >= 0)
                Recount(ref item, item.Bytes);
        }
    }

    /// <summary>
    /// The first phase of finishing a log entry: packs the small values that it modified back into records.
    /// </summary>
    /// <param name="shrinks">Whether the table and its values give back spare memory from now on.</param>
    public void RepackModified(bool shrinks = false)
    {
        _shrinks |= shrinks;
        if (shrinks && Count < _countAtLastRepack)
            TrimExcess();

        _countAtLastRepack = Count;
        MeasureModified();
        foreach (int slot in _modified)
            Repack(slot, shrinks);
        _modified.Clear();
        _measured = 0;
    }

    /// <summary>
    /// The second phase of finishing a log entry: frees the records that the log entry removed. The tables of all
    /// databases must finish <see cref="RepackModified"/> first, because after MOVE a value in one table may still
    /// point into a record of another.
    /// </summary>
    public void EndEntry()
    {
        RepackModified(); // does nothing if the first phase has already run
        long added = _records.AddedBytes;
        _records.Recycle();
        if (IsFragmented)
            Defragment(int.CreateSaturating(DefragmentStepBytes + (added * DefragmentPace)));
    }

    /// <summary>Whether <see cref="Defragment"/> could reclaim memory. May be read from any thread.</summary>
    public bool IsFragmented => _records.IsFragmented || _records.IsEvacuating;

    /// <inheritdoc cref="RecordArena.IsLoose"/>
    public bool IsLoose => _records.IsLoose;

    /// <summary>
    /// Defragments: moves about <paramref name="bytes"/> of records out of old blocks, which are released once empty.
    /// Call it only between log entries.
    /// </summary>
    public void Defragment(int bytes)
    {
        if (!_records.IsEvacuating)
            _records.BeginEvacuation();
        while (bytes > 0 && _records.TryGetNextToEvacuate(out uint record))
        {
            bytes -= _records.HeaderAt(record).Units * RecordArena.Unit;
            if (!_records.TryMove(record, out uint copy))
                return;
            // Find the table entry that points to the moved record. A link in a bucket's chain is an index + 1.
            int link = Bucket(HashOf(_records.NameAt(record)));
            while (At(link - 1).Item.Record != record)
                link = At(link - 1).Next;
            EntryAt(link - 1).Record = copy;
        }
    }

    /// <summary>Returns the nominal size of the key at an index, including its value and table entry.</summary>
    public long BytesOf(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine || _records.HeaderAt(entry.Record).IsLong)
            return BytesPerEntry + NominalBytesOf(in entry);

        long recordBytes = _records.HeaderAt(entry.Record).Units * RecordArena.Unit;
        return BytesPerEntry + recordBytes;
    }

    /// <summary>Prefetches the records or out-of-line slots of the keys with these hashes.</summary>
    public void PrefetchValues(ReadOnlySpan<uint> hashes)
    {
        Span<int> links = _prefetched.AsSpan(0, hashes.Length);
        FindBatch(hashes, links);
        foreach (int link in links)
        {
            if (link != 0)
                PrefetchValue(link - 1);
        }
    }

    /// <summary>Prefetches the record or out-of-line slot of the key at an index.</summary>
    public void PrefetchValue(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine)
            Prefetch.Struct(ref _outOfLine[entry.OutOfLineIndex]);
        else
            _records.PrefetchAt(entry.Record);
    }

    /// <summary>Walks the bucket's chain. A link is an entry's index + 1, and 0 ends the chain.</summary>
    private int IndexOf(ReadOnlySpan<byte> key, uint hash)
    {
        int link = Bucket(hash);
        while (link != 0)
        {
            ref Entry entry = ref At(link - 1);
            if (entry.Hash == hash && key.SequenceEqual(NameOf(in entry.Item)))
                return link - 1;
            link = entry.Next;
        }

        return -1;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ReadOnlySpan<byte> NameOf(in KeyEntry entry) =>
        entry.IsOutOfLine ? NameOf(in _outOfLine[entry.OutOfLineIndex]) : _records.NameAt(entry.Record);

    private ReadOnlySpan<byte> NameOf(in OutOfLineValue outOfLine) =>
        outOfLine.Name ?? _records.NameAt(outOfLine.Record);

    private RedisValue ValueIn(uint record)
    {
        byte[] block = _records.Open(record, out RecordHeader header, out int start);
        return header.Kind switch
        {
            RecordKind.Text => RedisValue.InRecord(block, start, header.ValueLength, header.Tag),
            RecordKind.Integer =>
                RedisValue.FromInteger(PackedValue.ReadInteger(block.AsSpan(start, header.ValueLength))),
            RecordKind.None => default,
            RecordKind.LongText or RecordKind.FlatHash => OpenLong(block, header, start),
            _ => new RedisValue(PackedValue.Open(header.Kind, header.Tag, block, start, header.ValueCapacity)),
        };
    }

    private static RedisValue OpenLong(byte[] block, RecordHeader header, int start)
    {
        // The value begins with a prefix: the length of a string, or the shape and size of a hash's table.
        const int skip = RecordHeader.PrefixSize;
        long prefix = MemoryMarshal.Read<long>(block.AsSpan(start));
        return header.Kind == RecordKind.LongText
            ? RedisValue.InLongRecord(block, start + skip, (int)prefix, header.ValueLength - skip)
            : new(HashValue.FromFlat(new ListPack(block, start + skip, header.ValueCapacity - skip), prefix));
    }

    /// <summary>The nominal size of a key that is out of line or in a long record; otherwise 0.</summary>
    private long NominalBytesOf(in KeyEntry entry) => entry.IsOutOfLine
        ? _outOfLine[entry.OutOfLineIndex].NominalBytes : NominalBytesOf(entry.Record, ValueIn(entry.Record));

    private long NominalBytesOf(uint record, in RedisValue value) =>
        _records.HeaderAt(record) is { IsLong: true } header
            ? NominalSlotBytes + HeapSize.Array(header.NameLength) + value.MemoryBytes : 0;

    private void StoreValue(ref KeyEntry entry, int index, in RedisValue value)
    {
        Span<byte> scratch = stackalloc byte[PackedValue.MaxIntegerBytes];
        // A value that the caller may still modify in place is not packed until the log entry ends.
        if (!value.IsMutable && value.Pack(scratch) is { FitsRecord: true, IsLong: false } packed
            && TrySetRecord(ref entry, packed))
        {
            return;
        }

        // A string in a short record is copied, because that record may be overwritten or freed.
        RedisValue owned = value.IsInShortRecord ? value.Clone() : value;
        if (!entry.IsOutOfLine)
        {
            SetOutOfLine(ref entry, index, owned, NominalBytesOf(in entry));
            return;
        }

        _outOfLine[entry.OutOfLineIndex].Value = owned;
        MarkModified(entry.OutOfLineIndex);
    }

    private void StoreString(ref KeyEntry entry, int index, PackedValue packed)
    {
        if (packed.FitsRecord && TrySetRecord(ref entry, packed))
            return;
        RedisValue old = ValueAt(index);
        int slackDivisor = _shrinks ? 8 : 4; // an eighth or a quarter of a reused buffer may stay unused
        if (old.CanHold(packed, slackDivisor))
        {
            RedisValue value = old.Overwrite(packed);
            if (entry.IsOutOfLine)
                _outOfLine[entry.OutOfLineIndex].Value = value;
            else
                value.Pack([]).CopyTo(_records.ValueAt(entry.Record)); // only an integer needs scratch space
            return;
        }

        // A string that is too long for a short record may fit a long one. It then also gets an out-of-line slot, which
        // keeps the old nominal size until the log entry ends.
        long nominalBytes = NominalBytesOf(in entry);
        PackedValue text = PackedValue.FromLongText(packed.Bytes, packed.Length);
        if (!packed.FitsRecord && text.FitsRecord && TrySetRecord(ref entry, text))
            SetOutOfLine(ref entry, index, ValueIn(entry.Record), nominalBytes);
        else
            StoreValue(ref entry, index, RedisValue.FromPacked(packed));
    }

    private bool TryAddRecord(ref KeyEntry entry, ReadOnlySpan<byte> name, RecordKind kind, byte tag, int valueLength)
    {
        if (name.Length > RecordHeader.MaxBytes)
            return false;
        uint record = _records.Add(new RecordHeader(kind, tag, name.Length, valueLength), name);
        if (record == RecordArena.NullAddress)
            return false;
        entry.Record = record;
        return true;
    }

    /// <summary>
    /// Stores a value in the key's record, or in a new record if the size differs. Returns false if no record can be
    /// allocated.
    /// </summary>
    private bool TrySetRecord(ref KeyEntry entry, PackedValue packed)
    {
        uint former = entry.IsOutOfLine ? _outOfLine[entry.OutOfLineIndex].Record : entry.Record;
        if (former != RecordArena.NullAddress)
        {
            RecordHeader header = _records.HeaderAt(former);
            RecordHeader wanted = new(packed.Kind, packed.Tag, header.NameLength, packed.Length);
            if (wanted.Units == header.Units) // the same allocated size, so overwrite the record in place
            {
                if (wanted.Bits != header.Bits)
                    _records.SetHeader(former, wanted);
                packed.CopyTo(_records.ValueAt(former));
                if (entry.IsOutOfLine)
                    MoveBackToRecord(ref entry, former);
                return true;
            }
        }

        KeyEntry changed = entry;
        if (!TryAddRecord(ref changed, NameOf(in entry), packed.Kind, packed.Tag, packed.Length))
            return false;
        packed.CopyTo(_records.ValueAt(changed.Record));
        if (entry.IsOutOfLine)
            RemoveOutOfLine(entry.OutOfLineIndex);
        else
            _records.Free(entry.Record);
        entry = changed;
        return true;
    }

    private void MoveBackToRecord(ref KeyEntry entry, uint record)
    {
        // Detach the record first, because RemoveOutOfLine would free it.
        _outOfLine[entry.OutOfLineIndex].Record = RecordArena.NullAddress;
        RemoveOutOfLine(entry.OutOfLineIndex);
        entry.Record = record;
    }

    private int AddOutOfLine(in RedisValue value, uint record, byte[]? name, int index)
    {
        int slot = _outOfLine.Add();
        _outOfLine[slot] = new OutOfLineValue { Value = value, Record = record, Name = name, KeyIndex = index };
        return slot;
    }

    private void SetOutOfLine(ref KeyEntry entry, int index, in RedisValue value, long nominalBytes)
    {
        entry.OutOfLineIndex = AddOutOfLine(value, entry.Record, null, index);
        _outOfLine[entry.OutOfLineIndex].NominalBytes = nominalBytes;
        MarkModified(entry.OutOfLineIndex);
    }

    private void RemoveOutOfLine(int slot)
    {
        ref OutOfLineValue outOfLine = ref _outOfLine[slot];
        if (outOfLine.Record != RecordArena.NullAddress)
            _records.Free(outOfLine.Record);
        _outOfLine.Remove(slot);
    }

    private void MarkModified(int slot)
    {
        // A slot that is already last in the list is added again only if it has been measured since.
        if (_modified.Count == _measured || _modified[^1] != slot)
            _modified.Add(slot);
    }

    /// <summary>
    /// Packs a modified value into a record if it is small enough; otherwise detaches it from its old record.
    /// </summary>
    private void Repack(int slot, bool shrinks)
    {
        ref OutOfLineValue item = ref _outOfLine[slot];
        if (item.KeyIndex < 0)
            return; // the value was removed or has already been repacked
        if (shrinks && item.Value.Object is { IsSparse: true })
            item.Value = item.Value.Clone(); // frees the excess capacity of a value that has shrunk
        Span<byte> scratch = stackalloc byte[PackedValue.MaxIntegerBytes];
        if (item.Value.Pack(scratch) is { FitsRecord: true } packed && TrySetRecord(ref EntryAt(item.KeyIndex), packed))
            return;
        item.Value = item.Value.DetachFromRecord();
        if (shrinks)
            item.Value.Object?.TrimExcess();

        if (item.Name is null)
        {
            item.Name = _records.NameAt(item.Record).ToArray();
            _records.Free(item.Record);
            item.Record = RecordArena.NullAddress;
        }

        UpdateNominalBytes(ref item);
    }

    private static void UpdateNominalBytes(ref OutOfLineValue item) =>
        item.NominalBytes = NominalSlotBytes + HeapSize.Array(item.Name!.Length) + item.Value.MemoryBytes;

    /// <summary>A key counts the same in a record as out of line.</summary>
    private long CountedBytesOf(in KeyEntry entry)
    {
        if (entry.IsOutOfLine)
            return _outOfLine[entry.OutOfLineIndex].Bytes;
        RecordHeader header = _records.HeaderAt(entry.Record);
        if (header.Kind == RecordKind.None)
            return 0;
        if (header.Kind == RecordKind.Integer || header.IsLong)
            return CountedSize.OfKey(header.NameLength, ValueIn(entry.Record).CountedBytes);
        return CountedSize.OfKey(header.NameLength, header.ValueLength);
    }

    private void Recount(in KeyEntry entry, long before)
    {
        if (entry.IsOutOfLine)
            Recount(ref _outOfLine[entry.OutOfLineIndex], before);
        else
            DataBytes += CountedBytesOf(in entry) - before;
    }

    private void Recount(ref OutOfLineValue item, long before)
    {
        item.Bytes = CountedSize.OfKey(NameOf(in item).Length, item.Value.CountedBytes);
        DataBytes += item.Bytes - before;
    }
}
