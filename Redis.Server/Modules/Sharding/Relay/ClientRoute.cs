namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Routes one client's requests to the groups that own their keys, when raft.follower-proxy is on. The requests in
/// flight all go to one group. A request for another group waits until they are answered, so that requests take effect
/// in order. Network thread only.
/// </summary>
internal sealed class ClientRoute(CommandTable commands, ShardState shards, GroupRelay groups, ClientConnection client)
    : IConnectionRoute
{
    private readonly PayloadCommands _commands = new(commands);
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    // The table by which the requests in flight were routed.
    private ShardTable? _table;

    // The slot of the transaction's first WATCH.
    private int? _watchedSlot;

    /// <summary>The link that carries the requests; null while they go to this group.</summary>
    public RelayLink? Link { get; private set; }

    public bool IsRemote => Link is not null;

    /// <summary>Whether the latest request must be answered before the next one is routed.</summary>
    public bool MustDrainAfter { get; private set; }

    /// <summary>
    /// Whether the latest WATCH or EXEC goes to another group than the watched keys, so that it must fail with
    /// CROSSSLOT. The value is meaningless while no keys are watched.
    /// </summary>
    public bool IsCrossShard { get; private set; }

    public long SlotRevision { get; private set; }

    private bool IsWatching => client.Requests.Watches is not null;

    /// <summary>
    /// Chooses the link for a request. Returns false if the earlier requests must be answered first. The caller then
    /// passes the same request again, so whatever is recorded before that return must be safe to repeat. The client is
    /// idle if all its earlier requests have been answered.
    /// </summary>
    public bool TryEnter(in UnwrappedRequest request, bool isIdle)
    {
        Affinity.Require(ThreadRole.Network);
        MustDrainAfter = false;
        Command? command = request.Outermost;
        bool isExec = command is not null && TransactionControl.IsExec(command);

        // This node answers unknown and local commands, and queues those within MULTI, so they need no route.
        if (command is null or LocalCommand || (client.Transaction.IsOpen && !isExec))
            return true;

        if (!isIdle && IsRedirectUnanswered())
            return false;

        long revision = shards.Revision; // read before the table, so that it is not the newer one

        // Without a table, this group is alone and has all slots.
        if (shards.Table is not { } table)
        {
            Link = null;
            return true;
        }

        int? keySlot = SlotOf(command, request.Sent, isExec);
        int? slot = keySlot ?? SlotOfToken(request);
        ShardGroup group = GroupOf(slot, table);

        // A slot has no stable owner while it migrates, or if it is unassigned.
        bool isMoving = slot is { } moving && table.Owner(moving, SlotRole.Stable) is null;
        RelayLink? link = group == table.Own ? null : groups.LinkTo(group);

        TrackWatches(command, isExec, slot, table);

        // Suppose that a slot migrates from A to B, and A answers WATCH with ASK because the key has left. This node
        // repeats the WATCH at B, and records that link in WatchedAt. The table still names A, but only B can check the
        // watched key. Without a redirect, WatchedAt is null.
        bool needsAsking = false;
        if (isExec && IsWatching && client.Requests.Routing.WatchedAt is { } watchedAt)
        {
            link = watchedAt; // EXEC must use the link to which the WATCH was redirected
            needsAsking = isMoving; // an importing group serves the slot only after ASKING
        }

        // A request for a migrating slot may be redirected, so it must be the only request in flight.
        bool changesRoute = link != Link || table != _table;
        if (!isIdle && (isMoving || changesRoute))
            return false;

        // After earlier requests, a change of any slot would refuse the EXEC as Rerouted, and its retry has no watches.
        bool mayBeRerouted = !isIdle && (link is not null || client.Lifecycle.IsBehindProxy);
        if (isExec && IsWatching && mayBeRerouted)
            return false;

        // A redirect of WATCH replaces the client's watched keys, and a relayed EXEC may be refused and sent again.
        MustDrainAfter = isMoving || command.Has(CommandTraits.Watches) || (isExec && link is not null);
        Link = link;
        _table = table;
        SlotRevision = link is null ? revision : 0;
        client.IsAsking |= needsAsking;
        if (link is not null && keySlot is not null)
            client.Requests.Routing.HasRelayedKeys = true;

        return true;
    }

    /// <summary>Sends the requests that were routed to another group. Call it only while IsRemote is true.</summary>
    public void Submit() => groups.Submit(client.Requests, Link!);

    // The slot's owner, or the source of its migration. Without a slot or an owner, it is this node's group.
    private static ShardGroup GroupOf(int? slot, ShardTable table) =>
        (slot is { } known ? table.Serving(known) : null) ?? table.Own;

    private bool IsRedirectUnanswered() =>
        client.Requests.Routing.Redirect is { } redirect && redirect.Number > client.Requests.LastAnswered;

    /// <summary>
    /// A transaction must run in the group that has its watched keys. So this records the slot of its first WATCH, and
    /// sets IsCrossShard at each later WATCH and at the EXEC.
    /// </summary>
    private void TrackWatches(Command command, bool isExec, int? slot, ShardTable table)
    {
        // Only the first WATCH may be redirected, or the watched keys would be split between two groups.
        bool isWatch = command.Has(CommandTraits.Watches);
        client.Requests.Routing.IsFirstWatch = isWatch && !IsWatching;

        if ((isExec || isWatch) && IsWatching)
        {
            // Look up both slots in the current table. If the watched slot has moved since the WATCH, the EXEC goes to
            // its new owner. That group has not seen the WATCH, and aborts the transaction.
            IsCrossShard = slot is not null && GroupOf(slot, table) != GroupOf(_watchedSlot, table);
        }
        else if (isWatch)
        {
            OnFirstWatch(slot);
        }
    }

    private void OnFirstWatch(int? slot)
    {
        IsCrossShard = false;
        _watchedSlot = slot;
        client.Requests.Routing.WatchedAt = null;
        client.Requests.Routing.WatchedInGroup = null;
    }

    /// <summary>Returns null for a request that stays in this group: it has no keys, or follows ASKING.</summary>
    private int? SlotOf(Command command, CommandArgs args, bool isExec)
    {
        if (client.IsAsking)
            return null;
        if (command == FenceRules.Row)
            return FenceRules.SlotOf(client.Commands, args);
        if (isExec && SlotOfQueued() is { } queued)
            return queued;
        return _commands.FirstSlot(command, args);
    }

    private int? SlotOfToken(in UnwrappedRequest request)
    {
        if (client.IsAsking || !OnceRules.HasToken(client, request))
            return null;

        bool belongs = request.Command is { } command && command.Accepts(request.Args.Count)
            && KeylessRequests.BelongsToTokenSlot(client, command, request.Args);
        return belongs ? KeylessRequests.TokenSlot : null;
    }

    /// <summary>
    /// The slot of the first key among the commands that MULTI has queued; null if they have no keys.
    /// </summary>
    private int? SlotOfQueued()
    {
        foreach ((Command command, byte[] frame) in client.Transaction.Frames)
        {
            _parser.Parse(frame, out _);
            if (_commands.FirstSlot(command, _parser.Args(frame)) is { } slot)
                return slot;
        }

        return null;
    }
}
