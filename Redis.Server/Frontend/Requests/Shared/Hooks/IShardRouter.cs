using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The server's interface to the sharding module, which divides the hash slots among several Raft groups and relays
/// requests between them. Without a router, this group serves all slots.
/// </summary>
internal interface IShardRouter : IReplyRouter
{
    /// <summary>Whether sharding is configured, even if the node knows no other group yet. Thread-safe.</summary>
    bool IsEnabled { get; }

    /// <summary>The groups and their slots; null while this group is alone and has all slots. Thread-safe.</summary>
    ITopology? Topology { get; }

    /// <summary>Whether a reply about slot ownership may have to wait for this node to catch up. Thread-safe.</summary>
    bool MayDeferSlotQueries { get; }

    /// <summary>
    /// Calls <c>answer</c> to write a reply about slot ownership. A restarted node may know only stale owners, so it
    /// defers the call until it has caught up, and replies with an error if it cannot.
    /// </summary>
    LocalResult AnswerWhenCaughtUp(ClientConnection client, RespWriter reply, Action<RespWriter> answer);

    /// <summary>
    /// The route for a connection's next requests; null if they all go to this group. Network thread only.
    /// </summary>
    IConnectionRoute? RouteOf(ClientConnection client);

    /// <summary>Whether the client takes several groups for one server. Network thread only.</summary>
    bool SpansGroups(RequestQueue queue);

    /// <summary>
    /// The error for a request without keys that this group alone would answer wrongly, or null. The command is the one
    /// inside RAFT.ONCE. Network thread only.
    /// </summary>
    byte[]? RefusalOf(ClientConnection client, Command command, CommandArgs args, bool hasToken);

    /// <summary>
    /// The error for a subscription that would miss the keyspace notifications of other groups, or null. Apply thread
    /// only.
    /// </summary>
    string? RefusalOfSubscription(RequestQueue queue, SubscriptionKind kind, byte[][] names);

    /// <summary>Passes RAFT.RELEASE on to the groups to which this node relays. Network thread only.</summary>
    void ReleaseElsewhere(ClientConnection client, CommandArgs args);

    /// <summary>
    /// Backpressure: completes when the connections to other groups can take more requests. Thread-safe.
    /// </summary>
    Task WaitForCapacityAsync();

    /// <summary>
    /// Unblocks a client whose blocking command waits in another group. Returns false if the client has no such
    /// command. Thread-safe.
    /// </summary>
    bool Unblock(RequestQueue queue, UnblockReason reason);

    /// <summary>Serves a connection on which another node relays its clients' requests.</summary>
    IPeerReceiver AcceptRelay(Transport transport, string address);
}

/// <summary>
/// Decides which group receives a connection's requests. The properties describe the request last passed to
/// <see cref="TryEnter"/>. Network thread only.
/// </summary>
internal interface IConnectionRoute
{
    /// <summary>Whether the latest request goes to another group.</summary>
    bool IsRemote { get; }

    /// <summary>
    /// Whether the latest request must be answered before the next one is staged, because it may be redirected, as one
    /// for a migrating slot may.
    /// </summary>
    bool MustDrainAfter { get; }

    /// <summary>
    /// Whether the latest WATCH or EXEC goes to a different group than the keys that are already watched.
    /// </summary>
    bool IsCrossShard { get; }

    /// <summary>The revision of the slots by which the latest request stays in this group; 0 if it does not.</summary>
    long SlotRevision { get; }

    /// <summary>Routes a request. Returns false if it must wait until all earlier requests are answered.</summary>
    bool TryEnter(in UnwrappedRequest request, bool isIdle);

    /// <summary>Sends staged requests to the other group, while <see cref="IsRemote"/> is true.</summary>
    void Submit();
}
