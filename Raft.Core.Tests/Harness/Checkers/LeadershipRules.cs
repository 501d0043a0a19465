namespace Raft.Core.Tests.Harness;

/// <summary>
/// Checks who may gain and keep leadership. Voters in contact with a leader reject other candidates, a campaign follows
/// a pre-vote, and a leader is a member, hears from a majority and has a disk that is not stalled (thesis, sections
/// 4.2.2, 4.2.3, 6.2 and 9.6).
/// </summary>
internal sealed class LeadershipRules(SimulatedCluster cluster)
{
    private readonly Dictionary<(long Term, int Candidate), HashSet<long>> _preVotes = [];

    /// <summary>In microseconds, the unit of the simulated clocks.</summary>
    private long ElectionTimeout => cluster.Settings.ElectionTimeout * 1000L;

    /// <summary>
    /// An idle leader sends heartbeats rarely, and detects a missing reply one election timeout later.
    /// </summary>
    private long QuorumTimeout => cluster.Settings.IdleHeartbeat == 0
        ? ElectionTimeout : ElectionTimeout + ((cluster.Settings.IdleHeartbeat + cluster.Settings.Tick) * 1000L);

    private bool HasLeases => cluster.Settings.LeaseReads != 0;

    /// <summary>Checks a granted vote or pre-vote.</summary>
    public void Granting(SimulatedNode node, int candidate, in VoteReply reply)
    {
        if (node.Delivering is not VoteRequestEnvelope { Message: VoteRequest request })
            throw new SafetyViolationException($"n{node.Id} gives n{candidate} a vote that was not asked for");

        if (reply.IsPreVote)
        {
            if (!_preVotes.TryGetValue((reply.Term, candidate), out HashSet<long>? grants))
                _preVotes.Add((reply.Term, candidate), grants = []);

            grants.Add(reply.StoreId);
        }

        NodeHistory history = node.History;
        EntryId own = node.Log.Last;
        EntryId asked = request.LastEntry;
        Rule.Holds(
            asked.Term > own.Term || (asked.Term == own.Term && asked.Index >= own.Index),
            $"n{node.Id} supports n{candidate} with last entry {asked}, its own is {own}");
        Rule.Holds(
            !reply.IsPreVote || request.Term > history.Term,
            $"n{node.Id} of term {history.Term} gives a pre-vote for term {request.Term}");
        bool isHandedOver = request.IsTransfer && history.Configuration.Find(candidate) is { IsVoter: true };
        bool isLeaderItself = candidate == history.Contacts.Leader;
        Rule.Holds(
            isHandedOver || isLeaderItself
                || !(history.Role == RaftRole.Leader
                    || IsLoyal(node)), $"n{node.Id} supports n{candidate} for term {request.Term} although its leader may be well");
    }

    /// <summary>Checks a request for votes or pre-votes.</summary>
    public void Campaigning(SimulatedNode node, in VoteRequest request)
    {
        NodeHistory history = node.History;
        long store = node.Disk.StoreId;
        bool isNeeded = history.ConfigurationIndex > node.Server!.Cursors.Committed
            && IsVoter(history.PreviousConfiguration, node.Id, store);
        Rule.Holds(IsVoter(history.Configuration, node.Id, store)
            || isNeeded, $"n{node.Id} campaigns and is not a voter");
        Rule.Holds(history.Contacts.Now >=
            history.Contacts.StalledUntil, $"n{node.Id} campaigns although its disk does not keep up");
        Rule.Holds(!node.Machine.IsInstalling, $"n{node.Id} campaigns while it installs a snapshot");
        Rule.Holds(!HasLeases || request.IsTransfer
            || !IsLoyal(node), $"n{node.Id} campaigns although it promised its leader not to");
        if (!request.IsPreVote && !request.IsTransfer)
        {
            HashSet<long> grants = _preVotes.GetValueOrDefault((request.Term, node.Id)) ?? [];
            Rule.Holds(
                Majorities.Agree(history.Configuration, m => m.Id == node.Id || grants.Contains(m.StoreId)),
                $"n{node.Id} campaigns in term {request.Term} without the pre-votes of a majority");
        }
    }

