namespace Redis.Server.Modules.Sharding;

/// <summary>A request that has to find its group.</summary>
/// <param name="Number">Its number in the client's stream.</param>
/// <param name="Until">When it gives up (<see cref="Environment.TickCount64"/>).</param>
internal sealed record Pursuit(long Number, long Until)
{
    /// <summary>How often it was sent from one node to another in a row.</summary>
    public int Hops { get; set; }

    /// <summary>The last pause before it was asked again, in milliseconds.</summary>
    public int Pause { get; set; }
}
