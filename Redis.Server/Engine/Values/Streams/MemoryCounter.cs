namespace Redis.Server.Engine.Values;

/// <summary>
/// The memory use of one stream. Its tables, groups and consumers share this counter and update it as they change.
/// </summary>
internal sealed class MemoryCounter
{
    /// <summary>The nominal size.</summary>
    public long Bytes { get; set; }

    /// <summary>The size that counts towards maxmemory.</summary>
    public long CountedBytes { get; set; }

    /// <summary>Adds a group or a consumer, or subtracts it if <paramref name="sign"/> is -1.</summary>
    public void AddGroupOrConsumer(long objectBytes, int sign = 1)
    {
        // Each owns a table of pending entries. Only maxmemory counts the empty table, because the result of
        // MEMORY USAGE must stay the same for the scripts in old logs.
        const int tableBytes = 200;
        Bytes += sign * objectBytes;
        CountedBytes += sign * (objectBytes + tableBytes);
    }
}
