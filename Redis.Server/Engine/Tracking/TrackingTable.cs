using System.Runtime.CompilerServices;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Tracking;

/// <summary>
/// Records which clients (trackers) have read which keys under CLIENT TRACKING, so that they can be notified when a key
/// changes. Each further reader of a key costs about ten bytes.
/// </summary>
/// <remarks>
/// An item is one pair of key and tracker. There is no index from a tracker to its keys, because that would take most
/// of the memory. The items of a tracker that has left therefore stay in the table as stale items, until
/// <see cref="Sweep"/> finds them or their keys are removed.
/// </remarks>
internal sealed class TrackingTable
{
    // When a tracker leaves, Sweep examines this many items for each one that it had, so stale items cannot pile up.
    private const int SweptPerItem = 4;

    // Orders an array of readers by id. Its unused (null) elements come last.
    private static readonly Comparer<Reader?> ById = Comparer<Reader?>.Create(
        static (one, other) => (one?.Id ?? long.MaxValue).CompareTo(other?.Id ?? long.MaxValue));

    // A key's value is a Reader if it has only one, which saves an array. Otherwise it is a Reader?[], sorted by id.
    // Keys have the indexes 0 to Count - 1. A new key is appended, and a removal moves the last key into the gap.
    private readonly Dict<object> _keys = new();

    // The index of the next key to evict. The newest key fills the gap, and this index moves past it, so a full table
    // evicts first in, first out.
    private int _nextToEvict;

    // The index of the last key that was swept. The sweep runs downwards, so that a removal cannot move an unswept key
    // into the part that is already swept.
    private int _swept;
    private long _staleItems;
    private long _lastReaderId;

    public int KeyCount => _keys.Count;

    /// <summary>The number of (key, tracker) pairs, without the stale ones.</summary>
    public long ItemCount { get; private set; }

    /// <summary>An estimate of the table's size on the heap.</summary>
    public long Bytes { get; private set; }

    public bool HasStaleItems => _staleItems > 0;

    /// <summary>The size of a key that has one reader.</summary>
    public static long BytesOf(int keyLength) => HeapSize.Array(keyLength) + Dict<object>.BytesPerEntry;

    public void Add(ReadOnlySpan<byte> key, ClientTracker tracker)
    {
        tracker.Reader ??= new Reader(tracker, ++_lastReaderId);
        Reader reader = tracker.Reader;
        ref object readers = ref _keys.GetOrAdd(key, out bool existed);
        if (!existed)
        {
            readers = reader;
            Bytes += BytesOf(key.Length);
        }
        else if (!TryInsert(ref readers, reader))
        {
            return;
        }

        reader.Items++;
        ItemCount++;
    }

    /// <summary>Removes a key if it is tracked, and passes each of its readers to a callback.</summary>
    public void Remove(ReadOnlySpan<byte> key, Action<ClientTracker, byte[]> onRemoved)
    {
        if (_keys.IndexOf(key) is >= 0 and int index)
            RemoveAt(index, onRemoved);
    }

    /// <summary>Removes an old key, and passes each of its readers to a callback.</summary>
    public void Evict(Action<ClientTracker, byte[]> onRemoved)
    {
        if (_nextToEvict >= _keys.Count - 1)
            _nextToEvict = 0; // the last key is the newest
        RemoveAt(_nextToEvict++, onRemoved);
    }

    /// <summary>Makes a tracker's items stale. The table keeps no reference to the tracker.</summary>
    public void Remove(ClientTracker tracker)
    {
        if (tracker.Reader is not { } reader)
            return;

        tracker.Reader = null;
        reader.Tracker = null;
        ItemCount -= reader.Items;
        _staleItems += reader.Items;
        Sweep(SweptPerItem * reader.Items);
    }

