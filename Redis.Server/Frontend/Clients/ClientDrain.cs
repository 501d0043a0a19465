using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Finishes the requests in flight before this node goes away. The other nodes apply whatever it has proposed, so a pop
/// whose reply is never sent would lose its element. New requests are held back as by CLIENT PAUSE. Thread-safe.
/// </summary>
internal sealed class ClientDrain(ServerApplyLoop applyLoop, ClientRegistry clients, ModuleHooks hooks)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(2);

    /// <summary>Whether a stop would lose an element, as of the last check of <see cref="StopAsync"/>.</summary>
    public bool MayLoseElements { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); } =
        true;

    private IEnumerable<RequestQueue> Queues =>
        clients.All.Where(static client => !client.IsReplica).Select(static client => client.Requests)
            .Concat(clients.Relayed);

    /// <summary>
    /// Holds back all new requests for good, withdraws the blocked commands, and waits until all replies are sent.
    /// Returns false if <paramref name="mayWait"/> ended the wait.
    /// </summary>
    public Task<bool> StopAsync(Func<bool> mayWait)
    {
        clients.IsStopping = true;
        return PollAsync(mayWait, () =>
        {
            Hold(PauseKind.All, int.MaxValue); // each time, because a CLIENT UNPAUSE may have been in flight

            // A connection pool notices a closed connection before it uses it, whereas a held request fails. New
            // connections stay open, because they may be health checks or come from other nodes.
            foreach (ClientConnection client in clients.All.Where(GetsOnlyReplies))
            {
                if (client is { IsPaused: false, Session.PeerUser: null, Requests.IsSubmitting: false }
                    && client.Requests.LastPublished > 0)
                {
                    client.End(EndReason.NodeStopping);
                }
            }

            foreach (RequestQueue queue in Queues.Where(static queue => queue.InFlight > 0))
            {
                applyLoop.Blocked.Withdraw(queue);
                if (queue.Head is { State: RequestState.Relayed, MayBlock: true })
                    hooks.Router?.Unblock(queue, UnblockReason.TimedOut);
            }

            MayLoseElements = applyLoop.Blocked.Reconciler.IsClaiming
                || Queues.Any(static queue => OutageRules.AnyWaits(OutageEvent.Dismissal, queue));

            // A deferred command, such as WAIT or SHUTDOWN itself, has nothing to lose.
            return Queues.All(static queue => queue.Output.IsClosed || (!queue.IsSubmitting
                    && queue.Head is null or { State: RequestState.Deferred }
                    && (!queue.Client.IsProxied || queue.Output.QueuedBytes == 0)))
                && clients.InAnyOrder.All(static client =>
                    !GetsOnlyReplies(client) || client.Output.IsClosed || client.Output.QueuedBytes == 0);
        });
    }

    /// <summary>
    /// Holds back writes and claims for a while, and waits until those in flight are answered. A node needs this
    /// before its removal is proposed, because it then receives no more entries. If it stays, it continues by itself.
    /// </summary>
    public Task<bool> PauseAsync(TimeSpan duration)
    {
        long until = Platform.TickCount + (long)duration.TotalMilliseconds;
        clients.DrainsUntil = until;
        Hold(PauseKind.Write, (long)duration.TotalMilliseconds);
        return PollAsync(() => Platform.TickCount < until, () =>
        {
            applyLoop.Blocked.ClaimsResumeAt = until;
            return applyLoop.Blocked.Reconciler is { IsClaiming: false } && !Queues.Any(static queue =>
                queue.IsSubmitting || queue.Head is { State: RequestState.Proposed } || queue.HasLaterWrite());
        });
    }

    /// <summary>Ends the connections that expect nothing more, so that their clients turn to another node.</summary>
    public void CloseIdle(bool onlyHeldBack)
    {
        foreach (ClientConnection client in clients.All.Where(GetsOnlyReplies))
        {
            if (client.Requests.InFlight == 0 && (client.IsPaused || !onlyHeldBack))
                client.EndBeforeStop();
        }
    }

    private static bool GetsOnlyReplies(ClientConnection client) =>
        !client.IsReplica && !client.ApplySide.ReceivesPushes;

    private void Hold(PauseKind kind, long milliseconds)
    {
        clients.Pause.Begin(kind, milliseconds);

        // From here on, a network thread either sees the pause or is seen as submitting. This barrier spares the
        // network threads one for each batch.
        Interlocked.MemoryBarrierProcessWide();
    }

    /// <summary>Repeats a check on the apply thread until it holds. That thread may be stuck in a script.</summary>
    private async Task<bool> PollAsync(Func<bool> mayWait, Func<bool> check)
    {
        Task<bool> attempt = Post(check);
        while (!attempt.IsCompleted || !await attempt.ConfigureAwait(false))
        {
            if (!mayWait())
                return false;

            bool hasFailed = attempt.IsCompleted;
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            if (hasFailed)
                attempt = Post(check);
        }

        return true;
    }

    private Task<bool> Post(Func<bool> check)
    {
        TaskCompletionSource<bool> result = new(); // it is only polled, so it has no continuation
        applyLoop.Post(() => result.SetResult(check()));
        return result.Task;
    }
}
