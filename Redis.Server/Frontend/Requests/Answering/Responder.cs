using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Answers each client's requests in the order of their arrival. The replies that one batch of the apply loop produces
/// are sent with one flush per client. Every request ends in <see cref="Finish"/>. Apply thread only.
/// </summary>
/// <remarks>
/// To save a thread switch, a network thread may act as the apply thread for quick requests ("inline"). A request's
/// Command is null if it is a whole transaction (EXEC) or comes from a relayed client. It is also null for some replies
/// that are known in advance, such as QUEUED or a protocol error.
/// </remarks>
internal sealed class Responder
{
    /// <summary>A longer reply takes a millisecond or more, so it is not written on a network thread.</summary>
    public const int MaxInlineReply = 1024 * 1024;

    // A follower estimates the leader's clock. Rounding can make that estimate early by at most this much.
    private static readonly TimeSpan ClockResolution = TimeSpan.FromMilliseconds(3);

    private readonly ServerApplyLoop _loop;
    private readonly CommandContext _context;
    private readonly CommandMeter _meter;
    private readonly RespWriter _reply;
    private readonly ReadRunner _reads;
    private readonly RespWriter _pushesAfterReply;
    private readonly List<RequestQueue> _unflushed = [];

    public Responder(ServerApplyLoop loop, CommandRunner runner, CommandMeter meter, IGroupView group,
        IProposer proposer, IRequestSubmitter submitter, UserDirectory users)
    {
        _loop = loop;
        _context = runner.Context;
        _meter = meter;
        Invalidations = runner.Observers.Invalidations;
        Positions = new SubscriberPositions(loop, runner.Observers.Channels.Ring, group);
        _reply = _context.Reply;
        _reply.ErrorWritten = meter.Statistics.CountError;
        _reply.MayGrowTo = length => Running?.Client.MayReceive(length) != false;
        _reply.CanBeDropped = true; // a reply that may not grow is discarded, and Finish disconnects its client
        _pushesAfterReply = CreateWriter(canBeDropped: false);
        ReadRetries retries = new(proposer, new WriteBacks(_context), queue => Advance(queue, isInline: false));
        _reads = new ReadRunner(loop, runner, meter, this, group, retries, submitter, users);
    }

    public Invalidations Invalidations { get; }

    public SubscriberPositions Positions { get; }

    /// <summary>The client whose request is running; null for an entry of another node.</summary>
    public RequestQueue? Running { get; private set; }

    /// <summary>
    /// A client whose next request is too slow to run inline on a network thread. The apply loop's dedicated thread
    /// takes over, and serves this client first.
    /// </summary>
    public RequestQueue? LeftForDedicatedThread { get; set; }

    /// <summary>
    /// Creates a writer for output that is produced while the main reply writer (the command context's) holds another
    /// reply.
    /// </summary>
    public RespWriter CreateWriter(bool canBeDropped) => new()
    {
        UsesBlocks = true,
        CanBeDropped = canBeDropped,
        ErrorWritten = _reply.ErrorWritten,
        HasMemoryFor = bytes => _reply.HasMemoryFor?.Invoke(bytes) != false,
    };

    /// <summary>Answers a client's requests until one has to wait.</summary>
    public void Advance(RequestQueue queue, bool isInline)
    {
        Affinity.Require(ThreadRole.Apply);

        // Consecutive reads share a timestamp. Time has passed since the last call, so the next read needs a new one.
        _reads.EndBatch();
        while (queue.Head is { } request && TryAnswer(queue, request, isInline))
        {
        }
    }

    /// <summary>
    /// Called just before the log entry of a client's write is applied. Answers the client's earlier requests, and
    /// returns the write. The client's earlier reads need no confirmed read index here. The entry was committed after
    /// those reads arrived, so the state just before the entry is recent enough for them.
    /// </summary>
    /// <param name="queue">The client.</param>
    /// <param name="number">The write's sequence number in the queue.</param>
    /// <param name="time">The entry's timestamp.</param>
    public ClientRequest AdvanceTo(RequestQueue queue, long number, long time)
    {
        Affinity.Require(ThreadRole.Apply);
        ClientRequest write = queue[number];
        write.Assert(write.Number == number && write.State == RequestState.Proposed,
            "an entry answers the request that proposed it, once");
        while (queue.Head is { } request && request != write)
        {
            // An earlier request may have come to wait for another shard group after this write was submitted. Its
            // reply must come first, but a committed entry cannot wait for it, so the request gets TIMEOUT.
            if (request is { State: RequestState.Relayed } or { State: RequestState.Deferred, Kind: RequestKind.Write })
                request.ResolveUncounted(Refusal.NoReply);

            if (request.State == RequestState.Resolved)
            {
                AnswerResolved(queue, request);
            }
            else if (request.Kind == RequestKind.Read)
            {
                _reads.AnswerAsOf(time, queue, request);
            }
            else
            {
                if (request.State == RequestState.Confirming)
                    request.MarkReady();

                bool hasReplied = TryRunLocal(queue, request);
                request.Assert(hasReplied, "no write is staged after a request that may wait");
            }
        }

        return write;
    }

