using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// Makes the schedule of a shape: traffic of clients at all nodes, through several episodes of faults.
/// </summary>
internal sealed class ServerScheduleGenerator
{
    /// <summary>
    /// From this seed on, schedules repeat faults, and every fourth has proxies. Tests and planted bugs use the others.
    /// </summary>
    public const int FirstProxySeed = 1000, ProxySeedStep = 4;

    private const int Millisecond = 1000;
    private const int Election = 200 * Millisecond;
    private const string Recovering = StagedFaults.Recovering;

    private static readonly (Features, Episode)[] EpisodesOfFeatures =
    [
        (Features.RollingRestarts, Episode.RollingRestart), (Features.Administration, Episode.Administer),
        (Features.Replacements, Episode.ReplaceNode),
        (Features.Proxy, Episode.FailBehindProxy), (Features.Proxy, Episode.FailBehindProxy),
    ];

    private readonly ScheduleShape _shape;
    private readonly Random _random;
    private readonly Workload _workload;
    private readonly Races _races;
    private readonly List<ServerStep> _steps = [];
    private readonly List<string> _clients;

    // The rest of what a client has begun to send, such as the transaction after a WATCH.
    private readonly Dictionary<string, Request[]> _unsent = [];
    private readonly int _nodes;
    private int _added;

    private ServerScheduleGenerator(ScheduleShape shape)
    {
        _shape = shape;
        _random = new Random(~shape.Seed);
        _nodes = GeneratedRun.SettingsOf(shape.Seed).Nodes;
        _workload = new Workload(shape.Seed, _random, shape.Features);
        _races = new Races(_random, GeneratedRun.SettingsOf(shape.Seed), Add);
        _clients = [.. Enumerable.Range(1, shape.Clients).Select(number => $"{Workload.General}{number}")];
        if (_random.Next(3) == 0)
            _clients.AddRange($"{Workload.Restricted}1", $"{Workload.Restricted}2", $"{Workload.Administrator}1");

        if (_random.Next(3) == 0)
            _clients.AddRange($"{Workload.Subscriber}1", $"{Workload.Tracker}1");
    }

    public static ServerSchedule Generate(int seed)
    {
        ScheduleShape shape = ScheduleShape.Of(seed) with { RepeatsFaults = seed >= FirstProxySeed };
        bool hasProxies = seed >= FirstProxySeed && seed % ProxySeedStep == 0;
        if (!hasProxies)
            return Generate(shape);

        Features groups = seed % (3 * ProxySeedStep) == 0 ? Features.Groups : Features.None;
        return Generate(shape with { Features = shape.Features | Features.Proxy | groups });
    }

    public static ServerSchedule Generate(int seed, Features features) =>
        Generate(ScheduleShape.Of(seed) with { Features = features });

    public static ServerSchedule Generate(ScheduleShape shape)
    {
        Features features = Swarm.Supported(shape.Features);
        List<ServerStep> steps = new ServerScheduleGenerator(shape with { Features = features }).Generate();
        return new ServerSchedule(shape.Seed, DataFeatures.AddTo(steps, shape.Seed, features)) { Features = features };
    }

