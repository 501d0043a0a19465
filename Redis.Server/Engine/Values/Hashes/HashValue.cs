using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>A Redis hash. An expired field appears absent until a write or active expiry removes it.</summary>
/// <remarks>
/// A hash has one of three forms, and moves down this list as it grows. It never returns to the first. In _pack,
/// fields and values alternate.
/// <code>
/// form       stored in   OBJECT ENCODING   used
/// listpack   _pack       listpack(ex)      within the hash-max-listpack limits, as in Redis
/// flat       _pack       hashtable         beyond them, up to 64 fields and 8 KB
/// table      _table      hashtable         otherwise
/// </code>
/// The flat form saves memory, because it fits in the key's record. But commands must not be able to tell it from a
/// table, so it imitates a table's order of fields, and the nominal size that scripts see in the oldest logs.
/// <para>
/// In the same way, the first two forms keep expiry times as <see cref="PackedExpiries"/>, which imitate an
/// <see cref="ExpiryTable"/>. Such a hash has the nominal size that it would have outside a record.
/// </para>
/// </remarks>
internal sealed class HashValue : RedisObject
{
    private const int MaxFlatFields = 64;
    private const int MaxFlatBytes = RecordHeader.MaxLongBytes;
    private const int ElementsPerField = 2; // the name and the value
    private const int ObjectBytes = 56;
    private const int FlatHeaderBytes = RecordHeader.PrefixSize + ListPack.HeaderSize + 1; // 1 for the end byte

    // A listpack with expiries leaves its record above this size, because each change of its size copies the record.
    private const int MaxExpiringRecordBytes = 2048;

    // The most bytes that a listpack adds to a field and its value, if they are below 4 KB.
    private const int MaxFramingPerField = 8;

    // A time at which no field has expired, for enumerating all of them.
    private const long BeforeAnyExpiry = long.MinValue;

    private ListPack _pack;
    private ElementTable<byte>? _table;
    private FieldExpiries? _expiry;

    // The nominal size of the elements of a flat hash or a table: an array for each field and value.
    private long _reportedBytes;

    // For a flat hash, the numbers of entry slots and buckets that a real table would have after the same changes.
    // The nominal size counts them. In the other forms, all are 0.
    private TableShape _imitatedTable;

    // While a listpack lies in an ExpiringHash record, the capacity that its own array had; otherwise 0.
    private ushort _imitatedCapacity;

    public HashValue()
        : this(ListPack.Create())
    {
    }

    private HashValue(ListPack pack) => _pack = pack;

    public override RedisType Type => RedisType.Hash;

    public override ValueSerializer Serializer => HashSerializer.Instance;

    public override string Encoding => IsListPack ? ListPackEncodingName : "hashtable";

    private string ListPackEncodingName => _expiry == null ? "listpack" : "listpackex";

    public override int Count => _table?.Count ?? _pack.Count / ElementsPerField;

    public override long MemoryBytes
    {
        get
        {
            long overhead = ObjectBytes + (_expiry?.MemoryBytes ?? 0);
            if (IsListPack)
                return overhead + HeapSize.Array(_imitatedCapacity != 0 ? _imitatedCapacity : _pack.Capacity);
            return overhead + (_table?.NominalBytes ?? _imitatedTable.NominalBytes) + _reportedBytes;
        }
    }

    // The size that counts towards maxmemory, on which all nodes must agree. A small table is counted as flat, because
    // a node that loads it from a snapshot makes it flat.
    public override long CountedBytes
    {
        get
        {
            long expiryBytes = _expiry?.CountedBytes ?? 0;
            if (IsListPack)
                return expiryBytes + CountedSize.OfPack(_pack.Size);
            if (CountsAsFlat)
                return expiryBytes + FlatHeaderBytes + PaddedTextBytes;
            return expiryBytes + CountedSize.Table + PaddedTextBytes + ((long)Count * CountedSize.TableEntry);
        }
    }

    /// <summary>Whether the hash has shrunk so far that a clone would need much less memory.</summary>
    public override bool IsSparse =>
        _expiry is ExpiryTable { IsSparse: true } || (_table != null && (_table.IsSparse || WouldCloneAsFlat(_table)));

