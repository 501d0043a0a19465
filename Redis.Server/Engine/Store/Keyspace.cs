using System.Runtime.CompilerServices;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The keys, values and expiry times of one database. They are replicated state, which reads never change. To a read,
/// an expired key appears absent, but it stays until a log entry removes it.
/// </summary>
/// <remarks>
/// A write calls FindForWrite, Set or Remove, which let a snapshot or digest in progress see the old value first
/// (BeforeModify). The command must then call SignalModified itself, for WATCH and client tracking.
/// <para>
/// A key's index is its position in the KeyTable. Its ExpirySlot is its position in the heap of expiries, or 0 if it
/// has no expiry.
/// </para>
/// </remarks>
internal sealed class Keyspace : IFieldExpiryObserver
{
    // The counted size of an empty database. Only database 0 is charged for it, because nodes differ in which of the
    // other empty databases they have created.
    private const int EmptyBytes = 512;
    private const int ExpiryBytes = 16;
    private const int NoExpirySlot = 0;

    private readonly Databases _databases;
    private KeyTable _keys = new();
    private ExpiryHeap _expiries;
    private HashExpiryHeap _expiringHashes;
    private SnapshotSection? _snapshot;
    private DigestSection? _digest;
    private WatchTable? _watched;
    private long _reportedMemory;
    private bool _isRegisteredForEndEntry;

    public Keyspace(Databases databases, int number)
    {
        _databases = databases;
        Number = number;
        _expiries = new ExpiryHeap(_keys);
        _expiringHashes = new HashExpiryHeap(_keys);
    }

    /// <summary>The database number, as used by SELECT.</summary>
    public int Number { get; }

    /// <summary>The index of this database in the list of databases in use (<see cref="Databases.Used"/>).</summary>
    public int Position { get; set; }

    /// <summary>The number of keys, including expired ones that are not yet removed (DBSIZE).</summary>
    public int Count => _keys.Count;

    public int ExpiringCount => _expiries.Count;

    public int HashesWithExpiry => _expiringHashes.Count;

    /// <summary>The earliest expiry of a key or hash field; long.MaxValue if there is none.</summary>
    public long EarliestExpiry => Math.Min(_expiries.EarliestTime, _expiringHashes.EarliestTime);

    /// <summary>Mean remaining life of the expiring keys in milliseconds.</summary>
    public double AverageTtl(long now) => _expiries.AverageTtl(now);

    /// <summary>The <see cref="CountedSize"/> of all keys, values and tables.</summary>
    public long UsedMemory => _databases.CountedBytesOf(new(_keys.DataBytes, _keys.DiscountBytes)) + TableBytes;

    /// <summary>
    /// An upper bound for the names of expiring fields, which a snapshot has twice, but UsedMemory counts only once.
    /// </summary>
    public long RepeatedNameBytes => _databases.DiscountsSmallHashes ? Math.Min(_keys.DiscountBytes, UsedMemory) : 0;

    /// <summary>An estimate of the memory that RepackModified and EndEntry would free.</summary>
    public long GarbageBytes => _keys.GarbageBytes;

    /// <summary>The index of keys by hash slot; null unless <see cref="IndexSlots"/> has enabled it.</summary>
    public SlotIndex? Slots { get; private set; }

    /// <summary>The part of <see cref="UsedMemory"/> that is neither keys nor values.</summary>
    public long TableBytes =>
        (Number == 0 ? EmptyBytes : 0) + ((long)Count * KeyTable.BytesPerEntry) + ((long)ExpiringCount * ExpiryBytes);

    /// <summary>
    /// The sequence number (modulo 256) of the current or last snapshot. A key that is marked with this number has
    /// already been saved, or was created after the snapshot began.
    /// </summary>
    public byte SnapshotEpoch { get; private set; }

    /// <summary>Keys removed by expiry since startup (INFO expired_keys).</summary>
    public long ExpiredKeys { get; private set; }

    /// <summary>Hash fields removed by expiry (INFO expired_subkeys).</summary>
    public long ExpiredFields { get; private set; }

    /// <summary>The keys and fields removed by active expiry, not on access (INFO expired_keys_active).</summary>
    public (long Keys, long Fields) ActivelyExpired { get; private set; }

    /// <summary>The number of keys that clients on this node watch.</summary>
    public int WatchedKeys => _watched?.Count ?? 0;

    /// <summary>Lookups by reads that found their key (INFO keyspace_hits).</summary>
    public long Hits { get; private set; }

    /// <summary>Lookups by reads that did not find their key (INFO keyspace_misses).</summary>
    public long Misses { get; private set; }

    /// <summary>
    /// Prefetches several keys. A lookup follows bucket, entry and record, each usually a cache miss; doing this for
    /// several keys at once overlaps the misses.
    /// </summary>
    public void PrefetchKeys(ReadOnlySpan<uint> hashes) => _keys.PrefetchValues(hashes);

    /// <summary>Like <see cref="PrefetchKeys"/>, for keys that are about to be removed.</summary>
    public void PrefetchRemovals(ReadOnlySpan<uint> hashes)
    {
        _keys.PrefetchLast(hashes.Length);
        _keys.PrefetchValues(hashes);
    }

