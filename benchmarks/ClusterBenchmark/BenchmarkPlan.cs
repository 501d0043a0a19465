using System.Globalization;
using Benchmarks.Measuring;

namespace Benchmarks.ClusterBenchmark;

/// <summary>The options of ClusterBenchmark.</summary>
internal sealed record BenchmarkPlan
{
    public int Rounds => RoundsGiven ?? (IsQuick ? 1 : 3);

    /// <summary>How many nodes make up the cluster.</summary>
    public int Nodes { get; private init; } = 3;

    /// <summary>Runs one round with a fifth of the requests, as a check for large regressions.</summary>
    public bool IsQuick { get; private init; }

    /// <summary>Runs all loads, not only the published ones.</summary>
    public bool IsWide { get; private init; }

    /// <summary>Also measures latency at a fixed request rate (<see cref="LatencyBenchmark"/>).</summary>
    public bool HasOpenLoop { get; private init; }

    /// <summary>Also compares with Redis and its replicas (<see cref="ReplicatedBenchmark"/>).</summary>
    public bool HasReplicated { get; private init; }

    /// <summary>Uses TLS for clients and nodes, and for redis-server.</summary>
    public bool WithTls { get; private init; }

    /// <summary>The path of the JSON results. The chart is written next to it as .svg.</summary>
    public string Output { get; private init; } = Path.Combine("artifacts", "cluster-benchmark.json");

    /// <summary>A running server to measure instead of three nodes, or null.</summary>
    public (string Host, int Port)? Address { get; private init; }

    /// <summary>The server program that makes up the cluster.</summary>
    public string Server { get; private init; } = PlanArguments.DefaultServer;

    /// <summary>The server program of another build to compare with, or null.</summary>
    public string? Baseline { get; private init; }

    /// <summary>The etcd program to compare with, or null.</summary>
    public string? Etcd { get; private init; }

    /// <summary>The module of RedisRaft to compare with, or null.</summary>
    public string? RedisRaft { get; private init; }

    /// <summary>The redis-server that loads <see cref="RedisRaft"/>.</summary>
    public string RedisRaftServer { get; private init; } = "redis-server";

    /// <summary>The JSON of an earlier run to check for regressions against, or null.</summary>
    public string? Recorded { get; private init; }

    /// <summary>The JSON of an earlier run whose chart is redrawn without measuring, or null.</summary>
    public string? Drawn { get; private init; }

    /// <summary>Loads whose name contains this.</summary>
    public string Only { get; private init; } = "";

    /// <summary>Options handed to every node.</summary>
    public IReadOnlyList<string> NodeOptions { get; init; } = [];

    private int? RoundsGiven { get; init; }

    /// <summary>The selected loads.</summary>
    public IEnumerable<Load> Loads => Select(IsWide ? Load.Wide : Load.Published);

    /// <summary>The loads that <see cref="Only"/> selects.</summary>
    public IEnumerable<Load> Select(IEnumerable<Load> loads) =>
        loads.Where(load => load.Name.Contains(Only, StringComparison.OrdinalIgnoreCase));

    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static BenchmarkPlan Parse(IReadOnlyList<string> arguments)
    {
        (BenchmarkPlan plan, IReadOnlyList<string> others) = PlanArguments.Read("ClusterBenchmark", new BenchmarkPlan(),
            arguments, With);
        if (plan.HasReplicated && (plan.WithTls || plan.Address is not null))
            throw new ArgumentException("--replicated works neither with --tls nor with --address");

        if (plan.RedisRaft is not null && plan.WithTls)
            throw new ArgumentException("--redisraft does not work with --tls");

        return plan with { NodeOptions = others };
    }

    /// <summary>Like <see cref="Parse"/>, for a benchmark that has only some of the options.</summary>
    public static BenchmarkPlan ParseOnly(string benchmark, IReadOnlyList<string> arguments, params string[] options)
    {
        (BenchmarkPlan plan, IReadOnlyList<string> others) = PlanArguments.Read(benchmark, new BenchmarkPlan(),
            arguments, (before, option, value) => options.Contains(option) ? With(before, option, value) : null);
        return plan with { NodeOptions = others };
    }

    /// <summary>This plan with quick mode turned off.</summary>
    public BenchmarkPlan InFull() => this with { IsQuick = false, RoundsGiven = null };

    /// <summary>How many requests a load is measured with.</summary>
    public int RequestsOf(Load load) => Math.Max(load.Clients, load.Requests / (IsQuick ? 5 : 1));

    private static BenchmarkPlan? With(BenchmarkPlan plan, string option, Func<string> value) => option switch
    {
        "--quick" => plan with { IsQuick = true },
        "--wide" => plan with { IsWide = true },
        "--tls" => plan with { WithTls = true },
        "--open-loop" => plan with { HasOpenLoop = true },
        "--replicated" => plan with { HasReplicated = true },
        "--rounds" when int.Parse(value(), CultureInfo.InvariantCulture) is > 0 and int rounds =>
            plan with { RoundsGiven = rounds },
        "--nodes" => plan with { Nodes = int.Parse(value(), CultureInfo.InvariantCulture) },
        "--output" => plan with { Output = value() },
        "--draw" => plan with { Drawn = value() },
        "--server" => plan with { Server = Path.GetFullPath(value()) },
        "--baseline" => plan with { Baseline = Path.GetFullPath(value()) },
        "--etcd" => plan with { Etcd = value() },
        "--redisraft" => plan with { RedisRaft = Path.GetFullPath(value()) },
        "--redisraft-server" => plan with { RedisRaftServer = Path.GetFullPath(value()) },
        "--recorded" => plan with { Recorded = value() },
        "--only" => plan with { Only = value() },
        "--address" when value().Split(':') is [string host, string port] =>
            plan with { Address = (host, int.Parse(port, CultureInfo.InvariantCulture)) },
        _ => null,
    };
}
