using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Lets the requests in flight finish before this node stops (StopAsync) or is removed from its cluster (PauseAsync).
/// </summary>
/// <remarks>
/// The other nodes apply whatever this one has proposed, so a pop or a claim whose reply is never sent loses its
/// element.
/// </remarks>
internal sealed class ClientDrain(ServerApplyLoop applyLoop, ClientRegistry clients, ModuleHooks hooks)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    private bool _hasToldProbes;

    /// <summary>
    /// Whether stopping now could lose a popped element whose reply has not been sent. It is true until
    /// <see cref="StopAsync"/> has checked, and each of its checks updates it.
    /// </summary>
    public bool MayLoseElements { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); } =
        true;

    private IEnumerable<ClientConnection> ProxyLinks => clients.All.Where(static one => one.Lifecycle.IsBehindProxy);

    // The requests of this node's own clients, except Redis replicas, and those that other shard groups relay here.
    private IEnumerable<RequestQueue> LocalAndRelayedQueues =>
        clients.All.Where(static client => !client.IsReplica).Select(static client => client.Requests)
            .Concat(clients.Relayed);

    private IEnumerable<ClientConnection> IdleClients =>
        clients.All.Where(static client => IsOrdinary(client) && client.Requests.InFlight == 0);

    /// <summary>
    /// Pauses all new requests for good, ends the blocked commands without a result (withdraws them), and waits until
    /// all replies are sent. Returns false if <paramref name="mayWait"/>, which is polled, ended the wait first.
    /// </summary>
    public Task<bool> StopAsync(Func<bool> mayWait)
    {
        clients.IsStopping = true; // from now on, the requests that other shard groups relay are refused
        return RepeatOnApplyLoopAsync(mayWait, TryDrainForStop);
    }

    // All these steps are repeated, because requests may have been in flight.
    private bool TryDrainForStop()
    {
        PauseClients(PauseKind.All, milliseconds: int.MaxValue);
        EndUsedConnections();
        WithdrawBlockedCommands();
        TellProbes();
        EndProxyLinks();
        MayLoseElements = applyLoop.Blocked.Reconciler.IsClaiming || LocalAndRelayedQueues.Any(MayHavePopInFlight);

        // InAnyOrder has the same clients as clients.All, but does not sort them by age.
        return LocalAndRelayedQueues.All(IsDrained) && clients.InAnyOrder.All(HasSentReplies);
    }

    /// <summary>
    /// Holds back writes, and the claims of elements reserved for blocked clients, for the given time. Waits until
    /// those in flight are answered, and returns false if the time runs out first. A node needs this before its removal
    /// is proposed, because it then receives no more entries. If the node is not removed, the pause simply expires.
    /// </summary>
    public Task<bool> PauseAsync(TimeSpan duration)
    {
        long until = Platform.TickCount + (long)duration.TotalMilliseconds;
        clients.DrainsUntil = until; // until then, the requests that other shard groups relay are refused
        PauseClients(PauseKind.Write, (long)duration.TotalMilliseconds);
        return RepeatOnApplyLoopAsync(mayWait: () => Platform.TickCount < until, () => TryDrainWrites(until));
    }

    private bool TryDrainWrites(long pausedUntil)
    {
        applyLoop.Blocked.ClaimsResumeAt = pausedUntil;
        return applyLoop.Blocked.Reconciler is { IsClaiming: false }
            && !LocalAndRelayedQueues.Any(static queue => queue.IsSubmitting || queue.HasProposal);
    }

    /// <summary>Waits until the apply loop has done its queued work, and has flushed the resulting replies.</summary>
    public Task FlushAsync(TimeSpan limit)
    {
        long until = Platform.TickCount + (long)limit.TotalMilliseconds;
        bool areFlushed = false;
        applyLoop.AfterReplies(() => areFlushed = true);
        return RepeatOnApplyLoopAsync(mayWait: () => Platform.TickCount < until, () => areFlushed);
    }

    /// <summary>Ends the connections without a request in flight, so that their clients turn to another node.</summary>
    public void CloseIdle()
    {
        foreach (ClientConnection client in IdleClients)
            client.Lifecycle.EndStream(ConnectionState.Lingering);
    }

    /// <summary>Like <see cref="CloseIdle"/>, but only for the connections whose next request is paused.</summary>
    public void ClosePaused()
    {
        foreach (ClientConnection client in IdleClients.Where(static client => client.IsPaused))
            client.Lifecycle.EndStream(ConnectionState.Lingering);
    }

    /// <summary>
    /// Ends the ordinary connections that have been used. A connection pool notices a closed connection before it uses
    /// it, whereas a held request would fail. Connections without a request so far stay open, because they may be
    /// health checks or come from other nodes.
    /// </summary>
    private void EndUsedConnections()
    {
        foreach (ClientConnection client in clients.All.Where(IsOrdinary))
        {
            // A paused client has already sent its next request, so it is too late to warn its pool. ClosePaused or
            // CloseIdle ends its connection later.
            bool isPausedOrPeer = client.IsPaused || client.Info.PeerUser is not null;
            if (isPausedOrPeer || client.Lifecycle.IsBehindProxy || client.Requests.IsSubmitting)
                continue;

            bool hasBeenUsed = client.Requests.LastPublished > 0; // the number of its last submitted request
            if (hasBeenUsed)
                client.End(ConnectionState.Stopping);
        }
    }

    /// <summary>A stop is often over before a proxy asks again, which would then take it for a crash.</summary>
    private void TellProbes()
    {
        if (_hasToldProbes)
            return;

        _hasToldProbes = true;
        foreach (ClientConnection client in ProxyLinks.Where(static link => !IsUsed(link)))
        {
            client.Output.Append(ProxyProtocol.StopNotice);
            client.Output.Flush();
        }
    }

    /// <summary>
    /// Ends a proxy's link once it has its replies, even if it is paused or subscribes, because the proxy continues at
    /// another node. A link that only probes stays.
    /// </summary>
    private void EndProxyLinks()
    {
        foreach (ClientConnection client in ProxyLinks)
        {
            if (!IsUsed(client) || client.Lifecycle.State >= ConnectionState.Stopping || !IsDrained(client.Requests))
                continue;

            applyLoop.Responder.Positions.Send(client.Requests);
            client.Lifecycle.EndStream(ConnectionState.Stopping);
        }
    }

    private void WithdrawBlockedCommands()
    {
        foreach (RequestQueue queue in LocalAndRelayedQueues.Where(static queue => queue.InFlight > 0))
        {
            applyLoop.Blocked.Withdraw(queue);

            // A command that blocks in another shard group must be ended there.
            if (queue.Head is { State: RequestState.Relayed, MayBlock: true })
                hooks.Router?.Unblock(queue, UnblockReason.TimedOut);
        }
    }

    private static bool IsUsed(ClientConnection link) => link.Requests.LastPublished > 0 || link.IsPaused;

    // An ordinary client is neither a Redis replica, nor a subscriber, nor a monitor.
    private static bool IsOrdinary(ClientConnection client) => !client.IsReplica && !client.ReceivesPushes;

    // OutageRules decides which requests the node waits for before it disconnects a client (a Dismissal). Those are the
    // pops and scripts that may still take effect, which are also the requests that matter here.
    private static bool MayHavePopInFlight(RequestQueue queue) => OutageRules.AnyWaits(OutageEvent.Dismissal, queue);

    /// <summary>Whether a stop would cut off none of the queue's requests.</summary>
    private static bool IsDrained(RequestQueue queue)
    {
        if (queue.Output.IsClosed)
            return true;
        if (queue.IsSubmitting)
            return false;

        // Wait for the oldest unanswered request, unless it is a local command that has deferred its reply. Such a
        // command, like WAIT or SHUTDOWN itself, has nothing to lose.
        if (queue.Head is { State: not RequestState.Deferred })
            return false;

        // HasSentReplies checks the output of local clients, but not of those that another group relays.
        return !queue.Client.IsRelayed || queue.Output.QueuedBytes == 0;
    }

    private static bool HasSentReplies(ClientConnection client) =>
        !IsOrdinary(client) || client.Output.IsClosed || client.Output.QueuedBytes == 0;

    private void PauseClients(PauseKind kind, long milliseconds)
    {
        clients.Pause.BeginDrain(kind, milliseconds);

        // A network thread sets IsSubmitting while it builds a batch of requests. After this barrier, it either sees
        // the pause, or its flag is visible here. The network threads thus need no barrier of their own for each batch.
        Interlocked.MemoryBarrierProcessWide();
    }

    /// <summary>
    /// Repeats a check on the apply thread until it returns true, or mayWait returns false. Each attempt is polled
    /// instead of awaited, because the apply thread may be stuck in a script.
    /// </summary>
    private async Task<bool> RepeatOnApplyLoopAsync(Func<bool> mayWait, Func<bool> check)
    {
        Task<bool> attempt = Post(check);
        while (true)
        {
            bool hasSucceeded = attempt.IsCompleted && await attempt.ConfigureAwait(false);
            if (hasSucceeded)
                return true;
            if (!mayWait())
                return false;

            bool isAttemptOver = attempt.IsCompleted;
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            if (isAttemptOver)
                attempt = Post(check);
        }
    }

    private Task<bool> Post(Func<bool> check)
    {
        TaskCompletionSource<bool> result = new(); // it is only polled, so it has no continuation
        applyLoop.Post(() => result.SetResult(check()));
        return result.Task;
    }
}
