using System.Buffers;
using System.Runtime.CompilerServices;
using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// The requests of one client that are under way, in order, and the way back for their replies. A pipelined connection
/// has many in flight; each is answered when its turn has come and what it needs is there.
/// </summary>
/// <remarks>One network thread adds, the application takes; nobody else touches the queue.</remarks>
internal sealed class RequestStream(IRequester client, SendQueue output) : EngineClient, IClientIdentity
{
    // Of a power of two, as the pool's arrays are. A burst's ring goes back to the pool: deep pipelines fill and drain
    // again and again.
    private const int InitialCapacity = 4;
    private const int KeptCapacity = 1024;

    private static readonly byte[] NotCommitted = [(byte)'-', .. Errors.NotCommitted, .. "\r\n"u8];
    private static readonly byte[] NoQuorum = [(byte)'-', .. Errors.NoQuorum, .. "\r\n"u8];

    private readonly Lock _lock = new();
    private InFlightRequest[] _ring = new InFlightRequest[InitialCapacity];
    private int _head;
    private int _count;
    private long _added;
    private long _taken;
    private volatile bool _hasEnded;
    private volatile bool _hasLeftWaiting;
    private volatile bool _isUnread;
    private volatile StrongBox<EntryPosition>? _awaited;

    /// <summary>Whose requests.</summary>
    public IRequester Client => client;

    public string Address => client.Address;

    public string Name => client.Name;

    public override ISubscriber? Subscriber => client.Subscriber;

    public override IDenialWitness DenialWitness => client;

    public bool WritesLowerCase { get; set; }

    /// <summary>Where replies go.</summary>
    public SendQueue Output => output;

    /// <summary>RESP version of the client (HELLO). Set on the application's turn only.</summary>
    public int ProtocolVersion { get; set; } = 2;

    /// <summary>
    /// The node that passes the requests on asks again what this one refuses for now. Whatever stands behind that is
    /// refused as well: it must not overtake.
    /// </summary>
    public bool StopsAtRefusal { get; init; }

    /// <summary>What it stopped with, until its end. Under the consensus lock.</summary>
    public byte[]? Refusal { get; private set; }

    /// <summary>The client is gone.</summary>
    public bool IsMuted { get; set; }

    /// <summary>CLIENT REPLY. Application only.</summary>
    public ReplyMode ReplyMode { get; set; }

    /// <summary>Whether the reply to the request whose turn it is goes nowhere. Application only.</summary>
    public bool WantsNoReply => IsMuted || ReplyMode >= ReplyMode.Skip;

    /// <summary>
    /// Whether CLIENT TRACKING has been parsed: requests pipelined after it may be answered by another group before it
    /// has run. Set by the network thread before it submits them.
    /// </summary>
    public bool MayTrack { get; set; }

    /// <summary>
    /// By their number, the requests of a tracking client that another group has answered, until the reply is sent.
    /// Application only.
    /// </summary>
    public Dictionary<long, byte[]>? RemoteRequests { get; private set; }

    /// <summary>The client sends no more: a command of it that would wait gives up at once. Any thread.</summary>
    public bool HasEnded
    {
        get => _hasEnded;
        set => _hasEnded = value;
    }

    /// <summary>
    /// The entry whose command waits inside the state machine for this client; null: none does. Set by the application,
    /// read by any thread.
    /// </summary>
    public EntryPosition? Awaited
    {
        get => _awaited?.Value;
        set => _awaited = value is { } entry ? new StrongBox<EntryPosition>(entry) : null;
    }

    /// <summary>Whether the client has closed its connection, or was killed. Any thread.</summary>
    public bool IsGone => HasEnded || IsMuted;

    /// <summary>The request that CLIENT UNBLOCK was last called for, and how it is to end. Application only.</summary>
    public (long Number, UnblockReason Reason) RequestedUnblock { get; set; }

    /// <summary>Ends a WAIT early; null if there is none. Any thread.</summary>
    public TaskCompletionSource<UnblockReason>? Wait { get; set; }

    /// <summary>
    /// The entry that CLIENT UNBLOCK ends: of the command that waits, or of one that is not applied yet and may come to
    /// wait. Nothing stands behind such a command. Null: there is none. Any thread.
    /// </summary>
    public EntryPosition? Unblockable =>
        Awaited ?? (LastUnderWay is { Kind: RequestKind.Write or RequestKind.Deferred, Entry.Index: > 0 } last
            && (last.Command is null || last.MayWait) ? last.Entry.Position : null);

    /// <summary>The latest request under way; one without a kind's contents when there is none. Any thread.</summary>
    public InFlightRequest LastUnderWay
    {
        get
        {
            lock (_lock)
                return _count > 0 ? _ring[(_head + _count - 1) & (_ring.Length - 1)] : default;
        }
    }

    /// <summary>
    /// The client left while a command of it waited: what it asked for behind that is nobody's wish any more. Any
    /// thread.
    /// </summary>
    public bool HasLeftWaiting
    {
        get => _hasLeftWaiting;
        set => _hasLeftWaiting = value;
    }

