namespace Redis.Server.Engine.Values;

/// <summary>
/// The memory use of one stream. Its tables, groups and consumers share this counter and update it as they change.
/// </summary>
internal sealed class MemoryCounter
{
    /// <inheritdoc cref="RedisObject.MemoryBytes"/>
    public long Bytes { get; set; }

    /// <inheritdoc cref="RedisObject.CountedBytes"/>
    public long CountedBytes { get; set; }

    /// <summary>Adds a group or a consumer, or subtracts it if <paramref name="sign"/> is -1.</summary>
    public void AddOwner(long nominalBytes, int sign = 1)
    {
        const int tableBytes = 200; // its empty table of pending entries
        Bytes += sign * nominalBytes;
        CountedBytes += sign * (nominalBytes + tableBytes);
    }
}
