namespace Redis.Server.Frontend.Hosting;

/// <summary>One measurement of a <see cref="HealthCondition"/>.</summary>
/// <param name="Value">NaN if there is none, which raises no warning and exports no sample.</param>
/// <param name="Text">
/// The details and the cure, for INFO, status and the log. If it is null, they show the condition's summary and action.
/// </param>
/// <param name="Limit">What the value is compared with, if the <see cref="Threshold"/> refers to a limit.</param>
internal sealed record Reading(double Value, string? Text = null, double Limit = 1)
{
    /// <summary>The labels of its sample in Prometheus.</summary>
    public (string Name, string Text)[] Labels { get; init; } = [];

    /// <summary>A sentence that follows the condition's action, if this case has a particular cause.</summary>
    public string? Hint { get; init; }

    /// <summary>
    /// A reading whose value is the number of faults. Pass either a list with a text for each fault, or a single text
    /// that is null or empty if all is well.
    /// </summary>
    public static Reading Count(params IReadOnlyList<string?> faults) =>
        new(faults.Count(text => !string.IsNullOrEmpty(text)), string.Join("; ", faults));
}
