using System.Security.Cryptography;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// A connection that relays clients' requests to another group's leader, with one session per client. It is never
/// reopened. When it ends, outstanding requests fail: with NOTLEADER if nothing was ever sent, and otherwise with an
/// error that leaves their outcome unknown. Thread-safe.
/// </summary>
internal sealed class ProxyLink : IPeerReceiver
{
    // A random start keeps a restarted process from reusing session ids that a leader still has.
    private static long _lastSession = BitConverter.ToInt64(RandomNumberGenerator.GetBytes(sizeof(long)));

    private readonly Lock _lock = new();
    private readonly ServerApplyLoop _applyLoop;
    private readonly ProxyCounters _counters;
    private readonly GroupProxy _owner;
    private readonly PendingConnection _transport;
    private readonly SendQueue _output;
    private readonly List<ProxiedRequest> _sending = [];

    // When a client leaves, its session is removed from _byClient at once, and from _byId after its last reply.
    // A client is identified by its RequestQueue. A session's Calls are its unanswered requests, oldest first. Each has
    // a SessionNumber, which its reply repeats, and a QueueNumber, by which Work.Resolve hands the reply to the client.
    private readonly Dictionary<RequestQueue, ProxySession> _byClient = [];
    private readonly Dictionary<long, ProxySession> _byId = [];
    private bool _isBroken;
    private long _closeAt = long.MaxValue; // until Retire sets the tick count at which the grace period ends
    private long _lastReplyAt = long.MinValue; // a tick count

    public ProxyLink(string address, Task<Transport> dialing, ServerApplyLoop applyLoop, ProxyCounters counters,
        GroupProxy owner, ILogger logger)
    {
        Address = address;
        _applyLoop = applyLoop;
        _counters = counters;
        _owner = owner;
        _transport = new PendingConnection(dialing);
        _output = new SendQueue(_transport, _ => _transport.Close());
        _ = _transport.ReceiveFramesAsync(PeerHandshake.OtherGroup, this, logger);
    }

    public string Address { get; }

    public bool IsBroken => Volatile.Read(ref _isBroken);

    /// <summary>The bytes that wait to be sent.</summary>
    public long QueuedBytes => _output.QueuedBytes;

    public Task WaitUntilEmptyAsync() => _output.WaitUntilEmptyAsync();

    public void Flush() => _output.Flush();

    /// <summary>Queues requests until <see cref="Flush"/>. They must already be in the client's queue.</summary>
    public void Send(RequestQueue queue, ReadOnlySpan<ProxyCandidate> candidates)
    {
        lock (_lock)
        {
            _counters.OnSent(candidates.Length);
            if (_isBroken)
            {
                foreach (ref readonly ProxyCandidate candidate in candidates)
                {
                    _counters.OnSendFailed();
                    _applyLoop.Add(Work.Resolve(queue, candidate.QueueNumber, Refusal.NotRelayed.Reply));
                }

                return;
            }

            ProxySession session = SessionOf(queue);
            _sending.Clear();
            foreach (ref readonly ProxyCandidate candidate in candidates)
            {
                // WatchesOfExec is set for an EXEC after WATCH, and WatchesToExtend for a WATCH. The other group
                // watches the keys on behalf of this session.
                if (candidate.WatchesOfExec is { } watched && !EndWatchAndVerify(session, watched))
                {
                    _counters.OnReplied();
                    _applyLoop.Add(Work.Resolve(queue, candidate.QueueNumber, queue.NullReply)); // aborts the EXEC
                    continue;
                }

                ProxyTraits traits = candidate.Traits;
                if (candidate.MayBlock)
                    traits |= ProxyTraits.MayBlock;

                if (candidate.WatchesToExtend is { } watching)
                    traits |= session.Watch(watching);

                session.AddCall(candidate.QueueNumber, candidate.MayBlock);
                _sending.Add(new ProxiedRequest(traits, candidate.Bytes));
            }

            if (_sending.Count > 0)
            {
                // A login is sent once in a session, and again if it or its permissions change.
                if (queue.Client.Login is { } login && session.TryRecordNewLogin(login))
                    ProxyCodec.WriteLogin(_output, session.Id, login.Describe());

                ProxyCodec.WriteRequests(_output, session.Id, queue.ProtocolVersion, queue.Client.UserName, _sending);
            }
        }
    }

