using Raft.Core;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Finds the nodes that have to serve: a majority of the voters without faults, and with sound links to one of them.
/// It goes by the injected faults and not by what nodes report, so the loss of a leader excuses nothing.
/// </summary>
internal sealed class HealthyMajority(SimulatedCluster cluster, RunHistory history, Faults faults)
{
    private static readonly TimeSpan Election = 2 * GeneratedRun.ElectionTimeout;

    // A link between two nodes, or a node itself if both are the same.
    private readonly Dictionary<(int, int), TimeSpan> _faultyUntil = [];
    private long _committed;
    private bool _hasNoMemory;
    private SimulatedNode? _leader;
    private (int Crashes, int Running, int Stopping, bool HasFatalEntry) _sampled;

    /// <summary>Between the steps of a schedule, nodes can end, and a node with a fault can be elected.</summary>
    public void SampleIfNodesChanged()
    {
        (int, int, int, bool) state = (history.Crashes.Count, cluster.Nodes.Count(static node => node.IsUp),
            cluster.Nodes.Count(static node => node.IsStopping), faults.HasFatalEntry);
        if (state != _sampled && history.Clients.Count > 0)
            Sample();
        else if (cluster.CurrentLeader is { } leader && leader != _leader && history.Clients.Count > 0)
            NoteConditions();

        _sampled = state;
    }

    /// <summary>Call it after each fault, and several times in an election timeout.</summary>
    public void Sample()
    {
        // An attempt to connect may first have to time out.
        TimeSpan recovered = cluster.Now + (3 * GeneratedRun.ElectionTimeout) + cluster.NameServers.Latency;
        foreach ((int from, int to) in cluster.Network.FaultyLinks.Where(link => link.From != link.To))
            _faultyUntil[(from, to)] = _faultyUntil[(to, from)] = recovered;

        ClusterConfiguration members = history.Configuration;
        foreach (SimulatedNode node in cluster.Nodes)
        {
            if (!node.IsLoaded || faults.Affects(node) || members.Find(node.MemberId)?.Address != node.Address
                || (!IsSound(node, node) && node.AppliedIndex < _committed))
            {
                _faultyUntil[(node.Id, node.Id)] = recovered;
            }

            node.Past.Note(Condition.SilentGroup, faults.IsOtherGroupFaulty, recovered + Election - cluster.Now);
        }

        _committed = history.Log.Count;
        NoteConditions();
    }

    private void NoteConditions()
    {
        ClusterConfiguration members = history.Configuration;
        SimulatedNode? leader = _leader = cluster.CurrentLeader;
        SimulatedNode? center = cluster.Nodes.OrderBy(node => node != leader)
            .FirstOrDefault(node => IsMajority(other => Reaches(node, other)));
        bool isLeaderSlow = leader is { IsPaused: false } && leader != center && IsMajority(node => node == leader
            || !(cluster.Network.IsCut(leader.Id, node.Id) || cluster.Network.IsCut(node.Id, leader.Id)));
        _hasNoMemory = cluster.Nodes.Any(node => node.HasNoMemory)
            || (_hasNoMemory && (leader is null || leader != center));
        foreach (SimulatedNode node in cluster.Nodes)
        {
            node.Past.Note(Condition.NoMemory, _hasNoMemory, Election);
            node.Past.Note(Condition.Unhealthy, center is null || !Reaches(center, node), Election);
            node.Past.Note(Condition.SlowLeader, isLeaderSlow, Election);
            bool hasSilentPeer = members.Members.Any(member => NodeOf(member) is not { } peer || !Reaches(node, peer));
            node.Past.Note(Condition.SilentPeer, hasSilentPeer, Election);
            node.Past.Note(Condition.Fault, hasSilentPeer || faults.IsAnyActive, Election);
        }

        bool IsMajority(Predicate<SimulatedNode> counts) =>
            Majorities.Agree(members, voter => NodeOf(voter) is { } node && counts(node));
    }

    private SimulatedNode? NodeOf(Member member) =>
        cluster.Nodes.FirstOrDefault(node => node.IsUp && node.MemberId == member.Id);

    private bool Reaches(SimulatedNode one, SimulatedNode other) =>
        IsSound(one, one) && IsSound(other, other) && IsSound(one, other);

    private bool IsSound(SimulatedNode one, SimulatedNode other) =>
        _faultyUntil.GetValueOrDefault((one.Id, other.Id)) <= cluster.Now;
}
