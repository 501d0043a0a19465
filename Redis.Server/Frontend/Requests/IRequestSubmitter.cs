namespace Redis.Server.Frontend.Requests;

/// <summary>The way of clients' requests into Raft. Their outcomes arrive as <see cref="Work"/>.</summary>
internal interface IRequestSubmitter
{
    ElectionPause ElectionPause { get; }

    /// <summary>
    /// Takes the requests that a connection has parsed since the last call. Goes through them in order: proposes the
    /// writes, requests a read index for the reads, and hands every request to the apply thread.
    /// </summary>
    void Submit(RequestQueue queue);

    /// <summary>Proposes a new entry for a connection's oldest unanswered request. Apply thread only.</summary>
    void ProposeAgain(RequestQueue queue, byte[] payload);

    /// <inheritdoc cref="WriteBackpressure.WaitForCapacityAsync"/>
    Task WaitForCapacityAsync();
}
