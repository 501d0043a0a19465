using System.Runtime.CompilerServices;

namespace Redis.Server.Engine;

/// <summary>
/// A hash: a listpack of alternating fields and values while it is small, and permanently a hash table after that. An
/// expired field appears absent until a write or active expiry removes it.
/// </summary>
internal sealed class HashValue : RedisObject
{
    private ListPack _pack;
    private Dict<byte[]>? _table;
    private ExpiryTable? _expiry;

    // The heap size of the fields and values in _table.
    private long _elementBytes;

    public HashValue()
        : this(ListPack.Create())
    {
    }

    private HashValue(ListPack pack) => _pack = pack;

    public override RedisType Type => RedisType.Hash;

    public override ValueSerializer Serializer => HashSerializer.Instance;

    public override string Encoding => _table != null ? "hashtable" : _expiry == null ? "listpack" : "listpackex";

    public override int Count => _table?.Count ?? _pack.Count / 2;

    // 56 is the heap size of this object itself.
    public override long MemoryBytes => 56 + (_expiry?.MemoryBytes ?? 0)
        + (_table == null ? HeapSize.Array(_pack.Capacity) : _table.TableBytes + _elementBytes);

    /// <summary>The expiry times of the fields; null if no field expires.</summary>
    public ExpiryTable? Expiry => _expiry;

    /// <summary>The listpack of a small hash, for RDB; null once it is a table.</summary>
    public ListPack? Packed => _table == null ? _pack : null;

    /// <summary>Creates a hash from a validated listpack.</summary>
    public static HashValue FromPack(ListPack pack) => new(pack);

    /// <summary>Counts the fields that have not expired at <paramref name="now"/>.</summary>
    public int CountAt(long now) => _expiry == null ? Count : Count - _expiry.CountExpired(now);

    public override long EarliestExpiry => _expiry?.Earliest ?? long.MaxValue;

    public override bool IsFullyExpiredAt(long now) => _expiry != null && CountAt(now) == 0;

    /// <summary>Gets a field's value. Returns false if the field is absent or expired.</summary>
    public bool TryGet(ReadOnlySpan<byte> field, long now, out PackedElement value)
    {
        value = default;
        if (IsExpired(field, now))
            return false;
        if (_table != null)
        {
            ref byte[] found = ref _table.Find(field);
            if (Unsafe.IsNullRef(ref found))
                return false;
            value = PackedElement.FromBytes(found);
            return true;
        }
        int position = Find(field);
        if (position == ListPack.None)
            return false;
        value = _pack[_pack.Next(position)];
        return true;
    }

    public bool Contains(ReadOnlySpan<byte> field, long now) =>
        !IsExpired(field, now) && (_table?.Contains(field) ?? Find(field) != ListPack.None);

    /// <summary>
    /// Sets a field and returns whether it is new. Its expiry is removed unless <paramref name="keepExpiry"/> is true.
    /// </summary>
    public bool Set(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value, DataOptions options, bool keepExpiry = false)
    {
        if (!keepExpiry)
            ClearExpiry(field);
        if (_table == null
            && (field.Length > options.HashMaxListpackValue || value.Length > options.HashMaxListpackValue))
        {
            ConvertToTable();
        }

        if (_table != null)
            return SetInTable(field, value);
        int position = Find(field);
        if (position != ListPack.None)
        {
            _pack.Replace(_pack.Next(position), PackedElement.FromText(value));
        }
        else
        {
            _pack.Reserve(ListPack.SizeOf(field) + ListPack.SizeOf(value));
            _pack.Append(PackedElement.FromText(field));
            _pack.Append(PackedElement.FromText(value));
        }

        // Check even if no field was added, because the limit may have been lowered.
        if (Count > options.HashMaxListpackEntries)
            ConvertToTable();
        return position == ListPack.None;
    }

    /// <summary>
    /// Prepares to insert the field-value pairs of one command. Converts to a hash table if the longest field or value
    /// exceeds hash-max-listpack-value, as Redis does. Otherwise, if the listpack is empty, reserves
    /// <paramref name="size"/> bytes in it.
    /// </summary>
    public void PrepareForInsert(int longest, int size, DataOptions options)
    {
        if (_table == null && longest > options.HashMaxListpackValue)
            ConvertToTable();
        else if (_table == null && _pack.IsEmpty)
            _pack.Reserve(size);
    }

    public bool Remove(ReadOnlySpan<byte> field)
    {
        ClearExpiry(field);
        if (_table == null)
        {
            int position = Find(field);
            _pack.RemoveRange(position, 2);
            return position != ListPack.None;
        }
        int index = _table.IndexOf(field);
        if (index < 0)
            return false;
        _elementBytes -= HeapSize.Array(_table.KeyAt(index).Length) + HeapSize.Array(_table.ValueAt(index).Length);
        _table.RemoveAt(index);
        return true;
    }

