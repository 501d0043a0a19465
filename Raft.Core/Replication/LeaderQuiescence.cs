namespace Raft.Core;

/// <summary>
/// Lets an idle leader send fewer heartbeats. It requests the longer IdleHeartbeatInterval from each peer that has all
/// entries. A peer that has agreed is quiescent; until then it gets normal heartbeats.
/// </summary>
/// <remarks>
/// Every idle heartbeat asks anew, because a quiescent peer's silence does not count as lost contact. A peer that has
/// failed thus stops being quiescent, and a lost heartbeat is repeated at the normal interval. Rounds.Mark gives the
/// request a new round number, so a reply that echoes it cannot belong to an earlier request.
/// </remarks>
internal sealed class LeaderQuiescence(RaftState state)
{
    /// <summary>Whether idle heartbeats are enabled and nothing was read or written for an election timeout.</summary>
    public bool IsIdle => IsEnabled
        && state.Committed == state.Log.Last.Index
        && Leadership.IsUnused(state.Log.Last.Index, state.Now, state.Options.ElectionTimeout);

    private bool IsEnabled => state.Options.IdleHeartbeatInterval > state.Options.HeartbeatInterval;

    private Leadership Leadership => state.Leadership!;

    public TimeSpan HeartbeatIntervalOf(Peer peer) =>
        peer.IsQuiescent && IsEnabled ? state.Options.IdleHeartbeatInterval : state.Options.HeartbeatInterval;

    /// <summary>
    /// Returns the time until the next heartbeat is due. The result exceeds <paramref name="usual"/>, the normal tick
    /// interval, only if the leader is idle and all peers have accepted the idle heartbeat interval.
    /// </summary>
    public TimeSpan UntilNextHeartbeat(TimeSpan usual)
    {
        TimeSpan due = IsIdle ? TimeSpan.MaxValue : usual;
        foreach (Peer peer in Leadership.Peers)
        {
            // NeedsNoTimer means that the peer is quiescent, and that a tick has recorded its last reply.
            TimeSpan next = peer.NeedsNoTimer ? peer.LastSent + HeartbeatIntervalOf(peer) - state.Now : usual;
            if (next < due)
                due = next;
        }

        return due > TimeSpan.Zero ? due : TimeSpan.Zero;
    }

    /// <summary>Called for each AppendEntries request, to request the peer's quiescence or to end it.</summary>
    /// <returns>The heartbeat interval to put into the request; zero for the normal one.</returns>
    public TimeSpan RequestOrEnd(Peer peer)
    {
        if (!ShouldQuiesce(peer))
        {
            peer.EndQuiescence();
            return TimeSpan.Zero;
        }

        if (!peer.IsQuiescencePending)
            peer.RequestQuiescence(Leadership.Rounds.Mark(state.Now));

        return state.Options.IdleHeartbeatInterval;
    }

    // The leader recognizes the peer's agreement by the round number that the reply echoes. A new request can therefore
    // be made only if it can get a round number of its own.
    private bool ShouldQuiesce(Peer peer) =>
        IsIdle && (peer.IsQuiescencePending || Leadership.Rounds.MayMark) && IsCaughtUp(peer);

    private bool IsCaughtUp(Peer peer) =>
        peer is { State: PeerState.Replicate, IsPendingVoter: false, IsDisconnected: false }
        && peer.Match == state.Log.Last.Index;
}