    /// <summary>Prefetches the usage and expiry slot of the key at an index.</summary>
    public void PrefetchEntryAt(int index) => _keys.PrefetchEntry(index);

    /// <summary>Prefetches the name and value of the key at an index.</summary>
    public void PrefetchValueAt(int index) => _keys.PrefetchValue(index);

    /// <summary>
    /// Returns the key's value for reading; none if the key is absent or expired. Also counts a hit or a miss, and
    /// updates the key's usage for eviction.
    /// </summary>
    public RedisValue Find(ReadOnlySpan<byte> key)
    {
        if (PastHolderOf(key) is { } past)
            return past.Find(key);

        ref KeyEntry entry = ref _keys.Find(key, out int index);
        if (Unsafe.IsNullRef(ref entry) || CheckExpired(in entry, index))
        {
            RecordLookup(key, isFound: false);
            return default;
        }

        Hits++;
        if (!_databases.IsNoTouch)
            Touch(ref entry, index, isWrite: false);
        return _keys.ValueAt(index);
    }

    /// <summary>
    /// Counts a hit or miss for a command that does its own lookup, and optionally publishes a keymiss event.
    /// </summary>
    public void RecordLookup(ReadOnlySpan<byte> key, bool isFound, bool notifiesMiss = true)
    {
        Hits += isFound ? 1 : 0;
        Misses += isFound ? 0 : 1;
        if (notifiesMiss && !isFound)
            _databases.Observer?.OnEvent(Number, EventClass.KeyMiss, "keymiss"u8, key);
    }

    /// <summary>
    /// Like <see cref="Find"/>, but without counting a hit or miss or updating the key's usage (OBJECT, TYPE, SCAN,
    /// DEBUG). It can still cause the current read to be repeated: see CheckExpired.
    /// </summary>
    public RedisValue Peek(ReadOnlySpan<byte> key)
    {
        if (PastHolderOf(key) is { } past)
            return past.Peek(key);

        ref KeyEntry entry = ref _keys.Find(key, out int index);
        return Unsafe.IsNullRef(ref entry) || CheckExpired(in entry, index) ? default : _keys.ValueAt(index);
    }

    /// <summary>Whether the key has expired, but has not been removed yet.</summary>
    public bool HoldsExpired(ReadOnlySpan<byte> key) =>
        _keys.IndexOf(key) is >= 0 and int index && CheckExpired(in _keys.EntryAt(index), index);

    /// <summary>Returns the key's value for modifying in place; none if absent. Removes an expired key.</summary>
    public RedisValue FindForWrite(ReadOnlySpan<byte> key) => FindForWrite(key, out _);

    /// <summary>
    /// Like <see cref="FindForWrite(ReadOnlySpan{byte})"/>, and also returns the key's index for <see cref="Store"/>.
    /// The index is valid until a key is added or removed.
    /// </summary>
    public RedisValue FindForWrite(ReadOnlySpan<byte> key, out int index)
    {
        index = _keys.IndexOf(key);
        if (index < 0)
            return default;
        ref KeyEntry found = ref _keys.EntryAt(index);
        if (CheckExpired(in found, index))
        {
            Expire(index);
            index = -1;
            return default;
        }

        BeforeModify(index);
        if (!_databases.IsNoTouch)
            Touch(ref found, index, isWrite: true);
        return _keys.ValueForWrite(index);
    }

    /// <summary>
    /// Returns the buffer of a string that was found for writing, after saving the range to be modified for any
    /// snapshot in progress.
    /// </summary>
    public Span<byte> BufferForWrite(in RedisValue value, int start, int count)
    {
        _databases.FrozenStrings?.Save(value.Buffer, start, count);
        _databases.FrozenDigestStrings?.Save(value.Buffer, start, count);
        return value.Buffer;
    }

    /// <summary>
    /// Replaces the value that <see cref="FindForWrite(ReadOnlySpan{byte}, out int)"/> found, keeping the key's expiry.
    /// </summary>
    public void Store(int index, RedisValue value) => _keys.SetValue(index, value);

    /// <summary>
    /// Sets a key, replacing any value. Its expiry is removed unless <paramref name="keepExpiry"/> is true.
    /// </summary>
    public void Set(ReadOnlySpan<byte> key, RedisValue value, bool keepExpiry = false)
    {
        int index = PrepareOverwrite(key, value.Type, keepExpiry, out bool isNew);
        Store(index, value);
        if (value.Object == null) // a string
            return;
        if (isNew) // as in Redis, only a new key wakes blocked clients
            _databases.Blocked.SignalKeyAsReady(Number, key);

        if (value.Object is HashValue { Expiry: not null } hash)
            ScheduleFieldExpiry(index, hash);
    }

    /// <summary>Sets a key to a string, reusing the previous value's memory if it fits.</summary>
    public void SetString(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, bool keepExpiry = false)
    {
        PackedValue packed = PackedValue.FromString(value, stackalloc byte[PackedValue.MaxIntegerBytes]);
        int index = PrepareOverwrite(key, RedisType.String, keepExpiry, out _, packed.Bytes.Length);
        _keys.SetString(index, packed);
    }

