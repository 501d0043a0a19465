using System.Diagnostics;
using System.Globalization;
using System.Net.Sockets;

namespace Raft.Storage;

/// <summary>What is done once for all that came in one turn of a <see cref="SocketLoop"/>.</summary>
internal interface ITurnEnd
{
    void EndTurn();
}

/// <summary>
/// One thread that serves plain sockets on Linux, a turn at a time: it sleeps until something came, lets every
/// connection take what it got, and then does once for all of them what each would otherwise do for itself. The more
/// there is to do, the more a turn holds, and the less each request costs.
/// </summary>
/// <remarks>
/// The runtime's own sockets do not tell where a turn ends, and ask each socket twice. The thread may be lent to work of
/// unknown cost (<see cref="Lend"/>); if that takes long, a new thread takes the loop over.
/// </remarks>
internal sealed class SocketLoop
{
    /// <summary>The runtime's own setting of how many threads serve sockets, where the default is not wanted.</summary>
    public const string CountVariable = "DOTNET_SYSTEM_NET_SOCKETS_THREAD_COUNT";

    private const int SocketsATurn = 512;

    // Nobody waits longer for the end of a turn, however much others send.
    private static readonly TimeSpan LongestTurn = TimeSpan.FromMilliseconds(1);

    private static readonly Lazy<SocketLoop[]> All = new(StartAll);
    private static int _served;

    [ThreadStatic]
    private static SocketLoop? _own;

    private readonly Epoll _epoll = new(SocketsATurn);
    private readonly Queue<ITurnEnd> _ends = [];
    private readonly Lock _lock = new();
    private readonly Stack<int> _free = [];
    private LoopTransport?[] _transports = new LoopTransport?[64];
    private int _used;
    private long _added;
    private long _turns;
    private long _busy;
    private long _began;
    private long _lentSince;
    private int _events;
    private int _nextEvent;
    private bool _isEnding;

    /// <summary>
    /// One, or more on large machines: consensus takes one step at a time, and a second thread mostly waits for the
    /// first.
    /// </summary>
    public static int DefaultCount => Math.Max(1, Environment.ProcessorCount / 8);

    /// <summary>Whether this system has what a loop needs.</summary>
    public static bool IsSupported { get; } = OperatingSystem.IsLinux();

    /// <summary>Turns of all loops since the start, and how long they took. Any thread.</summary>
    public static (long Turns, TimeSpan Busy) Work =>
    (
        Running.Sum(static loop => Volatile.Read(ref loop._turns)),
        Stopwatch.GetElapsedTime(0, Running.Sum(static loop => Volatile.Read(ref loop._busy))));

    private static SocketLoop Next =>
        All.Value[(uint)Interlocked.Increment(ref _served) % All.Value.Length];

    private static SocketLoop[] Running => All.IsValueCreated ? All.Value : [];

    /// <summary>Takes a connected socket over.</summary>
    public static Transport Serve(Socket socket) => Next.Add(socket, begin: null);

    /// <summary>
    /// Takes a socket over that was just accepted, and begins on the loop's thread. Were it served on another one, a
    /// client that asks later could come before one that asked already.
    /// </summary>
    /// <param name="socket">It.</param>
    /// <param name="begin">Must neither wait nor throw.</param>
    public static void Serve(Socket socket, Action<Transport> begin) => Next.Add(socket, begin);

    /// <summary>
    /// Puts work off to the end of the turn in which this thread is. False: it is in none, or has been for long, and
    /// the work is to be done now, for all who put it off as well.
    /// </summary>
    public static bool PutOff(ITurnEnd work)
    {
        if (_own is not { _isEnding: false } loop)
            return Platform.Simulation?.TryDefer(work) == true;

        long now = Stopwatch.GetTimestamp();
        if (Stopwatch.GetElapsedTime(loop._began, now) > LongestTurn)
        {
            loop._began = now;
            return false;
        }

        if (!loop._ends.Contains(work))
            loop._ends.Enqueue(work);

        return true;
    }

