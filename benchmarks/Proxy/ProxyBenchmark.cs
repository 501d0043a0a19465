using System.Diagnostics;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;
using Benchmarks.Workloads;
using Redis.Server.Protocol;

namespace Benchmarks.Proxy;

/// <summary>
/// Compares the proxy with the manual's HAProxy, which it replaces: the rate to the same follower, and the pause when
/// the client's own node fails. It also measures the proxy's memory, and counts the calls that a failure costs.
/// </summary>
internal static class ProxyBenchmark
{
    private const int WarmUpRounds = 2;
    private const int Connections = 1000;
    private const double MemoryGoal = 60;

    private static readonly Load[] Loads =
    [
        new("SET", 1, 1, 4000, 0.95), new("SET", 50, 1, 40_000, 0.9), new("SET", 50, 16, 200_000, 0.75),
        new("GET", 1, 1, 10_000, 0.95), new("GET", 50, 1, 60_000, 0.9), new("GET", 50, 16, 400_000, 0.9),
    ];

    /// <summary>Returns the exit code: 2 if a goal was missed.</summary>
    public static int Run(IReadOnlyList<string> arguments)
    {
        BenchmarkPlan plan =
            BenchmarkPlan.ParseOnly("Proxy", arguments, "--rounds", "--quick", "--server", "--only");
        (string Name, Func<BenchmarkPlan, string, int> Run)[] parts =
            [("failures", CountFailedCalls), ("rates", MeasureRates), ("pauses", MeasurePauses)];
        return Scratch.Use("proxy", directory => parts
            .Where(part => part.Name.Contains(plan.Only, StringComparison.OrdinalIgnoreCase))
            .Select(part => part.Run(plan, directory)).Append(OtherLoads.Run(plan, directory)).Max());
    }

    private static int CountFailedCalls(BenchmarkPlan plan, string directory)
    {
        int[][] counts = plan.IsQuick ? [Count("KILL")] : [Count("KILL"), Count("STOP"), Count("TERM")];
        GoalTable table = new($"failed calls in {plan.Rounds} faults", "kill", "freeze", "SIGTERM");
        foreach ((int load, string name) in FailedCalls.Loads.Index())
        {
            table.Add(counts.Sum(ofFault => ofFault[load]), goal: 0,
                [name, .. Enumerable.Range(0, 3).Select(fault => (object?)counts.ElementAtOrDefault(fault)?[load])]);
        }

        return table.Print();

        int[] Count(string signal) => Enumerable.Range(0, plan.Rounds)
            .Select(n => CountFailedCalls(plan, Path.Combine(directory, $"{signal}-{n}"), signal, ofLeader: n % 2 == 0))
            .Aggregate((sum, next) => [.. sum.Zip(next, static (first, second) => first + second)]);
    }