    /// <summary>Answers a deferred request, and those after it. It must not be called within a command.</summary>
    public void Complete(RequestQueue queue, Action<RespWriter> write)
    {
        Affinity.Require(ThreadRole.Apply);
        if (queue.Head is { State: RequestState.Deferred } request)
        {
            BeginReply(queue);
            write(_reply);
            EndReply(queue, request);
            Advance(queue, isInline: false);
        }
    }

    /// <summary>
    /// Prepares the main reply writer for a client's oldest request. The writer is muted if there is no client, or if
    /// the client wants no reply.
    /// </summary>
    public void BeginReply(RequestQueue? queue)
    {
        Affinity.Require(ThreadRole.Apply);
        EndRunningRequest(); // the previous request may have blocked, or deferred its reply
        Running = queue;
        if (queue?.OwedPosition is not null)
            Positions.SendIfOwed(queue);

        _reply.Clear();
        _reply.InlineLimit = int.MaxValue; // no length at which the reply is left to the dedicated thread
        _reply.IsMuted = queue is null || queue.WantsNoReply;
        _reply.Version = queue?.ProtocolVersion ?? _reply.Version;
    }

    /// <summary>Finishes a request with what was written since <see cref="BeginReply"/>.</summary>
    public void EndReply(RequestQueue queue, ClientRequest request)
    {
        if (_context.State.Slots is not null && queue.Lifecycle.IsBehindProxy)
            StopAtRefusalForSlot(queue, request);

        Finish(queue, request, _reply);
        if (Invalidations.HasPending)
            Invalidations.FlushOwnChanges(); // CLIENT TRACKING: those for the running client follow its reply
    }

    /// <summary>Queues the reply to the request at the head of a queue, and frees its slot.</summary>
    public void Finish(RequestQueue queue, ClientRequest request, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);

        // A null reply tells the client that its blocking command has timed out. The engine also writes it for a wait
        // that was cancelled. For example, if this node stops during BLPOP k 0, the client would see a timeout although
        // it asked to wait forever. A BLPOP that has popped an element keeps its reply.
        bool isBlocking = request.MayBlock || request.State == RequestState.Blocked;
        if (isBlocking && IsWaitCancelled(queue) && reply.Head.SequenceEqual(queue.NullReply))
            ReplaceFalseTimeout(queue, reply);

        queue.NoteOutcome(request, reply);
        if (queue.OwedPosition is not null)
            Positions.SendIfOwed(queue); // a blocked command is answered without BeginReply

        // A reply that grew too long was dropped. Disconnect the client.
        if (reply.IsDropped)
            queue.Client.CutOff(reply.IsOutOfMemory);
        else if (reply.Length > 0)
            queue.Client.Respond(reply);

        ScheduleFlush(queue);
        if (request.Watches is { } watches)
            _context.Databases.Unwatch(watches);

        queue.Remove(request);
        if (queue == Running)
            EndRunningRequest();