    /// <summary>The expiry times of the fields; null if no field expires.</summary>
    public FieldExpiries? Expiry => _expiry;

    /// <summary>The listpack; null for a flat hash or a table.</summary>
    public ListPack? Packed => IsListPack ? _pack : null;

    /// <summary>The fields and values of a listpack or a flat hash.</summary>
    public ListPack Elements => _pack;

    /// <summary>Whether <see cref="TrimExcess"/> would replace the table of expiries with packed ones.</summary>
    public bool HasExpiriesToPack => _expiry is ExpiryTable && CountsAsSmall;

    private PackedExpiries? PackedTimes => _expiry as PackedExpiries;

    private bool CanPackExpiries =>
        _table == null && Count <= PackedExpiries.MaxFields && _pack.Size <= PackedExpiries.MaxPackBytes;

    /// <summary>Whether expiries are certain to be packed after TrimExcess. Only the contents decide that.</summary>
    public bool CountsAsSmall => IsListPack ? CanPackExpiries : Count <= MaxFlatFields && FlatBound <= MaxFlatBytes;

    private long FlatBound => FlatHeaderBytes + PaddedTextBytes + (Count * MaxFramingPerField);

    private bool IsListPack => _table == null && !IsFlat;

    private bool IsFlat => !_imitatedTable.IsNone;

    // Whether CountedBytes uses the formula for a flat hash. Unlike IsFlat, this depends only on the contents.
    private bool CountsAsFlat =>
        _expiry == null && Count <= MaxFlatFields && PaddedTextBytes <= MaxFlatBytes;

    // _reportedBytes without the arrays' headers: the lengths of the fields and values, each rounded up to 8 bytes.
    private long PaddedTextBytes => _reportedBytes - (ElementsPerField * Count * HeapSize.Array(0));

    // A hash in a record has no object, so a flat one stores these two fields as one number before its listpack.
    private long FlatPrefix => _reportedBytes << 32 | Unsafe.BitCast<TableShape, uint>(_imitatedTable);

    /// <summary>Creates a hash from a validated listpack.</summary>
    public static HashValue FromPack(ListPack pack) => new(pack);

    /// <summary>Opens a flat hash from the bytes and the prefix that <see cref="Pack"/> returned.</summary>
    public static HashValue FromFlat(ListPack pack, long prefix) => new(pack)
    {
        _reportedBytes = prefix >> 32,
        _imitatedTable = Unsafe.BitCast<uint, TableShape>((uint)prefix),
    };

    /// <summary>Opens the value of an ExpiringHash record. The range excludes the prefix.</summary>
    public static HashValue FromExpiring(byte[] block, int start, int length, long prefix)
    {
        int size = new ListPack(block, start, length).Size;
        ListPack pack = new(block, start, size);
        bool isFlat = prefix > ushort.MaxValue;
        HashValue hash = isFlat ? FromFlat(pack, prefix) : new(pack) { _imitatedCapacity = (ushort)prefix };
        hash._expiry = new PackedExpiries(hash, block, start + size, length - size);
        return hash;
    }

    /// <summary>The earliest expiry of the hash that <see cref="FromExpiring"/> would open.</summary>
    public static long EarliestExpiryIn(byte[] block, int start, int length) =>
        PackedExpiries.EarliestIn(block.AsSpan(start, length)[new ListPack(block, start, length).Size..]);

    /// <summary>
    /// The part of the counted size that a small hash with expiring fields does not need, and that does not count from
    /// <see cref="GroupVersion.PackedFieldExpiries"/> on. It is never negative, so that an upgrade fills no node.
    /// </summary>
    public long DiscountFor(int keyLength)
    {
        if (_expiry == null || !CountsAsSmall)
            return 0;
        long bytes = (IsListPack ? _pack.Size : FlatBound) + PackedExpiries.SizeOf(_expiry.Count);
        if (bytes > MaxExpiringRecordBytes || keyLength > RecordHeader.MaxBytes)
            bytes += 2 * CountedSize.OutOfLine; // for the fields and for the times
        return Math.Max(0, CountedBytes - bytes - CountedSize.ExpiringHash);
    }

