using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Runs whole nodes of Raft.Storage with generated calls and faults, and checks every guarantee. One seed determines
/// the behaviour of disks, connections, threads and time.
/// </summary>
internal sealed class NodeWorld : SimulatedWorld
{
    /// <summary>The milliseconds after the first calls at which faults end.</summary>
    public const int FaultyMilliseconds = 8000;

    private NodeWorldSettings? _healed;

    /// <summary>Starts the nodes. Unless it is to happen under faults, time passes until they are a cluster.</summary>
    public NodeWorld(NodeWorldSettings settings)
        : base(settings)
    {
        Nodes = [.. Enumerable.Range(1, settings.Nodes).Select(id => new CheckedNode(this, id))];
        Array.ForEach(Nodes, node => node.Start());
        RunUntil(() => settings.FormsUnderFaults || Array.TrueForAll(Nodes, node => node.SeesAllMembers));
        Array.ForEach(Nodes, node => After(0, () => Call(node)));
        if (settings.FaultInterval > 0)
            After(Random.Next(settings.FaultInterval), KeepInjecting);

        if (settings.RepeatsFaults)
            Array.ForEach(Nodes, node => node.EnteredStage = stage => MaybeInjectAgain(node, stage));

        foreach (NodeFault fault in settings.Faults)
            After(fault.At, () => Inject(fault.Kind, this[fault.Node], fault.Other));

        if (settings.HasLongOutage)
            After(1000, () => Isolate(AnyNode(), until: Now + (1.5 * settings.Timeout)));
    }

    public override NodeWorldSettings Settings => _healed ?? (NodeWorldSettings)base.Settings;

    public EntryLedger Ledger { get; } = new();

    public CheckedNode[] Nodes { get; }

    public override IEnumerable<SimulatedMachine> Machines => Nodes;

    /// <summary>Whether fault injection has ended.</summary>
    public bool IsHealed => _healed is not null;

    /// <summary>How many faults were aimed at a stage of a recovery.</summary>
    public int RepeatedFaults { get; private set; }

    public CheckedNode this[int id] => Nodes[id - 1];

