using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Threading.Channels;
using Benchmarks.Measuring;
using Benchmarks.RoundTrips;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark.Records;

/// <summary>
/// Measures how soon an idle worker starts a job after its commit, in round trips between nodes. The three nodes share
/// this process, and their links are delayed so that the disk and the processor count for little.
/// </summary>
internal static class IdleWorker
{
    private const int Jobs = 7;

    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(40);
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    public static async Task<int> RunAsync(string directory)
    {
        using DelayedNetwork network = new(RoundTrip);
        int[] ports = [.. Cluster.FreePorts(3).Select(port => int.Parse(port, CultureInfo.InvariantCulture))];
        string[] members = [.. ports.Select(port => $"127.0.0.1:{network.Forward(0, port)}")];
        RaftStore[] stores = [new(), new(), new()];
        RaftNode<long>[] nodes = await Task.WhenAll(Cluster.Nodes.Select(node => RaftNode.StartAsync(new()
        {
            Directory = Path.Combine(directory, $"{node}"),
            Address = members[node],
            Listen = new IPEndPoint(IPAddress.Loopback, ports[node]),
            Members = members,
        }, stores[node])));
        try
        {
            for (Stopwatch watch = Stopwatch.StartNew(); !nodes.Any(RaftPeer.LeadsAll); await Task.Delay(50))
            {
                if (watch.Elapsed > Limit)
                    throw new TimeoutException("no leader of all three nodes");
            }

            RaftStore leader = stores[Array.FindIndex(nodes, node => node.IsLeader)];
            RaftStore[] followers = [.. stores.Where(store => store != leader)];
            Console.WriteLine("| from, to | round trips from the commit to the start | at most |\n|---|---|---|");
            await MeasureAsync("leader, leader", leader, leader, network.RoundTrip);
            await MeasureAsync("leader, follower", leader, followers[0], network.RoundTrip);
            await MeasureAsync("follower, leader", followers[0], leader, network.RoundTrip);
            await MeasureAsync("follower, other follower", followers[0], followers[1], network.RoundTrip);
            return 0;
        }
        finally
        {
            await Task.WhenAll(nodes.Select(node => node.DisposeAsync().AsTask()));
        }
    }

    private static async Task MeasureAsync(string name, RaftStore caller, RaftStore worker, TimeSpan roundTrip)
    {
        RaftQueue<int> queue = new(name);
        Channel<long> starts = Channel.CreateBounded<long>(1);
        using CancellationTokenSource stop = new(Limit);
        Task working = worker.RunWorkerAsync(
            queue, (_, token) => starts.Writer.WriteAsync(Stopwatch.GetTimestamp(), token).AsTask(),
            cancellationToken: stop.Token);
        List<double> delays = [];
        for (int job = 0; job <= Jobs; job++)
        {
            await Task.Delay(5 * roundTrip); // until the worker has completed the last job, and is idle
            await caller.RunAsync(tx => tx.Enqueue(queue, job));
            long committed = Stopwatch.GetTimestamp();
            long started = await starts.Reader.ReadAsync(stop.Token);
            if (job > 0) // the first one waits for the JIT compiler
                delays.Add(Stopwatch.GetElapsedTime(committed, started) / roundTrip);
        }

        await stop.CancelAsync();
        await working.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Console.WriteLine($"| {name} | {Medians.Of(delays):0.00} | {delays.Max():0.00} |");
    }
}
