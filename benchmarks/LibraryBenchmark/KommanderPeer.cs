using System.Net;
using Kommander;
using Kommander.Communication.Grpc;
using Kommander.Discovery;
using Kommander.Time;
using Kommander.WAL;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Benchmarks.LibraryBenchmark;

/// <summary>Kommander with one partition, synced RocksDB writes, gRPC without TLS, and static discovery.</summary>
internal sealed class KommanderPeer : IPeer
{
    private const int Partition = 1;

    private RaftManager _raft = null!;
    private long _bytes;

    public async Task StartAsync(int[] ports, int self, string directory)
    {
        AppContext.SetSwitch("System.Net.Http.SocketsHttpHandler.Http2UnencryptedSupport", true);
        ThreadPool.SetMinThreads(16, 16);
        int election = IPeer.ElectionMilliseconds;
        RaftConfiguration configuration = new()
        {
            NodeName = $"node{self + 1}",
            NodeId = self + 1,
            Host = "127.0.0.1",
            Port = ports[self],
            InitialPartitions = 1,
            GrpcScheme = "http://",
            TransportSecurity = new() { RequireTls = false },
            StartElectionTimeout = election,
            EndElectionTimeout = 2 * election,
            HeartbeatInterval = TimeSpan.FromMilliseconds(election / 5),
            RecentHeartbeat = TimeSpan.FromMilliseconds(election / 10),
            CheckLeaderInterval = TimeSpan.FromMilliseconds(election / 20),
            PingInterval = TimeSpan.FromMilliseconds(election / 2),
            TimerInitialDelay = TimeSpan.FromMilliseconds(250),
            UpdateNodesInterval = TimeSpan.FromMilliseconds(500),
            EnableQuiescence = false,
            WalSingleFsyncCommit = true,
            GrpcEnableAppendLogsCoalescing = true,
            GrpcChannelsPerNode = 4,
        };
        ILogger<IRaft> logger = NullLogger<IRaft>.Instance;
        IEnumerable<int> others = ports.Where(port => port != ports[self]);
        _raft = new RaftManager(
            configuration,
            new StaticDiscovery([.. others.Select(port => new RaftNode($"127.0.0.1:{port}"))]),
            new RocksDbWAL(directory, "v1", logger, syncWrites: true),
            new GrpcCommunication(), new HybridLogicalClock(), logger);
        _raft.OnLogRestored += (_, entry) => Count(entry.LogData);
        _raft.OnReplicationReceived += (_, entry) => Count(entry.LogData);

        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        builder.Services.AddSingleton<IRaft>(_raft).AddSingleton(logger).AddKommanderGrpc();
        builder.WebHost.ConfigureKestrel(kestrel =>
            kestrel.Listen(IPAddress.Loopback, ports[self], listen => listen.Protocols = HttpProtocols.Http2));
        WebApplication app = builder.Build();
        app.MapGrpcRaftRoutes();
        await app.StartAsync();
        _ = Task.Run(() => _raft.JoinCluster());
    }

    public async ValueTask<bool> IsLeaderAsync() => _raft.IsInitialized && await _raft.AmILeaderQuick(Partition);

    public async ValueTask ProposeAsync(byte[] payload)
    {
        var result = await _raft.ReplicateLogs(Partition, "w", payload);
        if (!result.Success)
            throw new InvalidOperationException(result.Status.ToString());
    }

    public async ValueTask ReadAsync()
    {
        if (!await _raft.ConfirmLeadershipAsync(Partition))
            throw new InvalidOperationException("not confirmed");
    }

    private Task<bool> Count(byte[]? payload)
    {
        _bytes += payload?.Length ?? 0;
        return Task.FromResult(true);
    }
}
