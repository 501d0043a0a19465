using Microsoft.Extensions.Logging;

namespace Redis.Server.Replica;

/// <summary>Counts and logs the bugs after which the engine continues. Apply thread only.</summary>
internal sealed class InternalErrorLog(CommandContext context, CommandStatistics statistics, ILogger logger)
{
    // A script can repeat one in a loop, and its stack traces must not fill the disks of all nodes.
    public const int MaxPerMinute = 100;

    private long _minuteEndsAt;
    private long _inMinute;

    public void Report(Exception error)
    {
        statistics.CountInternalError();
        if (Platform.TickCount >= _minuteEndsAt)
        {
            _minuteEndsAt = Platform.TickCount + TimeSpan.MillisecondsPerMinute;
            _inMinute = 0;
        }

        _inMinute++;
        if (_inMinute <= MaxPerMinute)
        {
            logger.LogCritical(
                error, "{Error} at entry {Entry}: it failed because of a bug. Please report the following",
                error.Message, context.Step.Entry.Index);
        }
        else if (_inMinute == MaxPerMinute + 1)
        {
            logger.LogWarning("Further internal errors within this minute are only counted");
        }
    }
}
