using System.Buffers.Binary;
using System.Numerics;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The hashes of the keys that the latest log entries have modified. With them, every node can prove that the keys of
/// a WATCH are unchanged, although only the client's node has watched them (<see cref="Commands.ReplicatedWatches"/>).
/// </summary>
/// <remarks>
/// <para>
/// The proof can also fail for unchanged keys if hashes collide, or if changes are forgotten. A failure therefore
/// aborts nothing: the client's node proposes the transaction again, unless it has seen a change. Expired keys are not
/// recorded, because the transaction's entry carries the earliest expiry of its keys.
/// </para>
/// <para>
/// This is replicated state: changing the hash function, or when changes are forgotten, would change the results of
/// entries in existing logs. Recording begins with the first entry that needs it, so a group without WATCH pays
/// nothing.
/// </para>
/// </remarks>
internal sealed class RecentChanges : ISnapshotPart
{
    /// <summary>The base 2 logarithm of the usual capacity: enough for 80 ms at 600,000 writes a second.</summary>
    public const byte DefaultCapacityBits = 16;

    /// <summary>Changes are forgotten after one or two such periods of cluster time, to keep snapshots small.</summary>
    public const long PeriodMilliseconds = 1000;

    // A period also ends after this many entries, even if cluster time does not advance. The distance between two
    // recorded indexes then fits in 32 bits.
    private const long PeriodEntries = 1 << 24;
    private const byte MaxCapacityBits = 20;

    // Up to this many keys, a vectorized search for each is faster than a lookup for each change.
    private const int MaxSearches = 32;
    private const string FieldName = "raft-recent-changes";
    private const byte Format = 1;
    private const int HeaderBytes = 1 + 1 + (4 * sizeof(long)) + sizeof(int);
    private const int BytesPerChange = 2 * sizeof(int);

    // For each change, the key's hash and the entry's log index. The first _count items hold all changes after the log
    // index _forgottenThrough, in log order. Both arrays are empty until Start.
    private int[] _hashes = [];
    private long[] _indexes = [];
    private int _count;
    private long _forgottenThrough;

    // The log index of the current or last entry.
    private long _currentIndex;

    // The last log index before the current period, and the time at which the period began.
    private (long Index, long Time) _periodStart;

    // False between entries: a command that bypasses the log runs on one node only, and must not be recorded.
    private bool _isInRecordedEntry;

    public bool IsRecording => _hashes.Length > 0;

    /// <summary>CRC-32C, which most processors compute in hardware.</summary>
    public static int HashOf(int database, ReadOnlySpan<byte> key)
    {
        uint hash = BitOperations.Crc32C(0, ((ulong)database << 32) | (uint)key.Length);
        for (; key.Length >= sizeof(ulong); key = key[sizeof(ulong)..])
            hash = BitOperations.Crc32C(hash, BinaryPrimitives.ReadUInt64LittleEndian(key));

        foreach (byte last in key)
            hash = BitOperations.Crc32C(hash, last);

        return (int)hash;
    }

    /// <summary>
    /// Starts recording with the entry after the current one. Does nothing if already recording with this capacity.
    /// </summary>
    public void Start(byte capacityBits, long index, long time)
    {
        if (_hashes.Length == CapacityOf(capacityBits))
            return;

        Reset(CapacityOf(capacityBits));
        _currentIndex = index;
        _forgottenThrough = index;
        _periodStart = (index, time);
        _isInRecordedEntry = false;
    }

    /// <summary>
    /// Call this before each log entry. When a period ends, it forgets the changes from before that period.
    /// </summary>
    public void BeginEntry(long index, long time)
    {
        if (!IsRecording)
            return;

        if (index < _currentIndex)
        {
            StopRecording(); // the state was imported from a cluster with another log
            return;
        }

        _currentIndex = index;
        _isInRecordedEntry = true;
        if (time - _periodStart.Time >= PeriodMilliseconds || index - _periodStart.Index >= PeriodEntries)
        {
            ForgetThrough(_periodStart.Index);
            _periodStart = (index - 1, time);
        }
    }

    public void EndEntry() => _isInRecordedEntry = false;

    public void OnModified(int database, ReadOnlySpan<byte> key)
    {
        if (_isInRecordedEntry)
            Add(database, key);
    }

    /// <summary>
    /// A database is flushed, swapped or replaced, which may change any key. Forgetting all changes makes every proof
    /// that spans this entry fail.
    /// </summary>
    public void OnDatabaseReplaced()
    {
        if (_isInRecordedEntry)
            ForgetThrough(_currentIndex);
    }

