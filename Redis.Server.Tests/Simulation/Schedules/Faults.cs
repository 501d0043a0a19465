using System.Globalization;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Simulation;

/// <summary>The steps of a schedule that disturb the cluster. A fault lasts until the next <c>heal</c>.</summary>
internal sealed class Faults(SimulatedCluster cluster, RunHistory history, Operators operators)
{
    private readonly HashSet<SimulatedNode> _stalled = [];
    private readonly Dictionary<SimulatedNode, string> _soundOptions = [];

    public ProxySteps Proxies { get; } = new(cluster);

    /// <summary>Whether a fault has been injected since the last <c>heal</c>.</summary>
    public bool IsAnyActive { get => field || IsChangingMembers || IsStuck; private set; }

    /// <summary>Whether a procedure changes the members. That counts as a fault which no <c>heal</c> ends.</summary>
    public bool IsChangingMembers
    {
        get;
        set
        {
            field = value;
            OnFault(isFailure: true);
        }
    }

    /// <summary>Whether <see cref="FatalEntries"/> is at work. That too is a fault which no <c>heal</c> ends.</summary>
    public bool IsStuck
    {
        get;
        set
        {
            field = value;
            OnFault(isFailure: true);
        }
    }

    /// <summary>Whether a committed entry is fatal, and not skipped yet.</summary>
    public bool HasFatalEntry { get; set; }

    public bool IsOtherGroupFaulty { get; set; }

    private bool IsFailing => history.Failures is [.., var last] && last.To == TimeSpan.MaxValue;

    /// <summary>Whether the node itself is held up, so that no deadline applies to its clients.</summary>
    public bool IsStalled(SimulatedNode node) => _stalled.Contains(node) || node.IsStopping || node.HangsInEntry;

    /// <summary>Whether the node itself has a fault. A fatal entry and dead name servers affect all.</summary>
    public bool Affects(SimulatedNode node) => IsStalled(node) || HasFatalEntry || cluster.NameServers.AreDown
        || node.Held is not null || _soundOptions.ContainsKey(node) || node.SyncDelay > TimeSpan.Zero
        || node.SyncTime != TimeSpan.Zero || node.HasSlowProcessor
        || node.DiskRate > 0 || node.Disk.Capacity < long.MaxValue || node.Disk.FailAt > 0 || node.Damage.IsPresent;

    /// <summary>A node by its id, or <c>leader</c>, or <c>f1</c>, <c>f2</c> and so on for the others.</summary>
    public SimulatedNode NodeOf(string word)
    {
        SimulatedNode[] nodes = [.. cluster.Members];
        SimulatedNode leader = cluster.CurrentLeader ?? nodes[0];
        return word == "leader" ? leader
            : word[0] == 'f' ? nodes.Where(node => node != leader).ElementAt((word[1] - '1') % (nodes.Length - 1))
            : nodes[(word[0] - '1') % nodes.Length];
    }

    public void Execute(ServerStep step)
    {
        if (step.Verb == "heal")
        {
            Heal();
            return;
        }

        if (step.Verb == "name-servers")
        {
            // A heal revives them, but leaves them slow: the cluster has to work like that.
            cluster.NameServers.AreDown = step.Words[0] == "dead";
            cluster.NameServers.Latency = Milliseconds(step.Words[1]);
            IsAnyActive = true;
            OnFault(isFailure: true);
            return;
        }

        SimulatedNode node = NodeOf(step.Words[0]);
        switch (step.Verb)
        {
            case "start":
                node.Start();
                break;
            case "compact":
                history.ForcedCompactions.Add(cluster.Now);
                node.Post(() => _ = node.Server.Host.Snapshots.TakeAsync(keepsTail: false));
                break;
            case "config":
                if (step.Words[1] == "maxmemory")
                    node.HasNoMemory = step.Words[2] == "1";

                node.Configure(step.Words[1], step.Words[2]);
                break;
            case "config-set":
                operators.Send(node, $"CONFIG SET {step.Words[1]} {step.Words[2]}");
                break;
            case "inspect":
                operators.Send(node, CommandOf(step.Words));
                break;
            case "copy-files":
                node.FileLoss.CopyFiles();
                break;
            case "skew":
                node.ClockSkew = Milliseconds(step.Words[1]);
                break;
            default:
                IsAnyActive = true;
                Inject(step.Verb, node, step.Words);
                break;
        }
    }

    public void Heal()
    {
        IsAnyActive = IsOtherGroupFaulty = false;
        if (IsFailing && !IsChangingMembers && !IsStuck)
            history.Failures[^1] = (history.Failures[^1].From, cluster.Now + cluster.NameServers.Latency);

        cluster.Network.Heal();
        cluster.Store.Heal();
        Proxies.Heal();
        cluster.NameServers.AreDown = false;
        foreach (SimulatedNode node in cluster.Nodes)
        {
            (node.Disk.CutAt, node.Disk.FailAt, node.SyncDelay, node.DiskRate) = (0, 0, TimeSpan.Zero, 0);
            node.SyncTime = TimeSpan.Zero;
            node.FreeDisk();
            node.FreeProcessor();
            if (_stalled.Remove(node))
            {
                node.Pause(false);
                node.StallApply(false);
                node.WithholdEntries(false);
                node.StallSnapshotLoading(false);
                node.StallSnapshotWriting(false);
            }

            if (_soundOptions.Remove(node, out string? options))
                Restart(node, options, node.Memory);

            node.Start();
        }
    }

    private static void Restart(SimulatedNode node, string options, long memory)
    {
        (node.Options, node.Memory) = (options, memory);
        node.Restart();
    }

    private static int Number(string word) => int.Parse(word, CultureInfo.InvariantCulture);

