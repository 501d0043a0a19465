using System.Globalization;
using System.Security.Cryptography;
using Benchmarks.Measuring;

namespace Benchmarks.LargeData;

/// <summary>The options of LargeCluster and Bystander.</summary>
internal sealed record LargePlan
{
    /// <summary>The approximate size of a node's data.</summary>
    public double Gigabytes { get; private init; } = 1;

    /// <summary>A part of the names of the rows or events to measure.</summary>
    public string Only { get; private init; } = "";

    /// <summary>For Bystander: the number of interleaved rounds.</summary>
    public int Rounds { get; private init; } = 3;

    public string Server { get; private init; } = PlanArguments.DefaultServer;

    /// <exception cref="ArgumentException">An argument is unknown or lacks its value.</exception>
    public static LargePlan Parse(string benchmark, IReadOnlyList<string> arguments) =>
        PlanArguments.Read(benchmark, new LargePlan(), arguments, With).Plan;

    /// <summary>Text that does not compress.</summary>
    public static string RandomText(int length) =>
        Convert.ToBase64String(RandomNumberGenerator.GetBytes(length))[..length];

    public int Scale(int countPerGigabyte) => (int)(countPerGigabyte * Gigabytes);

    private static LargePlan? With(LargePlan plan, string option, Func<string> value) => option switch
    {
        "--gigabytes" when double.Parse(value(), CultureInfo.InvariantCulture) is >= 0.01 and <= 100 and var size =>
            plan with { Gigabytes = size },
        "--only" => plan with { Only = value() },
        "--rounds" when int.Parse(value(), CultureInfo.InvariantCulture) is >= 1 and var rounds =>
            plan with { Rounds = rounds },
        "--server" => plan with { Server = Path.GetFullPath(value()) },
        _ => null,
    };
}
