using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Threading.Channels;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A node's access to clocks, timers, threads and randomness. In production each member simply calls the .NET API that
/// its summary refers to. On threads that a deterministic simulator runs, the simulator handles the calls instead.
/// </summary>
/// <remarks>
/// The simulator cannot control a continuation that runs on the real thread pool. Code that is simulated must therefore
/// never use the pool or a timer directly. It uses <see cref="Delay"/>, <see cref="Yield"/> and, in place of a
/// TaskCompletionSource, <see cref="Completion"/>.
/// </remarks>
internal static class Platform
{
    // With a hidden scheduler, an await within the work continues as it would on the thread pool.
    private const TaskCreationOptions RunOptions =
        TaskCreationOptions.DenyChildAttach | TaskCreationOptions.HideScheduler;

    /// <summary>Whether a simulator runs this thread.</summary>
    public static bool IsSimulated => Simulation is not null;

    /// <summary>
    /// Called on any thread with the length of a large buffer, before the library allocates it. A process with a memory
    /// limit can free memory there.
    /// </summary>
    public static Action<int>? AllocatingLargeBuffer
    {
        get => BufferPool.AllocatingLarge;
        set => BufferPool.AllocatingLarge = value;
    }

    /// <summary>The clock that Raft uses, and the source of timers.</summary>
    public static TimeProvider Time => Simulation?.Time ?? BootClock.Instance;

    /// <summary><see cref="Environment.TickCount64"/>.</summary>
    public static long TickCount => Simulation is { } simulation
        ? simulation.Time.Milliseconds() : Environment.TickCount64;

    /// <summary><see cref="Stopwatch.GetTimestamp"/>.</summary>
    public static long Timestamp => Simulation is { } simulation
        ? simulation.Time.GetTimestamp() * (Stopwatch.Frequency / simulation.Time.TimestampFrequency)
        : Stopwatch.GetTimestamp();

    /// <summary><see cref="DateTimeOffset.UtcNow"/>.</summary>
    public static DateTimeOffset UtcNow => Simulation?.Time.GetUtcNow() ?? DateTimeOffset.UtcNow;

    /// <summary><see cref="UtcNow"/> in milliseconds since the Unix epoch.</summary>
    public static long UnixMilliseconds => UtcNow.ToUnixTimeMilliseconds();

    /// <summary>The simulator of the node whose code this thread runs; null in production.</summary>
    [field: ThreadStatic]
    internal static ISimulatedPlatform? Simulation { get; set; }

    /// <summary><see cref="TaskScheduler.Default"/>.</summary>
    internal static TaskScheduler Pool => Simulation?.Pool ?? TaskScheduler.Default;

    /// <summary><see cref="System.Random.Shared"/>.</summary>
    internal static Random Random => Simulation?.Random ?? Random.Shared;

    /// <summary><see cref="Environment.SystemPageSize"/>.</summary>
    internal static int PageSize => IsSimulated ? 4096 : Environment.SystemPageSize;

    /// <summary>The time since a <see cref="Timestamp"/>.</summary>
    public static TimeSpan ElapsedSince(long timestamp) => Stopwatch.GetElapsedTime(timestamp, Timestamp);

    /// <summary>A generator for values that need not be secret, such as election timeouts.</summary>
    internal static Random NewRandom() => Simulation is { } simulation ? new(simulation.Random.Next()) : new();

    /// <summary><see cref="RandomNumberGenerator.GetBytes(int)"/>.</summary>
    public static byte[] RandomBytes(int count)
    {
        if (Simulation is not { } simulation)
            return RandomNumberGenerator.GetBytes(count);

        byte[] bytes = new byte[count];
        simulation.Random.NextBytes(bytes);
        return bytes;
    }

    /// <summary><see cref="RandomNumberGenerator.GetInt32(int, int)"/>.</summary>
    internal static int RandomInt32(int from, int to) =>
        Simulation?.Random.Next(from, to) ?? RandomNumberGenerator.GetInt32(from, to);

    /// <summary><see cref="Task.Delay(TimeSpan, CancellationToken)"/>.</summary>
    public static Task Delay(TimeSpan delay, CancellationToken cancellation = default) =>
        Simulation?.Delay(delay, cancellation) ?? Task.Delay(delay, cancellation);

