namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Follows MOVED, ASK and TRYAGAIN on a client's behalf, so that with raft.follower-proxy the client needs no cluster
/// support. Even without that option, this class forwards changes of users and functions to the coordinator. A request
/// is retried only when all earlier requests are answered. Apply thread only.
/// </summary>
/// <remarks>
/// TryRetry handles a retryable error reply by the first row that applies:
/// <code>
/// one of the first three redirects in a row          resend at once
/// the first refusal of a change for the coordinator  resend at once, to the coordinator
/// Rerouted, which has kept it behind earlier ones    resend at once
/// any refusal before the request's deadline          resend after a delay, which doubles each time
/// any refusal after the deadline                     the client gets an error
/// </code>
/// A pop with this node's token is also sent again if its outcome is unknown, while its reply is surely stored.
/// </remarks>
internal sealed class Redirections(GroupRelay relay, ShardState shards, CommandTable table, ServerOptions options,
    ServerApplyLoop applyLoop, Func<string?> ownLeader)
{
    // Up to this many consecutive redirects are followed without a delay. A longer chain means that the groups' slot
    // tables disagree, so further retries back off.
    private const int ImmediateHops = 3;
    private const int MinDelayMilliseconds = 20;
    private const int MaxDelayMilliseconds = 200;

    private readonly PayloadCommands _commands = new(table);

    /// <summary>
    /// Examines the reply to a client's oldest request (the head), and resends the request, now or after a delay, if
    /// the reply is a retryable refusal. The reply to each retry comes here again. Returns false if the caller must
    /// pass the reply on to the client.
    /// </summary>
    public bool TryFollow(RequestQueue queue, ReadOnlySpan<byte> reply, ReadOnlyMemory<byte> payload)
    {
        Affinity.Require(ThreadRole.Apply);

        // If another node has relayed the request here (IsRelayed), that node gets the refusal and follows it.
        if (queue.Client.IsRelayed)
            return false;

        if (queue.Lifecycle is not { SendsReplies: true, MayPropose: true, IsLeftToProxy: false })
            return false;
        if (Refusal.ParseRelayed(reply) is not { } refusal || queue.Head is not { } head)
            return false;

        RoutingState routing = queue.Routing;

        // The state of this request's earlier attempts; null at its first refusal.
        RedirectState? earlier = routing.Redirect?.Number == head.Number ? routing.Redirect : null;

        ReadOnlySpan<byte> token = refusal.Is(Refusal.InDoubt) ? RelayPayloads.TokenOf(head, payload.Span) : default;
        bool hidesOutcome = earlier?.InDoubtUntil is not null && (refusal.IsAboutNode || refusal.Is(Refusal.Busy));
        if (!refusal.Has(RefusalTraits.Retryable) && token.IsEmpty && !hidesOutcome)
            return false;

        // A group that is not the coordinator refuses a change of users or functions with NoCoordinator.
        bool isForCoordinator = earlier?.IsForCoordinator ?? (refusal == Refusal.NoCoordinator);
        if (!MayRedirect(head, routing, isForCoordinator))
            return false;

        RedirectState state = earlier ?? NewRedirectState(head, routing, isForCoordinator);
        routing.Redirect = state;
        if (!token.IsEmpty)
            state.InDoubtUntil ??= EndOfDoubt(head, token);

        return TryRetry(queue, head, payload, refusal, state, isFirstRefusal: earlier is null);
    }

    /// <summary>A blocking command may have waited for long, so its reply is no older than the failure.</summary>
    private long EndOfDoubt(ClientRequest pop, ReadOnlySpan<byte> token) =>
        (pop.MayBlock ? Platform.TickCount : RelayPayloads.TimeOf(token)) + (options.Data.OnceRetention / 2);

    private bool TryRetry(RequestQueue queue, ClientRequest head, ReadOnlyMemory<byte> payload, Refusal refusal,
        RedirectState state, bool isFirstRefusal)
    {
        if (Platform.TickCount >= state.InDoubtUntil)
            return GiveUp(queue, head, payload, refusal, state);

        // Only a redirect, such as MOVED or ASK, has an address.
        string? address = refusal.Address;
        state.Hops = address is null ? 0 : state.Hops + 1;
        bool isEarlyHop = state.Hops is > 0 and <= ImmediateHops;
        bool isFirstAttemptAtCoordinator = state.IsForCoordinator && isFirstRefusal;
        bool isAsk = refusal.Is(Refusal.Ask);
        if (isEarlyHop || isFirstAttemptAtCoordinator || (isFirstRefusal && refusal == Refusal.Rerouted))
        {
            AwaitAnotherReply(head, payload, isAsk);
            Send(queue, state, address);
            return true;
        }

        long deadline = queue.Lifecycle.IsGone ? state.DeadlineIfGone : state.InDoubtUntil ?? state.Deadline;
        if (Platform.TickCount < deadline)
        {
            // After a delay, only the address of an ASK is used. Otherwise Send chooses the group anew.
            AwaitAnotherReply(head, payload, isAsk);
            SendAfterBackoff(queue, state, isAsk ? address : null);
            return true;
        }

        return GiveUp(queue, head, payload, refusal, state);
    }

    /// <summary>
    /// Ends the retries. Returns false if the client is to get the last refusal. For a change of users or functions,
    /// the clearer NoCoordinator is injected instead, which comes back here through TryFollow and is then passed on.
    /// Likewise, a pop that may have run gets NoReply, because a refusal would claim that it has not.
    /// </summary>
    private bool GiveUp(
        RequestQueue queue, ClientRequest head, ReadOnlyMemory<byte> payload, Refusal refusal, RedirectState state)
    {
        Refusal last = state.IsForCoordinator ? Refusal.NoCoordinator
            : state.InDoubtUntil is not null ? Refusal.NoReply
            : refusal;
        if (refusal.Is(last))
            return false;

        // Nothing is resent, but only a request that awaits a reply accepts the injected one.
        AwaitAnotherReply(head, payload, needsAsking: refusal.Is(Refusal.Ask));
        InjectReply(queue, last.Reply);
        return true;
    }

    /// <summary>
    /// A transaction and all its watched keys must be in one group. So an EXEC with watched keys is not forwarded to
    /// the coordinator, and only a transaction's first WATCH is redirected.
    /// </summary>
    private bool MayRedirect(ClientRequest request, RoutingState routing, bool isForCoordinator)
    {
        if (isForCoordinator)
            return request.Watches is null;

        bool isLaterWatch = IsWatch(request) && !routing.IsFirstWatch;
        return relay.IsEnabled && !isLaterWatch;
    }

    /// <summary>Makes a request wait for another reply, and strips the last attempt's headers and ASKING.</summary>
    private static void AwaitAnotherReply(ClientRequest request, ReadOnlyMemory<byte> payload, bool needsAsking)
    {
        ReadOnlySpan<byte> plain = Envelope.WithoutLogHeaders(payload.Span);
        RequestHeaders headers = RequestHeaders.Take(ref plain);
        headers.IsAsking = needsAsking;
        request.MarkRelayed(headers.Wrap(plain));
    }

    private void SendAfterBackoff(RequestQueue queue, RedirectState state, string? address)
    {
        state.Delay = Math.Clamp(2 * state.Delay, MinDelayMilliseconds, MaxDelayMilliseconds);
        Platform.Delay(TimeSpan.FromMilliseconds(state.Delay)).ConfigureAwait(false).GetAwaiter()
            .OnCompleted(() => applyLoop.Post(() => Send(queue, state, address)));
    }

    private static bool IsWatch(ClientRequest request) => request.Command?.Has(CommandTraits.Watches) == true;

    /// <summary>Sets the deadlines for a request's retries, at its first refusal.</summary>
    private RedirectState NewRedirectState(ClientRequest request, RoutingState routing, bool isForCoordinator)
    {
        long now = Platform.TickCount;
        long timeout = (long)RetryTimeout(isForCoordinator).TotalMilliseconds;

        // If the request's outage policy is to keep waiting after a timeout, it is also retried for longer.
        bool outlastsTimeout =
            !isForCoordinator && OutageRules.Waits(OutageEvent.Timeout, request.Policy, mayCommit: false);
        long deadline = now + (outlastsTimeout ? OutageRules.TimeoutsUntilExpiry * timeout : timeout);
        long deadlineIfGone = DeadlineIfGone(request, routing, now, timeout);
        return new RedirectState(request.Number, deadline, deadlineIfGone, isForCoordinator)
        {
            BeganRelayed = request.WasRelayed,
        };
    }

    private TimeSpan RetryTimeout(bool isForCoordinator) =>
        isForCoordinator ? options.Raft.ConnectionTimeout + options.Raft.ResponseTimeout
        : options.Raft.ForwardingTimeout;

    /// <summary>The deadline that replaces the usual one once the client seems to have left.</summary>
    private static long DeadlineIfGone(ClientRequest request, RoutingState routing, long now, long timeout)
    {
        // A blocking command gets no time, because it could pop an element that nobody receives.
        if (request.MayBlock)
            return now;

        // The client may only have closed its sending side, so its request still gets one timeout.
        long submittedAt = request.WasRelayed ? routing.RelayedAt : now;
        return submittedAt + timeout;
    }

    /// <summary>
    /// Resends the client's oldest request to an address. If the address is null, this node's slot table decides.
    /// </summary>
    private void Send(RequestQueue queue, RedirectState state, string? address)
    {
        // Do nothing if the request has got a reply during the delay.
        if (queue.Head is not { State: RequestState.Relayed } head || head.Number != state.Number)
            return;

        if (LinkFor(queue, head, state, address) is { } link)
            Relay(queue, head, link, state);
        else
            InjectReply(queue, Refusal.NoLeader.Reply);
    }

    private RelayLink? LinkFor(RequestQueue queue, ClientRequest head, RedirectState state, string? address)
    {
        if (shards.Table is not { } groups || TargetOf(head, state, address, groups) is not { } group)
            return null;
        if (!queue.Lifecycle.MayPropose)
            return null;

        if (group == groups.Own)
            address ??= ownLeader();
        else if (!state.IsForCoordinator && !state.BeganRelayed)
            queue.Routing.HasRelayedKeys = true;

        return relay.LinkTo(group, address);
    }

    private void Relay(RequestQueue queue, ClientRequest head, RelayLink link, RedirectState state)
    {
        RelayTraits traits = head.Watches is null ? RelayTraits.None : RelayTraits.EndsWatch;
        WatchSet? watchesToExtend = null;
        if (IsWatch(head))
            watchesToExtend = RestartWatchAt(queue, link);
        else if (new Envelope(head.Payload.Span).AsOf.IsEmpty)
            traits |= RelayTraits.Writes; // the target runs it through its log, which is correct for a read too

        byte[]? token = relay.Prepare(queue, head);
        RelayCandidate candidate = new(traits, head.Payload, head.Number, head.MayBlock, watchesToExtend, head.Watches)
        {
            Token = token,
            IsInDoubt = state.InDoubtUntil is not null,
        };
        link.Send(queue, [candidate]);
        link.Flush();

        // If the client has disconnected already, the new target has missed that notice, which ends a blocking command.
        if (queue.Lifecycle.HasInputEnded)
            link.OnInputEnded(queue);
    }

    /// <summary>Records where a WATCH is resent, so that EXEC can follow it. Returns the client's new set.</summary>
    private static WatchSet RestartWatchAt(RequestQueue queue, RelayLink link)
    {
        queue.Routing.WatchedAt = link;
        queue.Watches = new WatchSet(); // the first attempt has marked the old set dirty
        queue.Watches.OnWatchSent();
        return queue.Watches;
    }

    private ShardGroup? TargetOf(ClientRequest request, RedirectState state, string? address, ShardTable groups)
    {
        if (state.IsForCoordinator)
            return shards.Coordination.AcceptsChanges ? groups.Own : shards.Coordination.Coordinator;

        // GroupAt searches only the other groups. Any address that it does not find is treated as this group's.
        if (address is not null)
            return groups.GroupAt(address) ?? groups.Own;
        if (_commands.FirstSlot(request.Payload.Span) is { } slot)
            return groups.Serving(slot);
        return state.BeganRelayed && request.HasToken ? groups.Serving(KeylessRequests.TokenSlot) : groups.Own;
    }

    /// <summary>Gives the oldest request an error as if another group had sent it, so TryFollow sees it too.</summary>
    private void InjectReply(RequestQueue queue, byte[] reply)
    {
        long oldestUnanswered = queue.LastAnswered + 1;
        applyLoop.Add(Work.Resolve(queue, oldestUnanswered, reply));
        applyLoop.Signal();
    }
}
