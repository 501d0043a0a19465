using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>Classes of keyspace notifications; the letters are those of Redis's notify-keyspace-events.</summary>
[Flags]
internal enum EventClass
{
    None = 0,
    Keyspace = 1 << 0,   // K
    Keyevent = 1 << 1,   // E
    Generic = 1 << 2,    // g
    String = 1 << 3,     // $
    List = 1 << 4,       // l
    Set = 1 << 5,        // s
    Hash = 1 << 6,       // h
    SortedSet = 1 << 7,  // z
    Expired = 1 << 8,    // x
    Evicted = 1 << 9,    // e
    Stream = 1 << 10,    // t
    KeyMiss = 1 << 11,   // m
    Module = 1 << 12,    // d
    New = 1 << 13,       // n
    Overwritten = 1 << 14,      // o
    TypeChanged = 1 << 15,      // c
    Array = 1 << 16,            // a: accepted, but this server lacks Redis's array type
    Subkeyspace = 1 << 17,      // S
    Subkeyevent = 1 << 18,      // T
    SubkeyspaceItem = 1 << 19,  // I
    SubkeyspaceEvent = 1 << 20, // V

    /// <summary>"A": all event classes except key misses and the new, overwritten and type-changed events.</summary>
    All = Generic | String | List | Set | Hash | SortedSet | Expired | Evicted | Stream | Module | Array,

    /// <summary>The channels whose messages include hash field names.</summary>
    SubkeyChannels = Subkeyspace | Subkeyevent | SubkeyspaceItem | SubkeyspaceEvent,

    /// <summary>All channel kinds. Nothing is published unless at least one is enabled.</summary>
    Channels = Keyspace | Keyevent | SubkeyChannels,
}

/// <summary>
/// Receives the changes that log entries make to keys, for WATCH, client tracking and keyspace notifications.
/// </summary>
internal interface IKeyspaceObserver
{
    /// <summary>A key was modified, created or deleted (Redis's signalModifiedKey).</summary>
    void OnModified(ReadOnlySpan<byte> key);

    /// <summary>A key or some of its fields were removed because they have expired.</summary>
    void OnExpired(ReadOnlySpan<byte> key) => OnModified(key);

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

    /// <summary>A hash is about to be removed as a whole, because all its fields have expired.</summary>
    void OnAllFieldsExpiring(HashValue hash)
    {
    }

    /// <summary>An expired hash field is about to be removed.</summary>
    void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
    }
}
