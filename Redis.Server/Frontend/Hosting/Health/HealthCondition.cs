namespace Redis.Server.Frontend.Hosting;

/// <summary>An alert that is firing, as the cluster page shows it. Members send it to each other as JSON.</summary>
internal sealed record PageWarning(string Alert, string Severity, string Summary, string Action);

/// <summary>The name of a gauge in the .NET meter, and its description.</summary>
internal sealed record Gauge(string Name, string Description);

/// <summary>A row of <see cref="Conditions"/>: something that can be wrong with a node or its group.</summary>
internal sealed class HealthCondition
{
    // What operators read

    /// <summary>The name of its alert.</summary>
    public required string Name { get; init; }

    /// <summary>"critical", "warning" or "info".</summary>
    public required string Severity { get; init; }

    /// <summary>Says what is wrong in one case, given the terms for that case's node and value.</summary>
    public required Func<ISummaryTerms, string> Summary { get; init; }

    /// <summary>What the operator should do.</summary>
    public required string Action { get; init; }

    /// <summary>The page and section of the manual that has the procedure.</summary>
    public required string Runbook { get; init; }

    /// <summary>Its field of INFO raft; null if a single node cannot measure it.</summary>
    public string? Field { get; init; }

    /// <summary>Whether all members measure the same, so that it is reported once.</summary>
    public bool IsOfGroup { get; init; }

    // How it is measured

    /// <summary>
    /// Takes the readings, on any thread. The default takes none, which suits a condition that no single node can
    /// measure, or whose measurement is supplied through <see cref="NodeHealth.RegisterMeasurement"/>.
    /// </summary>
    public Func<ModuleContext, IEnumerable<Reading>> Measure { get; init; } = _ => [];

    /// <summary>The values at which the condition holds.</summary>
    public Threshold Threshold { get; init; } = Threshold.Above(0);

    // What Prometheus gets

    /// <summary>Exports <see cref="Reading.Value"/>.</summary>
    public Gauge? Gauge { get; init; }

    /// <summary>Exports <see cref="Reading.Limit"/>, if the threshold refers to a limit.</summary>
    public Gauge? LimitGauge { get; init; }

    /// <summary>The value in PromQL, if that is not simply <see cref="Gauge"/>.</summary>
    public string? Query { get; init; }

    /// <summary>The alert's whole PromQL, if that is not a comparison of the value with the threshold.</summary>
    public string? CustomExpression { get; init; }

    /// <summary>How long it must hold before the alert fires, in the notation of Prometheus.</summary>
    public string AlertAfter { get; init; } = "1m";

    public AlertRule Alert => new(this);

    // When it is logged; see ConditionLog

    /// <summary>How long it must hold before it is logged.</summary>
    public TimeSpan LogAfter { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Whether other code logs its beginning, so that this row is silent until its daily reminder.</summary>
    public bool IsLoggedElsewhere { get; init; }

    public bool Holds(Reading reading) => Threshold.IsCrossedBy(reading);

    /// <summary>The warning of the cluster page.</summary>
    public PageWarning ToPageWarning(Reading reading, string node) =>
        new(Name, Severity, Summary(new ReadingTerms(reading, node)), ActionFor(reading));

    /// <summary>The warning of INFO, status and the log, on one line.</summary>
    public string Describe(IEnumerable<Reading> readings, string node)
    {
        string text = string.Join("; ", readings.Select(reading => TextOf(reading, node).TrimEnd('.')));
        return $"{text.ReplaceLineEndings(" ")}. See docs/{Runbook}";
    }

    private string TextOf(Reading reading, string node) =>
        reading.Text ?? $"{Summary(new ReadingTerms(reading, node))}. {ActionFor(reading)}";

    private string ActionFor(Reading reading) => reading.Hint is null ? Action : $"{Action} {reading.Hint}";
}
