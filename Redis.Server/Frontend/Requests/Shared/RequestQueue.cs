namespace Redis.Server.Frontend.Requests;

/// <summary>One client's unanswered requests in order.</summary>
/// <remarks>
/// <para>
/// The requests are in a ring of reusable slots with one producer and one consumer, so neither needs a lock. A request
/// passes three steps. It is staged when the network thread has filled its slot. It is published when the network
/// thread has submitted its batch to Raft and handed the request to the apply thread. It is answered when the apply
/// thread, which always works on the oldest request (the head), has written its reply.
/// </para>
/// <para>
/// Requests are numbered from 1. At all times <see cref="LastAnswered"/> &lt;= <see cref="LastPublished"/> &lt;=
/// <see cref="LastStaged"/>.
/// </para>
/// </remarks>
internal sealed class RequestQueue(IRequester client, SendQueue output) : ClientSettings(client)
{
    /// <summary>
    /// Backpressure: while a client has more unsent reply bytes than this, its input is not parsed and its read
    /// commands do not run.
    /// </summary>
    public const int MaxUnsentBytes = 32 * 1024 * 1024;

    // Capacities are powers of two. A ring of up to KeptCapacity slots is trimmed only if it has been unused.
    private const int InitialCapacity = 2;
    private const int KeptCapacity = 32;

    // Keeps TrimExcess from replacing the ring while a batch begins.
    private readonly Lock _lock = new();
    private volatile ClientRequest?[] _ring = new ClientRequest?[InitialCapacity];
    private long _lastStaged;
    private long _lastPublished;
    private long _lastAnswered;

    // The most slots in use at once since the last TrimExcess.
    private long _peak;

    public ConnectionLifecycle Lifecycle { get; } = new(output);

    public override bool IsBehindProxy => Lifecycle.IsBehindProxy;

    public BlockingState Blocking { get; } = new();

    /// <summary>The queue that replies are written to.</summary>
    public SendQueue Output => output;

    // The next properties are changed on the apply thread only.

    /// <summary>The reads up to this request number have a confirmed read index.</summary>
    public long ConfirmedThrough { get; set; }

    /// <summary>Whether <see cref="Responder"/> will flush the output at the end of its batch.</summary>
    public bool IsFlushPending { get; set; }

    /// <summary>Whether the client is a subscriber that a proxy can move (<see cref="SubscriberPositions"/>).</summary>
    public bool GetsPositions { get; set; }

    /// <summary>The position after the messages in the output, until it is queued too.</summary>
    public MessagePosition? OwedPosition { get; set; }

    /// <summary>Whether a write has ended with an unknown outcome, and no later one was acknowledged.</summary>
    public bool HasWriteInDoubt { get; private set; }

    // The next properties may be used from any thread.

