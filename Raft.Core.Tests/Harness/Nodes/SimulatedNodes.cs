using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Harness;

/// <summary>Starts clusters of <see cref="RaftNode{TResult}"/> in the simulator.</summary>
internal static class SimulatedNodes
{
    /// <summary>Starts a cluster, and lets time pass until it has formed. Node 1 leads.</summary>
    public static SimulatedNodes<TResult> Start<TResult>(
        int nodes, Func<int, IStateMachine<TResult>> stateMachine,
        Func<RaftNodeOptions, RaftNodeOptions>? options = null, WorldSettings? settings = null)
    {
        SimulatedNodes<TResult> cluster = new(nodes, stateMachine, options, settings);
        cluster.Form();
        return cluster;
    }
}

/// <summary>
/// Whole nodes of the library, each on a simulated machine. Time passes only in the methods that say so; they throw if
/// a node fails without <see cref="SimulatedRaftNode{TResult}.MayFail"/>.
/// </summary>
internal sealed class SimulatedNodes<TResult> : SimulatedWorld
{
    private readonly List<SimulatedRaftNode<TResult>> _nodes = [];
    private readonly Func<int, IStateMachine<TResult>> _stateMachine;
    private readonly Func<RaftNodeOptions, RaftNodeOptions> _options;

    /// <summary>Creates the machines without starting them.</summary>
    /// <param name="nodes">How many. They are numbered from 1.</param>
    /// <param name="stateMachine">Creates the state machine for each start of the node with this number.</param>
    /// <param name="options">Changes the options of every node.</param>
    /// <param name="settings">The seed, the election timeout and the latencies.</param>
    public SimulatedNodes(
        int nodes, Func<int, IStateMachine<TResult>> stateMachine,
        Func<RaftNodeOptions, RaftNodeOptions>? options = null, WorldSettings? settings = null)
        : base(settings ?? new WorldSettings())
    {
        (_stateMachine, _options) = (stateMachine, options ?? (static same => same));
        while (_nodes.Count < nodes)
            AddNode();
    }

    /// <summary>Whether disposal compares the digests. A test that makes states differ turns it off.</summary>
    public bool ComparesStatesAtEnd { get; set; } = true;

    public IReadOnlyList<SimulatedRaftNode<TResult>> Nodes => _nodes;

    public override IEnumerable<SimulatedMachine> Machines => _nodes;

    /// <summary>The leader of the highest term. Time passes until there is one.</summary>
    public SimulatedRaftNode<TResult> Leader
    {
        get
        {
            RunUntil(() => _nodes.Exists(node => node.IsLeader));
            return _nodes.Where(node => node.IsLeader).MaxBy(node => node.Node.Member.State.Term)!;
        }
    }

    public SimulatedRaftNode<TResult> this[int id] => _nodes[id - 1];

    /// <summary>Adds a machine with an empty disk, whose node joins once it is started.</summary>
    public SimulatedRaftNode<TResult> AddNode()
    {
        _nodes.Add(new(this, _nodes.Count + 1) { CreateStateMachine = _stateMachine, ConfigureNode = _options });
        return _nodes[^1];
    }

    /// <summary>Starts all nodes, and lets time pass until they are members and have agreed on the protocol.</summary>
    public void Form()
    {
        _nodes.ForEach(node => node.Start());
        RunUntil(() => _nodes.TrueForAll(node => node.SeesAllMembers));
        RunFor(Settings.ElectionTimeout / 2);
    }

    public override void Dispose()
    {
        try
        {
            if (ComparesStatesAtEnd)
                CompareStates();
        }
        finally
        {
            base.Dispose();
        }
    }

    /// <summary>
    /// A test sees only the nodes that it calls, so the others are checked here, if their state machines have digests.
    /// Faults may still be active, and so a node that has not caught up within a heartbeat is left out.
    /// </summary>
    private void CompareStates()
    {
        Scheduler.RunUntil(() => Replicas().DistinctBy(AppliedBy).Count() <= 1, Settings.ElectionTimeout / 4);
        using Affinity.Scope role = Affinity.Enter(ThreadRole.Apply);
        Dictionary<(string Cluster, long Index, long Version), UInt128> digests = [];
        foreach (SimulatedRaftNode<TResult> node in Replicas().Where(node => !node.HasBlockedThread))
        {
            IStateMachine<TResult> machine = node.StateMachine;
            if ((machine.CaptureDigest() ?? (machine as INodeBound<TResult>)?.CaptureTestDigest()) is not { } write)
                continue;

            var key = (node.Node.Member.Identity.ClusterId, AppliedBy(node), machine.DigestVersion);
            UInt128 digest = StateMachineDigests<TResult>.Hash(write);
            if (!digests.TryAdd(key, digest) && digests[key] != digest)
                throw new SimulationException("replicas differ", $"n{node.Id} at index {AppliedBy(node)}");
        }

        IEnumerable<SimulatedRaftNode<TResult>> Replicas() => _nodes.Where(node => node.IsUp
            && node.Node is { HasState: true, Completion.IsCompleted: false, Member.Replica.IsStarted: true });

        static long AppliedBy(SimulatedRaftNode<TResult> node) => node.Node.Member.Replica.Loop.AppliedIndex;
    }
}
