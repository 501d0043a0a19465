using System.Diagnostics;
using System.Runtime.Serialization;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Store;

/// <summary>Leases the due jobs of a queue in batches, and runs a handler for each.</summary>
/// <remarks>It leases only what it can start at once, so that no job waits here while another worker is idle.</remarks>
internal sealed class JobWorker<T>
{
    private readonly RaftStore _store;
    private readonly RaftQueue<T> _queue;
    private readonly Func<RaftJob<T>, CancellationToken, Task> _handler;
    private readonly int _concurrency;
    private readonly WatchLoop _loop;
    private readonly JobMeter _meter;
    private readonly JobPicker _picker;
    private readonly LapsedLeases _lapses;
    private readonly JobOutcomes<T> _outcomes;
    private readonly Completion _allEnded = new();
    private int _active = 1; // the running jobs, and the loop

    public JobWorker(
        RaftStore store, RaftQueue<T> queue, Func<RaftJob<T>, CancellationToken, Task> handler, int concurrency)
    {
        _ = store.Codecs.OfTable<T>(); // refuses the type before the first job
        _store = store;
        _queue = queue;
        _handler = handler;
        _concurrency = concurrency;
        _loop = new WatchLoop(store.Engine, queue.Tables.Due, prefix: "");
        _meter = new JobMeter(_loop.Node.Meter, queue.Name);
        _picker = new JobPicker(queue.Tables.Due, _loop);
        _lapses = new LapsedLeases(queue.Tables.Leased, interval: queue.LeaseTime / 8, _loop);
        _outcomes = new JobOutcomes<T>(store, queue, _loop, _meter);
    }

    /// <summary>The jobs that may begin. None do while the outcomes of earlier ones pile up.</summary>
    private int Capacity => _outcomes.Count > _concurrency
        ? 0 : Math.Min(_concurrency - (Volatile.Read(ref _active) - 1), _loop.BatchSize);

    public async Task RunAsync(CancellationToken cancellation)
    {
        Activity.Current = null; // the jobs are no part of the caller's trace
        using CancellationTokenSource stopping = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        try
        {
            await _loop.RunAsync(() => StepAsync(stopping.Token), cancellation).ConfigureAwait(false);
        }
        finally
        {
            await Platform.CancelAsync(stopping).ConfigureAwait(false);
            OnEnded();
            await _allEnded.Task.ConfigureAwait(false);
            await _outcomes.StopAsync().ConfigureAwait(false);
        }
    }

    private async ValueTask<bool> StepAsync(CancellationToken stopping)
    {
        await _loop.LearnClusterTimeAsync(stopping).ConfigureAwait(false);
        StoreState state = _store.Engine.Snapshot;
        _lapses.Find(state, _outcomes.Add);
        if (Capacity is not (> 0 and int capacity))
            return false;

        long now = _loop.ClusterTime;
        if (_picker.Pick(state, now, capacity) is [_, ..] due)
            await LeaseAsync(due, state, stopping).ConfigureAwait(false);
        else if (state.Scan(new KeyRange(_queue.Tables.Due, JobKeys.Of(now + 1, ""))).FirstOrDefault() is { } next)
            _loop.WakeAtClusterTime(JobKeys.DueIn(next.Key));

        return false;
    }

    /// <summary>A stop does not cancel the commit, which would leave the jobs to lapse.</summary>
    private async Task LeaseAsync(List<StoreItem> due, StoreState state, CancellationToken stopping)
    {
        QueueTables tables = _queue.Tables;
        TimeSpan duration = _queue.LeaseTime;
        long claim = Platform.Random.NextInt64();
        long began = Platform.Timestamp;
        TimeSpan sentAt = _loop.Now;
        _loop.Wake(); // more jobs may be due
        try
        {
            if (!await _store.RunAsync(tx => tables.TryLease(tx, due, claim, duration), CancellationToken.None)
                .ConfigureAwait(false))
            {
                _picker.OnLost(due.Count, Platform.ElapsedSince(began));
                return;
            }
        }
        catch (RaftOutcomeUnknownException)
        {
            due.ForEach(job => _outcomes.Add(new JobOutcome(job.Key, claim, JobEnding.Returned)));
            throw;
        }

        foreach (StoreItem item in due)
        {
            byte[] body = state.Find(tables.Bodies, JobKeys.IdIn(item.Key))!.Value!;
            Interlocked.Increment(ref _active);
            _ = RunJobAsync(new LeasedJob(item.Key, JobRow.Read(item.Value!), body, claim, duration, sentAt), stopping);
        }
    }

    private async Task RunJobAsync(LeasedJob job, CancellationToken stopping)
    {
        try
        {
            using JobAttempt attempt = new(_store, _queue.Tables, job, stopping);
            await Platform.Yield();
            (JobEnding ending, string error) = await HandleAsync(job, attempt, stopping).ConfigureAwait(false);
            if (attempt.IsCompleted)
                _meter.OnCompleted();
            else
                _outcomes.Add(new JobOutcome(job.Key, job.Claim, ending, error));
        }
        finally
        {
            OnEnded();
        }
    }

    private async Task<(JobEnding Ending, string Error)> HandleAsync(
        LeasedJob job, JobAttempt attempt, CancellationToken stopping)
    {
        CancellationToken cancellation = attempt.Cancellation;
        if (IsInterrupted())
            return (JobEnding.Returned, "");

        if (TryRead(attempt, job.Body) is not { } readable)
            return (JobEnding.Postponed, "");

        long began = Platform.Timestamp;
        using Activity? span = _meter.Begin(attempt, job.Row.Trace);
        try
        {
            await _handler(readable, cancellation).ConfigureAwait(false);
            await attempt.OnReturnedAsync().ConfigureAwait(false);
            return (JobEnding.Completed, "");
        }
        catch (Exception) when (IsInterrupted())
        {
            // Libraries report a cancellation with exceptions of any type.
            return (JobEnding.Returned, "");
        }
        catch (Exception exception)
        {
            span?.AddException(exception).SetStatus(ActivityStatusCode.Error);
            _loop.Node.Logger.LogWarning(
                exception, "The handler of the job {Job} of the queue '{Queue}' has failed in attempt {Attempt}",
                attempt.Id, _queue.Name, attempt.Number);
            return (JobEnding.Failed, $"{exception.GetType().Name}: {exception.Message}");
        }
        finally
        {
            _meter.OnHandled(Platform.ElapsedSince(began));
        }

        bool IsInterrupted() => cancellation.IsCancellationRequested || stopping.IsCancellationRequested;
    }

    private RaftJob<T>? TryRead(JobAttempt attempt, byte[] body)
    {
        try
        {
            T value = ValueCodecs.Decode(_store.Codecs.OfTable<T>(), _queue.Name, attempt.Id, body);
            return new RaftJob<T>(attempt, value);
        }
        catch (SerializationException exception)
        {
            _loop.Node.Logger.LogWarning(
                "The job {Job} of the queue '{Queue}' is postponed, because this build cannot read it. {Cause}",
                attempt.Id, _queue.Name, exception.InnerException?.Message);
            return null;
        }
    }

    private void OnEnded()
    {
        if (Interlocked.Decrement(ref _active) == 0)
            _allEnded.SetResult();

        _loop.Wake();
    }
}
