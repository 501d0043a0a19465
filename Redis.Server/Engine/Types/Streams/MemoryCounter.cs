namespace Redis.Server.Engine;

/// <summary>The total memory of one value, which each of its parts updates.</summary>
internal sealed class MemoryCounter
{
    public long Bytes { get; set; }
}