    /// <summary>Sets a key to a string that expires at a time in Unix milliseconds, with one lookup.</summary>
    public void SetExpiringString(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, long at)
    {
        PackedValue packed = PackedValue.FromString(value, stackalloc byte[PackedValue.MaxIntegerBytes]);
        int index = PrepareOverwrite(key, RedisType.String, keepExpiry: true, out _, packed.Bytes.Length);
        _keys.SetString(index, packed);
        _expiries.Set(index, at);
    }

    /// <summary>
    /// Removes a key. Returns false if it is absent or expired; an expired key is still removed, but statistics and
    /// notifications report it as expired, not deleted. With <paramref name="isLazy"/>, a large value counts as freed
    /// in the background.
    /// </summary>
    public bool Remove(ReadOnlySpan<byte> key, bool isLazy = false)
    {
        const int lazyFreeThreshold = 64; // Redis's LAZYFREE_THRESHOLD
        int index = _keys.IndexOf(key);
        if (index < 0)
            return false;
        if (CheckExpired(in _keys.EntryAt(index), index))
        {
            Expire(index);
            return false;
        }

        if (isLazy && _keys.OutOfLineValueAt(index).Object is { FreeEffort: > lazyFreeThreshold })
            _databases.CountLazilyFreed(1);
        RemoveAt(index);
        return true;
    }

    /// <summary>
    /// Returns the expiry of a key that the caller has found, in Unix milliseconds, or -1 if it has none.
    /// </summary>
    public long ExpiryOf(ReadOnlySpan<byte> key)
    {
        if (PastHolderOf(key) is { } past)
            return past.ExpiryOf(key);

        ref KeyEntry entry = ref _keys.Find(key, out _);
        bool hasExpiry = !Unsafe.IsNullRef(ref entry) && entry.ExpirySlot != NoExpirySlot;
        return hasExpiry ? _expiries.TimeOf(entry.ExpirySlot) : -1;
    }

    /// <summary>Sets the expiry of an existing key, in Unix milliseconds.</summary>
    public void SetExpiry(ReadOnlySpan<byte> key, long at)
    {
        int index = _keys.IndexOf(key);
        BeforeModify(index);
        _expiries.Set(index, at);
    }

    /// <summary>Removes the key's expiry; false if it had none.</summary>
    public bool ClearExpiry(ReadOnlySpan<byte> key)
    {
        int index = _keys.IndexOf(key);
        if (index < 0)
            return false;
        BeforeModify(index);
        return _expiries.Remove(index);
    }

    /// <summary>
    /// Removes at most <paramref name="budget"/> keys and hash fields that have expired at <see cref="Databases.Now"/>,
    /// earliest first, and returns their number. The choice depends only on expiry times and names, so it is the same
    /// on every replica.
    /// </summary>
    public int RemoveExpired(int budget)
    {
        int keys = 0;
        while (keys < budget && _expiries.EarliestTime < _databases.Now)
        {
            Expire(_expiries.EarliestKeyIndex);
            keys++;
        }

        int fields = 0;
        while (keys + fields < budget && _expiringHashes.EarliestTime < _databases.Now)
            fields += ExpireFields(_expiringHashes.EarliestKeyIndex, budget - keys - fields);
        ActivelyExpired = (ActivelyExpired.Keys + keys, ActivelyExpired.Fields + fields);
        return keys + fields;
    }

    /// <summary>
    /// Reschedules a hash for <see cref="RemoveExpired"/> after the expiry times of its fields changed.
    /// </summary>
    public void ScheduleFieldExpiry(ReadOnlySpan<byte> key, HashValue hash)
    {
        if (hash.Expiry is null && _expiringHashes.Count == 0)
            return;
        if (_keys.IndexOf(key) is >= 0 and int index)
            ScheduleFieldExpiry(index, hash);
    }

    /// <summary>Packs the expiries of the small hashes that were last modified while values did not shrink.</summary>
    public void PackFieldExpiries()
    {
        if (HashesWithExpiry == 0)
            return;
        for (int index = 0; index < Count; index++)
        {
            if (OutOfLineObjectAt(index) is HashValue { HasExpiriesToPack: true })
                ValueForWriteAt(index).Object!.TrimExcess();
        }
    }

    /// <summary>Removes all keys (FLUSHDB).</summary>
    public void Flush()
    {
        FlushSilently();
        _databases.Observer?.OnFlushed();
    }

    /// <summary>Like <see cref="Flush"/>, but without notifying observers.</summary>
    public void FlushSilently()
    {
        _databases.Blocked.OnFlushing(Number);
        Clear();
    }

    public void IndexSlots(bool isEnabled)
    {
        if (isEnabled)
            Slots ??= new SlotIndex(_keys);
        else
            Slots = null;
    }

    public void Reserve(int keys) => _keys.Reserve(keys);

