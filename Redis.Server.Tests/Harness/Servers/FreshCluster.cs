using NUnit.Framework;

namespace Redis.Server.Tests.Harness;

/// <summary>A new cluster for each test.</summary>
/// <param name="nodes">The number of nodes to start before the test; 0 if the test starts them.</param>
/// <param name="options">Options for every node.</param>
internal abstract class FreshCluster(int nodes, params string[] options)
{
    private TestCluster? _cluster;

    /// <summary>A test that needs other settings assigns its own cluster.</summary>
    protected TestCluster Cluster
    {
        get => _cluster!;
        set
        {
            _cluster?.Dispose();
            _cluster = value;
        }
    }

    [SetUp]
    public async Task FormAsync() =>
        _cluster = nodes == 0 ? new TestCluster(options) : await TestCluster.FormAsync(nodes, options);

    [TearDown]
    public void Stop()
    {
        _cluster?.ReportIfFailed();
        _cluster?.Dispose();
        _cluster = null;
    }
}
