using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Maps the WATCHed keys of a database to their watchers. A watcher is either a client of this node (a local watcher),
/// or a pending transaction whose keys all nodes watch (<see cref="Commands.ReplicatedWatches"/>). Marking a watcher
/// dirty makes its EXEC fail.
/// </summary>
internal sealed class WatchTable(int database)
{
    private readonly Dict<List<WatchSet>> _watchers = new();

    public bool IsEmpty => _watchers.Count == 0;

    /// <summary>The number of keys that at least one client of this node watches.</summary>
    public int Count { get; private set; }

    public void Add(ReadOnlySpan<byte> key, WatchSet watches)
    {
        ref List<WatchSet> watchers = ref _watchers.GetOrAdd(key, out bool existed);
        if (!existed)
            watchers = [];
        if (IsOnlyLocalWatcher(watches, watchers))
            Count++;

        watchers.Add(watches);
    }

    public void Remove(WatchedKeys keys, WatchSet watches)
    {
        for (int i = 0; i < keys.Keys.Count; i++)
        {
            int index = _watchers.IndexOf(keys.Keys.KeyAt(i));
            if (index < 0 || !_watchers.ValueAt(index).RemoveInstance(watches))
                continue;
            if (IsOnlyLocalWatcher(watches, _watchers.ValueAt(index)))
                Count--;

            if (_watchers.ValueAt(index).Count == 0)
                _watchers.RemoveAt(index);
        }
    }

    public void Invalidate()
    {
        for (int index = 0; index < _watchers.Count; index++)
            OnModified(_watchers.KeyAt(index));
    }

    /// <summary>Marks the watches of a modified, created or deleted key dirty.</summary>
    public void OnModified(ReadOnlySpan<byte> key)
    {
        int index = _watchers.IndexOf(key);
        if (index < 0)
            return;
        foreach (WatchSet watches in _watchers.ValueAt(index))
            watches.MarkDirty();
    }

    public void OnExpired(ReadOnlySpan<byte> key) => MarkDirtyIfExisted(key);

    /// <summary>
    /// Marks the watches of a key that disappears dirty, except where the key was already absent or expired at the time
    /// of WATCH.
    /// </summary>
    private void MarkDirtyIfExisted(ReadOnlySpan<byte> key)
    {
        int index = _watchers.IndexOf(key);
        if (index < 0)
            return;
        foreach (WatchSet watches in _watchers.ValueAt(index))
        {
            bool existedAtWatch = watches.GetKeys(database)!.Keys.Find(key);
            if (existedAtWatch)
                watches.MarkDirty();
        }
    }

    /// <summary>Handles a flush: marks dirty the watches of keys that existed at WATCH.</summary>
    public void OnFlushed()
    {
        for (int index = 0; index < _watchers.Count; index++)
            MarkDirtyIfExisted(_watchers.KeyAt(index));
    }

    /// <summary>
    /// Handles a replacement of the database's content: marks dirty the watches of keys that existed at WATCH or exist
    /// in <paramref name="next"/>.
    /// </summary>
    public void OnSwapping(Keyspace next)
    {
        for (int index = 0; index < _watchers.Count; index++)
        {
            ReadOnlySpan<byte> key = _watchers.KeyAt(index);
            if (next.Peek(key).IsNone)
                MarkDirtyIfExisted(key);
            else
                OnModified(key);
        }
    }

    /// <summary>Whether the set is local and none of the others is. The list must not contain the set.</summary>
    private static bool IsOnlyLocalWatcher(WatchSet watches, List<WatchSet> others) =>
        watches.IsLocal && !others.Exists(static other => other.IsLocal);
}
