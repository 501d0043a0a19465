using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Values;

/// <summary>
/// A Redis set. A small set is stored as an intset if it holds only integers, and otherwise as a listpack. A set that
/// grows large becomes a hash table permanently. Members have a deterministic index order, which is the same for a
/// listpack and a table.
/// </summary>
internal sealed class SetValue : RedisObject
{
    private const int MaxIntegers = 1 << 30;

    // One of these holds the members: _integers if IsIntSet, _listPack if IsListPack, and otherwise _table.
    private IntSet _integers;
    private MemberPack _listPack;
    private ElementTable<byte>? _table;

    // The nominal size of the members in _table.
    private long _memberBytes;

    /// <summary>An empty set with the encoding that its first members need (Redis's setTypeCreate).</summary>
    /// <param name="first">The first member to be added.</param>
    /// <param name="options">The encoding thresholds.</param>
    /// <param name="members">The number of members about to be added, or 0 if they are added one by one.</param>
    public static SetValue CreateFor(ReadOnlySpan<byte> first, DataOptions options, int members = 1)
    {
        if (Numbers.TryParseInteger(first, out _) && members <= options.SetMaxIntsetEntries)
            return CreateIntegers();
        if (members <= options.SetMaxListpackEntries)
            return FromMembers(ListPack.Create());
        return CreateTable();
    }

    public static SetValue CreateTable() => new() { _table = new ElementTable<byte>() };

    public static SetValue CreateIntegers() => new() { _integers = IntSet.Create() };

    /// <summary>Creates a set from a validated intset.</summary>
    public static SetValue FromIntegers(IntSet integers) => new() { _integers = integers };

    /// <summary>Creates a set from a validated listpack.</summary>
    public static SetValue FromMembers(ListPack pack) => new() { _listPack = new MemberPack(pack), IsListPack = true };

    public override RedisType Type => RedisType.Set;

    public override ValueSerializer Serializer => SetSerializer.Instance;

    public override string Encoding =>
        IsIntSet ? "intset"
        : IsListPack ? "listpack"
        : "hashtable";

    public override int Count => _table?.Count ?? (IsListPack ? _listPack.Count : _integers.Count);

    /// <summary>The nominal size, in which 96 bytes stand for this object itself.</summary>
    public override long MemoryBytes =>
        96 + (_table == null ? HeapSize.Array(CompactCapacity) : _table.NominalBytes + _memberBytes);

    public override long CountedBytes => _table == null
        ? CountedSize.OfPack(CompactSize)
        : CountedSize.Table + _table.Blocks.LiveBytes + ((long)_table.Count * CountedSize.TableEntry);

    public override bool IsSparse => _table?.IsSparse == true;

    /// <summary>The intset, for writing RDB; null for any other encoding.</summary>
    public IntSet? Integers => IsIntSet ? _integers : null;

    /// <summary>The listpack; null for any other encoding.</summary>
    public ListPack? Packed => IsListPack ? _listPack.Pack : null;

    private bool IsIntSet => _table == null && !IsListPack;

    // The allocated and the used bytes of the listpack or intset, while there is no table.
    private int CompactCapacity => IsListPack ? _listPack.Pack.Capacity : _integers.Capacity;

    private int CompactSize => IsListPack ? _listPack.Pack.Size : _integers.Bytes.Length;

    public bool IsListPack { get; private set; }

    /// <summary>The member at an index. Indexes change when a member is added or removed.</summary>
    public PackedElement this[int index]
    {
        get
        {
            if (_table != null)
                return PackedElement.FromBytes(_table.KeyAt(index));
            return IsListPack ? _listPack[index] : new PackedElement(_integers[index]);
        }
    }

    public bool Contains(ReadOnlySpan<byte> member)
    {
        if (_table != null)
            return _table.Contains(member);
        if (IsListPack)
            return _listPack.Contains(member);
        return Numbers.TryParseInteger(member, out long integer) && _integers.Contains(integer);
    }

    /// <summary>Whether the set contains an element, typically one taken from another set.</summary>
    public bool Contains(PackedElement member)
    {
        if (IsIntSet && member.IsInteger)
            return _integers.Contains(member.Integer);
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        return Contains(member.AsText(scratch));
    }

