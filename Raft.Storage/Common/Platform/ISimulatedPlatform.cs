using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// The clock, disk, threads and network that a deterministic simulator gives one node in place of the operating system.
/// <see cref="Platform"/> forwards its calls here during a simulation. Only one thread runs at a time, and the
/// simulator decides which.
/// </summary>
internal interface ISimulatedPlatform
{
    /// <summary>Monotonic clock, wall clock and timers.</summary>
    TimeProvider Time { get; }

    Random Random { get; }

    IDisk Disk { get; }

    /// <summary>Takes the place of the thread pool.</summary>
    TaskScheduler Pool { get; }

    /// <summary>The process's cache of the simulated name servers' answers.</summary>
    NameCache Names { get; }

    /// <summary>
    /// Stands in for the file raft.applying, in which a node notes the command that it is applying, so that a restart
    /// can tell which command crashed it (see ApplyMark). That file is never synced.
    /// </summary>
    byte[]? MarkFile => null;

    /// <summary>The heap's limit, and the bytes of its live objects; null if memory is no concern.</summary>
    (long Limit, long Live)? Heap => null;

    /// <summary>
    /// The size from which an AppendEntries uses a second connection, so that it delays no heartbeat; null for the
    /// production value.
    /// </summary>
    int? LongAppendBytes => null;

    /// <summary>
    /// The size above which a forwarded proposal uses a separate connection; null for the usual size.
    /// </summary>
    int? LargeProposalBytes => null;

    /// <summary>
    /// Adjusts the log's settings. The log starts no thread for its fsyncs, because the simulator runs them.
    /// </summary>
    RaftLogOptions Configure(RaftLogOptions options);

    /// <summary>Runs work later, as another thread would. The work may block.</summary>
    /// <param name="thread">The name of that thread, by which a test can stall it.</param>
    /// <param name="work">The work.</param>
    void Schedule(string thread, Action work);

    /// <summary>Suspends the calling thread until the condition holds; false after the timeout.</summary>
    bool Block(Func<bool> condition, TimeSpan timeout);

    /// <summary>
    /// Returns a task that completes with the outcome of the given task, and runs its continuations under the
    /// simulator's control.
    /// </summary>
    Task<T> Intercept<T>(Task<T> task);

    /// <inheritdoc cref="Intercept{T}"/>
    Task Intercept(Task task);

    Task Delay(TimeSpan delay, CancellationToken cancellation);

    /// <summary>Defers work to the end of the event-loop iteration. If false, the caller must do it now.</summary>
    bool TryDefer(IDeferredWork work);

    /// <summary>Accepts connections on a port until the result is disposed.</summary>
    IDisposable Listen(int port, Action<Transport> accept);

    /// <inheritdoc cref="TcpDialer.ConnectAsync"/>
    Task<Transport> ConnectAsync(string host, int port, TimeSpan timeout, CancellationToken cancellation);
}
