namespace Raft.Core;

/// <summary>
/// Notices a peer that answers the leader but never catches up. Like <see cref="HostMonitor"/>, it only warns, and
/// nothing here influences the algorithm.
/// </summary>
internal sealed class PeerMonitor(TimeSpan now)
{
    private const int StalledTimeouts = 5;

    // A second snapshot is normal, because the first may have been old when its transfer began.
    private const int SuspiciousSnapshots = 3;

    private (long Match, long Received) _position;
    private TimeSpan _advancedAt = now;
    private SnapshotId _snapshot;
    private int _snapshots;

    public void OnTick(RaftState state, Peer peer)
    {
        (long Match, long Received) position = (peer.Match, peer.Snapshot?.Received ?? 0);
        bool hasAll = peer.Match == state.Log.Last.Index || position.Received == peer.Snapshot?.Id.Size;
        bool isSilent = peer.IsWiped || !peer.RespondedWithin(state.Now, state.Options.ElectionTimeout);
        if (hasAll || isSilent || position != _position)
            _advancedAt = state.Now;

        _position = position;
        if (!peer.IsCatchingUp)
        {
            _snapshots = 0;
        }
        else if (peer.Snapshot is { IsForced: false, Id: var id } && id != _snapshot)
        {
            _snapshot = id;
            _snapshots++;
        }
    }

    public string? FindWarning(RaftState state, Peer peer)
    {
        bool isStalled = state.Now - _advancedAt >= StalledTimeouts * state.Options.ElectionTimeout;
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
}
