namespace Raft.Core;

/// <summary>
/// Saves a follower's clients a round trip, by letting the follower commit before its leader if the two form a
/// majority. An "announcement" is an index in AppendEntries up to which the leader has synced its own log. This is the
/// leader's own commit rule, evaluated one message earlier.
/// </summary>
/// <remarks>
/// A client may thus see an entry beyond the leader's commit index. Every read index therefore covers
/// <see cref="Leadership.Announced"/>, until replies show that no follower was ahead. The safety argument is in
/// docs/library/raft-differences.md.
/// </remarks>
internal static class FollowerCommit
{
    /// <summary>On the leader: whether a peer waits for an announcement that no message has carried yet.</summary>
    public static bool IsDue(RaftState state, Peer peer) =>
        peer.State == PeerState.Replicate && IndexFor(state, peer, peer.Next - 1) > peer.Announcements.Latest;

    /// <summary>
    /// On the leader: records and returns the index to announce in an AppendEntries whose entries end at
    /// <paramref name="last"/>. Returns 0 if there is nothing to announce.
    /// </summary>
    public static long Announce(RaftState state, Peer peer, long last)
    {
        Leadership leadership = state.Leadership!;
        long index = IndexFor(state, peer, last);
        leadership.Announced = Math.Max(leadership.Announced, index);
        peer.Announcements.Record(index);
        return index;
    }

    /// <summary>
    /// On the leader: whether the commit index covers all that any member had committed when this heartbeat round
    /// began. If so, a read that arrived before the round need not wait for announced entries, which may be delayed by
    /// a slow link or disk.
    /// </summary>
    public static bool IsCommitIndexCurrent(RaftState state, long round)
    {
        // The commit index may be stale until the term's no-op (FirstIndex) is committed. And a pending membership
        // change may have removed a peer that got an announcement, which the loop below would miss.
        if (state.Committed < Math.Max(state.Leadership!.FirstIndex, state.Configurations.LatestIndex))
            return false;

        foreach (Peer peer in state.Leadership.Peers)
        {
            if (peer.Announcements.MayHaveCommittedBeyond(state.Committed, round))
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
        // An announcement costs a message and delays reads, so it covers only what the peer waits for: the proposals
        // that it has forwarded (AwaitedIndex), and its reads (ReadIndex).
        long awaited = Math.Min(Math.Max(peer.Announcements.AwaitedIndex, peer.ReadIndex), last);
        long index = Math.Min(awaited, state.Synced);
        return index > state.Committed && MayAnnounce(state, state.Leadership!, peer) ? index : 0;
    }

    private static bool MayAnnounce(RaftState state, Leadership leadership, Peer peer) =>
        leadership.IsMajorityWith(peer)
        // A witness has no clients.
        && !peer.IsWitness
        // Once the term's no-op is committed, all uncommitted entries are of this term. Only such entries may be
        // committed by counting replicas (Raft paper, section 5.4.2).
        && state.Committed >= leadership.FirstIndex
        // The leader alone decides when a change of the members is complete.
        && state.Committed >= state.Configurations.LatestIndex
        // A lease read would have to wait for the announced entries, which is the round trip that a lease saves.
        && !state.Options.LeaseReads;
}
