namespace Raft.Core.Simple;

/// <summary>
/// Transfers the leadership, and follows the transfer until another node leads. A voter that has answered since the
/// request is preferred, because one that has just stopped still looks responsive for an election timeout.
/// </summary>
/// <remarks>
/// A stopping host may be able to send but not to receive. Its heartbeats would then only delay the election. So if no
/// answer comes, the voters are sent TimeoutNow one after another. The first that runs begins a new term, in which the
/// others ignore theirs.
/// </remarks>
internal sealed class HandOvers(RaftServer server, HeldOutputs outputs)
{
    private const int GracesPerTimeout = 10;

    private readonly List<Action<RequestOutcome>> _requests = [];
    private Leadership? _leadership;
    private long _round;
    private TimeSpan _deadline;
    private Peer? _successor;
    private TimeSpan _askedAt;
    private int _blindRequests;

    public bool IsInProgress => _requests.Count > 0;

    private static Verdict NoSuccessor => Verdict.Unknown("No other node is known to have taken over in time.");

    /// <summary>The time for an answer. An election timeout should be ten round trips or more.</summary>
    private TimeSpan Grace =>
        Min(server.Options.ElectionTimeout, server.Options.TransferTimeout) / GracesPerTimeout;

    public void Add(Action<RequestOutcome> onOutcome)
    {
        if (IsInProgress)
            _requests.Add(onOutcome);
        else if (server.State.Leadership is not { } leadership)
            outputs.Report(onOutcome, Verdict.NotLeader);
        else if (leadership.IsSoleVoter)
            outputs.Report(onOutcome, Verdict.Rejected("No other member votes, so none can take over."));
        else
            Begin(leadership, onOutcome);
    }

    public void Advance()
    {
        if (!IsInProgress || (server.State.Leadership == _leadership ? Transfer() : AwaitLeader()) is not { } verdict)
            return;

        foreach (Action<RequestOutcome> onOutcome in _requests)
            outputs.Report(onOutcome, verdict);

        _requests.Clear();
    }

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    private void Begin(Leadership leadership, Action<RequestOutcome> onOutcome)
    {
        _requests.Add(onOutcome);
        _leadership = leadership;
        _successor = null;
        _blindRequests = 0;
        _askedAt = server.State.Now;
        _deadline = server.State.Now + server.Options.TransferTimeout;
        _round = server.BeginRound();
    }

    private Verdict? Transfer()
    {
        if (_successor is not null && !server.Status().IsTransferring)
            return NoSuccessor; // a TimeoutNow may still arrive

        // The first voter to answer may lag, so a later one with a longer log replaces it.
        foreach (Peer peer in _leadership!.Peers)
        {
            bool isBetter = peer.AnsweredRound >= _round && (_successor is null || peer.Match > _successor.Match);
            if (isBetter && server.TransferLeadership(peer.Id))
                _successor = peer;
        }

        if (_successor is null && server.State.Now >= _deadline)
            return _blindRequests > 0 ? NoSuccessor : Verdict.TryAgain("No other voter has answered in time.");

        Peer[] voters = [.. _leadership.Peers.Where(peer => peer is { IsVoter: true, IsWiped: false })];
        if (voters.Length > 0 && IsAnswerOverdue(voters))
            AskBlindly(voters);

        return null;
    }

    private bool IsAnswerOverdue(Peer[] voters)
    {
        if (_blindRequests == 0 && voters.All(voter => voter.IsDisconnected))
            return true;

        // A blind request can leave the outcome of a pending command unknown, and disturb a transfer that has begun. In
        // those cases the first one waits until a heartbeat has gone unanswered too.
        bool isHarmless = _blindRequests > 0 || (_successor is null && outputs.Proposals.Count == 0);
        TimeSpan wait = isHarmless ? Grace
            : Min(server.Options.HeartbeatInterval + Grace, server.Options.TransferTimeout / 2);
        TimeSpan answeredAt = _successor?.LastContact ?? voters.Max(voter => voter.LastContact);
        return server.State.Now - answeredAt >= wait && server.State.Now - _askedAt >= wait;
    }

    private void AskBlindly(Peer[] voters)
    {
        Peer next = voters.OrderByDescending(voter => (voter.Match, voter.LastContact))
            .ElementAt(_blindRequests++ % voters.Length);
        _askedAt = server.State.Now;
        server.BeginRound(); // a voter that has lost its connection obeys only after it has heard this leader again
        outputs.Send(next.Id, new TimeoutNow(server.Term, server.NodeId));
    }

    private Verdict? AwaitLeader()
    {
        if (server.Leader != 0)
            return server.Leader == server.NodeId ? NoSuccessor : Verdict.Succeeded;

        return server.State.Now < _deadline + server.Options.ElectionTimeout ? null : NoSuccessor;
    }
}
