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
    private readonly Dictionary<RequestQueue, ProxySession> _byClient = [];
    private readonly Dictionary<long, ProxySession> _byId = [];
    private bool _isBroken;

    // Both times are tick counts.
    private long? _graceEndsAt; // null until the link is retired
    private long _lastReplyAt = long.MinValue;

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

            ProxySession session = GetOrAddSession(queue);
            _sending.Clear();
            foreach (ref readonly ProxyCandidate candidate in candidates)
                AddToSession(session, candidate);

            if (_sending.Count > 0)
                WriteRequests(session);
        }
    }

    /// <summary>
    /// Tells the other group that a client's input has ended, and ends its session. If the client still needs the
    /// session, nothing happens, so callers repeat this after each later Send. Returns true if it has ended a session
    /// that waits in a blocking command.
    /// </summary>
    public bool OnInputEnded(RequestQueue queue)
    {
        bool isBlocked;
        lock (_lock)
        {
            if (!_byClient.TryGetValue(queue, out ProxySession? session) || IsNeededAfterInputEnded(session))
                return false;

            isBlocked = session.IsBlocked;
            ProxyCodec.WriteNote(_output, session.Id, ProxyNote.End);
            _byClient.Remove(queue);
            ForgetIfDone(session);
        }

        _output.Flush();
        return isBlocked;
    }

    /// <summary>Relays CLIENT UNBLOCK. Returns whether the client waits in a blocking command on this link.</summary>
    public bool Unblock(RequestQueue queue, ProxyNote note)
    {
        bool isBlocked;
        lock (_lock)
        {
            if (!_byClient.TryGetValue(queue, out ProxySession? session))
                return false;

            isBlocked = session.IsBlocked;
            ProxyCodec.WriteNote(_output, session.Id, note);
        }

        _output.Flush();
        return isBlocked;
    }

    /// <summary>Makes a later Tick close the link once it is idle, or after the grace period.</summary>
    public void Retire(TimeSpan grace)
    {
        lock (_lock)
            _graceEndsAt = Platform.TickCount + (long)grace.TotalMilliseconds;
    }

    /// <summary>Fails requests older than <paramref name="timeout"/>. Returns false once the link is closed.</summary>
    public bool Tick(TimeSpan timeout)
    {
        long now = Platform.TickCount;
        bool shouldClose, hasStoppedReplying;
        ProxySession[] timedOut;
        lock (_lock)
        {
            ProxySession[] overdue = [.. _byId.Values.Where(session => IsOverdue(session, now, timeout))];
            hasStoppedReplying = overdue.Length > 0 && _lastReplyAt < now - timeout.TotalMilliseconds;

            // An overdue session times out, unless OutageRules lets one of its requests, such as a pop, wait longer.
            timedOut = Array.FindAll(overdue, session => !session.WaitsPastTimeout(timeout, _lastReplyAt));
            foreach (ProxySession session in timedOut)
                TimeOut(session);

            shouldClose = _isBroken || HasFinishedRetiring(now, timeout);
        }

        // A frozen node keeps its connections open, even while its group elects another leader.
        if (hasStoppedReplying)
            _owner.SwitchToNextNode(this);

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
            AnswerProbe(ProxyCodec.ReadProbe(frame));
        else if (kind == ProxyFrame.Reply)
            OnReply(frame, scratch);
        else
            throw new FormatException($"A frame of kind {(byte)kind} from the leader on a proxy connection.");
    }

    void IPeerReceiver.Disconnected(int from)
    {
        MarkBrokenAndFailAll();
        _owner.OnEnded(this);
        _output.Close();
        _applyLoop.Signal();
    }

    /// <summary>Records a request as in flight and adds it to _sending, unless it is an EXEC that must abort.</summary>
    private void AddToSession(ProxySession session, in ProxyCandidate candidate)
    {
        // The other group's leader checks the watched keys.
        if (candidate.WatchesOfExec is { } watchedByClient)
        {
            // That leader could miss a conflict if a WATCH has failed, or was sent in another session. The EXEC is then
            // answered here with null, as if a watched key had changed.
            WatchSet? watchedByOtherGroup = session.EndWatch();
            if (watchedByClient != watchedByOtherGroup || watchedByClient.HasUnconfirmedWatch)
            {
                _counters.OnReplied();
                _applyLoop.Add(Work.Resolve(session.Queue, candidate.QueueNumber, session.Queue.NullReply));
                return;
            }
        }

        ProxyTraits traits = candidate.Traits;
        if (candidate.MayBlock)
            traits |= ProxyTraits.MayBlock;

        // For a WATCH, the session remembers the set for the check above, and flags a transaction's first WATCH.
        if (candidate.WatchesToExtend is { } watching)
            traits |= session.Watch(watching);

        session.AddCall(candidate.QueueNumber, candidate.MayBlock);
        _sending.Add(new ProxiedRequest(traits, candidate.Bytes));
    }

    private void WriteRequests(ProxySession session)
    {
        // A login is sent once in a session, and again if it or its permissions change.
        RequestQueue queue = session.Queue;
        if (queue.Client.Login is { } login && session.TryRecordNewLogin(login))
            ProxyCodec.WriteLogin(_output, session.Id, login.Describe());

        ProxyCodec.WriteRequests(_output, session.Id, queue.ProtocolVersion, queue.Client.UserName, _sending);
    }

    private void OnReply(ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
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
    /// A client that has closed just its sending side may have more requests in its input buffer. They need the session
    /// for its watched keys and their order. But a blocking command must not wait for such a client.
    /// </summary>
    private static bool IsNeededAfterInputEnded(ProxySession session) =>
        session.Queue.Lifecycle.MayBeginRequest && !session.Calls.Any(static call => call.MayBlock);

    /// <summary>Whether the oldest request has exceeded the timeout. A blocking command has no timeout.</summary>
    private static bool IsOverdue(ProxySession session, long now, TimeSpan timeout) =>
        session.Calls.TryPeek(out ProxiedCall call) && !call.MayBlock && now - call.SentAt > timeout.TotalMilliseconds;

    private bool HasFinishedRetiring(long now, TimeSpan timeout)
    {
        if (_graceEndsAt is not { } graceEndsAt)
            return false;

        // Within the grace period, any unanswered request keeps the link open. Afterwards, it takes one that may wait
        // beyond its timeout.
        bool isGraceOver = now > graceEndsAt;
        return isGraceOver
            ? !_byId.Values.Any(session => session.WaitsPastTimeout(timeout, _lastReplyAt))
            : _byId.Values.All(session => session.Calls.Count == 0);
    }

    private ProxySession GetOrAddSession(RequestQueue queue)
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

            // TryAbandon succeeds if nothing was sent yet, and prevents later sends. There are three cases:
            // - Nothing was sent: the requests fail with NotRelayed, and can safely be retried.
            // - Sending began, but the peer refused the handshake: none has run, and they fail with NoReply.
            // - Otherwise they may have run: they fail with NoReply, and clients other than subscribers are dropped.
            bool hasSent = !_transport.TryAbandon();
            bool mayHaveRun = !_transport.WasRefused && hasSent;
            Refusal refusal = hasSent ? Refusal.NoReply : Refusal.NotRelayed;
            foreach (ProxySession session in _byId.Values)
            {
                if (mayHaveRun && session.Calls.Count > 0)
                    _applyLoop.Add(Work.Run(session.DisconnectUnlessSubscribed));

                FailAll(session, refusal);
            }

            _byId.Clear();
            _byClient.Clear();
        }
    }

    private void TimeOut(ProxySession session)
    {
        ProxyCodec.WriteAbandonment(_output, session.Id);
        FailAll(session, Refusal.NoReply);
        Forget(session);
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
        {
            ProxyCodec.WriteNote(_output, session.Id, ProxyNote.End); // flushed with the next request
            Forget(session);
        }
        else if (!IsCurrent(session))
        {
            Forget(session);
        }
    }

    private bool IsCurrent(ProxySession session) => _byClient.GetValueOrDefault(session.Queue) == session;

    private void Forget(ProxySession session)
    {
        _byId.Remove(session.Id);
        if (IsCurrent(session))
            _byClient.Remove(session.Queue);
    }
}
