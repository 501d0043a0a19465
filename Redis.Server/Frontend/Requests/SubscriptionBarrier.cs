using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Delays each pub/sub subscription until a read barrier has passed, that is, until this node has applied everything
/// that was committed when the client subscribed. Messages are log entries, so a lagging node would otherwise deliver
/// messages that were published before the subscription. During an election a client waits for up to
/// raft.proxy-response-timeout. Apply thread only, unless stated otherwise.
/// </summary>
internal sealed class SubscriptionBarrier(IApplyLoop applyLoop, IConsensus consensus, Func<TimeSpan> timeout)
{
    // The subscriptions that wait for the next barrier to be requested.
    private readonly List<PendingSubscription> _waiting = [];

    // The subscriptions that the barrier in flight covers.
    private readonly List<PendingSubscription> _inBarrier = [];

    private volatile bool _isAnyWaiting;

    /// <summary>Calls <paramref name="subscribe"/>, which writes the reply, when the subscription can begin.</summary>
    public void Add(ClientConnection client, Action<RespWriter> subscribe)
    {
        _waiting.Add(
            new PendingSubscription(client, subscribe, Platform.TickCount + (long)timeout().TotalMilliseconds));
        _isAnyWaiting = true;
        RequestBarrier();
    }

    /// <summary>
    /// Retries the barrier, and fails clients that have left or timed out. Called periodically from any thread.
    /// </summary>
    public void OnTick()
    {
        if (_isAnyWaiting)
        {
            applyLoop.Post(() =>
            {
                _waiting.RemoveAll(TryFail);
                _inBarrier.RemoveAll(TryFail);
                RequestBarrier();
            });
        }
    }

    /// <summary>Starts a barrier for all waiting subscriptions, unless a barrier is already in flight.</summary>
    private void RequestBarrier()
    {
        if (_inBarrier.Count == 0 && _waiting.Count > 0 && consensus.ReadBarrier(OnBarrierPassed))
        {
            _inBarrier.AddRange(_waiting);
            _waiting.Clear();
        }

        _isAnyWaiting = _inBarrier.Count + _waiting.Count > 0;
    }

    private void OnBarrierPassed(bool isCaughtUp)
    {
        if (isCaughtUp)
            _inBarrier.ForEach(pending => applyLoop.Complete(pending.Client.Requests, pending.Subscribe));
        else
            _waiting.InsertRange(0, _inBarrier); // there is no leader; the next periodic call retries

        _inBarrier.Clear();
        if (isCaughtUp)
            RequestBarrier();
    }

    /// <summary>
    /// Ends a subscription request if its client has left or the request has timed out. Only a timeout gets an error
    /// reply. Returns whether the request was ended.
    /// </summary>
    private bool TryFail(PendingSubscription pending)
    {
        if (!pending.Client.Requests.HasInputEnded && Platform.TickCount < pending.Deadline)
            return false;

        applyLoop.Complete(pending.Client.Requests, reply =>
            reply.Raw(
                pending.Client.Requests.HasInputEnded ? [] : consensus.RefusalUnlessLeader() ?? Admission.NoLeader));
        return true;
    }

    private sealed record PendingSubscription(ClientConnection Client, Action<RespWriter> Subscribe, long Deadline);
}
