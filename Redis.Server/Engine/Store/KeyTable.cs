using System.Runtime.CompilerServices;

namespace Redis.Server.Engine;

/// <summary>
/// The keys and values of a database. A key with a small value is packed into one record of a <see cref="RecordArena"/>
/// and needs no heap object. Any other value is stored out of line, as an <see cref="ApartValue"/>. A small collection
/// is also out of line while a log entry modifies it, and is packed again when that entry has been applied.
/// </summary>
internal sealed class KeyTable : HashTable<KeyEntry>
{
    // Bytes of records moved per log entry during defragmentation.
    private const int MoveStep = 512;

    private readonly RecordArena _records;
    private readonly ApartValues _apart = new();
    private readonly List<int> _changing = [];
    private readonly int[] _prefetched = new int[Prefetch.MostKeys];
    private long _apartBytes;

    public KeyTable()
        : this(new RecordArena())
    {
    }

    public KeyTable(RecordArena records) => _records = records;

    /// <summary>The bytes used by keys and values. Readable from any thread.</summary>
    public long DataBytes => _records.UsedBytes + _apartBytes;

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

    /// <summary>Returns the table entry of the key at an index.</summary>
    public ref KeyEntry EntryAt(int index) => ref At(index).Item;

    /// <summary>Returns the name of the key at an index. It is valid until <see cref="EndEntry"/>.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => NameOf(in EntryAt(index));

    /// <summary>Returns the key's index, adding the key without a value if it is absent.</summary>
    /// <param name="key">The key's name.</param>
    /// <param name="existed">Whether the key already existed.</param>
    /// <param name="room">The expected size of a new key's value, to reserve in its record.</param>
    public int GetOrAdd(ReadOnlySpan<byte> key, out bool existed, int room = 0)
    {
        uint hash = HashOf(key);
        int index = IndexOf(key, hash);
        existed = index >= 0;
        if (existed)
            return index;
        KeyEntry entry = default;
        if (!TryAddRecord(ref entry, key, RecordKind.None, 0, Math.Min(room, RecordHeader.MostBytes)))
            entry.Apart = AddApart(default, RecordArena.Nowhere, key.ToArray(), Count);
        return Add(entry, hash);
    }

    /// <summary>Adds a key loaded from a snapshot. Returns its index, or -1 if it already exists.</summary>
    public int TryAdd(byte[] key, in RedisValue value)
    {
        uint hash = HashOf(key);
        if (IndexOf(key, hash) >= 0)
            return -1;
        Span<byte> scratch = stackalloc byte[PackedForm.MostIntegerBytes];
        PackedForm form = value.Pack(scratch);
        KeyEntry entry = default;
        if (form.FitsRecord && TryAddRecord(ref entry, key, form.Kind, form.Tag, form.Bytes.Length))
        {
            form.Bytes.CopyTo(_records.ValueAt(entry.Record));
        }
        else
        {
            int number = AddApart(value, RecordArena.Nowhere, key, Count);
            entry.Apart = number;
            Account(ref _apart[number]);
        }

        return Add(entry, hash);
    }

