using Redis.Server.Engine.Formats;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Modules.Sharding;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Modules.Sharding;

/// <summary>One Raft group of complete simulated nodes.</summary>
internal sealed class SimulatedShard(SimulatedCluster cluster, IReadOnlyList<SimulatedNode> nodes)
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(15);

    public string Id { get; private set; } = "";

    public IReadOnlyList<SimulatedNode> Nodes => nodes;

    public SimulatedNode? Leader => nodes.Where(node => node.IsLeader).MaxBy(node => node.Term);

    /// <summary>The replicated state of the leader. Time passes until there is one.</summary>
    public ShardState State
    {
        get
        {
            cluster.RunUntil(() => Leader is not null);
            return ShardState.Of(Leader!.Server.Context);
        }
    }

    public ShardGroup Describe() => new(Id, [], [.. nodes.OrderBy(node => node != Leader).Select(
        node => new ShardNode($"{Id}{node.Id:x8}", AddressOf(node)))]);

    public static string AddressOf(SimulatedNode node) => $"{node.Host}:{SimulatedNode.Port}";

    /// <summary>Forms the group on empty disks, or from a snapshot as when it is restored.</summary>
    public void Form(string id, byte[]? snapshot = null)
    {
        Id = id;
        foreach (SimulatedNode node in nodes)
            node.ReplaceDisk(node == nodes[0] ? snapshot : null);

        Start();
        cluster.RunFor(100);
        Send(nodes[0], $"RAFT.CLUSTER INIT {id}");
        JoinOthersTo(nodes[0]);
    }

    /// <summary>Loses all nodes but one, runs recover there, and lets empty nodes join. Returns its output.</summary>
    public string Recover(SimulatedNode survivor, params string[] options)
    {
        foreach (SimulatedNode node in nodes.Except([survivor]))
            node.ReplaceDisk();

        (int code, string output) = survivor.Recover(options);
        if (code != ExitCode.Success)
            throw new SimulationException("recovery", output);

        Id = output.Split("Recovered: cluster ")[1][..ShardGroup.IdLength];
        Start();
        cluster.RunUntil(() => survivor.IsLoaded && survivor.IsLeader);
        cluster.RunFor(100);
        JoinOthersTo(survivor);
        return output;
    }

    public void Start() => nodes.ToList().ForEach(node => node.Start());

    public void Stop() => nodes.ToList().ForEach(node => node.Crash());

    /// <summary>The leader's reply; null if there is none in time.</summary>
    public Reply? TryCall(string line)
    {
        if (Leader is null && !cluster.Scheduler.RunUntil(() => Leader is not null, Limit))
            return null;

        using SimulatedClient client = Leader!.Connect();
        client.Send(line);
        cluster.Scheduler.RunUntil(() => client.Available > 0 || client.IsClosed, Limit);
        return client.Available > 0 ? client.ReadReply() : null;
    }

    public string Call(string line) => TryCall(line) is { } reply ? SimulatedClient.Format(reply) : "no reply";

    /// <summary>A new snapshot of the leader; null if it cannot take one.</summary>
    public byte[]? TakeSnapshot() => Call("RAFT.DEBUG COMPACT") == "OK" ? Leader?.ReadSnapshot() : null;

    private static void Send(SimulatedNode node, string line)
    {
        if (node.Call(line) is var reply && !reply.StartsWith("OK", StringComparison.Ordinal))
            throw new SimulationException("forming", reply);
    }

    private void JoinOthersTo(SimulatedNode founder)
    {
        foreach (SimulatedNode node in nodes.Except([founder]))
            Send(node, $"RAFT.CLUSTER JOIN {AddressOf(founder)}");

        int version = cluster.Settings.VersionLimit;
        cluster.RunUntil(() => nodes.All(node => node.Voters == nodes.Count && node.Server.Context.Version == version));
    }
}

/// <summary>
/// Several simulated groups that share the slots, and an operator who moves slots with the reshard tool.
/// </summary>
internal sealed class SimulatedShards : IDisposable
{
    private readonly SimulatedTools _tools;
    private int _restores;

    /// <summary>Forms groups that do not know each other yet.</summary>
    /// <param name="settings">Its number of nodes is that of each group.</param>
    /// <param name="slots">The value of raft.slot-config for each group; empty for none.</param>
    public SimulatedShards(ClusterSettings settings, params string[] slots)
    {
        Cluster = new SimulatedCluster(
            settings with { Nodes = 0, Options = $"--raft.sharding yes {settings.Options}" });
        _tools = new SimulatedTools(Cluster);
        Groups = [.. slots.Select(_ =>
            new SimulatedShard(Cluster, [.. Enumerable.Range(0, settings.Nodes).Select(_ => Cluster.AddNode())]))];
        foreach ((int number, SimulatedShard group) in Groups.Index())
        {
            foreach (SimulatedNode node in group.Nodes)
                node.Arguments = ["--raft.slot-config", slots[number]];

            group.Form(new string((char)('a' + number), ShardGroup.IdLength));
        }
    }

