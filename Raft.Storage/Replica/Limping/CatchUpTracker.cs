namespace Raft.Storage.Limping;

/// <summary>
/// Finds out whether a peer is catching up after it has joined, was down or got a snapshot. As for a new member
/// (thesis, section 4.2.1), catching up takes rounds. A round ends when the peer reaches the index that was committed
/// when the round began. The peer has caught up once a round was short.
/// </summary>
internal sealed class CatchUpTracker
{
    private static readonly TimeSpan ShortRound = TimeSpan.FromSeconds(1);

    private Round? _round;
    private bool _mayBeBehind = true;

    public void OnSnapshotReply() => _mayBeBehind = true;

    /// <summary>Advances with the two commit indexes, and returns whether the peer is catching up.</summary>
    public bool Update(long ownCommitted, long peerCommitted, bool isPeerUp, TimeSpan now)
    {
        if (_mayBeBehind || !isPeerUp)
        {
            _round = new Round(ownCommitted, now);
            _mayBeBehind = false;
        }
        else if (_round is { } round && peerCommitted >= round.TargetIndex)
        {
            bool wasLast = now - round.BeganAt <= ShortRound;
            _round = wasLast ? null : new Round(ownCommitted, now);
        }

        return isPeerUp && _round is not null;
    }

    private readonly record struct Round(long TargetIndex, TimeSpan BeganAt);
}
