namespace Raft.Core;

/// <summary>
/// Notices a peer that does not answer the leader, or never catches up. Like <see cref="HostMonitor"/>, it only warns,
/// and nothing here influences the algorithm.
/// </summary>
internal sealed class PeerMonitor
{
    private const int StalledTimeouts = 5;

    // A second snapshot is normal, because the first may have been old when its transfer began.
    private const int SuspiciousSnapshots = 3;

    // A small snapshot brings even a slow peer up to date for a moment, so it must keep up for this long.
    private const int KeepingUpTimeouts = 10;

    private (long Match, long Received) _position;
    private TimeSpan _stalledFor;
    private (SnapshotId Id, long Received) _snapshot;
    private int _snapshots;
    private (long Index, TimeSpan Due) _target;
    private TimeSpan _laggedAt;

    public void OnTick(RaftState state, Peer peer, TimeSpan elapsed)
    {
        (long Match, long Received) position = (peer.Match, peer.Snapshot?.Received ?? 0);
        bool hasAll = peer.Match == state.Log.Last.Index || position.Received == peer.Snapshot?.Id.Size;
        if (hasAll || peer.IsWiped || IsSilent(state, peer) || position != _position)
            _stalledFor = TimeSpan.Zero;
        else if (peer.RespondedWithin(state.Now, state.Options.ElectionTimeout))
            _stalledFor += elapsed;

        _position = position;
        if (_snapshots > 0 && HasKeptUp(state, peer))
            _snapshots = 0;
    }

    /// <summary>Counts each transfer that the peer answers. One that starts again counts again.</summary>
    public void OnSnapshotReply(SnapshotProgress transfer, TimeSpan now)
    {
        if (!transfer.IsForced && (transfer.Id != _snapshot.Id || transfer.Received < _snapshot.Received))
            _snapshots++;

        _snapshot = (transfer.Id, transfer.Received);
        _laggedAt = now;
    }

    public string? FindWarning(RaftState state, Peer peer)
    {
        if (!peer.IsWiped && IsSilent(state, peer))
        {
            return $"Node {peer.Id} does not answer. Check that it runs, that its address is right, and that messages "
                + "pass in both directions. If it is lost for good, remove it.";
        }

        bool isStalled = _stalledFor >= StalledTimeouts * state.Options.ElectionTimeout;
        if (isStalled && peer.State == PeerState.Snapshot)
        {
            return $"Node {peer.Id} answers, but its snapshot does not advance. The transport probably drops large "
                + "messages. Raise its limit, or lower MaxSnapshotChunkBytes in RaftOptions.";
        }

        if (isStalled)
        {
            return $"Node {peer.Id} answers, but its log does not advance. Unless its disk has stalled, the transport "
                + "probably drops large messages. Raise its limit, or lower MaxAppendBytes and MaxAppendEntries in "
                + "RaftOptions. A larger command is sent whole, so MaxEntryBytes must fit the limit too.";
        }

        return _snapshots < SuspiciousSnapshots ? null
            : $"Node {peer.Id} needs one snapshot after another. Its link or its disk is probably slower than the "
            + "writes. If the link has a long delay, raise MaxSnapshotChunksInFlight and MaxAppendsInFlight.";
    }

    // A host is silent while it loads a snapshot, so a peer that is catching up gets more time.
    private static bool IsSilent(RaftState state, Peer peer) => !peer.RespondedWithin(
        state.Now, (peer.IsCatchingUp ? 2 : 1) * StalledTimeouts * state.Options.ElectionTimeout);

    /// <summary>A peer keeps up while it reaches each commit index within half an election timeout.</summary>
    private bool HasKeptUp(RaftState state, Peer peer)
    {
        if (peer.Match >= _target.Index)
            _target = (state.Committed, state.Now + (state.Options.ElectionTimeout / 2));
        else if (state.Now >= _target.Due)
            _laggedAt = state.Now;

        return state.Now - _laggedAt >= KeepingUpTimeouts * state.Options.ElectionTimeout;
    }
}
