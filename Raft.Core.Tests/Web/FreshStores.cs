using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Web;

/// <summary>Gives each test a new cluster of stores in memory.</summary>
internal abstract class FreshStores(int nodes)
{
    protected RaftStore[] Stores { get; } = new RaftStore[nodes];

    protected RaftStore Store => Stores[0];

    protected RaftTestCluster<long> Cluster { get; private set; } = null!;

    [SetUp]
    public async Task StartClusterAsync() =>
        Cluster = await RaftTestCluster.StartAsync(Stores.Length, node => Stores[node] = new RaftStore());

    [TearDown]
    public async Task StopClusterAsync() => await Cluster.DisposeAsync();
}