    /// <summary>Checks a leader after each of its steps.</summary>
    public void Leading(SimulatedNode node)
    {
        ClusterConfiguration members = node.History.Configuration;
        Rule.Holds(
            IsVoter(members, node.Id, node.Disk.StoreId)
                || node.History.ConfigurationIndex > node.Server!.Cursors.Committed,
            $"n{node.Id} leads on although its removal is committed");
        Rule.Holds(
            Majorities.Agree(members, member =>
                member.Id == node.Id || node.History.Contacts.Hears(member.Id, member.StoreId, QuorumTimeout)),
            $"n{node.Id} leads on although it hears no majority of the voters");
    }

    /// <summary>
    /// Runs after each step of a leader. A leader that stays until its successor is elected may send TimeoutNow only to
    /// a voter that can win, because it has the whole log on disk (thesis, section 3.10).
    /// </summary>
    public void HandingOver(SimulatedNode node)
    {
        if (node.History.Asked is not (int target, EntryId last))
            return;

        SimulatedDisk successor = cluster.Find(target)!.Disk;
        bool isToldTooLate = successor.Term > node.Server!.Term
            || node.History.Configuration.Find(target)?.StoreId != successor.StoreId;
        Rule.Holds(isToldTooLate
            || successor.Keeps(last), $"n{node.Id} asks n{target} to campaign, which does not have {last} on disk");
        Rule.Holds(node.Server.Status(
            ).IsTransferring, $"n{node.Id} asks n{target} to campaign and does not wait for it");
    }

    /// <summary>
    /// A leader with a stalled disk must step down if another voter with its registered disk could lead.
    /// </summary>
    /// <param name="node">The node to which the stall was reported.</param>
    /// <param name="told">The configuration at that time. A member promoted in the same step counts next time.</param>
    public void Stalled(SimulatedNode node, ClusterConfiguration told)
    {
        bool hasSuccessor = told.Members.Any(m => m.IsVoter && m.Role != MemberRole.Witness && m.Id != node.Id
            && cluster.Find(m.Id)!.Disk.StoreId == m.StoreId
            && node.History.Contacts.HasHeard(m.Id, m.StoreId, ElectionTimeout));
        Rule.Holds(node.Server is not { Role: RaftRole.Leader }
            || !hasSuccessor, $"n{node.Id} leads on with a disk that does not keep up");
    }

    /// <summary>
    /// Checks a lease read: by their own clocks, no majority may be free to elect another leader (thesis, section
    /// 6.4.1).
    /// </summary>
    public void AnsweredByLease(SimulatedNode node)
    {
        ClusterConfiguration members = node.History.Configuration;
        Rule.Holds(
            members.Members.Count(m => m.IsVoter) == 1
                || !Majorities.Agree(members, m =>
                    m.Id != node.Id && IsFree(cluster.Find(m.Id)!, m, node.Server!.Term)),
            $"n{node.Id} answers by a lease although a majority is free to elect another leader");
    }

    private bool IsFree(SimulatedNode voter, Member member, long term) => voter.IsUp
        && voter.Disk.StoreId == member.StoreId
        && (voter.History.Term > term
            || (voter.History.Contacts.Now >= ElectionTimeout
                && !voter.History.Contacts.HasRecentLeaderContact(term, ElectionTimeout)));

    /// <summary>With leases, the promise to a leader survives a role change and a restart.</summary>
    private bool IsLoyal(SimulatedNode node)
    {
        NodeHistory history = node.History;
        bool hears = history.Contacts.HasRecentLeaderContact(history.Term, ElectionTimeout);
        return HasLeases
            ? hears || (!node.StartedAlone && history.Contacts.Now < ElectionTimeout)
            : hears && history.Role == RaftRole.Follower;
    }

    private static bool IsVoter(ClusterConfiguration configuration, int id, long store) =>
        configuration.Find(id) is { IsVoter: true } member && member.StoreId == store;
}
