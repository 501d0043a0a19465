using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;

namespace Redis.Server.Frontend.Requests;

/// <summary>How a request is answered. This is decided when the request arrives, and never changes.</summary>
internal enum RequestKind : byte
{
    /// <summary>By applying its log entry.</summary>
    Write,

    /// <summary>From the state at a confirmed read index.</summary>
    Read,

    /// <summary>By a <see cref="LocalCommand"/>, which concerns this node or connection.</summary>
    Local,

    /// <summary>With a reply that is known on arrival, such as an error or +QUEUED.</summary>
    Reply,
}

/// <summary>
/// The stage of a request, which says what it waits for. Every request also waits until the earlier ones of its
/// connection are answered.
/// </summary>
internal enum RequestState : byte
{
    /// <summary>The slot holds no request.</summary>
    Free,

    /// <summary>It has been parsed and checked, and waits to be submitted with its batch.</summary>
    Staged,

    /// <summary>It waits for its entry to be applied.</summary>
    Proposed,

    /// <summary>It waits for a confirmed read index.</summary>
    Confirming,

    /// <summary>A read or a local command that can run.</summary>
    Ready,

    /// <summary>
    /// A read that waits for a log entry and then runs again, for example so that a key can expire first
    /// (<see cref="ReadRunner"/>).
    /// </summary>
    Repeating,

    /// <summary>A blocking command that waits in the replicated state (<see cref="BlockedRequests"/>).</summary>
    Blocked,

    /// <summary>
    /// Its handler has run, and will supply the reply later through <see cref="ServerApplyLoop.Complete"/>.
    /// </summary>
    Deferred,

    /// <summary>It waits for the reply of another shard group (<see cref="IShardRouter"/>).</summary>
    Relayed,

    /// <summary>It has its reply in <see cref="ClientRequest.Reply"/>.</summary>
    Resolved,
}

/// <summary>The barrier of a local command that waits for a read index like a read, after it was staged.</summary>
internal enum BarrierInFlight : byte
{
    None,
    Requested,
    Failed,
}

/// <summary>
/// One request from parsing to its reply. The object is a slot in a connection's queue of unanswered requests
/// (<see cref="RequestQueue"/>), and is reused for a later request.
/// </summary>
/// <remarks>
/// <see cref="MayBecome"/> lists all transitions, and any other transition stops the node. Without this check, a bug
/// could answer a request twice, or with another request's outcome, and go unnoticed.
/// <para>The network thread owns a request until <see cref="RequestQueue.Publish"/> hands it over, and the apply
/// thread from then on.</para>
/// </remarks>
internal sealed class ClientRequest(ConnectionLifecycle lifecycle)
{
    // A buffer of up to this size stays with the slot, for the next request. Larger buffers come from the pool.
    private const int MaxKeptBuffer = 256;
    private const int MinBuffer = 64;

    private byte[] _buffer = [];
    private byte[]? _rented;
    private ParsedCommand _parsed;
    private RequestHeaders _headers;

    /// <summary>The request's sequence number on its connection, starting at 1.</summary>
    public long Number { get; private set; }

    public RequestKind Kind { get; private set; }

    public RequestState State { get; private set; }

    /// <summary>Whether the proxy is to resend the request (<see cref="ConnectionLifecycle.IsBehindProxy"/>).</summary>
    public bool EndsProxyLink => lifecycle.IsBehindProxy && Kind is RequestKind.Read or RequestKind.Write && !WasRelayed
        && Refusal is { } refusal && refusal.IsAboutNode;

    /// <summary>Null for a transaction, for a request relayed to this node, and for some errors.</summary>
    public Command? Command { get; private set; }

    /// <summary>
    /// The request in the format of a log entry. A staged read or write still lies in the connection's input, and
    /// lacks its <see cref="Headers"/>.
    /// </summary>
    public ReadOnlyMemory<byte> Payload { get; private set; }

    /// <summary>
    /// The headers that a staged read or write gets when it is copied. A request that another node has relayed arrives
    /// with all headers but those that <see cref="Envelope.WithoutLogHeaders"/> strips.
    /// </summary>
    public ref RequestHeaders Headers => ref _headers;

    public bool IsAsking => _headers.IsAsking || new Envelope(Payload.Span).IsAsking;

    /// <summary>The reply, once the request is <see cref="RequestState.Resolved"/>.</summary>
    public ReadOnlyMemory<byte> Reply { get; private set; }

    /// <summary>The watched keys that EXEC depends on. They are unwatched when this request is answered.</summary>
    public WatchSet? Watches { get; set; }

    /// <summary>For WATCH, the set to which it adds. The client may have begun another before it runs.</summary>
    public WatchSet? WatchesToExtend { get; set; }

    /// <summary>For EXEC, its commands as they were sent. Null unless one of them is a local command.</summary>
    public (Command Command, byte[] Frame)[]? OriginalCommands { get; set; }

    /// <summary>Whether no later request is staged until it is answered, so that its reply may be deferred.</summary>
    public bool IsFollowedByDrain { get; set; }

    public BarrierInFlight Barrier { get; set; }

