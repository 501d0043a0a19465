namespace Raft.Core;

internal sealed class VoteTally
{
    private readonly Dictionary<int, bool> _isGranted = []; // by voter

    public bool HasAnyRefusal => _isGranted.ContainsValue(false);

    /// <summary>Forgets all replies, and counts the candidate's vote for itself.</summary>
    public void Restart(int candidate)
    {
        _isGranted.Clear();
        _isGranted[candidate] = true;
    }

    public void Record(int voter, bool isGranted) => _isGranted[voter] = isGranted;

    /// <summary>Records a refusal, unless the voter has replied already.</summary>
    public bool TryAddRefusal(int voter) => _isGranted.TryAdd(voter, false);

    public bool HasRefused(int voter) => _isGranted.TryGetValue(voter, out bool isGranted) && !isGranted;

    /// <summary>Tallies the votes. A joint configuration needs both majorities (thesis, section 4.3).</summary>
    public VoteOutcome OutcomeIn(ClusterConfiguration configuration)
    {
        VoteOutcome amongNewVoters = TallyWithout(MemberVote.Outgoing, configuration);
        if (!configuration.IsJoint)
            return amongNewVoters;

        VoteOutcome amongOldVoters = TallyWithout(MemberVote.Incoming, configuration);
        if (amongNewVoters == amongOldVoters)
            return amongNewVoters;
        if (amongNewVoters == VoteOutcome.Lost || amongOldVoters == VoteOutcome.Lost)
            return VoteOutcome.Lost;
        return VoteOutcome.Open;
    }

    /// <summary>
    /// Tallies one half of a joint configuration. Excluding the outgoing voters gives the new configuration, and
    /// excluding the incoming voters gives the old one.
    /// </summary>
    private VoteOutcome TallyWithout(MemberVote excluded, ClusterConfiguration configuration)
    {
        int voters = 0;
        int granted = 0;
        int refused = 0;
        foreach (Member member in configuration.Members)
        {
            if (!member.IsVoter || member.Vote == excluded)
                continue;

            voters++;
            if (_isGranted.TryGetValue(member.Id, out bool isGranted))
            {
                if (isGranted)
                    granted++;
                else
                    refused++;
            }
        }

        return Quorum.Outcome(voters, granted, refused);
    }
}