    /// <summary>
    /// Adds a key loaded from a snapshot and takes ownership of its name and value. An expiry or a usage of -1 means
    /// none. Returns false if the key already exists.
    /// </summary>
    public bool TryLoad(byte[] key, in RedisValue value, long expiry, int usage = -1)
    {
        if (_databases.ShrinksValues)
            value.Object?.TrimExcess();
        int index = _keys.TryAdd(key, value);
        if (index < 0)
            return false;
        RegisterForEndEntry();
        ref KeyEntry added = ref _keys.EntryAt(index);
        added.Usage = usage < 0 ? _databases.AccessSeconds : usage;
        added.SnapshotEpoch = SnapshotEpoch;
        if (value.Object is HashValue { Expiry: not null } hash)
            ScheduleFieldExpiry(index, hash);
        if (expiry >= 0)
            _expiries.Set(index, expiry);
        return true;
    }

    /// <summary>
    /// Replaces all keys with those of <paramref name="loaded"/>, into which a snapshot was loaded. That instance must
    /// not be used afterwards.
    /// </summary>
    public void ReplaceWith(Keyspace loaded)
    {
        _watched?.OnSwapping(loaded);
        Clear();
        _keys = loaded._keys;
        _expiries = loaded._expiries;
        _expiringHashes = loaded._expiringHashes;
        RebuildSlotIndex();
    }

    /// <summary>
    /// Exchanges all keys with another database (SWAPDB). Blocked clients and watches keep their database number. The
    /// state of a snapshot or digest in progress is swapped together with the keys.
    /// </summary>
    public void Swap(Keyspace other)
    {
        _databases.Blocked.OnSwapping(Number, this, other);
        _databases.Blocked.OnSwapping(other.Number, other, this);
        _databases.RecentChanges.OnDatabaseReplaced();
        _databases.Journal.Clear();
        _watched?.OnSwapping(other);
        other._watched?.OnSwapping(this);
        RegisterForEndEntry();
        other.RegisterForEndEntry();
        (_keys, other._keys) = (other._keys, _keys);
        (_expiries, other._expiries) = (other._expiries, _expiries);
        (_expiringHashes, other._expiringHashes) = (other._expiringHashes, _expiringHashes);
        (_snapshot, other._snapshot) = (other._snapshot, _snapshot);
        (_digest, other._digest) = (other._digest, _digest);
        (SnapshotEpoch, other.SnapshotEpoch) = (other.SnapshotEpoch, SnapshotEpoch);
        RebuildSlotIndex();
        other.RebuildSlotIndex();
    }

    /// <summary>
    /// Reports that a key was modified, created or deleted, which marks its watches dirty (Redis's signalModifiedKey).
    /// </summary>
    public void SignalModified(ReadOnlySpan<byte> key)
    {
        RecordChange(key);
        _databases.Observer?.OnModified(key);
    }

    /// <summary>Like <see cref="SignalModified(ReadOnlySpan{byte})"/>, if only the key's expiry has changed.</summary>
    public void SignalExpiryModified(ReadOnlySpan<byte> key)
    {
        RecordChange(key, JournalMarks.BreaksWatch);
        _databases.Observer?.OnModified(key);
    }

    /// <summary>Reports that expired fields were removed from a hash, which marks its watches dirty.</summary>
    public void SignalFieldsExpired(ReadOnlySpan<byte> key)
    {
        RecordChange(key);
        _databases.Observer?.OnExpired(key);
        Notify(EventClass.Hash, "hexpired"u8, key);
    }

    /// <summary>Reports that an expired field of the hash at <paramref name="key"/> is about to be removed.</summary>
    public void OnFieldExpiring(ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        ExpiredFields++;
        _databases.Observer?.OnFieldExpiring(Number, key, field);
    }

    /// <summary>Lists the field in the next keyspace notification about a hash.</summary>
    public void AddChangedField(ReadOnlySpan<byte> field) => _databases.Observer?.OnFieldChanged(field);

    /// <summary>
    /// Notifies that a key's whole value was replaced. Does nothing if the key did not exist (<paramref name="before"/>
    /// is None).
    /// </summary>
    public void NotifyReplaced(ReadOnlySpan<byte> key, RedisType before, RedisType after)
    {
        if (before == RedisType.None)
            return;
        Notify(EventClass.Overwritten, "overwritten"u8, key);
        if (before != after)
            Notify(EventClass.TypeChanged, "type_changed"u8, key);
    }

    /// <summary>Publishes a keyspace notification, such as (String, "set", key).</summary>
    public void Notify(EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key) =>
        _databases.Observer?.OnEvent(Number, kind, name, key);

    /// <summary><see cref="SignalModified"/> and <see cref="Notify"/> in one.</summary>
    public void SignalModified(ReadOnlySpan<byte> key, EventClass kind, ReadOnlySpan<byte> name)
    {
        RecordChange(key);
        if (_databases.Observer is not { } observer)
            return;
        observer.OnModified(key);
        observer.OnEvent(Number, kind, name, key);
    }

    /// <summary>Watches a key, so that later modifications mark <paramref name="watches"/> dirty.</summary>
    public void Watch(ReadOnlySpan<byte> key, WatchSet watches)
    {
        RedisValue value = Peek(key);
        long expiry = value.IsNone ? -1 : ExpiryOf(key);
        long keyExpiry = expiry < 0 ? long.MaxValue : expiry;
        long fieldExpiry = value.Object?.EarliestExpiry ?? long.MaxValue;
        Watch(key, watches, exists: !value.IsNone, Math.Min(keyExpiry, fieldExpiry));
    }

