using System.Net.Sockets;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Serves one connection: alternates between reading its socket, submitting a batch through the
/// <see cref="RequestPipeline"/>, and waiting for what its <see cref="WaitReason"/> names. Before it ends or
/// waits for output or capacity, it gives up its place in the ArrivalOrder, so that it holds up no other connection.
/// </summary>
internal sealed class ConnectionLoop(PipelineContext node, ClientConnection client)
{
    // A client's disconnect is seen only after all its pipelined requests are read. A blocking command may wait
    // indefinitely, so a blocked client gets a higher limit, which lets the server read far enough to see a disconnect.
    private const int MaxReadAheadWhileBlocked = 64 * 1024 * 1024;

    // A client is backed up while it has too many unread replies. It may then buffer up to client-query-buffer-limit,
    // but no more than this, because the input is one array that grows by doubling.
    private const int MaxReadAheadWhileBackedUp = 1 << 30;

    // A client that reads no replies for this long is presumed to send its whole pipeline before it reads any.
    private const int NotReadingMilliseconds = 100;

    // How long such a client may stay at the limit of its input before it is disconnected.
    private const int DeadlockMilliseconds = 5000;

    // The limit of unparsed input that is buffered while earlier requests are still in progress.
    private static long MaxReadAhead =>
        Math.Clamp(NodeHeap.OfProcess.Bytes / HeapBudget.ReadAheadDivisor, 64 * 1024, 1024 * 1024);

    private readonly ClientSocket _socket = client.Socket;
    private readonly RequestPipeline _pipeline = new(node, client);

    private enum Ending
    {
        /// <summary>The last request has its reply, which may still have to be sent.</summary>
        AllAnswered,

        /// <summary>The connection became the link of another node or of a Redis replica, which has ended.</summary>
        LinkEnded,
    }

    private ConnectionLifecycle Lifecycle => client.Lifecycle;

    // A closing connection parses no more input, and only its requests in flight remain.
    private bool IsClosing => Lifecycle.State >= ConnectionState.Closing;

    // Whether the node is trying to end the connection, which it cannot do during a batch.
    private bool EndsOnceIdle => Lifecycle.State is ConnectionState.Quiescing or ConnectionState.Dismissed;

    /// <summary>Serves the client until either side ends the connection.</summary>
    /// <param name="isOverLimit">Whether it exceeds maxclients, and is closed unless it comes from a node.</param>
    public async Task RunAsync(bool isOverLimit)
    {
        bool endsWithFlush = false;
        try
        {
            endsWithFlush = await ServeAsync(isOverLimit).ConfigureAwait(false) == Ending.AllAnswered;
        }
        catch (Exception exception) when (exception is IOException or SocketException or ObjectDisposedException)
        {
            // The client has disconnected.
        }
        catch (OutOfMemoryException)
        {
            client.LogOutOfMemory("request");
        }
        catch (Exception exception)
        {
            node.Logger.LogError(
                exception, "Closing client {Id} at {Address}", client.Info.Id, client.Info.Address);
        }
        finally
        {
            if (!endsWithFlush)
                client.End(ConnectionState.Muted); // its remaining replies are dropped

            LeaveArrivalOrder();
            client.OnInputEnded();
            _ = ReleaseAsync();

            // Until its last replies are sent, the client counts toward maxclients and its output limit applies. It is
            // removed from CLIENT LIST before it can see the end of the stream.
            if (endsWithFlush)
                await _socket.FlushAsync().ConfigureAwait(false);

            node.Clients.Remove(client);
            _socket.Close(endsWithFlush);
        }
    }

