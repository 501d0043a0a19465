using System.Text.RegularExpressions;

namespace Benchmarks.Measuring;

/// <summary>The name of a load in the manual's tables and chart.</summary>
internal static partial class LoadLabel
{
    /// <summary>Turns "SET c=50 P=16" into "SET, 50 clients, 16 pipelined".</summary>
    public static string Of(string name) => Name().Replace(name, match =>
        $"{match.Groups[1].Value}, {match.Groups[2].Value} client{(match.Groups[2].Value == "1" ? "" : "s")}"
        + (match.Groups[3].Value == "1" ? "" : $", {match.Groups[3].Value} pipelined")
        + (match.Length < name.Length ? "," : ""));

    [GeneratedRegex(@"^(\w+) c=(\d+) P=(\d+)")]
    private static partial Regex Name();
}
