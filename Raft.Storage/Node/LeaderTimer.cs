namespace Raft.Storage.Node;

/// <summary>Lets a leader propose the entries that the passing of time calls for, such as those of timers.</summary>
internal static class LeaderTimer
{
    // Limits the sleep, because the wall clock may be changed during it.
    private const long MaxSleepMilliseconds = 1000;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(50);

    /// <summary>Runs until the node stops.</summary>
    /// <param name="node">The node, which does this work whenever it leads.</param>
    /// <param name="earliestChanged">Notified when something becomes due earlier than all else.</param>
    /// <param name="untilDue">Gets the cluster time, and returns the milliseconds to wait; null for no limit.</param>
    /// <param name="propose">Proposes what is due.</param>
    public static async Task RunAsync<TResult>(
        RaftNode<TResult> node, ChangeSignal earliestChanged, Func<long, long?> untilDue, Func<Task> propose)
    {
        while (!node.Completion.IsCompleted)
        {
            try
            {
                RaftLeadership leadership = await node.LeadAsync().ConfigureAwait(false);
                Task changed = earliestChanged.Next;
                long? wait = untilDue(node.Member.Time);
                if (wait <= 0)
                {
                    await propose().ConfigureAwait(false);
                    continue;
                }

                TimeSpan sleep = wait is { } limited
                    ? TimeSpan.FromMilliseconds(Math.Min(limited, MaxSleepMilliseconds)) : Timeout.InfiniteTimeSpan;
                await changed.WaitAsync(sleep, node.TimeProvider, leadership.Ended)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
            catch (Exception)
            {
                // An entry was refused or lost, or the node has stopped. What was due still is.
                await Platform.Delay(RetryPause).ConfigureAwait(false);
            }
        }
    }
}