    private List<ServerStep> Generate()
    {
        _steps.Add(new ServerStep("send", $"{Workload.Administrator}1") { Requests = _workload.Setup });
        Add($"run {50 * Millisecond}");
        _clients.ForEach(client => Add($"connect {client} {AnyNode()}"));
        if (Has(Features.Subscribers))
            AddSubscribers();

        if (_random.Next(4) == 0)
            Add($"skew {Follower()} {Pick(-3000, -200, 200, 3000)}");

        Traffic(Election, 60);
        List<Episode> episodes = [.. _shape.Episodes];
        foreach ((Features feature, Episode episode) in EpisodesOfFeatures)
        {
            if (Has(feature))
                InsertEpisode(episode);
        }

        if (_shape.RepeatsFaults)
            InsertEpisode(Episode.FailAgain);
        if (_shape.RepeatsFaults && Has(Features.Proxy))
            InsertEpisode(Episode.MoveAgain);

        foreach (Episode episode in episodes)
        {
            ActionOf(episode)();
            Traffic(_random.Next(Election), 30);
            if (_random.Next(5) > 0)
                Add("heal");

            Traffic(_random.Next(3 * Election), 60);
        }

        if (_shape.DamagesDisks)
        {
            DamageDisks(ActionOf(Pick(_shape.Episodes)));
            LoseFiles();
        }

        for (int count = Has(Features.FatalEntries) ? _random.Next(1, 3) : 0; count > 0; count--)
            InsertFatalRequest(count);

        if (Has(Features.Upgrade))
        {
            // Two steps at one place skip a version.
            int place = _random.Next(_steps.Count);
            _steps.Insert(place, new ServerStep("upgrade"));
            _steps.Insert(Pick(place, _random.Next(_steps.Count)), new ServerStep("upgrade"));
        }

        if (Has(Features.Rotation) && (Has(Features.Password) || Has(Features.NodeUser)))
            InsertAnywhere("procedure rotate leader");

        for (int count = Has(Features.Names) ? _random.Next(4) : 0; count > 0; count--)
            InsertAnywhere($"name-servers {Pick("slow", "dead")} {Pick(0, 100, 700, 1500)}");

        return _steps;

        void InsertEpisode(Episode episode) => episodes.Insert(_random.Next(episodes.Count + 1), episode);
    }

    private Action ActionOf(Episode episode) => episode switch
    {
        Episode.CleanStop => CleanStop,
        Episode.LoseLeader => LoseLeader,
        Episode.InstallSnapshot => InstallSnapshot,
        Episode.OverlapSnapshots => OverlapSnapshots,
        Episode.LateFrames => LateFrames,
        Episode.Lag => Lag,
        Episode.Limp => Limp,
        Episode.ElectOnSlowDisks => ElectOnSlowDisks,
        Episode.LoseMajority => LoseMajority,
        Episode.FailBehindProxy => FailBehindProxy,
        Episode.FailAgain => FailAgain,
        Episode.MoveAgain => MoveAgain,
        Episode.Disks => Disks,
        Episode.Restart => Restart,
        Episode.Links => Links,
        Episode.Settings => Settings,
        Episode.ReplaceNode => ReplaceNode,
        Episode.RollingRestart => RollingRestart,
        Episode.Administer => Administer,
        Episode.Transfer => () => Add($"transfer {Follower()}"),
        Episode.JobsOfDepartingWorkers => _races.JobsOfDepartingWorkers,
        Episode.WritesBeforeExec => _races.WritesBeforeExec,
        Episode.SnapshotUnderClient => () => _races.SnapshotUnderClient(Has(Features.LittleMemory) ? 9000 : 900_000),
        Episode.ReadThatNeedsAnEntry => _races.ReadThatNeedsAnEntry,
        Episode.WaitWithoutMajority => _races.WaitWithoutMajority,
        Episode.NearMisses => _races.NearMisses,
        Episode.JobsThroughOutage => _races.JobsThroughOutage,
        Episode.PublishAfterSubscribe => _races.PublishAfterSubscribe,
        Episode.LargeValueOnNarrowLinks => _races.LargeValueOnNarrowLinks,
        Episode.JobsInSnapshot => _races.JobsInSnapshot,
        Episode.CommitAtFollower => _races.CommitAtFollower,
        Episode.ReadsAtDeposedLeader => _races.ReadsAtDeposedLeader,
        Episode.UncommittedEntries => _races.UncommittedEntries,
        _ => throw new ArgumentOutOfRangeException(nameof(episode)),
    };

    private bool Has(Features feature) => _shape.Features.HasFlag(feature);

    private T Pick<T>(params T[] choices) => choices[_random.Next(choices.Length)];