    /// <summary>Continues on the thread pool.</summary>
    public static ConfiguredTaskAwaitable Yield() => Simulation is { } simulation
        ? simulation.Delay(TimeSpan.Zero, CancellationToken.None).ConfigureAwait(false)
        : Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);

    /// <summary>Repeats an action on a thread of its own, with a pause between calls, until disposed.</summary>
    public static IDisposable Repeat(string threadName, TimeSpan pause, Action action) => Simulation is { } simulation
        ? new TimerClock(simulation.Time, () => pause, action) : new RaftClock(() => pause, action, threadName);

    /// <summary>Runs work on the thread pool.</summary>
    public static void Queue<TState>(Action<TState> work, TState state)
    {
        if (Simulation is { } simulation)
            simulation.Schedule("pool", Bind(work, state));
        else
            ThreadPool.UnsafeQueueUserWorkItem(work, state, preferLocal: false);
    }

    /// <summary>Runs a work item on the thread pool. In production, this allocates nothing.</summary>
    internal static void Queue(IThreadPoolWorkItem work)
    {
        if (Simulation is { } simulation)
            simulation.Schedule("pool", work.Execute);
        else
            ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
    }

    /// <summary><see cref="Task.Run(Action, CancellationToken)"/>.</summary>
    internal static Task Run(Action work, CancellationToken cancellation = default) =>
        Task.Factory.StartNew(work, cancellation, RunOptions, Pool);

    /// <summary><see cref="Task.Run(Func{Task})"/>.</summary>
    internal static Task Run(Func<Task> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, RunOptions, Pool).Unwrap();

    /// <summary>Runs work that may block for long, on a thread of its own.</summary>
    internal static Task RunLong(Action work) =>
        Task.Factory.StartNew(work, CancellationToken.None, RunOptions | TaskCreationOptions.LongRunning, Pool);

    /// <summary>
    /// Wraps a task that has several awaiters; each awaiter calls this. Without the wrapper, every awaiter except the
    /// first would continue on the thread pool, outside a simulator's control. In production, returns the task itself.
    /// </summary>
    public static Task<T> Share<T>(Task<T> task) => Simulation?.Intercept(task) ?? task;

    /// <inheritdoc cref="Share{T}"/>
    internal static Task Share(Task task) => Simulation?.Intercept(task) ?? task;

    /// <summary>
    /// <see cref="ChannelReader{T}.ReadAllAsync"/>. The channel's
    /// <see cref="ChannelOptions.AllowSynchronousContinuations"/> must equal <see cref="IsSimulated"/>, or a simulated
    /// reader would continue on the real thread pool.
    /// </summary>
    internal static IAsyncEnumerable<T> ReadAllAsync<T>(Channel<T> channel, CancellationToken cancellation) =>
        IsSimulated ? ReadSimulatedAsync(channel.Reader, cancellation) : channel.Reader.ReadAllAsync(cancellation);

    /// <summary>
    /// In a simulation, accepts simulated connections on a port until the result is disposed. In production, returns
    /// null.
    /// </summary>
    public static IDisposable? ListenIfSimulated(int port, Action<Transport> onAccepted) =>
        Simulation?.Listen(port, onAccepted);

    /// <summary>Creates a token source that is cancelled after the timeout.</summary>
    public static CancellationTokenSource NewTimeout(TimeSpan timeout) =>
        Simulation is { } simulation ? new(timeout, simulation.Time) : new(timeout);

    /// <summary><see cref="CancellationTokenSource.CancelAfter(TimeSpan)"/>.</summary>
    public static void CancelAfter(CancellationTokenSource source, TimeSpan timeout)
    {
        if (Simulation is { } simulation)
            simulation.Time.CreateTimer(CancelUnlessDisposed, source, timeout, Timeout.InfiniteTimeSpan);
        else
            source.CancelAfter(timeout);
    }

    /// <summary>
    /// <see cref="CancellationTokenSource.CancelAsync"/>. In a simulation, the token changes only when its callbacks
    /// run.
    /// </summary>
    internal static Task CancelAsync(CancellationTokenSource source) =>
        IsSimulated ? Run(source.Cancel) : source.CancelAsync();

    /// <summary><see cref="Thread.Sleep(TimeSpan)"/>.</summary>
    public static void Sleep(TimeSpan time)
    {
        if (Simulation is { } simulation)
            simulation.Block(static () => false, time);
        else
            Thread.Sleep(time);
    }

    /// <summary><see cref="Thread.Sleep(int)"/>.</summary>
    public static void Sleep(int milliseconds) => Sleep(TimeSpan.FromMilliseconds(milliseconds));

    /// <summary>Sleeps, but returns as soon as the token is cancelled.</summary>
    public static void Sleep(TimeSpan time, CancellationToken cancellation)
    {
        if (Simulation is { } simulation)
            simulation.Block(() => cancellation.IsCancellationRequested, time);
        else
            cancellation.WaitHandle.WaitOne(time);
    }

    /// <summary>Blocks until a task has ended, with any outcome; false after the timeout.</summary>
    public static bool TryWait(Task task, TimeSpan timeout) =>
        Simulation?.Block(() => task.IsCompleted, timeout) ?? (Task.WaitAny([task], timeout) == 0);

    /// <summary>Blocks until a task has ended, and throws what it threw.</summary>
    internal static void Wait(Task task)
    {
        Simulation?.Block(() => task.IsCompleted, Timeout.InfiniteTimeSpan);
        task.GetAwaiter().GetResult();
    }

    /// <inheritdoc cref="Wait(Task)"/>
    internal static T Wait<T>(Task<T> task)
    {
        Wait((Task)task);
        return task.Result;
    }

    /// <summary><see cref="Monitor.Wait(object, int)"/>, unless the condition holds.</summary>
    /// <param name="gate">Held by the caller, and pulsed by whoever makes the condition true.</param>
    /// <param name="condition">What the caller waits for.</param>
    /// <param name="milliseconds">The longest wait.</param>
    public static void Wait(object gate, Func<bool> condition, int milliseconds = Timeout.Infinite)
    {
        if (condition())
            return;

        if (Simulation is not { } simulation)
        {
            Monitor.Wait(gate, milliseconds);
            return;
        }

        Monitor.Exit(gate);
        try
        {
            simulation.Block(condition, TimeSpan.FromMilliseconds(milliseconds));
        }
        finally
        {
            Monitor.Enter(gate);
        }
    }

    // A method of its own, so that Queue allocates no closure in production.
    private static Action Bind<TState>(Action<TState> work, TState state) => () => work(state);

    // The channel does not get the token, because a wait that can be cancelled always continues on the thread pool.
    private static async IAsyncEnumerable<T> ReadSimulatedAsync<T>(
        ChannelReader<T> reader, [EnumeratorCancellation] CancellationToken cancellation)
    {
        while (await Share(reader.WaitToReadAsync(CancellationToken.None).AsTask()).WaitAsync(cancellation)
            .ConfigureAwait(false))
        {
            while (reader.TryRead(out T? item))
                yield return item;
        }
    }

    private static void CancelUnlessDisposed(object? source)
    {
        try
        {
            ((CancellationTokenSource)source!).Cancel();
        }
        catch (ObjectDisposedException)
        {
            // The operation ended in time.
        }
    }
}
