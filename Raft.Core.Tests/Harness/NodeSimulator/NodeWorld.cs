using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Simulates complete Raft.Storage nodes, with logs, files and state machines, on one thread. One seed determines the
/// behaviour of disks, connections and time.
/// </summary>
internal sealed class NodeWorld : IDisposable
{
    /// <summary>The milliseconds since the start at which faults begin.</summary>
    public const int FirstFault = 500;

    /// <summary>The milliseconds since the start at which faults end.</summary>
    public const int FaultyMilliseconds = 8000;

    private readonly PriorityQueue<Action, (long When, long Sequence)> _events = new();
    private long _sequence;

    /// <param name="settings">The parameters of the run.</param>
    /// <param name="trace">Receives the trace of events.</param>
    public NodeWorld(NodeWorldSettings settings, TextWriter? trace = null)
    {
        Settings = settings;
        Trace = trace;
        Random = new Random(settings.Seed);
        Network = new NodeNetworkModel(this);
        Nodes = [.. Enumerable.Range(1, settings.Nodes).Select(id => new SimulatedProcess(this, id))];
        foreach (SimulatedProcess node in Nodes)
        {
            node.Start();
            After(100, () => Call(node));
        }

        if (settings.FaultInterval > 0)
            After(FirstFault, Fail);

        foreach (NodeFault fault in settings.Faults)
            After(fault.At, () => Inject(fault.Kind, this[fault.Node], fault.Other));

        if (settings.HasLongOutage)
            After(1000, () => Isolate(Nodes[Random.Next(Nodes.Length)], until: Now + settings.Timeout + 2000));
    }

    public NodeWorldSettings Settings { get; }

    public TextWriter? Trace { get; }

    public Random Random { get; }

    public NodeNetworkModel Network { get; }

    public EntryLedger Ledger { get; } = new();

    public SimulatedProcess[] Nodes { get; }

    /// <summary>Milliseconds since the start.</summary>
    public long Now { get; private set; }

    /// <summary>Whether fault injection has ended.</summary>
    public bool IsHealed { get; private set; }

    public SimulatedProcess this[int id] => Nodes[id - 1];

    /// <summary>Runs a simulation, ends its faults, and checks the result.</summary>
    /// <returns>The failure, or null.</returns>
    public static Exception? Play(NodeWorldSettings settings, TextWriter? trace = null)
    {
        Exception? first = null;
        try
        {
            using NodeWorld world = new(settings, trace);
            try
            {
                world.Run(FaultyMilliseconds);
                world.Finish();
            }
            catch (Exception exception)
            {
                first = exception; // disposing during faults may fail too
            }
        }
        catch (Exception exception)
        {
            first ??= exception;
        }

        return first;
    }

    public void After(long delay, Action happens) => _events.Enqueue(happens, (Now + delay, _sequence++));

    public void Run(long milliseconds)
    {
        long end = Now + milliseconds;
        while (_events.TryPeek(out _, out (long When, long) next) && next.When <= end)
        {
            Now = next.When;
            _events.Dequeue()();
        }

        Now = end;
    }

    /// <summary>Draws a network delay in milliseconds.</summary>
    public int NextLatency() => IsHealed ? Random.Next(2) : Settings.Distance + Random.Next(Settings.MaxLatency + 1);

    public bool Chance(int permille) => Random.Next(1000) < permille;

    public void Dispose()
    {
        foreach (SimulatedProcess node in Nodes)
            node.Dispose();
    }

    private void Call(SimulatedProcess node)
    {
        if (node.Answers)
        {
            node.Clients.CollectResults();
            node.Clients.FireTimers();

            // The callers pause for half of the time, so that faults also hit a quiescent cluster.
            bool isPausing = Settings.IdleHeartbeats > 0 && Now % 4000 >= 2000;
            if (!IsHealed && !isPausing && node.Clients.Waiting < 40)
            {
                if (Chance(700))
                    node.Clients.Write();
                else if (Chance(20))
                    node.Clients.BackUp();
                else
                    node.Clients.Read();
            }
        }

        After(Random.Next(1, (2 * Settings.CallInterval) + 1), () => Call(node));
    }

    private void Fail()
    {
        if (IsHealed)
            return;

        SimulatedProcess node = Nodes[Random.Next(Nodes.Length)];
        int other = Random.Next(1, Nodes.Length + 1);
        Inject(NodeFault.Kinds[Random.Next(NodeFault.Kinds.Count)], node, other);
        After(Random.Next(1, 2 * Settings.FaultInterval), Fail);
    }

    private void Inject(NodeFaultKind kind, SimulatedProcess node, int other)
    {
        switch (kind)
        {
            case NodeFaultKind.Kill:
                node.Crash(CrashKind.Killed);
                break;
            case NodeFaultKind.TearWrites:
                node.Crash(CrashKind.Torn);
                break;
            case NodeFaultKind.CutPower:
                node.CutPowerAt(Random.Next(1, 30));
                break;
            case NodeFaultKind.FailDisk:
                node.FailDiskAt(Random.Next(1, 30));
                break;
            case NodeFaultKind.Pause:
                node.Pause(Random.Next(20, 1500));
                break;
            case NodeFaultKind.BreakLink when other != node.Id:
                node.Links?.Break(other);
                break;
            case NodeFaultKind.CutLink when other != node.Id:
                Cut(node.Id, other);
                break;
            case NodeFaultKind.Isolate:
                foreach (SimulatedProcess lost in Nodes.Where(lost => lost != node))
                {
                    Cut(node.Id, lost.Id);
                    Cut(lost.Id, node.Id);
                }

                break;
            default:
                node.Do(member => member.Step(server => server.TransferLeadership(0)));
                break;
        }
    }

