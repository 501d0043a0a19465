using System.Text.Json;
using System.Text.Json.Serialization;

namespace Redis.Server.Modules.Monitoring;

/// <summary>A member as its group names it, and what it says of itself.</summary>
/// <param name="Id">Node id.</param>
/// <param name="Address">host:port.</param>
/// <param name="Role">voter, joining (it gets a vote when it has caught up) or learner.</param>
/// <param name="Trouble">Why there is no news of it; empty: there is.</param>
/// <param name="Age">Seconds since it told the latest.</param>
/// <param name="ClockAhead">Seconds by which its clock differs from that of the node that asked.</param>
/// <param name="Latest">What it told, without its history and slow commands; null: nothing yet.</param>
/// <param name="Lag">What the leader knows of it; null: it leads, or nobody does.</param>
internal sealed record MemberReport(int Id, string Address, string Role, string Trouble, double Age, double ClockAhead,
    NodeReport? Latest, FollowerReport? Lag);

/// <summary>Slots of a group that lie side by side.</summary>
/// <param name="First">The first one.</param>
/// <param name="Last">The last one.</param>
/// <param name="Moves">They are on their way to another group, or from there.</param>
internal sealed record SlotReport(int First, int Last, bool Moves);

/// <summary>One of the groups that share the slots.</summary>
/// <param name="Id">Cluster id.</param>
/// <param name="IsOwn">It is the one that the page is about.</param>
/// <param name="Nodes">Addresses, the leader first as far as is known.</param>
/// <param name="Slots">What it serves.</param>
internal sealed record GroupReport(string Id, bool IsOwn, IReadOnlyList<string> Nodes, IReadOnlyList<SlotReport> Slots);

/// <summary>A slow command.</summary>
/// <param name="Node">Where it ran.</param>
/// <param name="Ago">Seconds since it ended.</param>
/// <param name="Command">Which one.</param>
internal sealed record SlowReport(int Node, double Ago, SlowCommand Command);

/// <summary>All that the page about a cluster shows.</summary>
/// <param name="Asked">The node that answers.</param>
/// <param name="Cluster">Cluster id; empty: this node belongs to none.</param>
/// <param name="Leader">Who leads; 0: nobody.</param>
/// <param name="StepLength">Seconds of a step of the history.</param>
/// <param name="Warnings">What needs attention, the worst first.</param>
/// <param name="Members">All of them by number.</param>
/// <param name="Groups">The groups that share the slots.</param>
/// <param name="Now">What all nodes do at the moment.</param>
/// <param name="History">What they did in the last hour, the latest step last.</param>
/// <param name="Slow">The latest slow commands first.</param>
internal sealed record ClusterReport(int Asked, string Cluster, int Leader, double StepLength,
    IReadOnlyList<PageWarning> Warnings, IReadOnlyList<MemberReport> Members, IReadOnlyList<GroupReport> Groups,
    Activity Now, IReadOnlyList<Activity> History, IReadOnlyList<SlowReport> Slow)
{
    private const int MostSlow = 10;

    /// <summary>Seconds since the latest backup that any member knows of; null: there has been none.</summary>
    public double? LastBackupAge => Members.Min(member => member.Latest?.LastBackupAge + member.Age);

    /// <summary>Puts together what the members told.</summary>
    public static ClusterReport Of(int asked, string cluster, IReadOnlyList<MemberReport> members,
        IReadOnlyList<GroupReport> groups)
    {
        int leader = LeaderOf(members);
        FollowerReport[] lags = [.. members.FirstOrDefault(member => member.Id == leader && member.Trouble == "")
            ?.Latest?.Followers ?? []];
        MemberReport[] complete =
            [.. members.Select(member => member with { Lag = Array.Find(lags, lag => lag.Id == member.Id) })];
        MemberReport[] told = [.. members.Where(member => member.Latest is not null)];
        return new ClusterReport(asked, cluster, leader, ActivityHistory.StepLength / 1000.0,
            AlertEvaluator.Evaluate(leader, complete),
            [.. complete.Select(member => member with
                { Latest = member.Latest is { } latest ? latest with { History = [], Slow = [] } : null })],
            groups,
            Sum([.. told.Where(member => member.Trouble == "").Select(member => member.Latest!.Now)]),
            Sum([.. told.Select(member => (member.Latest!.History, StepsOf(member.Age)))]),
            [.. told.SelectMany(SlowOf).OrderBy(slow => slow.Ago).Take(MostSlow)]);
    }

    /// <summary>
    /// The groups that a node knows; without a table its own one has all slots.
    /// </summary>
    public static IReadOnlyList<GroupReport> GroupsOf(ITopology? table, string own, IReadOnlyList<string> ownNodes) =>
        table is null ? [new GroupReport(own, true, ownNodes, [new SlotReport(0, KeySlot.Count - 1, false)])]
        : [.. table.Groups.Select(group => new GroupReport(group.Id, group.Id == own,
            group.Id == own ? ownNodes : [.. group.Nodes.Select(node => node.Address)],
            [.. group.Ranges.Where(range => range.Role != SlotRole.Importing).OrderBy(range => range.First)
                .Select(range => new SlotReport(range.First, range.Last, range.Role != SlotRole.Stable))]))];

    public byte[] ToJson() => JsonSerializer.SerializeToUtf8Bytes(this, ReportJson.Default.ClusterReport);

    /// <summary>
    /// Who says so in the latest term. A leader that is too busy to tell still leads: then the others know.
    /// </summary>
    private static int LeaderOf(IReadOnlyList<MemberReport> members)
    {
        NodeReport? latest = members.Where(member => member.Trouble == "").Select(member => member.Latest)
            .OfType<NodeReport>().OrderByDescending(node => node.Term).ThenByDescending(node => node.Leads)
            .FirstOrDefault();
        return latest is not null && members.Any(member => member.Id == latest.Leader && member.Trouble != Heard.Gone)
            ? latest.Leader : 0;
    }

    /// <summary>Requests add up; waiting times are those of the node that has most of them.</summary>
    private static Activity Sum(IReadOnlyList<Activity> nodes)
    {
        Activity busiest = nodes.MaxBy(node => node.Requests);
        return busiest with { Requests = nodes.Sum(node => node.Requests) };
    }

    /// <param name="nodes">The steps of each node, and how many have passed since it told them.</param>
    private static IReadOnlyList<Activity> Sum(IReadOnlyList<(IReadOnlyList<Activity> Steps, int Passed)> nodes)
    {
        int length = Math.Min(ActivityHistory.Steps,
            nodes.Select(node => node.Steps.Count + node.Passed).DefaultIfEmpty().Max());
        return [.. Enumerable.Range(1, length).Reverse().Select(back => Sum(
            [.. nodes.Where(node => back > node.Passed && back - node.Passed <= node.Steps.Count)
                .Select(node => node.Steps[^(back - node.Passed)])]))];
    }

    private static int StepsOf(double age) => (int)Math.Min(age * 1000 / ActivityHistory.StepLength, ActivityHistory.Steps);

    private static IEnumerable<SlowReport> SlowOf(MemberReport member) => member.Latest!.Slow.Select(slow =>
        new SlowReport(member.Id, Math.Max(0, (member.Latest.Time / 1000.0) - slow.Time) + member.Age, slow));
}

/// <summary>The JSON of reports, made without reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ClusterReport))]
[JsonSerializable(typeof(NodeReport))]
internal sealed partial class ReportJson : JsonSerializerContext;
