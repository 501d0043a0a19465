using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Raft.Storage.Links;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Work that runs once at the end of a <see cref="SocketLoop"/> iteration, on behalf of all events in that iteration.
/// </summary>
internal interface IDeferredWork
{
    void RunDeferred();
}

/// <summary>
/// An event loop for sockets, on a dedicated thread. Each iteration reads all ready connections, and then runs the
/// deferred work (replicating, flushing) once for all of them. The higher the load, the larger the batch. On Linux the
/// events come from epoll. Elsewhere they are the reads that the runtime has completed.
/// </summary>
/// <remarks>
/// The loop's thread may run work of unknown cost inline (<see cref="BeginInlineWork"/>). If that takes too long, a new
/// thread takes over the loop, so that heartbeats still flow.
/// </remarks>
internal sealed class SocketLoop
{
    /// <summary>
    /// The runtime's environment variable for its number of socket threads. It also sets the number of socket loops.
    /// </summary>
    public const string CountVariable = "DOTNET_SYSTEM_NET_SOCKETS_THREAD_COUNT";

    /// <summary>If this environment variable is 0, Linux uses the runtime's socket operations, too.</summary>
    internal const string SwitchVariable = "RAFT_EPOLL";

    private const int MaxEventsPerIteration = 512;

    // Bounds the latency that batching adds, however much the other connections send.
    private static readonly TimeSpan MaxDeferral = TimeSpan.FromMilliseconds(1);

    private static readonly Lazy<SocketLoop[]> All = new(StartAll);
    private static int _registered;

    // The loop that this thread runs; null on other threads, and during inline work.
    [ThreadStatic]
    private static SocketLoop? _current;

    private readonly Queue<IDeferredWork> _deferred = [];
    private readonly SocketTable _sockets = new();
    private long _iterations;
    private long _busyTicks;
    // A batch begins with each iteration, and again whenever TryDefer finds it older than MaxDeferral.
    private long _batchStartedAt;
    // The Stopwatch timestamp at which the running inline work began; 0 if there is none.
    private long _inlineSince;
    private int _eventCount;
    private int _nextEvent;
    private bool _isRunningDeferred;

    private SocketLoop()
    {
    }

    /// <summary>
    /// The default number of loops: one per eight processors. Consensus runs one step at a time, so further threads
    /// mostly wait for each other. Without epoll it is one, because the runtime's threads would reorder the reads.
    /// </summary>
    public static int DefaultCount => UsesEpoll ? Math.Max(1, Environment.ProcessorCount / 8) : 1;

    /// <summary>The iterations of all loops so far, and the time spent in them. Thread-safe.</summary>
    public static (long Iterations, TimeSpan Busy) Statistics =>
    (
        Running.Sum(static loop => Volatile.Read(ref loop._iterations)),
        Stopwatch.GetElapsedTime(0, Running.Sum(static loop => Volatile.Read(ref loop._busyTicks))));

    /// <summary>The source of events on Linux.</summary>
    internal Epoll Epoll { get; } = UsesEpoll ? new(MaxEventsPerIteration) : null!;

    /// <summary>The source of events elsewhere.</summary>
    internal CompletionQueue Completions { get; } = UsesEpoll ? null! : new();

    /// <summary>The loop for the next socket that is dialed. The loops are used in rotation.</summary>
    internal static SocketLoop Next => All.Value[(uint)Interlocked.Increment(ref _registered) % All.Value.Length];

    internal static bool UsesEpoll { get; } =
        OperatingSystem.IsLinux() && Environment.GetEnvironmentVariable(SwitchVariable) != "0";

    // A simulated node has no part in the loops of its process.
    private static SocketLoop[] Running => All.IsValueCreated && !Platform.IsSimulated ? All.Value : [];

    private bool IsOwnedByThisThread => _current == this;

    /// <summary>
    /// Marks the start of inline work that may take long. Disposing the result marks the end. Meanwhile
    /// <see cref="ReplaceStalledThreads"/> may give this thread's loop to a new thread. Has no effect if the calling
    /// thread runs no loop.
    /// </summary>
    internal static InlineWorkScope BeginInlineWork()
    {
        if (_current is not { } loop)
            return default;

        _current = null;
        long since = Stopwatch.GetTimestamp();
        Volatile.Write(ref loop._inlineSince, since);
        return new InlineWorkScope(loop, since);
    }

    /// <summary>
    /// Starts a new thread for each loop whose inline work has lasted longer than <paramref name="limit"/>. The new
    /// thread resumes the iteration; the old one exits after its work. Thread-safe.
    /// </summary>
    internal static void ReplaceStalledThreads(TimeSpan limit)
    {
        foreach (SocketLoop loop in Running)
        {
            long since = Volatile.Read(ref loop._inlineSince);
            if (since != 0 && Stopwatch.GetElapsedTime(since) > limit && loop.TryClaim(since))
                loop.StartThread();
        }
    }

    /// <summary>Takes ownership of a socket that this process has dialed.</summary>
    internal static SocketTransport Register(Socket socket) => Next.Attach(socket);

    /// <summary>Takes ownership of a socket that was just accepted.</summary>
    internal static SocketTransport RegisterAccepted(Socket socket) => ForPeerOf(socket).Attach(socket);

