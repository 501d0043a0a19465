namespace Redis.Server.Tests.Simulation;

[Flags]
internal enum Condition
{
    Leading = 1,
    Following = 1 << 1,
    Leaderless = 1 << 2,
    Loading = 1 << 3,
    Stopping = 1 << 4,
    Held = 1 << 5,
    Busy = 1 << 6,

    /// <summary>A fault holds up its process or its apply loop.</summary>
    Stalled = 1 << 7,

    /// <summary>Its script has waited for the leader for longer than the timeout.</summary>
    ScriptOverdue = 1 << 8,

    /// <summary>It has been unable to commit for twice the timeout.</summary>
    Expired = 1 << 9,

    /// <summary>The latest disturbance of the cluster began so long ago that requests may time out.</summary>
    TimeoutDue = 1 << 10,

    /// <summary>It does not belong to a <see cref="HealthyMajority"/>.</summary>
    Unhealthy = 1 << 11,

    /// <summary>The leader does not belong to that majority, but still runs and reaches enough voters.</summary>
    SlowLeader = 1 << 12,

    /// <summary>Another member is faulty, or the link to it.</summary>
    SilentPeer = 1 << 13,
    SilentGroup = 1 << 14,

    /// <summary>Its queue of writes is full, and has not shrunk for the timeout.</summary>
    Overloaded = 1 << 15,

    /// <summary>Some node has a maxmemory of one byte, or no healthy leader has replaced that value yet.</summary>
    NoMemory = 1 << 16,

    /// <summary>A fault or an operator's procedure affects some node, or the cluster still recovers from one.</summary>
    Fault = 1 << 17,

    /// <summary>The leader's disk has no space for any entry, not even for a deletion.</summary>
    FullDisk = 1 << 18,

    /// <summary>Its outage has lasted for the timeout, and it still loads its data or has to replay its log.</summary>
    OverdueAtStart = 1 << 19,

    /// <summary>It has just resumed after a pause, or a jump of its clock, of half the retention of tokens.</summary>
    Waking = 1 << 20,

    /// <summary>Of a proxy: it is stalled, or reaches no node of a healthy majority.</summary>
    NoUsableNode = 1 << 21,

    /// <summary>Its group has just begun or ceased to import slots.</summary>
    NewSlots = 1 << 22,

    /// <summary>It holds back its clients' writes, before its removal or by backpressure.</summary>
    WritesPaused = 1 << 23,

    /// <summary>It installs a snapshot that the leader has sent.</summary>
    Installing = 1 << 24,

    /// <summary>It refuses writes, because its group follows a Redis or restores a backup.</summary>
    ReadOnly = 1 << 25,
}

/// <summary>When a node was in which condition.</summary>
internal sealed class Timeline(SimulatedCluster cluster)
{
    private readonly Dictionary<Condition, List<(TimeSpan From, TimeSpan To)>> _periods = [];

    /// <summary>Of a proxy: the nodes, whose conditions count as its own.</summary>
    public IReadOnlyList<SimulatedNode> Sources { get; set; } = [];

    /// <summary>Records a condition from now on, by default until the node's next tick.</summary>
    public void Note(Condition condition, bool holds = true, TimeSpan? duration = null)
    {
        if (!holds)
            return;

        TimeSpan end = cluster.Now + (duration ?? (cluster.Settings.ElectionTimeout / 10));
        if (!_periods.TryGetValue(condition, out List<(TimeSpan From, TimeSpan To)>? periods))
            _periods[condition] = [(cluster.Now, end)];
        else if (periods[^1].To < cluster.Now)
            periods.Add((cluster.Now, end));
        else if (periods[^1].To < end)
            periods[^1] = (periods[^1].From, end);
    }

    /// <summary>The conditions that held at any time of a period.</summary>
    public Condition During(TimeSpan from, TimeSpan to) => _periods
        .Where(pair => pair.Value.Exists(period => period.From <= to && period.To >= from))
        .Aggregate(default(Condition), (all, pair) => all | pair.Key)
        | Sources.Aggregate(default(Condition), (all, node) => all | node.Past.During(from, to));

    public bool Was(Condition any, TimeSpan from, TimeSpan to) => (During(from, to) & any) != 0;

    /// <summary>When the first period of a condition began that lasted until a moment or later.</summary>
    public TimeSpan StartOf(Condition condition, TimeSpan until) =>
        _periods[condition].First(period => period.To >= until).From;

    /// <summary>The longest time within a period during which one of its own conditions did not hold.</summary>
    public TimeSpan LongestBreak(Condition condition, TimeSpan from, TimeSpan to)
    {
        TimeSpan longest = TimeSpan.Zero;
        foreach ((TimeSpan start, TimeSpan end) in _periods.GetValueOrDefault(condition, []).Append((to, to)))
        {
            if (end < from || start > to)
                continue;

            longest = start - from > longest ? start - from : longest;
            from = end;
        }

        return longest;
    }

    /// <summary>Whether one condition has held without a break from a moment until now.</summary>
    public bool HasHeldSince(Condition condition, TimeSpan from) =>
        _periods.GetValueOrDefault(condition) is [.., var last] && last.From <= from && last.To >= cluster.Now;
}