    /// <summary>Counts the fields that have not expired at <paramref name="now"/>.</summary>
    public int CountAt(long now) => _expiry == null ? Count : Count - _expiry.CountExpired(now);

    public override long EarliestExpiry => _expiry?.Earliest ?? long.MaxValue;

    /// <summary>Gets a field's value. Returns false if the field is absent or expired.</summary>
    public bool TryGet(ReadOnlySpan<byte> field, long now, out PackedElement value)
    {
        value = default;
        if (_table != null)
        {
            int index = _table.IndexOf(field);
            if (index < 0 || IsExpired(field, now))
                return false;
            value = PackedElement.FromBytes(_table.TextAt(index));
            return true;
        }
        int position = Find(field);
        if (position == ListPack.None || IsExpired(field, now))
            return false;
        value = _pack[_pack.Next(position)];
        return true;
    }

    public bool Contains(ReadOnlySpan<byte> field, long now) =>
        (_table?.Contains(field) ?? Find(field) != ListPack.None) && !IsExpired(field, now);

    /// <summary>
    /// Sets a field and returns whether it is new. Its expiry is removed unless <paramref name="keepExpiry"/> is true.
    /// </summary>
    public bool Set(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value, DataOptions options, bool keepExpiry = false)
    {
        if (IsListPack && Math.Max(field.Length, value.Length) <= options.HashMaxListpackValue)
            return SetInListPack(field, value, options, keepExpiry);

        if (!keepExpiry)
            ClearExpiry(field);
        if (IsListPack)
            LeaveListPackEncoding();
        return SetInFlatOrTable(field, value);
    }

    private bool SetInListPack(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value, DataOptions options, bool keepExpiry)
    {
        if (_expiry != null && (long)_pack.Size + field.Length + value.Length > PackedExpiries.MaxPackBytes)
            UnpackExpiries();

        int position = Find(field);
        if (position != ListPack.None)
        {
            if (!keepExpiry)
                ClearExpiry(field);
            ReplaceValue(position, PackedElement.FromText(value));
        }
        else
        {
            RestoreCapacity();
            _pack.Reserve(ListPack.SizeOf(field) + ListPack.SizeOf(value));
            _pack.Append(PackedElement.FromText(field));
            _pack.Append(PackedElement.FromText(value));
            PackedTimes?.OnFieldWritten(_pack.Previous(_pack.Last), growth: 0);
        }

        // Check even if no field was added, because the limit may have been lowered.
        if (Count > options.HashMaxListpackEntries)
            LeaveListPackEncoding();
        return position == ListPack.None;
    }

    /// <summary>
    /// Prepares to insert the field-value pairs of one command. Converts to a hash table if the longest field or value
    /// exceeds hash-max-listpack-value, as Redis does. Otherwise, if the listpack is empty, reserves
    /// <paramref name="size"/> bytes in it.
    /// </summary>
    public void PrepareForInsert(int longest, int size, DataOptions options)
    {
        if (IsListPack && longest > options.HashMaxListpackValue)
            LeaveListPackEncoding(size);
        else if (IsListPack && _pack.IsEmpty)
            _pack.Reserve(size);
    }

    public bool Remove(ReadOnlySpan<byte> field)
    {
        ClearExpiry(field);
        if (IsFlat)
            return RemoveFlat(field);
        return _table == null ? RemoveFromListPack(field) : RemoveFromTable(_table, field);
    }

    public void SetExpiry(ReadOnlySpan<byte> field, long time)
    {
        if (CanPackExpiries)
        {
            _expiry ??= new PackedExpiries(this);
            if (_expiry is PackedExpiries packed && packed.TrySet(field, time))
                return;
        }

        UnpackExpiries();
        _expiry ??= new ExpiryTable();
        ((ExpiryTable)_expiry).Set(field, time);
    }

