using Raft.Core;

namespace Redis.Server.Replica;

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
internal readonly record struct RaftWaiter(
    RequestQueue? Queue, long Number, Action<ProposalFate>? Done = null, bool SurvivesLeaderChange = false,
    bool IsRead = false, int Count = 1)
{
    /// <summary>
    /// The client's write request. It is valid until Raft has reported the outcome; after that the object is reused.
    /// </summary>
    public ClientRequest? Request => Queue?[Number];

    /// <summary>The writes of one entry have one outcome, so the most protective of their policies applies.</summary>
    public OutagePolicy Policy => Queue!.PolicyOf(Number, Count);

    public static RaftWaiter Of(in WriteRun run) => new(run.Queue, run.First.Number, Count: run.Count);
}