    /// <summary>
    /// What this node answers itself of the EXEC under way, should that be passed on to the leader; null: nothing. Set
    /// by whoever stages the EXEC, behind which nothing follows until it is answered.
    /// </summary>
    public LocalParts? LocalParts { get; set; }

    /// <summary>Belongs to the <see cref="IShardRouter"/>.</summary>
    public object? RouterState { get; set; }

    /// <summary>
    /// Names the user of the requests that are submitted next (<see cref="UserPayload"/>); null: their
    /// permissions are not checked again. Set by whoever stages them.
    /// </summary>
    public byte[]? UserHeader { get; set; }

    /// <summary>
    /// The error for reads and writes if the leader would not accept the client's login (<see cref="AccessComparison"/>).
    /// Set by whoever stages them.
    /// </summary>
    public byte[]? LoginRefusal { get; set; }

    /// <summary>Whether the read at the head has waited for an entry. Apply thread only.</summary>
    public ReadRepetition HeadRepetition { get; set; }

    /// <summary>Reads up to this number were released. Application only.</summary>
    public long ReleasedReads { get; set; }

    /// <summary>Whether the application will flush this stream at the end of its batch. Application only.</summary>
    public bool IsFlushPending { get; set; }

    /// <summary>
    /// READONLY: the client takes reads from a node that does not lead. Changed on the application's turn, while
    /// nothing else is under way.
    /// </summary>
    public bool TakesFollowerReads { get; set; }

    /// <summary>Whether its next request waits for the client to take the replies it has. Any thread.</summary>
    public bool IsUnread
    {
        get => _isUnread;
        set => _isUnread = value;
    }

    /// <summary>Requests added so far; names the last one.</summary>
    public long Added => Volatile.Read(ref _added);

    /// <summary>Requests answered so far.</summary>
    public long Taken => Volatile.Read(ref _taken);

    /// <summary>
    /// What the client's commands took on the application's turn so far, in nanoseconds. Set by the application, read
    /// when nothing is under way.
    /// </summary>
    public long TimeTaken { get; private set; }

    /// <summary>Requests under way.</summary>
    public int InFlight => (int)(Added - Taken);

    public void Took(long nanoseconds) => TimeTaken += nanoseconds;

    public override byte[]? UnloggedRequestAt(int position) => LocalParts?.At(position);

    public override void ExecuteInTransaction(Command command, CommandArgs args, RespWriter reply) =>
        client.ExecuteInTransaction(command, args, reply);

    /// <summary>A request was refused. Under the consensus lock.</summary>
    public void Refused(byte[] refusal)
    {
        if (StopsAtRefusal && SlotRefusal.IsOfNode(refusal))
            Refusal = refusal;
    }

    public void Add(in InFlightRequest request)
    {
        lock (_lock)
        {
            if (_count == _ring.Length)
                Resize(_count * 2);

            _ring[(_head + _count) & (_ring.Length - 1)] = request;
            _count++;
            _added++;
        }
    }

    /// <summary>The request whose turn it is. Application only.</summary>
    public bool TryPeek(out InFlightRequest request)
    {
        lock (_lock)
        {
            request = _count > 0 ? _ring[_head] : default;
            return _count > 0;
        }
    }

    /// <summary>
    /// The payloads of the next reads, up to the first request of another kind. Answers how many. Application only.
    /// </summary>
    public int PeekReads(Span<ReadOnlyMemory<byte>> payloads)
    {
        lock (_lock)
        {
            int count = 0;
            while (count < payloads.Length && count < _count)
            {
                ref readonly InFlightRequest next = ref _ring[(_head + count) & (_ring.Length - 1)];
                if (next.Kind != RequestKind.Read)
                    break;

                payloads[count++] = next.Bytes;
            }

            return count;
        }
    }

    /// <summary>The request whose turn it is was answered; what it watched until now. Application only.</summary>
    public WatchSet? Take()
    {
        lock (_lock)
        {
            WatchSet? watches = _ring[_head].Watches;
            ReplyMode = ReplyMode switch
            {
                ReplyMode.SkipNext => ReplyMode.Skip,
                ReplyMode.Skip => ReplyMode.On,
                _ => ReplyMode,
            };
            HeadRepetition = ReadRepetition.None;
            _ring[_head] = default;
            _head = (_head + 1) & (_ring.Length - 1);
            _count--;
            _taken++;
            if (_count == 0 && _ring.Length > KeptCapacity)
                Resize(InitialCapacity);

            return watches;
        }
    }

    /// <summary>The request whose turn it is will be answered later. Application only.</summary>
    public void DeferHead(ReadOnlyMemory<byte> bytes = default) => ChangeHead(RequestKind.Deferred, bytes);

