using System.Text.Json;
using System.Text.Json.Serialization;

namespace Redis.Server.Modules.Monitoring;

/// <summary>A member of the Raft group, with the latest monitoring report received from it.</summary>
/// <param name="Id">The node id.</param>
/// <param name="Address">Its host:port.</param>
/// <param name="Role">
/// "voter", "learner", or "joining" for a member that will become a voter once it has caught up; empty if
/// this node does not know its members yet.
/// </param>
/// <param name="Trouble">Why there is no current report; empty if there is one.</param>
/// <param name="Age">Seconds since the latest report.</param>
/// <param name="ClockAhead">Seconds by which its clock is ahead of this node's.</param>
/// <param name="Latest">The latest report; null if none has arrived yet.</param>
/// <param name="Lag">
/// Its replication progress as the leader reports it; null for the leader itself, or if there is no leader.
/// </param>
internal sealed record MemberReport(int Id, string Address, string Role, string Trouble, double Age, double ClockAhead,
    NodeReport? Latest, FollowerReport? Lag)
{
    /// <summary>Its reply to RAFT.HEALTH, if it has sent that but no report.</summary>
    [JsonIgnore]
    public string HealthWithoutReport { get; init; } = "";

    /// <summary>page.js reads it by this name.</summary>
    public bool IsUnreachable => Trouble == MemberReportCache.Unreachable;

    /// <summary>What its card says.</summary>
    public Headline State => new(Facts.Words, Facts switch
    {
        { IsWell: true } => Tone.Good,
        { Runs: true } => Tone.Warn,
        _ => Tone.Bad,
    });

    [JsonIgnore]
    public MemberFacts Facts => new(Id, Role == "voter",
        new NodeVerdict(Trouble == "" ? Latest?.Health ?? "" : HealthWithoutReport), Trouble,
        Lags: Lag is { LagEntries: > 0, LagSeconds: null or >= 1 });
}

/// <summary>
/// An inclusive range of slots. <c>Moves</c> is true while the range is migrating; page.js reads it by that name.
/// </summary>
internal sealed record SlotReport(int First, int Last, bool Moves);

/// <summary>A shard group.</summary>
/// <param name="Id">Its cluster id.</param>
/// <param name="IsOwn">Whether this node belongs to it.</param>
/// <param name="Nodes">The addresses of its nodes, with the last known leader first.</param>
/// <param name="Slots">The slots that it serves.</param>
internal sealed record GroupReport(string Id, bool IsOwn, IReadOnlyList<string> Nodes, IReadOnlyList<SlotReport> Slots)
{
    /// <summary>The verdicts of its nodes; none for this node's own group.</summary>
    [JsonIgnore]
    public IReadOnlyList<NodeVerdict> Health { get; init; } = [];

    /// <summary>Why another group cannot be used from here; empty if it can.</summary>
    public string Trouble => IsOwn ? "" : Facts.Trouble;

    [JsonIgnore]
    public GroupFacts Facts => new(Id, HasSlots: Slots.Count > 0, Health);
}

/// <summary>The oldest steps of the history, which lack the figures of some nodes.</summary>
internal sealed record HistoryGap(int Steps, IReadOnlyList<int> Nodes);

/// <summary>A slow command, the node that ran it, and the seconds since it finished.</summary>
internal sealed record SlowReport(int Node, double Ago, SlowCommand Command);

