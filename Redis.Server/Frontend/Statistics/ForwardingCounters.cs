namespace Redis.Server.Frontend.Statistics;

/// <summary>The counters of forwarded requests in INFO raft. Thread-safe.</summary>
internal sealed class ForwardingCounters
{
    private long _requests;
    private long _failedRequests;
    private long _failedResponses;
    private long _outstanding;

    /// <summary>Requests forwarded, including failed attempts.</summary>
    public long Requests => Volatile.Read(ref _requests);

    /// <summary>Requests that could not be sent.</summary>
    public long FailedRequests => Volatile.Read(ref _failedRequests);

    /// <summary>Requests that were sent but got no reply.</summary>
    public long FailedResponses => Volatile.Read(ref _failedResponses);

    /// <summary>Requests that are waiting for a reply.</summary>
    public long Outstanding => Volatile.Read(ref _outstanding);

    public void OnSent(int requests)
    {
        Interlocked.Add(ref _requests, requests);
        Interlocked.Add(ref _outstanding, requests);
    }

    /// <summary>
    /// Counts requests for which this follower sends a proposal or a read index request to the leader. The follower
    /// produces their replies itself, so they never count as outstanding.
    /// </summary>
    public void OnSubmittedToLeader(int requests) => Interlocked.Add(ref _requests, requests);

    public void OnReplied() => Interlocked.Decrement(ref _outstanding);

    public void OnSendFailed()
    {
        Interlocked.Decrement(ref _outstanding);
        Interlocked.Increment(ref _failedRequests);
    }

    public void OnReplyLost()
    {
        Interlocked.Decrement(ref _outstanding);
        Interlocked.Increment(ref _failedResponses);
    }
}
