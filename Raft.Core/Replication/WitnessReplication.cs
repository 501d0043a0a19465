namespace Raft.Core;

/// <summary>
/// Decides which entries the leader may send to witnesses. Suppose that only the leader and a witness have an entry,
/// and the leader fails. The witness refuses to vote for any candidate that lacks the entry, yet cannot supply the
/// entry, so it blocks every election.
/// </summary>
/// <remarks>
/// An entry is therefore sent to witnesses only once it is durable on the voters with data, so that any of them can win
/// an election. The leader stops waiting for a voter that is disconnected, or has lagged for an election timeout. Such
/// a voter cannot win until it has caught up.
/// </remarks>
internal sealed class WitnessReplication(RaftState state)
{
    private LogEntry[] _stripped = [];

    /// <summary>Updates the full voters' lag, and returns the last index that may be sent to witnesses.</summary>
    public long UpdateLimit()
    {
        long limit = state.Synced;
        // The highest index that is committed, or is stored on a responsive full voter that is not being removed.
        long onRemainingVoter = state.Committed;
        foreach (Peer peer in state.Leadership!.Peers)
        {
            if (!peer.IsVoter || peer.IsWitness || peer.IsWiped || peer.IsDisconnected)
                continue;

            bool isResponsive = peer.RespondedWithin(state.Now, state.Options.ElectionTimeout);
            if (isResponsive && peer.Vote != MemberVote.Outgoing)
                onRemainingVoter = Math.Max(onRemainingVoter, peer.Match);

            if (isResponsive && peer.Match >= peer.CatchUpTarget)
                peer.BeginCatchUpRound(target: state.Log.Last.Index, state.Now);

            if (!IsLagging(peer))
                limit = Math.Min(limit, peer.Match);
        }

        // A leader that is being removed cannot be re-elected, so a remaining voter must have the entry too.
        bool remainsVoter = state.Configuration.Find(state.NodeId) is { IsVoter: true, Vote: not MemberVote.Outgoing };
        return remainsVoter ? limit : Math.Min(limit, onRemainingVoter);
    }

    /// <summary>
    /// Returns the entries without payloads, except for configurations. The result is valid until the next call.
    /// </summary>
    public ReadOnlyMemory<LogEntry> WithoutPayloads(ReadOnlySpan<LogEntry> entries)
    {
        if (_stripped.Length < entries.Length)
            _stripped = new LogEntry[Math.Max(entries.Length, 64)];

        for (int i = 0; i < entries.Length; i++)
        {
            _stripped[i] = entries[i].Type == EntryType.Configuration
                ? entries[i] : entries[i] with { Payload = default };
        }

        return _stripped.AsMemory(0, entries.Length);
    }

    /// <summary>Returns the snapshot as it is sent to a witness: metadata only, with a size of 0.</summary>
    public static RaftSnapshot WithoutData(RaftSnapshot snapshot) =>
        snapshot with { Id = new SnapshotId(snapshot.Id.Last, 0, 0) };

    /// <summary>Whether a voter has spent an election timeout without reaching the target of its catch-up.</summary>
    private bool IsLagging(Peer peer) => state.Now - peer.CatchUpBegan >= state.Options.ElectionTimeout;
}
