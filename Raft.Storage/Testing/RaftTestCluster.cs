using System.Diagnostics;
using System.Globalization;
using Raft.Core;

namespace Raft.Storage;

/// <summary>Starts clusters for tests: <c>await RaftTestCluster.StartAsync(3, _ => new Counter())</c>.</summary>
public static class RaftTestCluster
{
    /// <summary>Starts all nodes, and waits until they have formed their cluster.</summary>
    /// <param name="nodes">How many.</param>
    /// <param name="stateMachine">Makes what a node replicates, at each of its starts; gets its number.</param>
    /// <param name="settings">Changes the settings of each node, such as <see cref="RaftNodeOptions.TimeProvider"/>.
    /// Default: an election takes a third of a second.</param>
    /// <typeparam name="TResult">What an entry answers.</typeparam>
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
            await cluster.BootstrapAsync().ConfigureAwait(false);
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
/// A cluster within one process, for the tests of a program: real nodes, but without sockets and files, so that they are
/// there at once and leave nothing behind. Nodes can be stopped, started again with what was on their disks, and cut off.
/// </summary>
/// <typeparam name="TResult">What an entry answers.</typeparam>
public sealed class RaftTestCluster<TResult> : IAsyncDisposable
{
    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan WaitLimit = TimeSpan.FromMinutes(1);

    private readonly MemoryNetwork _network = new();
    private readonly MemoryDisk[] _disks;
    private readonly RaftNodeOptions[] _options;
    private readonly RaftNode<TResult>?[] _nodes;
    private readonly Func<int, IStateMachine<TResult>> _stateMachine;
    private readonly Func<RaftNodeOptions, RaftNodeOptions> _settings;

    internal RaftTestCluster(
        int nodes, Func<int, IStateMachine<TResult>> stateMachine, Func<RaftNodeOptions, RaftNodeOptions>? settings)
    {
        _disks = [.. Enumerable.Range(0, nodes).Select(_ => new MemoryDisk())];
        _options = new RaftNodeOptions[nodes];
        _nodes = new RaftNode<TResult>?[nodes];
        _stateMachine = stateMachine;
        _settings = settings ?? (static options => options);
    }

    /// <summary>How many nodes it has; they are numbered from 0.</summary>
    public int Count => _nodes.Length;

    /// <summary>A node that runs.</summary>
    /// <exception cref="InvalidOperationException">It was stopped.</exception>
    public RaftNode<TResult> this[int node] =>
        _nodes[node] ?? throw new InvalidOperationException($"Node {node} was stopped.");

    /// <summary>Starts a node that was stopped.</summary>
    /// <param name="node">Its number.</param>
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
        options = options with
        {
            Transport = _network.At(options.Address),
            Listen = null,
            Certificate = null,
            CertificateChain = null,
            Authorities = null,
        };
        _options[node] = options;
        _nodes[node] = await RaftNode.StartAsync(options, _stateMachine(node)).ConfigureAwait(false);
    }

    /// <summary>Stops a node. What was on its disk is there when it starts again.</summary>
    /// <param name="node">Its number.</param>
    public async Task StopAsync(int node)
    {
        if (Interlocked.Exchange(ref _nodes[node], null) is { } running)
            await running.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>Cuts a node off from all others.</summary>
    /// <param name="node">Its number.</param>
    public void Isolate(int node) => _network.Isolate(_options[node].Address);

    /// <summary>Ends that.</summary>
    /// <param name="node">Its number.</param>
    public void Rejoin(int node) => _network.Rejoin(_options[node].Address);

    /// <summary>
    /// Waits for a leader that a majority follows and can reach, so never one that was cut off. With a time provider of
    /// the test's own, an election happens only while the test advances the time.
    /// </summary>
    /// <param name="cancellationToken">Ends the waiting.</param>
    /// <returns>Its number.</returns>
    /// <exception cref="TimeoutException">There was none within a minute.</exception>
    public async Task<int> LeaderAsync(CancellationToken cancellationToken = default)
    {
        long start = Stopwatch.GetTimestamp();
        while (Stopwatch.GetElapsedTime(start) < WaitLimit)
        {
            for (int node = 0; node < Count; node++)
            {
                if (HasMajority(node))
                    return node;
            }

            await Task.Delay(Rest, cancellationToken).ConfigureAwait(false);
        }

        throw new TimeoutException("No leader was elected within a minute. Is a majority running and connected?");
    }

    /// <summary>Stops all nodes.</summary>
    public async ValueTask DisposeAsync()
    {
        for (int node = 0; node < Count; node++)
            await StopAsync(node).ConfigureAwait(false);
    }

    /// <summary>
    /// Waits until all initial members vote and know the leader. That takes heartbeats, and the test cannot advance its
    /// own time before it has the cluster, so meanwhile Raft's timers also run on real time.
    /// </summary>
    internal async Task BootstrapAsync()
    {
        long start = Stopwatch.GetTimestamp();
        TimeSpan passed = TimeSpan.Zero;
        while (!Enumerable.Range(0, Count).All(HasJoined))
        {
            await Task.Delay(Rest).ConfigureAwait(false);
            TimeSpan step = Stopwatch.GetElapsedTime(start) - passed;
            passed += step;
            if (passed > WaitLimit)
                throw new TimeoutException("The nodes have not formed a cluster within a minute; their log says why.");

            for (int node = 0; node < Count; node++)
            {
                if (_options[node].TimeProvider is not BootClock)
                    this[node].Member.Step(server => server.Periodic(step));
            }
        }

        for (int node = 0; node < Count; node++)
            this[node].Member.UpdateProtocol();
    }

    /// <summary>A node that has failed counts, too: the test is to see that in its Completion.</summary>
    private bool HasJoined(int node) => this[node].Completion.IsCompleted
        || (this[node] is { Member.IsGathering: false, Status: { Leader: not 0 } status }
            && _options[node].Members.Append(_options[node].Address).All(
                address => status.Configuration.Members.Any(member => member.Address == address && member.IsVoter)));

    private bool HasMajority(int node)
    {
        if (_nodes[node] is not { Member.IsGathering: false, Status: { Role: RaftRole.Leader } status } leader)
            return false;

        int[] voters = [.. status.Configuration.Members.Where(member => member.IsVoter).Select(member => member.Id)];
        int followers = Enumerable.Range(0, Count).Count(other => _nodes[other] is { } peer
            && voters.Contains(peer.NodeId)
            && (other == node || _network.AreConnected(_options[node].Address, _options[other].Address))
            && peer.Member.State is var state && state.Term == status.Term && state.Leader == leader.NodeId);
        return followers > voters.Length / 2;
    }

    private static string AddressOf(int node) => string.Create(CultureInfo.InvariantCulture, $"node{node}:1");
}
