using BenchmarkDotNet.Attributes;
using Raft.Core.Tests.Core;

namespace Benchmarks;

/// <summary>
/// Raft without I/O: all servers on one thread, with instant messages and disks. An operation is one entry or read of a
/// batch, and its cost is the sum over all servers.
/// </summary>
public class Consensus
{
    private const int Operations = 1000;

    private InstantCluster _cluster = null!;

    [Params(1, 3, 5)]
    public int Servers { get; set; }

    /// <summary>Entries or reads that share a message.</summary>
    [Params(1, 100)]
    public int Batch { get; set; }

    [GlobalSetup]
    public void Elect() => _cluster = new InstantCluster(Servers, payload: 100);

    [Benchmark(Description = "propose to commit", OperationsPerInvoke = Operations)]
    public long Commit()
    {
        for (int i = 0; i < Operations; i += Batch)
            _cluster.Commit(Batch);

        _cluster.Tidy();
        return _cluster.Applied;
    }

    [Benchmark(Description = "ReadIndex", OperationsPerInvoke = Operations)]
    public long Read()
    {
        for (int i = 0; i < Operations; i += Batch)
            _cluster.Read(Batch);

        return _cluster.ReadsAnswered;
    }
}