    /// <summary>Whether it is a blocking command. No later request is staged until it is answered.</summary>
    public bool MayBlock { get; set; }

    /// <summary>How costly it would be to give up on the request in an outage.</summary>
    public OutagePolicy Policy { get; private set; }

    /// <summary>
    /// Whether its reply may be the only copy of what it removes (<see cref="PopReplies"/>). With a token, the reply is
    /// also stored for a retry.
    /// </summary>
    public bool ReplyHoldsRemovedData => Policy >= OutagePolicy.Script && !HasToken;

    /// <summary>
    /// What the client gets if the request fails in an outage. It is Wait until GiveUp decides otherwise, and the
    /// request is sent to a new leader only until then.
    /// </summary>
    public OutageAction Action { get; private set; }

    /// <summary>Why it has failed, if it was refused or its outcome is unknown.</summary>
    public Refusal? Refusal { get; set; }

    /// <summary>Whether it has an idempotency token (RAFT.ONCE).</summary>
    public bool HasToken { get; set; }

    /// <summary>Whether a read decides expiry by cluster time, rather than by the leader's current clock.</summary>
    public bool UsesClusterTime { get; set; }

    /// <summary>Whether INFO commandstats counts an error in Reply under failed_calls, not rejected_calls.</summary>
    public bool IsFailedCall { get; set; }

    /// <summary>Whether <see cref="Reply"/> comes from another shard group.</summary>
    public bool WasRelayed { get; private set; }

    /// <summary>
    /// The positions of the arguments in the request's bytes; empty unless <see cref="KeepArguments"/> was called.
    /// </summary>
    public ReadOnlySpan<ArgRange> Arguments => _parsed.Ranges;

    /// <summary>The number of bytes that <see cref="CopyTo"/> writes.</summary>
    public int Length => _headers.LengthOf(Payload.Length);

    /// <summary>Writes the payload with its headers.</summary>
    public void CopyTo(Span<byte> destination) => _headers.Write(destination, Payload.Span);

    /// <summary>
    /// Fills a free slot. Only the bytes of a local command are copied. Those of a read or a write must stay valid
    /// until it is submitted.
    /// </summary>
    public void Stage(long number, RequestKind kind, Command? command, ReadOnlyMemory<byte> bytes)
    {
        Become(RequestState.Staged);
        (Number, Kind, Command) = (number, kind, command);
        if (kind == RequestKind.Reply)
            Reply = bytes;
        else
            Payload = bytes;

        if (kind == RequestKind.Local)
            CopyIntoSlot();
    }

    /// <summary>Copies a staged request and its headers into this slot's buffer, which becomes the payload.</summary>
    public void CopyIntoSlot()
    {
        int length = Length;
        if (length > MaxKeptBuffer)
            _rented = BufferPool.Rent(length);
        else if (length > _buffer.Length)
            _buffer = new byte[length <= MinBuffer ? MinBuffer : MaxKeptBuffer];

        byte[] buffer = _rented ?? _buffer;
        CopyTo(buffer);
        ReplacePayload(new ReadOnlyMemory<byte>(buffer, 0, length));
    }

    public void KeepArguments(in CommandArgs args) => _parsed.Set(args);

    /// <summary>Assigns the outage policy. HasToken and MayBlock must be set first.</summary>
    /// <param name="ofCommands">The most protective policy of its commands. A read has nothing to protect.</param>
    /// <param name="getsNoError">Whether it is a transaction, which an outage ends by closing its connection.</param>
    public void Classify(OutagePolicy ofCommands, bool getsNoError = false)
    {
        // A read is Proposed if it is a function call that has turned out to write.
        bool writes = Kind == RequestKind.Write || State == RequestState.Proposed;
        OutagePolicy policy = writes || Command?.Has(CommandFlags.Local) == true ? ofCommands : OutagePolicy.Plain;
        OutagePolicy least = getsNoError || MayBlock ? OutagePolicy.CloseInsteadOfError : OutagePolicy.Plain;
        bool clientCanRetry = HasToken && !MayBlock;
        Policy = clientCanRetry ? OutagePolicy.Plain : OutageRules.Max(policy, least);
    }

    /// <summary>
    /// Records in Action, and returns, what the client gets if the request fails after this event. An earlier decision
    /// stands. The request's state does not change, so its real reply may still arrive.
    /// </summary>
    public OutageAction GiveUp(OutageEvent what) =>
        Action = Action == OutageAction.Wait ? OutageRules.Decide(what, Policy, mayCommit: false) : Action;

    /// <summary>Replaces the payload by a copy that includes its headers.</summary>
    public void ReplacePayload(ReadOnlyMemory<byte> copy)
    {
        Payload = copy;
        _headers = default;
    }

    /// <summary>Submits a local command or a known reply, which need nothing from Raft.</summary>
    public void Accept() => Become(Kind == RequestKind.Reply ? RequestState.Resolved : RequestState.Ready);

    /// <summary>Marks the request as proposed, and drops its payload, which Raft now holds.</summary>
    public void MarkProposed()
    {
        Become(RequestState.Proposed);
        Payload = default;
    }

    public void MarkConfirming() => Become(RequestState.Confirming);

    public void MarkReady() => Become(RequestState.Ready);

