using System.Security.Cryptography;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// A connection that relays clients' requests to another group's leader, with one circuit per client. It is never
/// reopened. When it ends, outstanding requests fail: with NOTLEADER if nothing was ever sent, and otherwise with an
/// error that leaves their outcome unknown. Thread-safe.
/// </summary>
internal sealed class RelayLink : IPeerReceiver
{
    private const int MaxUnreleasedTokens = 128;
    private const int MaxQueuedForRelease = 1 << 20;

    // A random start keeps a restarted process from reusing circuit ids that a leader still has.
    private static long _lastCircuit = BitConverter.ToInt64(RandomNumberGenerator.GetBytes(sizeof(long)));

    private readonly Lock _lock = new();
    private readonly string _group;
    private readonly ServerApplyLoop _applyLoop;
    private readonly ForwardingCounters _counters;
    private readonly GroupRelay _owner;
    private readonly PendingConnection _transport;
    private readonly SendQueue _output;
    private readonly List<RelayedRequest> _sending = [];

    // When a client leaves, its circuit is removed from _byClient at once, and from _byId after its last reply.
    private readonly Dictionary<RequestQueue, RelayCircuit> _byClient = [];
    private readonly Dictionary<long, RelayCircuit> _byId = [];
    private bool _isBroken;

    // The tokens of answered pops, whose stored replies the other group can free, and the user who releases them.
    private readonly List<byte[]> _unreleased = [];
    private string _releasingUser = "";

    // Both times are tick counts.
    private long? _graceEndsAt; // null until the link is retired
    private long _lastReplyAt = long.MinValue;