    /// <summary>
    /// Backpressure: whether the next request must wait until the client has read its earlier replies.
    /// </summary>
    public bool IsBackedUp { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>The last request that was in flight when the node resumed from a freeze.</summary>
    public long LastBeforeFreeze { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether a network thread is building a batch, which <see cref="InFlight"/> may not count yet.</summary>
    public bool IsSubmitting { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether the reply to the request at the head is dropped.</summary>
    public bool WantsNoReply => !Lifecycle.SendsReplies || ReplyMode >= ReplyMode.Skip;

    /// <summary>For CLIENT UNBLOCK: the entry of the blocked command, or of a proposed one that may block.</summary>
    public EntryPosition? EntryToUnblock =>
        Blocking.BlockedEntry ?? (InFlight > 0 ? Blocking.ProposedEntryOf(LastPublished) : null);

    /// <summary>The number of the last staged request. Network thread only.</summary>
    public long LastStaged => _lastStaged;

    /// <summary>The number of the last published request.</summary>
    public long LastPublished => Volatile.Read(ref _lastPublished);

    /// <summary>The number of the last answered request.</summary>
    public long LastAnswered => Volatile.Read(ref _lastAnswered);

    /// <summary>Requests that are published and not answered.</summary>
    public int InFlight => (int)(LastPublished - LastAnswered);

    /// <summary>Whether no request is staged or in flight. Network thread only.</summary>
    public bool IsEmpty => _lastStaged == LastAnswered;

    /// <summary>Requests that are staged and not published. Network thread only.</summary>
    public int StagedCount => (int)(_lastStaged - _lastPublished);

    /// <summary>The next request to be answered. Apply thread only.</summary>
    public ClientRequest? Head => _lastAnswered < LastPublished ? this[_lastAnswered + 1] : null;

    /// <summary>The last request in flight. Off the apply thread, its slot may be freed at any moment.</summary>
    public ClientRequest? Newest => Find(LastPublished);

    /// <summary>A WATCH that another node has relayed is not parsed on arrival, and so has no set of its own.</summary>
    public override WatchSet? WatchesToExtend => Head?.WatchesToExtend ?? Watches;

    /// <summary>The slot of a request that is staged or in flight.</summary>
    public ClientRequest this[long number]
    {
        get
        {
            ClientRequest?[] ring = _ring;
            return ring[number & (ring.Length - 1)]!;
        }
    }

    /// <summary>The request in flight with this number; null if it has been answered.</summary>
    public ClientRequest? Find(long number) => number > LastAnswered && number <= LastPublished ? this[number] : null;

    /// <summary>
    /// How consecutive requests are treated together in an outage: like the one that is most costly to give up on.
    /// </summary>
    public OutagePolicy PolicyOf(long first, int count)
    {
        OutagePolicy policy = OutagePolicy.Plain;
        for (int i = 0; i < count; i++)
            policy = OutageRules.Max(policy, this[first + i].Policy);

        return policy;
    }

    /// <summary>
    /// Returns the original bytes of the command at a position in the running transaction, if it is a local command;
    /// otherwise null. The engine runs them in place of the logged bytes, in which passwords are redacted.
    /// </summary>
    public override byte[]? UnloggedRequestAt(int position)
    {
        if (Head?.OriginalCommands is not { } commands || position < 0 || position >= commands.Length)
            return null;

        (Command command, byte[] frame) = commands[position];
        return command.Has(CommandFlags.Local) ? frame : null;
    }

    /// <summary>Adds a request to the next batch. Network thread only.</summary>
    /// <param name="kind">How it is answered.</param>
    /// <param name="command">The command, if the request has one.</param>
    /// <param name="bytes">
    /// Its frame or payload; for <see cref="RequestKind.Reply"/> the reply, which is not copied.
    /// </param>
    public ClientRequest Stage(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        // The first request of a batch takes the lock, so that TrimExcess cannot replace the ring at the same time.
        if (_lastStaged == _lastPublished)
        {
            lock (_lock)
                _lastStaged++;
        }
        else
        {
            _lastStaged++;
        }

        ClientRequest?[] ring = _ring;
        long used = _lastStaged - LastAnswered;
        _peak = Math.Max(_peak, used);
        if (used > ring.Length)
            ring = Grow(ring);

        ClientRequest request = ring[_lastStaged & (ring.Length - 1)] ??= new ClientRequest(Lifecycle);
        request.Stage(_lastStaged, kind, command, bytes);
        if (kind is RequestKind.Read or RequestKind.Write)
            request.Headers.User = UserHeader;

        return request;
    }

    /// <summary>Hands the oldest staged request to the apply thread. Network thread only.</summary>
    public void Publish(ClientRequest request)
    {
        request.Assert(request.Number == _lastPublished + 1 && request.State != RequestState.Staged,
            "requests are submitted in order, and before they are published");
        Volatile.Write(ref _lastPublished, request.Number);
    }

    /// <summary>Notes what a reply tells the client about its writes. Apply thread only.</summary>
    public void NoteOutcome(ClientRequest request, RespWriter reply)
    {
        // A function call that started as a read may have turned out to write. A read itself gets NoQuorum.
        bool mayWrite = request.Kind == RequestKind.Write || request.Refusal == Refusal.InDoubt;
        if (mayWrite && request.Refusal?.Is(Refusal.InDoubt) == true)
            HasWriteInDoubt = true;
        else if (mayWrite && HasWriteInDoubt)
            HasWriteInDoubt = !IsAcknowledged(request, reply);
    }

    /// <summary>Frees the request at the head, whose reply has been written. Apply thread only.</summary>
    public void Remove(ClientRequest request)
    {
        request.Assert(request.Number == _lastAnswered + 1, "requests are answered in order");

        if (ReplyMode is ReplyMode.SkipNext or ReplyMode.Skip)
            ReplyMode = ReplyMode == ReplyMode.SkipNext ? ReplyMode.Skip : ReplyMode.On;

        request.Release();
        Volatile.Write(ref _lastAnswered, _lastAnswered + 1);

        // The caller next checks whether the network thread is waiting for the last reply. This barrier pairs with the
        // one in ClientConnection.DrainAsync, so that the wake-up cannot be missed.
        if (_lastAnswered == LastPublished)
            Interlocked.MemoryBarrier();
    }

    /// <summary>
    /// Stores a reply that was produced elsewhere: the error for a refused write, another shard group's reply to a
    /// relayed request, or a deferred reply. Apply thread only.
    /// </summary>
    public void Resolve(long number, ReadOnlyMemory<byte> reply)
    {
        // The request may be gone: a relayed one can get an error before its reply comes (Responder.AdvanceTo).
        ClientRequest? request = Find(number);

        // An empty reply stands for a write that has reached no leader, and so has certainly not run.
        Refusal? refusal = reply.IsEmpty ? Refusal.NoLeader : null;
        if (request?.State is RequestState.Proposed or RequestState.Relayed)
            request.Resolve(refusal?.Reply ?? reply, refusal);
        else if (request?.State is RequestState.Deferred)
            request.ResolveUncounted(reply); // INFO commandstats counted it when its handler ran
    }

    /// <summary>
    /// Ends a write that this node no longer expects to answer by applying its entry. The unanswered reads before it
    /// fail: the write may take effect, and they must not see a write that was sent after them. Apply thread only.
    /// </summary>
    /// <param name="number">The write.</param>
    /// <param name="replyFromSnapshot">Its real reply, if a snapshot has brought that; otherwise empty.</param>
    public void ResolveLostWrite(long number, ReadOnlyMemory<byte> replyFromSnapshot = default)
    {
        if (Find(number) is not { } write)
            return;

        FailReads(number, includesConfirmed: true);
        write.Assert(write.State == RequestState.Proposed, "only a proposed request can lose its entry");

        // Unlike a refused write, this one may have run. Without its reply, the outcome is therefore unknown.
        Refusal? refusal = replyFromSnapshot.IsEmpty ? Refusal.InDoubt : null;
        write.ResolveUncounted(refusal?.Reply ?? replyFromSnapshot, refusal);
    }

    /// <summary>
    /// Fails reads up to a request number: those that still lack a read index or, with includesConfirmed, all that have
    /// no reply yet. With sparesPatient, those that outlast a timeout keep waiting. Apply thread only.
    /// </summary>
    public void FailReads(long through, bool includesConfirmed, bool sparesPatient = false)
    {
        for (long number = _lastAnswered + 1; number <= Math.Min(through, LastPublished); number++)
        {
            ClientRequest request = this[number];
            if (sparesPatient && OutageRules.IsPatient(request.Policy))
                continue;

            bool isUnconfirmed = request.State == RequestState.Confirming && number > ConfirmedThrough;
            bool isUnanswered = request.Kind == RequestKind.Read
                && request.State is RequestState.Confirming or RequestState.Ready or RequestState.Repeating;
            if (includesConfirmed ? isUnanswered : isUnconfirmed)
                request.FailRead();
        }
    }

    /// <summary>Whether a write waits for its entry. Apply thread only.</summary>
    public bool HasProposal => Any(static state => state == RequestState.Proposed);

    /// <summary>Whether a request in flight is in such a state. Apply thread only.</summary>
    public bool Any(Predicate<RequestState> matches)
    {
        for (long number = _lastAnswered + 1; number <= LastPublished; number++)
        {
            if (matches(this[number].State))
                return true;
        }

        return false;
    }

    /// <summary>
    /// Whether one of these requests may have been sent again by another way: it has a token, or was relayed, in which
    /// case its token may be unknown.
    /// </summary>
    public bool MayBeRetried(long first, int count)
    {
        bool hasToken = false;
        for (int i = 0; i < count; i++)
            hasToken |= this[first + i].HasToken;

        return hasToken || Client.IsRelayed;
    }

    public bool HasReadOrWrite(long first, long last)
    {
        for (long number = first; number <= last; number++)
        {
            if (this[number].Kind is RequestKind.Read or RequestKind.Write)
                return true;
        }

        return false;
    }

    /// <summary>Shrinks the ring after a burst, if few slots were needed since the last call. Thread-safe.</summary>
    public void TrimExcess()
    {
        lock (_lock)
        {
            bool wasUnused = _peak == 0;
            int toleratedCapacity = wasUnused ? InitialCapacity : KeptCapacity;
            bool isOversized = _ring.Length > toleratedCapacity && _peak <= _ring.Length / 8;
            if (isOversized && _lastStaged == LastAnswered)
                _ring = new ClientRequest?[InitialCapacity];

            _peak = 0;
        }
    }

    /// <summary>An error, an aborted EXEC, a wait that has timed out and a logged read acknowledge nothing.</summary>
    private bool IsAcknowledged(ClientRequest write, RespWriter reply)
    {
        // The writer is empty after CLIENT REPLY OFF.
        ReadOnlySpan<byte> head = write.State == RequestState.Resolved ? write.Reply.Span : reply.Head;
        bool isError = head is [(byte)'-', ..] || (head.IsEmpty && reply.ErrorCount > 0);
        bool hasNotRun = (write.Command is null || write.MayBlock) && head.SequenceEqual(NullReply);
        return !isError && !hasNotRun && write.Command?.Has(CommandFlags.ReadOnly) != true;
    }

    /// <summary>
    /// Doubles the ring. The old and the new ring hold the same request objects, so the apply thread may use either
    /// meanwhile.
    /// </summary>
    private ClientRequest?[] Grow(ClientRequest?[] ring)
    {
        ClientRequest?[] larger = new ClientRequest?[ring.Length * 2];
        for (long number = _lastStaged - ring.Length; number < _lastStaged; number++)
            larger[number & (larger.Length - 1)] = ring[number & (ring.Length - 1)];

        return _ring = larger;
    }
}
