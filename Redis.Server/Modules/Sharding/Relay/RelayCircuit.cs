namespace Redis.Server.Modules.Sharding;

/// <summary>A request that is about to be relayed to another shard group's leader ("the leader" below).</summary>
/// <param name="Traits">How the leader must treat it.</param>
/// <param name="Bytes">A command's frame, or a transaction's payload.</param>
/// <param name="QueueNumber">Its sequence number among all requests of its client.</param>
/// <param name="MayBlock">Whether it may block, so that its reply has no timeout.</param>
/// <param name="WatchesToExtend">For WATCH, the set of watched keys to which the command adds.</param>
/// <param name="WatchesOfExec">For EXEC, the set of watched keys on which the transaction depends.</param>
internal readonly record struct RelayCandidate(
    RelayTraits Traits, ReadOnlyMemory<byte> Bytes, long QueueNumber, bool MayBlock, WatchSet? WatchesToExtend,
    WatchSet? WatchesOfExec)
{
    /// <summary>The token that this node has given to a pop (<see cref="RelayPayloads"/>), or null.</summary>
    public byte[]? Token { get; init; }

    /// <summary>Whether an earlier copy may still arrive, which would run again if the token were released.</summary>
    public bool IsInDoubt { get; init; }

    public static RelayCandidate Create(RequestQueue queue, ClientRequest request)
    {
        RelayTraits traits = request.Kind == RequestKind.Write ? RelayTraits.Writes : RelayTraits.None;
        bool followsUnanswered = queue.Routing.LastRelayed > queue.LastAnswered;
        traits |= followsUnanswered ? RelayTraits.ContinuesPipeline : RelayTraits.BeginsPipeline;
        return new RelayCandidate(
            request.Watches is null ? traits : traits | RelayTraits.EndsWatch,
            Envelope.AsMemory(Envelope.WithoutLogHeaders(request.Payload.Span), request.Payload),
            request.Number,
            request.MayBlock,
            request.Command?.Has(CommandTraits.Watches) == true ? queue.Watches : null,
            request.Watches);
    }
}

/// <summary>
/// A relayed request in flight. It has one sequence number in the circuit, and another among all requests of its
/// client. <c>SentAt</c> is a tick count, and <c>MayBlock</c> marks a blocking command.
/// </summary>
internal readonly record struct RelayedCall(
    long CircuitNumber, long QueueNumber, long SentAt, bool MayBlock, OutagePolicy Policy, byte[]? Token,
    bool IsInDoubt);

/// <summary>
/// One client's requests on one link. A circuit ends with its link and its id is never reused, so a late reply cannot
/// reach the wrong request.
/// </summary>
internal sealed class RelayCircuit(long id, RequestQueue queue)
{
    private long _sent;
    private (ClientLogin? Login, AclRights? Rights) _sentLogin;
    private WatchSet? _watchedAtLeader;

    public long Id => id;

    public RequestQueue Queue => queue;

    /// <summary>The requests in flight, in order.</summary>
    public Queue<RelayedCall> Calls { get; } = [];

    /// <summary>Whether the oldest request in flight is a blocking command.</summary>
    public bool IsBlocked => Calls.TryPeek(out RelayedCall call) && call.MayBlock;

    /// <summary>
    /// Set once the leader has refused a request. The leader then refuses all later requests of this circuit, so
    /// retries use a new circuit.
    /// </summary>
    public bool IsRefused { get; set; }

    /// <summary>
    /// Records the login as sent, and returns whether it or its permissions have changed since the previous call. If
    /// so, the caller must send it.
    /// </summary>
    public bool TryRecordNewLogin(ClientLogin login)
    {
        (ClientLogin? Login, AclRights? Rights) now = (login, login.User.Rights);
        bool isNew = !ReferenceEquals(_sentLogin.Login, now.Login) || !ReferenceEquals(_sentLogin.Rights, now.Rights);
        _sentLogin = now;
        return isNew;
    }

    /// <summary>
    /// Records a relayed WATCH, and returns <see cref="RelayTraits.BeginsWatch"/> if it is the transaction's first.
    /// </summary>
    public RelayTraits Watch(WatchSet watches)
    {
        // An earlier WATCH has either added keys to the set, or was relayed and has marked it dirty below.
        bool isFirst = watches.Count == 0 && !watches.IsDirty;

        // A dirty set makes a local EXEC abort, as if a watched key had changed. It must abort, because these keys are
        // watched at the leader and cannot be checked here.
        watches.MarkDirty();
        if (isFirst)
            _watchedAtLeader = watches;

        return isFirst ? RelayTraits.BeginsWatch : RelayTraits.None;
    }

    /// <summary>
    /// Ends the watch for an EXEC. Returns the set whose first WATCH was relayed in this circuit, or null. The caller
    /// aborts an EXEC that depends on any other set, because the leader has not watched all of that set's keys.
    /// </summary>
    public WatchSet? EndWatch()
    {
        WatchSet? watched = _watchedAtLeader;
        _watchedAtLeader = null;
        return watched;
    }

    public void AddCall(in RelayCandidate candidate)
    {
        // A pop with a token need not outwait a silent leader, because another node can give its reply. It does outlast
        // one timeout, after which a live node says whether the pop may have run.
        OutagePolicy policy =
            candidate.Token is null ? Queue[candidate.QueueNumber].Policy : OutagePolicy.CloseInsteadOfError;
        Calls.Enqueue(new RelayedCall(++_sent, candidate.QueueNumber, Platform.TickCount, candidate.MayBlock, policy,
            candidate.Token, candidate.IsInDoubt));
    }

    /// <summary>
    /// Disconnects the client, because the outcome of its requests is unknown. A client with subscriptions stays
    /// connected, and gets the errors with which the caller, <c>RelayLink</c>, fails all requests in flight.
    /// </summary>
    public void DisconnectUnlessSubscribed()
    {
        Affinity.Require(ThreadRole.Apply);

        // Subscriber is null only for another node's client, whose requests are never relayed a second time.
        if (queue.Subscriber is { Subscriptions.Total: 0 })
            queue.Lifecycle.Abandon();
    }

    /// <summary>
    /// Whether <see cref="OutageRules"/> lets any request wait beyond its timeout. If so, the link does not time this
    /// circuit out, and stays open for the reply even if another link has replaced it.
    /// </summary>
    public bool WaitsPastTimeout(TimeSpan timeout, long lastReplyAt) =>
        !Queue.Lifecycle.IsGone && Calls.Any(call => KeepsWaiting(call, timeout, lastReplyAt));

    private static bool KeepsWaiting(RelayedCall call, TimeSpan timeout, long lastReplyAt)
    {
        if (call.MayBlock)
            return false; // the leader ends blocking commands

        // As long as the leader replies to any client, it enforces the rules itself, so only the time since the link's
        // last reply counts.
        long silentMilliseconds = Platform.TickCount - Math.Max(call.SentAt, lastReplyAt);
        OutageEvent outageEvent = OutageRules.EventAfter(silentMilliseconds, timeout);
        return OutageRules.Waits(outageEvent, call.Policy);
    }
}
