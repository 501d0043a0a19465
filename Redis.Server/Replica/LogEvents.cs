using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server;

/// <summary>What a node does when its log was synced, or could not be. On the log's thread.</summary>
internal sealed class LogEvents(
    Consensus consensus, Application application, CommandMeter meter, Action<Exception> fail, ServerOptions options,
    ILogger logger)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>Told how long each sync took.</summary>
    public Action<TimeSpan>? SyncMeasured { get; set; }

    public void ListenTo(RaftLog log) => log.Statistics.Measured = elapsed => SyncMeasured?.Invoke(elapsed);

    /// <summary>
    /// To latency monitoring a sync of the log is what that of an append-only file is to Redis, with appendfsync
    /// always.
    /// </summary>
    public void OnSynced(RaftLog log)
    {
        if (options.Diagnostics.LatencyMonitorThreshold is > 0 and long threshold
            && (long)log.Statistics.FsyncLast.TotalMilliseconds is long took && took >= threshold)
        {
            NoteSlowSync(took);
        }
    }

    private void NoteSlowSync(long milliseconds) =>
        application.Post(() => meter.Latency.Add("aof-fsync-always", milliseconds));

    /// <summary>
    /// The log could not be written: nothing is acknowledged from here on, as nothing counts as durable. If this node
    /// leads, another one has to before the process ends.
    /// </summary>
    public void OnFailed(Exception exception)
    {
        logger.LogError("{Reason} This node stops.", exception.Message);
        _ = EndAsync();

        async Task EndAsync()
        {
            for (TimeSpan left = options.Raft.ElectionTimeout; left > TimeSpan.Zero
                && consensus.State.Leader is 0; left -= PollInterval)
            {
                await Platform.Delay(PollInterval).ConfigureAwait(false);
            }

            fail(exception);
        }
    }
}