        queue.Client.OnAnswered();
    }

    /// <summary>
    /// Lets another shard group answer a request that has just been refused for its hash slot. The request is
    /// redirected only if the client has no other read or write in flight, which could otherwise overtake it.
    /// </summary>
    public bool TryRedirect(RequestQueue queue, ReadOnlyMemory<byte> payload) =>
        _context.State.Slots is { LastRefusal: { Length: > 0 } refusal }
            && !queue.HasReadOrWrite(queue.Head!.Number + 1, queue.LastPublished)
            && _loop.Router?.TryRedirect(queue, refusal, payload) == true;

    /// <summary>
    /// If the write has just given the default user a password, delays its reply briefly and returns true.
    /// </summary>
    /// <remarks>
    /// Connections that were opened before the password was set stay authenticated. A lagging node tells old
    /// connections from new ones by its estimate of the leader's clock (<see cref="ReplicatedUsers.LocksOut"/>).
    /// Rounding can make that estimate slightly early. Without the delay, a connection opened right after the reply
    /// could count as old, and need no password.
    /// </remarks>
    public bool TryDelayNewPassword(RequestQueue queue, ClientRequest write, long entryTime)
    {
        // LockedAt is the timestamp of the entry that set the password.
        if (!MayDeferForPassword(write) || ReplicatedUsers.Of(_context).LockedAt != entryTime)
            return false;

        write.MarkDeferred();
        _ = CompleteLaterAsync(queue, _reply.Written.ToArray());
        return true;
    }

    /// <summary>
    /// Sends a push message to a client. If a request of that client is running, the message follows its reply, or
    /// precedes it if <paramref name="isAhead"/> is set.
    /// </summary>
    public void Push(RequestQueue queue, ReadOnlySpan<byte> message, bool isAhead)
    {
        Affinity.Require(ThreadRole.Apply);
        if (queue == Running && !isAhead)
        {
            _pushesAfterReply.Raw(message);
            return;
        }

        queue.Output.Append(message);
        if (!isAhead)
            Positions.OnPushed(queue);

        ScheduleFlush(queue);
    }

    /// <summary>Sends the replies and invalidation messages of a batch.</summary>
    public void EndBatch()
    {
        EndRunningRequest();
        if (Invalidations.HasPending)
        {
            Invalidations.FlushOwnChanges();
            Invalidations.Broadcast();
        }

        Flush();
    }

    public void Flush()
    {
        Affinity.Require(ThreadRole.Apply);
        foreach (RequestQueue queue in _unflushed)
        {
            queue.IsFlushPending = false;
            Positions.SendIfOwed(queue);
            queue.Output.Flush();
        }

        _unflushed.Clear();
    }

    /// <summary>
    /// Removes the null reply of a cancelled wait. The client sees its connection end instead, as in Redis. If another
    /// node has relayed the command, that node gets a refusal, and sends the command again.
    /// </summary>
    private static void ReplaceFalseTimeout(RequestQueue queue, RespWriter reply)
    {
        reply.Clear();
        if (queue.Client.IsRelayed)
        {
            reply.Raw(Refusal.NoLeader.Reply);
            return;
        }

        queue.ReplyMode = ReplyMode.Off; // a later reply would be taken for this one
        queue.Lifecycle.CloseIfGone();
    }

    /// <summary>
    /// Whether the client's blocking commands end before their timeout. Either this node has withdrawn them, or its own
    /// client has stopped sending.
    /// </summary>
    private static bool IsWaitCancelled(RequestQueue queue) =>
        queue.Blocking.IsWithdrawn || (queue.Lifecycle.HasInputEnded && !queue.Client.IsRelayed);

    /// <summary>
    /// Only ACL SETUSER and an EXEC with it can set a password. Their replies can be deferred, because the connection
    /// submits nothing more until they are answered. That does not hold for a relayed client.
    /// </summary>
    private static bool MayDeferForPassword(ClientRequest write)
    {
        // Command is null for an EXEC, and for every request of a relayed client.
        if (write.Command is null)
            return write.IsFollowedByDrain;

        // ACL SETUSER is logged as an internal command, whose Form names the command that the client sent.
        return write.Command.Form?.ClientCommand?.Has(CommandTraits.SetsUser) == true;
    }

    /// <summary>
    /// The proxy can resend a refused request only if no later write has run. Those in flight are refused as well
    /// (<see cref="RequestFlags.SlotRevision"/>), and the link ends before the next one.
    /// </summary>
    private void StopAtRefusalForSlot(RequestQueue queue, ClientRequest request)
    {
        // AdvanceTo gives NoReply to a request whose redirection has begun too early.
        bool isRefused = Refusal.Parse(_reply.Head) is { IsAboutSlot: true }
            || _reply.Head.SequenceEqual(Refusal.NoReply.Reply);
        if (isRefused && queue.HasReadOrWrite(request.Number + 1, queue.LastPublished))
            queue.Lifecycle.LeaveToProxy();
    }

    /// <summary>Answers the request at the head; false if it has to wait.</summary>
    private bool TryAnswer(RequestQueue queue, ClientRequest request, bool isInline)
    {
        if (request.State == RequestState.Confirming && request.Number <= queue.ConfirmedThrough)
            request.MarkReady();

        return request.State switch
        {
            RequestState.Ready => TryRun(queue, request, isInline),
            RequestState.Resolved => TryAnswerResolved(queue, request, isInline),
            _ => false,
        };
    }

    private bool TryRun(RequestQueue queue, ClientRequest request, bool isInline)
    {
        if (TrySuspendForOutput(queue))
            return false;
        if (request.Kind == RequestKind.Read)
            return _reads.Run(queue, request, isInline) != ReadOutcome.Waiting;

        if (isInline && !request.Command!.IsQuick)
        {
            LeftForDedicatedThread = queue;
            return false;
        }

        return TryRunLocal(queue, request);
    }

    private bool TryAnswerResolved(RequestQueue queue, ClientRequest request, bool isInline)
    {
        if (isInline && IsSlowToWrite(request))
        {
            LeftForDedicatedThread = queue;
            return false;
        }

        // The other group may have redirected the request, which is then relayed again.
        if (request.WasRelayed && _loop.Router!.TryRedirect(queue, request.Reply.Span, request.Payload))
            return false;

        AnswerResolved(queue, request);
        return true;
    }

    /// <summary>
    /// Whether a reply is too slow to write on a network thread: it is large, or it answers a relayed transaction
    /// whose local commands have yet to run.
    /// </summary>
    private static bool IsSlowToWrite(ClientRequest request) =>
        request.Reply.Length > MaxInlineReply || request is { WasRelayed: true, OriginalCommands: not null };

    /// <summary>Runs a local command. Returns false if the command has deferred its reply.</summary>
    private bool TryRunLocal(RequestQueue queue, ClientRequest request)
    {
        request.Assert(request is { Kind: RequestKind.Local, State: RequestState.Ready }, "it cannot run now");
        if (request.Barrier != BarrierInFlight.None && queue.Tracking is { Redirect: 0 } tracking)
            SendInvalidationsOfBarrier(tracking, request.Barrier);

        BeginReply(queue);
        if (queue.Client.ExecuteLocal(request, _reply) == LocalResult.Deferred)
        {
            request.MarkDeferred();
            return false;
        }

        EndReply(queue, request);
        return true;
    }

    /// <summary>A client that caches takes the reply as proof that it has missed no invalidation.</summary>
    private void SendInvalidationsOfBarrier(ClientTracker tracking, BarrierInFlight barrier)
    {
        if (barrier == BarrierInFlight.Failed)
            Invalidations.InvalidateAllOf(tracking.Client);
        else
            Invalidations.Broadcast();
    }

    /// <summary>Sends the reply that is already stored in the request.</summary>
    private void AnswerResolved(RequestQueue queue, ClientRequest request)
    {
        BeginReply(queue);
        _meter.RecordAnswered(request.Command, request.Reply.Span, request.IsFailedCall, queue);
        if (request.WasRelayed)
            _loop.Router!.WriteRelayedReply(queue, request, _reply);
        else
            _reply.Raw(request.Reply.Span);

        EndReply(queue, request);
    }

    /// <summary>
    /// Whether the client has too many unsent replies for another request to run. If so, arranges for its requests to
    /// resume once the output has drained. Writes cannot be held back like this, so client-output-buffer-limit bounds
    /// their replies.
    /// </summary>
    private bool TrySuspendForOutput(RequestQueue queue)
    {
        if (queue.Output.QueuedBytes <= RequestQueue.MaxUnsentBytes || queue.Output.IsClosed)
            return false;

        if (!queue.IsBackedUp)
        {
            queue.IsBackedUp = true;
            _ = ResumeAsync(queue);
        }

        return true;
    }

    private async Task CompleteLaterAsync(RequestQueue queue, byte[] reply)
    {
        await Platform.Delay(ClockResolution).ConfigureAwait(false);
        _loop.Complete(queue, writer => writer.Raw(reply));
    }

    private async Task ResumeAsync(RequestQueue queue)
    {
        await queue.Output.WaitUntilEmptyAsync().ConfigureAwait(false);
        queue.IsBackedUp = false;
        _loop.Add(Work.Advance(queue));
        _loop.Signal();
    }

    /// <summary>Also sends the running client's push messages, which follow its reply, as in Redis 7.2.</summary>
    private void EndRunningRequest()
    {
        if (Running is not { } queue)
            return;

        Running = null;
        if (_pushesAfterReply.Length > 0)
        {
            Push(queue, _pushesAfterReply.Written, isAhead: false);
            _pushesAfterReply.Clear();
        }
    }

    private void ScheduleFlush(RequestQueue queue)
    {
        if (!queue.IsFlushPending)
        {
            queue.IsFlushPending = true;
            _unflushed.Add(queue);
        }
    }
}
