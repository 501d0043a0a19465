using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>The options for the slow log, latency monitoring and the metrics endpoint.</summary>
internal sealed class DiagnosticsSection(OptionTable table)
{
    private const OptionFlags None = OptionFlags.None;

    private readonly IntegerOption _slowLogSlowerThan = table.BeginSection(OptionSection.Diagnostics)
        .Add(new IntegerOption(
            "slowlog-log-slower-than", 10000, -1, long.MaxValue, "µs", None,
        "Run time above which a command is kept in the slow log; -1: none, 0: all.")
        { ValkeyName = "commandlog-execution-slower-than" });

    /// <summary>The slow log's threshold; a negative value disables the slow log.</summary>
    public long SlowLogSlowerThanMicroseconds => _slowLogSlowerThan.Value;

    private readonly IntegerOption _slowLogMaxLength = table.Add(new IntegerOption(
        "slowlog-max-len", 128, 0, long.MaxValue, "entries", None, "Maximum number of entries in the slow log.")
    { ValkeyName = "commandlog-slow-execution-max-len" });

    public long SlowLogMaxLength => _slowLogMaxLength.Value;

    private readonly IntegerOption _slowLogMaxArguments = table.Add(new IntegerOption(
        "slowlog-entry-max-argc", 32, 2, int.MaxValue, "", None,
        "Maximum number of arguments in an entry of the slow log."));

    public int SlowLogMaxArguments => (int)_slowLogMaxArguments.Value;

    private readonly IntegerOption _slowLogMaxArgumentLength = table.Add(new IntegerOption(
        "slowlog-entry-max-string-len", 128, 1, long.MaxValue, "bytes", None,
        "Length at which an argument in the slow log is truncated."));

    public int SlowLogMaxArgumentLength => (int)Math.Min(_slowLogMaxArgumentLength.Value, int.MaxValue);

    private readonly IntegerOption _latencyMonitorThreshold = table.Add(new IntegerOption(
        "latency-monitor-threshold", 0, 0, long.MaxValue, "ms", None,
        "Duration above which an event is kept for LATENCY; 0: none."));

    /// <summary>The latency monitor's threshold in milliseconds; 0 disables the monitor.</summary>
    public long LatencyMonitorThreshold => _latencyMonitorThreshold.Value;

    private readonly YesNoOption _latencyTracking = table.Add(new YesNoOption(
        "latency-tracking", true, None, "Collect the figures of INFO latencystats and LATENCY HISTOGRAM."));

    public bool LatencyTracking => _latencyTracking.Value;

    private readonly WordsOption _latencyPercentiles = table.Add(new WordsOption(
        "latency-tracking-info-percentiles", ["50", "99", "99.9"], ' ', "percentiles", None,
        "The percentiles in INFO latencystats.", CheckPercentiles)
    {
        Adjust = words => [.. words.Select(NormalizePercentile)],
    });

    public IEnumerable<double> LatencyPercentiles =>
        _latencyPercentiles.Value.Select(p => double.Parse(p, CultureInfo.InvariantCulture));

    /// <summary>Normalizes a percentile as Redis prints it: 50 for 50.0, and at most six decimals.</summary>
    private static string NormalizePercentile(string word) =>
        double.TryParse(word, NumberStyles.Float, CultureInfo.InvariantCulture, out double percentile)
            ? percentile.ToString("0.######", CultureInfo.InvariantCulture) : word;

    private static string? CheckPercentiles(IReadOnlyList<string> words)
    {
        foreach (string word in words)
        {
            if (!double.TryParse(word, NumberStyles.Float, CultureInfo.InvariantCulture, out double percentile)
                || double.IsNaN(percentile))
            {
                return "Invalid latency-tracking-info-percentiles parameters";
            }

            if (percentile is < 0 or > 100)
                return "latency-tracking-info-percentiles parameters should sit between [0.0,100.0]";
        }
        return null;
    }
}
