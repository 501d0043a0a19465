using System.Runtime.Serialization;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>Queues, schedules and locks in a <see cref="RaftStore"/>. They consist of ordinary transactions.</summary>
public static class RaftJobExtensions
{
    private const int DefaultConcurrency = 16;

    private static readonly TimeSpan DefaultLockLease = TimeSpan.FromSeconds(15);

    /// <summary>
    /// Adds a job, if and when the transaction commits. This reads nothing, so it conflicts with no other transaction.
    /// </summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="transaction">The transaction.</param>
    /// <param name="queue">The queue.</param>
    /// <param name="value">What the handler gets.</param>
    /// <param name="delay">The time until the job is due, by the leader's clock. Default: at once.</param>
    /// <returns>The job's id, which differs in each run of the function.</returns>
    /// <exception cref="SerializationException">The value cannot be stored.</exception>
    public static string Enqueue<T>(
        this RaftTransaction transaction, RaftQueue<T> queue, T value, TimeSpan delay = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(queue);
        string id = JobKeys.NewId(transaction.State.Version, transaction.EnqueuedJobs++);
        transaction.Set(queue.Bodies, id, value);

        // The time of the latest commit has passed for every worker, whatever the clocks say.
        queue.Tables.Add(transaction, id, delay <= TimeSpan.Zero ? transaction.State.Time : After(transaction, delay));
        return id;
    }

    /// <summary>Enumerates the jobs whose attempts have all failed, in the order of their ids, like a scan.</summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="transaction">The transaction.</param>
    /// <param name="queue">The queue.</param>
    /// <param name="from">The lowest id, which is included.</param>
    public static IEnumerable<RaftDeadJob<T>> ScanDeadJobs<T>(
        this RaftTransaction transaction, RaftQueue<T> queue, string? from = null) =>
        QueueInspection.DeadJobs(transaction, NameOf(transaction, queue), from).Select(job => new RaftDeadJob<T>(
            job.Id, transaction.GetValueOrDefault(queue.Bodies, job.Id)!, job.Attempts, job.Error, job.FailedAt));

    /// <summary>Makes a dead job due, with all its attempts.</summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="transaction">The transaction.</param>
    /// <param name="queue">The queue.</param>
    /// <param name="id">The job's id.</param>
    /// <returns>Whether the queue had a dead job with this id.</returns>
    public static bool RetryDeadJob<T>(this RaftTransaction transaction, RaftQueue<T> queue, string id) =>
        QueueInspection.Retry(transaction, NameOf(transaction, queue), id);

    /// <summary>Removes a dead job.</summary>
    /// <inheritdoc cref="RetryDeadJob" path="/typeparam|/param|/returns"/>
    public static bool DiscardDeadJob<T>(this RaftTransaction transaction, RaftQueue<T> queue, string id) =>
        QueueInspection.Discard(transaction, NameOf(transaction, queue), id);

    /// <summary>Handles the jobs of a queue until the token is cancelled. Any number of nodes may do that.</summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="store">The store, whose node has started.</param>
    /// <param name="queue">The queue.</param>
    /// <param name="handler">
    /// Runs at least once for each job. If it returns, the job is completed, and if it throws, the job is retried. Its
    /// token is cancelled when the worker stops or loses the job, and an exception then counts as no attempt.
    /// </param>
    /// <param name="concurrency">The number of handlers that may run at a time.</param>
    /// <param name="cancellationToken">Stops the worker.</param>
    /// <returns>A task that succeeds once the stopped handlers have ended, and their jobs are returned.</returns>
    /// <exception cref="RaftUnavailableException">The node has stopped, or is a witness.</exception>
    public static Task RunWorkerAsync<T>(
        this RaftStore store, RaftQueue<T> queue, Func<RaftJob<T>, CancellationToken, Task> handler,
        int concurrency = DefaultConcurrency, CancellationToken cancellationToken = default)
    {
        CheckWorker(queue, handler, concurrency);
        return new JobWorker<T>(Callable(store), queue, handler, concurrency).RunAsync(cancellationToken);
    }

    /// <summary>
    /// Enqueues one job for each occurrence of a cron expression, until the token is cancelled. Any number of nodes may
    /// do that. Occurrences that have passed while none did are enqueued late.
    /// </summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="store">The store, whose node has started.</param>
    /// <param name="name">Identifies the schedule, also if its expression changes.</param>
    /// <param name="cron">Five fields, such as <c>0 3 * * *</c>, or six that begin with the second.</param>
    /// <param name="queue">Gets the jobs.</param>
    /// <param name="value">Makes a job's value from its occurrence. It runs within a transaction.</param>
    /// <param name="timeZone">That of the expression. Default: UTC.</param>
    /// <param name="cancellationToken">Stops the schedule at this node. The task then succeeds.</param>
    /// <exception cref="ArgumentException">The name or the expression is not valid.</exception>
    /// <exception cref="RaftUnavailableException">The node has stopped, or is a witness.</exception>
    public static Task RunScheduleAsync<T>(
        this RaftStore store, string name, string cron, RaftQueue<T> queue, Func<DateTimeOffset, T> value,
        TimeZoneInfo? timeZone = null, CancellationToken cancellationToken = default) =>
        RunAsync<T>(CreateSchedule(name, cron, queue, value, timeZone), store, cancellationToken);

