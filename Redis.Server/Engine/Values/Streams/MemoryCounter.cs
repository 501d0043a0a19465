namespace Redis.Server.Engine.Values;

/// <summary>
/// The memory use of one stream. Its tables, groups and consumers share this counter and update it as they change.
/// </summary>
internal sealed class MemoryCounter
{
    public long Bytes { get; set; }
}