    private void Add(string line) => _steps.Add(ServerStep.Parse(line));

    private void Send(string client, params Request[] requests) =>
        _steps.Add(new ServerStep("send", client) { Requests = requests });

    private void InsertAnywhere(string line) => _steps.Insert(_random.Next(_steps.Count), ServerStep.Parse(line));

    /// <summary>A write that no node survives, alone or between others with which it shares an entry.</summary>
    private void InsertFatalRequest(int number)
    {
        string name = $"{Workload.General}-fatal{number}";
        Request fatal = new("SET", FatalEntries.Prefix + Pick("throw", "oom", "hang"), name);
        Request[] requests = Pick<Request[]>([fatal], [new("SET", name, "before"), fatal, new("SET", name, "after")]);
        _steps.InsertRange(_random.Next(2, _steps.Count),
            [ServerStep.Parse($"connect {name} {AnyNode()}"), new ServerStep("send", name) { Requests = requests }]);
    }

    private string AnyNode() => $"{_random.Next(_nodes) + 1}";

    private string Follower() => $"f{_random.Next(_nodes - 1) + 1}";

    private string Victim() => _random.Next(2) == 0 ? "leader" : Follower();

    private string Crash(string node) =>
        $"crash {node} {Pick(CrashKind.Killed, CrashKind.Killed, CrashKind.Lost, CrashKind.Torn)}";

    /// <summary>So many actions of clients over so many microseconds, in bursts.</summary>
    private void Traffic(int duration, int actions)
    {
        actions = Math.Max(1, actions * _shape.TrafficPercent / 100);
        while (actions > 0)
        {
            int burst = Math.Min(actions, _random.Next(1, 12));
            int pause = (int)((long)duration * burst / actions);
            (actions, duration) = (actions - burst, duration - pause);
            while (burst-- > 0)
                Act(_clients[_random.Next(_clients.Count)]);

            Operate();
            Add($"run {pause}");
        }
    }

    private void AddSubscribers()
    {
        string crowded = AnyNode();
        for (int number = _random.Next(2, 6); number > 1; number--)
        {
            _clients.Add($"{Workload.Subscriber}{number}");
            Add($"connect {_clients[^1]} {Pick(crowded, crowded, AnyNode())}");
        }
    }

    /// <summary>What operators do at any time, also during faults.</summary>
    private void Operate()
    {
        if (Has(Features.Administration) && _random.Next(4) == 0)
            Add($"inspect {AnyNode()} {Pick(Operators.Harmless)}");

        if (Has(Features.MixedOptions) && _random.Next(20) == 0)
            Add($"config-set {AnyNode()} {Swarm.DrawOption(_random)}");

        if (Has(Features.BusyScripts) && _random.Next(3) == 0)
            Add($"inspect {Victim()} SCRIPT KILL");

        if (Has(Features.ClientControl) && _random.Next(5) == 0)
        {
            string about = $"about {_clients[_random.Next(_clients.Count)]} {AnyNode()} CLIENT";
            Add(Pick($"{about} KILL ID #", $"{about} UNBLOCK #", $"{about} UNBLOCK # ERROR",
                $"inspect {AnyNode()} CLIENT PAUSE {Pick(1, 20, 150)} {Pick("WRITE", "ALL")}",
                $"inspect {Victim()} {Pick("SCRIPT", "FUNCTION")} KILL"));
        }
    }

