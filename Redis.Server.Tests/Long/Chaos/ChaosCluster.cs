using NUnit.Framework;
using NUnit.Framework.Interfaces;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Tools;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// A cluster of server processes whose traffic all passes through fault proxies. Members are added and removed during a
/// run.
/// </summary>
internal sealed class ChaosCluster : IDisposable
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(5);

    // Extra options for every node. CHAOS_OPTIONS="--raft.quorum-reads no" shows that stale reads are detected.
    private static readonly string[] MoreOptions =
        (Environment.GetEnvironmentVariable("CHAOS_OPTIONS") ?? "").Split(' ', StringSplitOptions.RemoveEmptyEntries);

    private readonly string _root = Directory.CreateTempSubdirectory("redis-raft-chaos").FullName;
    private readonly List<ChaosNode> _all = [];
    private readonly bool _hasDisks;
    private readonly int _firstNumber;
    private readonly string[] _options;

    private ChaosCluster(bool hasDisks, string[] options, int firstNumber) =>
        (_hasDisks, _options, _firstNumber) = (hasDisks, [.. options, .. MoreOptions], firstNumber);

    public FaultyNetwork Network { get; } = new();

    /// <summary>All nodes, whether or not they are members.</summary>
    public IReadOnlyList<ChaosNode> Nodes
    {
        get
        {
            lock (_all)
                return [.. _all];
        }
    }

    public IReadOnlyList<ChaosNode> Members => [.. Nodes.Where(node => node.IsMember)];

    public IEnumerable<int> Numbers => Nodes.Select(node => node.Number);

    /// <summary>Nodes that have been removed permanently.</summary>
    public int Removed { get; private set; }

    /// <summary>When the last node was removed, by <see cref="Journal.Now"/>.</summary>
    public long LastRemoval { get; private set; }

    /// <param name="nodes">The number of nodes.</param>
    /// <param name="hasDisks">Whether each node gets its own small file system, where possible.</param>
    /// <param name="options">Options for every node.</param>
    public static Task<ChaosCluster> FormAsync(int nodes, bool hasDisks = false, params string[] options) =>
        FormAsync(nodes, hasDisks, options, firstNumber: 1);

    /// <summary>Starts a cluster whose node numbers begin at a given value.</summary>
    public static async Task<ChaosCluster> FormAsync(int nodes, bool hasDisks, string[] options, int firstNumber)
    {
        ChaosCluster cluster = new(hasDisks, options, firstNumber);
        try
        {
            await cluster.FormAsync(nodes, snapshot: null);
            return cluster;
        }
        catch
        {
            cluster.Report();
            cluster.Dispose();
            throw;
        }
    }

    /// <summary>Receives the nodes' logs, which would otherwise be lost when a node is restarted or replaced.</summary>
    public Journal? Journal { get; set; }

    /// <summary>
    /// Replaces all machines with the same number of new ones, at other addresses, started from a snapshot.
    /// </summary>
    public Task RestoreFromSnapshotAsync(byte[] snapshot)
    {
        int nodes = Members.Count;
        foreach (ChaosNode node in Nodes)
            Forget(node);
        foreach (string directory in Directory.GetDirectories(_root))
            Directory.Delete(directory, recursive: true);
        return FormAsync(nodes, snapshot);
    }

    /// <summary>Creates a node without starting it.</summary>
    public ChaosNode NewNode(params string[] options)
    {
        lock (_all)
        {
            int number = _all.Count == 0 ? _firstNumber : _all.Max(node => node.Number) + 1;
            // Clients connect to every node. Some of the later nodes redirect them to the leader; with several groups,
            // every second node does.
            bool answers = number % (_options.Contains("--raft.sharding") ? 2 : 4) != 0;
            ChaosNode node = new(number, Network, _root, _hasDisks,
                ["--raft.follower-proxy", answers ? "yes" : "no", "--enable-debug-command", "local",
                    .. _options, .. options])
            { ProxiesRequests = answers, Printed = line => Journal?.Note($"node {number} logs: {line}") };
            _all.Add(node);
            return node;
        }
    }

    /// <summary>Joins a running node to the cluster, retrying through any faults.</summary>
    public async Task JoinAsync(ChaosNode node)
    {
        await Eventually.TrueAsync($"node {node.Number} to join", async () =>
        {
            if (await node.TryInfoAsync() is { State: "up" })
                return true;
            string[] members = [.. Members.Select(member => member.Proxy.Address)];
            return await node.TryAskAsync(MaxWait, ["RAFT.CLUSTER", "JOIN", .. members]) == "+OK";
        });
        // An operator must wait too: while a new member catches up, losing an old one may cost the majority.
        await Eventually.TrueAsync($"node {node.Number} to vote",
            async () => await node.TryInfoAsync() is { IsVoting: true });
        node.IsMember = true;
    }

    /// <summary>Removes a member, retrying until it succeeds. Its process must exit by itself.</summary>
    public async Task RemoveAsync(ChaosNode node)
    {
        RaftInfo info = await Eventually.GetAsync($"node {node.Number} to say its id", node.TryInfoAsync);
        node.MayBeDown = true;
        node.IsMember = false;
        await RemoveAsync(info.NodeId);
        await Eventually.TrueAsync($"removed node {node.Number} to end", () => Task.FromResult(!node.Server.IsRunning));
        if (node.Server.Process.ExitCode != ExitCode.Success)
            throw new InvalidOperationException($"Removed node {node.Number} ended with code {node.Server.Process.ExitCode}:\n{node.Server.Output}");
        Forget(node);
    }

    /// <summary>Removes a member that will not come back.</summary>
    public async Task RemoveDeadAsync(ChaosNode node, long id)
    {
        node.IsMember = false;
        await RemoveAsync(id);
        Forget(node);
    }

    public Task RemoveAsync(long id) => Eventually.TrueAsync($"the cluster to remove id {id}", async () =>
    {
        if (await FindLeaderAsync() is not { } leader)
            return false;
        string answer = await leader.TryAskAsync(MaxWait, "RAFT.NODE", "REMOVE", $"{id}");
        return answer is "+OK" or "-ERR node id does not exist";
    });

    /// <summary>The node that claims leadership in the highest term, or null. It may already be deposed.</summary>
    public async Task<ChaosNode?> FindLeaderAsync()
    {
        IReadOnlyList<ChaosNode> nodes = Nodes;
        RaftInfo?[] infos = await Task.WhenAll(nodes.Select(node => node.TryInfoAsync()));
        return nodes.Zip(infos).Where(pair => pair.Second is { IsLeader: true })
            .OrderByDescending(pair => pair.Second!.Term).FirstOrDefault().First;
    }

    /// <summary>The leader, once it responds.</summary>
    public Task<ChaosNode> LeaderAsync() => Eventually.GetAsync("a leader", async () =>
        await FindLeaderAsync() is { } leader && await leader.TryAskAsync(MaxWait, "DBSIZE") is [':', ..]
            ? leader : null);

    /// <summary>Whether a member is healthy: it is running and can reach a majority that is also running.</summary>
    public bool IsHealthy(ChaosNode node)
    {
        IReadOnlyList<ChaosNode> members = Members;
        return Runs(node) && members.Count(other => other == node || (Runs(other)
            && Network[node.Number, other.Number].IsOpen && Network[other.Number, node.Number].IsOpen)) > members.Count / 2;

        // The order matters: a node that may be down may have no process.
        static bool Runs(ChaosNode member) => member.IsMember && !member.MayBeDown && member.IsLoaded;
    }

    /// <summary>
    /// Waits until all members are voters under one leader and have applied the log that it had when first seen.
    /// </summary>
    public async Task SettledAsync()
    {
        RaftInfo? first = null;
        await Eventually.TrueAsync("all nodes to follow one leader and to apply what it has", async () =>
        {
            IReadOnlyList<ChaosNode> members = Members;
            RaftInfo?[] infos = await Task.WhenAll(members.Select(node => node.TryInfoAsync()));
            if (infos.Where(info => info is { IsLeader: true }).MaxBy(info => info!.Term) is not { } leader)
                return false;
            if (first?.Term != leader.Term)
                first = leader;
            return leader.Number("raft_num_nodes") == members.Count
                && infos.All(info => info is { State: "up" } && info.LeaderId == leader.NodeId
                    && info.Term == leader.Term
                    && info.Field("raft_is_voting") == "yes" && info.Number("raft_num_voting_nodes") == members.Count
                    && info.Number("raft_last_applied_index") >= first.Number("raft_current_index"));
        });
    }

    /// <summary>Members without a running process, which an interrupted join leaves behind.</summary>
    public async Task RemoveStraysAsync()
    {
        ChaosNode leader = await LeaderAsync();
        if (await leader.TryInfoAsync() is not { } info)
            return;

        // A member that is only slow to respond is not a stray.
        RaftInfo[] infos = await Task.WhenAll(
            Members.Select(node => Eventually.GetAsync($"node {node.Number} to say who it is", node.TryInfoAsync)));
        foreach (RaftMember stray in info.Members.Where(member => !infos.Any(known => $"{known.NodeId}" == member.Id)))
        {
            await RemoveAsync(long.Parse(stray.Id, System.Globalization.CultureInfo.InvariantCulture));
        }
    }

    public void ReportIfFailed()
    {
        if (TestContext.CurrentContext.Result.Outcome.Status == TestStatus.Failed)
            Report();
    }

    public void Report()
    {
        foreach (ChaosNode node in Nodes)
            TestContext.Out.WriteLine($"--- node {node.Number} at {node.Proxy.Address} ({(node.Server.IsRunning ? "running" : "ended")})\n{node.Server.Output}");
    }

    public void Dispose()
    {
        foreach (ChaosNode node in Nodes)
            node.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    private async Task FormAsync(int nodes, byte[]? snapshot)
    {
        ChaosNode[] members = [.. Enumerable.Range(0, nodes).Select(_ => NewNode())];
        if (snapshot is not null)
        {
            string directory = Directory.CreateDirectory(members[0].Server.Directory).FullName;
            await File.WriteAllBytesAsync(Path.Combine(directory, "dump.rdb"), snapshot);
        }

        await Task.WhenAll(members.Select(node => node.StartAsync()));
        Expect(await members[0].Server.AskAsync("RAFT.CLUSTER", "INIT"), "+OK ");
        members[0].IsMember = true;
        foreach (ChaosNode node in members.Skip(1))
            await JoinAsync(node);
        await SettledAsync();
    }

    private void Forget(ChaosNode node)
    {
        lock (_all)
        {
            _all.Remove(node);
            Removed++;
            LastRemoval = Journal.Now;
        }

        node.Dispose();
    }

    private static void Expect(string reply, string start)
    {
        if (!reply.StartsWith(start, StringComparison.Ordinal))
            throw new InvalidOperationException($"The reply was '{reply}', not '{start}'.");
    }
}
