using System.Runtime.CompilerServices;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Requests;

/// <summary>The mode set by CLIENT REPLY.</summary>
internal enum ReplyMode : byte
{
    On,

    /// <summary>CLIENT REPLY SKIP is running; the reply to the next request is dropped.</summary>
    SkipNext,

    /// <summary>The reply to the current request is dropped.</summary>
    Skip,

    Off,
}

/// <summary>One client's unanswered requests in order, and the settings that decide how they are answered.</summary>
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
internal sealed class RequestQueue(IRequester client, SendQueue output) : EngineClient, IClientIdentity
{
    // Capacities are powers of two.
    private const int InitialCapacity = 2;
    private const int KeptCapacity = 32;

    private static readonly byte[] NotCommitted = [(byte)'-', .. Errors.NotCommitted, .. "\r\n"u8];
    private static readonly byte[] NoQuorum = [(byte)'-', .. Errors.NoQuorum, .. "\r\n"u8];
    private static readonly byte[] Resp2Null = "*-1\r\n"u8.ToArray();
    private static readonly byte[] Resp3Null = "_\r\n"u8.ToArray();

    // Guards _lastEntry, and keeps TrimExcess from replacing the ring while a batch begins.
    private readonly Lock _lock = new();
    private volatile ClientRequest?[] _ring = new ClientRequest?[InitialCapacity];
    private long _lastStaged;
    private long _lastPublished;
    private long _lastAnswered;

    // The most slots in use at once since the last TrimExcess.
    private long _peak;

    // The request number and log entry of the latest write that may block. The number is -1 after ForgetEntry.
    private (long Number, EntryPosition Position) _lastEntry;
    private volatile bool _hasInputEnded;
    private volatile bool _hasLeftWhileBlocked;
    private volatile StrongBox<EntryPosition>? _blockedEntry;

    public IRequester Client => client;

    /// <summary>The queue that replies are written to.</summary>
    public SendQueue Output => output;

    public string Address => client.Address;

    public string Name => client.Name;

    public override ISubscriber? Subscriber => client.Subscriber;

    public override IDenialObserver DenialObserver => client;

    // The network thread sets the next properties before it stages or submits the requests that they apply to.

    /// <summary>Whether the last MULTI or EXEC was sent in lower case. MONITOR shows them as they were sent.</summary>
    public bool SentLowerCaseMultiExec { get; set; }

    /// <summary>
    /// The prefix for this client's log entries that names its ACL user (<see cref="UserPayload"/>). Null if
    /// permissions need no second check when the entry is applied.
    /// </summary>
    public byte[]? UserHeader { get; set; }

    /// <summary>
    /// The error reply for reads and writes if the leader would not accept the client's credentials; otherwise null
    /// (<see cref="Clients.AccessComparison"/>).
    /// </summary>
    public Refusal? LoginRefusal { get; set; }

    /// <summary>The commands in the current EXEC that run only on this node; null if it has none.</summary>
    public TransactionLocalCommands? LocalCommands { get; set; }

    /// <summary>
    /// Whether the client is another node, which retries a request after a temporary refusal. After such a refusal all
    /// later requests are refused too, so that they cannot overtake the retry.
    /// </summary>
    public bool StopsAtRefusal { get; init; }

    /// <summary>
    /// With <see cref="StopsAtRefusal"/>, the first refusal, which all later requests also get. Guarded by the
    /// consensus lock.
    /// </summary>
    public Refusal? Refusal { get; set; }

    /// <summary>Per-client state that only the <see cref="IShardRouter"/> uses.</summary>
    public object? RouterState { get; set; }

    // The next properties are changed on the apply thread only.

    /// <summary>The RESP version (HELLO).</summary>
    public int ProtocolVersion { get; set; } = 2;

    public ReplyMode ReplyMode { get; set; }

    /// <summary>READONLY: a follower answers reads even with raft.follower-proxy no.</summary>
    public bool AllowsFollowerReads { get; set; }

    /// <summary>The reads up to this request number have a confirmed read index.</summary>
    public long ConfirmedThrough { get; set; }

    /// <summary>
    /// The request that the last CLIENT UNBLOCK was aimed at, and whether it ends in a timeout or an error.
    /// </summary>
    public (long Number, UnblockReason Reason) RequestedUnblock { get; set; }

