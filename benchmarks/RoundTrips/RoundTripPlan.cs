using System.Globalization;
using Benchmarks.ClusterBenchmark;
using Benchmarks.Measuring;

namespace Benchmarks.RoundTrips;

/// <summary>The options of <see cref="RoundTripBenchmark"/>.</summary>
internal sealed record RoundTripPlan
{
    private static readonly TimeSpan DefaultLink = TimeSpan.FromMilliseconds(40);

    /// <summary>The round trip between two nodes.</summary>
    public TimeSpan Link { get; private init; } = DefaultLink;

    public int Nodes { get; private init; } = 3;

    /// <summary>Rows whose name contains this.</summary>
    public string Only { get; private init; } = "";

    /// <summary>Measures for a tenth of the time, and only with many clients.</summary>
    public bool IsQuick { get; private init; }

    public string Server { get; private init; } = new BenchmarkPlan().Server;

    /// <summary>The etcd program to compare with, or null.</summary>
    public string? Etcd { get; private init; } = FindProgram("etcd");

    public IReadOnlyList<string> NodeOptions { get; private init; } = [];

    /// <summary>On a shorter link, the disk and the processor are a large part of the latency.</summary>
    public bool HasGoals => Link >= DefaultLink;

    /// <summary>The mean pause of a client. Short links keep the default's, so as not to overload the nodes.</summary>
    public TimeSpan Pause => Link > DefaultLink ? Link : DefaultLink;

    /// <summary>How long each row is measured.</summary>
    public TimeSpan Duration => Pause * (IsQuick ? 10 : 100);

    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static RoundTripPlan Parse(IReadOnlyList<string> arguments) => Parse("RoundTrips", arguments);

    /// <summary>Parses the command line of a benchmark that knows only the given options, if any are given.</summary>
    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static RoundTripPlan Parse(string benchmark, IReadOnlyList<string> arguments, params string[] known)
    {
        (RoundTripPlan plan, IReadOnlyList<string> others) = PlanArguments.Read(benchmark, new RoundTripPlan(),
            arguments, (before, name, value) => known is [] || known.Contains(name) ? With(before, name, value) : null);
        return plan with { NodeOptions = others };
    }

    private static RoundTripPlan? With(RoundTripPlan plan, string option, Func<string> value) => option switch
    {
        "--link" => double.Parse(value(), CultureInfo.InvariantCulture) is >= 0.5 and <= 200 and double link
            ? plan with { Link = TimeSpan.FromMilliseconds(link) }
            : throw new FormatException("use 0.5 to 200 milliseconds"),
        "--nodes" => int.Parse(value(), CultureInfo.InvariantCulture) is (3 or 5) and int nodes
            ? plan with { Nodes = nodes } : throw new FormatException("use 3 or 5"),
        "--only" => plan with { Only = value() },
        "--quick" => plan with { IsQuick = true },
        "--server" => plan with { Server = RequireProgram(value()) },
        "--etcd" => plan with { Etcd = value() is not "no" and string etcd ? RequireProgram(etcd) : null },
        _ => null,
    };

    private static string RequireProgram(string name) =>
        FindProgram(name) ?? throw new FormatException($"there is no program {name}");

    private static string? FindProgram(string name) =>
        (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator).Append(".")
            .Select(directory => Path.GetFullPath(Path.Combine(directory, name))).FirstOrDefault(File.Exists);
}