    /// <summary>Returns the value at an index, for reading. It is valid until <see cref="EndEntry"/>.</summary>
    public RedisValue ValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsApart ? _apart[entry.Apart].Value : ValueIn(entry.Record);
    }

    /// <summary>Returns the value at an index, for modification in place.</summary>
    public RedisValue ValueForChange(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsApart)
        {
            Changing(entry.Apart);
            return _apart[entry.Apart].Value;
        }

        RedisValue value = ValueIn(entry.Record);
        if (value.Object is not null)
            SetApart(ref entry, index, value);
        return value;
    }

    /// <summary>
    /// Like <see cref="ValueAt"/>, but returns none for a value packed in a record. Those are never large, streams, or
    /// hashes with expiring fields.
    /// </summary>
    public RedisValue ApartValueAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return entry.IsApart ? _apart[entry.Apart].Value : default;
    }

    /// <summary>Replaces the value at an index, or stores one that was modified in place.</summary>
    public void SetValue(int index, in RedisValue value)
    {
        ref KeyEntry entry = ref EntryAt(index);
        Span<byte> scratch = stackalloc byte[PackedForm.MostIntegerBytes];
        // A value that may still be modified through this reference is not packed until the log entry ends.
        if (!value.CanChange && value.Pack(scratch) is { FitsRecord: true } form && TrySetRecord(ref entry, form))
            return;
        if (!entry.IsApart)
        {
            SetApart(ref entry, index, value.IsInRecord ? value.Clone() : value);
            return;
        }

        _apart[entry.Apart].Value = value.IsInRecord ? value.Clone() : value;
        Changing(entry.Apart);
    }

    /// <summary>Sets the value at an index to a string, reusing the memory of the previous string if it fits.</summary>
    public void SetString(int index, PackedForm form)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (form.FitsRecord && TrySetRecord(ref entry, form))
            return;
        if (entry.IsApart && _apart[entry.Apart].Value.CanHold(form))
            _apart[entry.Apart].Value = _apart[entry.Apart].Value.Overwrite(form);
        else
            SetValue(index, RedisValue.FromForm(form));
    }

    public override void RemoveAt(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        if (entry.IsApart)
            RemoveApart(entry.Apart);
        else
            _records.Free(entry.Record);
        base.RemoveAt(index);
        if (index < Count && EntryAt(index) is { IsApart: true } moved)
            _apart[moved.Apart].Entry = index;
    }

    public override void Renumber(ReadOnlySpan<int> numbers)
    {
        base.Renumber(numbers);
        for (int i = 0; i < Count; i++)
        {
            if (EntryAt(i) is { IsApart: true } entry)
                _apart[entry.Apart].Entry = i;
        }
    }

    /// <summary>
    /// The first phase of finishing a log entry: packs the small values that it modified back into records.
    /// </summary>
    public void PutBack()
    {
        foreach (int number in _changing)
            Settle(number);
        _changing.Clear();
    }

    /// <summary>
    /// The second phase: frees the records that the log entry removed. All tables must finish the first phase before
    /// this, because MOVE can leave one referring to another's records.
    /// </summary>
    public void EndEntry()
    {
        PutBack();
        _records.Recycle();
        if (HasHoles)
            MoveTogether(MoveStep);
    }

    /// <summary>Whether <see cref="MoveTogether"/> could reclaim memory. Readable from any thread.</summary>
    public bool HasHoles => _records.IsSparse || _records.IsEmptying;

    /// <summary>
    /// Defragments: moves about <paramref name="bytes"/> of records out of old blocks, which are released once empty.
    /// Call it only between log entries.
    /// </summary>
    public void MoveTogether(int bytes)
    {
        if (!_records.IsEmptying)
            _records.BeginToEmpty();
        while (bytes > 0 && _records.TryTakeLeaving(out uint record))
        {
            bytes -= _records.HeaderAt(record).Units * RecordArena.Unit;
            if (!_records.TryMove(record, out uint copy))
                return;
            int link = Bucket(HashOf(_records.NameAt(record)));
            while (At(link - 1).Item.Record != record)
                link = At(link - 1).Next;
            EntryAt(link - 1).Record = copy;
        }
    }

    /// <summary>Returns the memory used by the key at an index, including its value and table entry.</summary>
    public long BytesOf(int index)
    {
        ref KeyEntry entry = ref EntryAt(index);
        return BytesAnEntry +
            (entry.IsApart ? _apart[entry.Apart].Bytes : _records.HeaderAt(entry.Record).Units * RecordArena.Unit);
    }

    /// <summary>Prefetches the records or out-of-line slots of the keys with these hashes.</summary>
    public void PrefetchValues(ReadOnlySpan<uint> hashes)
    {
        Span<int> links = _prefetched.AsSpan(0, hashes.Length);
        FindTogether(hashes, links);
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
        if (entry.IsApart)
            Prefetch.Struct(ref _apart[entry.Apart]);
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
        entry.IsApart ? NameOf(in _apart[entry.Apart]) : _records.NameAt(entry.Record);

    private ReadOnlySpan<byte> NameOf(in ApartValue apart) => apart.Name ?? _records.NameAt(apart.Record);

    private RedisValue ValueIn(uint record)
    {
        byte[] block = _records.Open(record, out RecordHeader header, out int start);
        return header.Kind switch
        {
            RecordKind.Text => RedisValue.InRecord(block, start, header.ValueLength, header.Tag),
            RecordKind.Integer =>
                RedisValue.FromInteger(PackedForm.ReadInteger(block.AsSpan(start, header.ValueLength))),
            RecordKind.None => default,
            _ => new RedisValue(PackedForm.Open(header.Kind, header.Tag, block, start, header.ValueRoom)),
        };
    }

    private bool TryAddRecord(ref KeyEntry entry, ReadOnlySpan<byte> name, RecordKind kind, byte tag, int valueLength)
    {
        if (name.Length > RecordHeader.MostBytes)
            return false;
        uint record = _records.Add(new RecordHeader(kind, tag, name.Length, valueLength), name);
        if (record == RecordArena.Nowhere)
            return false;
        entry.Record = record;
        return true;
    }

    /// <summary>
    /// Stores a value in the key's record, or in a new record if the size differs. Returns false if no record can be
    /// allocated.
    /// </summary>
    private bool TrySetRecord(ref KeyEntry entry, PackedForm form)
    {
        uint former = entry.IsApart ? _apart[entry.Apart].Record : entry.Record;
        if (former != RecordArena.Nowhere)
        {
            RecordHeader header = _records.HeaderAt(former);
            RecordHeader wanted = new(form.Kind, form.Tag, header.NameLength, form.Bytes.Length);
            if (wanted.Units == header.Units)
            {
                if (wanted.Bits != header.Bits)
                    _records.SetHeader(former, wanted);
                Span<byte> value = _records.ValueAt(former);
                if (!Unsafe.AreSame(in value.GetPinnableReference(), in form.Bytes.GetPinnableReference()))
                    form.Bytes.CopyTo(value);
                if (entry.IsApart)
                {
                    _apart[entry.Apart].Record = RecordArena.Nowhere;
                    RemoveApart(entry.Apart);
                    entry.Record = former;
                }

                return true;
            }
        }

        KeyEntry changed = entry;
        if (!TryAddRecord(ref changed, NameOf(in entry), form.Kind, form.Tag, form.Bytes.Length))
            return false;
        form.Bytes.CopyTo(_records.ValueAt(changed.Record));
        if (entry.IsApart)
            RemoveApart(entry.Apart);
        else
            _records.Free(entry.Record);
        entry = changed;
        return true;
    }

    private int AddApart(in RedisValue value, uint record, byte[]? name, int index)
    {
        int number = _apart.Add();
        _apart[number] = new ApartValue { Value = value, Record = record, Name = name, Entry = index };
        return number;
    }

    private void SetApart(ref KeyEntry entry, int index, in RedisValue value)
    {
        entry.Apart = AddApart(value, entry.Record, null, index);
        Changing(entry.Apart);
    }

    private void RemoveApart(int number)
    {
        ref ApartValue apart = ref _apart[number];
        _apartBytes -= apart.Bytes;
        if (apart.Record != RecordArena.Nowhere)
            _records.Free(apart.Record);
        _apart.Remove(number);
    }

    private void Changing(int number)
    {
        if (_changing.Count == 0 || _changing[^1] != number)
            _changing.Add(number);
    }

    /// <summary>
    /// Packs a modified value into a record if it is small enough; otherwise detaches it from its old record.
    /// </summary>
    private void Settle(int number)
    {
        ref ApartValue apart = ref _apart[number];
        if (apart.Entry < 0)
            return; // the value was removed or has already been repacked
        Span<byte> scratch = stackalloc byte[PackedForm.MostIntegerBytes];
        if (apart.Value.Pack(scratch) is { FitsRecord: true } form && TrySetRecord(ref EntryAt(apart.Entry), form))
            return;
        apart.Value.Object?.LeaveRecord();
        if (apart.Name is null)
        {
            apart.Name = _records.NameAt(apart.Record).ToArray();
            _records.Free(apart.Record);
            apart.Record = RecordArena.Nowhere;
        }

        Account(ref apart);
    }

    private void Account(ref ApartValue apart)
    {
        long bytes = Unsafe.SizeOf<ApartValue>() + HeapSize.Array(apart.Name!.Length) + apart.Value.MemoryBytes;
        _apartBytes += bytes - apart.Bytes;
        apart.Bytes = bytes;
    }
}