    /// <summary>
    /// Whether this node ends the client's blocking commands, so that they are sent again elsewhere. That happens when
    /// the node stops, or when the node that relays them is silent.
    /// </summary>
    public bool IsWithdrawn { get; set; }

    /// <summary>Whether <see cref="Responder"/> will flush the output at the end of its batch.</summary>
    public bool IsFlushPending { get; set; }

    /// <summary>The total running time of the client's commands, in nanoseconds.</summary>
    public long RunningNanoseconds { get; private set; }

    // The next properties may be used from any thread.

    /// <summary>Whether the connection is closed, so that replies are dropped.</summary>
    public bool DropsReplies { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether this node has ended the connection, so that requests which have not begun never run.</summary>
    public bool IsKilled { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether the client has closed its sending side. Its blocking commands then stop waiting.</summary>
    public bool HasInputEnded
    {
        get => _hasInputEnded;
        set => _hasInputEnded = value;
    }

    /// <summary>
    /// Whether the client disconnected during a blocking command. The requests pipelined after it are discarded.
    /// </summary>
    public bool HasLeftWhileBlocked
    {
        get => _hasLeftWhileBlocked;
        set => _hasLeftWhileBlocked = value;
    }

    /// <summary>
    /// Backpressure: whether the next request must wait until the client has read its earlier replies.
    /// </summary>
    public bool IsBackedUp { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether a network thread is working on requests that <see cref="InFlight"/> lacks so far.</summary>
    public bool IsSubmitting { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Completing this ends the client's WAIT command early; null if the client is not in WAIT.</summary>
    public TaskCompletionSource<UnblockReason>? Wait { get; set; }

    /// <summary>The entry of the request that is <see cref="RequestState.Blocked"/>; null if there is none.</summary>
    public EntryPosition? BlockedEntry
    {
        get => _blockedEntry?.Value;
        set => _blockedEntry = value is { } entry ? new StrongBox<EntryPosition>(entry) : null;
    }

    /// <summary>
    /// The log entry that CLIENT UNBLOCK targets: the entry of a command that is blocked, or may block once it is
    /// applied.
    /// </summary>
    public EntryPosition? UnblockableEntry
    {
        get
        {
            lock (_lock)
            {
                return BlockedEntry
                    ?? (_lastEntry.Number == LastPublished && InFlight > 0 ? _lastEntry.Position : null);
            }
        }
    }

    public bool IsGone => HasInputEnded || DropsReplies;

    /// <summary>Whether the reply to the request at the head is dropped.</summary>
    public bool WantsNoReply => DropsReplies || ReplyMode >= ReplyMode.Skip;

    /// <summary>The reply of an aborted EXEC, and of a blocking command that received nothing.</summary>
    public byte[] NullReply => ProtocolVersion == 3 ? Resp3Null : Resp2Null;

    /// <summary>The number of the last staged request. Network thread only.</summary>
    public long LastStaged => _lastStaged;

    /// <summary>The number of the last published request.</summary>
    public long LastPublished => Volatile.Read(ref _lastPublished);

    /// <summary>The number of the last answered request.</summary>
    public long LastAnswered => Volatile.Read(ref _lastAnswered);

    /// <summary>Requests that are published and not answered.</summary>
    public int InFlight => (int)(LastPublished - LastAnswered);

    /// <summary>Requests that are staged and not published. Network thread only.</summary>
    public int StagedCount => (int)(_lastStaged - _lastPublished);

    /// <summary>The next request to be answered. Apply thread only.</summary>
    public ClientRequest? Head => _lastAnswered < LastPublished ? this[_lastAnswered + 1] : null;

    /// <summary>The last request in flight. Off the apply thread, its slot may be freed at any moment.</summary>
    public ClientRequest? Newest => Find(LastPublished);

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

    /// <summary>Adds a request to the next batch. Network thread only.</summary>
    /// <param name="kind">How it is answered.</param>
    /// <param name="command">The command, if the request has one.</param>
    /// <param name="bytes">
    /// Its frame or payload; for <see cref="RequestKind.Reply"/> the reply, which is not copied.
    /// </param>
    /// <param name="database">The database of a read or write.</param>
    public ClientRequest Stage(RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes, int database = 0)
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

        ClientRequest request = ring[_lastStaged & (ring.Length - 1)] ??= new ClientRequest();
        request.Stage(_lastStaged, kind, command, bytes, kind == RequestKind.Local ? null : UserHeader, database);
        return request;
    }

    /// <summary>Hands the oldest staged request to the apply thread. Network thread only.</summary>
    public void Publish(ClientRequest request)
    {
        request.Assert(request.Number == _lastPublished + 1 && request.State != RequestState.Staged,
            "requests are submitted in order, and before they are published");
        Volatile.Write(ref _lastPublished, request.Number);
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
        // one in RequestPipeline.DrainAsync, so that the wake-up cannot be missed.
        if (_lastAnswered == LastPublished)
            Interlocked.MemoryBarrier();
    }

    /// <summary>Records the entry of a write that may block, for <see cref="UnblockableEntry"/>. Thread-safe.</summary>
    public void SetEntry(long number, EntryPosition entry)
    {
        lock (_lock)
            _lastEntry = (number, entry);
    }

    /// <summary>
    /// Undoes <see cref="SetEntry"/>, because the write is proposed again or was refused. Thread-safe.
    /// </summary>
    public void ForgetEntry(long number)
    {
        lock (_lock)
            _lastEntry = _lastEntry.Number == number ? (-1, default) : _lastEntry;
    }

    /// <summary>
    /// Stores a reply that was produced elsewhere: the error for a refused write, or another shard group's reply to a
    /// relayed request. Apply thread only.
    /// </summary>
    public void Resolve(long number, ReadOnlyMemory<byte> reply)
    {
        // A relayed request may have been abandoned before its reply came (Responder.AdvanceTo).
        if (Find(number) is { State: RequestState.Proposed or RequestState.Relayed } request)
            request.Resolve(reply);
    }

    /// <summary>
    /// Fails one write whose outcome is unknown. The unanswered reads before it fail too: the write may still be
    /// applied, and they must not see a write that the client sent after them. Apply thread only.
    /// </summary>
    public void FailInDoubtWrite(long number)
    {
        if (Find(number) is not { } write)
            return;

        FailReads(number, includesConfirmed: true);
        write.Assert(write.State == RequestState.Proposed, "only a proposed request can lose its entry");
        write.Abandon(NotCommitted);
    }

    /// <summary>Fails the unconfirmed reads of a batch, and no other request. Apply thread only.</summary>
    /// <param name="through">The number of the batch's last request.</param>
    public void FailUnconfirmedReads(long through) => FailReads(through, includesConfirmed: false);

    /// <summary>Whether a write is in flight after the request at the head. Apply thread only.</summary>
    public bool HasLaterWrite()
    {
        for (long number = _lastAnswered + 2; number <= LastPublished; number++)
        {
            if (this[number].State == RequestState.Proposed)
                return true;
        }

        return false;
    }

    /// <summary>Shrinks the ring after a burst, if few slots were needed since the last call. Thread-safe.</summary>
    public void TrimExcess()
    {
        lock (_lock)
        {
            if (_ring.Length > KeptCapacity && _peak <= _ring.Length / 8 && _lastStaged == LastAnswered)
                _ring = new ClientRequest?[InitialCapacity];

            _peak = 0;
        }
    }

    public void AddCommandTime(long nanoseconds) => RunningNanoseconds += nanoseconds;

    /// <summary>
    /// The original command at a position in the running transaction, if the log has only a placeholder for that
    /// command. A placeholder is logged for a command that may contain a password.
    /// </summary>
    public override byte[]? UnloggedRequestAt(int position) => LocalCommands?.At(position);

    public override void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) =>
        client.ExecuteInTransaction(command, args, reply);

    private void FailReads(long through, bool includesConfirmed)
    {
        for (long number = _lastAnswered + 1; number <= Math.Min(through, LastPublished); number++)
        {
            ClientRequest request = this[number];
            bool isUnconfirmed = request.State == RequestState.Confirming && number > ConfirmedThrough;
            bool isUnanswered = request.Kind == RequestKind.Read
                && request.State is RequestState.Confirming or RequestState.Ready or RequestState.Repeating;
            if (includesConfirmed ? isUnanswered : isUnconfirmed)
                request.Abandon(NoQuorum);
        }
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