    /// <summary>
    /// Watches a key. <paramref name="exists"/> and <paramref name="expiry"/> describe the key as it was at the time of
    /// WATCH.
    /// </summary>
    public void Watch(ReadOnlySpan<byte> key, WatchSet watches, bool exists, long expiry)
    {
        if (watches.Add(Number, key, exists, expiry))
            (_watched ??= new WatchTable(Number)).Add(key, watches);
    }

    /// <summary>Marks all watches in this database dirty. See <see cref="Databases.InvalidateWatches"/>.</summary>
    public void InvalidateWatches() => _watched?.Invalidate();

    /// <summary>Removes a client's watches in this database. See <see cref="Databases.Unwatch"/>.</summary>
    public void Unwatch(WatchedKeys keys, WatchSet watches)
    {
        _watched?.Remove(keys, watches);
        if (_watched is { IsEmpty: true })
            _watched = null; // so that writes skip the watch lookup
    }

    /// <summary>
    /// Returns the name of the key at an index from 0 to Count - 1 (RANDOMKEY, KEYS, snapshots). Indexes change when a
    /// key is removed.
    /// </summary>
    public ReadOnlySpan<byte> KeyAt(int index) => _keys.KeyAt(index);

    public RedisValue ValueAt(int index) => _keys.ValueAt(index);

    /// <summary>The collection at an index, or null if the value is a string or lies in its key's record.</summary>
    public RedisObject? OutOfLineObjectAt(int index) => _keys.OutOfLineValueAt(index).Object;

    /// <summary>Returns the value at an index for modifying in place, even if its key has expired.</summary>
    public RedisValue ValueForWriteAt(int index)
    {
        BeforeModify(index);
        return _keys.ValueForWrite(index);
    }

    /// <summary>Returns the expiry time of the key at an index, or -1 if it has none.</summary>
    public long ExpiryAt(int index)
    {
        int slot = _keys.EntryAt(index).ExpirySlot;
        return slot == NoExpirySlot ? -1 : _expiries.TimeOf(slot);
    }

    /// <summary>Whether the key at an index has expired and so appears absent to readers.</summary>
    public bool IsExpiredAt(int index) => CheckExpired(in _keys.EntryAt(index), index);

    /// <summary>
    /// Returns the seconds since the last access to a key that the caller has found; 0 under an LFU policy.
    /// </summary>
    public int IdleSeconds(ReadOnlySpan<byte> key, long now)
    {
        ref KeyEntry entry = ref _keys.Find(key, out _);
        if (DiffersFromPast(key) || Unsafe.IsNullRef(ref entry) || _databases.Frequencies is not null)
            return 0;
        return Databases.SecondsSince(entry.Usage, now);
    }

    /// <summary>The <see cref="KeyEntry.Usage"/> of a key that the caller has found.</summary>
    public int UsageOf(ReadOnlySpan<byte> key) => DiffersFromPast(key) ? 0 : _keys.Find(key, out _).Usage;

    public int UsageAt(int index) => _keys.EntryAt(index).Usage;

    public void SetUsageAt(int index, int usage) => _keys.EntryAt(index).Usage = usage;

    /// <inheritdoc cref="KeyTable.IndexOfHash"/>
    public int IndexOfHash(uint hash) => _keys.IndexOfHash(hash);

    /// <summary>Gives all keys the usage of a new one.</summary>
    public void ResetUsage()
    {
        int usage = _databases.InitialUsage;
        for (int index = 0; index < Count; index++)
            SetUsageAt(index, usage);
    }

    /// <summary>The number of keys that a policy may evict. May be read from any thread.</summary>
    public int CountEvictable(EvictionScope scope) => scope switch
    {
        EvictionScope.AllKeys => Count,
        EvictionScope.Volatile => ExpiringCount,
        _ => 0,
    };

    /// <summary>Returns the index of one of the <see cref="ExpiringCount"/> keys that have an expiry.</summary>
    public int IndexOfExpiring(int position) => _expiries.KeyIndexAt(position);

    /// <summary>The index of the key that expires first. All nodes agree on which key that is.</summary>
    public int IndexOfFirstExpiring => _expiries.EarliestKeyIndex;

    /// <summary>The memory that the removal of the key at an index frees.</summary>
    public long CountedBytesAt(int index) => _databases.CountedBytesOf(_keys.SizeAt(index)) + KeyTable.BytesPerEntry;

    /// <summary>Evicts a key if it exists. With needsExpiry, a key that has no expiry is kept.</summary>
    /// <returns>Whether the key was evicted.</returns>
    public bool Evict(ReadOnlySpan<byte> key, bool needsExpiry)
    {
        ref KeyEntry entry = ref _keys.Find(key, out int index);
        if (Unsafe.IsNullRef(ref entry) || (needsExpiry && entry.ExpirySlot == NoExpirySlot))
            return false;
        if (CheckExpired(in entry, index))
        {
            Expire(index);
            return false;
        }

        RemoveAt(index);
        _databases.EvictedKeys++;
        SignalModified(key, EventClass.Evicted, "evicted"u8);
        return true;
    }