    private void Act(string client)
    {
        int choice = _random.Next(100);
        if (choice < 5)
        {
            _unsent.Remove(client);
            if (choice == 1)
                Add($"abort {client}");

            Add(choice == 0 ? $"close {client}" : $"connect {client} {AnyNode()}");
        }
        else if (choice < 9)
        {
            Add($"{(choice == 5 ? "stop" : "resume")}-reading {client}");
        }
        else
        {
            int count = client[0] == Workload.Administrator ? 1 : _random.Next(1, _shape.Pipeline + 1);
            Request[] requests = _unsent.Remove(client, out Request[]? rest)
                ? rest : [.. Enumerable.Range(0, count).SelectMany(_ => _workload.Next(client))];
            int watch = Array.FindLastIndex(requests, request => request.Args[0].AsSpan().SequenceEqual("TYPE"u8));
            if (rest is null && watch > 0 && requests[watch - 1].Name == "watch" && _random.Next(3) > 0)
            {
                bool repeatsWatch = _shape.RepeatsFaults && _random.Next(3) == 0;
                _unsent[client] = requests[(repeatsWatch ? watch - 1 : watch)..];
                requests = requests[..watch];
            }

            Send(client, requests);
        }
    }

    private void LoseLeader()
    {
        Traffic(2 * Millisecond, 10);
        Add(Pick("isolate leader", "isolate leader", Crash("leader"), "pause leader", $"isolate leader {Follower()}"));
        Traffic(_random.Next(Election, 4 * Election), 50);
    }

    /// <summary>A follower that keeps its clients misses entries that are then compacted.</summary>
    private void InstallSnapshot() => InstallSnapshot(AnyNode());

    private void InstallSnapshot(string victim)
    {
        Add(Pick($"isolate {victim}", $"isolate {victim}", $"pause {victim}"));
        Traffic(3 * Election, 50);
        for (int node = 1; node <= _nodes; node++)
        {
            if ($"{node}" != victim)
                Add($"compact {node}");

            Add($"reset {node} {victim}");
        }

        Traffic(Election / 2, 20);
        if (_random.Next(2) == 0)
            Add($"stall-loading {victim}");

        Add($"reconnect {victim}");
        Traffic(Election, 50);
    }

    /// <summary>
    /// While a node writes its snapshot, keys change and the leader's snapshot may arrive. The power may fail when the
    /// node goes on.
    /// </summary>
    private void OverlapSnapshots()
    {
        string victim = AnyNode();
        Add($"stall-saving {victim}");
        Add($"compact {victim}");
        Traffic(Election / 2, 30);
        Pick(() => InstallSnapshot(victim), () => InstallSnapshot(victim), () => Add($"compact {victim}"), Restart)();
        Add("heal");
        if (_random.Next(2) == 0)
            Add($"cut-power {victim} {_random.Next(1, 20)}");
    }

    /// <summary>What a node sent before it was killed arrives after its restart.</summary>
    private void LateFrames()
    {
        string victim = Follower();
        Add($"hold {victim} leader");
        Traffic(20 * Millisecond, 15);
        Add($"crash {victim} Killed");
        Add($"start {victim}");
        Traffic(2 * Election, 40);
        Add($"reconnect {victim}");
        Traffic(10 * Millisecond, 15);
        if (_random.Next(2) == 0)
            InstallSnapshot();
    }

    private void Lag()
    {
        Add(Pick($"withhold-entries {Follower()}", $"stall-apply {Victim()}",
            $"delay leader {Follower()} {Pick(10, 50, 150)}", $"throttle leader {Follower()} {Pick(50_000, 500_000)}",
            $"slow-disk {Victim()} {Pick(10, 100, 500)}"));
        Traffic(_random.Next(3 * Election), 60);
    }

    /// <summary>In a calm cluster, one node's disk, processor or links are slow, or all disks are.</summary>
    private void Limp()
    {
        Add("heal");
        Traffic(6 * Election, 10);
        int kind = _random.Next(4);
        if (kind == 3)
        {
            SlowDownAllDisks();
            Add("allow-elections 0");
        }
        else
        {
            string victim = Victim();
            int syncTime = Pick(10, 180, 600, -1);
            Add(kind switch
            {
                0 => $"slow-syncs {victim} {syncTime}",
                1 => Pick($"limit-processor {victim} 16 4", $"limit-processor {victim} 120 280",
                    $"slow-processor {victim} {Pick(200, 1000)}"),
                _ => Pick($"lose-packets {victim} {Pick(2, 10, 30)}", $"delay-links {victim} {Pick(10, 40)}",
                    $"narrow-links {victim} {Pick(100_000, 500_000)}"),
            });

            // A slow leader's disk matters only if it hangs. A deposed leader may win once more while it still limps.
            Add($"allow-elections {(victim != "leader" ? 0 : kind > 0 ? 3 : syncTime < 0 ? 1 : 0)}");
        }

        // The longest time is enough for a slow leader to be replaced.
        Traffic(Pick(4, 10, 45) * Election, 80);
        Add("heal");
    }

