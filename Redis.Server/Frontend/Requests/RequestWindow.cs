namespace Redis.Server.Frontend;

/// <summary>
/// How many requests of one client may be under way. They run before later requests of other clients, so together they
/// must be quick: a thousand GETs are, a thousand KEYS are not. Nor may their replies fill the memory.
/// </summary>
internal struct RequestWindow
{
    /// <summary>The size for a client that has sent nothing yet.</summary>
    public const int First = 128;

    // Together with one more batch this fits into a ring of 8192.
    private const int Most = 7 * 1024;
    private const int MostInBatch = 1024;
    private const int Least = 4;

    // Replies that cannot be held back come on top of what the client has not read.
    private const double FairBytes = Responder.MaxUnsentBytes / 4;

    private static readonly double Fair = TimeSpan.FromMilliseconds(50).TotalNanoseconds;

    private long _requests;
    private long _nanoseconds;
    private long _bytes;

    public RequestWindow()
    {
    }

    /// <summary>With more requests under way the client waits for replies.</summary>
    public int Size { get; private set; } = First;

    /// <summary>Requests that are taken at once.</summary>
    public readonly int Batch => Math.Min(Size, MostInBatch);

    /// <summary>Everything is answered: sets the next size by how long that took.</summary>
    /// <param name="requests">Requests answered so far.</param>
    /// <param name="nanoseconds">What they took on the application's turn so far.</param>
    /// <param name="bytes">Bytes of replies so far.</param>
    public void OnDrained(long requests, long nanoseconds, long bytes)
    {
        double share = Math.Min(Fair / Math.Max(1, nanoseconds - _nanoseconds),
            FairBytes / Math.Max(1, bytes - _bytes));
        double fair = (requests - _requests) * share;
        (_requests, _nanoseconds, _bytes) = (requests, nanoseconds, bytes);
        Size = (int)Math.Clamp(fair, Least, Math.Min(4 * Size, Most));
    }
}
