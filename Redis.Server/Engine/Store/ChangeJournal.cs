using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>A place in a <see cref="ChangeJournal"/>, from which on it has all changes.</summary>
/// <param name="Item">The number of the first item after the place.</param>
/// <param name="Index">The last entry that wholly precedes the place.</param>
/// <param name="Time">Cluster time there.</param>
internal readonly record struct JournalPoint(long Item, long Index, long Time);

/// <summary>
/// The recent changes of keys with their old values, and the tokens between them, in the order in which this node has
/// applied them. With it, the node serves the reads and watches of a proxy whose earlier node has failed
/// (<see cref="PastState"/>). Entries only write to it, so a node may lack any of it. Apply thread only.
/// </summary>
/// <remarks>
/// It records from the first token or sign of a proxy, until ten minutes after the last. Items have a limit apart from
/// the records, so that large values do not displace the knowledge that a key is unchanged.
/// <para>
/// A key's record is its database (4 bytes), its expiry (8), and a record as in a <see cref="RecordArena"/>. One
/// without a value ends with the name.
/// </para>
/// </remarks>
internal sealed class ChangeJournal
{
    /// <summary>The database under which the digests of new scripts are recorded, as if they were keys.</summary>
    public const int ScriptDatabase = -1;

    private const long Linger = 10 * 60_000;
    private const int ExpiryAt = sizeof(int);
    private const int HeaderAt = ExpiryAt + sizeof(long);
    private const int NameAt = HeaderAt + RecordHeader.Size;
    private const long NoRecord = -1;
    private const int NoKey = -1;

    // A small value that is never packed, such as a stream, can only be cloned. That allocates, so it is rationed.
    private const int MaxClonesPerSecond = 1000;

    // Of the limit, items get a quarter, clones a sixteenth, and records the rest.
    private const int ItemsDivisor = 4;
    private const int ClonesDivisor = 16;

    private readonly JournalItems _items = new();
    private readonly BlockRing _records = new();

    // By the number of their items.
    private readonly Dictionary<long, RedisValue> _clones = [];
    private readonly Queue<(long Item, long Bytes)> _oldestClones = new();
    private long _cloneBytes;
    private long _cloneLimit;
    private (long Second, int Count) _recentClones;

    // The entry that is being applied, and whether its item of the kind Entry has been added.
    private long _index;
    private long _time;
    private bool _hasEntryItem;

    // The key of the last item, if that belongs to the running step. Its record is the last in _records.
    private int _lastDatabase;
    private int _lastNameLength = NoKey;
    private int _lastRecordLength;

    // All changes by the entries after this index are recorded, unless _hasGap says that there is a later one.
    private long _completeAfter;
    private bool _hasGap = true;
    private long _recordsUntil;
    private volatile bool _isWanted;

    public ChangeJournal() => SetLimit(4 << 20);

    /// <summary>The size up to which an old value is kept.</summary>
    public int MaxValueBytes { get; set; } = 2048;

    public bool IsRecording { get; private set; }

    public long Bytes => _items.Bytes + _records.Bytes + _cloneBytes;

    /// <summary>The number of the item that follows the last change of a key.</summary>
    public long KeysChangedAt { get; private set; }

    /// <summary>The number of the item that follows the last change of the cached scripts or the functions.</summary>
    public (long Scripts, long Functions) CodeChangedAt { get; private set; }

    /// <summary>Bounds <see cref="Bytes"/> from the next change on. Thread-safe.</summary>
    public void SetLimit(long bytes)
    {
        _items.Limit = bytes / ItemsDivisor;
        _cloneLimit = bytes / ClonesDivisor;
        _records.Limit = bytes - _items.Limit - _cloneLimit;
    }

    /// <summary>Notes that a proxy may turn to this node. Thread-safe.</summary>
    public void OnProxySeen() => _isWanted = true;

    /// <summary>Called before each request of an entry.</summary>
    public void BeginStep(long index, int ordinal, long time)
    {
        if (_hasGap)
            CloseGap(ordinal == 0 ? index - 1 : index);

        _hasEntryItem &= ordinal > 0;
        (_index, _time) = (index, time);
        _lastNameLength = NoKey;
        if (_isWanted)
        {
            _isWanted = false;
            KeepRecording();
        }
        else if (IsRecording && time > _recordsUntil)
        {
            IsRecording = false;
            Clear();
        }
    }

    /// <summary>Called when a request with a token begins to run. Not all entries name their user.</summary>
    public void OnToken(ulong hash, ReadOnlySpan<byte> user)
    {
        KeepRecording();
        Add(new JournalItem(ValueOfToken(hash, user), (uint)hash, JournalKind.Token, JournalMarks.None));
    }

    /// <summary>Called while recording, when a key has been added that has no value yet.</summary>
    public void OnCreated(int database, uint hash, ReadOnlySpan<byte> key) =>
        AddName(JournalKind.Absent, JournalMarks.None, database, hash, key, expiry: -1);