    /// <summary>Adds a member. Returns false if it already exists.</summary>
    public bool Add(ReadOnlySpan<byte> member, DataOptions options)
    {
        if (IsIntSet)
        {
            if (Numbers.TryParseInteger(member, out long integer))
                return AddInteger(integer, options);
            ConvertFromIntSet(options);
        }

        return IsListPack ? AddToListPack(member, options) : AddToTable(member);
    }

    /// <summary>
    /// Converts to a hash table in advance if the number of new members alone exceeds the current encoding's entry
    /// limit, as Redis does.
    /// </summary>
    public void PrepareForInsert(int members, DataOptions options)
    {
        if (_table == null && members > (IsListPack ? options.SetMaxListpackEntries : options.SetMaxIntsetEntries))
            ConvertToTable();
    }

    /// <summary>Switches between the listpack and hash table encodings.</summary>
    public void ToggleEncoding()
    {
        if (_table == null)
            ConvertToTable();
        else
            ConvertToListPack(_table);
    }

    private void ConvertToListPack(ElementTable<byte> table)
    {
        _table = null;
        _memberBytes = 0;
        IsListPack = true;
        _listPack = new MemberPack(ListPack.Create());
        for (int index = 0; index < table.Count; index++)
            _listPack.Append(table.KeyAt(index));
    }

    /// <summary>Adds an element taken from another set.</summary>
    public bool Add(PackedElement member, DataOptions options)
    {
        if (IsIntSet && member.IsInteger)
            return AddInteger(member.Integer, options);
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        return Add(member.AsText(scratch), options);
    }

    /// <summary>Adds a member that the listpack lacks. If it does not fit, the set becomes a hash table.</summary>
    public void AppendToListPack(ReadOnlySpan<byte> member, DataOptions options)
    {
        if (_listPack.Count < options.SetMaxListpackEntries && member.Length <= options.SetMaxListpackValue)
        {
            _listPack.Append(member);
            return;
        }

        ConvertToTable();
        AddToTable(member);
    }

    /// <summary>Removes a member. Returns false if it does not exist.</summary>
    public bool Remove(ReadOnlySpan<byte> member)
    {
        if (IsIntSet)
            return Numbers.TryParseInteger(member, out long integer) && _integers.Remove(integer);
        if (IsListPack)
            return _listPack.Remove(member);
        int index = _table!.IndexOf(member);
        if (index < 0)
            return false;
        RemoveFromTable(index);
        return true;
    }

    /// <summary>Removes an element taken from another set.</summary>
    public bool Remove(PackedElement member)
    {
        if (IsIntSet && member.IsInteger)
            return _integers.Remove(member.Integer);
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        return Remove(member.AsText(scratch));
    }

    public void RemoveAt(int index)
    {
        if (_table != null)
            RemoveFromTable(index);
        else if (IsListPack)
            _listPack.RemoveAt(index);
        else
            _integers.Remove(_integers[index]);
    }

    /// <summary>
    /// One step of SSCAN: adds member indexes to <paramref name="found"/>, and returns the next cursor (0 at the end).
    /// An intset or listpack is returned whole.
    /// </summary>
    public ulong Scan(ulong cursor, List<int> found)
    {
        if (_table != null)
            return _table.Scan(cursor, found);
        for (int index = 0; index < Count; index++)
            found.Add(index);
        return 0;
    }

    /// <summary>
    /// Like <see cref="Scan"/>, but with the cursor values of release 0.1.0 of this server. That release has only
    /// intsets and hash tables, so a listpack is scanned through a temporary table.
    /// </summary>
    public ulong ScanBuckets(ulong cursor, List<int> found)
    {
        if (IsIntSet)
            return Scan(cursor, found);
        if (_table != null)
            return _table.ScanBuckets(cursor, found);
        SetValue copy = (SetValue)Clone();
        copy.ConvertToTable();
        return copy._table!.ScanBuckets(cursor, found);
    }

    public override void TrimExcess()
    {
        // The encodings that are not in use have no capacity, so trimming them does nothing.
        _table?.TrimExcess();
        _listPack.TrimExcess();
        _integers.TrimExcess();
    }

