namespace Redis.Server.Tools;

/// <summary>
/// Runs the nodes of one Raft group as processes on this machine: starts them, forms the group, and stops them.
/// </summary>
internal sealed class NodeGroup(LocalClusterPlan plan, TextWriter progress, CancellationToken stop) : IDisposable
{
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StopTimeout = TimeSpan.FromSeconds(15);

    private readonly List<LocalNode> _nodes = [];

    // The nodes that started without a cluster. They are recorded at the start, because a later query may time out.
    private readonly List<LocalNode> _newNodes = [];

    public IReadOnlyList<LocalNode> Nodes => _nodes;

    /// <summary>The current leader, or null.</summary>
    public LocalNode? Leader => _nodes.Find(n => n.QueryInfo() is { IsLeader: true });

    /// <summary>Starts all processes and waits until they reply.</summary>
    /// <exception cref="IOException">A node has exited, or did not reply in time.</exception>
    public void Start()
    {
        for (int number = 1; number <= plan.Nodes; number++)
            _nodes.Add(LocalNode.Start(plan, number));
        foreach (LocalNode node in _nodes)
        {
            RaftInfo? info = null;
            WaitFor($"node {node.Number} to answer on port {node.Port}", () =>
            {
                info = node.QueryInfo();
                return info is { State: not "loading" };
            });
            if (info!.IsUninitialized)
                _newNodes.Add(node);

            progress.WriteLine($"  node {node.Number} answers on port {node.Port}");
        }
    }

    /// <summary>
    /// Bootstraps the group unless a node is already a member from an earlier run. Then joins the nodes that have no
    /// data, and waits until all are voters.
    /// </summary>
    /// <exception cref="IOException">A node replied with an error, or the group did not form in time.</exception>
    public void Form()
    {
        LocalNode? member = _nodes.Find(node => !_newNodes.Contains(node));
        if (member is null)
        {
            member = _nodes[0];
            Command(member, "RAFT.CLUSTER", "INIT");
            progress.WriteLine($"  node {member.Number} formed a new cluster");
        }
        else
        {
            progress.WriteLine("  the cluster of the last run is back");
        }
        foreach (LocalNode node in _newNodes.Where(node => node != member))
        {
            WaitFor("a leader", () => Leader is not null);
            Command(node, "RAFT.CLUSTER", "JOIN", plan.PeerAddressOf(member.Number));
            progress.WriteLine($"  node {node.Number} joined");
        }
        // A new node becomes a voter only when it has caught up. Until then the group tolerates no failure.
        WaitFor("all nodes to vote",
            () => _nodes.TrueForAll(n => n.QueryInfo() is { IsSettled: true } info
                && info.Number("raft_num_voting_nodes") >= plan.Nodes));
    }

    /// <summary>Stops all processes; one that does not stop in time is killed.</summary>
    public void Stop()
    {
        foreach (LocalNode node in _nodes)
            node.AskToStop();
        foreach (LocalNode node in _nodes)
        {
            if (!node.WaitForExit(StopTimeout))
                progress.WriteLine($"  node {node.Number} did not stop in {StopTimeout.TotalSeconds} s and was killed");
        }
    }

    public void Dispose()
    {
        foreach (LocalNode node in _nodes)
            node.Dispose();
    }

    private void Command(LocalNode node, params IReadOnlyList<string> words)
    {
        string command = $"'{string.Join(' ', words)}'";
        ClusterEntry entry = new(() =>
        {
            using RespClient connection = node.Connect(StartTimeout);
            return connection.Call(words);
        }, node.QueryInfo, Pause);
        if (entry.Run(why => progress.WriteLine($"  node {node.Number} tries {command} again: {why}")) is { } failure)
            throw new IOException($"node {node.Number} answered {command} with: {failure}");
    }

    private void WaitFor(string what, Func<bool> condition)
    {
        long start = Platform.Timestamp;
        while (!condition())
        {
            Pause();
            if (Platform.ElapsedSince(start) > StartTimeout)
                throw new IOException($"waited {StartTimeout.TotalSeconds} s for {what}");
        }
    }

    /// <summary>
    /// Waits briefly between two attempts. Throws if a node has exited, or if the tool is being stopped.
    /// </summary>
    private void Pause()
    {
        if (_nodes.Find(n => n.HasExited) is { } ended)
        {
            throw new IOException(
                $"node {ended.Number} ended with exit code {ended.ExitCode}:{Environment.NewLine}{ended.ExitReason()}");
        }

        stop.WaitHandle.WaitOne(TimeSpan.FromMilliseconds(50));
        stop.ThrowIfCancellationRequested();
    }
}
