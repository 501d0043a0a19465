using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Lets members take their snapshots one after the other, because a member answers slowly or not at all while it
/// saves its state machine.
/// </summary>
/// <remarks>
/// A follower requests permission with a flag in its replies, and the leader names the permitted member in its
/// messages. The leader takes its own snapshot only when no follower is waiting. <see cref="TryAcquire"/> and
/// <see cref="Release"/> may be called by any thread; the other methods need the consensus lock.
/// </remarks>
internal sealed class SnapshotRotation(Func<int> self, TimeSpan heartbeat, TimeProvider time)
{
    // Special values of PermittedNode. A leader of an earlier release has no rotation, and so permits everybody.
    private const long Everybody = 0;
    private const long Nobody = -1;

    // On the leader: the followers that request permission, in order of arrival. The first is served first.
    private readonly List<(int Node, long RepliedAt)> _requests = [];
    private volatile bool _isRequesting;
    private long _permittedNode = Nobody;
    private long _lastSnapshotEndedAt = long.MinValue;

    /// <summary>Whether this member requests permission, or has it.</summary>
    public bool IsRequesting => _isRequesting;

    /// <summary>The member that has permission, as the leader's messages name it.</summary>
    public long PermittedNode
    {
        get => Volatile.Read(ref _permittedNode);
        set => Volatile.Write(ref _permittedNode, value);
    }

    // There is a pause of one heartbeat interval after each snapshot. The pause lets the leader see that a member has
    // given its permission back before that member asks again. The pause also lets that member catch up before the next
    // member starts its snapshot.
    private bool IsPausing => time.Milliseconds() < _lastSnapshotEndedAt + heartbeat.TotalMilliseconds;

    /// <summary>Requests permission; true once this member has it.</summary>
    public bool TryAcquire()
    {
        if (IsPausing)
            return false;

        _isRequesting = true;
        long permitted = PermittedNode;
        return permitted == Everybody || permitted == self();
    }

    public void Release()
    {
        Volatile.Write(ref _lastSnapshotEndedAt, time.Milliseconds());
        _isRequesting = false;
    }

    /// <summary>Ends a request that no snapshot will follow, so that it does not hold up the other members.</summary>
    public void Withdraw() => _isRequesting = false;

    public void Record(int node, bool isRequesting)
    {
        int place = PlaceOf(node);
        bool isQueued = place >= 0;
        if (isRequesting && isQueued)
            _requests[place] = (node, time.Milliseconds());
        else if (isRequesting)
            _requests.Add((node, time.Milliseconds()));
        else if (isQueued)
            EndRequest(place);
    }

    /// <summary>Called periodically on the leader: grants the permission to the next member.</summary>
    public void Decide(RaftServer server)
    {
        // A member that stops replying loses its place, so that it cannot block the others.
        long limit = time.Milliseconds() - (long)server.Options.ElectionTimeout.TotalMilliseconds;
        _requests.RemoveAll(one => one.RepliedAt < limit);
        PermittedNode = ChooseNext(server);
    }

    private int PlaceOf(int node)
    {
        for (int place = 0; place < _requests.Count; place++)
        {
            if (_requests[place].Node == node)
                return place;
        }

        return -1;
    }

    private void EndRequest(int place)
    {
        _requests.RemoveAt(place);

        // If the first follower in the queue stops requesting, its snapshot has ended, and the pause begins.
        if (place == 0)
            _lastSnapshotEndedAt = time.Milliseconds();
    }

    private long ChooseNext(RaftServer server)
    {
        // The leader keeps a permission that it is still using. Otherwise followers come first.
        if (PermittedNode == self() && _isRequesting)
            return self();

        if (IsPausing)
            return Nobody;

        if (_requests.Count > 0)
            return _requests[0].Node;

        // A new snapshot of the leader would make the follower that is receiving the present one start over.
        return _isRequesting && !server.IsSendingSnapshot ? self() : Nobody;
    }
}
