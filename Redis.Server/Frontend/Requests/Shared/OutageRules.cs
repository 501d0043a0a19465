using Redis.Server.Frontend.Cluster;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// How costly it would be to give up on a request in an outage, from least to most. A request gets its policy on
/// arrival.
/// </summary>
internal enum OutagePolicy : byte
{
    /// <summary>An ordinary request. Its client expects errors, or can retry with an idempotency token.</summary>
    Plain,

    /// <summary>
    /// A transaction, subscription, blocking command, WAIT or lock. Its client would exit at an error, or ignore it.
    /// </summary>
    CloseInsteadOfError,

    /// <summary>A script that writes, or a transaction with one.</summary>
    Script,

    /// <summary>A pop command, a script that may pop (<see cref="ScriptPops"/>), or a transaction with one.</summary>
    Pop,
}

/// <summary>What has happened to a request that still waits for its outcome.</summary>
internal enum OutageEvent : byte
{
    /// <summary>
    /// The outage has lasted for raft.proxy-response-timeout (<see cref="NodeCondition.Overdue"/>), or the request has
    /// waited as long for a stalled script or for the node that it was relayed to.
    /// </summary>
    Timeout,

    /// <summary>
    /// The wait has lasted twice as long as for Timeout (<see cref="NodeCondition.Expired"/>). It also applies to a
    /// request that cannot wait until then.
    /// </summary>
    Expiry,

    /// <summary>
    /// The request's entry is discarded in favor of a snapshot, which may contain its reply (<see cref="PopReplies"/>).
    /// </summary>
    Snapshot,

    /// <summary>The node disconnects the client so that it tries another node, or the node stops.</summary>
    Dismissal,
}

internal enum OutageAction : byte
{
    Wait,
    Error,

    /// <summary>The client gets the error, and is then disconnected.</summary>
    ErrorThenClose,

    /// <summary>The connection ends in place of the error, unless that would lose the reply to a later pop.</summary>
    Close,
}

/// <summary>The one table that decides what becomes of a request whose outcome does not arrive.</summary>
/// <remarks>
/// The decision has two steps. When an event occurs, ClientRequest.GiveUp stores the result of Decide in the request's
/// Action. Replies are sent in order, so the error may be due much later, and Conclude then makes the final choice.
/// </remarks>
internal static class OutageRules
{
    /// <summary>After so many times raft.proxy-response-timeout, clients are sent to another node.</summary>
    public const int TimeoutsUntilExpiry = 2;

    private static readonly Refusal[] OutageRefusals =
        [Refusal.NoLeader, Refusal.NotRelayed, Refusal.Transferring, Refusal.Held, Refusal.Overloaded, Refusal.InDoubt];

    /// <summary>
    /// The table itself. A case with * is Wait instead if mayCommit is set, which says that the request's entry may be
    /// in a leader's log.
    /// <code>
    ///            Plain  CloseInsteadOfError  Script  Pop
    /// Timeout    Error  Wait                 Wait    Wait
    /// Expiry     Error  Close                Close   Close*
    /// Snapshot   Error  Close                Close*  Close*
    /// Dismissal  Close  Close                Close*  Close*
    /// </code>
    /// </summary>
    public static OutageAction Decide(OutageEvent what, OutagePolicy policy, bool mayCommit) =>
        (what, policy, mayCommit) switch
        {
            (OutageEvent.Timeout, >= OutagePolicy.CloseInsteadOfError, _) => OutageAction.Wait,
            (OutageEvent.Expiry, OutagePolicy.Pop, true) => OutageAction.Wait,
            (OutageEvent.Snapshot or OutageEvent.Dismissal, >= OutagePolicy.Script, true) => OutageAction.Wait,
            (OutageEvent.Expiry or OutageEvent.Snapshot, >= OutagePolicy.CloseInsteadOfError, _) => OutageAction.Close,
            (OutageEvent.Dismissal, _, _) => OutageAction.Close,
            _ => OutageAction.Error,
        };

    public static bool Waits(OutageEvent what, OutagePolicy policy, bool mayCommit = true) =>
        Decide(what, policy, mayCommit) == OutageAction.Wait;

    /// <summary>Whether a request outlasts a timeout. So it gets no BUSY from a script that an outage stalls.</summary>
    public static bool IsPatient(OutagePolicy policy) => Waits(OutageEvent.Timeout, policy);

    /// <summary>
    /// Decides what a client of this node gets for its oldest request, which was refused, by the present state of the
    /// node and the connection. It may set that request's Action. forwards is the option raft.follower-proxy. If
    /// endsOnError is set, an error that an outage has caused also ends the connection. Apply thread only.
    /// </summary>
    public static OutageAction Conclude(
        RequestQueue queue, Refusal refusal, IGroupView group, bool forwards, bool endsOnError)
    {
        ClientRequest request = queue.Head!;

        if (!IsCausedByOutage(refusal, request, group))
            return OutageAction.Error;

        // Whether no later request can take effect: none is submitted after a blocking command, and none is proposed
        // once the node has given up on the client.
        bool isLastToRun = request.MayBlock || !queue.Lifecycle.MayPropose;

        // A refused request cannot wait for the Expiry event, so in these cases the event is applied now. WasRelayed
        // means that it was refused by another shard group, or by the link to that group. Unless an earlier event has
        // decided, GiveUp sets Action to Error for a Plain request, and to Close for any other.
        bool countsAsExpired = isLastToRun || request.WasRelayed || NodeGivesUp(group, forwards);
        if (countsAsExpired)
            request.GiveUp(OutageEvent.Expiry);

        // Closing would dismiss the later requests too. If one of them must outlast a dismissal, such as a pop that may
        // commit, the client gets the error instead.
        if (request.Action == OutageAction.Close && !OwesLaterReply(queue, group, isLastToRun))
            return OutageAction.Close;

        return endsOnError ? OutageAction.ErrorThenClose : OutageAction.Error;
    }