    /// <summary>Called while recording, before the key at an index may change.</summary>
    public void OnModifying(int database, KeyTable keys, int index, long expiry, JournalMarks marks)
    {
        ReadOnlySpan<byte> key = keys.KeyAt(index);
        if (IsLast(database, key) && _items.Last.Kind != JournalKind.Marks)
        {
            _items.Last.Marks |= marks;
            return;
        }

        ReadOnlySpan<byte> record = keys.RecordAt(index);
        if (!record.IsEmpty && record.Length - key.Length <= MaxValueBytes)
        {
            long address = AddRecord(database, expiry, record.Length, out Span<byte> copy);
            record.CopyTo(copy);
            AddKey(new JournalItem(address, HashOf(database, keys.HashAt(index)), JournalKind.Packed, marks), key);
            return;
        }

        // Commands change the consumer groups of a stream without signalling that.
        RedisValue value = keys.OutOfLineValueAt(index);
        marks |= value.Type == RedisType.Stream ? JournalMarks.ValueChanged : JournalMarks.None;

        // An earlier item of the running step has the value of an unpacked key.
        bool isCloned = !keys.IsUnpackedAt(index) && TryTakeCloneRation(value);
        AddName(isCloned ? JournalKind.Cloned : JournalKind.Large, marks, database, keys.HashAt(index), key, expiry);
        if (isCloned)
            AddClone(_items.End - 1, value.Clone());
    }

    /// <summary>Called after a key has changed, whether or not the journal is recording.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void OnChanged(int database, ReadOnlySpan<byte> key, JournalMarks marks)
    {
        if (IsRecording)
            Mark(database, key, marks);
        else
            _hasGap = true;
    }

    /// <summary>Called when a script enters the cache, or with an empty digest when the cache is flushed.</summary>
    public void OnScriptsChanged(ReadOnlySpan<byte> addedDigest)
    {
        long keysChangedAt = KeysChangedAt;
        if (IsRecording && !addedDigest.IsEmpty)
            OnCreated(ScriptDatabase, KeyTable.HashOf(addedDigest), addedDigest);

        KeysChangedAt = keysChangedAt;
        CodeChangedAt = CodeChangedAt with { Scripts = _items.End };
    }

    public void OnFunctionsChanged() => CodeChangedAt = CodeChangedAt with { Functions = _items.End };

    /// <summary>Forgets everything, because keys have changed wholesale or the memory is needed.</summary>
    public void Clear()
    {
        _items.Clear();
        _records.Clear();
        _clones.Clear();
        _oldestClones.Clear();
        _cloneBytes = 0;
        _hasEntryItem = false;
        _lastNameLength = NoKey;
        _hasGap = true;
    }

    /// <summary>The place at which a token's request has last begun to run; null if it is unknown.</summary>
    /// <remarks>Another user's token counts as unknown, since it could name any earlier state.</remarks>
    public JournalPoint? FindToken(ReadOnlySpan<byte> token, ReadOnlySpan<byte> user)
    {
        ulong hash = SipHash.Hash(token);
        long own = ValueOfToken(hash, user), ofAnyUser = ValueOfToken(hash, user: default);
        long found = JournalItems.NotFound;
        for (long at = _items.First; (at = _items.FindNext((uint)hash, at)) != JournalItems.NotFound; at++)
        {
            if (_items[at] is { Kind: JournalKind.Token } item && (item.Value == own || item.Value == ofAnyUser))
                found = at;
        }

        for (long at = found; at >= _items.First; at--)
        {
            if (_items[at] is { Kind: JournalKind.Entry } entry)
                return new JournalPoint(found, entry.Value - 1, Time: _time - (int)((uint)_time - entry.Hash));
        }

        return null;
    }

    /// <summary>The place after an entry with this index and time; null if later changes are missing.</summary>
    public JournalPoint? FindEndOfEntry(long index, long time, long appliedIndex)
    {
        if (_hasGap)
            CloseGap(Math.Max(appliedIndex, _index));

        bool isCovered = index >= Math.Max(_completeAfter, _items.DroppedThrough) && index <= appliedIndex;
        return isCovered ? new JournalPoint(_items.FirstAfter(index), index, time) : null;
    }

    /// <summary>
    /// The number of a key's first item from a number on, or NotFound. An item without a record matches by its hash.
    /// </summary>
    public long FindNext(int database, ReadOnlySpan<byte> key, long from, out JournalItem item)
    {
        uint hash = HashOf(database, KeyTable.HashOf(key));
        for (long at = from; (at = _items.FindNext(hash, at)) != JournalItems.NotFound; at++)
        {
            item = _items[at];
            if (item.Kind >= JournalKind.Absent && MayBelongTo(item, database, key))
                return at;
        }

        item = default;
        return JournalItems.NotFound;
    }

