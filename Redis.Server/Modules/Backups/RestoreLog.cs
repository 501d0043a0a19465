using Microsoft.Extensions.Logging;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Writes to the server log when the restore of a backup begins and ends, and warns repeatedly while a restore makes no
/// progress.
/// </summary>
internal sealed class RestoreLog(RestoreState restoring, Func<long> now, ILogger logger) : IDisposable
{
    private const double StalledSeconds = 10;
    private const long RepeatMilliseconds = 60_000;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private ITimer? _timer;
    private long _warnedAt;

    /// <summary>
    /// Subscribes to the restore events. Call it before the Raft log is replayed at startup, because the replay may
    /// begin a restore that never ends.
    /// </summary>
    public RestoreLog Attach()
    {
        ITimer timer = _timer =
            Platform.Time.CreateTimer(_ => WarnIfStalled(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        restoring.Begun += () =>
        {
            logger.LogInformation("A restore from a backup has begun. Writes are refused until it ends");
            timer.Change(Interval, Interval);
        };
        restoring.Ended += isRestored =>
        {
            timer.Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            logger.LogInformation("The restore has ended: {Outcome}",
                isRestored ? "the backup has replaced the data" : "it was aborted, and the data is as before");
        };
        return this;
    }

    public void Dispose() => _timer?.Dispose();

    public void WarnIfStalled()
    {
        long time = now();
        if (restoring.Progress is not { } progress || progress.IdleSeconds(time) < StalledSeconds
            || time - _warnedAt < RepeatMilliseconds)
        {
            return;
        }

        _warnedAt = time;
        logger.LogWarning("No progress: {Warning}", progress.Warning(time));
    }
}