    public RelayLink(string group, string address, Task<Transport> dialing, ServerApplyLoop applyLoop,
        ForwardingCounters counters, GroupRelay owner, ILogger logger)
    {
        _group = group;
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
    public void Send(RequestQueue queue, ReadOnlySpan<RelayCandidate> candidates)
    {
        lock (_lock)
        {
            _counters.OnSent(candidates.Length);
            if (_isBroken)
            {
                foreach (ref readonly RelayCandidate candidate in candidates)
                {
                    _counters.OnSendFailed();
                    _applyLoop.Add(Work.Resolve(queue, candidate.QueueNumber, Refusal.NotRelayed.Reply));
                }

                return;
            }

            RelayCircuit circuit = GetOrAddCircuit(queue);
            _sending.Clear();
            foreach (ref readonly RelayCandidate candidate in candidates)
                AddToCircuit(circuit, candidate);

            if (_sending.Count > 0)
                WriteRequests(circuit);
        }
    }

    /// <summary>
    /// Tells the other group that a client's input has ended, and ends its circuit. If the client still needs the
    /// circuit, nothing happens, so callers repeat this after each later Send. Returns true if it has ended a circuit
    /// that waits in a blocking command.
    /// </summary>
    public bool OnInputEnded(RequestQueue queue)
    {
        bool isBlocked;
        lock (_lock)
        {
            if (!_byClient.TryGetValue(queue, out RelayCircuit? circuit) || IsNeededAfterInputEnded(circuit))
                return false;

            isBlocked = circuit.IsBlocked;
            RelayCodec.WriteNote(_output, circuit.Id, RelayNote.End);
            _byClient.Remove(queue);
            ForgetIfDone(circuit);
        }

        _output.Flush();
        return isBlocked;
    }

    /// <summary>Relays CLIENT UNBLOCK. Returns whether the client waits in a blocking command on this link.</summary>
    public bool Unblock(RequestQueue queue, RelayNote note)
    {
        bool isBlocked;
        lock (_lock)
        {
            if (!_byClient.TryGetValue(queue, out RelayCircuit? circuit))
                return false;

            isBlocked = circuit.IsBlocked;
            RelayCodec.WriteNote(_output, circuit.Id, note);
        }

        _output.Flush();
        return isBlocked;
    }

    /// <summary>Sends RAFT.RELEASE at once, so that it precedes the client's later requests.</summary>
    public void Release(string user, IReadOnlyList<byte[]> tokens)
    {
        lock (_lock)
        {
            // A link that does not reply must not queue releases without end, nor count as having sent anything.
            if (_lastReplyAt == long.MinValue || QueuedBytes > MaxQueuedForRelease)
                return;

            _unreleased.AddRange(tokens);
            _releasingUser = user;
        }

        ReleaseTokens();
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
        ReleaseTokens();
        long now = Platform.TickCount;
        bool shouldClose, hasStoppedReplying;
        RelayCircuit[] timedOut;
        lock (_lock)
        {
            RelayCircuit[] overdue = [.. _byId.Values.Where(circuit => IsOverdue(circuit, now, timeout))];
            hasStoppedReplying = overdue.Length > 0 && _lastReplyAt < now - timeout.TotalMilliseconds;

            // An overdue circuit times out, unless OutageRules lets one of its requests, such as a pop, wait longer.
            timedOut = Array.FindAll(overdue, circuit => !circuit.WaitsPastTimeout(timeout, _lastReplyAt));
            foreach (RelayCircuit circuit in timedOut)
                TimeOut(circuit);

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
        RelayFrame kind = RelayCodec.KindOf(frame);
        if (kind == RelayFrame.Probe)
            AnswerProbe(RelayCodec.ReadProbe(frame));
        else if (kind == RelayFrame.Reply)
            OnReply(frame, scratch);
        else
            throw new FormatException($"A frame of kind {(byte)kind} from the leader on a relay connection.");
    }

    void IPeerReceiver.Disconnected(int from)
    {
        MarkBrokenAndFailAll();
        _owner.OnEnded(this);
        _output.Close();
        _applyLoop.Signal();
    }

    /// <summary>Records a request as in flight and adds it to _sending, unless it is an EXEC that must abort.</summary>
    private void AddToCircuit(RelayCircuit circuit, in RelayCandidate candidate)
    {
        // The other group's leader checks the watched keys.
        if (candidate.WatchesOfExec is { } watchedByClient)
        {
            // That leader could miss a conflict if a WATCH has failed, or was sent in another circuit. The EXEC is then
            // answered here with null, as if a watched key had changed.
            WatchSet? watchedByOtherGroup = circuit.EndWatch();
            if (watchedByClient != watchedByOtherGroup || watchedByClient.HasUnconfirmedWatch)
            {
                if (!watchedByClient.HasUnconfirmedWatch && circuit.Queue.Routing.WatchedInGroup == _group)
                    circuit.Queue.Routing.ExecWithLostWatch = candidate.QueueNumber;

                _counters.OnReplied();
                _applyLoop.Add(Work.Resolve(circuit.Queue, candidate.QueueNumber, circuit.Queue.NullReply));
                return;
            }
        }

        RelayTraits traits = candidate.Traits;
        if (candidate.MayBlock)
            traits |= RelayTraits.MayBlock;
        if (candidate.Token is not null || circuit.Queue.Lifecycle.IsBehindProxy)
            traits |= RelayTraits.ReleasesToken;

        // For a WATCH, the circuit remembers the set for the check above, and flags a transaction's first WATCH.
        if (candidate.WatchesToExtend is { } watching)
            traits |= circuit.Watch(watching);
        if ((traits & RelayTraits.BeginsWatch) != 0)
            circuit.Queue.Routing.WatchedInGroup = _group;

        circuit.AddCall(candidate);
        _sending.Add(new RelayedRequest(traits, candidate.Bytes));
    }

    private void WriteRequests(RelayCircuit circuit)
    {
        // A login is sent once in a circuit, and again if it or its permissions change.
        RequestQueue queue = circuit.Queue;
        if (queue.Client.Login is { } login && circuit.TryRecordNewLogin(login))
            RelayCodec.WriteLogin(_output, circuit.Id, login.Describe());

        RelayCodec.WriteRequests(_output, circuit.Id, queue.ProtocolVersion, queue.Client.UserName, _sending);
    }

    private void OnReply(ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        (long id, long number, ReadOnlyMemory<byte> reply) = RelayCodec.ReadReply(frame);

        // A refusal is an error such as MOVED or LOADING. It may make the owner use another node for later requests.
        Refusal? refusal = Refusal.Parse(reply.Span);
        _owner.OnReply(this, refusal);
        bool isReleaseDue;
        lock (_lock)
        {
            _lastReplyAt = Platform.TickCount;
            if (!_byId.TryGetValue(id, out RelayCircuit? circuit))
                return; // the circuit has timed out, or has only released tokens

            // A reply out of order is a bug at the other end, and must not reach a client.
            if (!circuit.Calls.TryPeek(out RelayedCall call) || call.CircuitNumber != number)
            {
                throw new FormatException(
                    $"A reply to request {number} of a circuit where {call.CircuitNumber} is the oldest.");
            }

            circuit.Calls.Dequeue();
            _counters.OnReplied();
            _applyLoop.Add(
                Work.Resolve(circuit.Queue, call.QueueNumber, scratch.MayKeepFrame ? reply : reply.ToArray()));

            // WholeNode marks a refusal that may apply to later requests too, whatever their keys.
            circuit.IsRefused |= refusal?.Has(RefusalTraits.WholeNode) == true;
            ForgetIfDone(circuit);

            // After a refusal, the token may be sent again.
            if (call is { Token: { } token, IsInDoubt: false } && refusal is null)
            {
                _unreleased.Add(token);
                _releasingUser = circuit.Queue.Client.UserName;
            }

            isReleaseDue = _unreleased.Count >= MaxUnreleasedTokens;
        }

        _applyLoop.Signal();
        if (isReleaseDue)
            ReleaseTokens();
    }

    /// <summary>Sends RAFT.RELEASE in a circuit of its own. If that fails, the replies expire later.</summary>
    private void ReleaseTokens()
    {
        lock (_lock)
        {
            if (_unreleased.Count == 0 || _isBroken)
                return;

            byte[] frame = FrameRewriting.Build([ReleaseCommand.Row.TopLevelName, .. _unreleased], default, 0);
            _unreleased.Clear();
            long id = Interlocked.Increment(ref _lastCircuit);
            RelayCodec.WriteRequests(_output, id, protocolVersion: 2, _releasingUser, [new(RelayTraits.Writes, frame)]);
            RelayCodec.WriteNote(_output, id, RelayNote.End);
        }

        _output.Flush();
    }

    /// <summary>
    /// Confirms to the other group that a blocked client still waits. If the client has left, nothing is sent, because
    /// an End note reports that.
    /// </summary>
    private void AnswerProbe(long id)
    {
        lock (_lock)
        {
            if (_byId.TryGetValue(id, out RelayCircuit? circuit) && !circuit.Queue.Lifecycle.IsGone)
                RelayCodec.WriteNote(_output, id, RelayNote.Waiting);
        }

        _output.Flush();
    }

    /// <summary>
    /// A client that has closed just its sending side may have more requests in its input buffer. They need the circuit
    /// for its watched keys and their order. But a blocking command must not wait for such a client.
    /// </summary>
    private static bool IsNeededAfterInputEnded(RelayCircuit circuit) =>
        circuit.Queue.Lifecycle.MayBeginRequest && !circuit.Calls.Any(static call => call.MayBlock);

    /// <summary>Whether the oldest request has exceeded the timeout. A blocking command has no timeout.</summary>
    private static bool IsOverdue(RelayCircuit circuit, long now, TimeSpan timeout) =>
        circuit.Calls.TryPeek(out RelayedCall call) && !call.MayBlock && now - call.SentAt > timeout.TotalMilliseconds;

    private bool HasFinishedRetiring(long now, TimeSpan timeout)
    {
        if (_graceEndsAt is not { } graceEndsAt)
            return false;

        // Within the grace period, any unanswered request keeps the link open. Afterwards, it takes one that may wait
        // beyond its timeout.
        bool isGraceOver = now > graceEndsAt;
        return isGraceOver
            ? !_byId.Values.Any(circuit => circuit.WaitsPastTimeout(timeout, _lastReplyAt))
            : _byId.Values.All(circuit => circuit.Calls.Count == 0);
    }

    private RelayCircuit GetOrAddCircuit(RequestQueue queue)
    {
        if (!_byClient.TryGetValue(queue, out RelayCircuit? circuit))
        {
            circuit = new RelayCircuit(Interlocked.Increment(ref _lastCircuit), queue);
            _byClient.Add(queue, circuit);
            _byId.Add(circuit.Id, circuit);
        }

        return circuit;
    }

    private void MarkBrokenAndFailAll()
    {
        lock (_lock)
        {
            _isBroken = true;

            // TryAbandon succeeds if nothing was sent yet, and prevents later sends. There are three cases:
            // - Nothing was sent: the requests fail with NotRelayed, and can safely be retried.
            // - Sending began, but the peer refused the handshake: none has run, and they fail with NoReply.
            // - Otherwise they may have run: they fail with NoReply. Their client is dropped, unless it has subscribed,
            //   or waits for a pop that will be sent again with its token.
            bool hasSent = !_transport.TryAbandon();
            bool mayHaveRun = !_transport.WasRefused && hasSent;
            Refusal refusal = hasSent ? Refusal.NoReply : Refusal.NotRelayed;
            foreach (RelayCircuit circuit in _byId.Values)
            {
                bool hasToken = circuit.Calls.Any(static call => call.Token is not null);
                if (mayHaveRun && circuit.Calls.Count > 0 && !hasToken)
                    _applyLoop.Add(Work.Run(circuit.DisconnectUnlessSubscribed));

                FailAll(circuit, hasToken && !mayHaveRun ? Refusal.NotRelayed : refusal);
            }

            _byId.Clear();
            _byClient.Clear();
        }
    }

    private void TimeOut(RelayCircuit circuit)
    {
        RelayCodec.WriteAbandonment(_output, circuit.Id);
        FailAll(circuit, Refusal.NoReply);
        Forget(circuit);
    }

    private void FailAll(RelayCircuit circuit, Refusal refusal)
    {
        while (circuit.Calls.TryDequeue(out RelayedCall call))
        {
            if (refusal == Refusal.NotRelayed)
                _counters.OnSendFailed();
            else
                _counters.OnReplyLost();

            _applyLoop.Add(Work.Resolve(circuit.Queue, call.QueueNumber, refusal.Reply));
        }
    }

    /// <summary>
    /// Removes a circuit with no requests in flight, if its client has left or it was refused. The leader would refuse
    /// all later requests of a refused circuit, so retries need a new one.
    /// </summary>
    private void ForgetIfDone(RelayCircuit circuit)
    {
        if (circuit.Calls.Count > 0)
            return;

        if (circuit.IsRefused)
        {
            RelayCodec.WriteNote(_output, circuit.Id, RelayNote.End); // flushed with the next request
            Forget(circuit);
        }
        else if (!IsCurrent(circuit))
        {
            Forget(circuit);
        }
    }

    private bool IsCurrent(RelayCircuit circuit) => _byClient.GetValueOrDefault(circuit.Queue) == circuit;

    private void Forget(RelayCircuit circuit)
    {
        _byId.Remove(circuit.Id);
        if (IsCurrent(circuit))
            _byClient.Remove(circuit.Queue);
    }
}
