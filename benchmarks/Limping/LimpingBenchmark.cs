using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Benchmarks.RoundTrips;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.Limping;

/// <summary>
/// Measures what the clients of two healthy nodes see while the third limps. Each row starts a new cluster, and sends
/// every node reads and writes on schedule, however late the replies are.
/// </summary>
internal static partial class LimpingBenchmark
{
    private const int Nodes = 3;
    private const int RequestsPerSecond = 70 * Nodes;
    private const int ValueBytes = 1000;
    private const int StopSignal = 19, ContinueSignal = 18;
    private const double GoalMilliseconds = 100;

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Unmeasured = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Measured = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan LastReplies = TimeSpan.FromSeconds(3);

    private static readonly Row[] Rows =
    [
        new("the leader is stopped for 80 of every 100 ms", Stopped: 80, Running: 20),
        new("the leader pauses for 600 ms every 2 s", Stopped: 600, Running: 1400),
        new("the leader's round trips take 100 ms longer", RoundTrip: 100),
        new("the leader's link carries 800 kbit/s", BytesPerSecond: 100_000),
        new("a follower's link carries 800 kbit/s", BytesPerSecond: 100_000, IsAtLeader: false),
    ];

    /// <summary>Returns the exit code: 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        RoundTripPlan plan = RoundTripPlan.Parse("Limping", arguments, "--only", "--server", "--etcd");
        Row[] rows = Array.FindAll(Rows, row => row.Name.Contains(plan.Only, StringComparison.OrdinalIgnoreCase));
        if (rows.Length == 0)
            throw new ArgumentException($"--only: no row's name contains '{plan.Only}'");