    /// <summary>
    /// Tells the other group that a client's input has ended (the note End, which ends the session), or that CLIENT
    /// UNBLOCK was called for it. Returns true if the note was sent and the client's oldest request on this link is a
    /// blocking command.
    /// </summary>
    public bool Notify(RequestQueue queue, ProxyNote note)
    {
        bool isBlocked;
        lock (_lock)
        {
            if (!_byClient.TryGetValue(queue, out ProxySession? session))
                return false;

            // A client that has closed just its sending side may have more requests in its input buffer
            // (MayBeginRequest). They need the session for its watched keys and their order, so End is skipped, and
            // callers repeat it after each later Send. But a blocking command must not wait for such a client.
            if (note == ProxyNote.End && queue.Lifecycle.MayBeginRequest
                && !session.Calls.Any(static one => one.MayBlock))
            {
                return false;
            }

            isBlocked = session.Calls.TryPeek(out ProxiedCall call) && call.MayBlock;
            ProxyCodec.WriteNote(_output, session.Id, note);
            if (note == ProxyNote.End)
            {
                _byClient.Remove(queue);
                ForgetIfDone(session);
            }
        }

        _output.Flush();
        return isBlocked;
    }

    /// <summary>Makes a later Tick close the link once it is idle, or after the grace period.</summary>
    public void Retire(TimeSpan grace)
    {
        lock (_lock)
            _closeAt = Platform.TickCount + (long)grace.TotalMilliseconds;
    }

    /// <summary>Fails requests older than <paramref name="limit"/>. Returns false once the link is closed.</summary>
    public bool Tick(TimeSpan limit)
    {
        long now = Platform.TickCount;
        bool shouldClose, isSilent;
        ProxySession[] timedOut;
        lock (_lock)
        {
            // A session is overdue if its oldest request has exceeded the limit. The link is silent if, in addition, no
            // session has had a reply for that long.
            ProxySession[] overdue = [.. _byId.Values.Where(session => IsOverdue(session, now, limit))];
            isSilent = overdue.Length > 0 && _lastReplyAt < now - limit.TotalMilliseconds;

            // An overdue session times out, unless OutageRules lets one of its requests, such as a pop, wait longer.
            // The abandonment tells the other group that the session has timed out.
            timedOut = Array.FindAll(overdue, session => !session.WaitsPastTimeout(limit, _lastReplyAt));
            foreach (ProxySession session in timedOut)
            {
                ProxyCodec.WriteAbandonment(_output, session.Id);
                FailAll(session, Refusal.NoReply);
                Forget(session);
            }

            shouldClose = _isBroken || HasFinishedRetiring(now, limit);
        }

        // Try another node if this one has stopped replying. A frozen node keeps its connections open, even while its
        // group elects another leader.
        if (isSilent)
            _owner.Skip(this);

        if (shouldClose)
            Close();
        else if (timedOut.Length > 0)
            _output.Flush();

        _applyLoop.Signal();
        return !shouldClose;
    }

    /// <summary>Closes the connection, and fails the outstanding requests.</summary>
    public void Close()
    {
        MarkBrokenAndFailAll();
        _output.Close();
        _transport.Close();
    }

    void IPeerReceiver.Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        ProxyFrame kind = ProxyCodec.KindOf(frame);
        if (kind == ProxyFrame.Probe)
        {
            AnswerProbe(ProxyCodec.ReadProbe(frame));
            return;
        }

        if (kind != ProxyFrame.Reply)
            throw new FormatException($"A frame of kind {(byte)kind} from the leader on a proxy connection.");

        (long id, long number, ReadOnlyMemory<byte> reply) = ProxyCodec.ReadReply(frame);

        // A refusal is an error such as MOVED or LOADING. It may make the owner use another node for later requests.
        Refusal? refusal = Refusal.Parse(reply.Span);
        _owner.OnReply(this, refusal);
        lock (_lock)
        {
            _lastReplyAt = Platform.TickCount;
            if (!_byId.TryGetValue(id, out ProxySession? session))
                return; // the session has timed out

            // A reply out of order is a bug at the other end, and must not reach a client.
            if (!session.Calls.TryPeek(out ProxiedCall call) || call.SessionNumber != number)
            {
                throw new FormatException(
                    $"A reply to request {number} of a session where {call.SessionNumber} is the oldest.");
            }

            session.Calls.Dequeue();
            _counters.OnReplied();
            _applyLoop.Add(
                Work.Resolve(session.Queue, call.QueueNumber, scratch.MayKeepFrame ? reply : reply.ToArray()));

            // WholeNode marks a refusal that may apply to later requests too, whatever their keys.
            session.IsRefused |= refusal?.Has(RefusalTraits.WholeNode) == true;
            ForgetIfDone(session);
        }

