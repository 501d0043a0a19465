using NUnit.Framework;
using NUnit.Framework.Interfaces;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Real server processes on loopback, in directories of their own. Prints their logs when the test failed.
/// </summary>
internal sealed class TestCluster : IDisposable
{
    private readonly List<TestNode> _nodes = [];
    private readonly string[] _options;

    /// <param name="options">Options for every node. They follow <see cref="Steady"/>, and so override it.</param>
    public TestCluster(params string[] options) => _options = [.. Steady, .. options];

    /// <summary>
    /// The timing of every cluster, so that its leader changes only when the test wants it. A busy machine may stall a
    /// process for the product's election timeout. The death of a leader is still noticed at once, by its closed
    /// connections.
    /// </summary>
    public static string[] Steady => ["--raft.election-timeout", "4000"];

    /// <summary>
    /// Restores the product's election timeout, for tests that stop or restart a leader or a majority, or that wait for
    /// something that this timeout determines.
    /// </summary>
    public static string[] ProductTiming =>
        ["--raft.election-timeout", $"{(long)new ServerOptions([]).Raft.ElectionTimeout.TotalMilliseconds}"];

    /// <summary>The parent directory of the nodes' data directories.</summary>
    public string Root { get; } = Directory.CreateTempSubdirectory("redis-raft").FullName;

    public IReadOnlyList<TestNode> Nodes => _nodes;

    /// <summary>How this test's clients connect.</summary>
    public ClientProfile Profile { get; init; } = ClientProfile.Plain;

    /// <summary>The executable for added nodes, if not this build (<see cref="TestNode.Program"/>).</summary>
    public string? Program { get; init; }

    /// <summary>Environment variables for the first start of nodes that are added.</summary>
    public Dictionary<string, string> Variables { get; } = [];

    public IEnumerable<TestNode> Running => _nodes.Where(node => node.IsRunning);

    /// <summary>Starts a cluster in which all nodes are voters and the first one initially leads.</summary>
    public static Task<TestCluster> FormAsync(int nodes, params string[] options) =>
        FormAsync(nodes, ClientProfile.Plain, options);

    /// <summary>Starts a cluster whose clients use other TLS settings or credentials.</summary>
    public static async Task<TestCluster> FormAsync(int nodes, ClientProfile profile, params string[] options)
    {
        TestCluster cluster = new(options) { Profile = profile };
        try
        {
            await cluster.AddAsync(nodes);
            await cluster.FormAsync();
            return cluster;
        }
        catch
        {
            cluster.Report();
            cluster.Dispose();
            throw;
        }
    }

    /// <summary>Starts one more node, which belongs to no cluster yet.</summary>
    public async Task<TestNode> AddAsync(params string[] options) => (await AddAsync(1, options))[0];

    /// <summary>Starts more nodes, which belong to no cluster yet.</summary>
    public Task<IReadOnlyList<TestNode>> AddAsync(int count, params string[] options) =>
        AddAsync(count, Profile, options);

    /// <summary>Starts more nodes whose clients use other TLS settings or credentials.</summary>
    public async Task<IReadOnlyList<TestNode>> AddAsync(int count, ClientProfile profile, params string[] options)
    {
        List<TestNode> added = [];
        for (int i = 0; i < count; i++)
        {
            TestNode node = new(Path.Combine(Root, $"node{_nodes.Count + 1}"), [.. _options, .. options])
            {
                Profile = profile,
                Program = Program
            };
            _nodes.Add(node);
            node.Start(Variables);
            added.Add(node);
        }

        foreach (TestNode node in added)
            await node.ReadyAsync();
        return added;
    }

    /// <summary>Starts a node on the existing data in this directory.</summary>
    public TestNode Open(string name, int port)
    {
        TestNode node = Place(name, port);
        node.Start();
        return node;
    }

    /// <summary>Creates a node with this directory without starting it.</summary>
    public TestNode Place(string name, int port)
    {
        TestNode node = new(Path.Combine(Root, name), _options) { Port = port };
        _nodes.Add(node);
        return node;
    }

