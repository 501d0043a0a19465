using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Memory;

/// <summary>
/// Keeps the native memory of many TLS connections from outgrowing the container. As the free memory shrinks, the
/// leader of a cache first evicts keys, then the node refuses new TLS clients, and at last it closes idle ones.
/// Thread-safe, but only one thread may call <see cref="Check"/>.
/// </summary>
/// <remarks>
/// A connection takes between a half and all of ConnectionBytes, and the heap has slack of its own. So the measured
/// size of the process decides when to act. To "measure" is to release all garbage, and then see how much is free.
/// </remarks>
/// <param name="resident">The limit of the whole process.</param>
/// <param name="countClients">Returns the number of TLS clients.</param>
/// <param name="closeClients">Closes up to this many of them, and returns how many it could.</param>
/// <param name="logger">Gets a warning when a limit begins to apply.</param>
internal sealed class TlsMemory(
    ResidentLimit resident, Func<int> countClients, Func<int, int> closeClients, ILogger logger)
{
    /// <summary>What OpenSSL keeps for a connection that has sent and received a full record.</summary>
    public const int ConnectionBytes = 128 << 10;

    // ConnectionBytes is reached in three steps: half at the handshake, a quarter with the first long message that is
    // received, and a quarter with the first that is sent.
    private const int HandshakeBytes = ConnectionBytes / 2;
    private const int GrowthBytes = ConnectionBytes / 4;

    // Even a full node accepts as many clients as fit into 1/16 of the container. Those beyond them are the "excess".
    private const int GuaranteeDivisor = 16;

    // Three delays begin at each measurement, so _checksSinceMeasuring times them all:
    // - Measuring stops the process for a collection, so the next one waits for the minimum, unless clients must close.
    // - While a limit applies, the memory is measured again after the maximum.
    // - Clients are closed right after a measurement. If only exempt ones were left (replicas and those with CLIENT
    //   NO-EVICT), the next attempt waits for the backoff.
    private const int MinChecksPerMeasurement = 5;
    private const int MaxChecksPerMeasurement = 300;
    private const int ClosingBackoffChecks = 100;

    // Memory is worth measuring again when the number of clients has changed by 1/8 of the guaranteed ones.
    private const int SignificantChangeDivisor = 8;

    private readonly int _guaranteedClients = (int)(resident.Container / GuaranteeDivisor / ConnectionBytes);

    // Thresholds of free bytes. The ResidentLimit may force a full collection when less than 12 MB are free, so
    // eviction aims to keep those 12 MB free, plus space for the garbage collector's young generation.
    private readonly long _refuseBelow = (8 << 20) + (resident.Container / 64);
    private readonly long _evictBelow = (12 << 20) + Math.Max(8 << 20, resident.Container / 32);

    private long _dataLimit = MemoryBudget.Unlimited;
    private int _checksSinceMeasuring = MinChecksPerMeasurement;
    private bool _hasWarned;
    private bool _areOnlyExemptClientsLeft; // the last attempt closed fewer clients than it asked for

    // As of the last measurement: the number of clients, and the size of the data that would leave _evictBelow free.
    private int _measuredClients;
    private long _fittingData = MemoryBudget.Unlimited;

    /// <summary>
    /// The size to which eviction must reduce the data, to leave memory for the connections. While it is Unlimited, no
    /// key is evicted for them.
    /// </summary>
    public long DataLimit => Volatile.Read(ref _dataLimit);

    /// <summary>Whether new TLS clients are refused.</summary>
    public bool IsExhausted => HasLessFreeThan(_refuseBelow) && countClients() >= _guaranteedClients;

    // FreeNow counts garbage as used, whereas FreeAfterRelease is based on the smallest size of the process since the
    // last release.
    private long FreeNow => resident.FreeNow;

    private long FreeAfterRelease => resident.FreeAfterRelease;

    // The container's size is inferred from the heap limit. If the process has survived above that size, the real limit
    // must be higher, so nothing is enforced.
    private bool IsLimitUnknown => resident.IsOutgrown;

    /// <summary>
    /// Called before a handshake. Releases garbage if memory is short (MakeSpaceFor), and returns whether this many
    /// handshakes fit at a time.
    /// </summary>
    public bool MayShakeHands(int pending)
    {
        resident.MakeSpaceFor(HandshakeBytes);
        if (IsExhausted)
            return false;
        return pending <= _guaranteedClients || IsLimitUnknown || (long)pending * HandshakeBytes <= FreeNow;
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

    /// <summary>
    /// Called ten times a second. Measures if that is due, closes clients if it must, and updates DataLimit.
    /// </summary>
    /// <param name="data">The size of the data, as counted for maxmemory.</param>
    /// <param name="maxData">maxmemory, if this node leads and its policy evicts keys; otherwise null.</param>
    public void Check(long data, long? maxData)
    {
        int clients = countClients();
        int excess = clients - _guaranteedClients;
        _checksSinceMeasuring = Math.Min(_checksSinceMeasuring + 1, MaxChecksPerMeasurement);
        if (excess < 0 || IsLimitUnknown)
        {
            LiftDataLimit(clients);
            return;
        }

        long minDataLimit = MinDataLimitFor(maxData, excess);
        bool wasLimited = IsExhausted || IsDataLimitBelow(maxData);
        if (IsClosingDue(clients) || IsWorthMeasuring(clients, wasLimited, data, minDataLimit))
            MeasureAndCloseIfNeeded(clients, excess, data);

        Volatile.Write(ref _dataLimit, Math.Max(_fittingData, minDataLimit));

        // A limit can apply without evicting, while the data is below it. Warn when it takes effect, and warn again
        // only after a check at which no limit applied.
        if (IsExhausted || CausesEviction(data, maxData))
            WarnOnce(clients);
        else if (!wasLimited)
            _hasWarned = false;
    }

    private void LiftDataLimit(int clients)
    {
        _measuredClients = clients;
        _fittingData = MemoryBudget.Unlimited;
        Volatile.Write(ref _dataLimit, MemoryBudget.Unlimited);
    }

    private bool IsClosingDue(int clients)
    {
        bool isBackingOff = _areOnlyExemptClientsLeft && _checksSinceMeasuring < ClosingBackoffChecks;
        return !isBackingOff && MustClose(clients);
    }

    private void MeasureAndCloseIfNeeded(int clients, int excess, long data)
    {
        long free = ReleaseAndMeasure(clients, data);
        _areOnlyExemptClientsLeft = false;
        if (MustClose(clients))
            CloseExcessClients(excess, free);
    }

    private long ReleaseAndMeasure(int clients, long data)
    {
        resident.ReleaseNow();
        long free = FreeAfterRelease;
        _checksSinceMeasuring = 0;
        _measuredClients = clients;
        _fittingData = data + free - _evictBelow;
        return free;
    }

    /// <summary>
    /// The lower bound of DataLimit. Eviction frees at most what the excess clients can take, and at most half of
    /// maxmemory. If this node may not evict (maxData is null), the bound is Unlimited, and so is DataLimit.
    /// </summary>
    private static long MinDataLimitFor(long? maxData, int excess)
    {
        if (maxData is not { } most)
            return MemoryBudget.Unlimited;

        return Math.Max(most / 2, most - ((long)excess * ConnectionBytes));
    }

    /// <summary>Closes enough clients to bring the free memory back to three quarters of _refuseBelow.</summary>
    private void CloseExcessClients(int excess, long free)
    {
        long missingBytes = (_refuseBelow * 3 / 4) - free;
        int tooMany = (int)Math.Clamp(missingBytes / ConnectionBytes, 0, excess);
        int closed = closeClients(tooMany);
        _areOnlyExemptClientsLeft = closed < tooMany;
    }

    // The threshold for closing clients is well below that for refusing them, so accepting one does not close another.
    private bool MustClose(int clients)
    {
        // The kernel's memory for a socket counts towards the container, but not towards the size of the process.
        const int SocketBytes = 8 << 10;
        long kernelBytes = (long)clients * SocketBytes;
        long closeBelow = Math.Min(kernelBytes, _refuseBelow / 2);
        return clients > _guaranteedClients && HasLessFreeThan(closeBelow);
    }

    private bool HasLessFreeThan(long bytes) => FreeAfterRelease < bytes && !IsLimitUnknown;

    private bool IsDataLimitBelow(long? maxData) => maxData is { } maxMemory && DataLimit < maxMemory;

    private bool CausesEviction(long data, long? maxData) =>
        maxData is { } maxMemory && DataLimit < Math.Min(data, maxMemory);

    /// <summary>
    /// There are three reasons to measure: more clients have arrived while memory is short, eviction has reached its
    /// goal without freeing enough, or a limit applies that may no longer be needed.
    /// </summary>
    private bool IsWorthMeasuring(int clients, bool isLimited, long data, long minDataLimit)
    {
        if (_checksSinceMeasuring < MinChecksPerMeasurement)
            return false;

        int significantClients = Math.Max(_guaranteedClients / SignificantChangeDivisor, 1);
        bool haveClientsArrived = clients - _measuredClients >= significantClients;
        if (haveClientsArrived && FreeNow < _evictBelow)
            return true;

        if (MustEvictMore(data, minDataLimit, toleranceBytes: (long)significantClients * ConnectionBytes))
            return true;

        bool haveClientsLeft = _measuredClients - clients >= significantClients;
        bool mayLiftLimit = haveClientsLeft || _checksSinceMeasuring >= MaxChecksPerMeasurement;
        return isLimited && mayLiftLimit;
    }

    // Lowering DataLimit again is of no use until eviction has reached the previous value. It may never reach it,
    // because keys can be exempt from eviction.
    private bool MustEvictMore(long data, long minDataLimit, long toleranceBytes)
    {
        bool hasReachedLastLimit = data - toleranceBytes <= _fittingData;
        bool mayLowerLimit = _fittingData > minDataLimit;
        return hasReachedLastLimit && mayLowerLimit && FreeAfterRelease < _evictBelow - toleranceBytes;
    }

    private void WarnOnce(int clients)
    {
        if (!_hasWarned)
        {
            logger.LogWarning("Memory is short: {Clients} TLS clients take up to {Megabytes} MB beside the data, and "
                + "the process must stay within {Limit} MB. This node evicts keys for them if it may, and otherwise "
                + "refuses new ones. Give it more memory, or use fewer connections. If DOTNET_GCHeapHardLimit is set, "
                + "the limit follows from it, whatever the machine has. Then raise or remove it, and set maxmemory",
                clients, ((long)clients * ConnectionBytes) >> 20, resident.Container >> 20);
        }

        _hasWarned = true;
    }
}