    /// <summary>
    /// Takes ownership of a socket that was just accepted, and runs the callback on the loop's thread. If the callback
    /// ran on another thread, the new connection's first request could overtake a request that arrived earlier on a
    /// different connection.
    /// </summary>
    internal static void Register(Socket socket, Action<Transport> onAccepted) =>
        ForPeerOf(socket).Accept(socket, onAccepted);

    /// <summary>
    /// Selects one of several loops for an accepted connection. Only the connections of one loop are served in
    /// order, so those of one machine share a loop. This machine has the first, at any of its addresses.
    /// </summary>
    internal static int IndexFor(EndPoint? remote, EndPoint? local, int loops)
    {
        if (remote is not IPEndPoint { Address: var address } || address.Equals((local as IPEndPoint)?.Address))
            return 0;

        // With a sum, consecutive addresses get different loops.
        address = address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
        return IPAddress.IsLoopback(address) ? 0 : address.GetAddressBytes().Sum(static part => part) % loops;
    }

    /// <summary>Like Register for an accepted socket, but uses this loop.</summary>
    internal void Accept(Socket socket, Action<Transport> onAccepted)
    {
        if (UsesEpoll)
        {
            Add(socket, onAccepted);
        }
        else
        {
            SocketTransport transport = new(socket, this);
            Completions.OnCompleted(() => onAccepted(transport));
        }
    }

    /// <summary>
    /// Defers work to the end of the current iteration. Returns false if this thread is not handling a loop's events,
    /// or if the batch is already too old. The caller must then do the work immediately. That one run also serves the
    /// earlier callers that deferred the same work, so their delay stays bounded.
    /// </summary>
    internal static bool TryDefer(IDeferredWork work)
    {
        if (_current is not { _isRunningDeferred: false } loop)
            return Platform.Simulation?.TryDefer(work) == true;

        long now = Stopwatch.GetTimestamp();
        if (Stopwatch.GetElapsedTime(loop._batchStartedAt, now) > MaxDeferral)
        {
            loop._batchStartedAt = now;
            return false;
        }

        if (!loop._deferred.Contains(work))
            loop._deferred.Enqueue(work);

        return true;
    }

    internal void Unregister(long key) => _sockets.Remove(key);

    private static SocketLoop[] StartAll()
    {
        string? setting = Environment.GetEnvironmentVariable(CountVariable);
        if (!int.TryParse(setting, CultureInfo.InvariantCulture, out int count) || count <= 0)
            count = DefaultCount;
        SocketLoop[] loops = new SocketLoop[count];
        for (int i = 0; i < count; i++)
        {
            loops[i] = new SocketLoop();
            loops[i].StartThread();
        }

        return loops;
    }

    private static SocketLoop ForPeerOf(Socket socket)
    {
        (EndPoint? remote, EndPoint? local) = SocketTransport.EndPointsOf(socket);
        return All.Value[IndexFor(remote, local, All.Value.Length)];
    }

    private SocketTransport Attach(Socket socket) =>
        UsesEpoll ? Add(socket, onAccepted: null) : new SocketTransport(socket, this);

    private EpollTransport Add(Socket socket, Action<Transport>? onAccepted)
    {
        EpollTransport transport = _sockets.Add(this, socket, onAccepted);
        if (onAccepted is null)
            Epoll.Add(socket.SafeHandle, transport.Key);
        else
            Epoll.AddAccepted(socket.SafeHandle, transport.Key);

        return transport;
    }

    private void StartThread() => new Thread(Run) { Name = "sockets", IsBackground = true }.Start();

    /// <summary>
    /// Claims the loop. A thread that finishes its inline work competes with <see cref="ReplaceStalledThreads"/>, and
    /// only one of the two succeeds.
    /// </summary>
    private bool TryClaim(long since) => Interlocked.CompareExchange(ref _inlineSince, 0, since) == since;

    private void Run()
    {
        _current = this;
        long startedAt = _batchStartedAt = Stopwatch.GetTimestamp();

        // Finishing comes before waiting, because a thread that takes over starts in the middle of an iteration.
        while (TryFinishIteration())
        {
            Volatile.Write(ref _iterations, _iterations + 1);
            Volatile.Write(ref _busyTicks, _busyTicks + Stopwatch.GetTimestamp() - startedAt);
            _eventCount = UsesEpoll ? Epoll.Wait() : Completions.Wait();
            _nextEvent = 0;
            startedAt = _batchStartedAt = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>
    /// Handles the remaining events and the deferred work. Returns false if another thread has taken over the loop; the
    /// calling thread must not touch it again.
    /// </summary>
    private bool TryFinishIteration()
    {
        while (IsOwnedByThisThread && _nextEvent < _eventCount)
        {
            int next = _nextEvent++;
            if (UsesEpoll)
                Dispatch(Epoll[next]);
            else
                Completions.RunNext();
        }

        while (IsOwnedByThisThread && _deferred.TryDequeue(out IDeferredWork? work))
        {
            _isRunningDeferred = true;
            work.RunDeferred();
        }

        if (!IsOwnedByThisThread)
            return false;

        _isRunningDeferred = false;
        return true;
    }

    private void Dispatch(in SocketEvent ready) => _sockets.Find(ready.Key)?.OnEvent(ready);

    internal readonly ref struct InlineWorkScope(SocketLoop? loop, long since)
    {
        /// <summary>Returns this thread to its loop, unless it has been replaced.</summary>
        public void Dispose()
        {
            if (loop?.TryClaim(since) == true)
                _current = loop;
        }
    }
}
