using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Clients;

/// <summary>Answers a subscriber's last RAFT.RESUME with its missed messages. Apply thread only.</summary>
/// <remarks>
/// All subscribers of a failed node arrive at once, and each may need a copy of the whole ring. So the unsent replays
/// share a bound, and a long one waits for its turn. The ring keeps its messages meanwhile.
/// </remarks>
internal sealed class MessageReplays(ServerApplyLoop applyLoop, ServerOptions options)
{
    // A replay of this length takes no more than its connection does, and never waits.
    private const int MaxShortBytes = 4096;

    // While others wait, a client must read its replay in this time.
    private const long ReadMilliseconds = 5000;
    private const long MaxWaitMilliseconds = 30_000;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(1);

    private readonly Queue<(ClientConnection Client, long Since)> _waiting = new();
    private readonly List<LongReplay> _unsent = [];
    private bool _isPolling;

    public LocalResult Run(ClientConnection client, RespWriter reply)
    {
        if (TryReplay(client, reply, MeasureAllowance()))
            return LocalResult.Replied;

        _waiting.Enqueue((client, Platform.TickCount));
        PollSoon();
        return LocalResult.Deferred;
    }

    /// <summary>
    /// Writes the missed messages before a position, so that they precede the replies that follow. It cannot wait, so
    /// messages that do not fit stay for <see cref="Run"/>.
    /// </summary>
    public void RunUntil(MessagePosition end, ClientConnection client, RespWriter reply)
    {
        LocalClient subscriber = LocalClient.Of(client);
        Subscriptions subscriptions = subscriber.Subscriptions;
        bool mayReceive = !reply.IsMuted && !client.Info.Logins.Refuses(LoginUse.Push);
        if (!mayReceive || subscriptions.Resumption is not { } resumption)
            return;

        if (!resumption.TryReplayUntil(end, subscriber.Channels.Ring, subscriptions, reply, MeasureAllowance()))
        {
            reply.Clear();
            return;
        }

        CountIfLong(client, reply);
        applyLoop.Responder.Positions.Write(end, reply);
    }

    private long MeasureAllowance() => _waiting.Count == 0 && HasSpace() ? long.MaxValue : MaxShortBytes;

    private void CountIfLong(ClientConnection client, RespWriter replay)
    {
        if (replay.Length > MaxShortBytes)
            _unsent.Add(new LongReplay(client, client.Output.BytesAppended + replay.Length, Platform.TickCount));
    }

    private bool HasSpace()
    {
        _unsent.RemoveAll(static replay => replay.UnsentBytes <= 0);
        return _unsent.Sum(static replay => replay.UnsentBytes) < options.Heap.Bytes / HeapBudget.ClientBuffersDivisor;
    }

    private void PollSoon()
    {
        if (_isPolling)
            return;

        _isPolling = true;
        _ = PollAsync();

        async Task PollAsync()
        {
            await Platform.Delay(PollInterval).ConfigureAwait(false);
            applyLoop.Post(ServeWaiting);
        }
    }

    private void ServeWaiting()
    {
        _isPolling = false;
        long now = Platform.TickCount;
        while (_waiting.TryPeek(out (ClientConnection Client, long Since) next))
        {
            bool hasSpace = HasSpace();
            if (!hasSpace && now - next.Since < MaxWaitMilliseconds)
                break;

            _waiting.Dequeue();
            applyLoop.Responder.Complete(next.Client.Requests, reply =>
            {
                if (!hasSpace || !TryReplay(next.Client, reply, maxBytes: long.MaxValue))
                    reply.Error(ProxyProtocol.ResumeLost);
            });
        }

        if (_waiting.Count == 0)
            return;

        if (_unsent is [var oldest, ..] && now - oldest.Since > ReadMilliseconds)
            oldest.Client.KillAtLimit(isOutput: true, "it does not read its missed messages, while others wait");

        PollSoon();
    }

    /// <summary>
    /// Returns false, and writes nothing, if the messages are longer than the limit. After a failure the client stays
    /// without messages, so that none can hide the gap.
    /// </summary>
    private bool TryReplay(ClientConnection client, RespWriter reply, long maxBytes)
    {
        LocalClient subscriber = LocalClient.Of(client);
        Subscriptions subscriptions = subscriber.Subscriptions;
        bool wasMuted = reply.IsMuted;
        reply.IsMuted = !client.Lifecycle.SendsReplies; // CLIENT REPLY OFF does not suppress messages
        ReplayResult result = subscriptions.Resumption is { } resumption && !client.Info.Logins.Refuses(LoginUse.Push)
            ? resumption.Replay(subscriber.Channels.Ring, applyLoop.AppliedIndex, subscriptions, reply, maxBytes)
            : ReplayResult.Lost;

        // The writer drops only long replies at the limit. A shorter one would end this link, and each later one too.
        bool exceedsLimit = reply.IsDropped ? !reply.IsOutOfMemory
            : result == ReplayResult.Complete && !subscriber.MayReceive(reply.Length);
        if (exceedsLimit)
            client.LogReplayOverLimit();

        if (result != ReplayResult.Complete || reply.IsDropped || exceedsLimit)
        {
            reply.Clear();
            if (result != ReplayResult.TooLong)
                reply.Error(ProxyProtocol.ResumeLost);

            return result != ReplayResult.TooLong;
        }

        CountIfLong(client, reply);
        subscriptions.Resumption = null;
        applyLoop.Responder.Positions.Begin(client.Requests, reply);
        reply.IsMuted = wasMuted;
        reply.Ok();
        return true;
    }

    /// <summary>End is where the replay ends, in bytes from the start of the connection's output.</summary>
    private readonly record struct LongReplay(ClientConnection Client, long End, long Since)
    {
        public long UnsentBytes => Client.Output.IsClosed ? 0 : End - Client.Output.BytesSent;
    }
}