    /// <summary>
    /// Whether the table makes any request in flight, from the given number on, keep waiting after this event. Always
    /// false if the client has gone.
    /// </summary>
    public static bool AnyWaits(OutageEvent what, RequestQueue queue, long from = 0)
    {
        for (long number = Math.Max(from, queue.LastAnswered + 1); number <= queue.LastPublished; number++)
        {
            ClientRequest request = queue[number];
            bool mayCommit = MayTakeEffect(request, queue);
            if (Waits(what, request.Policy, mayCommit))
                return !queue.Lifecycle.IsGone;
        }

        return false;
    }

    /// <summary>Whether a transaction of reads, up to the given request number, waits for a read index.</summary>
    public static bool HasPatientRead(RequestQueue queue, long through)
    {
        for (long number = through; number > queue.LastAnswered; number--)
        {
            ClientRequest? request = queue.Find(number);
            if (request?.State == RequestState.Confirming && IsPatient(request.Policy))
                return true;
        }

        return false;
    }

    /// <summary>Whether a request that outlasts a timeout may ask for another read index.</summary>
    public static bool MayRepeatRead(RequestQueue queue, IGroupView group) =>
        !group.Is(NodeCondition.NotForwarding | NodeCondition.Expired)
        && !queue.Lifecycle.IsGone && !queue.Blocking.IsWithdrawn;

    /// <summary>The event for a wait that has timed out.</summary>
    public static OutageEvent EventAfter(long milliseconds, TimeSpan timeout) =>
        milliseconds >= TimeoutsUntilExpiry * timeout.TotalMilliseconds ? OutageEvent.Expiry : OutageEvent.Timeout;

    /// <summary>The policy of one command, which <see cref="ClientRequest.Classify"/> gives to its request.</summary>
    public static OutagePolicy PolicyOf(Command command, in CommandArgs args) => command switch
    {
        _ when command.Pops(args) => command is ScriptCommand ? OutagePolicy.Script : OutagePolicy.Pop,
        { ChangesSubscriptions: true } => OutagePolicy.CloseInsteadOfError,
        _ when command.MayWait(args) || IsLock(command, args) => OutagePolicy.CloseInsteadOfError,
        _ => OutagePolicy.Plain,
    };

    public static OutagePolicy Max(OutagePolicy one, OutagePolicy other) => one > other ? one : other;

    private static bool OwesLaterReply(RequestQueue queue, IGroupView group, bool isLastToRun)
    {
        // Suppose that a client has pipelined a transaction and then LPOP, which may be in a leader's log. If the
        // transaction writes, it waits as long as the LPOP (Consensus.OnClientWriteTimedOut), so both fail or neither
        // does. If it only reads, it expires alone. Closing would then lose the element that the LPOP may yet return.
        bool hasExpired = isLastToRun || group.Is(NodeCondition.Expired);
        if (hasExpired && queue.Head!.Kind == RequestKind.Read)
            return AnyWaits(OutageEvent.Expiry, queue);

        return !isLastToRun && AnyWaits(OutageEvent.Dismissal, queue);
    }

    /// <summary>Whether a request in flight may still take effect, or has done so and its reply is unsent.</summary>
    private static bool MayTakeEffect(ClientRequest request, RequestQueue queue) => request.State switch
    {
        RequestState.Proposed => true,
        RequestState.Resolved => request.Reply.Span is not [(byte)'-', ..], // the reply is not a RESP error
        RequestState.Relayed => !request.MayBlock,
        // BlockedEntry is cleared once an element is reserved. The entry that completes the pop may commit.
        RequestState.Blocked => queue.Blocking.BlockedEntry is null,
        _ => false,
    };

    /// <summary>BUSY and LOADING also occur without an outage. They are then plain errors, as in Redis.</summary>
    private static bool IsCausedByOutage(Refusal refusal, ClientRequest request, IGroupView group) =>
        refusal.Is(Refusal.Busy) ? group.Is(NodeCondition.CannotCommit)
        : refusal.Is(Refusal.Loading) ? group.Is(NodeCondition.Overdue) || request.WasRelayed
        : Array.Exists(OutageRefusals, refusal.Is);

    /// <summary>
    /// A node that forwards gives up on a refused request whenever it cannot commit, which includes any moment without
    /// a known leader. Any other node returns errors at first, so that its clients look for the leader. It gives up
    /// once the outage has lasted for raft.proxy-response-timeout.
    /// </summary>
    private static bool NodeGivesUp(IGroupView group, bool forwards) =>
        group.Is(forwards ? NodeCondition.CannotCommit : NodeCondition.Overdue);

    /// <summary>
    /// Whether the command takes a lock: "SET key value NX PX time", where NX may also come last. Celery takes one
    /// whenever it reconnects, and exits if it gets an error.
    /// </summary>
    private static bool IsLock(Command command, in CommandArgs args) =>
        args.Count == 6 && command.Name == "set" && (args.Is(3, "nx"u8) || args.Is(5, "nx"u8));
}
