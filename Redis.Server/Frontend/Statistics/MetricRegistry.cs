using System.Diagnostics.Metrics;

namespace Redis.Server.Frontend.Statistics;

/// <summary>
/// The metrics of one node, published through System.Diagnostics.Metrics. Values are computed on demand, on the
/// reader's thread. Modules add their metrics before the node starts. A module reads another module's values by name,
/// so that it needs no reference to that module.
/// </summary>
internal sealed class MetricRegistry : IDisposable
{
    private readonly Dictionary<string, Func<double?>> _values = [];

    /// <summary>For histograms and metrics with labels.</summary>
    public Meter Meter { get; } = new("RedisOnRaft");

    /// <summary>Adds a gauge. While its value is null it exports no sample, so no alert can fire on it.</summary>
    public void Gauge(string name, string description, Func<double?> value, string? unit = null) =>
        Meter.CreateObservableGauge(
            name, IEnumerable<Measurement<double>> () => value() is { } known ? [new(known)] : [], unit, description);

    public void Counter(string name, string description, Func<double> value, string? unit = null) =>
        Meter.CreateObservableCounter(name, value, unit, description);

    /// <summary>Adds a value that <see cref="Read"/> returns but that is not exported.</summary>
    public void Unexported(string name, Func<double?> value) => _values.Add(name, value);

    /// <summary>
    /// The current value of a name that was added with Unexported; gauges and counters cannot be read here. Null if
    /// there is no value, or if this build lacks the module that adds it.
    /// </summary>
    public double? Read(string name) => _values.GetValueOrDefault(name)?.Invoke();

    public void Dispose() => Meter.Dispose();
}