    /// <summary>Removes the field's expiry; false if it had none.</summary>
    public bool ClearExpiry(ReadOnlySpan<byte> field)
    {
        if (_expiry == null || !_expiry.Remove(field))
            return false;
        if (_expiry.Count == 0)
            _expiry = null;
        return true;
    }

    /// <summary>
    /// Removes at most <paramref name="budget"/> fields that have expired at <paramref name="now"/>, earliest first,
    /// and reports each to the keyspace. Returns their number.
    /// </summary>
    public int RemoveExpired(long now, int budget, IFieldExpiryObserver keyspace, ReadOnlySpan<byte> key)
    {
        if (_expiry is PackedExpiries packed)
            return packed.Earliest < now ? RemoveExpired(packed, now, budget, keyspace, key) : 0;

        int removed = 0;
        for (; removed < budget && _expiry is ExpiryTable times && times.Earliest < now; removed++)
        {
            keyspace.OnFieldExpiring(key, times.EarliestName);
            Remove(times.EarliestName);
        }

        return removed;
    }

    private int RemoveExpired(
        PackedExpiries times, long now, int budget, IFieldExpiryObserver keyspace, ReadOnlySpan<byte> key)
    {
        Span<ushort> expired = times.SortExpired(now, stackalloc ushort[times.Count]);
        expired = expired[..Math.Min(budget, expired.Length)];
        foreach (ushort index in expired)
        {
            ReadOnlySpan<byte> field = times.NameAt(index);
            keyspace.OnFieldExpiring(key, field);
            Remove(field);
            expired.Replace((ushort)times.Count, index); // the last entry has filled the gap
        }

        return expired.Length;
    }

    /// <summary>
    /// Enumerates the fields that have not expired at <paramref name="now"/>. They come in insertion order, unless
    /// fields have been removed from the hash.
    /// </summary>
    public HashCursor EnumerateFields(long now)
    {
        FieldExpiries? times = EarliestExpiry < now ? _expiry : null;
        return _table == null ? new HashCursor(_pack, times, now) : new HashCursor(_table, times, now);
    }

    /// <summary>Returns the field at an index, even if it has expired.</summary>
    public HashField FieldAt(int index)
    {
        if (_table != null)
        {
            return new HashField(PackedElement.FromBytes(_table.KeyAt(index)),
                PackedElement.FromBytes(_table.TextAt(index)));
        }

        int position = _pack.Seek(index * ElementsPerField);
        return new HashField(_pack[position], _pack[_pack.Next(position)]);
    }

    /// <summary>Returns the table, or builds a copy of a flat hash as one. Not for the listpack form.</summary>
    public ElementTable<byte> ToTable()
    {
        if (_table != null)
            return _table;
        ElementTable<byte> table = new();
        for (HashCursor cursor = new(_pack, expiry: null, now: 0); cursor.MoveNext();)
            table.GetOrAddIndex(cursor.Field.Text, out _, cursor.Value.Text);
        table.Reshape(_imitatedTable);
        return table;
    }

    /// <summary>Turns a flat hash into a table. Does nothing in the other forms.</summary>
    public void Unflatten()
    {
        if (IsFlat)
        {
            UnpackExpiries();
            _table = ToTable();
            _pack = default;
            _imitatedTable = default;
        }
    }

    /// <summary>Turns packed expiries into a table.</summary>
    private void UnpackExpiries()
    {
        if (_expiry is PackedExpiries packed)
            _expiry = packed.ToTable();
    }

    /// <summary>
    /// Called on a copy from Freeze once a snapshot or digest has read its first fields. Writes to the live hash then
    /// need not preserve those for it.
    /// </summary>
    public void MarkRead(int count)
    {
        _table?.MarkRead(count);
        if (count == Count)
            (_expiry as ExpiryTable)?.MarkRead();
    }

    /// <summary>Replies with the unexpired fields and their values, without a header.</summary>
    public void WriteFields(RespWriter reply, long now)
    {
        if (_table == null && EarliestExpiry >= now)
        {
            reply.BulkStrings(_pack);
            return;
        }

        for (HashCursor cursor = EnumerateFields(now); cursor.MoveNext();)
        {
            reply.BulkString(cursor.Field);
            reply.BulkString(cursor.Value);
        }
    }

