using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>The keys of one database that a client watches.</summary>
internal sealed class WatchedKeys(int database)
{
    public int Database => database;

    /// <summary>
    /// Maps each key to whether it existed at the time of WATCH. If a key had already expired by then, its later
    /// removal does not count as a modification.
    /// </summary>
    public Dict<bool> Keys { get; } = new();
}
