using Raft.Core;

namespace Raft.Storage.Driver;

/// <summary>
/// Reduces the heartbeats that confirm reads (ReadIndex) under heavy load. While heartbeat rounds are less than a
/// millisecond apart, a round is sent only to the majority that answered the previous round fastest. The other voters
/// still get a round whenever their last one is 1 ms old (MinSpacing). If no further round comes, as when a voter of
/// the fast majority stalls, a timer sends them the latest one after 4 ms (<see cref="ReleaseDelay"/>). A stall
/// therefore delays reads by at most that long, and the next round uses a different majority.
/// </summary>
/// <remarks>
/// Used under the consensus lock. Delaying heartbeats cannot affect safety. To Raft it looks like a slow
/// network, or like a lost message if a newer heartbeat replaces the delayed one.
/// </remarks>
/// <param name="time">Monotonic clock.</param>
/// <param name="onDue">Called outside the lock when the delayed heartbeats are due (<see cref="TryRelease"/>).</param>
internal sealed class ThriftyReadQuorum(TimeProvider time, Action onDue)
{
    /// <summary>
    /// The time after which delayed heartbeats are sent if no further round comes. The runtime's timers follow a clock
    /// that usually ticks this often, so a shorter delay would gain little, and wake the timer thread several times.
    /// </summary>
    public static readonly TimeSpan ReleaseDelay = TimeSpan.FromMilliseconds(4);

    private static readonly TimeSpan MinSpacing = TimeSpan.FromMilliseconds(1);

    private readonly List<Voter> _voters = [];
    private readonly OneShotTimer _timer = new(time, onDue);

    // The round number in the most recent reply from any voter.
    private long _lastAnsweredRound;

    /// <summary>
    /// Returns true if the message is a heartbeat that is not needed now, and keeps it for later. Returns false if the
    /// caller must send the message. On a pipelined link it always must, because with several rounds in flight, the
    /// last confirmation does not show which voters the next one needs.
    /// </summary>
    public bool TryDelay(int to, in AppendRequest message, bool isPipelined = false)
    {
        Voter voter = GetOrAdd(to);
        voter.Delayed = null; // this message replaces it
        if (!message.Entries.IsEmpty || isPipelined)
        {
            voter.Sent = default;
            return false;
        }

        long now = time.GetTimestamp();

        // If the clock has not advanced, a test may have frozen it, and the timer would never release the heartbeat.
        bool followsClosely = now > voter.SentAt && time.GetElapsedTime(voter.SentAt, now) < MinSpacing;

        // Only a heartbeat that repeats the previous one, apart from its round, may wait.
        if (voter.IsSpare && followsClosely && message == voter.Sent with { Round = message.Round })
        {
            voter.Delayed = message;
            _timer.Set(ReleaseDelay);
            return true;
        }

        voter.Sent = message;
        voter.SentAt = now;
        return false;
    }

    public void OnReply(int from, long round)
    {
        GetOrAdd(from).Answered = round;
        _lastAnsweredRound = round;
    }

    /// <summary>Called when a round is confirmed. Voters that have not replied by then were not needed.</summary>
    public void OnRoundConfirmed(ClusterConfiguration members, int leader)
    {
        // Check that a majority has answered _lastAnsweredRound. That is not certain, because a commit also releases
        // reads, and because the last reply may belong to a later round than the confirmed one.
        bool isAnswered = members.HasMajority(
            (Quorum: this, Leader: leader),
            static (voter, state) => voter.Id == state.Leader || state.Quorum.HasAnswered(voter.Id));
        foreach (Voter voter in _voters)
            voter.IsSpare = isAnswered && voter.Answered < _lastAnsweredRound;
    }

    public bool TryRelease(out int to, out AppendRequest message)
    {
        _timer.OnFired();
        Voter? voter = _voters.Find(static one => one.Delayed is not null);
        to = voter?.Id ?? 0;
        message = voter?.Delayed ?? default;
        voter?.Delayed = null;
        return voter is not null;
    }

    /// <summary>
    /// Lets the next round go to all voters, because those that confirmed the last one may no longer be a majority.
    /// </summary>
    public void OnMembersChanged(ClusterConfiguration members)
    {
        _voters.RemoveAll(voter => members.HasRemoved(voter.Id));
        foreach (Voter voter in _voters)
            voter.IsSpare = false;
    }

    public void Reset()
    {
        _voters.Clear();
        _timer.Cancel();
    }

    private bool HasAnswered(int id)
    {
        foreach (Voter voter in _voters)
        {
            if (voter.Id == id)
                return voter.Answered >= _lastAnsweredRound;
        }

        return false;
    }

    private Voter GetOrAdd(int id)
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

        /// <summary>The last message sent to the voter, if it was a heartbeat.</summary>
        public AppendRequest Sent { get; set; }

        public long SentAt { get; set; }

        public AppendRequest? Delayed { get; set; }

        public long Answered { get; set; }

        /// <summary>Whether the last round was confirmed without this voter's reply.</summary>
        public bool IsSpare { get; set; }
    }
}