    public void MarkRepeating() => Become(RequestState.Repeating);

    public void MarkDeferred() => Become(RequestState.Deferred);

    /// <param name="payload">
    /// The request's bytes, or empty without sharding. They are kept so that the request can be redirected if its key
    /// moves to another shard group while the request is blocked.
    /// </param>
    public void MarkBlocked(ReadOnlyMemory<byte> payload)
    {
        Become(RequestState.Blocked);
        (Payload, Action) = (payload, OutageAction.Wait);
    }

    /// <summary>
    /// Marks the request as sent to another shard group. The payload is kept, because that group may redirect the
    /// request.
    /// </summary>
    public void MarkRelayed()
    {
        if (State == RequestState.Staged)
            CopyIntoSlot();

        Become(RequestState.Relayed);
    }

    /// <summary>
    /// Marks the request as sent to another shard group with a new payload, after the previous group refused it.
    /// </summary>
    public void MarkRelayed(byte[] payload)
    {
        Become(RequestState.Relayed);
        Payload = payload;
    }

    /// <summary>
    /// Gives the request its reply without running it here. When the reply is sent, INFO commandstats counts it for
    /// Command: an error normally as a rejected call.
    /// </summary>
    public void Resolve(ReadOnlyMemory<byte> reply, Refusal? refusal = null)
    {
        WasRelayed = State == RequestState.Relayed;
        Become(RequestState.Resolved);
        (Reply, Refusal) = (reply, WasRelayed ? Refusal.ParseRelayed(reply.Span) : refusal);
        if (EndsProxyLink)
            lifecycle.GiveUp();
    }

    /// <summary>
    /// Like Resolve, but clears Command, so that INFO commandstats does not count the reply. This is for a command that
    /// was accepted, and so may be counted where it runs. The reply may be an error or a real result.
    /// </summary>
    public void ResolveUncounted(ReadOnlyMemory<byte> reply, Refusal? refusal = null)
    {
        Resolve(reply, refusal);
        Command = null;
    }

    public void ResolveUncounted(Refusal refusal) => ResolveUncounted(refusal.Reply, refusal);

    /// <summary>Refuses a read. A local command runs without its read index, as after any failed barrier.</summary>
    public void FailRead()
    {
        if (Kind == RequestKind.Local)
        {
            Barrier = BarrierInFlight.Failed;
            MarkReady();
        }
        else
        {
            ResolveUncounted(Refusal.NoQuorum);
        }
    }

    /// <summary>Frees the slot after the reply.</summary>
    public void Release()
    {
        Become(RequestState.Free);
        ReplacePayload(default);
        Reply = default;
        Watches = null;
        (Policy, Action, Refusal) = (OutagePolicy.Plain, OutageAction.Wait, null);
        MayBlock = HasToken = UsesClusterTime = IsFailedCall = WasRelayed = IsFollowedByDrain = false;
        WatchesToExtend = null;
        OriginalCommands = null;
        Barrier = BarrierInFlight.None;
        _parsed.Clear();
        if (_rented is { } rented)
        {
            _rented = null;
            BufferPool.Return(rented);
        }
    }

    /// <summary>Whether a request may go from one state to the other.</summary>
    public static bool MayBecome(RequestState from, RequestState to) => to switch
    {
        RequestState.Staged => from is RequestState.Free,
        // A Ready request is proposed if it is a function call that turns out to write. A Blocked request is proposed
        // again if the leader wrongly presumed this node dead and cancelled the node's blocked commands.
        RequestState.Proposed => from is RequestState.Staged or RequestState.Ready or RequestState.Blocked,
        RequestState.Confirming => from is RequestState.Staged,
        RequestState.Ready => from is RequestState.Staged or RequestState.Confirming or RequestState.Repeating,
        RequestState.Repeating => from is RequestState.Ready,
        RequestState.Blocked => from is RequestState.Proposed,
        RequestState.Deferred => from is RequestState.Ready or RequestState.Proposed,
        RequestState.Relayed => from is RequestState.Staged or RequestState.Proposed or RequestState.Ready
            or RequestState.Blocked or RequestState.Resolved,
        RequestState.Resolved => from is RequestState.Staged or RequestState.Proposed or RequestState.Confirming
            or RequestState.Ready or RequestState.Repeating or RequestState.Relayed or RequestState.Deferred,
        // The remaining target is Free.
        _ => from is RequestState.Proposed or RequestState.Ready or RequestState.Blocked or RequestState.Deferred
            or RequestState.Resolved,
    };

    /// <summary>Asserts an invariant of the request path, also in Release builds.</summary>
    public void Assert([DoesNotReturnIf(false)] bool holds, string rule)
    {
        if (!holds)
            Fail(rule);
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private void Become(RequestState next)
    {
        if (!MayBecome(State, next))
            FailTransition(next);

        State = next;
    }

    [DoesNotReturn]
    private void FailTransition(RequestState next) => Fail($"it cannot become {next}");

    [DoesNotReturn]
    private void Fail(string rule) =>
        throw new UnreachableException($"Request {Number} ({Kind}, {State}, {Command?.FullName}): {rule}.");
}