    private static int[] CountFailedCalls(BenchmarkPlan plan, string directory, string signal, bool ofLeader)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 3, directory, plan.NodeOptions);
        int[] nodes = PortsOf(cluster, isLeaderFirst: ofLeader);
        using Forwarder proxy = Forwarder.StartProxy(plan.Server, nodes);
        using Process node = Process.GetProcessById(cluster.Nodes.Single(one => one.Port == nodes[0]).ProcessId);
        try
        {
            return FailedCalls.CountAsync(proxy.Port, () => LeaderLossBenchmark.Signal(node, signal))
                .GetAwaiter().GetResult();
        }
        finally
        {
            node.Kill();
        }
    }

    private static int MeasureRates(BenchmarkPlan plan, string directory)
    {
        using MeasuredCluster cluster =
            MeasuredCluster.Start(plan.Server, 3, Path.Combine(directory, "rates"), plan.NodeOptions);
        int[] nodes = PortsOf(cluster, isLeaderFirst: false);
        using Forwarder proxy = Forwarder.StartProxy(plan.Server, [nodes[0]]);
        using Forwarder haproxy = Forwarder.StartHaproxy(directory, nodes);
        GoalTable memory = new("the proxy's memory", "without the program's file, MB", "resident, MB");
        using (PipelinedLoad crowd = new(proxy.Port, Connections, pipeline: 1))
        {
            crowd.Run(10 * Connections, lines: 1, number => ["SET", $"key:{number}", "value"]);
            double megabytes = ProcessMemory.Resident(proxy.ProcessId) / 1e6;
            memory.Add(megabytes, MemoryGoal, $"{Connections} connections",
                ProcessMemory.Private(proxy.ProcessId) / 1e6, megabytes);
        }

        GoalTable rates = new("load", "HAProxy, requests/s", "proxy, requests/s", "ratio");
        foreach (Load load in Loads)
        {
            int requests = plan.RequestsOf(load);
            Add(load.Name, load.Goal, port => LoadGenerator.Run(load, "127.0.0.1", port, requests).PerSecond);
        }

        Add("reads and writes of one key on a shared connection", 0.7, ShareConnection);
        return Math.Max(rates.Print(), memory.Print());

        void Add(string name, double? goal, Func<int, double> rateAt)
        {
            int warmUp = plan.IsQuick ? 0 : WarmUpRounds;
            (double Proxy, double Haproxy)[] rounds = [.. Enumerable.Range(0, warmUp + plan.Rounds)
                .Select(_ => (rateAt(proxy.Port), rateAt(haproxy.Port))).ToArray()[warmUp..]];
            double ratio = Medians.Of(rounds.Select(round => round.Proxy / round.Haproxy));
            rates.Add(ratio >= goal, goal, name, (long)Medians.Of(rounds.Select(round => round.Haproxy)),
                (long)Medians.Of(rounds.Select(round => round.Proxy)), ratio);
        }
    }

    private static double ShareConnection(int port)
    {
        const int callers = 20;
        byte[] batch = [.. Enumerable.Range(0, callers)
            .SelectMany(caller => RespClient.Request(caller % 2 == 0 ? "EXISTS" : "INCR", "hot"))];
        using PipelinedLoad load = new(port, clients: 1, callers);
        return callers * load.RunFor(TimeSpan.FromSeconds(1), lines: callers, () => batch);
    }

    private static int MeasurePauses(BenchmarkPlan plan, string directory)
    {
        GoalTable table = new("the client's node, which leads,", "HAProxy, s", "proxy, s");
        Add("is killed", goal: 1, static node => node.Kill());
        if (!plan.IsQuick)
            Add("stops responding", goal: 3, LeaderLossBenchmark.Suspend);

        return table.Print();

        void Add(string name, double goal, Action<Process> fail)
        {
            (double Proxy, double Haproxy)[] rounds = [.. Enumerable.Range(0, plan.Rounds)
                .Select(round => MeasurePause(plan, Path.Combine(directory, $"{goal}-{round}"), fail))];
            double pause = Medians.Of(rounds.Select(round => round.Proxy));
            table.Add(pause, goal, name, Medians.Of(rounds.Select(round => round.Haproxy)), pause);
        }
    }

    /// <summary>A client of each forwarder waits through the same failure.</summary>
    private static (double Proxy, double Haproxy) MeasurePause(
        BenchmarkPlan plan, string directory, Action<Process> fail)
    {
        using MeasuredCluster cluster = MeasuredCluster.Start(plan.Server, 3, directory, plan.NodeOptions);
        Thread.Sleep(LeaderLossBenchmark.Settling);
        int[] nodes = PortsOf(cluster, isLeaderFirst: true);
        using Forwarder proxy = Forwarder.StartProxy(plan.Server, nodes);
        using Forwarder haproxy = Forwarder.StartHaproxy(directory, nodes);
        using RespClient throughProxy = proxy.WriteUntilAcknowledged();
        using RespClient throughHaproxy = haproxy.WriteUntilAcknowledged();
        using Process leader = Process.GetProcessById(cluster.Leader.ProcessId);
        try
        {
            fail(leader);
            long failedAt = Stopwatch.GetTimestamp();
            Task<double> other = Task.Run(() => PauseOf(haproxy, throughHaproxy));
            return (PauseOf(proxy, throughProxy), other.Result);

            double PauseOf(Forwarder forwarder, RespClient client)
            {
                forwarder.WriteUntilAcknowledged(client).Dispose();
                return Stopwatch.GetElapsedTime(failedAt).TotalSeconds;
            }
        }
        finally
        {
            leader.Kill();
        }
    }

    public static int[] PortsOf(MeasuredCluster cluster, bool isLeaderFirst)
    {
        int leader = cluster.Leader.Port;
        return [.. cluster.Nodes.Select(node => node.Port).OrderBy(port => port == leader != isLeaderFirst)];
    }
}
