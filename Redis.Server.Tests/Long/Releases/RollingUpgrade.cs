using NUnit.Framework;

namespace Redis.Server.Tests.Releases;

/// <summary>Three nodes of an earlier release, whose programs a test replaces one at a time.</summary>
/// <param name="release">The commit of that release.</param>
internal abstract class RollingUpgrade(string release)
{
    // The load runs for minutes. A faster one leaves a log whose replay can outlast a deadline on a busy machine.
    public const int PaceMilliseconds = 50;

    protected TestCluster Cluster { get; private set; } = null!;

    /// <summary>The program of the earlier release.</summary>
    protected string Earlier { get; private set; } = null!;

    [SetUp]
    public async Task FormAsync()
    {
        Earlier = await ReleaseBuild.ServerAsync(release);
        Cluster = new TestCluster([.. TestCluster.ProductTiming, "--enable-debug-command", "yes"])
        {
            Program = Earlier
        };
        await Cluster.AddAsync(3);
        await Cluster.FormAsync();
    }

    [TearDown]
    public void Stop()
    {
        Cluster?.ReportIfFailed();
        Cluster?.Dispose();
    }

    public static async Task ReplaceAsync(
        TestCluster cluster, WriteLoad load, TestNode node, string? program, params string[] options)
    {
        await node.TerminateAsync();
        node.Program = program;
        await load.ProgressAsync(20); // CleanStopTests bounds the pause, in simulated time
        node.Start(options);
        await node.ReadyAsync();
        await cluster.SettledAsync();
    }

    public static async Task<long> VersionAsync(TestNode node) =>
        (await node.InfoAsync()).Number("raft_group_version");

    /// <summary>All nodes hold each acknowledged write, and are equal once the load pauses.</summary>
    public static async Task AssertEqualAsync(TestCluster cluster, WriteLoad load)
    {
        WriteLoad.Acknowledgements acknowledged = load.Snapshot();
        await cluster.SettledAsync();
        foreach (TestNode node in cluster.Nodes)
            await acknowledged.AssertHeldByAsync(node);
        await Eventually.TrueAsync("equal digests", async () =>
        {
            using TestClient leader = await (await cluster.LeaderAsync()).ConnectAsync();
            await leader.AskAsync("CLIENT", "PAUSE", "30000", "WRITE");
            await cluster.SettledAsync();
            string[] digests = await Task.WhenAll(cluster.Nodes.Select(node => node.DigestAsync()));
            await leader.AskAsync("CLIENT", "UNPAUSE");
            return digests.Distinct().Count() == 1;
        });
    }
}
