using Raft.Core;

namespace Redis.Server.Frontend.Requests;

internal enum WorkKind : byte
{
    /// <summary>Apply a committed entry, and answer the request that proposed it.</summary>
    Apply,

    /// <summary>Run the reads of a batch, whose read index has been confirmed and applied.</summary>
    ConfirmReads,

    /// <summary>Run a client's requests that need neither a log entry nor a read index.</summary>
    Advance,

    /// <summary>
    /// End a write whose entry this node does not expect to apply, as when a snapshot covers it. The item has the real
    /// reply if the snapshot brought it. Otherwise the write's outcome is unknown.
    /// </summary>
    FailWrite,

    /// <summary>Deliver a finished reply: the error for a refused write, or the reply to a forwarded request.</summary>
    Resolve,

    /// <summary>Run an action.</summary>
    Run,
}

/// <summary>An item in the queue of the apply loop, which runs all commands one at a time.</summary>
/// <param name="Kind">What to do.</param>
/// <param name="Queue">The client's unanswered requests, if it is connected to this node.</param>
/// <param name="Number">
/// The request's sequence number in that queue: for Apply the entry's first request, and for ConfirmReads the last
/// request of the batch. Advance and Run do not use it.
/// </param>
/// <param name="Entry">The entry to apply. For Resolve and FailWrite, a dummy whose payload is the reply.</param>
/// <param name="Action">Runs after the entry, or alone.</param>
/// <param name="Proposal">The entry's proposal id, if it has one.</param>
/// <param name="MayBeMissed">
/// Whether the client is on another node that may get a snapshot instead of this entry, and then lacks the replies.
/// This node then keeps the replies to pops such as LPOP for its snapshots, so that no popped element is lost.
/// </param>
internal readonly record struct Work(
    WorkKind Kind, RequestQueue? Queue, long Number, LogEntry Entry = default, Action? Action = null,
    ProposalId Proposal = default, bool MayBeMissed = false)
{
    /// <summary>The reply of a Resolve or FailWrite item.</summary>
    public ReadOnlyMemory<byte> Reply => Entry.Payload;

    public static Work ConfirmReads(RequestQueue queue, long through) => new(WorkKind.ConfirmReads, queue, through);

    public static Work Advance(RequestQueue queue) => new(WorkKind.Advance, queue, 0);

    public static Work Resolve(RequestQueue queue, long number, ReadOnlyMemory<byte> reply) =>
        new(WorkKind.Resolve, queue, number, new LogEntry(default, default, 0, reply));

    public static Work FailWrite(RequestQueue queue, long number, ReadOnlyMemory<byte> reply) =>
        Resolve(queue, number, reply) with { Kind = WorkKind.FailWrite };

    public static Work Run(Action action) => new(WorkKind.Run, null, 0, Action: action);

    /// <summary>An entry may hold several pipelined requests. Any other item counts as one.</summary>
    public int CountRequests()
    {
        bool isApplicationEntry = Kind == WorkKind.Apply && Entry.Type == EntryType.Application;
        return isApplicationEntry ? PipelinePayload.CountOf(Entry.Payload.Span) : 1;
    }
}
