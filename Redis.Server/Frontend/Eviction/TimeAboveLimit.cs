namespace Redis.Server.Frontend.Eviction;

/// <summary>
/// The milliseconds for which the data has exceeded maxmemory, under any policy, as INFO stats reports them. They are
/// sampled at the ticks of the Raft clock, so that writes pay nothing. Thread-safe, with one thread that ticks.
/// </summary>
internal sealed class TimeAboveLimit(MemoryBudget budget)
{
    private long _lastTick = Platform.TickCount;
    private long _total;
    private long _current;

    public long Total => Interlocked.Read(ref _total);

    /// <summary>Since the data was last within the limit.</summary>
    public long Current => Interlocked.Read(ref _current);

    public void OnTick()
    {
        long elapsed = Platform.TickCount - _lastTick;
        _lastTick += elapsed;
        if (budget.UsedBytes > budget.MaxMemory)
        {
            Interlocked.Add(ref _total, elapsed);
            Interlocked.Add(ref _current, elapsed);
        }
        else
        {
            Interlocked.Exchange(ref _current, 0);
        }
    }

    /// <summary>CONFIG RESETSTAT.</summary>
    public void Reset()
    {
        Interlocked.Exchange(ref _total, 0);
        Interlocked.Exchange(ref _current, 0);
    }
}
