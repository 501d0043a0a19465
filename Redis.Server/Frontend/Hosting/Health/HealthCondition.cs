using System.Text.RegularExpressions;
using Redis.Server.Frontend.Statistics;
using static System.FormattableString;

namespace Redis.Server.Frontend.Hosting;

/// <summary>An alert that is firing, as the cluster page shows it. Members send it to each other as JSON.</summary>
internal sealed record PageWarning(string Alert, string Severity, string Summary, string Action);

/// <summary>The name of a gauge in the .NET meter, and its description.</summary>
internal sealed record Gauge(string Name, string Description);

/// <summary>One measurement of a condition.</summary>
/// <param name="Value">NaN if there is none, which raises no warning and exports no sample.</param>
/// <param name="Text">The details and the cure, for INFO, status and the log. Null: those of the alert.</param>
/// <param name="Limit">The value of <see cref="HealthCondition.Limit"/>.</param>
internal sealed record Reading(double Value, string? Text = null, double Limit = 1)
{
    public (string Name, string Text)[] Labels { get; init; } = [];

    /// <summary>The number of faults that these texts describe. Empty ones do not count.</summary>
    public static Reading Count(params IReadOnlyList<string?> faults) =>
        new(faults.Count(text => text is { Length: > 0 }), string.Join("; ", faults));
}

/// <summary>A row of <see cref="Conditions"/>: something that can be wrong with a node or its group.</summary>
/// <param name="Severity">"critical", "warning" or "info".</param>
/// <param name="For">How long it must hold before Prometheus fires the alert.</param>
/// <param name="Runbook">The page and section of the procedure. The table may omit troubleshooting.md.</param>
/// <param name="Summary">What is wrong, as a Prometheus template.</param>
/// <param name="Action">What the operator should do.</param>
/// <param name="Field">Its field of INFO raft; null if a single node cannot measure it.</param>
/// <param name="Measure">Runs on any thread. Null if a module measures it (<see cref="NodeHealth.Provide"/>).</param>
/// <param name="Gauge">The gauge that exports the measurement.</param>
/// <param name="Query">The measurement in PromQL, if it follows from other metrics or has its own aggregation.</param>
/// <param name="Threshold">The condition holds while the measurement exceeds this.</param>
/// <param name="IsMinimum">Whether it holds below the threshold instead.</param>
/// <param name="Limit">A gauge by which the threshold is multiplied.</param>
/// <param name="Rule">The whole PromQL, where that is no comparison with a threshold.</param>
/// <param name="IsOfGroup">Whether all members measure the same, so that it is reported once.</param>
/// <param name="LogAfter">How many seconds it must hold before it is logged.</param>
internal sealed partial record HealthCondition(
    string Severity, string For, string Runbook, string Summary, string Action, string? Field = null,
    Func<ModuleContext, IEnumerable<Reading>>? Measure = null, Gauge? Gauge = null, string? Query = null,
    double Threshold = 0, bool IsMinimum = false, Gauge? Limit = null, string? Rule = null, bool IsOfGroup = false,
    int LogAfter = 10)
{
    /// <summary>The name of its alert.</summary>
    public string Name { get; init; } = "";

    /// <summary>The alert's PromQL.</summary>
    public string Expression => Rule ?? $"{Query ?? QueryOf(Gauge!)} {(IsMinimum ? '<' : '>')} " + (Limit is null
        ? Invariant($"{Threshold}") : Threshold == 1 ? QueryOf(Limit) : Invariant($"{Threshold} * {QueryOf(Limit)}"));

    public bool Holds(Reading reading) =>
        IsMinimum ? reading.Value < Threshold * reading.Limit : reading.Value > Threshold * reading.Limit;

    /// <summary>Fills in the summary as Prometheus would, with "the cluster" for its job.</summary>
    public PageWarning Fire(Reading reading, string instance)
    {
        string summary = Placeholder().Replace(Summary, match => match.Groups[1].Value switch
        {
            "job" => match.Index == 0 ? "The cluster" : "the cluster",
            "instance" => instance,
            "value" => Format(reading.Value, match.Groups[2].Value),
            string label => Array.Find(reading.Labels, one => one.Name == label).Text,
        });
        return new PageWarning(Name, Severity, summary, Action);
    }

    /// <summary>The warning of INFO, status and the log, on one line.</summary>
    public string Describe(IEnumerable<Reading> readings, string instance) => string.Join("; ", readings.Select(
        one => one.Text?.TrimEnd('.') ?? $"{Fire(one, instance).Summary}. {Action.TrimEnd('.')}"))
        .ReplaceLineEndings(" ") + $". See docs/{Runbook}";

    private string QueryOf(Gauge gauge) => (IsOfGroup ? $"max by (job) ({gauge.Name})" : gauge.Name).Replace('.', '_');

    private static string Format(double value, string function) => function switch
    {
        "humanize1024" when InfoText.HumanBytes((long)value) is var size => $"{size[..^1]} {size[^1]}".TrimEnd('B'),
        "humanizeDuration" when Math.Abs(value) < 60 => Invariant($"{value:0.###}s"),
        "humanizeDuration" => TimeSpan.FromSeconds(value) is { Days: not 0 } time
            ? Invariant($"{time.Days}d {Math.Abs(time.Hours)}h")
            : Invariant($"{(long)value / 3600}h {(long)Math.Abs(value) % 3600 / 60}m"),
        _ => Invariant($"{(long)value}"),
    };

    [GeneratedRegex(@"\{\{ \$(?:labels\.)?(\w+)(?: \| (\w+))?[^}]*\}\}")]
    private static partial Regex Placeholder();
}
