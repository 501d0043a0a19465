using System.Runtime.CompilerServices;

namespace Redis.Server.Data;

/// <summary>
/// All keys of one database: a pure state machine. Time comes in as <see cref="Databases.Now"/>. Reads change nothing
/// that replicas could see: a key that is due is absent to them but stays until an entry removes it. Every change
/// passes <see cref="FindForWrite(ReadOnlySpan{byte})"/>, <see cref="Set"/>, <see cref="Store"/>, <see cref="Remove"/>
/// or an expiry method, which save the old value to a snapshot in progress first.
/// </summary>
internal sealed class Keyspace
{
    private readonly Databases _databases;
    private KeyTable _keys = new();
    private ExpiryHeap _expiries;
    private ExpiryTable _fieldExpiries = new();
    private SnapshotSection? _snapshot;
    private WatchTable? _watched;
    private long _accounted;
    private bool _isChanging;

    public Keyspace(Databases databases, int number)
    {
        _databases = databases;
        Number = number;
        _expiries = new ExpiryHeap(_keys);
    }

    /// <summary>Which database it is.</summary>
    public int Number { get; }

    /// <summary>Its place among the databases that are used.</summary>
    public int Place { get; set; }

    /// <summary>Number of keys, due ones that are not yet removed included (DBSIZE).</summary>
    public int Count => _keys.Count;

    /// <summary>Number of keys with an expiry.</summary>
    public int ExpiringCount => _expiries.Count;

    /// <summary>Number of hashes whose fields expire.</summary>
    public int HashesWithExpiry => _fieldExpiries.Count;

    /// <summary>When the next key, or field of a hash, falls due; long.MaxValue when none will.</summary>
    public long EarliestExpiry => Math.Min(_expiries.EarliestTime, _fieldExpiries.Earliest);

    /// <summary>Mean remaining life of the expiring keys in milliseconds.</summary>
    public double AverageTtl(long now) => _expiries.AverageTtl(now);

    /// <summary>Estimated bytes of all keys, values and tables.</summary>
    public long UsedMemory => _keys.DataBytes + _keys.TableBytes + _expiries.TableBytes + _fieldExpiries.MemoryBytes +
        (Slots?.MemoryBytes ?? 0);

    /// <summary>The keys of each hash slot; null while nobody shares the slots.</summary>
    public SlotIndex? Slots { get; private set; }

    /// <summary>The part of <see cref="UsedMemory"/> that is neither keys nor values.</summary>
    public long TableBytes => UsedMemory - _keys.DataBytes;

    /// <summary>Number of the snapshot in progress or of the last one; keys remember the last that has them.</summary>
    public byte SnapshotEpoch { get; private set; }

    /// <summary>Keys removed because they were due, since start (INFO expired_keys).</summary>
    public long ExpiredKeys { get; private set; }

    /// <summary>Fields of hashes that were removed because they were due (INFO expired_subkeys).</summary>
    public long ExpiredFields { get; private set; }

    /// <summary>The part of those keys and fields that no command met (INFO expired_keys_active).</summary>
    public (long Keys, long Fields) ActivelyExpired { get; private set; }

    /// <summary>Keys that somebody watches on this node.</summary>
    public int WatchedKeys => _watched?.Count ?? 0;

    /// <summary>Lookups by reads that found their key (INFO keyspace_hits).</summary>
    public long Hits { get; private set; }

    /// <summary>Lookups by reads that did not (INFO keyspace_misses).</summary>
    public long Misses { get; private set; }

    /// <summary>
    /// Prepares lookups of several keys. Each follows a chain through memory (bucket, entry, record) that is rarely
    /// in the cache; for keys that are known ahead all the chains are waited for together.
    /// </summary>
    public void PrefetchKeys(ReadOnlySpan<uint> hashes) => _keys.PrefetchValues(hashes);

    /// <summary>The key's value for reading; none when it is absent or due.</summary>
    public RedisValue Find(ReadOnlySpan<byte> key)
    {
        ref KeyEntry entry = ref _keys.Find(key, out int index);
        if (Unsafe.IsNullRef(ref entry) || IsGone(in entry, index))
        {
            Answered(key, isFound: false);
            return default;
        }

        Hits++;
        if (!_databases.LeavesAccessTimes)
            entry.AccessSeconds = _databases.AccessSeconds;
        return _keys.ValueAt(index);
    }

