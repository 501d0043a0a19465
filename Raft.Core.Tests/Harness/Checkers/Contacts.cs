namespace Raft.Core.Tests.Harness;

/// <summary>
/// When one incarnation of a node last heard from each peer, by its own clock. This decides its promise to a leader and
/// whether it may still lead. A contact counts from the end of the tick in which it was made.
/// </summary>
internal sealed class Contacts
{
    private readonly Dictionary<(int Node, long Store), long> _heardAt = [];
    private readonly HashSet<(int Node, long Store)> _heardNow = [];
    private bool _ledNow;
    private bool _heardLeaderNow;
    private long _leaderHeardAt;
    private long _leaderTerm = -1;
    private bool _leaderSuspected;
    private (long Term, long Round) _answered;

    /// <summary>The elapsed microseconds reported to this incarnation.</summary>
    public long Now { get; private set; }

    /// <summary>
    /// When the current leadership or configuration began; no contact can be expected earlier. Also counts from the end
    /// of the tick.
    /// </summary>
    public long LeaderSince { get; private set; }

    /// <summary>The time until which the disk was reported as stalled.</summary>
    public long StalledUntil { get; set; }

    public void Pass(long elapsed)
    {
        Now += elapsed;
        if (_ledNow)
            (_ledNow, LeaderSince) = (false, Now);

        if (_heardLeaderNow)
            (_heardLeaderNow, _leaderHeardAt) = (false, Now);

        foreach ((int, long) heard in _heardNow)
            _heardAt[heard] = Now;

        _heardNow.Clear();
    }

    public void Lead() => (_ledNow, LeaderSince) = (true, Now);

    /// <summary>The leader that was last heard, or 0.</summary>
    public int Leader { get; private set; }

    public void HearLeader(long term, int leader) =>
        (_leaderTerm, Leader, _heardLeaderNow, _leaderSuspected) = (term, leader, true, false);

    public void SuspectLeader() => _leaderSuspected = true;

    public void Hear(int node, long store) => _heardNow.Add((node, store));

    public void AnswerRound(long term, long round) =>
        _answered = (term, term == _answered.Term ? Math.Max(round, _answered.Round) : round);

    public bool HasAnswered(long term, long round) => _answered.Term == term && _answered.Round >= round;

    /// <summary>
    /// Whether this follower heard from its leader too recently to vote for another (thesis, section 4.2.3).
    /// </summary>
    public bool HasRecentLeaderContact(long term, long electionTimeout) =>
        term == _leaderTerm && !_leaderSuspected && (_heardLeaderNow || Now - _leaderHeardAt < electionTimeout);

    public bool Hears(int node, long store, long electionTimeout) => _heardNow.Contains((node, store))
        || Now - Math.Max(LeaderSince, _heardAt.GetValueOrDefault((node, store), LeaderSince)) < electionTimeout;

    /// <summary>
    /// Whether the node was really heard from recently, as opposed to being within its initial grace period.
    /// </summary>
    public bool HasHeard(int node, long store, long electionTimeout) =>
        _heardNow.Contains((node, store))
            || (_heardAt.TryGetValue((node, store), out long at) && Now - at < electionTimeout);
}
