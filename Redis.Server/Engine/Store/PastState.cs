using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// The keys as they were at a place in the <see cref="ChangeJournal"/>, for one read. While it is set as
/// <see cref="Databases.Past"/>, each lookup asks it first. That also covers the keys that scripts and SORT find while
/// they run.
/// </summary>
internal sealed class PastState(ChangeJournal journal, JournalPoint point)
{
    // The old values of the changed keys that the read has looked up, and the numbers of their first items.
    private readonly HashSet<long> _restored = [];
    private Databases? _old;

    /// <summary>Whether the read has needed something that is no longer known, so that its reply is void.</summary>
    public bool IsIncomplete { get; private set; }

    /// <summary>Whether a script has called a command that writes, which was refused.</summary>
    public bool HasRefusedWrite { get; set; }

    /// <summary>The database in which to look a key up in place of the present one; null if it is unchanged.</summary>
    public Keyspace? FindHolder(int database, KeyTable keys, ReadOnlySpan<byte> key)
    {
        long first = journal.FindNext(database, key, point.Item, out JournalItem item);
        while (first != JournalItems.NotFound && item.Kind == JournalKind.Marks)
            first = journal.FindNext(database, key, first + 1, out item);

        if (first == JournalItems.NotFound)
            return null;

        _old ??= new Databases { Now = point.Time };
        Keyspace old = _old[database];
        if (!_restored.Add(first))
            return old;

        if (!journal.TryRead(first, out RedisValue value, out long expiry))
            IsIncomplete = true;
        else if (item.Kind == JournalKind.Large)
            value = FindLargeValue(database, keys, key, first);

        if (!value.IsNone)
            old.TryLoad(key.ToArray(), value, expiry);

        return old;
    }

    /// <summary>The number of the first item that breaks a watch of a key; long.MaxValue if there is none.</summary>
    public long FindBreakOfWatch(int database, ReadOnlySpan<byte> key)
    {
        for (long at = point.Item;
            (at = journal.FindNext(database, key, at, out JournalItem item)) != JournalItems.NotFound; at++)
        {
            if ((item.Marks & JournalMarks.BreaksWatch) != 0)
                return at;
        }

        return long.MaxValue;
    }

    /// <summary>Whether a script has entered the cache only since. The digest must be in lower case.</summary>
    public bool IsScriptNewer(ReadOnlySpan<byte> digest) =>
        journal.FindNext(ChangeJournal.ScriptDatabase, digest, point.Item, out _) != JournalItems.NotFound;

    /// <summary>For a command about a key's memory or usage. Returns false if the key may have changed.</summary>
    public bool RequireUnchanged(int database, ReadOnlySpan<byte> key)
    {
        IsIncomplete |= journal.FindNext(database, key, point.Item, out _) != JournalItems.NotFound;
        return !IsIncomplete;
    }

    /// <summary>For a command that sees all keys without looking them up, such as SCAN.</summary>
    public void RequireUnchangedKeys() => IsIncomplete |= journal.KeysChangedAt > point.Item;

    public void RequireUnchangedScripts() => IsIncomplete |= journal.CodeChangedAt.Scripts > point.Item;

    public void RequireUnchangedFunctions() => IsIncomplete |= journal.CodeChangedAt.Functions > point.Item;

    /// <summary>A large value is not kept, but it is still there if only its expiry has changed.</summary>
    private RedisValue FindLargeValue(int database, KeyTable keys, ReadOnlySpan<byte> key, long from)
    {
        for (long at = from;
            (at = journal.FindNext(database, key, at, out JournalItem item)) != JournalItems.NotFound; at++)
        {
            if ((item.Marks & JournalMarks.ValueChanged) != 0)
            {
                IsIncomplete = true;
                return default;
            }
        }

        return keys.ValueAt(keys.IndexOf(key));
    }
}
