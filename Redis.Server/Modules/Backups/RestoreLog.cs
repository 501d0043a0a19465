using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Writes to the server log when the restore of a backup begins and ends, and warns repeatedly while a restore makes no
/// progress. A restore from before this node's start is logged with its time, because the node only replays it.
/// </summary>
internal sealed class RestoreLog(CommandContext context, Func<long> now, ILogger logger) : IDisposable
{
    private const double StalledSeconds = 10;
    private const long RepeatMilliseconds = 60_000;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private readonly RestoreState _restoring = RestoreState.Of(context);
    private readonly long _startedAt = Platform.UnixMilliseconds;
    private ITimer? _timer;
    private RestoreProgress? _seen;
    private long _warnedAt;

    /// <summary>The time of the entry that is being applied, if that precedes this node's start.</summary>
    private string? ReplayedTime => context.Now < _startedAt ? LogPoint.Format(context.Now) : null;

    /// <summary>
    /// Subscribes to the restore events. Call it before the Raft log is replayed at startup, because the replay may
    /// begin a restore that never ends.
    /// </summary>
    public RestoreLog Attach()
    {
        ITimer timer = _timer =
            Platform.Time.CreateTimer(_ => WarnIfStalled(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _restoring.Begun += () =>
        {
            if (ReplayedTime is { } time)
                logger.LogInformation("Replaying the log: a restore from a backup began at {Time}", time);
            else
                logger.LogInformation("A restore from a backup has begun. Writes are refused until it ends");

            _seen = _restoring.Progress;
            timer.Change(Interval, Interval);
        };
        _restoring.Ended += isRestored =>
        {
            timer.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            if (ReplayedTime is { } time)
            {
                logger.LogInformation("Replaying the log: the restore {Outcome} at {Time}",
                    isRestored ? "replaced the data" : "was aborted", time);
            }
            else
            {
                logger.LogInformation("The restore has ended: {Outcome}",
                    isRestored ? "the backup has replaced the data" : "it was aborted, and the data is as before");
            }
        };
        return this;
    }

    public void Dispose() => _timer?.Dispose();

    public void WarnIfStalled()
    {
        // During a replay, the timestamps are old even though the restore advances. So also require that the progress
        // is unchanged since the last check.
        long time = now();
        RestoreProgress? progress = _restoring.Progress;
        RestoreProgress? previous = _seen;
        _seen = progress;
        if (progress is null || progress != previous || progress.IdleSeconds(time) < StalledSeconds
            || time - _warnedAt < RepeatMilliseconds)
        {
            return;
        }

        _warnedAt = time;
        logger.LogWarning("No progress: {Warning}", progress.Warning(time));
    }
}
