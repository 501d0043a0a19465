using Raft.Core;
using Raft.Storage;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Each term has one leader, whose votes were durable when it won. While nodes are only slow, there are no more
/// elections than the schedule allows.
/// </summary>
internal sealed class ElectionChecker(SimulatedCluster cluster, Faults faults, Procedures procedures)
{
    private readonly Dictionary<int, Metadata> _saved = [];
    private readonly Dictionary<long, int> _leaders = [];
    private int? _mostLeaders;
    private SimulatedNode? _latestLeader;

    private bool HasOtherCause => procedures.Current is not null || faults.IsStuck || faults.IsChangingMembers
        || faults.HasFatalEntry || cluster.Settings.Options.Contains("preferred-leader", StringComparison.Ordinal)
        || cluster.Members.Any(node => node.ClockSkew != TimeSpan.Zero || node.Damage.IsPresent);

    /// <summary>Allows so many more elections, until the next step that may cause one.</summary>
    public void Allow(int elections) => _mostLeaders =
        HasOtherCause || cluster.CurrentLeader is not { Voters: >= 3 } ? null : _leaders.Count + elections;

    public void EndLimit() => _mostLeaders = null;

    public void OnStep(ServerStep step)
    {
        if (step.Verb is not ("inspect" or "config-set"))
            EndLimit();
    }

    /// <summary>Call it after each event of a node.</summary>
    public void Observe(SimulatedNode node)
    {
        if (node.Server.Host.Replica.Files?.Identity is { NodeId: > 0 } saved
            && saved.Term >= (_saved.GetValueOrDefault(saved.NodeId)?.Term ?? 0))
        {
            _saved[saved.NodeId] = saved;
        }

        if (node == _latestLeader && !node.IsLeader)
            OnSteppedDown(node);

        if (!node.IsLeader)
            return;

        if (_leaders.TryAdd(node.Term, node.MemberId))
            CheckElection(node);
        else if (_leaders[node.Term] != node.MemberId)
            throw new SimulationException("two leaders", $"n{node.Id} also leads term {node.Term}");
    }

    private void OnSteppedDown(SimulatedNode leader)
    {
        _latestLeader = null;
        if (_mostLeaders is not null && Exemptions.StepDownForUnsyncedEntries(leader, cluster))
            _mostLeaders++;
    }

    private void CheckElection(SimulatedNode leader)
    {
        _latestLeader = leader;
        ClusterConfiguration? members = leader.Server.Host.Replica.Read<ClusterConfiguration?>(
            static server => server.Configuration, null);
        if (members is not null && !Majorities.Agree(members, HasSavedVote))
            throw new SimulationException("votes", $"n{leader.Id} leads term {leader.Term} by votes that no disk has");

        if (_leaders.Count > _mostLeaders && !HasOtherCause)
            throw new SimulationException("needless election", $"n{leader.Id} leads term {leader.Term}");

        bool HasSavedVote(Member voter) => _saved.TryGetValue(voter.Id, out Metadata? saved)
            && (saved.Term > leader.Term || (saved.Term == leader.Term && saved.VotedFor == leader.MemberId));
    }
}