    public override RedisObject Clone()
    {
        if (_table == null)
            return IsListPack ? FromMembers(_listPack.Pack.Clone()) : FromIntegers(_integers.Clone());
        return new SetValue { _table = _table.CloneWithoutTexts(), _memberBytes = _memberBytes };
    }

    /// <summary>Returns a copy for a snapshot. A hash table is shared copy-on-write.</summary>
    public override RedisObject Freeze() => _table == null ? Clone() : new SetValue { _table = _table.Freeze() };

    /// <summary>Tells a copy from Freeze that its first members have been read, and need not be preserved.</summary>
    public void MarkRead(int count) => _table?.MarkRead(count);

    /// <summary>
    /// Returns the bytes to store inline in the key's record. A hash table is never stored inline, and returns the
    /// default.
    /// </summary>
    public override PackedValue Pack()
    {
        if (IsIntSet)
            return new PackedValue(RecordKind.Integers, _integers.Bytes);
        return IsListPack ? new PackedValue(RecordKind.Set, _listPack.Pack.Bytes) : default;
    }

    public override void DetachFromRecord()
    {
        _listPack.Detach();
        _integers.Detach();
    }

    public override void AddTo(ref Digest digest)
    {
        for (int index = 0; index < Count; index++)
            AddMember(ref digest, index);
    }

    public override IEnumerable<int> AddToDigestInSteps(StrongBox<Digest> digest)
    {
        for (int index = 0; index < Count; index++)
        {
            yield return AddMember(ref digest.Value, index);
            MarkRead(count: index + 1);
        }
    }

    /// <summary>Adds one member to the digest, and returns the number of bytes hashed.</summary>
    private int AddMember(ref Digest digest, int index)
    {
        Digest member = default;
        int length = member.Add(this[index]);
        digest.AddUnordered(member);
        return length;
    }

    private bool AddInteger(long integer, DataOptions options)
    {
        if (!_integers.Add(integer))
            return false;
        if (_integers.Count > Math.Min(options.SetMaxIntsetEntries, MaxIntegers))
            ConvertToTable();
        return true;
    }

    private bool AddToListPack(ReadOnlySpan<byte> member, DataOptions options)
    {
        if (_listPack.Contains(member))
            return false;
        AppendToListPack(member, options);
        return true;
    }

    private bool AddToTable(ReadOnlySpan<byte> member)
    {
        _table!.GetOrAddIndex(member, out bool existed);
        if (!existed)
            _memberBytes += HeapSize.Array(member.Length);
        return !existed;
    }

    private void RemoveFromTable(int index)
    {
        _memberBytes -= HeapSize.Array(_table!.KeyAt(index).Length);
        _table.RemoveAt(index);
        _table.Compact();
    }

    /// <summary>Converts an intset to a listpack or hash table before the first non-integer is added.</summary>
    private void ConvertFromIntSet(DataOptions options)
    {
        int count = _integers.Count;
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        // The integers are sorted, so the first or the last has the longest text.
        int longest = count == 0 ? 0 : Math.Max(
            Numbers.FormatInteger(_integers[0], scratch), Numbers.FormatInteger(_integers[count - 1], scratch));
        if (count > options.SetMaxListpackEntries || longest > options.SetMaxListpackValue)
        {
            ConvertToTable();
            return;
        }

        _listPack = new MemberPack(ListPack.Create());
        for (int index = 0; index < count; index++)
            _listPack.Append(scratch[..Numbers.FormatInteger(_integers[index], scratch)]);
        _integers = default;
        IsListPack = true;
    }

    private void ConvertToTable()
    {
        ElementTable<byte> table = new();
        Span<byte> scratch = stackalloc byte[Numbers.MaxIntegerLength];
        for (int index = 0; index < Count; index++)
        {
            ReadOnlySpan<byte> member = this[index].AsText(scratch);
            table.GetOrAddIndex(member, out _);
            _memberBytes += HeapSize.Array(member.Length);
        }

        _table = table;
        _listPack = default;
        _integers = default;
        IsListPack = false;
    }
}