    /// <summary>RAFT.CLUSTER INIT on the first node, JOIN on the others.</summary>
    public async Task FormAsync()
    {
        Expect(await _nodes[0].AskAsync("RAFT.CLUSTER", "INIT"), "+OK ");
        await LeaderAsync();
        foreach (TestNode node in _nodes.Skip(1))
            Expect(await node.AskAsync("RAFT.CLUSTER", "JOIN", _nodes[0].Address), "+OK");
        await SettledAsync();
    }

    /// <summary>The leader, confirmed by a linearizable read.</summary>
    public Task<TestNode> LeaderAsync() => Eventually.GetAsync("a leader", async () =>
    {
        foreach (TestNode node in Running)
        {
            try
            {
                // a follower may proxy the read
                if (await node.TryInfoAsync() is { IsLeader: true }
                    && await node.AskAsync("EXISTS", "any") is [':', ..])
                {
                    return node;
                }
            }
            catch (Exception exception) when (exception is IOException or System.Net.Sockets.SocketException)
            {
                // This node is shutting down, so it is not the leader.
            }
        }

        return null;
    });

    /// <summary>A running node that does not lead.</summary>
    public async Task<TestNode> FollowerAsync()
    {
        TestNode leader = await LeaderAsync();
        return Running.First(node => node != leader);
    }

    /// <summary>
    /// Waits until all running nodes are voters under one leader and have applied its current log. Under load the log
    /// may grow meanwhile.
    /// </summary>
    public async Task SettledAsync()
    {
        RaftInfo leader = await Eventually.GetAsync("a leader", async () =>
            (await Task.WhenAll(Running.Select(node => node.TryInfoAsync()))).Where(info => info is { IsLeader: true })
                .MaxBy(info => info!.Term));
        await Eventually.TrueAsync($"all nodes to follow node {leader.NodeId} and to apply what it has", async () =>
        {
            RaftInfo?[] infos = await Task.WhenAll(Running.Select(node => node.TryInfoAsync()));
            leader = infos.FirstOrDefault(info => info is { IsLeader: true } && info.Term > leader.Term) ?? leader;
            return infos.All(info =>
                info is { State: "up" }
                && info.LeaderId == leader.NodeId
                && info.Term == leader.Term
                && info.Field("raft_is_voting") == "yes"
                && info.Number("raft_num_voting_nodes") == info.Number("raft_num_nodes")
                && info.Number("raft_last_applied_index") >= leader.Number("raft_current_index"));
        });
    }

    /// <summary>
    /// Asserts that all members are running and hold the same data, and returns its digest. They are compared at the
    /// same log index, because some entries do not come from the test (such as a key's expiry in a Redis that the
    /// cluster replicates) and the leader applies them first.
    /// </summary>
    public async Task<string> AssertAlikeAsync()
    {
        DataState[] states = await Eventually.GetAsync("all nodes to be at the same entry", async () =>
        {
            await SettledAsync();
            DataState[] found = await Task.WhenAll(Running.Select(node => node.DataAsync()));
            return found.All(state => state.Before == found[0].Before && state.After == found[0].Before) ? found : null;
        });
        Assert.That(states, Has.Length.EqualTo(states[0].Members), "a member has ended");
        Assert.That(states[0].Digest, Does.Match("^\\+[0-9a-f]{40}$"));
        Assert.That(states.Select(state => state.Digest), Is.All.EqualTo(states[0].Digest));
        return states[0].Digest;
    }

    /// <summary>The leader's last log index, once all nodes have applied it.</summary>
    public async Task<long> IndexAsync()
    {
        await SettledAsync();
        return (await (await LeaderAsync()).InfoAsync()).Number("raft_current_index");
    }

    /// <summary>Prints the tail of every node's log if the test failed.</summary>
    public void ReportIfFailed()
    {
        if (TestContext.CurrentContext.Result.Outcome.Status == TestStatus.Failed)
            Report();
    }

    public void Dispose()
    {
        foreach (TestNode node in _nodes)
            node.Dispose();
        Directory.Delete(Root, recursive: true);
    }

    private static void Expect(string reply, string start)
    {
        if (!reply.StartsWith(start, StringComparison.Ordinal))
            throw new InvalidOperationException($"The reply was '{reply}', not '{start}'.");
    }

    public void Report()
    {
        foreach (TestNode node in _nodes)
            TestContext.Out.WriteLine($"--- {node.Address} ({(node.IsRunning ? "running" : "ended")})\n{node.Output}");
    }
}
