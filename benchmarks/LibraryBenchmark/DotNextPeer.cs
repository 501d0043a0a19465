using System.Net;
using System.Runtime.CompilerServices;
using DotNext.IO;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.Membership;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace Benchmarks.LibraryBenchmark;

/// <summary>
/// dotNext with its TCP transport and WriteAheadLog. Its followers sync an entry only when they learn that it is
/// committed, which is after ReplicateAsync has returned. One more replication round makes the guarantees equal.
/// </summary>
/// <param name="answersEarly">Omits that round, as dotNext does by default.</param>
internal sealed class DotNextPeer(bool answersEarly) : IPeer
{
    private RaftCluster _cluster = null!;

    public async Task StartAsync(int[] ports, int self, string directory)
    {
        RaftCluster.TcpConfiguration configuration = new(new IPEndPoint(IPAddress.Loopback, ports[self]))
        {
            ColdStart = false,
            ConfigurationStorage = null,
            LowerElectionTimeout = IPeer.ElectionMilliseconds,
            UpperElectionTimeout = 2 * IPeer.ElectionMilliseconds,
            HeartbeatThreshold = 0.2,
            // Below the election timeout, as in its example: a candidate waits this long for a frozen node.
            RequestTimeout = TimeSpan.FromMilliseconds(IPeer.ElectionMilliseconds * 0.9),
        };
        var members = ((InMemoryClusterConfigurationStorage<EndPoint>)configuration.ConfigurationStorage!)
            .CreateInitialConfigurationBuilder();
        foreach (int port in ports)
            members.Add(new IPEndPoint(IPAddress.Loopback, port));

        members.Build();
        Counter counter = new(Directory.CreateDirectory(Path.Combine(directory, "state")));
        await counter.RestoreAsync(CancellationToken.None);
        WriteAheadLog log = new(new WriteAheadLog.Options
        {
            Location = Path.Combine(directory, "log"),
            ChunkSize = 4 << 20, // the default makes a file for each 4 KiB
            ConcurrencyLevel = 1100,
            MemoryManagement = WriteAheadLog.MemoryManagementStrategy.SharedMemory,
        }, counter);
        _cluster = new RaftCluster(configuration) { AuditTrail = log };
        await _cluster.StartAsync(CancellationToken.None);
    }

    public ValueTask<bool> IsLeaderAsync() => new(!_cluster.LeadershipToken.IsCancellationRequested);

    public ValueTask ProposeAsync(byte[] payload) =>
        answersEarly ? _cluster.ReplicateAsync(new ReadOnlyMemory<byte>(payload)) : SyncedAsync(payload);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SyncedAsync(byte[] payload)
    {
        await _cluster.ReplicateAsync(new ReadOnlyMemory<byte>(payload));
        await _cluster.ForceReplicationAsync(CancellationToken.None);
    }

    public ValueTask ReadAsync() => _cluster.ApplyReadBarrierAsync(ReadBarrierType.Strong);

    private sealed class Counter(DirectoryInfo directory) : SimpleStateMachine(directory)
    {
        private long _bytes;

        /// <summary>Requests a snapshot every 64 MiB, as RaftNode does.</summary>
        protected override ValueTask<bool> ApplyAsync(LogEntry entry, CancellationToken token)
        {
            long before = _bytes;
            _bytes += entry.TryGetPayload(out var payload) ? payload.Length : 0;
            return new(_bytes >> 26 != before >> 26);
        }

        protected override ValueTask PersistAsync(IAsyncBinaryWriter writer, CancellationToken token) =>
            writer.Invoke(BitConverter.GetBytes(_bytes), token);

        protected override async ValueTask RestoreAsync(FileInfo snapshotFile, CancellationToken token) =>
            _bytes = BitConverter.ToInt64(await File.ReadAllBytesAsync(snapshotFile.FullName, token));
    }
}