    /// <summary>
    /// Until the result is disposed this thread does work that may take long, and is not the loop's. Nothing happens on
    /// other threads.
    /// </summary>
    public static Loan Lend()
    {
        if (_own is not { } loop)
            return default;

        _own = null;
        long since = Stopwatch.GetTimestamp();
        Volatile.Write(ref loop._lentSince, since);
        return new Loan(loop, since);
    }

    /// <summary>
    /// Gives a new thread to each loop whose own has been lent for longer than <paramref name="limit"/>. It continues
    /// the turn where that stopped; the old one ends when its work is done. Any thread.
    /// </summary>
    public static void ReplaceStalledThreads(TimeSpan limit)
    {
        foreach (SocketLoop loop in Running)
        {
            long since = Volatile.Read(ref loop._lentSince);
            if (since != 0 && Stopwatch.GetElapsedTime(since) > limit && loop.TryEndLoan(since))
                loop.StartThread();
        }
    }

    /// <summary>A transport wants to know when there is room to send.</summary>
    public void WatchRoom(SafeSocketHandle socket, long key) => _epoll.WatchRoom(socket, key);

    /// <summary>A transport has begun, and wants to know what comes from now on.</summary>
    public void Begin(SafeSocketHandle socket, long key) => _epoll.Begin(socket, key);

    /// <summary>A transport is closed.</summary>
    public void Forget(long key)
    {
        lock (_lock)
        {
            _transports[PlaceIn(key)] = null;
            _free.Push(PlaceIn(key));
        }
    }

    private static SocketLoop[] StartAll()
    {
        int count = int.TryParse(Environment.GetEnvironmentVariable(CountVariable), CultureInfo.InvariantCulture,
            out int given) && given > 0 ? given : DefaultCount;
        SocketLoop[] loops = new SocketLoop[count];
        for (int i = 0; i < count; i++)
        {
            loops[i] = new SocketLoop();
            loops[i].StartThread();
        }

        return loops;
    }

    private LoopTransport Add(Socket socket, Action<Transport>? begin)
    {
        LoopTransport transport;
        lock (_lock)
        {
            int place = _free.TryPop(out int free) ? free : _used++;
            if (place == _transports.Length)
                Array.Resize(ref _transports, place * 2);

            transport = new LoopTransport(this, (_added++ << 32) | (uint)place, socket, begin);
            _transports[place] = transport;
        }

        if (begin is null)
            _epoll.Watch(socket.SafeHandle, transport.Key);
        else
            _epoll.WatchNew(socket.SafeHandle, transport.Key);

        return transport;
    }

    private void StartThread() => new Thread(Run) { Name = "sockets", IsBackground = true }.Start();

    /// <summary>Whoever succeeds in this owns the loop.</summary>
    private bool TryEndLoan(long since) => Interlocked.CompareExchange(ref _lentSince, 0, since) == since;

    private void Run()
    {
        _own = this;
        long began = _began = Stopwatch.GetTimestamp();
        while (TryFinishTurn())
        {
            Volatile.Write(ref _turns, _turns + 1);
            Volatile.Write(ref _busy, _busy + Stopwatch.GetTimestamp() - began);
            (_events, _nextEvent) = (_epoll.Wait(), 0);
            began = _began = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>Where a key's transport stands. The rest of the key no other has.</summary>
    private static int PlaceIn(long key) => (int)key;

    /// <summary>False: another thread has taken the loop over, and this one must not touch it again.</summary>
    private bool TryFinishTurn()
    {
        while (_own == this && _nextEvent < _events)
        {
            SocketNews news = _epoll[_nextEvent++];
            LoopTransport? transport = Volatile.Read(ref _transports)[PlaceIn(news.Key)];
            if (transport?.Key == news.Key) // otherwise it was closed meanwhile, and another has its place
                transport.Hear(news);
        }

        while (_own == this && _ends.TryDequeue(out ITurnEnd? work))
        {
            _isEnding = true;
            work.EndTurn();
        }

        if (_own != this)
            return false;

        _isEnding = false;
        return true;
    }

    /// <summary>See <see cref="Lend"/>.</summary>
    internal readonly ref struct Loan(SocketLoop? loop, long since)
    {
        public void Dispose()
        {
            if (loop?.TryEndLoan(since) == true)
                _own = loop;
        }
    }
}