        _applyLoop.Signal();
    }

    void IPeerReceiver.Disconnected(int from)
    {
        MarkBrokenAndFailAll();
        _owner.OnEnded(this);
        _output.Close();
        _applyLoop.Signal();
    }

    /// <summary>
    /// Confirms to the other group that a blocked client still waits. If the client has left, nothing is sent, because
    /// an End note reports that.
    /// </summary>
    private void AnswerProbe(long id)
    {
        lock (_lock)
        {
            if (_byId.TryGetValue(id, out ProxySession? session) && !session.Queue.Lifecycle.IsGone)
                ProxyCodec.WriteNote(_output, id, ProxyNote.Waiting);
        }

        _output.Flush();
    }

    /// <summary>
    /// Ends the session's watch for an EXEC. Returns false if one of its WATCH commands has failed, or was sent in
    /// another session. The other group then does not know all the watched keys, and could miss a conflict.
    /// </summary>
    private static bool EndWatchAndVerify(ProxySession session, WatchSet watched)
    {
        WatchSet? watchedByOtherGroup = session.EndWatch();
        return watched == watchedByOtherGroup && !watched.HasUnconfirmedWatch;
    }

    /// <summary>Whether the oldest request has exceeded the limit. A blocking command has no limit.</summary>
    private static bool IsOverdue(ProxySession session, long now, TimeSpan limit) =>
        session.Calls.TryPeek(out ProxiedCall call) && !call.MayBlock && now - call.SentAt > limit.TotalMilliseconds;

    private bool HasFinishedRetiring(long now, TimeSpan limit)
    {
        bool isRetired = _closeAt != long.MaxValue;
        if (!isRetired)
            return false;

        // Within the grace period, any unanswered request keeps the link open. Afterwards, it takes one that may wait
        // beyond its timeout.
        bool isGraceOver = now > _closeAt;
        return isGraceOver
            ? !_byId.Values.Any(session => session.WaitsPastTimeout(limit, _lastReplyAt))
            : _byId.Values.All(session => session.Calls.Count == 0);
    }

    private ProxySession SessionOf(RequestQueue queue)
    {
        if (!_byClient.TryGetValue(queue, out ProxySession? session))
        {
            session = new ProxySession(Interlocked.Increment(ref _lastSession), queue);
            _byClient.Add(queue, session);
            _byId.Add(session.Id, session);
        }

        return session;
    }

    private void MarkBrokenAndFailAll()
    {
        lock (_lock)
        {
            _isBroken = true;

            // TryAbandon succeeds if nothing was sent yet, and prevents later sends. Then no request has run, so
            // all get NotRelayed (NOTLEADER) instead of NoReply (TIMEOUT). That includes a refused handshake
            // (WasRefused), because sending begins after the handshake.
            bool hasSentNothing = _transport.TryAbandon();
            bool isInDoubt = !_transport.WasRefused && !hasSentNothing;
            Refusal refusal = hasSentNothing ? Refusal.NotRelayed : Refusal.NoReply;
            foreach (ProxySession session in _byId.Values)
            {
                // If its requests may have run, the client is disconnected, unless it has subscriptions.
                if (isInDoubt && session.Calls.Count > 0)
                    _applyLoop.Add(Work.Run(session.OnLinkBroken));

                FailAll(session, refusal);
            }

            _byId.Clear();
            _byClient.Clear();
        }
    }

    private void FailAll(ProxySession session, Refusal refusal)
    {
        while (session.Calls.TryDequeue(out ProxiedCall call))
        {
            if (refusal == Refusal.NotRelayed)
                _counters.OnSendFailed();
            else
                _counters.OnReplyLost();

            _applyLoop.Add(Work.Resolve(session.Queue, call.QueueNumber, refusal.Reply));
        }
    }

    /// <summary>
    /// Removes a session with no requests in flight, if its client has left or it was refused. The leader would refuse
    /// all later requests of a refused session, so retries need a new one.
    /// </summary>
    private void ForgetIfDone(ProxySession session)
    {
        if (session.Calls.Count > 0)
            return;

        if (session.IsRefused)
            EndSession(session);
        else if (!_byClient.ContainsKey(session.Queue))
            _byId.Remove(session.Id);
    }

    private void EndSession(ProxySession session)
    {
        ProxyCodec.WriteNote(_output, session.Id, ProxyNote.End); // flushed with the next request
        Forget(session);
    }

    private void Forget(ProxySession session)
    {
        _byId.Remove(session.Id);
        if (_byClient.TryGetValue(session.Queue, out ProxySession? current) && current == session)
            _byClient.Remove(session.Queue);
    }
}
