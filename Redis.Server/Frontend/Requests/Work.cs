using Raft.Core;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Identifies what waits for a proposed entry or a read index: a client's request, or an internal callback.
/// </summary>
/// <param name="Queue">The queue of the client's unanswered requests; null for a callback.</param>
/// <param name="Number">
/// The request's sequence number within its connection. For a batch of pipelined reads, which share one read index,
/// this is the number of the batch's last request.
/// </param>
/// <param name="Done">Receives the outcome on the apply thread.</param>
/// <param name="SurvivesLeaderChange">Whether the callback goes on waiting when the leader changes.</param>
/// <param name="IsRead">Whether the client waits for a read index.</param>
/// <param name="Count">How many consecutive writes share the entry, from <paramref name="Number"/> on.</param>
internal readonly record struct Proposer(
    RequestQueue? Queue, long Number, Action<ProposalFate>? Done = null, bool SurvivesLeaderChange = false,
    bool IsRead = false, int Count = 1)
{
    /// <summary>
    /// The client's write request. It is valid until Raft has reported the outcome; after that the object is reused.
    /// </summary>
    public ClientRequest? Request => Queue?[Number];

    /// <summary>
    /// The client's WATCH keys, if the request is an EXEC whose log entry does not include them. The leader then has to
    /// check the keys. Null for any other request.
    /// </summary>
    public WatchSet? UncarriedWatches => Request is { CarriesWatches: false } request ? request.Watches : null;
}

internal enum WorkKind : byte
{
    /// <summary>Apply a committed entry, and answer the request that proposed it.</summary>
    Apply,

    /// <summary>Run the reads of a batch, whose read index has been confirmed and applied.</summary>
    ConfirmReads,

    /// <summary>Run a client's requests that need neither a log entry nor a read index.</summary>
    Advance,

    /// <summary>Fail a write whose outcome is unknown.</summary>
    FailWrite,

    /// <summary>Fail the reads of a batch, because no leader has confirmed their read index.</summary>
    FailReads,

    /// <summary>Deliver a finished reply: the error for a refused write, or the reply to a forwarded request.</summary>
    Resolve,

    /// <summary>Run an action.</summary>
    Run,
}

/// <summary>An item in the queue of the apply loop, the single thread that runs all commands.</summary>
/// <param name="Kind">What to do.</param>
/// <param name="Queue">The client's unanswered requests, if it is connected to this node.</param>
/// <param name="Number">The sequence number of the client's request, or of the last request of a batch.</param>
/// <param name="Entry">The entry to apply. For <see cref="WorkKind.Resolve"/>, its payload is the reply.</param>
/// <param name="Action">Runs after the entry, or alone.</param>
/// <param name="Proposal">The entry's proposal id, if it has one.</param>
internal readonly record struct Work(
    WorkKind Kind, RequestQueue? Queue, long Number, LogEntry Entry = default, Action? Action = null,
    ProposalId Proposal = default)
{
    public static Work Apply(in LogEntry entry, in Proposer proposer, ProposalId proposalId, Action? then) =>
        new(WorkKind.Apply, proposer.Queue, proposer.Number, entry, then, proposalId);

    public static Work ConfirmReads(RequestQueue queue, long through) => new(WorkKind.ConfirmReads, queue, through);

    public static Work Advance(RequestQueue queue) => new(WorkKind.Advance, queue, 0);

    public static Work Fail(in Proposer waiter, long number) =>
        new(waiter.IsRead ? WorkKind.FailReads : WorkKind.FailWrite, waiter.Queue, number);

    public static Work Resolve(RequestQueue queue, long number, ReadOnlyMemory<byte> reply) =>
        new(WorkKind.Resolve, queue, number, new LogEntry(default, default, 0, reply));

    public static Work Run(Action action) => new(WorkKind.Run, null, 0, Action: action);
}