    /// <summary>Keeps a node partitioned, although the end of another fault may reconnect it.</summary>
    private void Isolate(SimulatedProcess node, long until)
    {
        if (Now >= until || IsHealed)
        {
            Network.Heal();
            return;
        }

        foreach (SimulatedProcess other in Nodes.Where(other => other != node))
        {
            Network.Cut(node.Id, other.Id, breaks: true);
            Network.Cut(other.Id, node.Id, breaks: true);
        }

        After(50, () => Isolate(node, until));
    }

    private void Cut(int from, int to)
    {
        Network.Cut(from, to, breaks: Chance(500));
        After(Random.Next(50, 2000), () => Network.Join(from, to));
    }

    /// <summary>Ends all faults, waits, and checks every guarantee.</summary>
    public void Finish()
    {
        IsHealed = true;
        Network.Heal();
        foreach (SimulatedProcess node in Nodes)
            node.Heal();

        Run(Settings.Timeout + 5000);
        new LatencyChecks(this).Judge();
        foreach (SimulatedProcess node in Nodes)
            node.Clients.Write();

        Run(3000);
        foreach (SimulatedProcess node in Nodes)
        {
            Rule.Holds(node.IsUp, $"n{node.Id} is down at the end");
            Rule.Holds(node.Clients.Waiting == 0, $"n{node.Id} still owes {node.Clients.Waiting} answers");
            Ledger.CheckState($"n{node.Id} at the end", long.MaxValue, node.Machine.Values);
            (node.Machine as TypedListMachine)?.Verify((TypedListMachine)Nodes[0].Machine);
        }
    }
}

/// <summary>The parameters of one run. Probabilities are in permille.</summary>
internal sealed record NodeWorldSettings(int Seed)
{
    /// <summary>The remainder of the seed by this number selects the kind of state machine.</summary>
    public const int Kinds = 5;

    /// <summary>Beyond the blocks and windows of the log, which have 64 or 256 KB.</summary>
    public const int LargeWrite = 300_000;

    public int Nodes { get; init; } = 3;

    /// <summary>The callers' timeout in milliseconds.</summary>
    public int Timeout { get; init; } = 4000;

    public int ElectionTimeout { get; init; } = 300;

    /// <summary>Bytes of the log after which a snapshot is due.</summary>
    public int SnapshotInterval { get; init; } = 4000;

    public int MaxLatency { get; init; } = 5;

    /// <summary>Milliseconds that every frame takes in addition to its random latency.</summary>
    public int Distance { get; init; }

    /// <summary>The protocol version that each node sees in its peers.</summary>
    public int Protocol { get; init; } = NodeCodec.Version;

    public int SlowSync { get; init; } = 20;

    /// <summary>Whether the state machines have databases of their own.</summary>
    public bool IsDurable => Seed % Kinds == 4;

    /// <summary>Whether the state machines have typed commands, state and timers.</summary>
    public bool IsTyped { get; init; }

    /// <summary>Whether most proposals have idempotency tokens.</summary>
    public bool HasTokens => IsDurable || Seed / 10 % 3 != 2;

    /// <summary>The delay of timers. For odd seeds it is so long that timers cannot mask another delay.</summary>
    public int TimerDelay => Seed % 2 * 100;

    /// <summary>The limit on uncommitted bytes, beyond which a leader defers proposals.</summary>
    public int MaxUncommitted { get; init; } = 1_000_000;

    /// <summary>Milliseconds between two faults; 0: none.</summary>
    public int FaultInterval { get; init; } = 400;

    /// <summary>Faults at fixed times, besides the random ones.</summary>
    public IReadOnlyList<NodeFault> Faults { get; init; } = [];

    /// <summary>Whether a node is without a leader for longer than the callers' timeout.</summary>
    public bool HasLongOutage { get; init; }

    /// <summary>The idle heartbeat interval, in election timeouts; 0: none.</summary>
    public int IdleHeartbeats { get; init; }

    /// <summary>Milliseconds between two calls at a node.</summary>
    public int CallInterval { get; init; } = 15;

    /// <summary>Whether entries are too short to fill an append, whose limit is tiny here.</summary>
    public bool HasOnlyShortWrites { get; init; }

    /// <summary>Whether a few entries have up to <see cref="LargeWrite"/> bytes.</summary>
    public bool HasLargeWrites { get; init; }

    /// <summary>Derives settings from a seed.</summary>
    public static NodeWorldSettings Draw(int seed)
    {
        Random random = new(seed * 31);
        return new NodeWorldSettings(seed)
        {
            IsTyped = seed % Kinds == 3,
            Nodes = random.Next(5) switch { 0 => 5, 1 => 1, _ => 3 },
            SnapshotInterval = random.Next(3) switch { 0 => 1500, 1 => 6000, _ => 1_000_000 },
            MaxLatency = random.Next(3) switch { 0 => 1, 1 => 8, _ => 40 },
            SlowSync = random.Next(3) switch { 0 => 2, 1 => 30, _ => 400 },
            FaultInterval = random.Next(4) switch { 0 => 150, 1 => 1000, _ => 400 },
            CallInterval = random.Next(3) switch { 0 => 3, 1 => 60, _ => 15 },
            MaxUncommitted = random.Next(3) switch { 0 => 500, 1 => 6000, _ => 1_000_000 },
            HasLongOutage = random.Next(8) == 0,
            IdleHeartbeats = random.Next(4) == 0 ? 2 : 0,
            Protocol = random.Next(4) == 0 ? NodeCodec.HeadersVersion : NodeCodec.Version,
            Distance = random.Next(3) switch { 0 => 1, 1 => 10, _ => 0 },
            HasLargeWrites = random.Next(3) == 0,
        };
    }
}
