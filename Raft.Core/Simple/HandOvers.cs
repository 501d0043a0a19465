namespace Raft.Core.Simple;

/// <summary>
/// Transfers the leadership, and follows the transfer until another node leads. Only a voter that has answered since
/// the request is chosen, because one that has just stopped still looks responsive for an election timeout.
/// </summary>
internal sealed class HandOvers(RaftServer server, HeldOutputs outputs)
{
    private readonly List<Action<RequestOutcome>> _requests = [];
    private Leadership? _leadership;
    private long _round;
    private TimeSpan _deadline;
    private Peer? _successor;

    public bool IsInProgress => _requests.Count > 0;

    public void Add(Action<RequestOutcome> onOutcome)
    {
        if (IsInProgress)
            _requests.Add(onOutcome);
        else if (server.State.Leadership is not { } leadership)
            outputs.Report(onOutcome, RequestOutcome.NotLeader);
        else if (leadership.IsSoleVoter)
            outputs.Report(onOutcome, RequestOutcome.Rejected);
        else
            Begin(leadership, onOutcome);
    }

    public void Advance()
    {
        if (!IsInProgress || (server.State.Leadership == _leadership ? Transfer() : AwaitLeader()) is not { } outcome)
            return;

        foreach (Action<RequestOutcome> onOutcome in _requests)
            outputs.Report(onOutcome, outcome);

        _requests.Clear();
    }

    private void Begin(Leadership leadership, Action<RequestOutcome> onOutcome)
    {
        _requests.Add(onOutcome);
        _leadership = leadership;
        _successor = null;
        _deadline = server.State.Now + server.Options.TransferTimeout;
        _round = server.BeginRound();
    }

    private RequestOutcome? Transfer()
    {
        if (_successor is not null && !server.Status().IsTransferring)
            return RequestOutcome.Unknown; // a TimeoutNow may still arrive

        // The first voter to answer may lag, so a later one with a longer log replaces it.
        foreach (Peer peer in _leadership!.Peers)
        {
            bool isBetter = peer.AnsweredRound >= _round && (_successor is null || peer.Match > _successor.Match);
            if (isBetter && server.TransferLeadership(peer.Id))
                _successor = peer;
        }

        return _successor is null && server.State.Now >= _deadline ? RequestOutcome.TryAgain : null;
    }

    private RequestOutcome? AwaitLeader()
    {
        if (server.Leader != 0)
            return server.Leader == server.NodeId ? RequestOutcome.Unknown : RequestOutcome.Succeeded;

        return server.State.Now < _deadline + server.Options.ElectionTimeout ? null : RequestOutcome.Unknown;
    }
}
