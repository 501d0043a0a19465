using System.Text;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Store;

/// <summary>How a lease ends.</summary>
internal enum JobEnding
{
    Completed,

    /// <summary>The job is not to blame, so it keeps its attempts and its place.</summary>
    Returned,

    /// <summary>This build cannot read the value. The job keeps its attempts, and waits for another build.</summary>
    Postponed,

    Failed,
}

/// <summary>The end of a lease. It has no effect if the lease has ended before, so it can be sent again.</summary>
/// <param name="Key">The job's key in <see cref="QueueTables.Leased"/>.</param>
/// <param name="Claim">Identifies the lease.</param>
/// <param name="Ending">What becomes of the job.</param>
/// <param name="Error">Why it has failed.</param>
/// <param name="LapsedStamp">For a lease that seems to have lapsed, its stamp. A renewal saves that lease.</param>
internal sealed record JobOutcome(
    string Key, long Claim, JobEnding Ending, string Error = "", long? LapsedStamp = null);

/// <summary>Commits the outcomes of one worker in batches, one at a time. Thread-safe.</summary>
internal sealed class JobOutcomes<T>(RaftStore store, RaftQueue<T> queue, WatchLoop loop, JobMeter meter)
{
    private readonly Lock _lock = new();
    private readonly List<JobOutcome> _pending = [];
    private Task? _committing;
    private volatile int _count;
    private volatile bool _isStopping;

    /// <summary>The outcomes that are not committed yet.</summary>
    public int Count => _count;

    public void Add(JobOutcome outcome)
    {
        lock (_lock)
        {
            _pending.Add(outcome);
            _count = _pending.Count;
            _committing ??= Platform.Run(CommitAllAsync);
        }
    }

    /// <summary>Waits for the outcomes, but no longer for an outage to end. Their leases then lapse.</summary>
    public Task StopAsync()
    {
        _isStopping = true;
        lock (_lock)
            return _committing ?? Task.CompletedTask;
    }

    /// <summary>The jitter separates jobs that have failed together, as when one has killed the process.</summary>
    private static long Backoff(TimeSpan first, int earlier, TimeSpan longest)
    {
        double doubled = Math.ScaleB(first.TotalMilliseconds, Math.Min(earlier, 64));
        double limited = Math.Min(doubled, Math.Max(first.TotalMilliseconds, longest.TotalMilliseconds));
        return (long)Math.Ceiling(limited * (1 + (Platform.Random.NextDouble() / 2)));
    }

    private async Task CommitAllAsync()
    {
        for (int done = 0; TakeBatch(done) is { } batch;)
        {
            try
            {
                Report(await store.RunAsync(tx => Apply(tx, batch)).ConfigureAwait(false));
                done = batch.Count;
            }
            catch (Exception exception) when (WatchLoop.IsTransient(exception) && !_isStopping)
            {
                done = 0;
                await Platform.Delay(WatchLoop.RetryPause).ConfigureAwait(false);
            }
            catch (Exception exception)
            {
                done = _count;
                loop.Node.Logger.LogWarning(
                    "{Count} jobs of the queue '{Queue}' may run again, because no outcome was stored. {Cause}",
                    done, queue.Name, exception.Message);
            }
        }
    }

    /// <summary>Drops the outcomes that are done, and returns the next ones; null if there are none.</summary>
    private List<JobOutcome>? TakeBatch(int done)
    {
        lock (_lock)
        {
            _pending.RemoveRange(0, done);
            _count = _pending.Count;
            loop.Wake();
            if (_count > 0)
                return _pending.GetRange(0, Math.Min(_count, loop.BatchSize));

            _committing = null;
            return null;
        }
    }

    /// <summary>Returns the outcomes that take effect, and for each whether its job is then dead.</summary>
    private List<(JobOutcome Outcome, bool IsDead)> Apply(RaftTransaction transaction, List<JobOutcome> batch)
    {
        List<(JobOutcome, bool)> applied = new(batch.Count);
        foreach (JobOutcome outcome in batch)
        {
            StoreItem? lease = queue.Tables.FindLease(transaction, outcome.Key, outcome.Claim);
            if (lease is not null && lease.Stamp == (outcome.LapsedStamp ?? lease.Stamp))
                applied.Add((outcome, Apply(transaction, outcome, JobRow.Read(lease.Value!))));
        }

        return applied;
    }

    private bool Apply(RaftTransaction transaction, JobOutcome outcome, JobRow row)
    {
        QueueTables tables = queue.Tables;
        switch (outcome.Ending)
        {
            case JobEnding.Completed:
                tables.Complete(transaction, outcome.Key);
                return false;
            case JobEnding.Returned:
                tables.Return(transaction, outcome.Key, row, JobKeys.DueIn(outcome.Key));
                return false;
            case JobEnding.Postponed:
                long pause = Backoff(TimeSpan.FromSeconds(1), row.Postponements, longest: TimeSpan.FromMinutes(5));
                JobRow postponed = row with { Postponements = row.Postponements + 1 };
                tables.Return(transaction, outcome.Key, postponed, loop.ClusterTime + pause);
                return false;
            case JobEnding.Failed when row.Failures + 1 < queue.MaxAttempts:
                long backoff = Backoff(queue.RetryDelay, row.Failures, longest: TimeSpan.FromHours(1));
                JobRow failed = row with { Failures = row.Failures + 1 };
                tables.Return(transaction, outcome.Key, failed, loop.ClusterTime + backoff);
                return false;
            default:
                tables.Bury(transaction, outcome.Key, row.Failures + 1, loop.ClusterTime, Shorten(outcome.Error));
                return true;
        }
    }

    /// <summary>Errors must not use up the reserve of a full store.</summary>
    private ReadOnlySpan<byte> Shorten(string error)
    {
        long size = store.Engine.Snapshot.Bytes + ((long)_count * QueueTables.MaxErrorBytes);
        int limit = size > store.Engine.Capacity.Limit ? QueueTables.BriefErrorBytes : QueueTables.MaxErrorBytes;
        byte[] bytes = Encoding.UTF8.GetBytes(error);
        return bytes.AsSpan(0, Math.Min(bytes.Length, limit));
    }

    private void Report(List<(JobOutcome Outcome, bool IsDead)> applied)
    {
        foreach ((JobOutcome outcome, bool isDead) in applied)
        {
            Action? count = outcome.Ending switch
            {
                JobEnding.Completed => meter.OnCompleted,
                JobEnding.Postponed => meter.OnPostponed,
                JobEnding.Failed => meter.OnFailed,
                _ => null,
            };
            count?.Invoke();
            if (!isDead)
                continue;

            meter.OnDead();
            loop.Node.Logger.LogError(
                "The job {Job} of the queue '{Queue}' is dead, because its last attempt has failed. {Cause}",
                JobKeys.IdIn(outcome.Key), queue.Name, outcome.Error);
        }
    }
}
