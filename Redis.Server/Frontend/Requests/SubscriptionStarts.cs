using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Begins subscriptions only once this node is as far as the cluster: a node that lags, or applies its log again after
/// a start, would deliver messages from before the subscription. During an election a client waits, for as long as the
/// leader's answer may take. Application's turn, unless said otherwise.
/// </summary>
internal sealed class SubscriptionStarts(IApplyLoop application, IConsensus consensus, Func<TimeSpan> patience)
{
    private readonly List<Start> _waiting = [];
    private readonly List<Start> _asked = [];
    private volatile bool _isAnyWaiting;

    /// <summary>Calls <paramref name="subscribe"/>, which writes the reply, when the subscription can begin.</summary>
    public void Add(ClientConnection client, Action<RespWriter> subscribe)
    {
        _waiting.Add(new Start(client, subscribe, Platform.TickCount + (long)patience().TotalMilliseconds));
        _isAnyWaiting = true;
        Ask();
    }

    /// <summary>
    /// Asks the leader again, and gives up on clients that have left or waited for too long. Any thread, now and then.
    /// </summary>
    public void LookAgain()
    {
        if (_isAnyWaiting)
        {
            application.Post(() =>
            {
                _waiting.RemoveAll(GaveUp);
                _asked.RemoveAll(GaveUp);
                Ask();
            });
        }
    }

    /// <summary>Clients that come while a question is under way share the next one.</summary>
    private void Ask()
    {
        if (_asked.Count == 0 && _waiting.Count > 0 && consensus.CatchUp(Answered))
        {
            _asked.AddRange(_waiting);
            _waiting.Clear();
        }

        _isAnyWaiting = _asked.Count + _waiting.Count > 0;
    }

    private void Answered(bool isCaughtUp)
    {
        if (isCaughtUp)
            _asked.ForEach(start => application.Complete(start.Client.Requests, start.Subscribe));
        else
            _waiting.InsertRange(0, _asked); // no leader at the moment: LookAgain repeats the question

        _asked.Clear();
        if (isCaughtUp)
            Ask();
    }

    private bool GaveUp(Start start)
    {
        if (!start.Client.Requests.HasEnded && Platform.TickCount < start.Deadline)
            return false;

        application.Complete(start.Client.Requests, reply =>
            reply.Raw(start.Client.Requests.HasEnded ? [] : consensus.RefusalUnlessLeader() ?? Admission.NoLeader));
        return true;
    }

    private sealed record Start(ClientConnection Client, Action<RespWriter> Subscribe, long Deadline);
}
