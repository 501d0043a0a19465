using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Keeps the native memory of many TLS connections from outgrowing the container. As the free memory shrinks, the
/// leader of a cache first evicts keys, then the node refuses new TLS clients, and at last it closes idle ones.
/// Thread-safe, but only one thread may call <see cref="Check"/>.
/// </summary>
/// <remarks>
/// A connection takes between a half and all of <see cref="ConnectionBytes"/>, and the heap has slack of its own. So
/// the measured size of the process decides when to act. The number of connections only bounds how much of the shortage
/// is attributed to them.
/// </remarks>
/// <param name="resident">
/// The limit of the process. Its FreeBytes count garbage as free, and its UnusedBytes do not. IsOutgrown means that the
/// process has survived above the assumed limit, which is then ignored.
/// </param>
/// <param name="countClients">Returns the number of TLS clients.</param>
/// <param name="closeClients">Closes up to this many of them, and returns how many it could.</param>
/// <param name="logger">Gets a warning when a limit begins to apply.</param>
internal sealed class TlsMemory(
    ResidentLimit resident, Func<int> countClients, Func<int, int> closeClients, ILogger logger)
{
    /// <summary>What OpenSSL keeps for a connection that has sent and received a full record.</summary>
    public const int ConnectionBytes = 128 << 10;

    // The memory that a connection keeps after its handshake, and what its first long message adds in each direction.
    private const int HandshakeBytes = ConnectionBytes / 2;
    private const int GrowthBytes = ConnectionBytes / 4;

    // The kernel's memory for a socket counts towards the container too, but not towards the size of the process.
    private const int SocketBytes = 8 << 10;

    // The allowance is the number of connections that fit into 1/16 of the container. Even a full node accepts them.
    private const int AllowanceDivisor = 16;

    // Measuring stops the process for a collection, so this many checks normally pass between two measurements.
    private const int MinChecks = 5;

    // While a limit applies, the memory is measured again after this many checks.
    private const int MaxChecks = 300;

    // If the remaining clients were exempt from closing, the next attempt waits for this many checks.
    private const int ExemptChecks = 100;

    // Memory is worth measuring again when the number of clients has changed by 1/8 of the allowance.
    private const int StepDivisor = 8;

    private readonly int _allowance = (int)(resident.Container / AllowanceDivisor / ConnectionBytes);

    // New clients are refused below _minFree free bytes, and keys are evicted below _wantedFree. The latter leaves
    // space for the young generation above the size at which the ResidentLimit collects.
    private readonly long _minFree = (8 << 20) + (resident.Container / 64);
    private readonly long _wantedFree = (12 << 20) + Math.Max(8 << 20, resident.Container / 32);

    private long _dataLimit = MemoryBudget.Unlimited;
    private int _checksSinceMeasuring = MinChecks;
    private bool _hasWarned;
    private bool _areClientsExempt; // the last attempt closed fewer clients than it asked for

    // As of the last measurement: the number of clients, and the size of the data that would leave _wantedFree free.
    private int _measuredClients;
    private long _fittingData = MemoryBudget.Unlimited;

    /// <summary>The size to which eviction must reduce the data, to leave memory for the connections.</summary>
    public long DataLimit => Volatile.Read(ref _dataLimit);

    /// <summary>Whether new TLS clients are refused.</summary>
    public bool IsExhausted => HasLessFreeThan(_minFree) && countClients() >= _allowance;

    /// <summary>Whether there is memory for this many handshakes at a time, of which one is about to begin.</summary>
    public bool MayShakeHands(int pending)
    {
        resident.MakeSpaceFor(HandshakeBytes);
        if (IsExhausted)
            return false;
        return pending <= _allowance || resident.IsOutgrown || (long)pending * HandshakeBytes <= resident.UnusedBytes;
    }

    /// <summary>
    /// Called for a connection's first long message in each direction. Returns false if the connection must end. All
    /// connections may grow at once, faster than <see cref="Check"/> could react.
    /// </summary>
    public bool MayGrow()
    {
        resident.MakeSpaceFor(GrowthBytes);
        return !MustClose(countClients());
    }

    /// <summary>Called ten times a second.</summary>
    /// <param name="data">The size of the data, as counted for maxmemory.</param>
    /// <param name="maxData">The limit of a cache that this node leads; null if it cannot evict keys.</param>
    public void Check(long data, long? maxData)
    {
        int clients = countClients();
        int excess = clients - _allowance;
        _checksSinceMeasuring = Math.Min(_checksSinceMeasuring + 1, MaxChecks);
        if (excess < 0 || resident.IsOutgrown)
        {
            _measuredClients = clients;
            _fittingData = MemoryBudget.Unlimited;
            Volatile.Write(ref _dataLimit, MemoryBudget.Unlimited);
            return;
        }

        long leastData = LeastDataFor(maxData, excess);
        bool wasLimited = IsExhausted || DataLimit < maxData; // the comparison is false without maxData
        bool mayClose = !_areClientsExempt || _checksSinceMeasuring >= ExemptChecks;
        if ((mayClose && MustClose(clients)) || IsWorthMeasuring(clients, wasLimited, data, leastData))
        {
            // Measuring releases all garbage and updates FreeBytes, so MustClose is evaluated again below.
            resident.ReleaseFor(bytes: 0);
            long free = resident.FreeBytes;
            _checksSinceMeasuring = 0;
            _measuredClients = clients;
            _fittingData = data + free - _wantedFree;

            _areClientsExempt = false;
            if (MustClose(clients))
                CloseExcessClients(excess, free);
        }

        Volatile.Write(ref _dataLimit, Math.Max(_fittingData, leastData));
        bool refusesOrEvicts = IsExhausted || DataLimit < Math.Min(data, maxData ?? 0);
        WarnOnce(clients, refusesOrEvicts, wasLimited);
    }

    /// <summary>
    /// The data that eviction must leave. It never evicts more than the connections beyond the allowance can take, or
    /// more than half of the cache.
    /// </summary>
    private static long LeastDataFor(long? maxData, int excess)
    {
        if (maxData is not { } most)
            return MemoryBudget.Unlimited;

        return Math.Max(most / 2, most - ((long)excess * ConnectionBytes));
    }

    /// <summary>Closes enough clients to get back to three quarters of the minimum of free memory.</summary>
    private void CloseExcessClients(int excess, long free)
    {
        long missingBytes = (_minFree * 3 / 4) - free;
        int tooMany = (int)Math.Clamp(missingBytes / ConnectionBytes, 0, excess);
        int closed = closeClients(tooMany);
        _areClientsExempt = closed < tooMany;
    }

    // The threshold for closing clients is well below that for refusing them, so accepting one does not close another.
    private bool MustClose(int clients) =>
        clients > _allowance && HasLessFreeThan(Math.Min((long)clients * SocketBytes, _minFree / 2));

    private bool HasLessFreeThan(long bytes) => resident.FreeBytes < bytes && !resident.IsOutgrown;

    private bool IsWorthMeasuring(int clients, bool isLimited, long data, long leastData)
    {
        int step = Math.Max(_allowance / StepDivisor, 1);
        int added = clients - _measuredClients;
        long stepBytes = (long)step * ConnectionBytes;

        // A lower limit is of no use until the data has come down to the last one. Keys may be exempt from eviction.
        bool mayEvictMore = _fittingData > leastData && data - stepBytes <= _fittingData;
        if (_checksSinceMeasuring < MinChecks)
            return false;
        if (added >= step && resident.UnusedBytes < _wantedFree)
            return true;
        if (mayEvictMore && resident.FreeBytes < _wantedFree - stepBytes)
            return true;
        return isLimited && (added <= -step || _checksSinceMeasuring >= MaxChecks);
    }

    private void WarnOnce(int clients, bool refusesOrEvicts, bool wasLimited)
    {
        if (refusesOrEvicts && !_hasWarned)
        {
            logger.LogWarning("Memory is short: {Clients} TLS clients take up to {Megabytes} MB beside the data, and "
                + "the process must stay within {Limit} MB. This node evicts keys for them if it may, and otherwise "
                + "refuses new ones. Give it more memory, or use fewer connections. If DOTNET_GCHeapHardLimit is set, "
                + "the limit follows from it, whatever the machine has. Then raise or remove it, and set maxmemory",
                clients, ((long)clients * ConnectionBytes) >> 20, resident.Container >> 20);
        }

        // Warn again only after a check at which no limit applied.
        _hasWarned = refusesOrEvicts || (_hasWarned && wasLimited);
    }
}
