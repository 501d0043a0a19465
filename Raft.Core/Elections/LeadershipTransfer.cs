namespace Raft.Core;

/// <summary>
/// Leadership transfer (thesis, section 3.10): the leader stops accepting proposals, brings the target's log up to
/// date, and then sends it TimeoutNow.
/// </summary>
internal sealed class LeadershipTransfer(RaftState state)
{
    private const int AnyVoter = 0;
    private const int NoTarget = 0;

    private int _target; // the node id of the successor
    private TimeSpan _deadline;
    private TimeSpan? _timeoutNowSent;

    public bool IsInProgress => _target != NoTarget;

    private bool IsTimeoutNowDue =>
        _timeoutNowSent is null || state.Now - _timeoutNowSent >= state.Options.HeartbeatInterval;

    /// <summary>
    /// Starts a transfer to a voter, or to the most up-to-date one if <paramref name="target"/> is AnyVoter.
    /// </summary>
    /// <returns>
    /// False if there is no such voter, or if it cannot lead: it is unresponsive, has lost its disk (IsWiped), or
    /// stores no data (IsWitness).
    /// </returns>
    public bool Begin(int target)
    {
        if (target == AnyVoter && IsInProgress)
            return true;

        Peer? peer = target == AnyVoter ? MostUpToDate() : state.Leadership!.Find(target);
        if (peer is not { IsVoter: true, IsWiped: false, IsWitness: false } || !IsResponsive(peer))
            return false;

        // A repeated request must not extend the time during which proposals are rejected.
        if (!IsInProgress)
            _deadline = state.Now + state.Options.TransferTimeout;

        if (_target != peer.Id)
            _timeoutNowSent = null;

        _target = peer.Id;
        return true;
    }

    /// <summary>
    /// Sends TimeoutNow once the whole log is durable on the target, and repeats it in case it was lost. Aborts the
    /// transfer at its deadline or when the target stops responding.
    /// </summary>
    public void Advance()
    {
        if (!IsInProgress)
            return;

        if (state.Now >= _deadline || state.Leadership!.Find(_target) is not { IsVoter: true } peer
            || !IsResponsive(peer))
        {
            Clear();
        }
        else if (peer.Match == state.Log.Last.Index && IsTimeoutNowDue)
        {
            _timeoutNowSent = state.Now;
            SendTimeoutNow(peer);
        }
    }

    public void Clear() => _target = NoTarget;

    /// <summary>Returns the best successor: the responsive voter with the highest match index, if any.</summary>
    public Peer? MostUpToDate()
    {
        Peer? best = null;
        foreach (Peer peer in state.Leadership!.Peers)
        {
            bool isEligible = peer is { IsVoter: true, IsWiped: false, IsWitness: false }
                && peer.RespondedWithin(state.Now, state.Options.ElectionTimeout);
            if (isEligible && (best is null || IsBetter(peer, best)))
                best = peer;
        }

        return best;
    }

    /// <summary>
    /// Whether <paramref name="peer"/> is a better successor than <paramref name="best"/>. A voter that is disconnected
    /// or is being removed is chosen only as a last resort.
    /// </summary>
    private static bool IsBetter(Peer peer, Peer best)
    {
        if (IsLastResort(peer) != IsLastResort(best))
            return !IsLastResort(peer);

        return peer.Match > best.Match;
    }

    private static bool IsLastResort(Peer peer) => peer.IsDisconnected || peer.Vote == MemberVote.Outgoing;

    private bool IsResponsive(Peer peer) =>
        !peer.IsDisconnected && peer.RespondedWithin(state.Now, state.Options.ElectionTimeout);

    /// <summary>
    /// Sends TimeoutNow and revokes this leader's read lease, because the target may now win at any time.
    /// </summary>
    public void SendTimeoutNow(Peer peer)
    {
        state.Leadership!.LeaseRevoked = true;
        state.Callbacks.Send(peer.Id, new TimeoutNow(state.Term, state.NodeId));
    }
}
