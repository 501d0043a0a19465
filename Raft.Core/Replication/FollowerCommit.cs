namespace Raft.Core;

/// <summary>
/// The rules by which a follower commits before its leader. If the two form a majority, the leader announces what it
/// has synced, and the follower commits those entries after its own sync. This is the leader's own commit rule,
/// evaluated one message earlier. A client may then have seen any announced entry, so every read index covers
/// <see cref="Leadership.Announced"/>, until the followers have reported that they are not ahead.
/// </summary>
internal static class FollowerCommit
{
    /// <summary>On the leader: whether a peer waits for an announcement that no message has carried yet.</summary>
    public static bool IsDue(RaftState state, Peer peer) =>
        peer.State == PeerState.Replicate && IndexFor(state, peer, peer.Next - 1) > peer.Announced;

    /// <summary>
    /// On the leader: records and returns the announcement for a request that ends at <paramref name="last"/>, or 0.
    /// </summary>
    public static long Announce(RaftState state, Peer peer, long last)
    {
        Leadership leadership = state.Leadership!;
        peer.Announced = IndexFor(state, peer, last);
        leadership.Announced = Math.Max(leadership.Announced, peer.Announced);
        peer.HighestAnnounced = Math.Max(peer.HighestAnnounced, peer.Announced);
        return peer.Announced;
    }

    /// <summary>
    /// On the leader: whether the commit index covers all that any member had committed when a round began. A read
    /// that arrived before then need not wait for announced entries, which may be on a slow link or disk.
    /// </summary>
    public static bool IsCommitIndexCurrent(RaftState state, long round)
    {
        // A pending change of the members may have removed a peer that got an announcement.
        if (state.Committed < Math.Max(state.Leadership!.FirstIndex, state.Configurations.LatestIndex))
            return false;

        foreach (Peer peer in state.Leadership.Peers)
        {
            if (peer.MayHaveCommittedBeyond(state.Committed, round))
                return false;
        }

        return true;
    }

    /// <summary>On a follower: commits what is durable both here and on the leader.</summary>
    /// <param name="state">The follower's state.</param>
    /// <param name="announced">The highest announcement of the current term.</param>
    /// <param name="verified">The index up to which this log is known to match that of the term's leader.</param>
    public static void Advance(RaftState state, long announced, long verified)
    {
        // IsVoter is false if this server's disk was wiped. It then counts towards no majority, although the leader may
        // not have noticed the wipe yet.
        if (state.IsVoter)
            state.Commit(Math.Min(announced, Math.Min(verified, state.Synced)));
    }

    /// <summary>Returns the index to announce to the peer, or 0 if there is nothing to announce.</summary>
    private static long IndexFor(RaftState state, Peer peer, long last)
    {
        // An announcement costs a message, and reads wait for it, so it goes no further than the peer needs.
        long awaited = Math.Min(Math.Max(peer.AwaitedIndex, peer.ReadIndex), last);
        long index = Math.Min(awaited, state.Synced);
        return index > state.Committed && MayAnnounce(state, state.Leadership!, peer) ? index : 0;
    }

    private static bool MayAnnounce(RaftState state, Leadership leadership, Peer peer) =>
        leadership.IsMajorityWith(peer)
        // A witness has no clients.
        && !peer.IsWitness
        // All later entries are of this term, so they may be committed by counting (Raft paper, section 5.4.2).
        && state.Committed >= leadership.FirstIndex
        // The leader alone decides when a change of the members is complete.
        && state.Committed >= state.Configurations.LatestIndex
        // A lease read would have to wait for the announced entries, which is the round trip that a lease saves.
        && !state.Options.LeaseReads;
}
