using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The keys and values of a database. Each key has a table entry, at an index, which points to one of three forms:
/// <list type="bullet">
/// <item>A short record: the name and a value of up to 1 KB, packed into a block of the <see cref="RecordArena"/>, so
/// that they need no heap object.</item>
/// <item>A long record: the same for a string (LongText) or a hash (FlatHash, ExpiringHash) of up to 8 KB.</item>
/// <item>A slot with an <see cref="OutOfLineValue"/>, for any other value. A packed collection also gets a slot while
/// a log entry modifies it. The slot keeps the former record, which holds the name, until the value is repacked.</item>
/// </list>
/// </summary>
/// <remarks>
/// <para>
/// After each log entry, call RepackModified and then EndEntry.
/// </para>
/// <para>
/// A key has two sizes. Its "counted" size is for the memory limits and MEMORY USAGE, and is the same in all three
/// forms. Its "nominal" size is what MEMORY USAGE reports below <see cref="GroupVersion.AgreedLocalReplies"/>. In a
/// slot, that size is updated only when the log entry ends.
/// </para>
/// <para>
/// Scripts in those old logs can store the nominal size, so it must agree with releases up to 0.3.0, which use slots
/// instead of long records. A long record therefore has the nominal size of a slot. And if a log entry resizes its
/// value, the value gets a slot, which keeps the old nominal size until the entry ends. What happens only at later
/// group versions, such as the trimming of values, need not imitate anything.
/// </para>
/// </remarks>
internal sealed class KeyTable : HashTable<KeyEntry>
{
    // Bytes of records moved per log entry during defragmentation.
    private const int DefragmentStepBytes = 512;

    // Further bytes to move for each byte that the log entry added. At least a fifth of the old blocks is free space,
    // which is not reused during defragmentation. This pace releases it as fast as new records need space.
    public const int DefragmentPace = 4;

    // The nominal size of an out-of-line slot.
    private const int NominalSlotBytes = 40;

    // A small value that is unpacked for a change leaves about this much garbage when it is packed again.
    private const int GarbagePerModifiedSlot = 1024;

    // A record is identified by its address, a uint. Its header has the value's encoding (Kind, with details in Tag),
    // and the lengths that give its size in Units of 8 bytes. A key that has no value yet has the kind None.
    private readonly RecordArena _records;
    private readonly OutOfLineValues _slots = new();

    // The slots that the current log entry has modified. A slot may be listed more than once.
    private readonly List<int> _modifiedSlots = [];
    private readonly int[] _prefetched = new int[Prefetch.MaxKeys];

    // The number of slots at the start of _modifiedSlots that MeasureModified has already counted.
    private int _measuredCount;

    // Whether a new string must fit the old buffer more closely to reuse it (see StoreString). Set by the first
    // RepackModified that gives back spare memory, and never cleared.
    private bool _keepsBuffersTight;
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

    /// <summary>The sum of the keys' <see cref="KeySize.Discount"/>, which DataBytes includes.</summary>
    public long DiscountBytes { get; private set; }

    /// <inheritdoc cref="RecordArena.SpareBytes"/>
    public long SpareBytes => _records.SpareBytes;

    /// <summary>An estimate of the memory that <see cref="EndEntry"/> would free.</summary>
    public long GarbageBytes => _records.FreedBytes + ((long)_modifiedSlots.Count * GarbagePerModifiedSlot);

