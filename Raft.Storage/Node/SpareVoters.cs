using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// While reads are confirmed several times a millisecond, asks only the majority that answered first the last time. The
/// other voters get the latest round a moment later, so one that stands still holds reads up for that long, once.
/// </summary>
/// <remarks>
/// Under the lock of consensus. To Raft a heartbeat that waits here is late, and one that another replaces is lost:
/// what confirms a read is decided there alone.
/// </remarks>
/// <param name="time">Passes.</param>
/// <param name="due">Is to take what waits (<see cref="TryRelease"/>). Called without the lock.</param>
internal sealed class SpareVoters(TimeProvider time, Action due)
{
    private static readonly TimeSpan Moment = TimeSpan.FromMilliseconds(1);

    private readonly List<Voter> _voters = [];
    private readonly Alarm _alarm = new(time, due);
    private long _answered;

    /// <summary>Whether a message waits here, instead of being sent now.</summary>
    public bool Holds(int to, in AppendRequest message)
    {
        Voter voter = Find(to);
        voter.Held = null;
        if (!message.Entries.IsEmpty)
        {
            voter.Sent = default;
            return false;
        }

        // Where a test drives the time it may stand still, and the moment would never be over.
        long now = time.GetTimestamp();
        if (voter.IsSpare && now > voter.SentAt && time.GetElapsedTime(voter.SentAt, now) < Moment
            && message == voter.Sent with { Round = message.Round })
        {
            voter.Held = message;
            _alarm.Set(Moment);
            return true;
        }

        (voter.Sent, voter.SentAt) = (message, now);
        return false;
    }

    /// <summary>A member has answered a round.</summary>
    public void Answered(int from, long round) => Find(from).Answered = _answered = round;

    /// <summary>Reads are confirmed: who has not answered by now was not needed.</summary>
    public void Confirmed()
    {
        foreach (Voter voter in _voters)
            voter.IsSpare = voter.Answered < _answered;
    }

    /// <summary>Takes the next heartbeat that has waited.</summary>
    public bool TryRelease(out int to, out AppendRequest message)
    {
        _alarm.HasRung();
        Voter? voter = _voters.Find(static one => one.Held is not null);
        (to, message) = (voter?.Id ?? 0, voter?.Held ?? default);
        voter?.Held = null;
        return voter is not null;
    }

    /// <summary>This member does not lead any more.</summary>
    public void Forget()
    {
        _voters.Clear();
        _alarm.Cancel();
    }

    private Voter Find(int id)
    {
        foreach (Voter voter in _voters)
        {
            if (voter.Id == id)
                return voter;
        }

        _voters.Add(new Voter(id));
        return _voters[^1];
    }

    private sealed class Voter(int id)
    {
        public int Id => id;

        /// <summary>Its last message, if that was a heartbeat.</summary>
        public AppendRequest Sent { get; set; }

        public long SentAt { get; set; }

        public AppendRequest? Held { get; set; }

        public long Answered { get; set; }

        public bool IsSpare { get; set; }
    }
}
