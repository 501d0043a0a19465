namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Starts a background collection whenever the heap has grown by a tenth. By itself, the runtime lets old garbage grow
/// about as large as the data. A collection is cheap, because most data is in blocks that hold no references.
/// Each check also enforces the <see cref="ResidentLimit"/>, because connections allocate without notifying it.
/// </summary>
internal sealed class GarbageLimit(IManagedHeap heap, ResidentLimit? resident = null) : IDisposable
{
    /// <summary>Less growth than this may be only young garbage, which the runtime collects soon.</summary>
    public const long MinGrowthBytes = 24 << 20;

    private const int GrowthDivisor = 10;

    // If the heap changes by less than this between two checks, the next check comes after IdleInterval.
    private const long IdleBytes = 256 << 10;
    private static readonly TimeSpan BusyInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan IdleInterval = TimeSpan.FromMilliseconds(500);

    // The smallest size of the heap since the last collection began.
    private long _floor = heap.UsedBytes;
    private long _lastUsed;
    private volatile bool _isStopped;

    /// <summary>Starts the checks on their own thread. A timer would wake several threads for each check.</summary>
    public void Start() => new Thread(Run) { Name = "garbage", IsBackground = true }.Start();

    public void Dispose() => _isStopped = true;

    /// <summary>Starts a collection if one is due, and returns the time until the next check.</summary>
    public TimeSpan Check()
    {
        // With 0 bytes, this only releases unused memory if the process is already near its container's limit.
        resident?.MakeSpaceFor(0);
        long used = heap.UsedBytes;
        bool isIdle = Math.Abs(used - _lastUsed) < IdleBytes;
        _lastUsed = used;
        _floor = Math.Min(_floor, used);
        if (used - _floor > Math.Max(MinGrowthBytes, _floor / GrowthDivisor))
        {
            _floor = used;
            heap.StartBackgroundCollection();
        }

        return isIdle ? IdleInterval : BusyInterval;
    }

    private void Run()
    {
        while (!_isStopped)
            Thread.Sleep(Check());
    }
}
