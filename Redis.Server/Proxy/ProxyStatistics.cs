namespace Redis.Server.Proxy;

/// <summary>Why the proxy has left a node. The names are the values of a metric's label.</summary>
internal enum MoveReason
{
    /// <summary>The connection has ended, and no new one has reached the same process.</summary>
    Lost,
    Silent,
    Stopping,
    Unready,

    /// <summary>The address no longer belongs to its name, or to this cluster.</summary>
    Replaced,
}

/// <summary>What the proxy's moves have cost so far.</summary>
internal sealed class ProxyStatistics
{
    private readonly long[] _moves = new long[Enum.GetValues<MoveReason>().Length];

    /// <summary>Gives the milliseconds for which a client's calls have waited for a new link.</summary>
    public event Action<long>? Paused;

    public long ResentCalls { get; set; }

    /// <summary>The calls that got an error, or no reply, because their link had ended.</summary>
    public long FailedCalls { get; set; }

    public long MovesFor(MoveReason reason) => _moves[(int)reason];

    public void CountMove(MoveReason reason) => _moves[(int)reason]++;

    public void CountPause(long milliseconds) => Paused?.Invoke(milliseconds);

    public void Add(ProxyStatistics other)
    {
        ResentCalls += other.ResentCalls;
        FailedCalls += other.FailedCalls;
        for (int reason = 0; reason < _moves.Length; reason++)
            _moves[reason] += other._moves[reason];
    }
}
