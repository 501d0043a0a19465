using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Hosting;

/// <summary>Measures the <see cref="Conditions"/> on one node, and logs those that begin or end. Thread-safe.</summary>
internal sealed class NodeHealth(ModuleContext node) : IDisposable
{
    private const long QuietMilliseconds = 60_000;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = node.Loggers.CreateLogger<NodeHealth>();
    private readonly Dictionary<string, Func<Reading>> _provided = [];
    private readonly Dictionary<string, Episode> _episodes = [];
    private readonly Lock _checking = new();
    private IDisposable? _thread;

    private string Self => node.Group.Self.NodeId is > 0 and int id ? $"node {id}" : "this node";

    /// <summary>Lets a module measure a condition. Call it before the node starts.</summary>
    public void Provide(HealthCondition row, Func<Reading> measure) => _provided.Add(row.Name, measure);

    public IEnumerable<Reading> Measure(HealthCondition row) =>
        row.Measure?.Invoke(node) ?? (_provided.TryGetValue(row.Name, out Func<Reading>? measure) ? [measure()] : []);

    /// <summary>The warnings of INFO raft, by field. INFO has already asked the file system for its space.</summary>
    public OrderedDictionary<string, string> Warnings(long? diskFreeBytes) => new(
        from condition in Conditions.All
        let text = Describe(condition,
            condition == Conditions.DiskFull ? [Conditions.DiskSpaceOf(node, diskFreeBytes)] : Measure(condition))
        where text is not null
        group text by condition.Field! into texts
        select KeyValuePair.Create(texts.Key, string.Join("; ", texts)));

    /// <summary>The checks have their own thread, because a disk may hang, and a timer wakes several threads.</summary>
    public void Start()
    {
        Platform.Queue(static health => health.Check(), this);
        _thread = Platform.Repeat("health", Interval, Check);
    }

    public void Dispose() => _thread?.Dispose();

    private string? Describe(HealthCondition condition, IEnumerable<Reading> readings) =>
        readings.Where(condition.Holds).ToArray() is [_, ..] found ? condition.Describe(found, Self) : null;

    private void Check()
    {
        lock (_checking)
        {
            foreach (HealthCondition condition in Conditions.All)
                Log(condition, Describe(condition, Measure(condition)), Platform.TickCount);
        }
    }

    /// <summary>
    /// Logs a condition when it begins, when more than its figures change, and daily. It has ended only after a quiet
    /// minute, so that a measurement near its threshold does not fill the log.
    /// </summary>
    private void Log(HealthCondition condition, string? text, long now)
    {
        Episode? episode = _episodes.GetValueOrDefault(condition.Name);
        if (text is null)
        {
            if (episode is { Wording: not null } && now - episode.SeenAt < QuietMilliseconds)
                return;

            if (_episodes.Remove(condition.Name) && episode is { Wording: not null })
                _logger.LogInformation("{Alert} has ended", condition.Name);

            return;
        }

        episode ??= new Episode(LoggedAt: now, SeenAt: now, Wording: null);
        string wording = string.Concat(text.Where(char.IsLetter));
        long delay = episode.Wording is null ? condition.LogAfter * 1000
            : episode.Wording == wording ? TimeSpan.MillisecondsPerDay : QuietMilliseconds;
        bool isDue = now - episode.LoggedAt >= delay;
        _episodes[condition.Name] = isDue ? new Episode(now, now, wording) : episode with { SeenAt = now };
        LogLevel level = condition.Severity == Conditions.Notice ? LogLevel.Information : LogLevel.Warning;
        if (isDue)
            _logger.Log(level, "{Alert}: {Text}", condition.Name, text);
    }

    /// <summary>Until the condition is logged, LoggedAt is its beginning and Wording is null.</summary>
    private sealed record Episode(long LoggedAt, long SeenAt, string? Wording);
}
