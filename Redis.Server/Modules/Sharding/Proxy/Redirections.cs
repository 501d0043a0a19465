using System.Text;
using Raft.Storage;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Follows MOVED, ASK and TRYAGAIN on a client's behalf, so that with raft.follower-proxy the client needs no cluster
/// support. Even without that option, this class forwards changes of users and functions to the coordinator (the group
/// whose log orders them). A request is retried only when all earlier requests are answered. Apply thread only.
/// </summary>
internal sealed class Redirections(GroupProxy proxy, ShardState shards, CommandTable table, RaftSection options,
    IApplyLoop applyLoop, Func<string?> ownLeader)
{
    // Up to this many consecutive redirects are followed without a delay. A longer chain means that the groups' slot
    // tables disagree, so further retries back off.
    private const int ImmediateHops = 3;
    private const int MinDelayMilliseconds = 20;
    private const int MaxDelayMilliseconds = 200;

    private static readonly byte[] NoCoordinator = Encoding.ASCII.GetBytes($"-{SlotGuard.ForCoordinator}\r\n");

    private readonly PayloadCommands _commands = new(table);

    /// <inheritdoc cref="IShardRouter.TryRedirect"/>
    public bool TryFollow(RequestStream stream, ReadOnlySpan<byte> refusal, ReadOnlyMemory<byte> payload)
    {
        if (stream.Client.IsProxied || stream.DropsReplies || !SlotRefusal.IsRetryable(refusal)
            || stream.Head is not { } head)
        {
            return false;
        }

        RoutingState routing = stream.Routing;
        RedirectState? earlier = routing.Redirect?.Number == head.Number ? routing.Redirect : null;
        bool isForCoordinator = earlier?.IsForCoordinator ?? refusal.SequenceEqual(NoCoordinator);

        // A transaction and all its watched keys must be in one group. So an EXEC with watched keys is not forwarded to
        // the coordinator, and only a transaction's first WATCH is redirected.
        if (isForCoordinator ? head.Watches is not null : !proxy.IsEnabled || (IsWatch(head) && !routing.IsFirstWatch))
            return false;

        TimeSpan timeout = isForCoordinator
            ? options.ConnectionTimeout + options.ResponseTimeout : options.ProxyResponseTimeout;
        RedirectState state = routing.Redirect = earlier
            ?? new RedirectState(head.Number, Platform.TickCount + (long)timeout.TotalMilliseconds, isForCoordinator);
        string? address = SlotRefusal.AddressIn(refusal);
        state.Hops = address is null ? 0 : state.Hops + 1;
        bool isImmediate = state.Hops is > 0 and <= ImmediateHops || (isForCoordinator && earlier is null);
        // After the deadline the client gets the refusal, or NoCoordinator if the request was for the coordinator.
        bool hasExpired = !isImmediate && Platform.TickCount >= state.Deadline;
        if (hasExpired && (!isForCoordinator || refusal.SequenceEqual(NoCoordinator)))
            return false;

        bool isAsk = SlotRefusal.IsAsk(refusal);
        ReadOnlySpan<byte> plain = Envelope.WithoutLogHeaders(payload.Span);
        AskingPayload.Take(ref plain);
        head.MarkRelayed(isAsk ? AskingPayload.Wrap(plain) : plain.ToArray());
        if (hasExpired)
        {
            Refuse(stream, NoCoordinator); // clearer than the last attempt's error
        }
        else if (isImmediate)
        {
            Send(stream, state, address);
        }
        else
        {
            state.Delay = Math.Clamp(2 * state.Delay, MinDelayMilliseconds, MaxDelayMilliseconds);
            Platform.Delay(TimeSpan.FromMilliseconds(state.Delay)).ConfigureAwait(false).GetAwaiter()
                .OnCompleted(() => applyLoop.Post(() => Send(stream, state, isAsk ? address : null)));
        }

        return true;
    }

    private static bool IsWatch(ClientRequest request) => request.Command?.Has(CommandTraits.Watches) == true;

    /// <summary>
    /// Resends the client's oldest request to an address. If the address is null, this node's slot table decides.
    /// </summary>
    private void Send(RequestStream stream, RedirectState state, string? address)
    {
        if (stream.Head is not { State: RequestState.Relayed } head || head.Number != state.Number)
            return;

        ShardTable? groups = shards.Table;
        ShardGroup? group = groups is null ? null
            : state.IsForCoordinator
                ? (shards.Coordination.AcceptsChanges ? groups.Own : shards.Coordination.Coordinator)
            : address is not null ? groups.GroupAt(address) ?? groups.Own
            : _commands.FirstSlot(head.Payload.Span) is { } slot ? groups.Serving(slot) : groups.Own;
        if (group is null || proxy.LinkTo(group, address ?? (group == groups!.Own ? ownLeader() : null))
            is not { } link)
        {
            Refuse(stream, Admission.NoLeader);
            return;
        }

        bool isWatch = IsWatch(head);
        if (isWatch)
        {
            stream.Routing.WatchedAt = link;
            stream.Watches = new WatchSet(); // the first attempt has marked the old set dirty
            stream.Watches.OnWatchSent();
        }

        ProxyTraits traits = (isWatch ? ProxyTraits.None : ProxyTraits.Writes)
            | (head.Watches is null ? ProxyTraits.None : ProxyTraits.EndsWatch);
        link.Send(stream, [new ProxyCandidate(traits, head.Payload, head.Number, head.MayBlock,
            isWatch ? stream.Watches : null, head.Watches)]);
        link.Flush();
        if (stream.HasInputEnded)
            link.Notify(stream, ProxyNote.End); // the disconnection was reported before this session existed
    }

    private void Refuse(RequestStream stream, byte[] reply)
    {
        applyLoop.Add(Work.Resolve(stream, stream.LastAnswered + 1, reply));
        applyLoop.Signal();
    }
}