    private async Task<Ending> ServeAsync(bool isOverLimit)
    {
        while (true)
        {
            await _socket.YieldIfBusyAsync().ConfigureAwait(false);
            if (node.Status.Founding is { } founding && founding.Holds(_socket.Unread.Span))
                await Platform.Share(founding.Ended).ConfigureAwait(false);

            bool needsInput = SubmitBatch();
            if (needsInput && isOverLimit)
                client.End(ConnectionState.Closing); // its first input was not another node's handshake

            if (_pipeline.MustWait && !IsClosing && _pipeline.Peer is null)
            {
                await WaitBeforeNextBatchAsync().ConfigureAwait(false);
                needsInput = false; // the wait may have buffered a request; parse it before reading again
            }

            if (IsClosing)
            {
                LeaveArrivalOrder();
                await client.DrainAsync(continuesInline: false).ConfigureAwait(false);
                return Ending.AllAnswered;
            }

            if (_pipeline.Peer is { } peer)
            {
                await client.DrainAsync(continuesInline: false).ConfigureAwait(false);
                node.Clients.Remove(client);
                await node.Peers.RunAsync(peer, _socket.Transport).ConfigureAwait(false);
                return Ending.LinkEnded;
            }

            if (client.Replica is { } replica)
            {
                await replica(_socket.Transport).ConfigureAwait(false);
                return Ending.LinkEnded;
            }

            if (client.Output.QueuedBytes > RequestQueue.MaxUnsentBytes)
            {
                BeginBackpressure(WaitReason.Output);
                await ReceiveUntilAsync(client.Output.WaitUntilEmptyAsync()).ConfigureAwait(false);
                client.WaitsFor = WaitReason.None;
                needsInput = false;
            }

            // All clients resume together, so each checks again: those before it may have used up the capacity.
            while (_pipeline.AddsToBacklog && WaitForCapacityAsync() is { IsCompleted: false } capacity)
            {
                BeginBackpressure(WaitReason.Capacity);
                await capacity.ConfigureAwait(false); // without reading
                client.WaitsFor = WaitReason.None;
            }

            if (!needsInput)
                continue;

            bool hasReceived = !Lifecycle.HasInputEnded
                && _socket.TryAppendReceived(await _socket.ReceiveAsync(_pipeline.NeededBytes).ConfigureAwait(false));
            if (!hasReceived)
            {
                client.End(ConnectionState.Closing);
                client.OnInputEnded();
            }
        }
    }

    /// <summary>Returns true if no complete request is left in the input.</summary>
    private bool SubmitBatch()
    {
        client.Requests.IsSubmitting = true;
        bool needsInput = _pipeline.SubmitBatch();
        client.Requests.IsSubmitting = false;

        if (EndsOnceIdle)
            client.EndIfIdleSoon();

        return needsInput;
    }

    private void BeginBackpressure(WaitReason reason)
    {
        LeaveArrivalOrder();
        client.WaitsFor = reason;
    }

    private void LeaveArrivalOrder() => node.Clients.Order.Leave(client.Place);

    private async ValueTask WaitBeforeNextBatchAsync()
    {
        if (client.WaitsFor == WaitReason.Replies || _pipeline.IsWindowFull)
        {
            await ReceiveUntilAsync(client.DrainAsync(continuesInline: true)).ConfigureAwait(false);
            _pipeline.OnDrained();
        }

        if (client.WaitsFor == WaitReason.Barrier)
            await ReceiveUntilAsync(_pipeline.WaitForBarrierAsync()).ConfigureAwait(false);
        else if (client.WaitsFor == WaitReason.Pause)
            await WaitForEndOfPauseAsync().ConfigureAwait(false);
        else if (client.WaitsFor == WaitReason.Turn)
            await ReceiveUntilAsync(node.Clients.Order.WaitForTurnAsync(client.Place)).ConfigureAwait(false);

        client.WaitsFor = WaitReason.None;
    }

    /// <summary>Waits only for the pause that holds the request back. The request is then checked again.</summary>
    private async ValueTask WaitForEndOfPauseAsync()
    {
        node.Clients.Pause.AddPausedClients(1);
        try
        {
            if (_pipeline.PausedBy == PauseReason.Election)
                await ReceiveUntilAsync(node.Submitter.ElectionPause.WaitForEndAsync()).ConfigureAwait(false);
            else if (_pipeline.PausedBy == PauseReason.Doubt)
                await ReceiveUntilAsync(node.Clients.Pause.Doubt.WaitForEndAsync()).ConfigureAwait(false);
            else
                await WaitForEndOfClientPauseAsync().ConfigureAwait(false);
        }
        finally
        {
            node.Clients.Pause.AddPausedClients(-1);
            Lifecycle.OnLongWaitEnded();
        }
    }