    /// <summary>Counts a lookup of a command that finds the value in its own way.</summary>
    public void Answered(ReadOnlySpan<byte> key, bool isFound, bool tells = true)
    {
        Hits += isFound ? 1 : 0;
        Misses += isFound ? 0 : 1;
        if (tells && !isFound)
            _databases.Observer?.Event(Number, EventClass.KeyMiss, "keymiss"u8, key);
    }

    /// <summary>
    /// As <see cref="Find"/>, but not a use of the key: no hit or miss, no access time (OBJECT, TYPE, SCAN, DEBUG).
    /// </summary>
    public RedisValue Peek(ReadOnlySpan<byte> key)
    {
        ref KeyEntry entry = ref _keys.Find(key, out int index);
        return Unsafe.IsNullRef(ref entry) || IsGone(in entry, index) ? default : _keys.ValueAt(index);
    }

    /// <summary>The key's value for changing it in place; none when absent. A due key is removed.</summary>
    public RedisValue FindForWrite(ReadOnlySpan<byte> key) => FindForWrite(key, out _);

    /// <summary>
    /// As <see cref="FindForWrite(ReadOnlySpan{byte})"/>; <paramref name="entry"/> is for <see cref="Store"/> and good
    /// until a key is added or removed.
    /// </summary>
    public RedisValue FindForWrite(ReadOnlySpan<byte> key, out int entry)
    {
        entry = _keys.IndexOf(key);
        if (entry < 0)
            return default;
        ref KeyEntry found = ref _keys.EntryAt(entry);
        if (IsGone(in found, entry))
        {
            Expire(entry);
            entry = -1;
            return default;
        }

        Changes(entry);
        if (!_databases.LeavesAccessTimes)
            found.AccessSeconds = _databases.AccessSeconds;
        return _keys.ValueForChange(entry);
    }

    /// <summary>
    /// The buffer of a string that was found for writing, of which so many bytes are about to change.
    /// </summary>
    public Span<byte> BufferForChange(in RedisValue value, int start, int count)
    {
        _databases.FrozenStrings?.Save(value.Buffer, start, count);
        return value.Buffer;
    }

    /// <summary>
    /// Puts another value in the place of the one that <see cref="FindForWrite(ReadOnlySpan{byte}, out int)"/> found.
    /// The expiry stays.
    /// </summary>
    public void Store(int entry, RedisValue value) => _keys.SetValue(entry, value);

    /// <summary>
    /// Gives the key a value, whatever it had before; its expiry goes unless <paramref name="keepExpiry"/>.
    /// </summary>
    public void Set(ReadOnlySpan<byte> key, RedisValue value, bool keepExpiry = false)
    {
        int entry = Prepare(key, value.Type, keepExpiry, out bool isNew);
        Store(entry, value);
        if (value.Object == null)
            return;
        if (isNew)
        // like Redis, a value that replaces another one wakes nobody
        {
            _databases.Blocked.KeyAppeared(Number, key);
        }

        if (value.Object is HashValue { Expiry: not null } hash)
            WatchFields(key, hash);
    }

    /// <summary>Gives the key a string, written over the old one's memory where it fits.</summary>
    public void SetString(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, bool keepExpiry = false)
    {
        PackedForm form = PackedForm.OfString(value, stackalloc byte[PackedForm.MostIntegerBytes]);
        int entry = Prepare(key, RedisType.String, keepExpiry, out _, form.Bytes.Length);
        _keys.SetString(entry, form);
    }

    /// <summary>Removes the key; false when it is absent or was due (then it is removed as expired).</summary>
    /// <param name="key">The key.</param>
    /// <param name="isLazy">Whether a large value counts as freed in the background (UNLINK).</param>
    public bool Remove(ReadOnlySpan<byte> key, bool isLazy = false)
    {
        const int mostFreedAtOnce = 64; // by Redis
        int entry = _keys.IndexOf(key);
        if (entry < 0)
            return false;
        if (IsGone(in _keys.EntryAt(entry), entry))
        {
            Expire(entry);
            return false;
        }

        if (isLazy && _keys.ApartValueAt(entry).Object is { Pieces: > mostFreedAtOnce })
            _databases.CountLazilyFreed(1);
        RemoveEntry(entry);
        return true;
    }

    /// <summary>
    /// When the key expires: absolute milliseconds, or -1 when it does not. For a key that was found.
    /// </summary>
    public long ExpiryOf(ReadOnlySpan<byte> key)
    {
        ref KeyEntry entry = ref _keys.Find(key, out _);
        return Unsafe.IsNullRef(ref entry) || entry.ExpirySlot == 0 ? -1 : _expiries.TimeOf(entry.ExpirySlot);
    }