    /// <summary>Votes take long to save, and the power may fail meanwhile.</summary>
    private void ElectOnSlowDisks()
    {
        SlowDownAllDisks();
        Add($"slow-syncs {AnyNode()} {Pick(0, 20, 600, -1)}");
        Add(Pick("isolate leader", Crash("leader"), $"transfer {Follower()}"));
        Traffic(_random.Next(12 * Election), 30);
        if (_random.Next(2) == 0)
        {
            string victim = AnyNode();
            Add(Crash(victim));
            Add($"start {victim}");
            Traffic(_random.Next(12 * Election), 15);
        }
    }

    /// <summary>Nodes or the links to them fail under traffic, often just after they have lost replies.</summary>
    private void FailBehindProxy()
    {
        for (int count = _random.Next(1, 4); count > 0; count--)
        {
            string victim = AnyNode(), proxy = $"proxy {victim}";
            if (_random.Next(2) == 0)
                Add($"{proxy} {Pick("cut-replies", "cut-replies", "hold")}");

            Traffic(_random.Next(30 * Millisecond), 30);
            Add(Pick($"{proxy} reset", $"{proxy} reset", $"{proxy} close", $"{proxy} cut", $"{proxy} stall",
                $"{proxy} skew {Pick(-3600, -5, 5)}", Crash(victim), $"pause {victim}", $"stop {victim}"));

            // The proxy leaves a silent node after six election timeouts, and must have done so after fifteen.
            Traffic(Pick(1, 9, 9, 20) * Election, 30);
            Add("heal");
            Traffic(_random.Next(Election), 10);
        }
    }

    /// <summary>A second fault hits a restart, an election or the transfer of a snapshot.</summary>
    private void FailAgain()
    {
        for (int count = _random.Next(1, 4); count > 0; count--)
        {
            Add("heal");
            Traffic(2 * Election, 10);
            Pick<Action>(DisturbRestart, DisturbElection, DisturbSnapshotTransfer)();
            Traffic(2 * Election, 20);
        }
    }

    private void DisturbRestart()
    {
        string victim = AnyNode();
        Add(Crash(victim));
        Traffic(Election, 20);
        AddStaged([RecoveryStage.Starting, RecoveryStage.Leaderless, RecoveryStage.Following],
            Crash(Recovering), Crash("leader"), $"cut-power {Recovering} {_random.Next(1, 10)}", $"stop {Recovering}");
        Add($"start {victim}");
    }

    private void DisturbElection()
    {
        AddStaged([RecoveryStage.Campaigning, RecoveryStage.Leading, RecoveryStage.Following],
            Crash(Recovering), $"isolate {Recovering}", $"pause {Recovering}", $"transfer {Follower()}");
        LoseLeader();
    }

    private void DisturbSnapshotTransfer()
    {
        string victim = AnyNode();
        AddStaged([RecoveryStage.SendingSnapshot, RecoveryStage.InstallingSnapshot],
            Crash(victim), Crash("leader"), $"reset leader {victim}", "compact leader", $"transfer {Follower()}");
        InstallSnapshot(victim);
    }

    private void AddStaged(RecoveryStage[] stages, params string[] faults) =>
        Add($"at {Pick(stages)} {_random.Next(Pick(1, 2, 20) * Millisecond)} {Pick(faults)}");

