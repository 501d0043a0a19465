using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// One cluster for all tests of a fixture. After each test, stopped nodes are restarted and the cluster settles.
/// </summary>
internal abstract class SharedCluster(int nodes, ClientProfile profile, params string[] options)
{
    protected SharedCluster(int nodes, params string[] options)
        : this(nodes, ClientProfile.Plain, options)
    {
    }

    private TestCluster? _cluster;

    protected TestCluster Cluster => _cluster!;

    [OneTimeSetUp]
    public async Task FormAsync() => _cluster = await TestCluster.FormAsync(nodes, profile, options);

    [OneTimeTearDown]
    public void Stop() => _cluster?.Dispose();

    [TearDown]
    public async Task RestoreAsync()
    {
        Cluster.ReportIfFailed();
        TestNode[] ended = [.. Cluster.Nodes.Where(node => !node.IsRunning)];
        foreach (TestNode node in ended)
            node.Start();
        foreach (TestNode node in ended)
            await node.ReadyAsync();
        await Cluster.SettledAsync();
    }
}
