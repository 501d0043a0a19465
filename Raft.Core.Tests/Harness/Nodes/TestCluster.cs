using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>Nodes in this process, on loopback ports and directories of their own.</summary>
internal sealed class TestCluster : IAsyncDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly Dictionary<string, (RaftNode<long> Node, TestCounters Counters)> _nodes = [];

    public TestCluster(int count) => Addresses = FreeAddresses(count);

    public string[] Addresses { get; }

    /// <summary>The options of all nodes, except for directory, address and members.</summary>
    public RaftNodeOptions Options { get; set; } = new()
    {
        Directory = "",
        Address = "",
        Timeout = TimeSpan.FromSeconds(30),
        Raft = new RaftOptions
        {
            ElectionTimeout = TimeSpan.FromSeconds(4), // a busy machine may stall a node for a second or two
            HeartbeatInterval = TimeSpan.FromMilliseconds(80),
            MaxEntryBytes = 1000
        },
    };

    public RaftNode<long> this[int node] => _nodes[Addresses[node]].Node;

    /// <summary>For tests that wait for an election timeout, and hold whichever node leads.</summary>
    public static TestCluster WithShortTimeout(int count)
    {
        TestCluster cluster = new(count);
        cluster.Options = cluster.Options with
        {
            Raft = cluster.Options.Raft with { ElectionTimeout = TimeSpan.FromMilliseconds(400) },
        };
        return cluster;
    }

    /// <summary>No call times out and no election begins, even if a busy machine stalls the nodes.</summary>
    public static RaftNodeOptions Patient(RaftNodeOptions options) => options with
    {
        Timeout = TimeSpan.FromHours(1),
        Raft = options.Raft with { ElectionTimeout = TimeSpan.FromMinutes(1) },
    };

    public TestCounters CountersOf(int node) => _nodes[Addresses[node]].Counters;

    /// <summary>The number of the node that leads, once there is one.</summary>
    public async Task<int> LeaderAsync()
    {
        int leader = -1;
        await UntilAsync(
            () => (leader = Array.FindIndex(Addresses,
                address => _nodes.TryGetValue(address, out var node) && node.Node.IsLeader)) >= 0);
        return leader;
    }

    public static string[] FreeAddresses(int count) =>
        [.. Enumerable.Range(0, count).Select(_ => $"127.0.0.1:{LoopbackPorts.Next()}").Order(StringComparer.Ordinal)];

    public static async Task UntilAsync(Func<bool> done, int seconds = 20, Func<string>? explain = null)
    {
        for (DateTime end = DateTime.UtcNow.AddSeconds(seconds); !done(); await Task.Delay(10))
            Assert.That(DateTime.UtcNow, Is.LessThan(end), explain ?? (() => "it takes too long"));
    }

    /// <summary>
    /// Retries a call while it fails without effect. For tests that shorten the timeout for one call: on a busy
    /// machine, their other calls may time out before an election completes.
    /// </summary>
    public static async Task<T> OnceAvailableAsync<T>(Func<Task<T>> call)
    {
        for (DateTime end = DateTime.UtcNow.AddSeconds(20); ;)
        {
            try
            {
                return await call();
            }
            catch (RaftUnavailableException) when (DateTime.UtcNow < end)
            {
                await Task.Delay(10);
            }
        }
    }

    public string DirectoryOf(int node) => _directory[$"node{node}"];

    public async Task StartAsync(params int[] nodes)
    {
        foreach (int node in nodes)
        {
            TestCounters counters = new();
            _nodes[Addresses[node]] = (await RaftNode.StartAsync(OptionsOf(node), counters), counters);
        }
    }

    public RaftNodeOptions OptionsOf(int node) => Options with
    {
        Directory = DirectoryOf(node),
        Address = Addresses[node],
        Members = Options.Members.Count > 0 ? Options.Members : Addresses,
    };

    /// <summary>Gives a stopped node another address.</summary>
    public string Move(int node) => Addresses[node] = FreeAddresses(1)[0];

    public async Task StopAsync(int node)
    {
        await this[node].DisposeAsync();
        _nodes.Remove(Addresses[node]);
    }

    public async ValueTask DisposeAsync()
    {
        foreach ((RaftNode<long> node, _) in _nodes.Values)
        {
            await node.DisposeAsync();
        }

        _directory.Dispose();
    }
}
