using System.Diagnostics;
using System.Globalization;
using Benchmarks.Measuring;
using Redis.Server.Tools;

namespace Benchmarks.StreamBenchmark;

/// <summary>
/// Compares stream commands with SET, and access to the middle of a long stream with that of a short one.
/// </summary>
internal static class StreamBenchmark
{
    private const int Keys = 100_000;
    private const int ShortStream = 100_000;
    private const int MiddleRequests = 20_000;

    private static readonly string Value = new('v', 64);

    private static readonly Load[] Loads =
    [
        new("SET", 1, n => ["SET", $"key:{(n * 7919L) % Keys:D12}", Value]),
        new("XADD", 2, _ => ["XADD", "log", "*", "field", Value]),
        new("XREADGROUP", 13, _ => ["XREADGROUP", "GROUP", "group", "me", "COUNT", "1", "STREAMS", "jobs", ">"]),
        new("XACK", 1, n => ["XACK", "jobs", "group", $"{n + 1}-0"]),
    ];

    /// <summary>Returns the exit code: 0 if all measurements completed, whatever their results.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        StreamPlan plan = StreamPlan.Parse(arguments);
        return Scratch.Use("streams", directory =>
        {
            string[] withoutSnapshots = ["--raft.log-max-file-size", "100gb"];
            using (MeasuredCluster cluster = MeasuredCluster.Start(
                plan.Server, plan.Nodes, Path.Combine(directory, "speed"), withoutSnapshots))
            {
                MeasureSpeed(plan, cluster.Leader);
            }

            using (MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 1, Path.Combine(directory, "middle"),
                []))
            {
                MeasureMiddle(plan, cluster.Leader.Port);
            }

            return 0;
        });
    }

    private static void MeasureSpeed(StreamPlan plan, LocalNode leader)
    {
        using PipelinedLoad clients = new(leader.Port, clients: 50, pipeline: 16);
        using PipelinedLoad one = new(leader.Port, clients: 1, pipeline: 1000);
        using Process process = Process.GetProcessById(leader.ProcessId);
        List<Cost[]> rounds = [];
        for (int round = 0; round < plan.Rounds; round++)
        {
            one.Run(1, 1, _ => ["DEL", "log", "jobs"]);
            one.Run(plan.Requests, 2, n => ["XADD", "jobs", $"{n + 1}-0", "field", Value]);
            one.Run(1, 1, _ => ["XGROUP", "CREATE", "jobs", "group", "0"]);
            Cost[] costs = new Cost[Loads.Length];
            foreach (int load in round % 2 == 0 ? (int[])[0, 1, 2, 3] : [2, 3, 1, 0])
                costs[load] = Measure(Loads[load], plan.Requests, clients, process);
            rounds.Add(costs);
        }

        Console.WriteLine($"{plan.Nodes} nodes, 50 clients, 16 pipelined, 64 bytes; fastest fifth of {plan.Rounds} rounds");
        Console.WriteLine($"{"",-14} {"requests/s",10} {"to SET",7}   {"leader's us",11} {"to SET",7}");
        Cost[] undisturbed = [.. Loads.Select((_, load) => Cost.Undisturbed(rounds.Select(round => round[load])))];
        for (int i = 0; i < Loads.Length; i++)
            Print(Loads[i].Name, undisturbed[i], undisturbed[0]);
        Print("read and ack", Cost.Mean(undisturbed[2], undisturbed[3]), undisturbed[0]);
    }

    private static Cost Measure(Load load, int requests, PipelinedLoad clients, Process leader)
    {
        leader.Refresh();
        TimeSpan before = leader.TotalProcessorTime;
        double perSecond = clients.Run(requests, load.Lines, load.Request);
        leader.Refresh();
        return new Cost(1e6 / perSecond, (leader.TotalProcessorTime - before).TotalMicroseconds / requests);
    }

    private static void MeasureMiddle(StreamPlan plan, int port)
    {
        using PipelinedLoad clients = new(port, clients: 50, pipeline: 16), one = new(port, clients: 1, pipeline: 1000);
        Console.WriteLine($"{"entries",14} {"XRANGE",10} {"XDEL",10} {"XTRIM",10}   in the middle, requests/s");
        foreach (int entries in (int[])[ShortStream, plan.Entries, ShortStream, plan.Entries])
        {
            one.Run(1, 1, _ => ["DEL", "log"]);
            for (int first = 0; first < entries; first += ShortStream)
            {
                one.Run(Math.Min(ShortStream, entries - first), 2,
                    n => ["XADD", "log", $"{first + n + 1}-0", "f", "v"]);
            }

            int middle = entries / 2;
            double range = clients.Run(MiddleRequests, 9, n => ["XRANGE", "log", $"{middle + n}-0", "+", "COUNT", "1"]);
            double delete = clients.Run(MiddleRequests, 1, n => ["XDEL", "log", $"{middle + n}-0"]);
            one.Run(1, 1, _ => ["XTRIM", "log", "MINID", $"{middle}"]);
            double trim = one.Run(MiddleRequests, 1, n => ["XTRIM", "log", "MINID", $"{middle + MiddleRequests + n}"]);
            Console.WriteLine(
                string.Create(
                    CultureInfo.InvariantCulture, $"{entries,14:N0} {range,10:N0} {delete,10:N0} {trim,10:N0}"));
        }
    }

    private static void Print(string name, Cost cost, Cost set) => Console.WriteLine(string.Create(
        CultureInfo.InvariantCulture,
        $"{name,-14} {1e6 / cost.Time,10:N0} {set.Time / cost.Time,7:0.00}   "
        + $"{cost.Processor,11:0.00} {set.Processor / cost.Processor,7:0.00}"));

    private sealed record Load(string Name, int Lines, Func<int, string[]> Request);

    /// <summary>Microseconds per request: elapsed time, and the leader's processor time.</summary>
    private readonly record struct Cost(double Time, double Processor)
    {
        public static Cost Mean(Cost one, Cost other) =>
            new((one.Time + other.Time) / 2, (one.Processor + other.Processor) / 2);

        /// <summary>The cost in the fastest fifth of the rounds, because background load can only add time.</summary>
        public static Cost Undisturbed(IEnumerable<Cost> rounds)
        {
            Cost[] all = [.. rounds];
            int fifth = Math.Max(1, all.Length / 5);
            return new Cost(all.Select(cost => cost.Time).Order().Take(fifth).Average(),
                all.Select(cost => cost.Processor).Order().Take(fifth).Average());
        }
    }
}
