using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Redis.Server.Tests.Harness;
using Redis.Server.Tools;

namespace Benchmarks.RoundTrips;

/// <summary>
/// Measures latency in round trips between nodes. Every link between nodes is delayed, and clients are next to their
/// node. With a long delay, the figures depend on the protocol and not on the machine.
/// </summary>
internal sealed class RoundTripBenchmark(RoundTripPlan plan, DelayedNetwork network)
{
    private const int ManyClients = 30;

    private static readonly Operation Write = new("write", 1.25, (client, number) => client.Call($"SET k{number} v"));
    private static readonly Operation Read = new("read", 1.25, (client, number) => client.Call($"GET k{number}"));
    private static readonly Operation[] Operations =
        [Write, Read, new("WATCH, GET, EXEC", 3.75, RunTransaction), new("login, SELECT, GET", 2.5, LogIn)];

    /// <summary>Returns the exit code: 1 if a request failed, 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        RoundTripPlan plan = RoundTripPlan.Parse(arguments);
        Row[] rows =
        [
            .. from clients in plan.IsQuick ? (int[])[ManyClients] : [ManyClients, 1]
               from operation in Operations
               from isAtLeader in (bool[])[true, false]
               let row = new Row(operation, isAtLeader, clients)
               where row.Name.Contains(plan.Only, StringComparison.OrdinalIgnoreCase)
               select row,
        ];
        if (rows.Length == 0)
            throw new ArgumentException($"--only: no row's name contains '{plan.Only}'");

        return Scratch.Use("round-trips", directory =>
        {
            using DelayedNetwork network = new(plan.Link);
            RoundTripBenchmark benchmark = new(plan, network);
            return benchmark.Report(rows, benchmark.MeasureCluster(rows, Path.Combine(directory, "cluster")),
                benchmark.MeasureEtcd(rows, Path.Combine(directory, "etcd")));
        });
    }

    private static void RunTransaction(BlockingClient client, int number)
    {
        client.Call($"WATCH t{number}");
        client.Call($"GET t{number}");
        client.Call("MULTI", $"INCR t{number}", "EXEC");
    }

    private static void LogIn(BlockingClient other, int number)
    {
        using BlockingClient client = new(other.Port);
        client.Call("AUTH app secret");
        client.Call("SELECT 1");
        client.Call($"GET k{number}");
    }

    /// <summary>Runs each client on its own thread, with random pauses. Returns the sorted milliseconds.</summary>
    private static double[] Sample(int clients, TimeSpan duration, TimeSpan pause, Action<int> request)
    {
        long began = Stopwatch.GetTimestamp();
        Task<List<double>[]> all = Task.WhenAll(Enumerable.Range(0, clients).Select(number => Task.Factory.StartNew(
            () => RunClient(number), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default)));
        return [.. all.GetAwaiter().GetResult().SelectMany(times => times).Order()];

        List<double> RunClient(int number)
        {
            List<double> times = [];
            while (times.Count == 0 || Stopwatch.GetElapsedTime(began) < duration)
            {
                DelayedNetwork.Sleep(2 * Random.Shared.NextDouble() * pause);
                long start = Stopwatch.GetTimestamp();
                request(number);
                times.Add(Stopwatch.GetElapsedTime(start).TotalMilliseconds);
            }

            return times;
        }
    }

    private double[] Measure(string system, Row row, Action<int> request)
    {
        _ = Sample(row.Clients, plan.Duration / 4, plan.Link, request); // warms up
        double[] times = Sample(row.Clients, plan.Duration, plan.Pause, request);
        Console.WriteLine($"  {system}, {row.Name}, c={row.Clients}: {Medians.Of(times):F2} ms");
        return times;
    }

    private Dictionary<Row, double[]> MeasureCluster(Row[] rows, string directory)
    {
        int port = FreePorts.Next(2 * plan.Nodes);
        for (int i = 0; i < plan.Nodes; i++)
            network.Forward(port + plan.Nodes + i, port + i);

        LocalClusterPlan layout = new(plan.Nodes, port, directory, plan.NodeOptions, "") { ProxyOffset = plan.Nodes };
        using MeasuredCluster cluster = MeasuredCluster.Start(layout with { Program = [plan.Server] });
        LocalNode leader = cluster.Leader, follower = cluster.Nodes.First(node => node != leader);
        using (BlockingClient administrator = new(leader.Port))
            administrator.Call("ACL SETUSER app on >secret ~* +@all");

        Dictionary<Row, double[]> results = [];
        foreach (Row row in rows)
        {
            LocalNode node = row.IsAtLeader ? leader : follower;
            BlockingClient[] clients = [.. Enumerable.Range(0, row.Clients).Select(_ => new BlockingClient(node.Port))];
            results[row] = Measure("cluster", row, number => row.Operation.Run(clients[number], number));
            Array.ForEach(clients, client => client.Dispose());
            if (cluster.Leader != leader)
                throw new IOException("the leader has changed during the measurement");
        }

        return results;
    }

    private Dictionary<Row, double[]> MeasureEtcd(Row[] rows, string directory)
    {
        Dictionary<Row, double[]> results = [];
        rows = Array.FindAll(rows, row => row.Operation == Write || row.Operation == Read);
        if (plan.Etcd is not { } program || rows.Length == 0)
            return results;

        int port = FreePorts.Next(2 * plan.Nodes);
        using EtcdCluster etcd = new(program, directory, port, plan.Nodes, peer => network.Forward(0, peer));
        using HttpClient client = EtcdLoad.CreateClient();
        int leader = etcd.FindLeader(), follower = leader == port ? port + 1 : port;
        foreach (Row row in rows)
        {
            byte[]? value = row.Operation == Write ? [1] : null;
            Uri method = EtcdLoad.MethodOf(LocalClusterPlan.Host, row.IsAtLeader ? leader : follower, value);
            results[row] = Measure("etcd", row, number =>
                EtcdLoad.CallAsync(client, method, EtcdLoad.Message($"k{number}", value)).GetAwaiter().GetResult());
            if (etcd.FindLeader() != leader)
                throw new IOException("etcd's leader has changed during the measurement");
        }

        return results;
    }

    private int Report(Row[] rows, Dictionary<Row, double[]> cluster, Dictionary<Row, double[]> etcd)
    {
        double link = network.RoundTrip.TotalMilliseconds;
        Console.WriteLine($"\nLatency in round trips, with {plan.Nodes} nodes and links measured at {link:F2} ms");
        GoalTable table = new("request", "clients", "p50, ms", "p50", "p90", "etcd, p50");
        foreach (Row row in rows)
        {
            // Of five nodes, a follower and the leader are no majority, so a follower needs further messages.
            double? goal = plan.HasGoals && (row.IsAtLeader || plan.Nodes == 3) ? row.Operation.Goal : null;
            double[] times = cluster[row];
            double median = Medians.Of(times);
            table.Add(median / link, goal, row.Name, row.Clients, median, median / link,
                times[times.Length * 9 / 10] / link,
                etcd.TryGetValue(row, out double[]? theirs) ? Medians.Of(theirs) / link : null);
        }

        return table.Print();
    }

    private sealed record Operation(string Name, double Goal, Action<BlockingClient, int> Run);

    private sealed record Row(Operation Operation, bool IsAtLeader, int Clients)
    {
        public string Name => $"{Operation.Name} at {(IsAtLeader ? "the leader" : "a follower")}";
    }
}
