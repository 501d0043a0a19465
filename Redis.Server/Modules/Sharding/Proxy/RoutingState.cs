namespace Redis.Server.Modules.Sharding;

/// <summary>What the router remembers about one client.</summary>
internal sealed class RoutingState
{
    public ClientRoute? Route { get; set; }

    /// <summary>The latest request that was redirected. Written on the apply thread.</summary>
    public Pursuit? Pursuit { get; set; }

    /// <summary>
    /// The link to which the client's WATCH was redirected, or null. Set on the apply thread before the WATCH is
    /// answered, and reset when the next one is staged.
    /// </summary>
    public ProxyLink? WatchedAt { get; set; }

    /// <summary>Whether nothing was watched before the WATCH in flight.</summary>
    public bool IsFirstWatch { get; set; }
}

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