        return Scratch.Use("limping", directory =>
        {
            GoalTable table = new("fault", "p50, ms", "p99, ms", "etcd, p50", "etcd, p99");
            foreach ((int number, Row row) in rows.Index())
            {
                double[] ours = MeasureCluster(plan, row, Path.Combine(directory, $"cluster{number}"));
                double[]? theirs =
                    plan.Etcd is { } etcd ? MeasureEtcd(etcd, row, Path.Combine(directory, $"etcd{number}")) : null;
                table.Add(Percentile(ours, 99), GoalMilliseconds, row.Name,
                    TextOf(ours, 50), TextOf(ours, 99), TextOf(theirs, 50), TextOf(theirs, 99));
            }

            Console.WriteLine("\nLatency at the healthy nodes, from 10 to 15 s after the fault began");
            return table.Print();
        });
    }

    private static double Percentile(double[] sorted, int percent) => sorted[sorted.Length * percent / 100];

    private static object? TextOf(double[]? sorted, int percent) => sorted is null ? null
        : double.IsFinite(Percentile(sorted, percent)) ? Percentile(sorted, percent) : "no reply";

    private static double[] MeasureCluster(RoundTripPlan plan, Row row, string directory)
    {
        using ImpairedLinks links = new();
        int port = FreePorts.Next(2 * Nodes);
        for (int i = 0; i < Nodes; i++)
            links.Forward(port + Nodes + i, port + i);

        LocalClusterPlan layout = new(Nodes, port, directory, plan.NodeOptions, "") { ProxyOffset = Nodes };
        using MeasuredCluster cluster = MeasuredCluster.Start(layout with { Program = [plan.Server] });
        LocalNode leader = cluster.Leader;
        LocalNode limping = row.IsAtLeader ? leader : cluster.Nodes.First(node => node != leader);
        ConcurrentQueue<StreamReader>[] idle =
            [.. Enumerable.Range(0, Nodes).Select(_ => new ConcurrentQueue<StreamReader>())];
        byte[] write = Encoding.ASCII.GetBytes($"SET k {new string('v', ValueBytes)}\r\n");
        byte[] read = [.. "EXISTS k\r\n"u8];
        return Measure(row, links, new LinkEnd(limping.ProcessId, limping.Port), limping.Port - port, CallAsync);

        // Each request has a connection to itself, so that none waits for another's reply.
        async Task CallAsync(int node, bool isWrite)
        {
            if (!idle[node].TryDequeue(out StreamReader? replies))
            {
                Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                await socket.ConnectAsync(IPAddress.Loopback, port + node);
                replies = new StreamReader(new NetworkStream(socket, ownsSocket: true));
            }

            await replies.BaseStream.WriteAsync(isWrite ? write : read);
            if (await replies.ReadLineAsync() is null or ['-', ..])
            {
                replies.Dispose();
                throw new IOException("the request has failed");
            }

            idle[node].Enqueue(replies);
        }
    }

    private static double[] MeasureEtcd(string program, Row row, string directory)
    {
        using ImpairedLinks links = new();
        int port = FreePorts.Next(2 * Nodes);
        using EtcdCluster etcd = new(program, directory, port, Nodes, peer => links.Forward(0, peer));
        using HttpClient client = EtcdLoad.CreateClient();
        int limping = (etcd.FindLeader() - port + (row.IsAtLeader ? 0 : 1)) % Nodes;
        LinkEnd end = new(etcd.ProcessIdOf(limping), port + Nodes + limping);
        return Measure(row, links, end, limping, (node, isWrite) =>
        {
            byte[]? value = isWrite ? new byte[ValueBytes] : null;
            return EtcdLoad.CallAsync(
                client, EtcdLoad.MethodOf(LocalClusterPlan.Host, port + node, value), EtcdLoad.Message("k", value));
        });
    }

    /// <summary>Returns the sorted milliseconds. They are infinite for a request that fails or gets no reply.</summary>
    private static double[] Measure(Row row, ImpairedLinks links, LinkEnd end, int limping, Func<int, bool, Task> call)
    {
        Send(WarmUp);
        using CancellationTokenSource healed = new();
        Thread pausing = new(() => Pause(end.ProcessId, row, healed.Token));
        links.Impair(end, TimeSpan.FromMilliseconds(row.RoundTrip), row.BytesPerSecond);
        pausing.Start();
        try
        {
            Send(Unmeasured);
            Task<double>[] requests = Send(Measured);
            Task.WaitAny([Task.WhenAll(requests)], LastReplies);
            double[] times =
                [.. requests.Select(one => one.IsCompletedSuccessfully ? one.Result : double.PositiveInfinity).Order()];
            Console.WriteLine($"  {row.Name}: p50 {Percentile(times, 50):F1} ms, p99 {Percentile(times, 99):F1} ms");
            return times;
        }
        finally
        {
            healed.Cancel();
            pausing.Join();
            links.Heal();
        }

        // Returns the requests to the healthy nodes.
        Task<double>[] Send(TimeSpan duration)
        {
            List<Task<double>> healthy = [];
            long began = Stopwatch.GetTimestamp();
            TimeSpan due = TimeSpan.Zero;
            for (int i = 0; due < duration; i++)
            {
                due += TimeSpan.FromSeconds((0.5 + Random.Shared.NextDouble()) / RequestsPerSecond);
                DelayedNetwork.Sleep(due - Stopwatch.GetElapsedTime(began));
                Task<double> request = TimeAsync(i % Nodes, isWrite: i / Nodes % 2 == 0);
                if (i % Nodes != limping)
                    healthy.Add(request);
            }

            return [.. healthy];
        }

        async Task<double> TimeAsync(int node, bool isWrite)
        {
            long start = Stopwatch.GetTimestamp();
            await call(node, isWrite);
            return Stopwatch.GetElapsedTime(start).TotalMilliseconds;
        }
    }

    private static void Pause(int process, Row row, CancellationToken healed)
    {
        while (row.Stopped > 0 && !healed.IsCancellationRequested)
        {
            _ = Kill(process, StopSignal);
            Thread.Sleep(row.Stopped);
            _ = Kill(process, ContinueSignal);
            healed.WaitHandle.WaitOne(row.Running);
        }
    }

    [LibraryImport("libc", EntryPoint = "kill")]
    private static partial int Kill(int process, int signal);

    /// <summary>The times are milliseconds.</summary>
    private sealed record Row(
        string Name, int Stopped = 0, int Running = 0, int RoundTrip = 0, int BytesPerSecond = 0,
        bool IsAtLeader = true);
}