    /// <summary>Writes the fields and values of a flat hash. Returns false for any other hash.</summary>
    public bool TryWriteFlat(RdbOutput output)
    {
        if (!IsFlat)
            return false;
        for (int position = _pack.First; position != ListPack.None; position = _pack.Next(position))
            output.Element(_pack[position]);
        return true;
    }

    public bool IsExpired(ReadOnlySpan<byte> field, long now) => _expiry != null && _expiry.IsExpired(field, now);

    public override void TrimExcess()
    {
        _table?.TrimExcess();
        _expiry?.TrimExcess();
        if (HasExpiriesToPack)
            PackExpiries();
        _pack.TrimExcess();
    }

    public override RedisObject PrepareToPack(bool shrinks)
    {
        // Trim a small hash with expiries before it is packed, because only that turns its tables back into bytes. For
        // example, HSETEX of 100 long fields makes tables, and after HDEL of 90 the hash fits its key's record again.
        HashValue hash = (HashValue)base.PrepareToPack(shrinks);
        if (shrinks && (hash._expiry is PackedExpiries || hash.HasExpiriesToPack))
            hash.TrimExcess();
        return hash;
    }

    public override RedisObject Clone()
    {
        HashValue clone = IsListPack ? new(_pack.Clone()) : new();
        if (_expiry is ExpiryTable)
            clone._expiry = ExpiryTable.CopyOf(_expiry);
        if (!IsListPack)
        {
            clone.LeaveListPackEncoding();
            for (HashCursor cursor = EnumerateFields(BeforeAnyExpiry); cursor.MoveNext();)
                clone.SetInFlatOrTable(cursor.Field.Text, cursor.Value.Text);
        }

        if (_expiry is PackedExpiries packed)
            clone._expiry = packed.CloneFor(clone);
        return clone;
    }

    /// <summary>Returns a copy-on-write copy for a snapshot.</summary>
    public override RedisObject Freeze() => _table == null
        ? Clone()
        : new HashValue(default(ListPack)) { _table = _table.Freeze(), _expiry = ((ExpiryTable?)_expiry)?.Freeze() };

    /// <summary>
    /// Returns the bytes with which a small hash is stored inline in its key's record, without a heap object. Returns
    /// the default value if the fields or their expiries are in a real table.
    /// </summary>
    public override PackedValue Pack()
    {
        if (_expiry is PackedExpiries times)
            return PackWith(times.Bytes);
        if (_table != null || _expiry != null)
            return default;
        if (IsFlat)
            return new PackedValue(RecordKind.FlatHash, _pack.Bytes) { Prefix = FlatPrefix };
        return new PackedValue(RecordKind.Hash, _pack.Bytes);
    }

    /// <summary>Copies the listpack and the expiries out of the key's record, which they have outgrown.</summary>
    public override void DetachFromRecord()
    {
        RestoreCapacity();
        _pack.Detach();
        PackedTimes?.DetachFromRecord();
    }

    /// <summary>A name such as "12" is a string in the flat form, but an integer in the listpack form.</summary>
    public PackedElement AsStored(ReadOnlySpan<byte> field) =>
        IsFlat ? PackedElement.FromBytes(field) : PackedElement.FromText(field);

    public override void AddTo(ref Digest digest)
    {
        for (HashCursor cursor = EnumerateFields(BeforeAnyExpiry); cursor.MoveNext();)
            AddField(ref digest, new HashField(cursor.Field, cursor.Value));
    }

    /// <summary>
    /// Adds the fields to a checksum of the data, and yields the number of bytes hashed in each step.
    /// </summary>
    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        if (_table == null)
        {
            AddTo(ref digest.Value); // in one step, because a listpack has no fast access by index
            yield break;
        }