    /// <summary>Makes the key expire at <paramref name="at"/> (absolute milliseconds). The key must be there.</summary>
    public void SetExpiry(ReadOnlySpan<byte> key, long at)
    {
        int entry = _keys.IndexOf(key);
        Changes(entry);
        _expiries.Set(entry, at);
    }

    /// <summary>Takes the key's expiry away; false when it had none.</summary>
    public bool ClearExpiry(ReadOnlySpan<byte> key)
    {
        int entry = _keys.IndexOf(key);
        if (entry < 0)
            return false;
        Changes(entry);
        return _expiries.Remove(entry);
    }

    /// <summary>
    /// Removes keys due at <see cref="Databases.Now"/>, soonest first, at most <paramref name="budget"/> of them.
    /// Returns how many. The same on every replica, as it depends on the expiry times and the key names alone.
    /// </summary>
    public int ExpireDue(int budget)
    {
        int expired = 0;
        while (expired < budget && _expiries.EarliestTime < _databases.Now)
        {
            Expire(_expiries.EarliestEntry);
            expired++;
        }

        int keys = expired;
        while (expired < budget && _fieldExpiries.Earliest < _databases.Now)
            expired += ExpireFields(_fieldExpiries.EarliestName, budget - expired);
        ActivelyExpired = (ActivelyExpired.Keys + keys, ActivelyExpired.Fields + expired - keys);
        return expired;
    }

    /// <summary>
    /// After fields of a hash got or lost expiry times: <see cref="ExpireDue"/> will look at it in time.
    /// </summary>
    public void WatchFields(ReadOnlySpan<byte> key, HashValue hash)
    {
        if (hash.Expiry is { } fields)
            _fieldExpiries.Set(key, fields.Earliest);
        else if (_fieldExpiries.Count > 0)
            _fieldExpiries.Remove(key);
    }

    /// <summary>Removes all keys (FLUSHDB).</summary>
    public void Flush()
    {
        Empty();
        _databases.Observer?.Flushed();
    }

    /// <summary>As <see cref="Flush"/>, without telling observers.</summary>
    public void Empty()
    {
        _databases.Blocked.AllKeysGo(Number);
        Clear();
    }

    /// <summary>Whether <see cref="Slots"/> is kept from here on.</summary>
    public void IndexSlots(bool isWanted) => Slots = isWanted ? Slots ?? new SlotIndex(_keys) : null;

    /// <summary>Makes room for so many keys, before the first.</summary>
    public void Reserve(int keys) => _keys.Reserve(keys);

    /// <summary>
    /// Adds a key as a snapshot has it, in one go; name and value belong to the keyspace from now on. Expiry -1: none.
    /// False when the key is there already.
    /// </summary>
    public bool TryLoad(byte[] key, in RedisValue value, long expiry)
    {
        int entry = _keys.TryAdd(key, value);
        if (entry < 0)
            return false;
        Changes();
        ref KeyEntry added = ref _keys.EntryAt(entry);
        added.AccessSeconds = _databases.AccessSeconds;
        added.SnapshotEpoch = SnapshotEpoch;
        if (value.Object is HashValue { Expiry: not null } hash)
            WatchFields(key, hash);
        if (expiry >= 0)
            _expiries.Set(entry, expiry);
        return true;
    }

    /// <summary>
    /// Takes the keys of another keyspace, which is not used any more, in place of its own: a snapshot was loaded into
    /// it.
    /// </summary>
    public void TakeOver(Keyspace loaded)
    {
        _watched?.KeysChange(loaded);
        Clear();
        _keys = loaded._keys;
        _expiries = loaded._expiries;
        _fieldExpiries = loaded._fieldExpiries;
        RenewIndex();
    }

    /// <summary>
    /// Exchanges all keys with another database (SWAPDB). Who waits for keys, or watches them, stays with the database.
    /// A snapshot in progress stays with the keys.
    /// </summary>
    public void Swap(Keyspace other)
    {
        _databases.Blocked.KeysChange(Number, this, other);
        _databases.Blocked.KeysChange(other.Number, other, this);
        _watched?.KeysChange(other);
        other._watched?.KeysChange(this);
        Changes();
        other.Changes();
        (_keys, other._keys) = (other._keys, _keys);
        (_expiries, other._expiries) = (other._expiries, _expiries);
        (_fieldExpiries, other._fieldExpiries) = (other._fieldExpiries, _fieldExpiries);
        (_snapshot, other._snapshot) = (other._snapshot, _snapshot);
        (SnapshotEpoch, other.SnapshotEpoch) = (other.SnapshotEpoch, SnapshotEpoch);
    }