    /// <summary>Makes another one of the request whose turn it is. Application only.</summary>
    public void ChangeHead(RequestKind kind, ReadOnlyMemory<byte> bytes)
    {
        lock (_lock)
        {
            _ring[_head].Kind = kind;
            _ring[_head].Bytes = bytes;
        }
    }

    /// <summary>A write is to be another entry than it was. Any thread.</summary>
    public void ForgetEntry(long number)
    {
        lock (_lock)
        {
            long ahead = number - _taken - 1;
            if (ahead >= 0 && ahead < _count)
                _ring[(_head + (int)ahead) & (_ring.Length - 1)].Entry = default;
        }
    }

    /// <summary>
    /// A request has its reply from another node, and waits for its turn only. Nothing happens when it was answered before.
    /// Application only.
    /// </summary>
    public void Resolve(long number, ReadOnlyMemory<byte> reply)
    {
        lock (_lock)
        {
            long ahead = number - _taken - 1;
            if (ahead < 0 || ahead >= _count)
                return;

            ref InFlightRequest request = ref _ring[(_head + (int)ahead) & (_ring.Length - 1)];
            ReadOnlyMemory<byte> asked = request.Bytes;
            if (request.Kind == RequestKind.Proxied && !asked.IsEmpty && SlotRefusal.IsOne(reply.Span))
            {
                request.Kind = RequestKind.Redirected;
                request.Bytes = RefusedRequest.Join(reply.Span, asked.Span);
                PayloadBlock.Release(asked);
            }
            else if (request.Kind == RequestKind.Proxied)
            {
                if ((MayTrack || Tracking is not null) && !asked.IsEmpty)
                    (RemoteRequests ??= [])[number] = asked.ToArray();

                PayloadBlock.Release(asked);
                if (request.Command?.Has(CommandTraits.Watches) == true && reply.Span is [(byte)'+', ..])
                    Watches?.OnWatchConfirmed();

                HasLeftWaiting |= HasEnded && request.MayWait && IsNothing(reply.Span);
                // EXEC has no row
                request.Kind = request.Command is null && LocalParts is not null
                    ? RequestKind.ProxiedExec : RequestKind.Reply;
                request.Bytes = reply;
            }
            else if (request.Kind == RequestKind.Write)
            {
                request.Kind = RequestKind.Reply;
                request.Bytes = reply;
            }
        }
    }

    /// <summary>
    /// Gives an error to one write whose outcome is unknown. The unanswered reads before it fail too, because the state
    /// may hold the write by the time they would run. Apply thread only.
    /// </summary>
    public void LoseWrite(long number)
    {
        lock (_lock)
        {
            if (number <= _taken)
                return;

            FailReads(number, confirmed: -1);
            ref InFlightRequest write = ref _ring[(_head + (int)(number - _taken - 1)) & (_ring.Length - 1)];
            if (write.Kind == RequestKind.Write)
                Fail(ref write, NotCommitted);
        }
    }

    /// <summary>Gives an error to the unconfirmed reads of a batch, and to no other request. Apply thread only.</summary>
    /// <param name="through">The number of the batch's last request.</param>
    public void LoseReads(long through)
    {
        lock (_lock)
            FailReads(through, ReleasedReads);
    }

    /// <summary>Whether a write follows the request at the head. Apply thread only.</summary>
    public bool HasLaterWrite()
    {
        lock (_lock)
        {
            for (int i = 1; i < _count; i++)
            {
                if (_ring[(_head + i) & (_ring.Length - 1)].Kind == RequestKind.Write)
                    return true;
            }

            return false;
        }
    }

    private void FailReads(long through, long confirmed)
    {
        for (int i = 0; i < Math.Min(_count, through - _taken); i++)
        {
            ref InFlightRequest request = ref _ring[(_head + i) & (_ring.Length - 1)];
            if (request.Kind == RequestKind.Read && request.ReadId > confirmed)
                Fail(ref request, NoQuorum);
        }
    }

    private static void Fail(ref InFlightRequest request, byte[] error)
    {
        PayloadBlock.Release(request.Bytes);
        (request.Kind, request.Command, request.Bytes) = (RequestKind.Reply, null, error);
    }

    /// <summary>A blocking command answers so when it waited for nothing, and when its client left.</summary>
    private static bool IsNothing(ReadOnlySpan<byte> reply) =>
        reply.SequenceEqual("*-1\r\n"u8) || reply.SequenceEqual("_\r\n"u8);

    private void Resize(int capacity)
    {
        InFlightRequest[] ring = capacity > KeptCapacity
            ? ArrayPool<InFlightRequest>.Shared.Rent(capacity) : new InFlightRequest[capacity];
        for (int i = 0; i < _count; i++)
            ring[i] = _ring[(_head + i) & (_ring.Length - 1)];

        if (_ring.Length > KeptCapacity)
        {
            // what was taken is cleared already
            ArrayPool<InFlightRequest>.Shared.Return(_ring, clearArray: _count > 0);
        }

        _ring = ring;
        _head = 0;
    }
}
