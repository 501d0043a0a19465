namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Limits how many requests of one client are in flight. Other clients have to wait until those requests have run, so
/// the limit adapts to their cost: a thousand GETs are quick, a thousand KEYS are not. The limit also bounds the memory
/// of their replies.
/// </summary>
internal struct RequestWindow()
{
    /// <summary>The size for a new connection.</summary>
    public const int InitialSize = 128;

    // MaxSize + MaxBatch must fit into the connection's ring buffer of 8192 requests.
    public const int MaxSize = 7 * 1024;
    public const int MaxBatch = 1024;
    private const int MinSize = 4;

    public const int MaxGrowthFactor = 4;

    // The target size of one window's replies. A write command must be applied even if the client has not received its
    // earlier replies yet, so the write's reply adds to the unsent bytes. The target therefore stays well below the
    // limit on unsent bytes.
    public const double TargetBytes = RequestQueue.MaxUnsentBytes / 4;

    private static readonly double TargetNanoseconds = TimeSpan.FromMilliseconds(50).TotalNanoseconds;

    // The connection's totals at the previous OnDrained call.
    private long _requests;
    private long _nanoseconds;
    private long _bytes;

    /// <summary>The limit on requests in flight. Above it, no more are parsed until the replies are written.</summary>
    public int Size { get; private set; } = InitialSize;

    /// <summary>The most requests in one batch.</summary>
    public readonly int BatchSize => Math.Min(Size, MaxBatch);

    /// <summary>Adapts the size once all requests are answered. The arguments are totals for the connection.</summary>
    public void OnDrained(long requests, long nanoseconds, long bytes)
    {
        // Multiplying the number of requests since the previous call by this factor gives the largest window that meets
        // both the time target and the byte target.
        double scale = Math.Min(TargetNanoseconds / Math.Max(1, nanoseconds - _nanoseconds),
            TargetBytes / Math.Max(1, bytes - _bytes));
        double target = (requests - _requests) * scale;
        _requests = requests;
        _nanoseconds = nanoseconds;
        _bytes = bytes;
        Size = (int)Math.Clamp(target, MinSize, Math.Min(MaxGrowthFactor * Size, MaxSize));
    }
}
