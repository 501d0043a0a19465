namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Passes clients' requests to Raft, which the frontend does not call directly. The outcomes arrive later, as
/// <see cref="Work"/> items in the queue of the apply loop.
/// </summary>
internal interface IRequestSubmitter
{
    /// <summary>With raft.follower-proxy, delays requests while this node knows no leader or is catching up.</summary>
    ElectionPause ElectionPause { get; }

    /// <summary>
    /// Takes the requests that a connection has parsed since the last call. Goes through them in order: proposes the
    /// writes, requests a read index for the reads, and hands every request to the apply thread.
    /// </summary>
    void Submit(RequestQueue queue);

    /// <summary>
    /// Proposes a new entry for a connection's oldest unanswered request, such as a blocking command whose wait was
    /// interrupted. The request must be in the state Proposed. Apply thread only.
    /// </summary>
    void ProposeAgain(RequestQueue queue, byte[] payload);

    /// <summary>
    /// Backpressure: while too many bytes wait to be committed, a connection that writes awaits this task before it
    /// reads more input.
    /// </summary>
    Task WaitForCapacityAsync();
}