    public SimulatedCluster Cluster { get; }

    public IReadOnlyList<SimulatedShard> Groups { get; }

    /// <summary>The output of the last reshard, if it has failed.</summary>
    public string? ToolFailure => _tools.Failure;

    public SimulatedShard this[int group] => Groups[group];

    /// <summary>Three linked groups with a third of the slots each. The first is the coordinator.</summary>
    public static SimulatedShards Start(ClusterSettings settings)
    {
        SimulatedShards shards = new(settings, "0:4999", "5000:9999", "10000:16383");
        shards.LinkAll();
        return shards;
    }

    public void LinkAll()
    {
        foreach (SimulatedShard group in Groups)
        {
            foreach (SimulatedShard other in Groups.Where(other => other != group))
                group.Call($"RAFT.SHARDGROUP LINK {SimulatedShard.AddressOf(other.Nodes[0])}");
        }

        Settle();
    }

    /// <summary>
    /// Lets time pass until no group is fenced, and all follow one coordinator and have its metadata.
    /// </summary>
    public void Settle() => Cluster.RunUntil(() => Groups.Select(group =>
        StateOf(group.Leader)
            is { Fence: not (Fence.Restored or Fence.Joining), Coordination.Coordinator: not null } state
            ? state.Coordination.Position : null).Distinct().ToArray() is [not null]);

    public static ShardState? StateOf(SimulatedNode? node) => node is null ? null : ShardState.Of(node.Server.Context);

    /// <summary>Cuts the connections between two groups, until the network is healed.</summary>
    public void Cut(int one, int other)
    {
        foreach ((SimulatedNode a, SimulatedNode b) in this[one].Nodes.SelectMany(a =>
            this[other].Nodes.Select(b => (a, b))))
        {
            Cluster.Network.Cut(a.Id, b.Id);
            Cluster.Network.Cut(b.Id, a.Id);
        }
    }

    /// <summary>Rebuilds a group at its old addresses from a snapshot, under a new id.</summary>
    public void Restore(int group, byte[] snapshot) =>
        this[group].Form($"{this[group].Id[..28]}{++_restores:x4}", snapshot);

    /// <summary>Completes or reverts unfinished moves, then moves slots. Returns false if a step fails.</summary>
    /// <param name="slots">The slots to move.</param>
    /// <param name="to">Their target.</param>
    /// <param name="reverts">Whether unfinished moves are reverted.</param>
    /// <param name="isInterrupted">Asked before each step, whether the operator stops there.</param>
    public bool Reshard(IEnumerable<int> slots, int to, bool reverts = false, Func<bool>? isInterrupted = null) =>
        (!reverts || Run(new("reshard") { Reverts = true }, Groups, isInterrupted))
        && (slots.ToArray() is not [_, ..] moving
            || Run(new("reshard") { Slots = moving, To = this[to].Id }, Groups, isInterrupted));

    /// <summary>Reverts unfinished moves, then moves all slots of a group. Returns false if a step fails.</summary>
    public bool Empty(int group, int to, Func<bool> isInterrupted) => Reshard([], to, reverts: true, isInterrupted)
        && Reshard(SlotsOf(group), to, reverts: false, isInterrupted);

    /// <summary>
    /// Runs the tool while it cannot reach an emptied group. Returns whether all others have forgotten that group.
    /// </summary>
    public bool Forget(int group)
    {
        SimulatedShard[] others = [.. Groups.Where(other => other != this[group])];
        foreach (SimulatedNode node in this[group].Nodes)
            Cluster.Network.Cut(_tools.Machine.Id, node.Id);

        // The tool needs a move to make. This slot is at its target already.
        return others[0].State.Table!.Serving(0) is { } owner
            && Run(new("reshard") { Slots = [0], To = owner.Id }, others, isInterrupted: null)
            && others.All(other => other.State.Table!.Find(this[group].Id) is null);
    }

    public void Dispose()
    {
        _tools.Dispose();
        Cluster.Dispose();
    }

    private IEnumerable<int> SlotsOf(int group) =>
        Enumerable.Range(0, KeySlot.Count).Where(this[group].State.Table!.Serves);

    private bool Run(ReshardArguments arguments, IEnumerable<SimulatedShard> groups, Func<bool>? isInterrupted)
    {
        _tools.StartReshard(arguments, groups.Select(group => group.Leader ?? group.Nodes[0]));
        return _tools.Wait(isInterrupted);
    }
}
