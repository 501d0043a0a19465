namespace Raft.Core.Tests.Harness;

/// <summary>
/// Simulates nodes, network, disks, clients and time on one thread, determined by one seed. A step is one event at one
/// node, and the checkers run after each step.
/// </summary>
internal sealed class SimulatedCluster
{
    private readonly PriorityQueue<SimulationEvent, long> _happenings = new();
    private readonly SortedDictionary<int, SimulatedNode> _nodes = [];
    private long _sequence;

    public SimulatedCluster(SimulationSettings settings, ITrace? trace = null)
    {
        Settings = settings;
        Options = settings.ToOptions();
        Trace = trace;
        trace?.Begin(this);
        Network = new SimulatedNetwork(this);
        Checks = new SafetyChecks(this);
        Clients = new SimulatedClients(this);
        for (int id = 1; id <= settings.Voters + settings.Spares; id++)
            _nodes.Add(id, new SimulatedNode(this, id));

        if (settings.Voters > 0)
            Found(settings.Voters);
    }

    public SimulationSettings Settings { get; private set; }

    public RaftOptions Options { get; }

    public ITrace? Trace { get; }

    public SimulatedNetwork Network { get; }

    public SafetyChecks Checks { get; }

    public SimulatedClients Clients { get; }

    public IEnumerable<SimulatedNode> Nodes => _nodes.Values;

    /// <summary>Simulated milliseconds since the start.</summary>
    public long Now { get; private set; }

    public long Steps { get; private set; }

    public SimulatedNode? Find(int id) => _nodes.GetValueOrDefault(id);

    /// <summary>The node that leads in the highest term, if one does.</summary>
    public SimulatedNode? Leader => _nodes.Values
        .Where(n => n.Server is { Role: RaftRole.Leader }).MaxBy(n => n.Server!.Term);

    /// <summary>The node that has ended the last <see cref="RunUntil"/>, if one has.</summary>
    public SimulatedNode? Recovering { get; private set; }

    /// <summary>Messages that were sent but not yet handled, including those queued at a paused node.</summary>
    public IEnumerable<Envelope> InFlight => _happenings.UnorderedItems
        .Select(h => SimulatedNetwork.CarriedBy(h.Element)).OfType<Envelope>().Concat(Nodes.SelectMany(n => n.Inbox));

    public void StartAll()
    {
        foreach (SimulatedNode node in _nodes.Values)
            node.Start();

        Clients.Begin();
    }

    public void After(long delay, SimulationEvent happening) =>
        _happenings.Enqueue(happening, ((Now + delay) << 32) | _sequence++);

    /// <summary>Lets simulated time pass, but only until a condition holds after a step.</summary>
    public void Run(long milliseconds, Func<bool>? isDone = null)
    {
        long end = Now + milliseconds;
        while (_happenings.TryPeek(out _, out long when) && (when >> 32) <= end)
        {
            Now = when >> 32;
            Steps++;
            _happenings.Dequeue().Happen();
            if (isDone?.Invoke() == true)
                return;
        }

        Now = end;
    }

    /// <summary>Lets time pass until a node enters a stage, and makes it <see cref="Recovering"/>.</summary>
    public void RunUntil(RecoveryStage stage, long mostMilliseconds)
    {
        SimulatedNode[] before = NodesInStage();
        Run(mostMilliseconds, () =>
        {
            SimulatedNode[] now = NodesInStage();
            Recovering = now.Except(before).FirstOrDefault();
            before = now;
            return Recovering is not null;
        });

        SimulatedNode[] NodesInStage() =>
            [.. Nodes.Where(node => node.IsUp && RecoveryStages.Of(node.Server, node.Machine.IsInstalling) == stage)];
    }

    /// <summary>Ends all network, disk and process faults, except that the given nodes stay down.</summary>
    public void Heal(IReadOnlyCollection<SimulatedNode> dead)
    {
        Settings = Settings with { MinSync = 0, MaxSync = 1, SlowSyncChance = 0, ApplyLag = 0, Writes = 0, Reads = 0 };
        Network.IsPerfect = true;
        Network.IsManual = false;
        Network.JoinAll();
        foreach (SimulatedNode node in _nodes.Values.Except(dead))
            node.Heal();
    }

    /// <summary>Writes the first entry, the configuration, to the disk of every initial member.</summary>
    private void Found(int voters)
    {
        ClusterConfiguration configuration = ClusterConfiguration.Empty;
        for (int id = 1; id <= voters; id++)
        {
            _nodes[id].IsWitness = id > voters - Settings.Witnesses;
            configuration = configuration.With(new Member(id, true, $"n{id}", _nodes[id].Disk.StoreId)
            {
                Role = _nodes[id].IsWitness ? MemberRole.Witness : MemberRole.Voter,
            });
        }

        LogEntry first = new(new EntryId(1, 1), EntryType.Configuration, 0, configuration.Encode());
        Checks.Found(first);
        for (int id = 1; id <= voters; id++)
        {
            _nodes[id].Disk.PersistTermAndVote(1, 0);
            _nodes[id].Disk.DurableLog.Append(first);
        }
    }
}
