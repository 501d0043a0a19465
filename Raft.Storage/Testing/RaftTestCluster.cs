using System.Globalization;
using Raft.Core;
using Raft.Storage.Node;
using Raft.Storage.Testing;

namespace Raft.Storage;

/// <summary>Starts clusters for tests: <c>await RaftTestCluster.StartAsync(3, _ => new Counter())</c>.</summary>
public static class RaftTestCluster
{
    /// <summary>Starts all nodes, and waits until they have formed their cluster.</summary>
    /// <param name="nodes">The number of nodes.</param>
    /// <param name="stateMachine">Creates a new state machine whenever a node starts. It gets the node's
    /// number.</param>
    /// <param name="settings">Changes the settings of each node, such as <see cref="RaftNodeOptions.TimeProvider"/>.
    /// By default, the timeouts are short: an election takes about a third of a second.</param>
    /// <typeparam name="TResult">The type of the state machine's results.</typeparam>
    /// <exception cref="TimeoutException">The nodes have not formed a cluster within a minute.</exception>
    public static async Task<RaftTestCluster<TResult>> StartAsync<TResult>(
        int nodes, Func<int, IStateMachine<TResult>> stateMachine,
        Func<RaftNodeOptions, RaftNodeOptions>? settings = null)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(nodes);
        ArgumentNullException.ThrowIfNull(stateMachine);
        RaftTestCluster<TResult> cluster = new(nodes, stateMachine, settings);
        try
        {
            await Task.WhenAll(Enumerable.Range(0, nodes).Select(cluster.StartAsync)).ConfigureAwait(false);
            await cluster.WaitUntilFormedAsync().ConfigureAwait(false);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }
}

