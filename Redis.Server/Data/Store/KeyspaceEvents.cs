namespace Redis.Server.Data;

/// <summary>
/// Classes of keyspace notifications, with the letters of notify-keyspace-events (KeyspaceEventClasses has the same
/// bits).
/// </summary>
[Flags]
internal enum EventClass
{
    /// <summary>g: commands of no type (DEL, EXPIRE, RENAME, …).</summary>
    Generic = 1 << 2,

    /// <summary>$</summary>
    String = 1 << 3,

    /// <summary>l</summary>
    List = 1 << 4,

    /// <summary>s</summary>
    Set = 1 << 5,

    /// <summary>h</summary>
    Hash = 1 << 6,

    /// <summary>z</summary>
    SortedSet = 1 << 7,

    /// <summary>x: a key expired.</summary>
    Expired = 1 << 8,

    /// <summary>e: a key was evicted.</summary>
    Evicted = 1 << 9,

    /// <summary>t</summary>
    Stream = 1 << 10,

    /// <summary>m: a read met an absent key.</summary>
    KeyMiss = 1 << 11,

    /// <summary>n: a key was created.</summary>
    New = 1 << 13,

    /// <summary>o: a key's whole value was replaced.</summary>
    Overwritten = 1 << 14,

    /// <summary>c: by one of another type.</summary>
    TypeChanged = 1 << 15,
}

/// <summary>
/// Gets the changes that entries make to keys, for WATCH, client tracking and keyspace notifications.
/// </summary>
internal interface IKeyspaceObserver
{
    /// <summary>The key's value changed, appeared or went (Redis's signalModifiedKey).</summary>
    void Modified(ReadOnlySpan<byte> key);

    /// <summary>All keys of a database went, or of all.</summary>
    void Flushed();

    /// <summary>A notification such as (String, "set", key).</summary>
    void Event(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key);

    /// <summary>A field that the next event of the class <see cref="EventClass.Hash"/> is about.</summary>
    void FieldChanged(ReadOnlySpan<byte> field)
    {
    }

    /// <summary>A field of a hash is about to go because it is due.</summary>
    void FieldExpires(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
    }
}