    /// <summary>
    /// Sets an existing key's frequency under an LFU policy, and otherwise its idle time (RESTORE). A negative value
    /// leaves the key's usage unchanged.
    /// </summary>
    public void RestoreUsage(ReadOnlySpan<byte> key, long idleSeconds, long frequency)
    {
        if (_databases.Frequencies is { } usage && frequency >= 0)
            _keys.Find(key, out _).Usage = usage.WithCount((int)frequency);
        else if (_databases.Frequencies is null && idleSeconds >= 0)
            _keys.Find(key, out _).Usage = _databases.AccessSecondsBefore(idleSeconds);
    }

    /// <summary>A key's part of <see cref="UsedMemory"/>, or 0 if it is absent.</summary>
    public long MemoryOf(ReadOnlySpan<byte> key)
    {
        int index = _keys.IndexOf(key);
        if (DiffersFromPast(key) || index < 0)
            return 0;

        // The table's own count lags behind a value that the running entry has changed in place.
        KeySize size = KeySize.Of(key.Length, _keys.ValueAt(index));
        return _databases.CountedBytesOf(size) + KeyTable.BytesPerEntry + (ExpiryAt(index) < 0 ? 0 : ExpiryBytes);
    }

    /// <summary>A key's nominal size (see <see cref="KeyTable"/>), or 0 if it is absent.</summary>
    public long NominalMemoryOf(ReadOnlySpan<byte> key) =>
        !DiffersFromPast(key) && _keys.IndexOf(key) is >= 0 and int index ? _keys.NominalMemoryAt(index) : 0;

    /// <summary>CONFIG RESETSTAT.</summary>
    public void ResetStatistics()
    {
        Hits = 0;
        Misses = 0;
        ExpiredKeys = 0;
        ExpiredFields = 0;
        ActivelyExpired = default;
    }

    /// <summary>One step of SCAN: see <see cref="HashTableScan.Scan"/>.</summary>
    public ulong Scan(ulong cursor, List<int> found) => _keys.Scan(cursor, found);

    /// <summary>One step of SCAN with the cursor values that release 0.1.0 of this server uses.</summary>
    public ulong ScanBuckets(ulong cursor, List<int> found) => _keys.ScanBuckets(cursor, found);

    /// <summary>Whether <see cref="Defragment"/> could reclaim memory. May be read from any thread.</summary>
    public bool IsFragmented => _keys.IsFragmented;

    /// <summary>Like IsFragmented, with a lower threshold for a node that is short of memory.</summary>
    public bool IsSlightlyFragmented => _keys.IsSlightlyFragmented;

    /// <summary>The free space between records. May be read from any thread.</summary>
    public long SpareBytes => _keys.SpareBytes;

    /// <summary>Defragments about <paramref name="bytes"/> of records.</summary>
    public void Defragment(int bytes) => _keys.Defragment(bytes);

    /// <summary>
    /// The first phase of finishing a log entry: packs the small values that the entry modified back into records. With
    /// <c>shrinks</c>, values also give back their unused capacity.
    /// </summary>
    public void RepackModified(bool shrinks) => _keys.RepackModified(shrinks);

    /// <inheritdoc cref="KeyTable.MeasureModified"/>
    public void MeasureModified() => _keys.MeasureModified();

    /// <summary>
    /// The second phase of finishing a log entry: makes the memory of replaced and removed records reusable. Values
    /// that were looked up earlier must not be used afterwards.
    /// </summary>
    public void EndEntry()
    {
        _keys.EndEntry();
        _isRegisteredForEndEntry = false;
    }

    /// <summary>Returns the change in <see cref="UsedMemory"/> since the last call.</summary>
    public long TakeMemoryChange()
    {
        long change = UsedMemory - _reportedMemory;
        _reportedMemory += change;
        return change;
    }

    /// <summary>
    /// Starts copy-on-write: <paramref name="section"/> saves each existing key before its first modification. Saved
    /// keys are marked with <see cref="SnapshotEpoch"/>.
    /// </summary>
    public void BeginSnapshot(SnapshotSection section)
    {
        SnapshotEpoch++;
        if (SnapshotEpoch == 0)
        {
            // The epoch wrapped around. Reset the marks: if snapshots were aborted before they reached a key, that
            // key's old mark could equal a new epoch, and the key would wrongly count as saved.
            for (int i = 0; i < _keys.Count; i++)
                _keys.EntryAt(i).SnapshotEpoch = 0;
            SnapshotEpoch = 1;
        }

        _snapshot = section;
        section.Begin(_keys, _expiries, SnapshotEpoch);
    }

    public void EndSnapshot() => _snapshot = null;

    /// <summary>
    /// Starts computing a digest. A key that is not hashed yet is added to the digest before its first modification.
    /// </summary>
    public DigestSection BeginDigest(DigestView view) => _digest = new DigestSection(view, Number, _keys, _expiries);

