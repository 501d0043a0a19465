using Microsoft.Extensions.Logging;
using Raft.Storage;

namespace Redis.Server.Replica;

/// <summary>Handles the completed and failed fsyncs of the Raft log, on the thread that writes the log.</summary>
internal sealed class LogEvents(
    Consensus consensus, ServerApplyLoop applyLoop, CommandMeter meter, Action<Exception> fail, ServerOptions options,
    ILogger logger)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(10);

    public void ListenTo(RaftLog log) => log.Statistics.Measured = elapsed => meter.SyncMeasured?.Invoke(elapsed);

    /// <summary>
    /// Reports a slow sync to the latency monitor, under the event name that Redis uses with appendfsync always.
    /// </summary>
    public void OnSynced(RaftLog log)
    {
        long threshold = options.Diagnostics.LatencyMonitorThreshold;
        if (threshold <= 0)
            return;

        long took = (long)log.Statistics.FsyncLast.TotalMilliseconds;
        if (took >= threshold)
            NoteSlowSync(took);
    }

    private void NoteSlowSync(long milliseconds) =>
        applyLoop.Post(() => meter.Latency.Add("aof-fsync-always", milliseconds));

    /// <summary>
    /// Ends the process after a write to the log has failed. A leader steps down at that point, but can still help to
    /// elect its successor. So the process stays up until a leader is known, for at most an election timeout.
    /// </summary>
    public void OnFailed(Exception exception)
    {
        logger.LogError("{Reason} This node stops.", exception.Message);
        _ = EndAsync();

        async Task EndAsync()
        {
            TimeSpan left = options.Raft.ElectionTimeout;
            while (left > TimeSpan.Zero && consensus.State.Leader == 0)
            {
                await Platform.Delay(PollInterval).ConfigureAwait(false);
                left -= PollInterval;
            }

            fail(exception);
        }
    }
}