    /// <summary>Runs a simulation, ends its faults, and checks the result.</summary>
    /// <returns>The failure, or null.</returns>
    public static Exception? Play(NodeWorldSettings settings, TextWriter? trace = null)
    {
        Exception? first = null;
        try
        {
            using NodeWorld world = new(settings with { Trace = trace is null ? null : trace.WriteLine });
            try
            {
                world.RunFor(FaultyMilliseconds);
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

    public void After(int milliseconds, Action happens) =>
        Scheduler.After(TimeSpan.FromMilliseconds(milliseconds), null, happens);

    public bool Chance(int permille) => Random.Next(1000) < permille;

    /// <summary>Ends all faults, waits, and checks every guarantee.</summary>
    public void Finish()
    {
        WorldSettings quick = new();
        _healed = Settings with
        {
            NetworkLatency = quick.NetworkLatency,
            ThreadLatency = quick.ThreadLatency,
            LinkDelay = TimeSpan.Zero,
        };
        Network.Heal();
        Array.ForEach(Nodes, node => node.Heal());
        RunFor(Settings.Timeout + TimeSpan.FromSeconds(5));
        Array.ForEach(Nodes, node => Rule.Holds(node.Answers && node.SeesAllMembers, $"n{node.Id} does not recover"));
        new LatencyChecks(this).Judge();
        foreach (CheckedNode node in Nodes.Where(node => node.Answers))
            node.Clients.Write();

        RunFor(3000);
        foreach (CheckedNode node in Nodes)
        {
            Rule.Holds(node.IsUp, $"n{node.Id} is down at the end");
            Rule.Holds(node.Clients.Waiting == 0, $"n{node.Id} still owes {node.Clients.Waiting} answers");
            Ledger.CheckState($"n{node.Id} at the end", long.MaxValue, node.Machine.Values);
            (node.Machine as TypedListMachine)?.Verify((TypedListMachine)Nodes[0].Machine);
        }
    }

    private void Call(CheckedNode node)
    {
        if (IsHealed)
            return;

        // The callers pause for half of the time, so that faults also hit a quiescent cluster.
        bool isPausing = Settings.IdleHeartbeats > 0 && Now.TotalMilliseconds % 4000 >= 2000;
        if (node.Answers && !isPausing && node.Clients.Waiting < 40)
        {
            if (Chance(700))
                node.Clients.Write();
            else if (Chance(20))
                node.Clients.BackUp();
            else
                node.Clients.Read();
        }

        After(Random.Next(1, (2 * Settings.CallInterval) + 1), () => Call(node));
    }

    private CheckedNode AnyNode() => Nodes[Random.Next(Nodes.Length)];

    private void KeepInjecting()
    {
        if (IsHealed)
            return;

        InjectAnyKind(AnyNode());
        After(Random.Next(1, 2 * Settings.FaultInterval), KeepInjecting);
    }

    /// <summary>A fault makes nodes enter several stages, so only some of these may cause another.</summary>
    private void MaybeInjectAgain(CheckedNode recovering, RecoveryStage stage)
    {
        bool isRare = stage is RecoveryStage.SendingSnapshot or RecoveryStage.InstallingSnapshot;
        if (!Chance(isRare ? 400 : 120))
            return;

        After(Random.Next(10), () =>
        {
            if (IsHealed)
                return;

            RepeatedFaults++;
            InjectAnyKind(Chance(700) ? recovering : AnyNode());
        });
    }

    private void InjectAnyKind(CheckedNode node)
    {
        int other = Random.Next(1, Nodes.Length + 1);
        Inject(NodeFault.Kinds[Random.Next(NodeFault.Kinds.Count)], node, other);
    }

    private void Inject(NodeFaultKind kind, CheckedNode node, int other)
    {
        Trace($"fault: {kind} n{node.Id} n{other}");
        switch (kind)
        {
            case NodeFaultKind.Kill:
                node.Crash(CrashKind.Killed);
                break;
            case NodeFaultKind.TearWrites:
                node.Crash(CrashKind.Torn);
                break;
            case NodeFaultKind.CutPower:
                node.Disk.CutAt = node.Disk.Steps + Random.Next(1, 30);
                break;
            case NodeFaultKind.FailDisk:
                node.Disk.FailAt = node.Disk.Steps + Random.Next(1, 30);
                break;
            case NodeFaultKind.DamageFile:
                node.DamagedStart.Inject(this[other]);
                break;
            case NodeFaultKind.SlowDisk:
                node.SyncTime = TimeSpan.FromMilliseconds(Random.Next(20, 1000));
                After(Random.Next(50, 2000), () => node.SyncTime = TimeSpan.Zero);
                break;
            case NodeFaultKind.NarrowLink when other != node.Id:
                Network.Throttle(node.Id, other, bytesPerSecond: 100_000); // frames arrive in pieces
                break;
            case NodeFaultKind.Pause when node.Answers:
                node.PauseFor(Random.Next(20, 1500));
                break;
            case NodeFaultKind.Stop when node.Answers:
                node.BeginStop();
                break;
            case NodeFaultKind.BreakLink when other != node.Id:
                Network.Reset(node.Id, other);
                break;
            case NodeFaultKind.CutLink when other != node.Id:
                Cut(node.Id, other);
                break;
            case NodeFaultKind.Isolate:
                foreach (CheckedNode lost in Nodes.Where(lost => lost != node))
                {
                    Cut(node.Id, lost.Id);
                    Cut(lost.Id, node.Id);
                }

                break;
            default:
                node.Post(() => node.Node.Member.Step(server => server.TransferLeadership(0)));
                break;
        }
    }

    /// <summary>Keeps a node partitioned, although the end of another fault may reconnect it.</summary>
    private void Isolate(CheckedNode node, TimeSpan until)
    {
        if (Now >= until || IsHealed)
        {
            Network.Heal();
            return;
        }

        Network.Isolate(node.Id);
        After(50, () => Isolate(node, until));
    }

    /// <summary>A partition may break the connections, or only delay their frames.</summary>
    private void Cut(int from, int to)
    {
        Network.Cut(from, to);
        if (Chance(500))
            Network.Reset(from, to);

        After(Random.Next(50, 2000), () => Network.Join(from, to));
    }
}

/// <summary>The parameters of one run. Probabilities are in permille.</summary>
internal sealed record NodeWorldSettings : WorldSettings
{
    /// <summary>The remainder of the seed by this number selects the kind of state machine.</summary>
    public const int Kinds = 5;

    /// <summary>Beyond the blocks and windows of the log, which have 64 or 256 KB.</summary>
    public const int LargeWrite = 300_000;

    public NodeWorldSettings(int seed)
    {
        (Seed, ElectionTimeout, NetworkLatency, SyncLatency) = (seed, Ms(300), Ms(5), Ms(2));
        LongAppendBytes = LargeProposalBytes = 2000;
    }

    public int Nodes { get; init; } = 3;

    /// <summary>The callers' timeout.</summary>
    public TimeSpan Timeout { get; init; } = Ms(4000);

    /// <summary>Bytes of the log after which a snapshot is due.</summary>
    public int SnapshotInterval { get; init; } = 4000;

    /// <summary>Whether the last node holds the cluster at the protocol of the previous release.</summary>
    public bool AllowsDowngrade { get; init; }

    /// <summary>The longest delay of a few syncs, and of the thread pool.</summary>
    public TimeSpan SlowSync { get; init; } = Ms(20);

    /// <summary>Whether calls and faults begin at the first start, and not when the cluster has formed.</summary>
    public bool FormsUnderFaults { get; init; }

    /// <summary>Whether the state machines have databases of their own.</summary>
    public bool IsDurable => Seed % Kinds == 4;

    /// <summary>Whether the state machines have typed commands, state and timers.</summary>
    public bool IsTyped { get; init; }

    /// <summary>Whether most proposals have idempotency tokens.</summary>
    public bool HasTokens => IsDurable || Seed / 10 % 3 != 2;

    /// <summary>The delay of timers. For odd seeds it is so long that timers cannot mask another delay.</summary>
    public TimeSpan TimerDelay => Ms(Seed % 2 * 100);

    /// <summary>The limit on uncommitted bytes, beyond which a leader defers proposals.</summary>
    public int MaxUncommitted { get; init; } = 1_000_000;

    /// <summary>Milliseconds between two faults; 0: none.</summary>
    public int FaultInterval { get; init; } = 400;

    /// <summary>Faults at fixed times, besides the random ones.</summary>
    public IReadOnlyList<NodeFault> Faults { get; init; } = [];

    /// <summary>Whether further faults happen when a node enters a <see cref="RecoveryStage"/>.</summary>
    public bool RepeatsFaults { get; init; }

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
            RepeatsFaults = SuiteSeeds.RepeatsFaults(seed),
            Nodes = random.Next(5) switch { 0 => 5, 1 => 1, _ => 3 },
            SnapshotInterval = random.Next(3) switch { 0 => 1500, 1 => 6000, _ => 1_000_000 },
            NetworkLatency = Ms(random.Next(3) switch { 0 => 1, 1 => 8, _ => 40 }),
            SlowSync = Ms(random.Next(3) switch { 0 => 2, 1 => 30, _ => 400 }),
            FaultInterval = random.Next(4) switch { 0 => 150, 1 => 1000, _ => 400 },
            CallInterval = random.Next(3) switch { 0 => 3, 1 => 60, _ => 15 },
            MaxUncommitted = random.Next(3) switch { 0 => 500, 1 => 6000, _ => 1_000_000 },
            HasLongOutage = random.Next(8) == 0,
            IdleHeartbeats = random.Next(4) == 0 ? 2 : 0,
            AllowsDowngrade = random.Next(4) == 0,
            LinkDelay = Ms(random.Next(3) switch { 0 => 1, 1 => 10, _ => 0 }),
            HasLargeWrites = random.Next(3) == 0,
            ThreadLatency = Ms(random.Next(2) == 0 ? 0.1 : 2),
            BatchesSockets = random.Next(2) == 0,
            FormsUnderFaults = random.Next(4) == 0,
        };
    }

    private static TimeSpan Ms(double milliseconds) => TimeSpan.FromMilliseconds(milliseconds);
}
