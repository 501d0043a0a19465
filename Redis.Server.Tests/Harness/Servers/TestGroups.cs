namespace Redis.Server.Tests.Harness;

/// <summary>Several clusters that share the slots, each of a few server processes.</summary>
internal sealed class TestGroups : IDisposable
{
    private readonly List<TestCluster> _groups = [];

    /// <summary>The clusters: a, b, ...</summary>
    public IReadOnlyList<TestCluster> Groups => _groups;

    /// <summary>The first node of each.</summary>
    public TestNode this[int group] => _groups[group].Nodes[0];

    /// <summary>Starts groups that do not know each other yet. The first one owns all slots.</summary>
    public static Task<TestGroups> FormAsync(int groups, int nodes, params string[] options) =>
        FormAsync(program: null, groups, nodes, options);

    /// <summary>Starts groups that run another release.</summary>
    public static async Task<TestGroups> FormAsync(string? program, int groups, int nodes, params string[] options)
    {
        TestGroups formed = new();
        try
        {
            await Task.WhenAll(Enumerable.Range(0, groups).Select(async group =>
            {
                TestCluster cluster = new(["--raft.sharding", "yes", "--raft.slot-config", group == 0 ? "0:16383" : "",
                    .. options])
                {
                    Program = program
                };
                lock (formed._groups)
                    formed._groups.Add(cluster);
                await cluster.AddAsync(nodes);
                await cluster.Nodes[0].AskAsync("RAFT.CLUSTER", "INIT", IdOf(group));
                foreach (TestNode node in cluster.Nodes.Skip(1))
                    await node.AskAsync("RAFT.CLUSTER", "JOIN", cluster.Nodes[0].Address);
                await cluster.SettledAsync();
            }));
            formed._groups.Sort((one, other) => string.CompareOrdinal(Name(one), Name(other)));
            return formed;
        }
        catch
        {
            formed.ReportIfFailed();
            formed.Dispose();
            throw;
        }
    }

    public static string IdOf(int group) => new((char)('a' + group), 32);

    /// <summary>
    /// Assigns slots. Each group's ranges are given as "first last type session", separated by commas. The last group
    /// is configured first.
    /// </summary>
    public async Task AssignAsync(params string[] ranges)
    {
        string[] words = ["RAFT.SHARDGROUP", "REPLACE", $"{ranges.Length}", .. ranges.SelectMany(Describe)];
        foreach (TestCluster group in _groups.Take(ranges.Length).Reverse())
            await DoAsync(group, words);
    }

    /// <summary>
    /// Sends an idempotent command to a group, retrying until it has a leader: the previous test may have left an
    /// election in progress.
    /// </summary>
    public static async Task DoAsync(TestCluster group, params string[] words)
    {
        string reply = await Eventually.GetAsync(words[0], async () =>
            await (await LeaderAsync(group)).AskAsync(words) is var came && IsTransientError(came) ? null : came);
        if (reply != "+OK")
            throw new InvalidOperationException($"'{string.Join(' ', words)}' is answered with {reply}");
    }

    public void ReportIfFailed() => _groups.ForEach(group => group.ReportIfFailed());

    public void Dispose() => _groups.ForEach(group => group.Dispose());

    /// <summary>A group's leader. Other nodes reply MOVED, regardless of the slots.</summary>
    public static Task<TestNode> LeaderAsync(TestCluster group) => Eventually.GetAsync("a leader", async () =>
    {
        foreach (TestNode node in group.Running)
        {
            if (await node.TryInfoAsync() is { IsLeader: true } && await node.AskAsync("DBSIZE") is [':', ..])
                return node;
        }

        return null;
    });

    private static bool IsTransientError(string reply) =>
        reply.Split(' ')[0] is "-CLUSTERDOWN" or "-TRYAGAIN" or "-MOVED";

    private static string Name(TestCluster group) =>
        group.Nodes[0].AskAsync("CLUSTER", "MYID").GetAwaiter().GetResult();

    private IEnumerable<string> Describe(string ranges, int group)
    {
        string[] given = ranges.Split(',', StringSplitOptions.RemoveEmptyEntries);
        return [
            IdOf(group), $"{given.Length}", $"{_groups[group].Nodes.Count}",
            .. given.SelectMany(range => range.Trim().Split(' ')),
            .. _groups[group].Nodes.SelectMany(
                (node, index) => new[] { $"{IdOf(group)}{index + 1:x8}", node.Address })];
    }
}