    public void EndDigest() => _digest = null;

    /// <summary>
    /// Moves the key at index i to <paramref name="indexes"/>[i], to restore the original order after loading a
    /// snapshot.
    /// </summary>
    public void Permute(int[] indexes)
    {
        _keys.Permute(indexes);
        _expiringHashes.Permute(indexes);
        for (int i = 0; i < _keys.Count; i++)
            OnKeyMovedTo(i);

        RebuildSlotIndex();
    }

    private void ScheduleFieldExpiry(int index, HashValue hash)
    {
        if (hash.Expiry is { } fields)
            _expiringHashes.Set(index, fields.Earliest);
        else
            _expiringHashes.Remove(index);
    }

    private void Clear()
    {
        RegisterForEndEntry();
        _databases.RecentChanges.OnDatabaseReplaced();
        _databases.Journal.Clear();
        _watched?.OnFlushed();
        // A snapshot in progress keeps the old tables, which are now immutable.
        _snapshot = null;
        _digest = null;
        _keys = new KeyTable();
        _expiries = new ExpiryHeap(_keys);
        _expiringHashes = new HashExpiryHeap(_keys);
        RebuildSlotIndex();
    }

    private void RebuildSlotIndex()
    {
        if (Slots is not null)
            Slots = new SlotIndex(_keys);
    }

    /// <summary>Finds or adds a key that is about to be overwritten, and returns its index.</summary>
    private int PrepareOverwrite(
        ReadOnlySpan<byte> key, RedisType type, bool keepExpiry, out bool isNew, int valueSizeHint = 0)
    {
        int index = _keys.GetOrAdd(key, out bool existed, valueSizeHint);
        if (existed && CheckExpired(in _keys.EntryAt(index), index))
        {
            Expire(index);
            index = _keys.GetOrAdd(key, out existed, valueSizeHint);
        }

        isNew = !existed;
        ref KeyEntry found = ref _keys.EntryAt(index);
        if (isNew)
        {
            OnKeyAdded(ref found, index, key);
            return index;
        }

        Touch(ref found, index, isWrite: true);
        BeforeModify(index, JournalMarks.ValueChanged);
        RedisValue former = _keys.OutOfLineValueAt(index);
        _databases.Blocked.OnKeyDeleting(Number, key, former);
        if (_expiringHashes.Count > 0)
            _expiringHashes.Remove(index);
        if (_databases.Observer is not null)
            NotifyReplaced(key, _keys.ValueAt(index).Type, type);
        if (found.ExpirySlot != NoExpirySlot && !keepExpiry)
            _expiries.Remove(index);
        return index;
    }