    private int IndexOfNewKey => Count;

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
        int link = Bucket(hash); // a link is an index + 1, and 0 ends a bucket's chain
        while (link != 0 && At(link - 1).Hash != hash)
            link = At(link - 1).Next;
        return link - 1;
    }

    public uint HashAt(int index) => At(index).Hash;

    /// <summary>The key's part of <see cref="DataBytes"/>.</summary>
    public KeySize SizeAt(int index) => SizeOf(in EntryAt(index));

    public ref KeyEntry EntryAt(int index) => ref At(index).Item;

    /// <summary>Returns the name of the key at an index. It is valid until <see cref="EndEntry"/>.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => NameOf(in EntryAt(index));

    /// <summary>
    /// Returns the key's index, adding the key without a value if it is absent. A new key's record reserves
    /// <paramref name="valueSizeHint"/> bytes for the value.
    /// </summary>
    public int GetOrAdd(ReadOnlySpan<byte> key, out bool existed, int valueSizeHint = 0)
    {
        uint hash = HashOf(key);
        int index = IndexOf(key, hash);
        existed = index >= 0;
        if (existed)
            return index;
        KeyEntry entry = default;
        int reserved = valueSizeHint <= RecordHeader.MaxBytes ? valueSizeHint : 0;
        if (!TryAddRecord(ref entry, key, RecordKind.None, tag: 0, reserved))
            entry.OutOfLineIndex = AddSlot(default, RecordArena.NullAddress, key.ToArray(), IndexOfNewKey);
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
            int slot = AddSlot(value, RecordArena.NullAddress, key, IndexOfNewKey);
            entry.OutOfLineIndex = slot;
            UpdateNominalBytes(ref _slots[slot]);
        }

        Recount(in entry, before: default);
        return Add(entry, hash);
    }

    /// <summary>Returns the value at an index, for reading. It is valid until <see cref="EndEntry"/>.</summary>
    public RedisValue ValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsOutOfLine ? _slots[entry.OutOfLineIndex].Value : ValueIn(entry.Record);
    }

    /// <summary>The whole record of the key at an index; empty if its value is in a slot.</summary>
    public ReadOnlySpan<byte> RecordAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine)
            return default;

        byte[] block = _records.Open(entry.Record, out RecordHeader header, out int start);
        return block.AsSpan(start - header.NameLength - RecordHeader.Size, header.Units * RecordArena.Unit);
    }

    /// <summary>Whether the running log entry has moved the value at an index out of its record.</summary>
    public bool IsUnpackedAt(int index) => EntryAt(index) is { IsOutOfLine: true } entry
        && _slots[entry.OutOfLineIndex].Record != RecordArena.NullAddress;

    /// <summary>The value of a record, which begins at an offset of a block.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static RedisValue ValueIn(byte[] block, RecordHeader header, int start) => header.Kind switch
    {
        RecordKind.Text => RedisValue.InRecord(block, start, header.ValueLength, header.Tag),
        RecordKind.Integer => RedisValue.FromInteger(PackedValue.ReadInteger(block.AsSpan(start, header.ValueLength))),
        RecordKind.None => default,
        >= RecordKind.LongText => ValueInLongRecord(block, header, start),
        _ => new RedisValue(PackedValue.Open(header.Kind, header.Tag, block, start, header.ValueCapacity)),
    };

    /// <summary>Returns the value at an index, for modification in place.</summary>
    public RedisValue ValueForWrite(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine)
        {
            MarkModified(entry.OutOfLineIndex);
            return _slots[entry.OutOfLineIndex].Value;
        }

        RedisValue value = ValueIn(entry.Record);
        // A collection (Object is null for a string) may outgrow its record, so it gets a slot until the log entry
        // ends. The slot begins with the record's sizes, so that MeasureModified adds just the difference.
        if (value.Object is not null)
        {
            KeySize size = KeySize.Of(_records.HeaderAt(entry.Record).NameLength, value);
            MoveToSlot(ref entry, index, value, NominalBytesOf(entry.Record, value));
            _slots[entry.OutOfLineIndex].Counted = size;
        }

        return value;
    }

    /// <summary>
    /// Like <see cref="ValueAt"/>, but returns the default if the value is packed in a record. This suits callers that
    /// look only for values that are never packed: large values and streams.
    /// </summary>
    public RedisValue OutOfLineValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsOutOfLine ? _slots[entry.OutOfLineIndex].Value : default;
    }

    /// <summary>The <see cref="RedisObject.EarliestExpiry"/> of any value. It creates no object.</summary>
    public long EarliestFieldExpiryAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsOutOfLine)
            return _slots[entry.OutOfLineIndex].Value.Object?.EarliestExpiry ?? long.MaxValue;

        const int prefixSize = RecordHeader.PrefixSize;
        byte[] block = _records.Open(entry.Record, out RecordHeader header, out int start);
        return header.Kind == RecordKind.ExpiringHash
            ? HashValue.EarliestExpiryIn(block, start + prefixSize, header.ValueLength - prefixSize) : long.MaxValue;
    }

    /// <summary>Replaces the value at an index, or stores one that was modified in place.</summary>
    public void SetValue(int index, in RedisValue value)
    {
        ref KeyEntry entry = ref EntryAt(index);
        KeySize before = SizeOf(in entry);
        StoreValue(ref entry, index, value);
        Recount(in entry, before);
    }

    /// <summary>Sets the value at an index to a string, reusing the memory of the previous string if it fits.</summary>
    public void SetString(int index, PackedValue packed)
    {
        ref KeyEntry entry = ref EntryAt(index);
        KeySize before = SizeOf(in entry);
        StoreString(ref entry, index, packed);
        Recount(in entry, before);
    }

    public override void RemoveAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        AddToTotals(before: SizeOf(in entry), after: default);
        if (entry.IsOutOfLine)
            RemoveSlot(entry.OutOfLineIndex);
        else
            _records.Free(entry.Record);
        base.RemoveAt(index);
        // The removal has moved the last entry to this index. Update that entry's back reference.
        if (index < Count && EntryAt(index) is { IsOutOfLine: true } moved)
            _slots[moved.OutOfLineIndex].KeyIndex = index;
    }

    /// <summary>Reorders the keys, and updates the index by which each slot refers back to its key.</summary>
    public override void Permute(ReadOnlySpan<int> indexes)
    {
        base.Permute(indexes);
        for (int i = 0; i < Count; i++)
        {
            if (EntryAt(i) is { IsOutOfLine: true } entry)
                _slots[entry.OutOfLineIndex].KeyIndex = i;
        }
    }

    /// <summary>
    /// Updates <see cref="DataBytes"/> for the values that were modified in place. No modification may be in progress.
    /// </summary>
    public void MeasureModified()
    {
        for (; _measuredCount < _modifiedSlots.Count; _measuredCount++)
        {
            ref OutOfLineValue item = ref _slots[_modifiedSlots[_measuredCount]];
            if (!item.IsFree)
                RecountSlot(ref item, item.Counted);
        }
    }

    /// <summary>
    /// The first phase of finishing a log entry: packs the small values that it modified back into records.
    /// </summary>
    /// <param name="shrinks">Whether the table and its values give back spare memory.</param>
    public void RepackModified(bool shrinks = false)
    {
        _keepsBuffersTight |= shrinks;
        if (shrinks && Count < _countAtLastRepack)
            TrimExcess();

        _countAtLastRepack = Count;
        MeasureModified();
        foreach (int slot in _modifiedSlots)
            Repack(slot, shrinks);
        _modifiedSlots.Clear();
        _measuredCount = 0;
    }

    /// <summary>
    /// The second phase of finishing a log entry: frees the records that the log entry removed. The tables of all
    /// databases must finish <see cref="RepackModified"/> first, because after MOVE a value in one table may still
    /// point into a record of another.
    /// </summary>
    public void EndEntry()
    {
        RepackModified(); // so that a table that is used alone needs only this call
        long added = _records.AddedBytes;
        _records.Recycle();
        if (IsFragmented)
            Defragment(int.CreateSaturating(DefragmentStepBytes + (added * DefragmentPace)));
    }

    /// <summary>Whether <see cref="Defragment"/> could reclaim memory. May be read from any thread.</summary>
    public bool IsFragmented => _records.IsFragmented || _records.IsEvacuating;

    /// <summary>Like IsFragmented, with a lower threshold for a node that is short of memory.</summary>
    public bool IsSlightlyFragmented => _records.IsSlightlyFragmented;

    /// <summary>
    /// Evacuates about <paramref name="bytes"/> of records out of old blocks, which are released once empty.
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
            EntryAt(IndexOfRecord(record)).Record = copy;
        }
    }

    private int IndexOfRecord(uint record)
    {
        int link = Bucket(HashOf(_records.NameAt(record)));
        while (At(link - 1).Item.Record != record)
            link = At(link - 1).Next;
        return link - 1;
    }

    /// <summary>The table entry, plus the nominal size or the real size of a short record.</summary>
    public long NominalMemoryAt(int index)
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
            Prefetch.Struct(ref _slots[entry.OutOfLineIndex]);
        else
            _records.PrefetchAt(entry.Record);
    }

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
        entry.IsOutOfLine ? NameOf(in _slots[entry.OutOfLineIndex]) : _records.NameAt(entry.Record);

    private ReadOnlySpan<byte> NameOf(in OutOfLineValue item) =>
        item.Name ?? _records.NameAt(item.Record);

    private RedisValue ValueIn(uint record)
    {
        byte[] block = _records.Open(record, out RecordHeader header, out int start);
        return ValueIn(block, header, start);
    }

    private static RedisValue ValueInLongRecord(byte[] block, RecordHeader header, int start)
    {
        // The value begins with a prefix: the length of a string, or the shape and size of a hash's table.
        const int prefixSize = RecordHeader.PrefixSize;
        long prefix = MemoryMarshal.Read<long>(block.AsSpan(start));
        if (header.Kind == RecordKind.ExpiringHash)
            return new(HashValue.FromExpiring(block, start + prefixSize, header.ValueLength - prefixSize, prefix));
        return header.Kind == RecordKind.LongText
            ? RedisValue.InLongRecord(block, start + prefixSize, (int)prefix, header.ValueLength - prefixSize)
            : new(HashValue.FromFlat(
                new ListPack(block, start + prefixSize, header.ValueCapacity - prefixSize), prefix));
    }

    /// <summary>A short record has no nominal size, and gives 0.</summary>
    private long NominalBytesOf(in KeyEntry entry) => entry.IsOutOfLine
        ? _slots[entry.OutOfLineIndex].NominalBytes : NominalBytesOf(entry.Record, ValueIn(entry.Record));

    private long NominalBytesOf(uint record, in RedisValue value) =>
        _records.HeaderAt(record) is { IsLong: true } header
            ? NominalSlotBytes + HeapSize.Array(header.NameLength) + value.MemoryBytes : 0;

    private void StoreValue(ref KeyEntry entry, int index, in RedisValue value)
    {
        Span<byte> scratch = stackalloc byte[PackedValue.MaxIntegerBytes];
        // Two kinds of value are packed only when the log entry ends: one that the caller may still modify in place,
        // and one for a long record, whose old nominal size must last until then.
        if (!value.IsMutable && value.Pack(scratch) is { FitsRecord: true, IsLong: false } packed
            && TrySetRecord(ref entry, packed))
        {
            return;
        }

        // A string in a short record is copied, because that record may be overwritten or freed.
        RedisValue owned = value.IsInShortRecord ? value.Clone() : value;
        if (!entry.IsOutOfLine)
        {
            MoveToSlot(ref entry, index, owned, NominalBytesOf(in entry));
            return;
        }

        _slots[entry.OutOfLineIndex].Value = owned;
        MarkModified(entry.OutOfLineIndex);
    }

    /// <summary>
    /// Tries in turn: a short record, the old string's buffer or long record, a new long record, and a slot.
    /// </summary>
    private void StoreString(ref KeyEntry entry, int index, PackedValue packed)
    {
        if (packed.FitsRecord && TrySetRecord(ref entry, packed))
            return;
        RedisValue old = ValueAt(index);
        int slackDivisor = _keepsBuffersTight ? 8 : 4; // an eighth or a quarter of a reused buffer may stay unused
        if (old.CanHold(packed, slackDivisor))
            OverwriteString(ref entry, old, packed);
        else if (!TrySetLongRecord(ref entry, index, packed))
            StoreValue(ref entry, index, RedisValue.FromPacked(packed));
    }

    /// <summary>The string keeps its buffer and its nominal size, so its slot is not marked as modified.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void OverwriteString(ref KeyEntry entry, in RedisValue old, PackedValue packed)
    {
        RedisValue value = old.Overwrite(packed);
        if (entry.IsOutOfLine)
            _slots[entry.OutOfLineIndex].Value = value;
        else
            value.Pack(scratch: []).CopyTo(_records.ValueAt(entry.Record)); // updates the length in its prefix
    }

    /// <summary>Stores a string that is too long for a short record, if it fits a long one.</summary>
    private bool TrySetLongRecord(ref KeyEntry entry, int index, PackedValue packed)
    {
        long oldNominalBytes = NominalBytesOf(in entry);
        PackedValue asLongText = PackedValue.FromLongText(packed.Bytes, packed.Length);
        bool needsLongRecord = !packed.FitsRecord && asLongText.FitsRecord;
        if (!needsLongRecord || !TrySetRecord(ref entry, asLongText))
            return false;

        // The slot only keeps the old nominal size until the log entry ends.
        MoveToSlot(ref entry, index, ValueIn(entry.Record), oldNominalBytes);
        return true;
    }

    /// <summary>
    /// Points the entry to a new record with the name, and with space for the caller to write the value. Returns false
    /// if the name is too long or the arena is full.
    /// </summary>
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
        if (TryOverwriteRecord(ref entry, packed))
            return true;

        KeyEntry changed = entry;
        if (!TryAddRecord(ref changed, NameOf(in entry), packed.Kind, packed.Tag, packed.Length))
            return false;
        packed.CopyTo(_records.ValueAt(changed.Record));
        if (entry.IsOutOfLine)
            RemoveSlot(entry.OutOfLineIndex);
        else
            _records.Free(entry.Record);
        entry = changed;
        return true;
    }

    /// <summary>Returns false unless the key has a record of exactly the size that the value needs.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool TryOverwriteRecord(ref KeyEntry entry, PackedValue packed)
    {
        uint record = entry.IsOutOfLine ? _slots[entry.OutOfLineIndex].Record : entry.Record;
        if (record == RecordArena.NullAddress)
            return false;
        RecordHeader header = _records.HeaderAt(record);
        RecordHeader wanted = new(packed.Kind, packed.Tag, header.NameLength, packed.Length);
        if (wanted.Units != header.Units)
            return false;

        if (wanted.Bits != header.Bits)
            _records.SetHeader(record, wanted);
        packed.CopyTo(_records.ValueAt(record));
        if (entry.IsOutOfLine)
            MoveBackToRecord(ref entry, record);
        return true;
    }

    private void MoveBackToRecord(ref KeyEntry entry, uint record)
    {
        // Detach the record first, because RemoveSlot would free it.
        _slots[entry.OutOfLineIndex].Record = RecordArena.NullAddress;
        RemoveSlot(entry.OutOfLineIndex);
        entry.Record = record;
    }

    /// <summary>
    /// Adds a slot. The key's name is either in the record, or in "name" if the record is NullAddress.
    /// </summary>
    private int AddSlot(in RedisValue value, uint record, byte[]? name, int index)
    {
        int slot = _slots.Add();
        _slots[slot] = new OutOfLineValue { Value = value, Record = record, Name = name, KeyIndex = index };
        return slot;
    }

    private void MoveToSlot(ref KeyEntry entry, int index, in RedisValue value, long nominalBytes)
    {
        entry.OutOfLineIndex = AddSlot(value, entry.Record, name: null, index);
        _slots[entry.OutOfLineIndex].NominalBytes = nominalBytes;
        MarkModified(entry.OutOfLineIndex);
    }

    private void RemoveSlot(int slot)
    {
        ref OutOfLineValue item = ref _slots[slot];
        if (item.Record != RecordArena.NullAddress)
            _records.Free(item.Record);
        _slots.Remove(slot);
    }

    private void MarkModified(int slot)
    {
        // Skip an immediate repetition, unless the slot has been measured since and must be measured again.
        bool isAlreadyPending = _modifiedSlots.Count != _measuredCount && _modifiedSlots[^1] == slot;
        if (!isAlreadyPending)
            _modifiedSlots.Add(slot);
    }

    /// <summary>
    /// Packs a modified value into a record if it is small enough; otherwise detaches it from its old record.
    /// </summary>
    private void Repack(int slot, bool shrinks)
    {
        ref OutOfLineValue item = ref _slots[slot];
        if (item.IsFree)
            return; // the value was removed or has already been repacked
        if (item.Value.Object is { } collection)
            item.Value = new RedisValue(collection.PrepareToPack(shrinks));
        Span<byte> scratch = stackalloc byte[PackedValue.MaxIntegerBytes];
        if (item.Value.Pack(scratch) is { FitsRecord: true } packed && TrySetRecord(ref EntryAt(item.KeyIndex), packed))
            return;
        item.Value = item.Value.DetachFromRecord();
        if (shrinks)
            item.Value.Object?.TrimExcess();

        if (item.Name is null)
            MoveNameToSlot(ref item);
        UpdateNominalBytes(ref item);
    }

    private void MoveNameToSlot(ref OutOfLineValue item)
    {
        item.Name = _records.NameAt(item.Record).ToArray();
        _records.Free(item.Record);
        item.Record = RecordArena.NullAddress;
    }

    private static void UpdateNominalBytes(ref OutOfLineValue item) =>
        item.NominalBytes = NominalSlotBytes + HeapSize.Array(item.Name!.Length) + item.Value.MemoryBytes;

    private KeySize SizeOf(in KeyEntry entry)
    {
        if (entry.IsOutOfLine)
            return _slots[entry.OutOfLineIndex].Counted;
        RecordHeader header = _records.HeaderAt(entry.Record);
        if (header.Kind == RecordKind.None)
            return default;
        if (header.Kind == RecordKind.Integer || header.IsLong)
            return KeySize.Of(header.NameLength, ValueIn(entry.Record));
        return new KeySize(CountedSize.OfKey(header.NameLength, header.ValueLength));
    }

    /// <summary>Adds the change of a key's counted size to DataBytes, given its size before the change.</summary>
    private void Recount(in KeyEntry entry, KeySize before)
    {
        if (entry.IsOutOfLine)
            RecountSlot(ref _slots[entry.OutOfLineIndex], before);
        else
            AddToTotals(before, after: SizeOf(in entry));
    }

    private void RecountSlot(ref OutOfLineValue item, KeySize before)
    {
        item.Counted = KeySize.Of(NameOf(in item).Length, item.Value);
        AddToTotals(before, after: item.Counted);
    }

    private void AddToTotals(KeySize before, KeySize after)
    {
        DataBytes += after.Bytes - before.Bytes;
        DiscountBytes += after.Discount - before.Discount;
    }
}