    /// <summary>
    /// Reports that the key's value has changed, appeared or gone, which makes watches dirty (Redis's
    /// signalModifiedKey).
    /// </summary>
    public void Modified(ReadOnlySpan<byte> key)
    {
        _databases.ChangedKeys++;
        _watched?.Modified(key);
        _databases.Observer?.Modified(key);
    }

    /// <summary>A field of the hash at <paramref name="key"/> is about to go because it is due.</summary>
    public void FieldExpires(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        ExpiredFields++;
        _databases.Observer?.FieldExpires(Number, key, field);
    }

    /// <summary>
    /// Names a field for the notification about its hash that follows. Returns <paramref name="isChanged"/>.
    /// </summary>
    public bool NoteField(ReadOnlySpan<byte> field, bool isChanged = true)
    {
        if (isChanged)
            _databases.Observer?.FieldChanged(field);
        return isChanged;
    }

    /// <summary>Notifies that a key's whole value was replaced, unless <paramref name="before"/> is none.</summary>
    public void NotifyReplaced(ReadOnlySpan<byte> key, RedisType before, RedisType after)
    {
        if (before == RedisType.None)
            return;
        Notify(EventClass.Overwritten, "overwritten"u8, key);
        if (before != after)
            Notify(EventClass.TypeChanged, "type_changed"u8, key);
    }

    /// <summary>A keyspace notification, such as (String, "set", key).</summary>
    public void Notify(EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key) =>
        _databases.Observer?.Event(Number, kind, name, key);

    /// <summary><see cref="Modified"/> and <see cref="Notify"/> in one.</summary>
    public void Modified(ReadOnlySpan<byte> key, EventClass kind, ReadOnlySpan<byte> name)
    {
        _databases.ChangedKeys++;
        _watched?.Modified(key);
        if (_databases.Observer is not { } observer)
            return;
        observer.Modified(key);
        observer.Event(Number, kind, name, key);
    }

    /// <summary>From now on changes of the key make <paramref name="watches"/> dirty.</summary>
    public void Watch(ReadOnlySpan<byte> key, WatchSet watches)
    {
        RedisValue value = Peek(key);
        long expiry = value.IsNone ? -1 : ExpiryOf(key);
        long earliest = Math.Min(expiry < 0 ? long.MaxValue : expiry, value.Object?.EarliestExpiry ?? long.MaxValue);
        Watch(key, watches, !value.IsNone, earliest);
    }

    /// <summary>The same for a key whose state at the time of WATCH is given.</summary>
    public void Watch(ReadOnlySpan<byte> key, WatchSet watches, bool exists, long expiry)
    {
        if (watches.Add(Number, key, exists, expiry))
            (_watched ??= new WatchTable(Number)).Add(key, watches);
    }

    /// <summary>See <see cref="Databases.InvalidateWatches"/>.</summary>
    public void InvalidateWatches() => _watched?.Invalidate();

    /// <summary>The client watches these keys of the database no more. See <see cref="Databases.Unwatch"/>.</summary>
    public void Unwatch(WatchedKeys keys, WatchSet watches)
    {
        _watched?.Remove(keys, watches);
        if (_watched is { IsEmpty: true })
            _watched = null; // then writes cost one branch
    }

    /// <summary>
    /// The name of key number <paramref name="index"/>, 0 to Count - 1 (RANDOMKEY, KEYS, snapshots). Numbers change
    /// when a key is removed.
    /// </summary>
    public ReadOnlySpan<byte> KeyAt(int index) => _keys.KeyAt(index);

    /// <summary>The value of key number <paramref name="index"/>.</summary>
    public RedisValue ValueAt(int index) => _keys.ValueAt(index);

    /// <summary>When key number <paramref name="index"/> expires, or -1.</summary>
    public long ExpiryAt(int index)
    {
        int slot = _keys.EntryAt(index).ExpirySlot;
        return slot == 0 ? -1 : _expiries.TimeOf(slot);
    }

    /// <summary>Whether key number <paramref name="index"/> is due and so absent to readers.</summary>
    public bool IsDueAt(int index) => IsGone(in _keys.EntryAt(index), index);

