using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// The reads that wait for a read index (Raft thesis, 6.4), on a leader or a follower. If the leader is lost, the index
/// is requested again from the next one. Used under the consensus lock.
/// </summary>
internal sealed class PendingReads<TWaiter>(IReplicaHost<TWaiter> host, TimeProvider time, OutageTimer outage)
{
    private readonly Queue<(long ReadId, TWaiter Reader)> _waiting = new();
    private readonly StallTimer _stall = new(time);
    private long _readId;

    // Set while no current leader has been asked for the read index. The request is repeated once a leader is known.
    private bool _needsRetry;

    public bool IsEmpty => _waiting.Count == 0;

    public long Newest => _readId;

    /// <summary>The id up to which all reads were confirmed or have failed.</summary>
    public long Completed => IsEmpty ? _readId : _waiting.Peek().ReadId - 1;

    public void Request(RaftServer server, in TWaiter reader)
    {
        Affinity.Require(ThreadRole.Consensus);
        _waiting.Enqueue((++_readId, reader)); // before RequestRead, which a sole voter confirms at once
        _needsRetry |= server.Leader == 0;
        server.RequestRead(_readId);
    }

    public void Confirm(long readId)
    {
        Invariant.Check(readId <= _readId, "only a requested read is confirmed");
        outage.OnReadConfirmed();
        while (_waiting.TryPeek(out (long ReadId, TWaiter Reader) read) && read.ReadId <= readId)
        {
            _waiting.Dequeue();
            host.OnReadConfirmed(read.Reader);
        }
    }

    /// <summary>
    /// Called when the leader is lost. Keeps the reads that the host wants to retry with the next leader, and fails the
    /// others.
    /// </summary>
    public void OnLeaderLost()
    {
        _needsRetry = false;
        for (int left = _waiting.Count; left > 0; left--)
        {
            (long ReadId, TWaiter Reader) read = _waiting.Dequeue();
            if (host.SurvivesLeaderChange(read.Reader))
            {
                _needsRetry = true;
                _waiting.Enqueue(read);
            }
            else
            {
                host.OnLost(read.Reader, ProposalFate.Unknown);
            }
        }
    }

    /// <summary>Called after each call into the Raft server: repeats the request once a new leader is known.</summary>
    public void RetryWithNewLeader(RaftServer server)
    {
        if (_needsRetry && server.Leader != 0)
        {
            _needsRetry = false;
            server.RequestRead(++_readId); // confirms all earlier ids too
            server.Replicate();
        }
    }

    /// <summary>
    /// Fails the reads that are waiting for a leader if <paramref name="expectsLeader"/> is false, which means that
    /// this node has gone too long without a reachable leader.
    /// </summary>
    public void OnTick(bool expectsLeader)
    {
        if (_needsRetry && !expectsLeader)
            FailAll();
    }

    /// <summary>
    /// Fails the reads whose deadline has passed; true if there were any. Time does not count towards the timeout while
    /// <paramref name="isPaused"/> is true.
    /// </summary>
    public bool Expire(TimeSpan timeout, bool isPaused)
    {
        long completed = Completed;
        long expired = _stall.Sample(completed, _readId, timeout, isPaused);
        while (!IsEmpty && _waiting.Peek().ReadId <= expired)
            host.OnLost(_waiting.Dequeue().Reader, ProposalFate.Unknown);

        return expired > completed;
    }

    public void FailAll()
    {
        Affinity.Require(ThreadRole.Consensus);
        _needsRetry = false;
        while (_waiting.TryDequeue(out (long ReadId, TWaiter Reader) read))
            host.OnLost(read.Reader, ProposalFate.Unknown);
    }
}