    private void OnKeyAdded(ref KeyEntry entry, int index, ReadOnlySpan<byte> key)
    {
        entry.Usage = _databases.InitialUsage;
        RegisterForEndEntry();
        entry.SnapshotEpoch = SnapshotEpoch;
        Slots?.OnKeyAdded(index, key);
        if (_databases.Journal.IsRecording)
            _databases.Journal.OnCreated(Number, _keys.HashAt(index), key);

        _databases.Observer?.OnEvent(Number, EventClass.New, "new"u8, key);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Touch(ref KeyEntry entry, int index, bool isWrite)
    {
        // Databases.Usage is null unless the policy is LFU or LRM, or LRU reports reads to the other members.
        if (_databases.Usage is { } usage)
            entry.Usage = usage.OnAccess(entry.Usage, Number, _keys.HashAt(index), isWrite);
        else
            entry.Usage = _databases.AccessSeconds;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void RecordChange(
        ReadOnlySpan<byte> key, JournalMarks marks = JournalMarks.BreaksWatch | JournalMarks.ValueChanged)
    {
        _databases.Journal.OnChanged(Number, key, marks);
        _databases.ChangedKeys++;
        _databases.RecentChanges.OnModified(Number, key);
        _watched?.OnModified(key);
    }

    /// <summary>
    /// Returns whether the key has expired by cluster time, or is a hash whose fields all have. Cluster time can lag
    /// behind the leader's clock. If an expiry lies between the two, the check sets Databases.SawExpiredKey, and the
    /// current read is repeated after a new log entry has advanced cluster time.
    /// </summary>
    private bool CheckExpired(in KeyEntry entry, int index) =>
        CheckKeyExpired(entry.ExpirySlot) || (_expiringHashes.Count > 0 && CheckAllFieldsExpired(index));

    private bool CheckKeyExpired(int expirySlot) =>
        expirySlot != NoExpirySlot && CheckPast(_expiries.TimeOf(expirySlot));

    private bool CheckPast(long expiry)
    {
        if (expiry < _databases.ExpiryCutoff)
            return true;
        RepeatReadIfPastOnLeader(expiry);
        return false;
    }

    private bool CheckAllFieldsExpired(int index)
    {
        long firstFieldExpiry = _keys.EarliestFieldExpiryAt(index);
        if (firstFieldExpiry >= _databases.Now)
            RepeatReadIfPastOnLeader(firstFieldExpiry);
        return firstFieldExpiry < _databases.ExpiryCutoff
            && ((HashValue)_keys.ValueAt(index).Object!).CountAt(_databases.ExpiryCutoff) == 0;
    }

    private void RepeatReadIfPastOnLeader(long expiry) => _databases.SawExpiredKey |= expiry < _databases.RerunCutoff;

    /// <summary>Removes at most <paramref name="budget"/> expired fields of a hash, and returns their number.</summary>
    private int ExpireFields(int index, int budget)
    {
        ReadOnlySpan<byte> key = _keys.KeyAt(index); // stays valid after a removal, until the log entry ends
        if (_keys.ValueAt(index).Object is not HashValue { Expiry: not null } hash)
        {
            _expiringHashes.Remove(index);
            return 0;
        }

        // If all fields go and nobody is told of them, they need not be sorted and removed one by one.
        bool goesWhole = hash.Expiry is PackedExpiries && hash.Count <= budget && hash.CountAt(_databases.Now) == 0;
        if (goesWhole && _databases.Observer is null)
        {
            ExpiredFields += hash.Count;
            SignalFieldsExpired(key);
            RemoveEmptiedHash(index, key);
            return hash.Count;
        }

        hash = (HashValue)ValueForWriteAt(index).Object!;
        if (!_databases.ShrinksValues)
            hash.Unflatten(); // HSCAN in the oldest log entries shows how removals have reordered a table's chains
        int removed = hash.RemoveExpired(_databases.Now, budget, this, key);
        ScheduleFieldExpiry(index, hash);
        if (removed > 0)
            SignalFieldsExpired(key);
        if (hash.Count == 0)
            RemoveEmptiedHash(index, key);
        return removed;
    }

    private void RemoveEmptiedHash(int index, ReadOnlySpan<byte> key)
    {
        RemoveAt(index);
        SignalModified(key, EventClass.Generic, "del"u8);
    }

    private void Expire(int index)
    {
        ReadOnlySpan<byte> key = _keys.KeyAt(index); // stays valid after the removal, until the log entry ends
        int slot = _keys.EntryAt(index).ExpirySlot;

        // A hash also expires when all its fields have. If a write finds such a hash before ExpireFields does, the
        // "hexpired" event for those fields must be published here.
        bool isDueToFields = slot == NoExpirySlot || _expiries.TimeOf(slot) >= _databases.Now;
        if (isDueToFields && _keys.ValueAt(index).Object is HashValue hash)
            _databases.Observer?.OnAllFieldsExpiring(hash);

        RemoveAt(index);
        ExpiredKeys++;
        _databases.Journal.OnChanged(Number, key, JournalMarks.ValueChanged);
        _watched?.OnExpired(key);
        _databases.Observer?.OnExpired(key);
        if (isDueToFields)
            Notify(EventClass.Hash, "hexpired"u8, key);

        Notify(EventClass.Expired, "expired"u8, key);
    }

    private void RemoveAt(int index)
    {
        if (_expiringHashes.Count > 0)
            _expiringHashes.Remove(index);
        int last = _keys.Count - 1;
        BeforeModify(index, JournalMarks.ValueChanged);
        // Save the last key too: it moves to the removed key's index, which the snapshot may already have passed.
        BeforeMove(last);
        if (_keys.EntryAt(index).ExpirySlot != NoExpirySlot)
            _expiries.Remove(index);
        _databases.Blocked.OnKeyDeleting(Number, _keys.KeyAt(index), _keys.OutOfLineValueAt(index));
        Slots?.OnKeyRemoving(index);
        _keys.RemoveAt(index);
        _expiringHashes.OnKeyRemoved(index, last);
        if (index != last)
            OnKeyMovedTo(index);
    }

    private void OnKeyMovedTo(int index)
    {
        int slot = _keys.EntryAt(index).ExpirySlot;
        if (slot != NoExpirySlot)
            _expiries.UpdateKeyIndex(slot, index);
    }

    /// <summary>
    /// Must precede any modification of a key. It saves the key to the journal and to a snapshot in progress, and marks
    /// the database as modified by the current log entry.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void BeforeModify(int index, JournalMarks marks = JournalMarks.None)
    {
        if (_databases.Journal.IsRecording)
            _databases.Journal.OnModifying(Number, _keys, index, ExpiryAt(index), marks);

        BeforeMove(index);
    }

    /// <summary>In a read of an earlier state, the database with a key's old value; null if it is unchanged.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private Keyspace? PastHolderOf(ReadOnlySpan<byte> key) => _databases.Past?.FindHolder(Number, _keys, key);

    /// <summary>The journal keeps neither a key's usage nor its memory, so true fails the read.</summary>
    private bool DiffersFromPast(ReadOnlySpan<byte> key) => _databases.Past?.RequireUnchanged(Number, key) == false;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void BeforeMove(int index)
    {
        RegisterForEndEntry();
        if (_snapshot != null && _keys.EntryAt(index).SnapshotEpoch != SnapshotEpoch)
            _snapshot.Save(index);
        _digest?.Add(index);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void RegisterForEndEntry()
    {
        if (_isRegisteredForEndEntry)
            return;
        _isRegisteredForEndEntry = true;
        _databases.MarkModified(this);
    }
}