    /// <summary>Runs a schedule whose jobs have their occurrences as values.</summary>
    /// <inheritdoc cref="RunScheduleAsync{T}" path="/param[@name!='value']|/exception"/>
    public static Task RunScheduleAsync(
        this RaftStore store, string name, string cron, RaftQueue<DateTimeOffset> queue, TimeZoneInfo? timeZone = null,
        CancellationToken cancellationToken = default) =>
        store.RunScheduleAsync(name, cron, queue, static occurrence => occurrence, timeZone, cancellationToken);

    /// <summary>
    /// Waits for a lock of the whole cluster, also through an outage. Callers get it about in the order of their calls.
    /// It is not reentrant.
    /// </summary>
    /// <param name="store">The store, whose node has started.</param>
    /// <param name="name">Identifies the lock.</param>
    /// <param name="cancellationToken">Ends the wait. It has no effect on a lock that was returned.</param>
    /// <returns>The lock, which you must dispose of.</returns>
    /// <exception cref="RaftUnavailableException">The node has stopped, or is a witness.</exception>
    public static Task<RaftLock> LockAsync(
        this RaftStore store, string name, CancellationToken cancellationToken = default) =>
        store.LockAsync(name, DefaultLockLease, cancellationToken);

    /// <summary>Waits for a lock, which gets another lease time than 15 seconds.</summary>
    /// <param name="store">The store, whose node has started.</param>
    /// <param name="name">Identifies the lock.</param>
    /// <param name="leaseTime">How long the others wait if this holder dies: from 100 milliseconds to an hour.</param>
    /// <param name="cancellationToken">Ends the wait. It has no effect on a lock that was returned.</param>
    /// <inheritdoc cref="LockAsync(RaftStore, string, CancellationToken)" path="/returns|/exception"/>
    public static Task<RaftLock> LockAsync(
        this RaftStore store, string name, TimeSpan leaseTime, CancellationToken cancellationToken = default) =>
        new LockClaim(Callable(store), JobKeys.CheckName(name), RowLease.CheckDuration(leaseTime, nameof(leaseTime)))
            .AcquireAsync(cancellationToken);

    /// <summary>Runs a worker as long as the host runs. See <see cref="RunWorkerAsync"/>.</summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="services">The service collection, which also needs <c>AddRaftStore</c>.</param>
    /// <param name="queue">The queue.</param>
    /// <param name="handler">Runs at least once for each job.</param>
    /// <param name="concurrency">The number of handlers that may run at a time in this process.</param>
    /// <param name="storeName">The name with which the store was added, if any.</param>
    /// <returns>The service collection.</returns>
    public static IServiceCollection AddRaftWorker<T>(
        this IServiceCollection services, RaftQueue<T> queue, Func<RaftJob<T>, CancellationToken, Task> handler,
        int concurrency = DefaultConcurrency, string? storeName = null)
    {
        CheckWorker(queue, handler, concurrency);
        return AddLoop(
            services, storeName, (store, _, stopping) => store.RunWorkerAsync(queue, handler, concurrency, stopping));
    }