    /// <summary>
    /// The links that take clients over fail a few messages later. One client watches a key throughout.
    /// </summary>
    private void MoveAgain()
    {
        for (int count = _random.Next(2, 4); count > 0; count--)
        {
            string victim = AnyNode(), watcher = $"{Workload.General}-watcher{count}";
            Request[] optimistic = _workload.Optimistic();
            Add("heal");
            Add($"connect {watcher} {victim}");
            Watch(watcher, optimistic[0]);
            Add($"proxy {victim} cut-replies");
            Traffic(_random.Next(30 * Millisecond), 40);
            for (int node = 1; node <= _nodes; node++)
            {
                IEnumerable<int> limits = Enumerable.Range(0, Pick(1, 1, 2)).Select(_ => _random.Next(Pick(6, 15, 40)));
                Add($"proxy {node} fail-after {Pick(Enum.GetValues<LinkUnit>())} {string.Join(' ', limits)}");
            }

            Add(Pick($"proxy {victim} reset", Crash(victim), Crash(victim), $"stop {victim}"));
            Traffic(Pick(2, 9) * Election, 20);
            Send(watcher, optimistic[1..]);
            Traffic(Election, 10);
        }
    }

    /// <summary>The key may then change, the WATCH may be repeated, and the journal may overflow.</summary>
    private void Watch(string watcher, Request watch)
    {
        string rival = $"{Workload.General}-rival1";
        const Features limitsScripts = Features.TinyLimits | Features.BusyScripts | Features.LittleMemory;
        Send(watcher, watch);
        Traffic(Election, 5);
        if (_random.Next(2) == 0)
            Send(rival, _workload.ChangeOf(watch));

        Traffic(Election / 4, 5);
        if (_random.Next(2) == 0)
            Send(watcher, watch);

        bool mayOverflow =
            Swarm.HasSmallestHistory(_shape.Seed, _shape.Features) && (_shape.Features & limitsScripts) == 0;
        if (mayOverflow && _random.Next(2) == 0)
            Send(rival, _workload.FillJournal());

        Traffic(Election / 4, 5);
    }

    private void SlowDownAllDisks()
    {
        int syncTime = Pick(50, 120, 240, 600);
        for (int node = 1; node <= _nodes; node++)
            Add($"slow-syncs {node} {syncTime}");
    }

    /// <summary>Long enough for every deadline to pass.</summary>
    private void LoseMajority()
    {
        if (_random.Next(2) == 0)
        {
            Add($"cut {Follower()} leader");
        }
        else
        {
            for (int node = 1; node <= _nodes; node++)
                Add($"isolate {node}");
        }

        Traffic(2 * Election, 40);
        Traffic(Pick(3, 6, 30) * Election, 30);
    }

    private void Disks()
    {
        int free = Pick(200_000, 600_000, 1_100_000);
        for (int count = Pick(1, _nodes); count > 0; count--)
            Add($"fill-disk {AnyNode()} {free}");

        Add(Pick($"fail-disk {Victim()} {_random.Next(1, 20)}", $"cut-power {Victim()} {_random.Next(1, 20)}",
            "isolate leader"));
        Traffic(3 * Election, 50);
    }

    /// <summary>Bits flip on one disk or on several, during another episode. Then all nodes may lose power.</summary>
    private void DamageDisks(Action meanwhile)
    {
        for (int count = Pick(1, 2, 3 * _nodes); count > 0; count--)
        {
            Add($"flip-bit {AnyNode()} {Pick([DamagedFile.Log, .. Enum.GetValues<DamagedFile>()])} {_random.Next()}");
            Traffic(_random.Next(Election / 2), 5);
        }

        meanwhile();
        Add("heal");
        Traffic(_random.Next(6 * Election), 40);
        for (int node = Pick(0, _nodes); node > 0; node--)
            Add($"crash {node} {Pick(CrashKind.Lost, CrashKind.Torn)}");
    }

