namespace Raft.Core;

/// <summary>Builds a <see cref="RaftStatus"/> without changing the server's state.</summary>
internal static class StatusReport
{
    public static RaftStatus Create(RaftState state, bool isTransferring, bool awaitsApplied)
    {
        List<PeerStatus> peers = [];
        foreach (Peer peer in state.Leadership?.Peers ?? [])
            peers.Add(Create(state, peer));

        List<string> warnings = [.. Warnings(state, peers)];
        state.Monitor.AddWarnings(warnings, awaitsApplied);
        bool follows = state.Role == RaftRole.Follower && state.Leader != 0;
        return new RaftStatus(
            state.NodeId,
            state.Role,
            state.Term,
            state.VotedFor,
            state.Leader,
            state.Cursors,
            state.Log.Last,
            state.Log.Base,
            state.Snapshot?.Id,
            state.Configuration,
            state.Configurations.LatestIndex <= state.Committed && !state.Configuration.IsJoint,
            // The time since a follower last heard from its leader; zero if it has done so since the last tick.
            follows && !state.HeardLeader ? state.Now - state.LeaderContact : TimeSpan.Zero,
            isTransferring,
            peers)
        {
            HasForgotten = state.LostEntry != EntryId.None,
            Forgotten = state.LastLostEntry,
            Warnings = warnings.ToArray(),
        };
    }

    private static IEnumerable<string> Warnings(RaftState state, List<PeerStatus> peers)
    {
        if (state.Options.HeartbeatInterval >= state.Options.ElectionTimeout)
        {
            yield return "HeartbeatInterval is not shorter than ElectionTimeout, so an idle cluster keeps electing. "
                + "Leave it unset, or make it about a fifth of that timeout.";
        }

        if (state.ElectionMonitor.FindWarning() is { } election)
            yield return election;

        if (state.SyncWait >= 2 * state.Options.ElectionTimeout)
        {
            yield return "The log has not been synced for two election timeouts. Either the disk has stalled, or the "
                + "host does not start syncs (RaftLog.StartSync) or report them (LogSynced).";
        }

        if (state.UnreadableSnapshot is { } unreadable && unreadable == state.Snapshot?.Id)
        {
            yield return "A member needs the latest snapshot, but ReadSnapshot returns none of it. The host must serve "
                + "the snapshot that it started from (SnapshotStore.Adopt), and report each new one (SnapshotTaken).";
        }

        if (!state.IsVoter && state.Configuration.Find(state.NodeId) is { IsVoter: true })
            yield return ChangedStore(state.NodeId);

        foreach (PeerStatus peer in peers.Where(static peer => peer.IsWiped))
            yield return ChangedStore(peer.Id);

        foreach (Peer peer in state.Leadership?.Peers ?? [])
        {
            if (peer.Monitor.FindWarning(state, peer) is { } warning)
                yield return warning;
        }
    }

    private static string ChangedStore(int nodeId) =>
        $"Node {nodeId} has another StoreId than when it became a voter, so it is ignored. Its host must pass the same "
        + "StoreId at every start. If its disk was lost, remove the member and add the node under a new id.";

    private static PeerStatus Create(RaftState state, Peer peer) => new(
        peer.Id,
        peer.IsVoter,
        state.Configuration.Find(peer.Id)!.Address,
        peer.State,
        peer.Match,
        peer.Next,
        peer.InFlight,
        state.Log.Last.Index - peer.Match,
        LagTime(state, peer.Match),
        state.Now - peer.LastContact,
        peer.Snapshot?.Received,
        peer.Snapshot?.Id.Size,
        peer.IsWiped)
    { HasForgotten = peer.HasLostEntries, AnsweredRound = peer.AnsweredRound };

    /// <summary>
    /// How much older a peer's last matching entry is than the leader's last entry; null if the matching entry has been
    /// compacted.
    /// </summary>
    private static TimeSpan? LagTime(RaftState state, long match)
    {
        if (match == state.Log.Last.Index)
            return TimeSpan.Zero;

        return match > state.Log.Base.Index
            ? TimeSpan.FromMilliseconds(state.LastEntryTime - state.Log.TimeAt(match))
            : null;
    }
}
