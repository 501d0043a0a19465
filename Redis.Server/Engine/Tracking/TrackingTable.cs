using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Tracking;

/// <summary>
/// Records which sessions have read which keys. The relation is kept in both directions, so that removing a key or a
/// session takes time in proportion to its own items, and leaves nothing behind.
/// </summary>
internal sealed class TrackingTable
{
    // The heap size of a set of readers, and of an element of any set with its average spare capacity.
    private const int SetBytes = 200;
    private const int ElementBytes = 32;

    private const int KeptElements = 16;

    // A key's value is its only reader, or else a set of at least two.
    private readonly Dict<object> _keys = new();

    // The index of the next key to evict. The newest key fills the gap, so a full table is a first-in, first-out ring.
    private int _hand;

    public int KeyCount => _keys.Count;

    /// <summary>The number of (key, session) pairs.</summary>
    public long ItemCount { get; private set; }

    /// <summary>An estimate of the table's size on the heap.</summary>
    public long Bytes { get; private set; }

    /// <summary>The size of a key that has one reader.</summary>
    public static long BytesOf(int keyLength) => HeapSize.Array(keyLength) + Dict<object>.BytesPerEntry + ElementBytes;

    public void Add(ReadOnlySpan<byte> key, TrackingSession session)
    {
        int index = _keys.GetOrAddIndex(key, out bool existed);
        if (!session.Keys.Add(_keys.KeyArrayAt(index)))
            return;

        ref object readers = ref _keys.ValueAt(index);
        Bytes -= existed ? BytesOf(key.Length, readers) : 0;
        if (readers is HashSet<TrackingSession> several)
            several.Add(session);
        else
            readers = existed ? new HashSet<TrackingSession> { (TrackingSession)readers, session } : session;

        Bytes += BytesOf(key.Length, readers);
        ItemCount++;
    }

    /// <summary>Removes a key if it is tracked, and passes each of its readers to a callback.</summary>
    public void Remove(ReadOnlySpan<byte> key, Action<TrackingSession, byte[]> onRemoved)
    {
        if (_keys.IndexOf(key) is >= 0 and int index)
            RemoveAt(index, onRemoved);
    }

    /// <summary>Removes an old key, and passes each of its readers to a callback.</summary>
    public void Evict(Action<TrackingSession, byte[]> onRemoved)
    {
        _hand = _hand < _keys.Count - 1 ? _hand : 0; // the last key is the newest
        RemoveAt(_hand++, onRemoved);
    }

    /// <summary>Removes a session's items, and the keys that only it has read.</summary>
    public void Remove(TrackingSession session)
    {
        foreach (byte[] key in session.Keys)
        {
            int index = _keys.IndexOf(key);
            ref object readers = ref _keys.ValueAt(index);
            Bytes -= BytesOf(key.Length, readers);
            if (readers is not HashSet<TrackingSession> several)
            {
                _keys.RemoveAt(index);
                continue;
            }

            RemoveAndTrim(several, session);
            readers = several.Count == 1 ? several.First() : several;
            Bytes += BytesOf(key.Length, readers);
        }

        ItemCount -= session.Keys.Count;
        session.ForgetKeys();
    }

    /// <summary>Removes everything. The argument must include all sessions that have items.</summary>
    public void Clear(IEnumerable<TrackingSession> sessions)
    {
        foreach (TrackingSession session in sessions)
            session.ForgetKeys();

        _keys.Clear();
        (ItemCount, Bytes, _hand) = (0, 0, 0);
    }

    private static long BytesOf(int keyLength, object readers) => BytesOf(keyLength)
        + (readers is HashSet<TrackingSession> several ? SetBytes + (((2L * several.Count) - 1) * ElementBytes) : 0);

    private static void RemoveAndTrim<T>(HashSet<T> set, T element)
    {
        set.Remove(element);
        set.TrimIfSparse(KeptElements);
    }

    private void RemoveAt(int index, Action<TrackingSession, byte[]> onRemoved)
    {
        (byte[] key, object readers) = (_keys.KeyArrayAt(index), _keys.ValueAt(index));
        _keys.RemoveAt(index);
        Bytes -= BytesOf(key.Length, readers);
        if (readers is HashSet<TrackingSession> several)
        {
            foreach (TrackingSession session in several)
                RemoveItem(session);
        }
        else
        {
            RemoveItem((TrackingSession)readers);
        }

        void RemoveItem(TrackingSession session)
        {
            RemoveAndTrim(session.Keys, key);
            ItemCount--;
            onRemoved(session, key);
        }
    }
}
