using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>What the application is asked to do next.</summary>
internal enum WorkKind : byte
{
    /// <summary>Apply a committed entry; answer the stream that proposed it.</summary>
    Apply,

    /// <summary>Reads of a stream up to a number are confirmed.</summary>
    ReleaseReads,

    /// <summary>A stream has requests that need only their turn.</summary>
    Advance,

    /// <summary>The outcome of one write of a stream is unknown.</summary>
    LoseWrite,

    /// <summary>No leader confirms the reads of a stream's batch.</summary>
    LoseReads,

    /// <summary>A proxied request has its reply.</summary>
    Resolve,

    /// <summary>Run an action on the application's turn.</summary>
    Run,
}

/// <summary>One item of the ordered stream from consensus and connections to the application.</summary>
/// <param name="Kind">What to do.</param>
/// <param name="Stream">Whose requests it concerns.</param>
/// <param name="Number">Read number, number of a request in its stream, or the run of the node whose client asked for the
/// entry (0: not known).</param>
/// <param name="Entry">The entry to apply; of a proxied request its payload alone, the reply.</param>
/// <param name="Action">The action to run: after the entry, or alone.</param>
/// <param name="Proposal">What the run has called the entry; 0: nothing.</param>
/// <param name="Request">The number in the stream of the write that the entry answers.</param>
internal readonly record struct Work(WorkKind Kind, RequestStream? Stream, long Number, LogEntry Entry, Action? Action,
    long Proposal = 0, long Request = 0)
{
    public static Work Apply(in LogEntry entry, in Proposer proposer, EntryName name, Action? then) =>
        new(WorkKind.Apply, proposer.Stream, name.Run, entry, then, name.Number, proposer.Number);

    public static Work ReleaseReads(RequestStream stream, long readId) =>
        new(WorkKind.ReleaseReads, stream, readId, default, null);

    public static Work Advance(RequestStream stream) => new(WorkKind.Advance, stream, 0, default, null);

    public static Work Lose(in Proposer waiter) =>
        new(waiter.IsRead ? WorkKind.LoseReads : WorkKind.LoseWrite, waiter.Stream, waiter.Number, default, null);

    public static Work Resolve(RequestStream stream, long number, ReadOnlyMemory<byte> reply) =>
        new(WorkKind.Resolve, stream, number, new LogEntry(default, default, 0, reply), null);

    public static Work Run(Action action) => new(WorkKind.Run, null, 0, default, action);
}
