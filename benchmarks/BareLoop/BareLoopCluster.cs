using System.Diagnostics;
using System.Globalization;

namespace Benchmarks.BareLoop;

/// <summary>Runs the bare loop's leader and two followers for the duration of a measurement.</summary>
internal sealed class BareLoopCluster : IDisposable
{
    private readonly List<Process> _nodes = [];

    private BareLoopCluster(int port) => Port = port;

    /// <summary>The leader's port for SET and GET.</summary>
    public int Port { get; }

    /// <exception cref="IOException">A node did not start.</exception>
    public static BareLoopCluster Start(string directory, int firstPort)
    {
        Directory.CreateDirectory(directory);
        BareLoopCluster cluster = new(firstPort + 2);
        try
        {
            cluster.Add(directory, firstPort);
            cluster.Add(directory, firstPort + 1);
            cluster.Add(directory, cluster.Port, firstPort, firstPort + 1);
            return cluster;
        }
        catch
        {
            cluster.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        foreach (Process node in _nodes)
        {
            node.Kill();
            node.WaitForExit();
            node.Dispose();
        }
    }

    private void Add(string directory, int port, params int[] followers)
    {
        string program = Path.Combine(AppContext.BaseDirectory, "benchmarks");
        string[] arguments =
        [
            "bare-loop", port.ToString(CultureInfo.InvariantCulture), Path.Combine(directory, $"log-{port}"),
            .. followers.Select(follower => follower.ToString(CultureInfo.InvariantCulture)),
        ];
        Process node = Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true })!;
        _nodes.Add(node);
        if (node.StandardOutput.ReadLine() != BareLoopNode.Ready)
            throw new IOException($"the bare loop did not start on port {port}");
    }
}