/// <summary>
/// An in-process cluster for tests: real nodes on an in-memory network and in-memory disks. Nodes can be stopped,
/// restarted with their data or with another build, and partitioned. A <see cref="RaftStore"/> runs each function that
/// may write at least twice here, so that a test notices its side effects.
/// </summary>
/// <typeparam name="TResult">The type of the state machine's results.</typeparam>
public sealed class RaftTestCluster<TResult> : IAsyncDisposable
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan WaitLimit = TimeSpan.FromMinutes(1);

    private readonly MemoryNetwork _network = new();
    private readonly MemoryDisk[] _disks;
    private readonly RaftNodeOptions[] _options;
    private readonly RaftNode<TResult>?[] _nodes;
    private readonly IStateMachine<TResult>[] _machines;
    private readonly DeterminismCheck<TResult> _check;
    private readonly TestBuild<TResult>[] _builds;
    private readonly Func<RaftNodeOptions, RaftNodeOptions> _settings;

    // For each type of state, the number of the first build that had it.
    private readonly Dictionary<Type, long> _digestSalts = [];
    private int _lastBuild;

    internal RaftTestCluster(
        int nodes, Func<int, IStateMachine<TResult>> stateMachine, Func<RaftNodeOptions, RaftNodeOptions>? settings)
    {
        _disks = [.. Enumerable.Range(0, nodes).Select(_ => new MemoryDisk())];
        _options = new RaftNodeOptions[nodes];
        _nodes = new RaftNode<TResult>?[nodes];
        _machines = new IStateMachine<TResult>[nodes];
        _check = new DeterminismCheck<TResult>();
        _builds = [.. Enumerable.Repeat(new TestBuild<TResult>(0, stateMachine, null), nodes)];
        _settings = settings ?? (static options => options);
    }

    /// <summary>The number of nodes. They are numbered from 0.</summary>
    public int Count => _nodes.Length;

    /// <summary>Gets a running node.</summary>
    /// <exception cref="InvalidOperationException">The node is stopped.</exception>
    public RaftNode<TResult> this[int node] =>
        _nodes[node] ?? throw new InvalidOperationException($"Node {node} was stopped.");

    /// <summary>Restarts a stopped node.</summary>
    /// <param name="node">The node's number.</param>
    public async Task StartAsync(int node)
    {
        if (_nodes[node] is not null)
            return;

        RaftNodeOptions options = new()
        {
            Directory = "/raft",
            Address = AddressOf(node),
            Members = [.. Enumerable.Range(0, Count).Select(AddressOf)],
            Raft = new RaftOptions
            {
                ElectionTimeout = TimeSpan.FromMilliseconds(200),
                HeartbeatInterval = TimeSpan.FromMilliseconds(40),
            },
            Disk = _disks[node],
        };
        options = _settings(options);
        TestBuild<TResult> build = _builds[node];
        options = build.Settings?.Invoke(options) ?? options;
        IStateMachine<TResult> machine = build.Create(node);
        _machines[node] = machine;

        // The in-memory network replaces the program's settings for TCP and TLS.
        options = options with
        {
            Transport = _network.At(options.Address),
            Listen = null,
            Certificate = null,
            CertificateChain = null,
            Authorities = null,
            EntryObserver = _check.Observe(machine, options),
            DigestSalt = DigestSaltOf(machine, build),
            RunsFunctionsTwice = true,
            ChecksDeploys = false, // DeterminismCheck judges a deploy when the cluster is disposed of
        };
        _options[node] = options;
        _nodes[node] = await RaftNode.StartAsync(options, machine).ConfigureAwait(false);
    }

    /// <summary>
    /// Deploys another build of the program to a node: stops it if it runs, and starts it with its data. Later calls of
    /// <see cref="StartAsync"/> keep that build. Await a read at the node before you restart the next.
    /// </summary>
    /// <param name="node">The node's number.</param>
    /// <param name="stateMachine">Creates that build's state machine, which may have other types.</param>
    /// <param name="settings">Changes the cluster's settings for this node, such as
    /// <see cref="RaftNodeOptions.ApplicationVersion"/>.</param>
    /// <exception cref="StorageException">The build is below the active version. The node stays stopped.</exception>
    public async Task RestartAsync(
        int node, Func<int, IStateMachine<TResult>> stateMachine,
        Func<RaftNodeOptions, RaftNodeOptions>? settings = null)
    {
        ArgumentNullException.ThrowIfNull(stateMachine);
        await StopAsync(node).ConfigureAwait(false);
        _check.OnDeploy(node);
        _builds[node] = new TestBuild<TResult>(Interlocked.Increment(ref _lastBuild), stateMachine, settings);
        await StartAsync(node).ConfigureAwait(false);
    }

    /// <summary>Stops a node. It keeps its data for a restart.</summary>
    /// <param name="node">The node's number.</param>
    public async Task StopAsync(int node)
    {
        if (Interlocked.Exchange(ref _nodes[node], null) is { } running)
        {
            await running.DisposeAsync().ConfigureAwait(false);
            _check.OnStopped(node, running, _machines[node], _builds[node], _options[node]);
        }
    }

    /// <summary>Partitions a node from all others.</summary>
    /// <param name="node">The node's number.</param>
    public void Isolate(int node) => _network.Isolate(_options[node].Address);

    /// <summary>Reconnects a node after <see cref="Isolate"/>.</summary>
    /// <param name="node">The node's number.</param>
    public void Rejoin(int node) => _network.Rejoin(_options[node].Address);

    /// <summary>
    /// Waits for a leader that a majority follows and can reach. An isolated leader is never returned. With a custom
    /// time provider, an election happens only while the test advances the time.
    /// </summary>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <returns>The leader's number.</returns>
    /// <exception cref="TimeoutException">No leader was elected within a minute.</exception>
    public async Task<int> LeaderAsync(CancellationToken cancellationToken = default)
    {
        long start = Platform.Timestamp;
        while (Platform.ElapsedSince(start) < WaitLimit)
        {
            for (int node = 0; node < Count; node++)
            {
                if (HasMajority(node))
                    return node;
            }

            await Task.Delay(PollInterval, cancellationToken).ConfigureAwait(false);
        }

        throw new TimeoutException("No leader was elected within a minute. Is a majority running and connected?");
    }

    /// <summary>
    /// Stops all nodes. Then checks that the state machine is deterministic: replays the log in one new instance,
    /// restores a snapshot in another, and compares the states. After a deploy, the newest build replays the log, and
    /// must reach the states that the earlier builds had. That shows a change of Apply that does not branch on the
    /// version. The check is skipped if the state machine has no digest, or
    /// <see cref="RaftNodeOptions.DigestInterval"/> is zero. If a deploy could not be checked, a warning with the
    /// reason goes to the nodes' logger, or to the standard error stream if they have none. Even without a digest, a
    /// <see cref="RaftStateMachine{TState, TCommand, TResult}"/> must not depend on an order of its hash tables that
    /// differs between processes, nor change a state that it declares to be immutable.
    /// </summary>
    /// <exception cref="InvalidOperationException">Apply is not deterministic, or Restore loses state.</exception>
    public async ValueTask DisposeAsync()
    {
        for (int node = 0; node < Count; node++)
            await StopAsync(node).ConfigureAwait(false);

        // A node has no options if its start has failed early.
        _check.Verify(isEnabled: Array.TrueForAll(_options, options => options?.DigestInterval > TimeSpan.Zero));
    }

    /// <summary>
    /// Waits until all initial members vote and know the leader. Joining needs heartbeats, but a test that uses a fake
    /// clock cannot advance that clock before StartAsync returns. So this method advances Raft's timers itself, by the
    /// real time that passes.
    /// </summary>
    internal async Task WaitUntilFormedAsync()
    {
        long start = Platform.Timestamp;
        TimeSpan passed = TimeSpan.Zero;
        while (!Enumerable.Range(0, Count).All(HasJoined))
        {
            await Task.Delay(PollInterval).ConfigureAwait(false);
            TimeSpan step = Platform.ElapsedSince(start) - passed;
            passed += step;
            if (passed > WaitLimit)
                throw new TimeoutException("The nodes have not formed a cluster within a minute; their log says why.");

            for (int node = 0; node < Count; node++)
            {
                // BootClock is the default, real clock, which advances by itself.
                if (_options[node].TimeProvider is not BootClock)
                    this[node].Member.Step(server => server.Periodic(step));
            }
        }

        // Otherwise the protocol would be upgraded at the next tick, which a fake clock may never reach.
        for (int node = 0; node < Count; node++)
            this[node].Member.UpdateProtocol();
    }

    /// <summary>
    /// Whether a node has joined. A node that has failed counts as joined, so that the test can inspect its Completion.
    /// </summary>
    private bool HasJoined(int node)
    {
        if (this[node].Completion.IsCompleted)
            return true;

        if (this[node] is not { Member.IsBootstrapping: false, Status: { Leader: not 0 } status })
            return false;

        return _options[node].Members.Append(_options[node].Address).All(IsMemberWithItsRole);

        bool IsMemberWithItsRole(string address) =>
            status.Configuration.Members.Any(member => member.Address == address && member.HasIntendedRole());
    }

    /// <summary>Whether a node is the leader, and a majority of the voters follows it and can reach it.</summary>
    private bool HasMajority(int node)
    {
        if (_nodes[node] is not { Member.IsBootstrapping: false, Status: { Role: RaftRole.Leader } status } leader)
            return false;

        int[] followers = [.. Enumerable.Range(0, Count).Select(FollowerIdAt)];
        return status.Configuration.HasMajority(voter => followers.Contains(voter.Id));

        // Returns the node's Raft id, which differs from its number here; 0 unless it follows the leader or is it.
        int FollowerIdAt(int other)
        {
            if (_nodes[other] is not { } peer)
                return 0;

            bool isConnected = other == node || _network.AreConnected(_options[node].Address, _options[other].Address);
            RaftChange state = peer.Member.State;
            bool follows = state.Term == status.Term && state.Leader == leader.NodeId;
            return isConnected && follows ? peer.NodeId : 0;
        }
    }

    /// <summary>
    /// Returns a number that is mixed into the digest version. By default, nodes compare digests if their state
    /// machines come from the same assembly, as all builds in a test do. Each type of state gets its own salt, so that
    /// a build with another type is not reported as diverged.
    /// </summary>
    private long DigestSaltOf(IStateMachine<TResult> machine, TestBuild<TResult> build)
    {
        Type state = (machine as INodeBound<TResult>)?.StateType ?? machine.GetType();
        lock (_digestSalts)
        {
            _digestSalts.TryAdd(state, build.Number);
            return _digestSalts[state];
        }
    }

    private static string AddressOf(int node) => string.Create(CultureInfo.InvariantCulture, $"node{node}:1");
}
