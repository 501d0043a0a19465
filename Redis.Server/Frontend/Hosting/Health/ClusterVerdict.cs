using Raft.Storage;

namespace Redis.Server.Frontend.Hosting;

/// <summary>What the page or status has found out about a member.</summary>
/// <param name="Id">The node id.</param>
/// <param name="IsVoter">Whether it counts towards the majority.</param>
/// <param name="Health">Its own verdict.</param>
/// <param name="Trouble">Why it has sent no figures; empty if it has sent them.</param>
/// <param name="Lags">Whether the leader finds it behind, although it may call itself ready.</param>
internal sealed record MemberFacts(long Id, bool IsVoter, NodeVerdict Health, string Trouble = "", bool Lags = false)
{
    public bool Runs => Health.Answers || Trouble.Length == 0;

    public bool IsWell => Trouble.Length == 0 && !Lags && (Health.IsReady || !Health.Answers);

    /// <summary>The rest of a sentence that begins with the member.</summary>
    public string Words => this switch
    {
        { Trouble: not "", Health: { IsReady: true } or { Answers: false } } => Trouble,
        { Health.IsReady: true, Lags: true } => "is catching up",
        _ => Health.Words,
    };
}

/// <summary>What the page or status has found out about another shard group.</summary>
/// <param name="Id">The group's cluster id.</param>
/// <param name="HasSlots">Whether it serves any slot.</param>
/// <param name="Nodes">The verdicts of its nodes.</param>
internal sealed record GroupFacts(string Id, bool HasSlots, IReadOnlyList<NodeVerdict> Nodes)
{
    /// <summary>Why the group cannot be used from here; empty if it can.</summary>
    public string Trouble => Nodes.Count(node => node.Answers) switch
    {
        _ when Nodes.Any(node => node.KnowsLeader) => "",
        0 => "none of its nodes answers",
        int answering => $"{answering} of its {Nodes.Count} nodes can be reached, and none knows a leader",
    };
}

/// <summary>The first line of the cluster page.</summary>
/// <param name="Text">A sentence without a full stop.</param>
/// <param name="Tone">One of <see cref="Hosting.Tone"/>.</param>
internal sealed record Headline(string Text, string Tone);

/// <summary>
/// Judges a cluster for the page and for status. It claims only what the observer can know: a node that reaches no
/// majority may itself be cut off, and one that loads its data does not know its members yet.
/// </summary>
/// <param name="asked">The member whose view this is.</param>
/// <param name="members">All members; none if the asked node does not know them.</param>
/// <param name="hasLeader">Whether the observer has found a leader.</param>
/// <param name="otherGroups">The other shard groups.</param>
internal sealed class ClusterVerdict(
    MemberFacts asked, IReadOnlyList<MemberFacts> members, bool hasLeader, IReadOnlyList<GroupFacts> otherGroups)
{
    /// <summary>The name of the alert about another group. Prometheus reports that group's own NoLeader.</summary>
    public const string GroupDown = "RedisRaftGroupDown";

    private const string StartThem = "Start the nodes that do not answer. If they run, check the network to them.";

    /// <summary>Whether too few voters answer for an election.</summary>
    public bool IsMajorityLost => LacksLeader && RunningVoters < Majority.Of(Voters);

    /// <summary>The alerts that no single node can measure, each with its page of the manual.</summary>
    public IEnumerable<(PageWarning Warning, string Runbook)> Alerts
    {
        get
        {
            if (LacksLeader)
                yield return (NoLeaderAlert(), Conditions.NoLeader.Runbook);

            foreach (GroupFacts group in GroupsDown)
            {
                string summary = $"The slots of group {group.Id} cannot be reached: {group.Trouble}";
                yield return (new(GroupDown, Conditions.Critical, summary, StartThem), "sharding.md#when-a-group-fails");
            }
        }
    }

    /// <summary>What is wrong with the members, in a sentence; null if all are well.</summary>
    public Headline? OfMembers => OfOutage ?? OfUnwellMembers;

    private bool IsOnItsOwn => members.Count == 0 || asked.Health.IsOutsideCluster;

    // A node that loads a snapshot is in no position to find a leader.
    private bool LacksLeader => !hasLeader && !IsOnItsOwn && !asked.Health.IsLoading;

    private int Voters => members.Count(member => member.IsVoter);

    private int RunningVoters => members.Count(member => member is { IsVoter: true, Runs: true });

    private IEnumerable<GroupFacts> GroupsDown => otherGroups.Where(group => group.HasSlots && group.Trouble != "");

    private Headline? OfOutage => this switch
    {
        _ when IsOnItsOwn && !asked.Health.Answers => new("This node knows no members", Tone.Warn),
        _ when IsOnItsOwn || asked.Health.IsLoading => new($"This node {asked.Health.Words}", Tone.Warn),
        { IsMajorityLost: true } => new("The majority is lost, or this node is cut off from it", Tone.Bad),
        { LacksLeader: true } => new("The cluster has no leader", Tone.Bad),
        _ => null,
    };

    private Headline? OfUnwellMembers => members.Where(member => !member.IsWell).ToArray() switch
    {
        [] => null,
        [var only] => new($"Node {only.Id} {only.Words}", Tone.Warn),
        var all when all.Any(member => member.Runs) => new($"{all.Length} nodes are not ready", Tone.Warn),
        var all => new($"{all.Length} nodes do not answer", Tone.Warn),
    };

    /// <summary>The page's headline. An alert explains more than a member's state, so it comes first.</summary>
    /// <param name="alerts">All alerts: those of the members, and <see cref="Alerts"/>.</param>
    public Headline Sum(IReadOnlyList<PageWarning> alerts)
    {
        if (OfOutage is { } outage)
            return outage;

        if (GroupsDown.Count() is > 0 and int down)
            return new(down == 1 ? "Another group is down" : $"{down} other groups are down", Tone.Bad);

        string tone = alerts.Any(alert => alert.Severity == Conditions.Critical) ? Tone.Bad : Tone.Warn;
        return alerts.Count(alert => alert.Severity != Conditions.Notice) switch
        {
            0 => OfUnwellMembers ?? new("The cluster is healthy", Tone.Good),
            1 => new("One problem needs attention", tone),
            int problems => new($"{problems} problems need attention", tone),
        };
    }

    private PageWarning NoLeaderAlert()
    {
        PageWarning alert = Conditions.NoLeader.ToPageWarning(new Reading(1), node: "");
        if (IsMajorityLost)
        {
            return alert with
            {
                Summary = $"Node {asked.Id} has no leader, and refuses reads and writes: "
                    + $"only {RunningVoters} of {Voters} voters can be reached",
                Action = $"{StartThem} Only if they are gone for good, recover from the lost majority.",
            };
        }

        return alert with
        {
            Action = members switch
            {
                _ when members.Any(member => member.Health.IsLoading) => "Wait until the nodes have loaded their data.",
                _ when members.Any(member => !member.Runs) => StartThem,
                _ => "All nodes seem to run, so check the network between them, and read their logs.",
            },
        };
    }
}
