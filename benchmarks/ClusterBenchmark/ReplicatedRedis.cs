using System.Globalization;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>A Redis primary with two replicas, all of which sync every write.</summary>
internal sealed class ReplicatedRedis : IDisposable
{
    private const int Replicas = 2;

    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(20);

    private readonly List<Yardstick> _servers = [];

    /// <summary>What follows each write, so that it is acknowledged only when a replica has it.</summary>
    public static byte[] Wait { get; } = RespClient.Request("WAIT", "1", "0");

    public int Port => _servers[0].Port;

    public IEnumerable<int> Ports => _servers.Select(server => server.Port);

    /// <exception cref="IOException">A server did not start, or a replica did not connect.</exception>
    public static ReplicatedRedis Start(string directory)
    {
        ReplicatedRedis redis = new();
        try
        {
            for (int i = 0; i <= Replicas; i++)
                redis._servers.Add(Yardstick.Start(Path.Combine(directory, $"redis-{i}"), FreePorts.Next(1)));

            redis.Link();
            return redis;
        }
        catch
        {
            redis.Dispose();
            throw;
        }
    }

    public void Dispose() => _servers.ForEach(static server => server.Dispose());

    private void Link()
    {
        using RespClient primary = RespDialer.Open(LocalClusterPlan.Host, Port, 2 * MaxWait);
        primary.Call("CONFIG", "SET", "repl-diskless-sync-delay", "0");
        foreach (Yardstick server in _servers.Skip(1))
        {
            using RespClient replica = RespDialer.Open(LocalClusterPlan.Host, server.Port, MaxWait);
            replica.Call("REPLICAOF", LocalClusterPlan.Host, Text(Port));
        }

        primary.Call("SET", "linked", "yes");
        if (primary.Call("WAIT", Text(Replicas), Text((int)MaxWait.TotalMilliseconds)).Text != Text(Replicas))
            throw new IOException($"the replicas of redis-server on port {Port} did not connect");
    }

    private static string Text(int number) => number.ToString(CultureInfo.InvariantCulture);
}