    /// <summary>Reads what an item has kept of its key. Returns false if that has been dropped.</summary>
    /// <remarks>The value is none for the kinds that have no value. It is valid until the next entry.</remarks>
    public bool TryRead(long number, out RedisValue value, out long expiry)
    {
        (value, expiry) = (default, -1);
        JournalItem item = _items[number];
        if (_records.Find(item.Value, out int offset) is not { } block)
            return false;

        expiry = MemoryMarshal.Read<long>(block.AsSpan(offset + ExpiryAt));
        RecordHeader header = HeaderOf(block.AsSpan(offset));
        if (item.Kind == JournalKind.Packed)
            value = KeyTable.ValueIn(block, header, offset + NameAt + header.NameLength);

        return item.Kind != JournalKind.Cloned || _clones.TryGetValue(number, out value);
    }

    private static long ValueOfToken(ulong hash, ReadOnlySpan<byte> user) =>
        (long)(user.IsEmpty ? hash : hash ^ KeyTable.HashOf(user));

    private static uint HashOf(int database, uint keyHash) => keyHash + (uint)database;

    private static RecordHeader HeaderOf(ReadOnlySpan<byte> record) =>
        new(MemoryMarshal.Read<uint>(record[HeaderAt..]));

    private void CloseGap(long lastIndex) => (_completeAfter, _hasGap) = (lastIndex, false);

    private void KeepRecording() => (IsRecording, _recordsUntil) = (true, _time + Linger);

    private void Mark(int database, ReadOnlySpan<byte> key, JournalMarks marks)
    {
        if (IsLast(database, key))
            _items.Last.Marks |= marks;
        else
            AddName(JournalKind.Marks, marks, database, KeyTable.HashOf(key), key, expiry: -1);
    }

    private bool MayBelongTo(in JournalItem item, int database, ReadOnlySpan<byte> key)
    {
        if (_records.Find(item.Value, out int offset) is not { } block)
            return true;

        ReadOnlySpan<byte> record = block.AsSpan(offset);
        return MemoryMarshal.Read<int>(record) == database
            && key.SequenceEqual(record.Slice(NameAt, HeaderOf(record).NameLength));
    }

    private bool IsLast(int database, ReadOnlySpan<byte> key) => key.Length == _lastNameLength
        && database == _lastDatabase && key.SequenceEqual(_records.Tail(_lastRecordLength).Slice(NameAt, key.Length));

    private void Add(in JournalItem item)
    {
        if (!_hasEntryItem)
            _items.Add(new JournalItem(_index, (uint)_time, JournalKind.Entry, JournalMarks.None), _index);

        _items.Add(item, _index);
        (_hasEntryItem, _lastNameLength) = (true, NoKey);
    }

    private void AddKey(in JournalItem item, ReadOnlySpan<byte> key)
    {
        Add(item);
        _lastNameLength = item.Value == NoRecord ? NoKey : key.Length;
        KeysChangedAt = _items.End;
    }

    private void AddName(
        JournalKind kind, JournalMarks marks, int database, uint hash, ReadOnlySpan<byte> key, long expiry)
    {
        long address = NoRecord;
        if (key.Length <= RecordHeader.MaxBytes)
        {
            address = AddRecord(database, expiry, RecordHeader.Size + key.Length, out Span<byte> record);
            MemoryMarshal.Write(record, new RecordHeader(RecordKind.None, tag: 0, key.Length, valueLength: 0).Bits);
            key.CopyTo(record[RecordHeader.Size..]);
        }

        AddKey(new JournalItem(address, HashOf(database, hash), kind, marks), key);
    }

    private long AddRecord(int database, long expiry, int length, out Span<byte> rest)
    {
        Span<byte> record = _records.Append(HeaderAt + length, out long address);
        MemoryMarshal.Write(record, database);
        MemoryMarshal.Write(record[ExpiryAt..], expiry);
        (_lastDatabase, _lastRecordLength) = (database, record.Length);
        rest = record[HeaderAt..];
        return address;
    }

    private bool TryTakeCloneRation(in RedisValue value)
    {
        if (value.IsNone || value.CountedBytes > MaxValueBytes)
            return false;

        if (_recentClones.Second != _time / 1000)
            _recentClones = (_time / 1000, 0);

        return _recentClones.Count++ < MaxClonesPerSecond;
    }

    private void AddClone(long item, RedisValue clone)
    {
        long bytes = clone.CountedBytes + clone.MemoryBytes; // neither size alone covers all types
        _clones.Add(item, clone);
        _oldestClones.Enqueue((item, bytes));
        _cloneBytes += bytes;
        while (_cloneBytes > _cloneLimit)
        {
            (long oldest, long freed) = _oldestClones.Dequeue();
            _clones.Remove(oldest);
            _cloneBytes -= freed;
        }
    }
}