        for (int index = 0; index < _table.Count; index++)
        {
            yield return AddField(ref digest.Value, FieldAt(index));
            MarkRead(count: index + 1);
        }
    }

    /// <summary>Hashes a field's name, expiry and value. Returns the length of the name and value.</summary>
    private int AddField(ref Digest digest, HashField field)
    {
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        Digest pair = default;
        ReadOnlySpan<byte> name = field.Name.AsText(scratch);
        pair.Add(name);
        pair.Add(_expiry?.TimeOf(name) ?? -1);
        int length = pair.Add(field.Value);
        digest.AddUnordered(pair);
        return name.Length + length;
    }

    /// <summary>Whether the table is so small that Clone, which adds all fields anew, returns a flat hash.</summary>
    private bool WouldCloneAsFlat(ElementTable<byte> table)
    {
        const int maxExtraBytesPerField = 6; // in a listpack, compared with the table's blocks
        return CountsAsFlat
            && FlatHeaderBytes + table.Blocks.LiveBytes + (maxExtraBytesPerField * Count) <= MaxFlatBytes;
    }

    /// <summary>Returns a field's position in _pack, or ListPack.None; "skip: 1" skips the values.</summary>
    private int Find(ReadOnlySpan<byte> field) =>
        PackedTimes?.Find(field) ?? _pack.Find(AsStored(field), _pack.First, skip: 1);

    private PackedValue PackWith(ReadOnlySpan<byte> times)
    {
        if (IsFlat)
            return new PackedValue(RecordKind.ExpiringHash, _pack.Bytes) { Prefix = FlatPrefix, Suffix = times };

        // The capacity that DetachFromRecord would leave.
        int capacity = _pack.IsSlice ? Math.Max(_imitatedCapacity, _pack.Size) : _pack.Capacity;
        if (_pack.Size + times.Length > MaxExpiringRecordBytes || capacity > ushort.MaxValue)
            return default;
        return new PackedValue(RecordKind.ExpiringHash, _pack.Bytes) { Prefix = capacity, Suffix = times };
    }

    /// <summary>Must precede each change of the listpack's size, so that its capacity grows as in an array.</summary>
    private void RestoreCapacity()
    {
        if (_imitatedCapacity != 0)
            _pack.MoveToOwnArray(_imitatedCapacity);
        _imitatedCapacity = 0;
    }

    /// <summary>Replaces the tables of a small hash with imitations.</summary>
    private void PackExpiries()
    {
        if (_table is { } table)
        {
            _pack = ListPack.Create((int)FlatBound);
            for (int index = 0; index < table.Count; index++)
            {
                AppendFlat(table.KeyAt(index));
                AppendFlat(table.TextAt(index));
            }

            _imitatedTable = table.Shape;
            _table = null;
        }

        _expiry = PackedExpiries.From((ExpiryTable)_expiry!, this) ?? _expiry;
    }

    private void ReplaceValue(int fieldPosition, in PackedElement value)
    {
        int position = _pack.Next(fieldPosition);
        int size = _pack.Size;
        if (_imitatedCapacity != 0 && ListPackCodec.SizeOf(value) != ListPackCodec.SizeAt(_pack.Bytes[position..]))
            RestoreCapacity();
        _pack.Replace(position, value);
        PackedTimes?.OnFieldWritten(fieldPosition, growth: _pack.Size - size);
    }

    /// <summary>Removes a field and its value from _pack, and returns the position of the next field.</summary>
    private int RemovePair(int position)
    {
        RestoreCapacity();
        int size = _pack.Size;
        int following = _pack.RemoveRange(position, ElementsPerField);
        PackedTimes?.OnFieldRemoved(position, bytes: size - _pack.Size);
        return following;
    }

    private bool SetInFlatOrTable(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value)
    {
        if ((long)field.Length + value.Length > MaxFlatBytes)
            Unflatten();
        return _table == null ? SetFlat(field, value) : SetInTable(_table, field, value);
    }

    private bool SetInTable(ElementTable<byte> table, ReadOnlySpan<byte> field, ReadOnlySpan<byte> value)
    {
        int index = table.GetOrAddIndex(field, out bool existed, value);
        if (!existed)
        {
            _reportedBytes += HeapSize.Array(value.Length) + HeapSize.Array(field.Length);
            return true;
        }

        _reportedBytes += HeapSize.Array(value.Length) - HeapSize.Array(table.TextAt(index).Length);
        table.SetText(index, value);
        table.Compact();
        return false;
    }

    private bool SetFlat(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value)
    {
        int position = Find(field);
        if (position == ListPack.None)
        {
            _reportedBytes += HeapSize.Array(field.Length) + HeapSize.Array(value.Length);
            AppendFlat(field);
            AppendFlat(value);
            _imitatedTable = _imitatedTable.AfterAdd(Count);
        }
        else
        {
            int stored = _pack.Next(position);
            _reportedBytes += HeapSize.Array(value.Length) - HeapSize.Array(_pack[stored].Text.Length);
            ReplaceValue(position, PackedElement.FromBytes(value));
        }

        if (Count > MaxFlatFields || _pack.Size > MaxFlatBytes)
            Unflatten();
        return position == ListPack.None;
    }

    /// <summary>
    /// Appends a field or value as a string. <see cref="ListPack.Append"/> would not keep the reserved capacity.
    /// </summary>
    private void AppendFlat(ReadOnlySpan<byte> text)
    {
        int size = ListPackCodec.SizeOfBytes(text.Length);
        Span<byte> space = _pack.Extend(elements: 1, bytes: size + ListPackCodec.BackLengthSize(size), capacity: 0);
        ListPackCodec.Write(space, text, size);
    }

    private bool RemoveFromListPack(ReadOnlySpan<byte> field)
    {
        int position = Find(field);
        if (position != ListPack.None)
            RemovePair(position);
        return position != ListPack.None;
    }

    private bool RemoveFromTable(ElementTable<byte> table, ReadOnlySpan<byte> field)
    {
        int index = table.IndexOf(field);
        if (index < 0)
            return false;
        _reportedBytes -= HeapSize.Array(table.KeyAt(index).Length) + HeapSize.Array(table.TextAt(index).Length);
        table.RemoveAt(index);
        table.Compact();
        return true;
    }

    private bool RemoveFlat(ReadOnlySpan<byte> field)
    {
        int position = Find(field);
        if (position == ListPack.None)
            return false;
        _reportedBytes -= HeapSize.Array(field.Length) + HeapSize.Array(_pack[_pack.Next(position)].Text.Length);
        // As in a table, the last field fills the gap.
        int following = RemovePair(position);
        if (following != ListPack.None)
        {
            int lastField = _pack.Previous(_pack.Last);
            _pack.MoveTail(lastField, position);
            PackedTimes?.OnLastFieldMoved(lastField, position, bytes: _pack.Size - 1 - lastField);
        }
        _imitatedTable = _imitatedTable.AfterRemove(Count);
        return true;
    }

    /// <summary>
    /// Makes the hash flat, or a table if it is too large for that. Reserves space for fields that are about to be set.
    /// </summary>
    private void LeaveListPackEncoding(int addedBytes = 0)
    {
        const int spareBytes = 32; // integers become strings
        Span<byte> field = stackalloc byte[Numbers.MaxIntegerLength];
        Span<byte> value = stackalloc byte[Numbers.MaxIntegerLength];
        ListPack old = _pack;
        bool hadPackedExpiries = _expiry is PackedExpiries;

        UnpackExpiries(); // the fields are about to get other positions
        BecomeEmptyFlat(capacity: (long)old.Size + addedBytes + spareBytes);
        if (_expiry != null && !hadPackedExpiries)
            Unflatten();
        for (HashCursor cursor = new(old, expiry: null, now: 0); cursor.MoveNext();)
            SetInFlatOrTable(cursor.Field.AsText(field), cursor.Value.AsText(value));
        if (hadPackedExpiries && IsFlat)
            PackExpiries();
    }

    private void BecomeEmptyFlat(long capacity)
    {
        _pack = ListPack.Create((int)Math.Min(capacity, MaxFlatBytes));
        _imitatedCapacity = 0;
        _imitatedTable = TableShape.Empty; // even an empty table has buckets, so IsFlat is now true
    }
}
