using System.Diagnostics;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>A cluster of RedisRaft with its default options, which sync every write on a majority.</summary>
internal sealed class RedisRaftCluster : IDisposable
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    private readonly List<Yardstick> _servers = [];

    /// <exception cref="IOException">There is currently no leader.</exception>
    public int LeaderPort => _servers.Find(server => InfoOf(server) is { IsLeader: true })?.Port
        ?? throw new IOException("RedisRaft has no leader");

    /// <param name="program">The redis-server for which the module was built.</param>
    /// <param name="module">The path of redisraft.so.</param>
    /// <param name="nodes">The number of voters.</param>
    /// <param name="directory">Gets a directory for each node.</param>
    /// <exception cref="IOException">A node did not start or join.</exception>
    public static RedisRaftCluster Start(string program, string module, int nodes, string directory)
    {
        RedisRaftCluster cluster = new();
        try
        {
            for (int i = 0; i < nodes; i++)
            {
                cluster._servers.Add(
                    Yardstick.StartRedisRaft(program, module, Path.Combine(directory, $"{i}"), FreePorts.Next(1)));
            }

            cluster.Form();
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }

    /// <summary>Lets a follower forward requests, which is not the default, and returns its port.</summary>
    /// <exception cref="IOException">The follower has refused that.</exception>
    public int EnableFollower()
    {
        int leader = LeaderPort;
        int port = _servers.First(server => server.Port != leader).Port;
        using RespClient follower = RespDialer.Open(LocalClusterPlan.Host, port, MaxWait);
        RespReply reply = follower.Call("CONFIG", "SET", "raft.follower-proxy", "yes");
        return reply.IsError ? throw new IOException($"RedisRaft refuses raft.follower-proxy: {reply.Text}") : port;
    }

    public void Dispose() => _servers.ForEach(static server => server.Dispose());

    private static RaftInfo? InfoOf(Yardstick server) => RaftInfo.Query(LocalClusterPlan.Host, server.Port, MaxWait);

    private void Form()
    {
        foreach (Yardstick server in _servers)
        {
            using RespClient node = RespDialer.Open(LocalClusterPlan.Host, server.Port, MaxWait);
            RespReply reply = server == _servers[0] ? node.Call("RAFT.CLUSTER", "INIT")
                : node.Call("RAFT.CLUSTER", "JOIN", $"{LocalClusterPlan.Host}:{_servers[0].Port}");
            if (reply.IsError)
                throw new IOException($"RedisRaft on port {server.Port} answered RAFT.CLUSTER with '{reply.Text}'");
        }

        long began = Stopwatch.GetTimestamp();
        while (InfoOf(_servers[0])?.Number("raft_num_voting_nodes") != _servers.Count)
        {
            if (Stopwatch.GetElapsedTime(began) > MaxWait)
                throw new IOException("not all nodes of RedisRaft became voters");

            Thread.Sleep(100);
        }
    }
}
