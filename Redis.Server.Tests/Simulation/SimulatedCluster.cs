namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Complete nodes in this process, on simulated time, disks and connections. The same settings and calls always have
/// the same outcome. Time passes only in the methods that say so; they throw if a node stops without cause.
/// </summary>
internal sealed class SimulatedCluster : SimulatedWorld
{
    private const int FirstOutsiderId = 50;

    private readonly List<SimulatedNode> _nodes = [];
    private readonly List<SimulatedNode> _outsiders = [];

    /// <summary>Creates the nodes without starting them.</summary>
    public SimulatedCluster(ClusterSettings settings)
        : base(settings)
    {
        VersionLimit = settings.VersionLimit;
        Founders = settings.Nodes;
        for (int id = 1; id <= settings.Nodes; id++)
            _nodes.Add(new SimulatedNode(this, id));
    }

    /// <summary>Raised after each event in a node, between any two of which its state is consistent.</summary>
    public event Action<SimulatedNode>? Stepped;

    public override ClusterSettings Settings => (ClusterSettings)base.Settings;

    /// <summary>Added to the command line of every node at its next start.</summary>
    public string Options { get; set; } = "";

    /// <summary>What backup-to stands for, on nodes without a store of their own.</summary>
    public SimulatedStore Store { get; } = new();

    /// <summary>The raft.max-group-version of all nodes. It also stands for a member of an older release.</summary>
    public int VersionLimit
    {
        get;
        set
        {
            field = value;
            _nodes.FindAll(node => node.IsUp).ForEach(node => node.ApplyVersionLimit());
        }
    }

    /// <summary>How many nodes raft.bootstrap names.</summary>
    public int Founders { get; set; }

    /// <summary>Whether all nodes have an empty raft.slot-config, which a second group requires.</summary>
    public bool FoundsWithoutSlots
    {
        get;
        set
        {
            field = value;
            _nodes.ForEach(node => node.EditOptions());
        }
    }

    /// <summary>Whether disposing compares the nodes' states. A test that makes them differ clears it.</summary>
    public bool ComparesStatesAtEnd { get; set; } = true;

    public IReadOnlyList<SimulatedNode> Nodes => _nodes;

    /// <summary>The other machines in the network: those of tools, of a Redis, or of another group.</summary>
    public IReadOnlyList<SimulatedNode> Outsiders => _outsiders;

    public override IEnumerable<SimulatedMachine> Machines => _nodes;

    public override IEnumerable<SimulatedMachine> AllMachines => _nodes.Concat(_outsiders);

    /// <summary>The nodes that have not ended because they were removed.</summary>
    public IEnumerable<SimulatedNode> Members => _nodes.Where(node => !node.IsRemoved);

    /// <summary>The leader of the highest term, if a running node takes itself for one.</summary>
    public SimulatedNode? CurrentLeader => _nodes.Where(node => node.IsLeader).MaxBy(node => node.Term);

    /// <summary>The leader. Time passes until there is one.</summary>
    public SimulatedNode Leader
    {
        get
        {
            RunUntil(() => CurrentLeader is not null);
            return CurrentLeader!;
        }
    }

    /// <summary>The nodes other than <see cref="Leader"/>.</summary>
    public IReadOnlyList<SimulatedNode> Followers => [.. Members.Except([Leader])];

    public SimulatedNode this[int id] => _nodes[id - 1];

    /// <summary>Starts a cluster, and lets time pass until all nodes vote. Node 1 leads.</summary>
    public static SimulatedCluster Start(ClusterSettings? settings = null)
    {
        SimulatedCluster cluster = new(settings ?? new ClusterSettings());
        cluster.Form();
        return cluster;
    }

    /// <summary>
    /// Starts all nodes, and lets time pass until they vote and have agreed on the group version.
    /// </summary>
    public void Form()
    {
        _nodes.ForEach(node => node.Start());
        RunUntil(() => _nodes.TrueForAll(node => node.Voters == _nodes.Count
            && node.Server.Host.GroupVersion == VersionLimit));
        RunFor(Settings.ElectionTimeout / 2);
    }

    /// <summary>
    /// Makes the running nodes apply the next entries by the rules of an earlier version, as in the replay of an old
    /// log. Only the leader that has raised the version keeps serving, and no node may restart.
    /// </summary>
    public void ApplyAsOf(int version)
    {
        RunFor(100); // the entries in flight are applied by the present rules
        foreach (SimulatedNode node in _nodes.Where(node => node.IsUp))
            node.Server.Context.Version = version;
    }

    /// <summary>Adds a node with an empty disk, which joins by itself once it is started.</summary>
    /// <param name="preparesFounder">Whether a lone node gets the raft.bootstrap that lets it grow.</param>
    public SimulatedNode AddNode(bool preparesFounder = true)
    {
        _nodes.Add(new SimulatedNode(this, _nodes.Count + 1));
        if (Founders == 1 && preparesFounder)
        {
            Founders = 2;
            _nodes[0].EditOptions();
        }

        return _nodes[^1];
    }

    public SimulatedNode AddOutsider()
    {
        _outsiders.Add(new SimulatedNode(this, FirstOutsiderId + _outsiders.Count));
        return _outsiders[^1];
    }

    /// <summary>Lets time pass until every running node has applied the leader's whole log.</summary>
    public void Converge() => RunUntil(() => CurrentLeader is { } leader
        && _nodes.TrueForAll(node => !node.IsUp || node.AppliedIndex == leader.LastIndex));

    public void OnStepped(SimulatedNode node)
    {
        if (node.Id < FirstOutsiderId)
            Stepped?.Invoke(node);
    }

    /// <exception cref="SimulationException">Two nodes have different states at the same index.</exception>
    public override void Dispose()
    {
        Stepped = null;
        try
        {
            if (ComparesStatesAtEnd && !Scheduler.IsStuck)
                CompareStates();
        }
        finally
        {
            ComparesStatesAtEnd = false;
            base.Dispose();
        }
    }

    /// <summary>
    /// A test sees only its client's node, so the others are checked here. Faults may still be active, and so a node
    /// that has not caught up within a heartbeat or two is left out.
    /// </summary>
    private void CompareStates()
    {
        if (_nodes.Count(node => node.IsLoaded) < 2)
            return;

        Scheduler.RunUntil(() => Replicas().All(group => group.DistinctBy(node => node.AppliedIndex).Count() == 1),
            Settings.ElectionTimeout / 4);
        foreach (SimulatedNode[] alike in Replicas()
            .SelectMany(group => group.Where(node => node.HasComparableState).GroupBy(node => node.AppliedIndex))
            .Select(group => group.ToArray()).Where(group => group.Length > 1))
        {
            var expected = StateDigest.Of(alike[0].Server.Context);
            foreach (SimulatedNode node in alike.Skip(1))
            {
                if (StateDigest.Of(node.Server.Context) is var actual && actual != expected)
                {
                    throw new SimulationException("replicas differ", $"n{node.Id} and n{alike[0].Id} at index "
                        + $"{node.AppliedIndex}: {actual.DescribeDifference(expected)}");
                }
            }
        }

        IEnumerable<IGrouping<string, SimulatedNode>> Replicas() =>
            _nodes.Where(node => node.IsLoaded).GroupBy(node => node.Server.Host.Self.ClusterId);
    }
}