    /// <summary>Seconds from the last use of the key until now; for a key that was found.</summary>
    public int IdleSeconds(ReadOnlySpan<byte> key, long now)
    {
        const int mostAhead = 24 * 60 * 60; // the clock by which it was used may have been another node's
        ref KeyEntry entry = ref _keys.Find(key, out _);
        int idle = Unsafe.IsNullRef(ref entry) ? 0 : (Databases.SecondsOf(now) - entry.AccessSeconds) & 0xFFFFFF;
        return idle > 0xFFFFFF - mostAhead ? 0 : idle;
    }

    /// <summary>
    /// Makes the key look as if it had not been used for so long (RESTORE IDLETIME). The key must be there.
    /// </summary>
    public void SetIdle(ReadOnlySpan<byte> key, long seconds) =>
        _keys.Find(key, out _).AccessSeconds = (int)((_databases.AccessSeconds - seconds) & 0xFFFFFF);

    /// <summary>
    /// Estimated bytes of a key with its value and its place in the tables (MEMORY USAGE); for a key that was found.
    /// </summary>
    public long MemoryOf(ReadOnlySpan<byte> key) => _keys.IndexOf(key) is >= 0 and int index ? _keys.BytesOf(index) : 0;

    /// <summary>CONFIG RESETSTAT.</summary>
    public void ResetStatistics() =>
        (Hits, Misses, ExpiredKeys, ExpiredFields, ActivelyExpired) = (0, 0, 0, 0, default);

    /// <summary>One step of SCAN: see <see cref="HashTable{TItem}.Scan"/>.</summary>
    public ulong Scan(ulong cursor, List<int> found) => _keys.Scan(cursor, found);

    /// <summary>The same as release 0.1.0 does it.</summary>
    public ulong ScanBuckets(ulong cursor, List<int> found) => _keys.ScanBuckets(cursor, found);

    /// <summary>
    /// Whether removed keys left memory that <see cref="GiveBackMemory"/> would give back. Any thread.
    /// </summary>
    public bool HasHoles => _keys.HasHoles;

    /// <summary>Does that for about so many bytes.</summary>
    public void GiveBackMemory(int bytes) => _keys.MoveTogether(bytes);

    /// <summary>The first half of the end of an entry (<see cref="KeyTable.PutBack"/>).</summary>
    public void PutBack() => _keys.PutBack();

    /// <summary>The second half: values that its commands found or removed are not to be used any more.</summary>
    public void EndEntry()
    {
        _keys.EndEntry();
        _isChanging = false;
    }

    /// <summary>By how many bytes <see cref="UsedMemory"/> has changed since this was asked last.</summary>
    public long TakeMemoryChange()
    {
        long change = UsedMemory - _accounted;
        _accounted += change;
        return change;
    }

    /// <summary>
    /// From now on <paramref name="section"/> gets every key that is about to change and still is as it was now. Saved
    /// keys are marked with <see cref="SnapshotEpoch"/>.
    /// </summary>
    public void BeginSnapshot(SnapshotSection section)
    {
        if (++SnapshotEpoch == 0)
        {
            // Keys that an aborted snapshot left unmarked must not look like saved ones when the numbers come round.
            for (int i = 0; i < _keys.Count; i++)
                _keys.EntryAt(i).SnapshotEpoch = 0;
            SnapshotEpoch = 1;
        }

        _snapshot = section;
        section.Begin(_keys, _expiries, SnapshotEpoch);
    }

    /// <summary>No snapshot is in progress any more.</summary>
    public void EndSnapshot() => _snapshot = null;

    /// <summary>
    /// Gives keys other numbers: number i becomes <paramref name="numbers"/>[i] (a snapshot's order is put right).
    /// </summary>
    public void Renumber(int[] numbers)
    {
        _keys.Renumber(numbers);
        for (int i = 0; i < _keys.Count; i++)
        {
            int slot = _keys.EntryAt(i).ExpirySlot;
            if (slot != 0)
                _expiries.Renumber(slot, i);
        }

        RenewIndex();
    }

    private void Clear()
    {
        Changes();
        _watched?.Flushed();
        // A snapshot in progress goes on with the old tables, which nobody changes any more.
        _snapshot = null;
        _keys = new KeyTable();
        _expiries = new ExpiryHeap(_keys);
        _fieldExpiries = new ExpiryTable();
        RenewIndex();
    }

    private void RenewIndex() => Slots = Slots == null ? null : new SlotIndex(_keys);