    /// <summary>A node loses a part of its files while only it and the absent leader have the last writes.</summary>
    private void LoseFiles()
    {
        Add("heal");
        Traffic(3 * Election, 10);
        Add("copy-files f1");
        Add("compact f1");
        Add("isolate f2");
        Traffic(Election / 2, 20);
        Add($"lose-file f1 {Pick(Enum.GetValues<FileFault>())} {_random.Next()}");
        Add($"crash leader {CrashKind.Killed}");
        Add("reconnect 1");
        Traffic(3 * Election, 10);
    }

    private void Restart()
    {
        Add($"compact {AnyNode()}");
        Traffic(_random.Next(20 * Millisecond), 15);
        for (int count = Pick(1, 1, 2, 2 * _nodes); count > 0; count--)
            Add(Crash(AnyNode()));
    }

    private void CleanStop()
    {
        Traffic(2 * Millisecond, 10);
        Add($"stop {Victim()}");
        Traffic(10 * Millisecond, 20);
        Traffic(_random.Next(3 * Election), 30);
    }

    private void RollingRestart()
    {
        for (int node = 1; node <= _nodes; node++)
        {
            Add($"stop {node}");
            Traffic(10 * Millisecond, 10);
            Traffic(Election, 10);
            Add("heal");
            Traffic(_random.Next(2 * Election), 10);
        }
    }

    /// <summary>Leadership moves, or a voter becomes a learner and votes again, perhaps in another's place.</summary>
    private void Administer()
    {
        // Procedures rely on being the only changes of members.
        if (Has(Features.Replacements) || _random.Next(2) == 0)
        {
            Add(Pick("command leader RAFT.TRANSFER_LEADER", $"command leader RAFT.TRANSFER_LEADER #{Follower()}",
                $"command {Follower()} RAFT.TIMEOUT_NOW", $"command {Victim()} SHUTDOWN{Pick("", " NOW")}"));
            Traffic(10 * Millisecond, 20);
            return;
        }

        string learner = AnyNode();
        Add($"command leader RAFT.NODE ROLE #{learner} LEARNER");
        Traffic(_random.Next(2 * Election), 30);
        if (_random.Next(3) == 0 && _added++ < 1)
        {
            Add("add-node leader");
            Traffic(3 * Election, 30);
            Add($"command leader RAFT.NODE {Pick($"REPLACE #{Victim()}", "REMOVE")} #{learner}");
        }
        else
        {
            Add($"command leader RAFT.NODE ROLE #{learner} VOTER");
        }
    }

    private void Links()
    {
        for (int count = _random.Next(1, 5); count > 0; count--)
        {
            Add($"{Pick("cut", "reset", "reset", "hold")} {Victim()} {Victim()}");
            Traffic(_random.Next(Election), 20);
        }
    }

    private void Settings() => Add(Pick(
        $"config {Victim()} maxmemory {Pick(1, 1, 0)}", $"config {AnyNode()} maxmemory 0",
        $"config leader {Pick("hash", "zset", "set")}-max-listpack-entries {Pick(0, 2, 128)}",
        $"config-set {AnyNode()} {Pick("hash", "zset", "set")}-max-listpack-entries {Pick(0, 2, 128)}",
        $"config leader list-max-listpack-size {Pick(-2, 1, 3)}",
        $"skew {Victim()} {Pick(-8000, -300, 0, 300, 8000)}"));

    private void ReplaceNode()
    {
        if (Has(Features.Replacements))
        {
            // One of the first nodes stays, since raft.bootstrap lists them.
            bool adds = _random.Next(3) > 0 && _added++ < 2;
            string name = adds ? Pick("replace", "lose-disk", "lose-machine") : Pick("move", "demote");
            Add($"procedure {name} {Victim()}");
            Traffic(_random.Next(4 * Election), 40);
            return;
        }

        if (_added++ < 2)
            Add("add-node leader");

        Traffic(_random.Next(4 * Election), 40);
        Add($"remove {Victim()}");
    }
}
