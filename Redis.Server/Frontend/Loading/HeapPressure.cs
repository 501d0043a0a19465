using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Loading;

/// <summary>
/// Frees memory that only this node holds, before an entry needs it. The <see cref="MemoryBudget"/> cannot count such
/// memory: unsent replies, or old values that a snapshot has yet to write. An entry must not fail, but those can.
/// </summary>
internal sealed class HeapPressure
{
    private const long MaxHeadroom = 128 << 20;

    private readonly long _limit = HeapBudget.Memory - Math.Min(HeapBudget.Memory / 12, MaxHeadroom);
    private readonly List<(Func<bool> IsHolding, Action Release)> _holders = [];

    /// <summary>Registers something that can give memory back. Holders are asked in the order of these calls.</summary>
    public void Add(Func<bool> isHolding, Action release) => _holders.Add((isHolding, release));

    /// <summary>Whether the heap has space for this many more bytes. It may collect the garbage. Thread-safe.</summary>
    public bool HasSpaceFor(long bytes)
    {
        if (IsBelowLimit(bytes))
            return true;

        GC.Collect();
        return IsBelowLimit(bytes);
    }

    /// <summary>Asks the holders for memory until the bytes fit. Apply thread only.</summary>
    public void MakeSpaceFor(long bytes)
    {
        if (IsBelowLimit(bytes))
            return;

        foreach ((Func<bool> isHolding, Action release) in _holders)
        {
            if (isHolding() && !HasSpaceFor(bytes))
                release();
        }
    }

    private bool IsBelowLimit(long bytes) => GC.GetTotalMemory(forceFullCollection: false) + bytes <= _limit;
}