    /// <summary>
    /// The entry of a key that is going to hold something else, in a record of <paramref name="length"/> bytes if that
    /// is known.
    /// </summary>
    private int Prepare(ReadOnlySpan<byte> key, RedisType type, bool keepExpiry, out bool isNew, int length = 0)
    {
        int entry = _keys.GetOrAdd(key, out bool existed, length);
        if (existed && IsGone(in _keys.EntryAt(entry), entry))
        {
            Expire(entry);
            entry = _keys.GetOrAdd(key, out existed, length);
        }

        isNew = !existed;
        ref KeyEntry found = ref _keys.EntryAt(entry);
        found.AccessSeconds = _databases.AccessSeconds;
        if (!existed)
        {
            Changes();
            found.SnapshotEpoch = SnapshotEpoch;
            Slots?.Added(entry, key);
            _databases.Observer?.Event(Number, EventClass.New, "new"u8, key);
            return entry;
        }

        Changes(entry);
        _databases.Blocked.KeyGoes(Number, key, _keys.ApartValueAt(entry));
        if (_databases.Observer is not null)
            NotifyReplaced(key, _keys.ValueAt(entry).Type, type);
        if (found.ExpirySlot != 0 && !keepExpiry)
            _expiries.Remove(entry);
        return entry;
    }

    private bool IsDue(int expirySlot) => expirySlot != 0 && IsPast(_expiries.TimeOf(expirySlot));

    /// <summary>Whether readers do not see the key: it is due, or it is a hash whose fields all are.</summary>
    private bool IsGone(in KeyEntry entry, int index) =>
        IsDue(entry.ExpirySlot)
            || (_fieldExpiries.Count > 0 && _keys.ApartValueAt(index).Object is { } value && AreAllPartsDue(value));

    private bool AreAllPartsDue(RedisObject value)
    {
        _databases.MetDueKey |= value.EarliestExpiry < _databases.LeaderClock && value.EarliestExpiry >= _databases.Now;
        return value.IsGoneAt(_databases.Horizon);
    }

    private bool IsPast(long expiry)
    {
        if (expiry < _databases.Horizon)
            return true;
        _databases.MetDueKey |= expiry < _databases.LeaderClock;
        return false;
    }

    /// <summary>
    /// Removes due fields of the hash at <paramref name="key"/>, at most <paramref name="budget"/>; answers how many.
    /// </summary>
    private int ExpireFields(byte[] key, int budget)
    {
        int entry = _keys.IndexOf(key);
        if (entry < 0 || _keys.ApartValueAt(entry).Object is not HashValue { Expiry: not null })
        {
            _fieldExpiries.Remove(key);
            return 0;
        }

        Changes(entry);
        HashValue hash = (HashValue)_keys.ValueForChange(entry).Object!;
        int removed = hash.RemoveDue(_databases.Now, budget, this, key);
        WatchFields(key, hash);
        if (removed > 0)
            Modified(key, EventClass.Hash, "hexpired"u8);
        if (hash.Count == 0)
        {
            RemoveEntry(entry);
            Modified(key, EventClass.Generic, "del"u8);
        }

        return removed;
    }

    private void Expire(int entry)
    {
        ReadOnlySpan<byte> key = _keys.KeyAt(entry);
        RemoveEntry(entry);
        ExpiredKeys++;
        _watched?.Expired(key);
        _databases.Observer?.Modified(key);
        _databases.Observer?.Event(Number, EventClass.Expired, "expired"u8, key);
    }

    private void RemoveEntry(int entry)
    {
        if (_fieldExpiries.Count > 0)
            _fieldExpiries.Remove(_keys.KeyAt(entry));
        int last = _keys.Count - 1;
        Changes(entry);
        // The last key takes the removed one's number, which the snapshot may have passed.
        Changes(last);
        if (_keys.EntryAt(entry).ExpirySlot != 0)
            _expiries.Remove(entry);
        _databases.Blocked.KeyGoes(Number, _keys.KeyAt(entry), _keys.ApartValueAt(entry));
        Slots?.Removing(entry);
        _keys.RemoveAt(entry);
        if (entry != last && _keys.EntryAt(entry).ExpirySlot is > 0 and int slot)
            _expiries.Renumber(slot, entry);
    }

    /// <summary>
    /// The key is about to change: a snapshot in progress gets it as it is, and the entry's end is about this database.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Changes(int entry)
    {
        Changes();
        if (_snapshot != null && _keys.EntryAt(entry).SnapshotEpoch != SnapshotEpoch)
            _snapshot.Save(entry);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Changes()
    {
        if (_isChanging)
            return;
        _isChanging = true;
        _databases.Changes(this);
    }
}