    /// <summary>Sets the expiry of an existing field.</summary>
    public void SetExpiry(ReadOnlySpan<byte> field, long time) => (_expiry ??= new ExpiryTable()).Set(field, time);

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
    public int RemoveExpired(long now, int budget, Keyspace keyspace, ReadOnlySpan<byte> key)
    {
        int removed = 0;
        for (; removed < budget && _expiry != null && _expiry.Earliest < now; removed++)
        {
            keyspace.OnFieldExpiring(key, _expiry.EarliestName);
            Remove(_expiry.EarliestName);
        }

        return removed;
    }

    /// <summary>
    /// Enumerates the fields that have not expired at <paramref name="now"/>. They come in insertion order, unless
    /// fields have been removed from the hash.
    /// </summary>
    public HashCursor EnumerateFields(long now) =>
        _table == null ? new HashCursor(_pack, _expiry, now) : new HashCursor(_table, _expiry, now);

    /// <summary>Returns the field at an index, even if it has expired.</summary>
    public HashField FieldAt(int index)
    {
        if (_table != null)
        {
            return new HashField(PackedElement.FromBytes(_table.KeyArrayAt(index)),
                PackedElement.FromBytes(_table.ValueAt(index)));
        }

        int position = _pack.Seek(index * 2);
        return new HashField(_pack[position], _pack[_pack.Next(position)]);
    }

    /// <summary>One step of HSCAN over the table of a large hash.</summary>
    public ulong Scan(ulong cursor, List<int> found) => _table!.Scan(cursor, found);

    /// <summary>
    /// Like <see cref="Scan"/>, but with cursors that are compatible with release 0.1.0 of this server.
    /// </summary>
    public ulong ScanBuckets(ulong cursor, List<int> found) => _table!.ScanBuckets(cursor, found);

    /// <summary>Whether the field has expired at <paramref name="now"/>.</summary>
    public bool IsExpired(ReadOnlySpan<byte> field, long now) => _expiry != null && _expiry.IsExpired(field, now);

    public override RedisObject Clone()
    {
        if (_table == null)
            return new HashValue(_pack.Clone()) { _expiry = _expiry?.Clone() };
        HashValue clone = new(default(ListPack)) { _table = new Dict<byte[]>(), _expiry = _expiry?.Clone() };
        for (int index = 0; index < _table.Count; index++)
            clone.SetInTable(_table.KeyAt(index), _table.ValueAt(index));
        return clone;
    }

    /// <summary>Returns a copy-on-write copy for a snapshot.</summary>
    public override RedisObject Freeze() =>
        _table == null
            ? Clone() : new HashValue(default(ListPack)) { _table = _table.Freeze(), _expiry = _expiry?.Clone() };

    /// <summary>
    /// Returns the bytes with which a small hash is stored inline in its key's record, without a heap object. Returns
    /// the default value for a hash table, or if a field has an expiry.
    /// </summary>
    public override PackedValue Pack() =>
        _table == null && _expiry == null ? new PackedValue(RecordKind.Hash, _pack.Bytes) : default;

    /// <summary>Copies the listpack out of the key's record, which it has outgrown.</summary>
    public override void DetachFromRecord() => _pack.Detach();

    public override void AddTo(ref Digest digest)
    {
        for (HashCursor cursor = EnumerateFields(long.MinValue); cursor.MoveNext();)
            AddField(ref digest, new HashField(cursor.Field, cursor.Value));
    }

    /// <summary>
    /// Adds the fields to a checksum of the data, and yields the number of bytes hashed in each step.
    /// </summary>
    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        if (_table == null)
            AddTo(ref digest.Value); // a listpack has no access by index

        for (int index = 0; index < _table?.Count; index++)
            yield return AddField(ref digest.Value, FieldAt(index));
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

    private int Find(ReadOnlySpan<byte> field) => _pack.Find(PackedElement.FromText(field), _pack.First, skip: 1);

    private bool SetInTable(ReadOnlySpan<byte> field, ReadOnlySpan<byte> value)
    {
        ref byte[] stored = ref _table!.GetOrAdd(field, out bool existed);
        _elementBytes += HeapSize.Array(value.Length) +
            (existed ? -HeapSize.Array(stored.Length) : HeapSize.Array(field.Length));

        // Overwrite in place, unless a snapshot's copy may still read the old value.
        if (existed && stored.Length == value.Length && !_table.IsShared)
            value.CopyTo(stored);
        else
            stored = value.ToArray();
        return !existed;
    }

    private void ConvertToTable()
    {
        Span<byte> field = stackalloc byte[Numbers.MaxIntegerLength];
        Span<byte> value = stackalloc byte[Numbers.MaxIntegerLength];
        _table = new Dict<byte[]>();
        for (HashCursor cursor = new(_pack, null, 0); cursor.MoveNext();)
            SetInTable(cursor.Field.AsText(field), cursor.Value.AsText(value));
        _pack = default;
    }
}
