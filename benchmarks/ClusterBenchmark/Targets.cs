using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using Benchmarks.Measuring;
using Redis.Server.Frontend.Peers;
using Redis.Server.Protocol;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>
/// The systems under test: redis-server, the cluster, and optionally etcd, another build or RedisRaft.
/// </summary>
internal sealed class Targets : IDisposable
{
    public const int Yardstick = 0;
    public const int Cluster = 1;
    public const int Etcd = 2;
    public const int Baseline = 3;
    public const int RedisRaft = 4;
    public const int Replicated = 5;

    private readonly Stack<IDisposable> _started = new();
    private readonly SortedDictionary<int, Func<(string Host, int Port)>> _addresses = [];
    private readonly Dictionary<int, MeasuredCluster> _clusters = [];
    private int _yardstickProcess;
    private ReplicatedRedis? _replicated;

    /// <summary>What redis-benchmark needs to speak TLS; empty without.</summary>
    public IReadOnlyList<string> ToolOptions { get; private set; } = [];

    /// <summary>What our own client needs to speak TLS; null without.</summary>
    public SslClientAuthenticationOptions? ClientTls { get; private set; }

    /// <summary>Null unless the plan names the module.</summary>
    public RedisRaftCluster? RedisRaftNodes { get; private set; }

    /// <summary>The indexes of the started targets.</summary>
    public IEnumerable<int> Started => _addresses.Keys;

    public static string NameOf(int target) => target switch
    {
        Yardstick => "yardstick",
        Cluster => "cluster",
        Etcd => "etcd",
        Baseline => "baseline",
        RedisRaft => "redisraft",
        _ => "replicated",
    };

    /// <summary>Starts what the plan names under a directory.</summary>
    /// <exception cref="IOException">Something did not start.</exception>
    public static Targets Start(BenchmarkPlan plan, string directory)
    {
        Targets targets = new();
        try
        {
            if (plan.WithTls)
                plan = plan with { NodeOptions = [.. targets.TlsOptions(), .. plan.NodeOptions] };
            Yardstick yardstick = targets.Keep(Benchmarks.ClusterBenchmark.Yardstick.Start(
                Path.Combine(directory, "yardstick"), FreePorts.Next(2), plan.WithTls ? plan.NodeOptions : []));
            targets._addresses.Add(Targets.Yardstick, () => (LocalClusterPlan.Host, yardstick.Port));
            targets._yardstickProcess = yardstick.ProcessId;
            if (plan.Address is { } address)
                targets._addresses.Add(Cluster, () => address);
            else
                targets.AddCluster(Cluster, plan, plan.Server, Path.Combine(directory, "cluster"));
            if (plan.Baseline is { } baseline)
                targets.AddCluster(Baseline, plan, baseline, Path.Combine(directory, "baseline"));
            if (plan.Etcd is { } program)
            {
                EtcdCluster etcd = targets.Keep(
                    new EtcdCluster(program, Path.Combine(directory, "etcd"), FreePorts.Next(EtcdCluster.Ports)));
                targets._addresses.Add(Etcd, () => (LocalClusterPlan.Host, etcd.FindLeader()));
            }

            if (plan.RedisRaft is { } module)
            {
                RedisRaftCluster peer = targets.Keep(RedisRaftCluster.Start(
                    plan.RedisRaftServer, module, plan.Nodes, Path.Combine(directory, "redisraft")));
                targets.RedisRaftNodes = peer;
                targets._addresses.Add(RedisRaft, () => (LocalClusterPlan.Host, peer.LeaderPort));
            }

            if (plan.HasReplicated)
            {
                targets._replicated = targets.Keep(ReplicatedRedis.Start(directory));
                targets._addresses.Add(Replicated, () => (LocalClusterPlan.Host, targets._replicated.Port));
            }

            return targets;
        }
        catch
        {
            targets.Dispose();
            throw;
        }
    }

    /// <summary>
    /// The targets that support a load. etcd has only SET and GET, and redis-benchmark cannot follow a write by WAIT.
    /// </summary>
    public IEnumerable<int> For(Load load) =>
        Started.Where(target => target != Replicated && (target != Etcd || load.Command is "SET" or "GET"));

    /// <summary>A target's current address. A cluster's leader may have changed.</summary>
    public (string Host, int Port) AddressOf(int target) => _addresses[target]();

    /// <summary>The process id of redis-server or of a cluster's leader; null for other targets.</summary>
    public int? ProcessOf(int target) =>
        target == Yardstick ? _yardstickProcess : _clusters.GetValueOrDefault(target)?.Leader.ProcessId;

    /// <summary>The addresses of all nodes of a cluster, or else the target's one address.</summary>
    public IEnumerable<(string Host, int Port)> NodesOf(int target) =>
        (target == Replicated ? _replicated!.Ports : _clusters.GetValueOrDefault(target)?.Nodes.Select(n => n.Port))
            ?.Select(port => (LocalClusterPlan.Host, port)) ?? [AddressOf(target)];

    /// <exception cref="IOException">The target has replied with an error.</exception>
    public RespReply Call(int target, params IReadOnlyList<string> words)
    {
        (string host, int port) = AddressOf(target);
        using RespClient client = RespDialer.Open(host, port, TimeSpan.FromSeconds(30), ClientTls);
        RespReply reply = client.Call(words);
        return reply.IsError ? throw new IOException($"{NameOf(target)} refuses {words[0]}: {reply}") : reply;
    }

    public void Dispose()
    {
        while (_started.TryPop(out IDisposable? started))
            started.Dispose();
    }

    private string[] TlsOptions()
    {
        string[] options = Keep(new TestAuthority("benchmark")).ServerOptions("node");
        ToolOptions = ["--tls", "--cert", options[1], "--key", options[3], "--cacert", options[5]];
        X509Certificate2 certificate = Keep(X509Certificate2.CreateFromPemFile(options[1], options[3]));
        ClientTls = new SslClientAuthenticationOptions
        {
            ClientCertificateContext = SslStreamCertificateContext.Create(certificate, null, offline: true),
            RemoteCertificateValidationCallback = (_, shown, _, _) => certificate.Equals(shown),
        };
        return options;
    }

    private void AddCluster(int target, BenchmarkPlan plan, string program, string directory)
    {
        MeasuredCluster cluster = Keep(MeasuredCluster.Start(program, plan.Nodes, directory, plan.NodeOptions));
        _addresses.Add(target, () => (LocalClusterPlan.Host, cluster.Leader.Port));
        _clusters.Add(target, cluster);
    }

    private T Keep<T>(T started)
        where T : IDisposable
    {
        _started.Push(started);
        return started;
    }
}
