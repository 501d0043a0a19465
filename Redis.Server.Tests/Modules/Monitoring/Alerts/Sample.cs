namespace Redis.Server.Tests.Modules.Monitoring.Alerts;

/// <summary>One value with its labels, as an expression sees it.</summary>
internal sealed record Sample(IReadOnlyDictionary<string, string> Labels, double Value)
{
    /// <summary>The labels without the metric's name, by which an operator matches its two sides.</summary>
    public string Key => KeyBy(Labels.Keys.Where(label => label != "__name__"));

    public string KeyBy(IEnumerable<string> labels) =>
        string.Join(',',
            labels.Order(StringComparer.Ordinal).Select(label => $"{label}={Labels.GetValueOrDefault(label, "")}"));

    public Sample With(double value) => this with { Value = value };

    public override string ToString() => $"{{{KeyBy(Labels.Keys)}}} {Value}";
}