    private async ValueTask WaitForEndOfClientPauseAsync()
    {
        Task unpaused = node.Clients.Pause.WaitForEndAsync();
        while (!unpaused.IsCompleted && !Lifecycle.HasInputEnded)
            await ReadAheadAsync(unpaused).ConfigureAwait(false);

        if (!unpaused.IsCompleted)
            Lifecycle.CloseIfGone(); // it has left during CLIENT PAUSE, so its requests never run, as in Redis
    }

    /// <summary>Keeps receiving during a wait, because a blocked client's disconnect must be noticed.</summary>
    private async ValueTask ReceiveUntilAsync(Task ended)
    {
        long began = Platform.TickCount;
        while (!ended.IsCompleted)
            await ReadAheadAsync(ended).ConfigureAwait(false);

        // If the client's input has ended, treat the client as gone only if the wait was long. After a short wait, the
        // client may merely have closed its sending side and still expect its replies.
        if (Platform.TickCount - began >= node.Options.Raft.ElectionTimeout.TotalMilliseconds)
            Lifecycle.OnLongWaitEnded();
    }

    /// <summary>One step of a wait: returns when it has ended, input has arrived, or some time has passed.</summary>
    /// <exception cref="IOException">The client was killed, so there is nothing to wait for.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask ReadAheadAsync(Task ended)
    {
        long limit = client.Requests.Newest is { MayBlock: true } ? MaxReadAheadWhileBlocked : MaxReadAhead;
        bool isBackedUp = client.WaitsFor == WaitReason.Output || client.Requests.IsBackedUp;
        if (isBackedUp && _socket.OutputStalledFor >= NotReadingMilliseconds)
        {
            // The server waits for the client to read, and the client may wait for the server to read. Buffer its
            // requests, which are usually smaller than their replies.
            if (_pipeline.IsAuthenticated)
                limit = Math.Min(node.Options.ClientQueryBufferLimit, MaxReadAheadWhileBackedUp);

            KillIfDeadlocked(limit);

            await _socket.YieldIfBusyAsync().ConfigureAwait(false);
        }

        if (Lifecycle.State == ConnectionState.Killed)
            throw new IOException("the client was killed");

        int unread = _socket.Length;
        bool isOpen = await _socket.ReadAheadUntilAsync(ended, _pipeline.NeededBytes, limit).ConfigureAwait(false);
        if (!isOpen)
            client.OnInputEnded();
        else if (_socket.Length > unread)
            _pipeline.OnReadAhead();
    }

    private void KillIfDeadlocked(long limit)
    {
        if (_socket.Length >= limit && _socket.OutputStalledFor >= DeadlockMilliseconds)
        {
            client.KillAtLimit(isOutput: false, "it reads no replies, and its waiting requests have reached "
                + "client-query-buffer-limit. Send shorter pipelines");
        }
    }

    /// <summary>Backpressure: waits until Raft, or else the shard router, has capacity for more writes.</summary>
    private Task WaitForCapacityAsync()
    {
        Task capacity = node.Submitter.WaitForCapacityAsync();
        return capacity.IsCompleted && node.Hooks.Router is { } router ? router.WaitForCapacityAsync() : capacity;
    }

    /// <summary>
    /// Releases what a closed connection has registered. This waits for its last request, because a request in flight,
    /// such as WATCH or CLIENT TRACKING, may still register more.
    /// </summary>
    private async Task ReleaseAsync()
    {
        await client.DrainAsync(continuesInline: false).ConfigureAwait(false);
        client.Transaction.Close();
        client.UnregisterSoon();
    }
}