    /// <summary>
    /// Examines about this many items. Removes the stale ones, and the keys that have no reader left.
    /// </summary>
    public void Sweep(long items)
    {
        while (_staleItems > 0 && items > 0)
        {
            if (_swept <= 0 || _swept > _keys.Count)
                _swept = _keys.Count;

            _swept--;
            ref object readers = ref _keys.ValueAt(_swept);
            items -= AsSpan(ref readers).Length;
            (int live, int stale) = Count(AsSpan(ref readers));
            if (live == 0)
                RemoveAt(_swept, static (_, _) => { });
            else if (stale > 0)
                Rebuild(ref readers, capacity: live);
        }
    }

    /// <summary>Removes everything. The argument must include all trackers that have items.</summary>
    public void Clear(IEnumerable<ClientTracker> trackers)
    {
        foreach (ClientTracker tracker in trackers)
            tracker.Reader = null;

        _keys.Clear();
        ItemCount = 0;
        Bytes = 0;
        _staleItems = 0;
        _nextToEvict = 0;
        _swept = 0;
    }

    private static long ArrayBytesOf(object readers) =>
        readers is Reader?[] several ? HeapSize.Array(several.Length * IntPtr.Size) : 0;

    /// <summary>Views either form of a key's value as a span, without allocating.</summary>
    private static ReadOnlySpan<Reader?> AsSpan(ref object readers) => readers is Reader?[] several
        ? several.AsSpan() : new ReadOnlySpan<Reader?>(ref Unsafe.As<object, Reader?>(ref readers));

    private static (int Live, int Stale) Count(ReadOnlySpan<Reader?> readers)
    {
        int live = 0, stale = 0;
        foreach (Reader? reader in readers)
        {
            live += reader is { Tracker: not null } ? 1 : 0;
            stale += reader is { Tracker: null } ? 1 : 0;
        }

        return (live, stale);
    }

    /// <summary>Adds a reader to a key's value. Returns false if it is there already.</summary>
    private bool TryInsert(ref object readers, Reader reader)
    {
        if (AsSpan(ref readers).BinarySearch(reader, ById) >= 0)
            return false;

        bool isFull = AsSpan(ref readers)[^1] is not null;
        if (isFull)
        {
            // Grow by a quarter. A capacity of at least 2 makes the result an array.
            int live = Count(AsSpan(ref readers)).Live;
            Rebuild(ref readers, capacity: 2 + (live * 5 / 4));
        }

        Reader?[] several = (Reader?[])readers;
        int at = ~Array.BinarySearch(several, reader, ById);
        Array.Copy(several, at, several, at + 1, several.Length - at - 1);
        several[at] = reader;
        return true;
    }

    /// <summary>Gives a key's readers a new capacity, and drops the stale ones.</summary>
    private void Rebuild(ref object readers, int capacity)
    {
        Reader?[] kept = new Reader?[capacity];
        int count = 0;
        foreach (Reader? reader in AsSpan(ref readers))
        {
            if (reader is { Tracker: not null })
                kept[count++] = reader;
            else if (reader is not null)
                _staleItems--;
        }

        Bytes -= ArrayBytesOf(readers);
        readers = capacity == 1 ? kept[0]! : kept;
        Bytes += ArrayBytesOf(readers);
    }

    private void RemoveAt(int index, Action<ClientTracker, byte[]> onRemoved)
    {
        byte[] key = _keys.KeyArrayAt(index);
        object readers = _keys.ValueAt(index);
        _keys.RemoveAt(index);
        Bytes -= BytesOf(key.Length) + ArrayBytesOf(readers);
        foreach (Reader? reader in AsSpan(ref readers))
        {
            if (reader is { Tracker: { } tracker })
            {
                reader.Items--;
                ItemCount--;
                onRemoved(tracker, key);
            }
            else if (reader is not null)
            {
                _staleItems--;
            }
        }
    }

    /// <summary>Stands for a tracker in the table, so that stale items do not keep its connection alive.</summary>
    internal sealed class Reader(ClientTracker tracker, long id)
    {
        public long Id => id;

        /// <summary>Null once the tracker has left.</summary>
        public ClientTracker? Tracker { get; set; } = tracker;

        /// <summary>The number of keys that name this reader.</summary>
        public long Items { get; set; }
    }
}