    /// <summary>Runs a worker whose handler gets the services of a new scope for each attempt.</summary>
    /// <inheritdoc cref="AddRaftWorker{T}(IServiceCollection, RaftQueue{T}, Func{RaftJob{T}, CancellationToken, Task},
    /// int, string)" path="/typeparam|/param|/returns"/>
    public static IServiceCollection AddRaftWorker<T>(
        this IServiceCollection services, RaftQueue<T> queue,
        Func<RaftJob<T>, IServiceProvider, CancellationToken, Task> handler, int concurrency = DefaultConcurrency,
        string? storeName = null)
    {
        CheckWorker(queue, handler, concurrency);
        return AddLoop(services, storeName, (store, provider, stopping) =>
            store.RunWorkerAsync(queue, (job, ended) => HandleAsync(job, provider, ended), concurrency, stopping));

        async Task HandleAsync(RaftJob<T> job, IServiceProvider provider, CancellationToken cancellation)
        {
            AsyncServiceScope scope = provider.CreateAsyncScope();
            await using (scope.ConfigureAwait(false))
                await handler(job, scope.ServiceProvider, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Runs a schedule as long as the host runs. See <see cref="RunScheduleAsync{T}"/>.</summary>
    /// <typeparam name="T">The type of the queue's values.</typeparam>
    /// <param name="services">The service collection, which also needs <c>AddRaftStore</c>.</param>
    /// <param name="name">Identifies the schedule, also if its expression changes.</param>
    /// <param name="cron">Five fields, such as <c>0 3 * * *</c>, or six that begin with the second.</param>
    /// <param name="queue">Gets the jobs.</param>
    /// <param name="value">Makes a job's value from its occurrence. It runs within a transaction.</param>
    /// <param name="timeZone">That of the expression. Default: UTC.</param>
    /// <param name="storeName">The name with which the store was added, if any.</param>
    /// <returns>The service collection.</returns>
    /// <exception cref="ArgumentException">The name or the expression is not valid.</exception>
    /// <exception cref="InvalidOperationException">The store has a schedule with this name already.</exception>
    public static IServiceCollection AddRaftSchedule<T>(
        this IServiceCollection services, string name, string cron, RaftQueue<T> queue, Func<DateTimeOffset, T> value,
        TimeZoneInfo? timeZone = null, string? storeName = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        Schedule schedule = CreateSchedule(name, cron, queue, value, timeZone);
        object key = (storeName, name);
        if (services.Any(other => other.ServiceType == typeof(Schedule) && key.Equals(other.ServiceKey)))
            throw new InvalidOperationException($"There is a schedule '{name}' already. Give each a name of its own.");

        services.AddKeyedSingleton(key, schedule);
        return AddLoop(services, storeName, (store, _, stopping) => RunAsync<T>(schedule, store, stopping));
    }

    /// <summary>Runs a schedule as long as the host runs. Its jobs have their occurrences as values.</summary>
    /// <inheritdoc cref="AddRaftSchedule{T}" path="/param[@name!='value']|/returns|/exception"/>
    public static IServiceCollection AddRaftSchedule(
        this IServiceCollection services, string name, string cron, RaftQueue<DateTimeOffset> queue,
        TimeZoneInfo? timeZone = null, string? storeName = null) =>
        services.AddRaftSchedule(name, cron, queue, static occurrence => occurrence, timeZone, storeName);

    private static long After(RaftTransaction transaction, TimeSpan delay) =>
        transaction.Now.ToUnixTimeMilliseconds() + (long)Math.Ceiling(delay.TotalMilliseconds);

    private static string NameOf<T>(RaftTransaction transaction, RaftQueue<T> queue)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        ArgumentNullException.ThrowIfNull(queue);
        return queue.Name;
    }

    private static RaftStore Callable(RaftStore store)
    {
        ArgumentNullException.ThrowIfNull(store);
        RaftTransaction.ThrowIfRunning();
        return store;
    }

    private static void CheckWorker<T>(RaftQueue<T> queue, Delegate handler, int concurrency)
    {
        ArgumentNullException.ThrowIfNull(queue);
        ArgumentNullException.ThrowIfNull(handler);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(concurrency);
    }

    private static Schedule CreateSchedule<T>(
        string name, string cron, RaftQueue<T> queue, Func<DateTimeOffset, T> value, TimeZoneInfo? timeZone)
    {
        ArgumentNullException.ThrowIfNull(queue);
        ArgumentNullException.ThrowIfNull(value);
        return new Schedule(name, cron, timeZone, (tx, occurrence) => tx.Enqueue(queue, value(occurrence)));
    }

    private static Task RunAsync<T>(Schedule schedule, RaftStore store, CancellationToken cancellation)
    {
        _ = Callable(store).Codecs.OfTable<T>(); // refuses the type before the first occurrence
        return schedule.RunAsync(store, cancellation);
    }

    private static IServiceCollection AddLoop(
        IServiceCollection services, string? storeName, Func<RaftStore, IServiceProvider, CancellationToken, Task> run)
    {
        ArgumentNullException.ThrowIfNull(services);
        return services.AddSingleton<IHostedService>(provider =>
        {
            RaftStore store = provider.GetKeyedService<RaftStore>(storeName) ?? throw new InvalidOperationException(
                "A worker or a schedule needs a store. Call AddRaftStore, with the same name if you give one.");
            return new LoopService(stopping => run(store, provider, stopping));
        });
    }

    private sealed class LoopService(Func<CancellationToken, Task> run) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            try
            {
                await run(stoppingToken).ConfigureAwait(false);
            }
            catch (RaftUnavailableException)
            {
                // A node that has stopped reports that itself, and a witness runs the same program without its work.
            }
        }
    }
}
