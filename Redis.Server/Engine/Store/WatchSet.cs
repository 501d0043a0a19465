using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>The keys that one client watches, and whether any of them has changed since.</summary>
/// <remarks>
/// The apply thread adds keys, marks the set dirty and clears it. The client's network thread reads it when it submits
/// EXEC, at which point that client has no WATCH in flight.
/// </remarks>
/// <param name="onChange">
/// Called whenever a watched key changes. Null if the set belongs to a client of this node. Non-null if the set is a
/// replicated watch (<see cref="Commands.ReplicatedWatches"/>).
/// </param>
internal sealed class WatchSet(Action? onChange = null)
{
    /// <summary>For <see cref="OnCarried"/>: it is unknown what has happened to the keys.</summary>
    public const long BrokenFromStart = -1;

    // The overhead of one watched key. The key is stored twice: in this set, and in its database's WatchTable.
    private const int EntryBytes = 150;

    private readonly List<WatchedKeys> _databases = [];
    private volatile bool _isDirty;

    // The number of WATCH commands that the client has sent, and of those that have succeeded. Each has one writer.
    private volatile int _sent;
    private volatile int _confirmed;

    // The number of WATCH commands that have begun at an earlier place in the journal, and the first item since then
    // that has modified one of their keys.
    private int _carried;
    private long _brokenAt = long.MaxValue;

    /// <summary>Whether the set belongs to a local client rather than to the replicated state.</summary>
    public bool IsLocal => onChange is null;

    public int Count { get; private set; }

    /// <summary>The approximate memory of the watches. Other threads may read it as an estimate.</summary>
    public long Bytes { get; private set; }

    public IReadOnlyList<WatchedKeys> Databases => _databases;

    /// <summary>Whether an applied log entry has modified a watched key.</summary>
    public bool IsDirty => _isDirty;

    /// <summary>
    /// Whether the client has sent a WATCH that is not known to have succeeded, so that changes to its keys may have
    /// been missed.
    /// </summary>
    public bool HasUnconfirmedWatch => _sent > _confirmed;

    /// <summary>Whether EXEC must reply with null, judging by the entries that this node has applied.</summary>
    public bool AbortsExec => _isDirty || HasUnconfirmedWatch;

    /// <summary>
    /// The earliest expiry time of a watched key or of one of its hash fields. Expiring counts as a modification.
    /// </summary>
    public long EarliestExpiry { get; private set; } = long.MaxValue;

    public void MarkDirty()
    {
        _isDirty = true;
        onChange?.Invoke();
    }

    /// <summary>
    /// Records that the client sent a WATCH, which counts as failed until <see cref="OnWatchConfirmed"/>.
    /// </summary>
    public void OnWatchSent() => _sent++;

    /// <summary>A WATCH of the client has succeeded.</summary>
    public void OnWatchConfirmed() => _confirmed = Math.Min(_confirmed + 1, _sent);

    /// <summary>Records the journal's first item that breaks a WATCH which has begun in an earlier state.</summary>
    public void OnCarried(long brokenAt)
    {
        _carried++;
        _brokenAt = Math.Min(_brokenAt, brokenAt);
        if (brokenAt != long.MaxValue)
            MarkDirty();
    }

    /// <summary>Whether an EXEC at an earlier place would have replied with null. Later changes do not count.</summary>
    public bool AbortsExecAt(JournalPoint point)
    {
        // Only a carried WATCH knows when it was broken. The set of a relayed client does not count its commands.
        bool areAllCarried = _carried >= Math.Max(_sent, 1) && !HasUnconfirmedWatch;
        return !areAllCarried || _brokenAt < point.Item || EarliestExpiry < point.Time;
    }

    /// <summary>
    /// Encodes the keys for a transaction's log entry or a snapshot. Each has its database (4 bytes), whether it
    /// existed at WATCH (1 byte), its length (4 bytes) and its name.
    /// </summary>
    public byte[] EncodeKeys()
    {
        ByteBuilder writer = new();
        foreach (WatchedKeys keys in _databases)
        {
            for (int i = 0; i < keys.Keys.Count; i++)
            {
                writer.Put(keys.Database).PutFlag(keys.Keys.ValueAt(i)).PutWord(keys.Keys.KeyAt(i));
            }
        }

        return writer.ToArray();
    }

    /// <summary>
    /// Watches the keys that <see cref="EncodeKeys"/> encoded. They get no expiry here (long.MaxValue), because the
    /// transaction's entry carries the earliest one.
    /// </summary>
    /// <exception cref="FormatException">The encoded bytes are corrupt.</exception>
    public void AddEncodedKeys(ReadOnlySpan<byte> encoded, Databases databases)
    {
        ByteReader reader = new(encoded, 0);
        while (!reader.IsAtEnd)
        {
            ReadOnlySpan<byte> key = ReadKey(ref reader, out int database, out bool exists);
            databases[database].Watch(key, this, exists, long.MaxValue);
        }
    }

    /// <summary>Reads the next of the keys that <see cref="EncodeKeys"/> encoded.</summary>
    /// <exception cref="FormatException">The encoded bytes are corrupt.</exception>
    public static ReadOnlySpan<byte> ReadKey(scoped ref ByteReader reader, out int database, out bool exists)
    {
        database = reader.Int();
        if (database < 0)
            throw new FormatException($"a watched key is in database {database}");

        exists = reader.Byte() != 0;
        return reader.Take(reader.Int());
    }

    /// <summary>The keys of this database, or null.</summary>
    public WatchedKeys? GetKeys(int database)
    {
        foreach (WatchedKeys keys in _databases)
        {
            if (keys.Database == database)
                return keys;
        }

        return null;
    }

    /// <summary>
    /// Adds a key, or returns false if it is already watched. The caller must also register the set in the database's
    /// WatchTable, which calls MarkDirty. An expiry of long.MaxValue means none.
    /// </summary>
    public bool Add(int database, ReadOnlySpan<byte> key, bool exists, long expiry)
    {
        WatchedKeys? keys = GetKeys(database);
        if (keys is null)
        {
            keys = new WatchedKeys(database);
            _databases.Add(keys);
        }
        // The dictionary's value records whether the key existed at the time of WATCH.
        ref bool existed = ref keys.Keys.GetOrAdd(key, out bool wasWatched);
        if (wasWatched)
            return false;
        existed = exists;
        Count++;
        Bytes += (2 * HeapSize.Array(key.Length)) + EntryBytes;
        EarliestExpiry = Math.Min(EarliestExpiry, expiry);
        return true;
    }

    /// <summary>Removes all watches and resets the flags.</summary>
    public void Clear()
    {
        _databases.Clear();
        Count = 0;
        Bytes = 0;
        _isDirty = false;
        _sent = 0;
        _confirmed = 0;
        _carried = 0;
        _brokenAt = long.MaxValue;
        EarliestExpiry = long.MaxValue;
    }
}
