using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// Those who wait for a leader to confirm how far the group is: any member asks, and asks the next leader when one is
/// lost. Under the lock of consensus.
/// </summary>
internal sealed class ConfirmedReads<TWaiter>(IDriverHost<TWaiter> host, TimeProvider time)
{
    private readonly Queue<(long ReadId, TWaiter Reader)> _waiting = new();
    private readonly StallTimer _stall = new(time);
    private long _readId;

    // The leader that was to confirm them is gone, and another one has to be asked.
    private bool _areLost;

    public bool IsEmpty => _waiting.Count == 0;

    /// <summary>Asks whoever leads, or will.</summary>
    /// <returns>The number under which it is confirmed.</returns>
    public long Request(RaftServer server, in TWaiter reader)
    {
        _waiting.Enqueue((++_readId, reader)); // first: it may be confirmed at once
        _areLost |= server.Leader == 0;
        server.RequestRead(_readId);
        return _readId;
    }

    /// <summary>All up to a number are confirmed.</summary>
    public void Confirm(long readId)
    {
        while (_waiting.TryPeek(out (long ReadId, TWaiter Reader) read) && read.ReadId <= readId)
        {
            _waiting.Dequeue();
            host.Confirm(read.Reader, read.ReadId);
        }
    }

    /// <summary>Nobody confirms what was asked so far.</summary>
    public void Fail()
    {
        _areLost = false;
        for (int left = _waiting.Count; left > 0; left--)
        {
            (long ReadId, TWaiter Reader) read = _waiting.Dequeue();
            if (host.OutlivesLeader(read.Reader))
            {
                _areLost = true;
                _waiting.Enqueue(read);
            }
            else
            {
                host.Lose(read.Reader, ProposalFate.Unknown);
            }
        }
    }

    /// <summary>After an input: asks the next leader for what the last one did not confirm.</summary>
    public void AskAgain(RaftServer server)
    {
        if (_areLost && server.Leader != 0)
        {
            _areLost = false;
            server.RequestRead(++_readId); // stands for all before it
            server.Replicate();
        }
    }

    /// <summary>Time passed.</summary>
    /// <param name="isPatient">Whether there is a leader, or was one not long ago.</param>
    public void Look(bool isPatient)
    {
        if (_areLost && !isPatient)
            GiveUp();
    }

    /// <summary>Gives up the reads whose deadline has passed; true if there were any.</summary>
    public bool Expire(TimeSpan timeout, bool isPaused)
    {
        long completed = IsEmpty ? _readId : _waiting.Peek().ReadId - 1;
        long expired = _stall.Sample(completed, _readId, timeout, isPaused);
        while (!IsEmpty && _waiting.Peek().ReadId <= expired)
            host.Lose(_waiting.Dequeue().Reader, ProposalFate.Unknown);

        return expired > completed;
    }

    public void GiveUp()
    {
        _areLost = false;
        while (_waiting.TryDequeue(out (long ReadId, TWaiter Reader) read))
            host.Lose(read.Reader, ProposalFate.Unknown);
    }
}
