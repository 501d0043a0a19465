namespace Redis.Server.Modules.Sharding;

/// <summary>
/// One client's routing state, kept in its RequestQueue. A request is "relayed" when this node sends it to another
/// shard group for the client. It is "redirected" when this node sends it again after a refusal such as MOVED or ASK.
/// </summary>
internal sealed class RoutingState
{
    /// <summary>Chooses the shard group for each request. ShardingService creates it on first use.</summary>
    public ClientRoute? Route { get; set; }

    /// <summary>The tick count at which the latest batch was relayed.</summary>
    public long RelayedAt { get; set; }

    /// <summary>The number of the latest request that was routed to another group. Network thread only.</summary>
    public long LastRelayed { get; set; }

    /// <summary>Whether a request with keys has gone to another group, which a cluster client would avoid.</summary>
    public bool HasRelayedKeys { get; set; }

    /// <summary>The latest request that was redirected. Written on the apply thread.</summary>
    public RedirectState? Redirect { get; set; }

    /// <summary>
    /// The link to which the client's WATCH was redirected, or null. Set on the apply thread before the WATCH is
    /// answered, and reset when the first WATCH of the next transaction is routed.
    /// </summary>
    public RelayLink? WatchedAt { get; set; }

    /// <summary>The id of the group to which the transaction's first WATCH was relayed; null if it was not.</summary>
    public string? WatchedInGroup { get; set; }

    /// <summary>
    /// The number of the latest EXEC that was not relayed, only because its watches had ended with their circuit.
    /// </summary>
    public long ExecWithLostWatch { get; set; }

    /// <summary>Whether the WATCH in flight is the first of its transaction.</summary>
    public bool IsFirstWatch { get; set; }
}

/// <summary>A request that is being redirected.</summary>
/// <param name="Number">Its sequence number among all requests of its client.</param>
/// <param name="Deadline">The tick count at which retries end.</param>
/// <param name="DeadlineIfGone">The same if its client has left.</param>
/// <param name="IsForCoordinator">
/// Whether it changes cluster-wide state such as users, and so goes to the coordinator group instead of a key's owner.
/// </param>
internal sealed record RedirectState(long Number, long Deadline, long DeadlineIfGone, bool IsForCoordinator)
{
    /// <summary>Whether its first attempt already went to another group.</summary>
    public bool BeganRelayed { get; init; }

    /// <summary>
    /// For a pop that may have run: the tick count until which it is sent again with its token. Otherwise null.
    /// </summary>
    public long? InDoubtUntil { get; set; }

    /// <summary>The number of consecutive redirects.</summary>
    public int Hops { get; set; }

    /// <summary>The last delay before a retry, in milliseconds.</summary>
    public int Delay { get; set; }
}