    /// <summary>
    /// Whether it is certain that no entry after <paramref name="index"/> has modified the keys, which
    /// <see cref="WatchSet.EncodeKeys"/> has encoded.
    /// </summary>
    public bool ProvesUnchanged(ReadOnlySpan<byte> keys, long index)
    {
        if (!IsRecording || index < _forgottenThrough)
            return false;

        ReadOnlySpan<int> changed = _hashes.AsSpan(CountThrough(index).._count);
        HashSet<int>? remaining = null; // the keys after the first MaxSearches
        ByteReader reader = new(keys, 0);
        for (int number = 0; !reader.IsAtEnd; number++)
        {
            ReadOnlySpan<byte> key = WatchSet.ReadKey(ref reader, out int database, out _);
            if (number >= MaxSearches)
                (remaining ??= []).Add(HashOf(database, key));
            else if (changed.Contains(HashOf(database, key)))
                return false;
        }

        return remaining is null || !ContainsAny(remaining, changed);
    }

    /// <summary>Saves the header, each change's distance from the previous index, and then the hashes.</summary>
    public void Save(RdbExtras extras)
    {
        if (!IsRecording)
            return;

        byte[] field = new byte[HeaderBytes + (BytesPerChange * _count)];
        ByteWriter writer = WriteHeader(field);
        for (int i = 0; i < _count; i++)
            writer = writer.Put((int)(_indexes[i] - IndexBefore(i)));

        foreach (int hash in _hashes.AsSpan(0, _count))
            writer = writer.Put(hash);

        extras.Add(FieldName, field);
    }

    /// <summary>
    /// Like Save, for the digest. It saves only a sum of the changes, so that their order within an entry does not
    /// matter.
    /// </summary>
    public void SaveForDigest(RdbExtras extras)
    {
        if (!IsRecording)
            return;

        long sum = 0;
        for (int i = 0; i < _count; i++)
            sum += _hashes[i] * _indexes[i];

        byte[] field = new byte[HeaderBytes + sizeof(long)];
        WriteHeader(field).Put(sum);
        extras.Add(FieldName, field);
    }

    public void Restore(RdbExtras extras)
    {
        if (extras.Find(FieldName) is not { } field)
        {
            StopRecording();
            return;
        }

        ByteReader reader = new(new ReadOnlySpan<byte>(field), 0);
        if (reader.Byte() != Format)
            throw new FormatException($"{FieldName} has an unknown format");

        Reset(CapacityOf(reader.Byte()));
        _currentIndex = reader.Long();
        _forgottenThrough = reader.Long();
        _periodStart = (Index: reader.Long(), Time: reader.Long());
        int count = reader.Count(BytesPerChange);
        if (count > _hashes.Length)
            throw new FormatException($"{FieldName} has more changes than its capacity");

        for (int i = 0; i < count; i++)
            _indexes[i] = IndexBefore(i) + (uint)reader.Int();

        for (; _count < count; _count++)
            _hashes[_count] = reader.Int();
    }

    private static bool ContainsAny(HashSet<int> watched, ReadOnlySpan<int> changed)
    {
        foreach (int hash in changed)
        {
            if (watched.Contains(hash))
                return true;
        }

        return false;
    }

    private static int CapacityOf(byte bits) =>
        bits <= MaxCapacityBits ? 1 << bits : throw new FormatException($"2^{bits} recent changes are too many");

    private ByteWriter WriteHeader(byte[] field) => new ByteWriter(field).Put(Format)
        .Put((byte)BitOperations.Log2((uint)_hashes.Length)).Put(_currentIndex).Put(_forgottenThrough)
        .Put(_periodStart.Index).Put(_periodStart.Time).Put(_count);

    private long IndexBefore(int change) => change == 0 ? _forgottenThrough : _indexes[change - 1];

    private void StopRecording() => Reset(capacity: 0);

    private void Reset(int capacity)
    {
        _hashes = new int[capacity];
        _indexes = new long[capacity];
        _count = 0;
    }

    private void Add(int database, ReadOnlySpan<byte> key)
    {
        if (_count == _hashes.Length)
            ForgetThrough(_indexes[_count / 4]); // the oldest quarter, rounded up to whole entries

        // The current entry's earlier changes have been forgotten, so recording its other changes would prove nothing.
        if (_currentIndex <= _forgottenThrough)
            return;

        _hashes[_count] = HashOf(database, key);
        _indexes[_count++] = _currentIndex;
    }

    private void ForgetThrough(long index)
    {
        int dropped = CountThrough(index);
        _count -= dropped;
        _hashes.AsSpan(dropped, _count).CopyTo(_hashes);
        _indexes.AsSpan(dropped, _count).CopyTo(_indexes);
        _forgottenThrough = Math.Max(_forgottenThrough, index);
    }

    /// <summary>The number of recorded changes by the entries up to an index.</summary>
    private int CountThrough(long index)
    {
        int low = 0;
        int high = _count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (_indexes[middle] <= index)
                low = middle + 1;
            else
                high = middle;
        }

        return low;
    }
}
