namespace Redis.Server.Engine;

/// <summary>
/// Classes of keyspace notifications, each with its letter in notify-keyspace-events. The option's enum,
/// KeyspaceEventClasses, uses the same bit values.
/// </summary>
[Flags]
internal enum EventClass
{
    /// <summary>g: commands that apply to any type (DEL, EXPIRE, RENAME, …).</summary>
    Generic = 1 << 2,

    /// <summary>$: string commands.</summary>
    String = 1 << 3,

    /// <summary>l: list commands.</summary>
    List = 1 << 4,

    /// <summary>s: set commands.</summary>
    Set = 1 << 5,

    /// <summary>h: hash commands.</summary>
    Hash = 1 << 6,

    /// <summary>z: sorted set commands.</summary>
    SortedSet = 1 << 7,

    /// <summary>x: a key expired.</summary>
    Expired = 1 << 8,

    /// <summary>e: a key was evicted.</summary>
    Evicted = 1 << 9,

    /// <summary>t: stream commands.</summary>
    Stream = 1 << 10,

    /// <summary>m: a read did not find its key.</summary>
    KeyMiss = 1 << 11,

    /// <summary>n: a key was created.</summary>
    New = 1 << 13,

    /// <summary>o: a key's whole value was replaced.</summary>
    Overwritten = 1 << 14,

    /// <summary>c: a key's value was replaced by one of another type.</summary>
    TypeChanged = 1 << 15,
}

/// <summary>
/// Receives the changes that log entries make to keys, for WATCH, client tracking and keyspace notifications.
/// </summary>
internal interface IKeyspaceObserver
{
    /// <summary>A key was modified, created or deleted (Redis's signalModifiedKey).</summary>
    void OnModified(ReadOnlySpan<byte> key);

    /// <summary>One database or all databases were flushed.</summary>
    void OnFlushed();

    /// <summary>A notification such as (String, "set", key).</summary>
    void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key);

    /// <summary>
    /// A hash field has changed. Such fields are collected, and reported with the next <see cref="OnEvent"/> of the
    /// class <see cref="EventClass.Hash"/>.
    /// </summary>
    void OnFieldChanged(ReadOnlySpan<byte> field)
    {
    }

    /// <summary>An expired hash field is about to be removed.</summary>
    void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
    }
}
