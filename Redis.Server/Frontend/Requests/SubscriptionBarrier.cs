using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Starts subscriptions after a read barrier. A node that lags, or replays its log after a start, would otherwise
/// deliver messages that were published before the subscription. During an election a client waits for up to
/// raft.proxy-response-timeout. Apply thread only, unless stated otherwise.
/// </summary>
internal sealed class SubscriptionBarrier(IApplyLoop applyLoop, IConsensus consensus, Func<TimeSpan> timeout)
{
    private readonly List<PendingSubscription> _waiting = [];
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

    /// <summary>Clients that arrive while a barrier is in flight share the next one.</summary>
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
            _inBarrier.ForEach(start => applyLoop.Complete(start.Client.Requests, start.Subscribe));
        else
            _waiting.InsertRange(0, _inBarrier); // there is no leader; the next periodic call retries

        _inBarrier.Clear();
        if (isCaughtUp)
            RequestBarrier();
    }

    private bool TryFail(PendingSubscription start)
    {
        if (!start.Client.Requests.HasInputEnded && Platform.TickCount < start.Deadline)
            return false;

        applyLoop.Complete(start.Client.Requests, reply =>
            reply.Raw(
                start.Client.Requests.HasInputEnded ? [] : consensus.RefusalUnlessLeader() ?? Admission.NoLeader));
        return true;
    }

    private sealed record PendingSubscription(ClientConnection Client, Action<RespWriter> Subscribe, long Deadline);
}
