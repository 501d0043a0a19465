using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Measures the <see cref="Conditions"/> on one node, on demand and for its log. Thread-safe.</summary>
internal sealed class NodeHealth(ModuleContext node) : IDisposable
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(5);

    private readonly ConditionLog _log = new(node.Loggers.CreateLogger<NodeHealth>());
    private readonly Dictionary<HealthCondition, Func<Reading>> _measuredByModules = []; // and by the class Node
    private readonly Lock _checking = new();
    private IDisposable? _thread;

    private string NodeName => node.Group.Self.NodeId > 0 ? $"node {node.Group.Self.NodeId}" : "this node";

    /// <summary>
    /// Lets a module or the class Node supply a condition's measurement. Call it before the node starts.
    /// </summary>
    public void RegisterMeasurement(HealthCondition condition, Func<Reading> measure) =>
        _measuredByModules.Add(condition, measure);

    public IEnumerable<Reading> Measure(HealthCondition condition)
    {
        if (_measuredByModules.TryGetValue(condition, out Func<Reading>? measure))
            return [measure()];

        return condition.Measure(node);
    }

    /// <summary>The warnings of INFO raft, by field. Conditions that share a field are joined.</summary>
    /// <param name="diskFreeBytes">What INFO has just read, which saves a second call to the file system.</param>
    public OrderedDictionary<string, string> Warnings(long? diskFreeBytes)
    {
        OrderedDictionary<string, string> warnings = [];
        foreach (HealthCondition condition in Conditions.All)
        {
            IEnumerable<Reading> readings = MeasureWithKnownDiskSpace(condition, diskFreeBytes);
            if (condition.Field is not { } field)
                continue;
            if (WarningOf(condition, readings) is not { } text)
                continue;

            if (!warnings.TryAdd(field, text))
                warnings[field] += $"; {text}";
        }

        return warnings;
    }

    /// <summary>Begins to check the conditions periodically, and to log those that hold.</summary>
    public void Start()
    {
        // The periodic checks begin only after one interval, so the thread pool runs a first one now.
        Platform.Queue(static health => health.Check(), this);

        // They have their own thread, because a check blocks for as long as the disk hangs.
        _thread = Platform.Repeat("health", CheckInterval, Check);
    }

    public void Dispose() => _thread?.Dispose();

    private IEnumerable<Reading> MeasureWithKnownDiskSpace(HealthCondition condition, long? diskFreeBytes)
    {
        if (condition == Conditions.DiskFull)
            return [Measurements.DiskSpace(node, diskFreeBytes)];

        return Measure(condition);
    }

    /// <summary>Null if the condition holds for none of the readings.</summary>
    private string? WarningOf(HealthCondition condition, IEnumerable<Reading> readings)
    {
        Reading[] faults = [.. readings.Where(condition.Holds)];
        return faults.Length > 0 ? condition.Describe(faults, NodeName) : null;
    }

    private void Check()
    {
        lock (_checking)
        {
            foreach (HealthCondition condition in Conditions.All)
            {
                string? warning = WarningOf(condition, Measure(condition));
                TimeSpan now = TimeSpan.FromMilliseconds(Platform.TickCount);
                if (warning is null)
                    _log.OnAbsent(condition, now);
                else
                    _log.OnPresent(condition, warning, now);
            }
        }
    }
}
