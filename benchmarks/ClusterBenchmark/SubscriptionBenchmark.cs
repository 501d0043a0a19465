using System.Diagnostics;
using System.Net.Sockets;
using Benchmarks.Measuring;
using Redis.Server.Protocol;
using Redis.Server.Tools;

namespace Benchmarks.ClusterBenchmark;

/// <summary>Measures 10,000 subscriptions that come and go, each to its own channel, spread over the nodes.</summary>
internal static class SubscriptionBenchmark
{
    private const int Subscriptions = 10_000;
    private const int LinesPerConfirmation = 6;

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(1);

    /// <summary>Returns the exit code: 0 if all measurements completed, whatever their results.</summary>
    public static int Run(IReadOnlyList<string> arguments) => Scratch.Use("subscription-benchmark", directory =>
    {
        BenchmarkPlan plan = BenchmarkPlan.Parse(arguments);
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, plan.Nodes, directory, plan.NodeOptions);
        foreach ((int clients, int pipeline) in ((int, int)[])[(1, Subscriptions), (50, 1), (500, 1)])
            Measure(cluster, plan.Rounds, clients, pipeline);

        return 0;
    });

    private static void Measure(MeasuredCluster cluster, int rounds, int clients, int pipeline)
    {
        LocalNode leader = cluster.Leader;
        LocalNode[] nodes = [.. cluster.Nodes.OrderBy(node => node == leader)]; // a single client uses a follower
        TcpClient[] connections = [.. Enumerable.Range(0, clients).Select(
            i => new TcpClient(LocalClusterPlan.Host, nodes[i % nodes.Length].Port) { NoDelay = true })];
        List<double> coming = [], going = [];
        for (int round = 0; round <= rounds; round++)
        {
            coming.Add(Milliseconds("SUBSCRIBE"));
            going.Add(Milliseconds("UNSUBSCRIBE"));
        }

        Array.ForEach(connections, connection => connection.Dispose());

        // The first round warms up.
        Console.WriteLine($"{Subscriptions} subscriptions, {clients} clients, pipeline {pipeline}: "
            + $"subscribed in {Text(coming[1..])}, unsubscribed in {Text(going[1..])}");

        double Milliseconds(string command)
        {
            int share = Subscriptions / clients;
            long began = Stopwatch.GetTimestamp();
            Task.WhenAll(connections.Select((connection, i) =>
                    SendAsync(connection.GetStream(), command, Enumerable.Range(i * share, share).Chunk(pipeline))))
                .WaitAsync(Limit).GetAwaiter().GetResult();
            return Stopwatch.GetElapsedTime(began).TotalMilliseconds;
        }
    }

    private static async Task SendAsync(NetworkStream stream, string command, IEnumerable<int[]> batches)
    {
        using StreamReader replies = new(stream, leaveOpen: true);
        foreach (int[] channels in batches)
        {
            byte[] requests = [.. channels.SelectMany(channel => RespClient.Request(command, $"user:{channel}"))];
            await stream.WriteAsync(requests).ConfigureAwait(false);
            for (int i = 0; i < channels.Length * LinesPerConfirmation; i++)
            {
                string? line = await replies.ReadLineAsync().ConfigureAwait(false);
                if (line is null or ['-', ..])
                    throw new IOException($"{command} failed: {line ?? "the connection was closed"}");
            }
        }
    }

    private static string Text(List<double> times) =>
        $"{Medians.Of(times):F0} ms ({times.Min():F0} to {times.Max():F0})";
}