/// <summary>The data of the cluster page, a monitoring dashboard for the browser. page.js reads it as JSON.</summary>
/// <param name="Asked">The id of the node that serves the page.</param>
/// <param name="Cluster">The cluster id; empty if this node is not in a cluster.</param>
/// <param name="Leader">The leader's id, or 0.</param>
/// <param name="StepLength">Seconds that each step (sampling interval) of <c>History</c> covers.</param>
/// <param name="Warnings">The firing alerts, critical ones first.</param>
/// <param name="Members">All members, ordered by id.</param>
/// <param name="Groups">The shard groups.</param>
/// <param name="Now">The current request rate and latency of all nodes together.</param>
/// <param name="History">The same figures in the last hour, oldest step first.</param>
/// <param name="Slow">The latest slow commands, newest first.</param>
internal sealed record ClusterReport(int Asked, string Cluster, int Leader, double StepLength,
    IReadOnlyList<PageWarning> Warnings, IReadOnlyList<MemberReport> Members, IReadOnlyList<GroupReport> Groups,
    Activity Now, IReadOnlyList<Activity> History, IReadOnlyList<SlowReport> Slow)
{
    private const int MaxSlowCommands = 10;

    // Members that were started together need this many seconds to be up.
    private const int StartTolerance = 5;

    public required Headline Headline { get; init; }

    /// <summary>Whether the page shows how to recover from a lost majority.</summary>
    public required bool IsMajorityLost { get; init; }

    /// <summary>A node loses its history when it restarts.</summary>
    public HistoryGap Gap
    {
        get
        {
            (int Node, int Steps)[] gaps =
                [.. Members.Select(member => (member.Id, StepsMissedBy(member))).Where(gap => gap.Item2 > 0)];
            return new(gaps.Select(gap => gap.Steps).DefaultIfEmpty().Max(), [.. gaps.Select(gap => gap.Node)]);
        }
    }

    /// <summary>Seconds since the latest backup that any member knows of; null if there was none.</summary>
    public double? LastBackupAge => Members.Min(member => member.Latest?.LastBackupAge + member.Age);

    /// <summary>Combines the members' reports.</summary>
    public static ClusterReport Of(int asked, string cluster, IReadOnlyList<MemberReport> members,
        IReadOnlyList<GroupReport> groups)
    {
        int leader = LeaderOf(members);
        MemberReport? leaderReport = members.FirstOrDefault(member => member.Id == leader && IsCurrent(member));
        FollowerReport[] lags = [.. leaderReport?.Latest?.Followers ?? []];
        MemberReport[] withLags =
            [.. members.Select(member => member with { Lag = Array.Find(lags, lag => lag.Id == member.Id) })];
        MemberReport[] everReported = [.. members.Where(member => member.Latest is not null)];
        MemberFacts[] facts = [.. withLags.Select(member => member.Facts)];
        bool knowsMembers = members.All(member => member.Role != "");
        ClusterVerdict verdict = new(facts.First(member => member.Id == asked), knowsMembers ? facts : [], leader != 0,
            [.. groups.Where(group => !group.IsOwn).Select(group => group.Facts)]);
        IReadOnlyList<PageWarning> alerts = AlertEvaluator.Evaluate(leader, withLags, verdict);

        // The members' histories and slow commands are merged below, so each member's own copy is emptied.
        return new ClusterReport(asked, cluster, leader, ActivityHistory.StepLength / 1000.0,
            Warnings: alerts,
            Members: [.. withLags.Select(WithoutHistory)],
            Groups: groups,
            Now: Sum([.. everReported.Where(IsCurrent).Select(member => member.Latest!.Now)]),
            History: SumHistories(everReported),
            Slow: [.. everReported.SelectMany(SlowOf).OrderBy(slow => slow.Ago).Take(MaxSlowCommands)])
        {
            Headline = verdict.Sum(alerts),
            IsMajorityLost = verdict.IsMajorityLost,
        };

        static MemberReport WithoutHistory(MemberReport member) =>
            member.Latest is { } latest ? member with { Latest = latest with { History = [], Slow = [] } } : member;
    }

    /// <summary>
    /// Describes the shard groups; <paramref name="own"/> is the id of this node's group. Without sharding,
    /// <paramref name="table"/> is null and that group owns all slots.
    /// </summary>
    public static IReadOnlyList<GroupReport> GroupsOf(ITopology? table, string own, IReadOnlyList<string> ownNodes)
    {
        if (table is null)
            return [new GroupReport(own, IsOwn: true, ownNodes, [new SlotReport(0, KeySlot.Count - 1, Moves: false)])];

        return [.. table.Groups.Select(Describe)];

        GroupReport Describe(ShardGroup group)
        {
            bool isOwn = group.Id == own;
            IReadOnlyList<string> nodes = isOwn ? ownNodes : [.. group.Nodes.Select(node => node.Address)];
            IEnumerable<SlotReport> served = group.Ranges
                .Where(range => range.Role != SlotRole.Importing)
                .OrderBy(range => range.First)
                .Select(range => new SlotReport(range.First, range.Last, Moves: range.Role != SlotRole.Stable));
            return new GroupReport(group.Id, isOwn, nodes, [.. served]);
        }
    }

    public byte[] ToJson() => JsonSerializer.SerializeToUtf8Bytes(this, ReportJson.Default.ClusterReport);

    private int StepsMissedBy(MemberReport member)
    {
        // Reports are collected only while a page is open, so a member may have served long after its last one.
        if (member.Latest is not { } latest || member.Age > StepLength)
            return History.Count;

        double known = latest.Uptime + member.Age + StartTolerance;
        return (int)Math.Max(0, Math.Ceiling(History.Count - (known / StepLength)));
    }

    private static bool IsCurrent(MemberReport member) => member.Trouble == "";

    /// <summary>
    /// The leader named by the report with the highest term. A leader that is too busy to report still counts, because
    /// its followers name it; a leader that this node cannot reach does not count.
    /// </summary>
    private static int LeaderOf(IReadOnlyList<MemberReport> members)
    {
        NodeReport? latest = members.Where(IsCurrent).Select(member => member.Latest)
            .OfType<NodeReport>().OrderByDescending(node => node.Term).ThenByDescending(node => node.Leads)
            .FirstOrDefault();
        if (latest is null)
            return 0;

        bool isReachable =
            members.Any(member => member.Id == latest.Leader && member.Trouble != MemberReportCache.Unreachable);
        return isReachable ? latest.Leader : 0;
    }

    /// <summary>Sums the request rates. Percentiles cannot be summed, so the busiest node's are used.</summary>
    private static Activity Sum(List<Activity> nodes)
    {
        if (nodes.Count == 0)
            return default;

        Activity busiest = nodes.MaxBy(node => node.Requests);
        return busiest with { Requests = nodes.Sum(node => node.Requests) };
    }

    /// <summary>Aligns the nodes' histories in time and sums each step.</summary>
    private static IReadOnlyList<Activity> SumHistories(MemberReport[] members)
    {
        int longest =
            members.Select(member => member.Latest!.History.Count + StepsOf(member.Age)).DefaultIfEmpty().Max();
        int length = Math.Min(ActivityHistory.Steps, longest);
        return [.. Enumerable.Range(1, length).Reverse().Select(stepsAgo => SumStep(members, stepsAgo))];
    }

    /// <summary>Sums one step over the members whose reports cover it. The newest step is 1 step ago.</summary>
    private static Activity SumStep(MemberReport[] members, int stepsAgo)
    {
        List<Activity> activities = [];
        foreach (MemberReport member in members)
        {
            IReadOnlyList<Activity> history = member.Latest!.History;
            int stepsBeforeReport = stepsAgo - StepsOf(member.Age);
            if (stepsBeforeReport >= 1 && stepsBeforeReport <= history.Count)
                activities.Add(history[^stepsBeforeReport]);
        }

        return Sum(activities);
    }

    /// <summary>Converts an age in seconds to a number of history steps.</summary>
    private static int StepsOf(double age) =>
        (int)Math.Min(age * 1000 / ActivityHistory.StepLength, ActivityHistory.Steps);

    private static IEnumerable<SlowReport> SlowOf(MemberReport member) => member.Latest!.Slow.Select(slow =>
    {
        double reportedAtSeconds = member.Latest.Time / 1000.0;
        double secondsBeforeReport = Math.Max(0, reportedAtSeconds - slow.Time);
        return new SlowReport(member.Id, secondsBeforeReport + member.Age, slow);
    });
}

/// <summary>Source-generated JSON serialization, because the native build has no reflection.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(ClusterReport))]
[JsonSerializable(typeof(NodeReport))]
internal sealed partial class ReportJson : JsonSerializerContext;
