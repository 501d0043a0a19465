namespace Redis.Server.Engine;

/// <summary>The keys of one database that a client watches.</summary>
internal sealed class WatchedKeys(int database)
{
    public int Database => database;

    /// <summary>Whether each key existed at WATCH. Removing a key that did not exist is not a modification.</summary>
    public Dict<bool> Keys { get; } = new();

    /// <summary>Whether any of the keys existed at WATCH.</summary>
    public bool AnyExisted { get; set; }
}
