using Raft.Core.Voters;

namespace Raft.Core;

/// <summary>
/// Notices that this server finds no leader, or keeps losing it. Like <see cref="HostMonitor"/>, it only warns, and
/// nothing here influences the algorithm.
/// </summary>
internal sealed class ElectionMonitor(RaftState state)
{
    private const int LeaderlessTimeouts = 5;

    // So many leaders are suspicious if each is found within StableTimeouts of the one before.
    private const int SuspiciousLeaders = 5;
    private const int StableTimeouts = 10;

    // When each voter last answered a campaign, since this server last knew a leader.
    private readonly Dictionary<int, TimeSpan> _answeredAt = [];
    private TimeSpan _leaderlessFor;
    private TimeSpan _foundLeaderAt;
    private int _leaders;
    private bool _isTransfer;

    private TimeSpan Timeout => state.Options.ElectionTimeout;

    private bool IsStable => state.Now - _foundLeaderAt >= StableTimeouts * Timeout;

    public void OnTick(TimeSpan elapsed)
    {
        // The server cannot campaign during a pause, as while the host loads a large state.
        if (state.Leader == 0)
            _leaderlessFor += elapsed < Timeout ? elapsed : Timeout;
    }

    public void OnAnswer(int voter) => _answeredAt[voter] = state.Now;

    /// <summary>The next leader was asked to take over, which is no sign of trouble.</summary>
    public void OnTransfer() => _isTransfer = true;

    public void OnLeaderFound()
    {
        if (!_isTransfer)
        {
            _leaders = IsStable ? 1 : _leaders + 1;
            _foundLeaderAt = state.Now;
        }

        _isTransfer = false;
        _leaderlessFor = TimeSpan.Zero;
        _answeredAt.Clear();
    }

    public string? FindWarning()
    {
        // HostMonitor warns of an empty log.
        if (_leaderlessFor >= LeaderlessTimeouts * Timeout && state.Log.Last != EntryId.None)
            return ExplainMissingLeader();

        return _leaders < SuspiciousLeaders || IsStable ? null
            : "This node keeps losing its leader. ElectionTimeout must be well above the leader's HeartbeatInterval, "
            + "the delay of a message, and the longest pause of a host or its disk.";
    }

    private string ExplainMissingLeader()
    {
        if (!state.MayCampaign)
        {
            return "No leader is known, and this node cannot be elected. It has been removed or is cut off, or the "
                + "voters have no majority.";
        }

        if (state.Configuration.HasMajority(Answers))
        {
            return "No leader is known, although a majority answers. This node has been removed or cannot reach the "
                + "leader, or ElectionTimeout is too short for the hosts and their disks.";
        }

        IEnumerable<Member> silent = state.Configuration.Members.Where(member => member.IsVoter && !Answers(member));
        return "No leader is known, because no majority answers. Start or reconnect node "
            + $"{string.Join(", ", silent.Select(voter => voter.Id))}. If they are lost for good, see RecoverAlone.";
    }

    private bool Answers(Member voter) => voter.Id == state.NodeId
        || (_answeredAt.TryGetValue(voter.Id, out TimeSpan time) && state.Now - time < StableTimeouts * Timeout);
}