    private static TimeSpan Milliseconds(string word) => TimeSpan.FromMilliseconds(Number(word));

    /// <summary>The words after the node's. <c>#f1</c> and the like stand for a member's id.</summary>
    private string CommandOf(string[] words) =>
        string.Join(' ', words[1..].Select(word => word[0] == '#' ? $"{NodeOf(word[1..]).MemberId}" : word));

    private void OnFault(bool isFailure)
    {
        if (isFailure && !IsFailing)
            history.Failures.Add((cluster.Now, TimeSpan.MaxValue));
    }

    private void Inject(string verb, SimulatedNode node, string[] words)
    {
        int Other() => NodeOf(words[1]).Id;
        if (verb is "pause" or "stall-apply" or "withhold-entries" or "stall-loading" or "stall-saving")
            _stalled.Add(node);

        if (verb == "misconfigure")
            _soundOptions.TryAdd(node, node.Options);

        OnFault(isFailure: verb != "stop" || cluster.Members.Any(member => !member.KnowsLeader || member.IsStopping));
        if (verb == "crash")
            history.Crashes.Add((node, cluster.Now));

        if (verb == "fill-disk")
            history.FirstFullDiskAt ??= cluster.Now;

        node.MayFailOnDisk |= verb is "fail-disk" or "fill-disk";
        Action inject = verb switch
        {
            "crash" => () => node.Crash(Enum.Parse<CrashKind>(words[1])),
            "shrink" => () => Restart(node, node.Options, Number(words[1])),
            "misconfigure" => () => Restart(node, string.Join(' ', words[1..]), node.Memory),
            "stop" => node.Stop,
            "cut-power" => () => node.Disk.CutAt = node.Disk.Steps + Number(words[1]),
            "fail-disk" => () => node.Disk.FailAt = node.Disk.Steps + Number(words[1]),
            "fill-disk" => () => node.FillDisk(Number(words[1])),
            "flip-bit" => () => FlipBit(node, Enum.Parse<DamagedFile>(words[1]), Number(words[2])),
            "lose-file" => () => LoseFile(node, Enum.Parse<FileFault>(words[1]), Number(words[2])),
            "slow-disk" => () => node.SyncDelay = Milliseconds(words[1]),
            "throttle-disk" => () => node.DiskRate = Number(words[1]),
            "slow-syncs" => () => node.SyncTime = Milliseconds(words[1]), // -1 hangs
            "limit-processor" => () => node.LimitProcessor(Milliseconds(words[1]), Milliseconds(words[2])),
            "slow-processor" => () => node.EventCost = TimeSpan.FromMicroseconds(Number(words[1])),
            "lose-packets" => () => ForEachLink(node, (from, to) => cluster.Network.Lose(from, to, Number(words[1]))),
            "delay-links" => () =>
                ForEachLink(node, (from, to) => cluster.Network.Delay(from, to, Milliseconds(words[1]))),
            "narrow-links" => () => cluster.Network.Narrow(node.Id, Number(words[1])),
            "pause" => () => node.Pause(),
            "stall-apply" => () => node.StallApply(),
            "withhold-entries" => () => node.WithholdEntries(),
            "stall-loading" => () => node.StallSnapshotLoading(),
            "stall-saving" => () => node.StallSnapshotWriting(),
            "isolate" => () => cluster.Network.Partition([.. words.Select(word => NodeOf(word).Id)]),
            "cut" => () => cluster.Network.Cut(node.Id, Other()),
            "delay" => () => cluster.Network.Delay(node.Id, Other(), Milliseconds(words[2])),
            "throttle" => () => cluster.Network.Throttle(node.Id, Other(), Number(words[2])),
            "hold" => () => cluster.Network.Hold(node.Id, Other()),
            "reset" => () => cluster.Network.Reset(node.Id, Other()),
            "reconnect" => cluster.Network.Heal,
            "transfer" => () => operators.Send(NodeOf("leader"), $"RAFT.TRANSFER_LEADER {node.MemberId}"),
            "command" => () => operators.Send(node, CommandOf(words)),
            "add-node" => () => cluster.AddNode().Start(),
            "proxy" => () => Proxies.Inject(node, words[1..]),
            "remove" => () => Remove(node),
            _ => throw new FormatException($"Not a step: {verb}"),
        };
        inject();
    }

    private void ForEachLink(SimulatedNode node, Action<int, int> impair)
    {
        foreach (SimulatedNode other in cluster.Nodes.Where(other => other != node))
        {
            impair(node.Id, other.Id);
            impair(other.Id, node.Id);
        }
    }

    /// <summary>A node that joined later would archive its files and rejoin, which needs a real process.</summary>
    private void FlipBit(SimulatedNode node, DamagedFile file, int place)
    {
        if (node.Id <= cluster.Settings.Nodes && node is { IsLoaded: true, IsInstallingSnapshot: false })
            node.Damage.Flip(file, place);
    }

    /// <inheritdoc cref="FlipBit"/>
    private void LoseFile(SimulatedNode node, FileFault fault, int place)
    {
        if (node.Id > cluster.Settings.Nodes || node is not { IsLoaded: true, IsInstallingSnapshot: false })
            return;

        if (node.FileLoss.TryInject(fault, place, other: cluster[(node.Id % cluster.Settings.Nodes) + 1]))
            history.Crashes.Add((node, cluster.Now));
    }

    /// <summary>An operator keeps three voters.</summary>
    private void Remove(SimulatedNode node)
    {
        if (cluster.CurrentLeader is { Voters: > 3 } leader)
            operators.Send(leader, $"RAFT.NODE REMOVE {node.MemberId}");
    }
}
