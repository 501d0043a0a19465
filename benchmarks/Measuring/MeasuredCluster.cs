using Redis.Server;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.Measuring;

/// <summary>Runs a cluster of one build for the duration of a measurement.</summary>
internal sealed class MeasuredCluster : IDisposable
{
    private readonly LocalClusterPlan _plan;
    private readonly NodeGroup _group;

    private MeasuredCluster(LocalClusterPlan plan)
    {
        _plan = plan;
        _group = new NodeGroup(plan, Console.Out, CancellationToken.None);
    }

    public IReadOnlyList<LocalNode> Nodes => _group.Nodes;

    /// <exception cref="IOException">There is currently no leader.</exception>
    public LocalNode Leader => _group.Leader ?? throw new IOException("the cluster has no leader");

    /// <exception cref="IOException">A node did not start.</exception>
    public static MeasuredCluster Start(string program, int nodes, string directory, IReadOnlyList<string> options)
    {
        LocalClusterPlan plan =
            new LocalClusterPlan(nodes, FreePorts.Next(nodes), directory, options, "").Resolve(ModuleList.All);
        return Start(plan with { Program = [program] });
    }

    /// <summary>Starts three nodes, each with a metrics port.</summary>
    /// <exception cref="IOException">A node did not start.</exception>
    public static MeasuredCluster StartObserved(string program, string directory, params string[] options)
    {
        const int nodes = 3;
        int ports = FreePorts.Next(2 * nodes);
        return Start(new(nodes, ports, directory, options, "") { Program = [program], MetricsPort = ports + nodes });
    }

    /// <summary>Reads the metrics of a node that has a metrics port.</summary>
    /// <exception cref="IOException">The node does not answer.</exception>
    public NodeMetricsPage MetricsOf(LocalNode node) => NodeMetricsPage.Read(_plan.MetricsPortOf(node.Number));

    public void Dispose()
    {
        _group.Stop();
        _group.Dispose();
    }

    /// <exception cref="IOException">A node did not start.</exception>
    public static MeasuredCluster Start(LocalClusterPlan plan)
    {
        plan.Prepare();
        MeasuredCluster cluster = new(plan);
        try
        {
            cluster._group.Start();
            cluster._group.Form();
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }
}
