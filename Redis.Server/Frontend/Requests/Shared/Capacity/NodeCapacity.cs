using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Frontend.Requests;

/// <summary>The limits on memory and disk space, and how much of them is left for new data.</summary>
/// <remarks>
/// A write is judged up to three times. On arrival, the client's node may refuse it (IsOutOfMemoryFor). Right before it
/// enters the log, the leader may refuse it or make it wait (Admission). Writes in flight may still add data, so
/// <see cref="MemoryBudget"/> makes the final check of maxmemory when the entry is applied.
/// <para>Three limits apply to the size of the data.</para>
/// <code>
/// MaxMemory        above it, a cache evicts keys, and any other group refuses writes
/// HardLimit        lies above MaxMemory; even a cache refuses writes there
/// Heap.DataLimit   this node's own limit, set only if its heap is full, as when data takes more than is counted
/// </code>
/// </remarks>
internal sealed class NodeCapacity
{
    // In a cache, the writes that are queued in MULTI get five eighths of the heap that the data leaves free. The rest
    // is for the copies that EXEC makes. The queued writes always get at least a quarter of WriteLimit.
    private const int QueueShareNumerator = 5;
    private const int QueueShareDenominator = 8;
    private const int MinQueueShareDivisor = 4;

    private readonly ServerOptions _options;
    private readonly CommandContext _context;
    private readonly Func<RaftReplica> _replica;

    public NodeCapacity(
        ServerOptions options, CommandContext context, Func<RaftReplica> replica, ReplicaMinimum replicas)
    {
        Replicas = replicas;
        _options = options;
        _context = context;
        _replica = replica;
        Deferred = new DeferredWrites(context);
        Snapshot = new SnapshotBackpressure(options.Heap.Bytes / HeapBudget.SnapshotWindowDivisor);
        Admission = new WriteAdmission(this, context, replica);
    }

    public ReplicaMinimum Replicas { get; }

    /// <summary>The leader's check of each write before it enters the log.</summary>
    public WriteAdmission Admission { get; }

    /// <summary>
    /// The bytes that count towards maxmemory: keys, values, their tables, scripts and functions. Thread-safe.
    /// </summary>
    public long UsedMemory => _context.Budget.UsedBytes;

    /// <summary>The limit in effect: maxmemory, capped at what a majority of voters can hold. Thread-safe.</summary>
    public long MaxMemory => _context.Budget.CapMaxMemory(_options.Data.MaxMemoryIn(_context.Version));

    /// <summary>
    /// The size of the data at which writes are refused; 0 if there is no limit. While keys can be evicted, the data
    /// may exceed maxmemory, up to the hard limit that follows from the members' memory. Thread-safe.
    /// </summary>
    public long WriteLimit
    {
        get
        {
            long limit = CanEvict ? _context.Budget.HardLimit : MaxMemory;
            return limit < MemoryBudget.Unlimited ? limit : 0;
        }
    }

    /// <summary>Whether the data exceeds <see cref="MaxMemory"/>, and no key can be evicted. Thread-safe.</summary>
    public bool IsOutOfMemory => UsedMemory > MaxMemory && !CanEvict;

    /// <summary>
    /// Whether writes that need memory are refused before they enter the log, because this node's heap is full.
    /// </summary>
    public bool RefusesBeforeLog => UsedMemory > Heap.DataLimit && !_context.Budget.EvictsForWrites;

    /// <summary>Tracks the writes that the leader makes wait for eviction or for a snapshot.</summary>
    public DeferredWrites Deferred { get; }

    /// <summary>Slows writes while a snapshot is written in a nearly full heap.</summary>
    public SnapshotBackpressure Snapshot { get; }

    public HeapPressure Heap { get; } = new();

    /// <summary>
    /// Whether maxmemory-policy has keys to evict. Budget.EvictsForWrites is stricter: the group must also be recent
    /// enough to evict before a write, to make space for it. Thread-safe.
    /// </summary>
    public bool CanEvict => _context.Budget.CanEvict(_options.Data.Evicts);

    /// <summary>
    /// The bytes that all clients together may queue in MULTI, given <see cref="WriteLimit"/> as the limit. A cache may
    /// queue more than the limit leaves free, because it evicts keys at EXEC. Thread-safe.
    /// </summary>
    public long SpaceForQueues(long limit)
    {
        long used = UsedMemory;
        if (!CanEvict)
            return limit - used;

        long shareOfHeap = (_context.Budget.UsableHeap - used) / QueueShareDenominator * QueueShareNumerator;
        return Math.Max(limit - used, Math.Clamp(shareOfHeap, limit / MinQueueShareDivisor, limit));
    }

    /// <summary>
    /// Whether a client's next write is refused on arrival, because IsOutOfMemory holds. A lone SET is refused here,
    /// but one that is pipelined after an unanswered DEL is left to the final check, if any. Network thread only.
    /// </summary>
    public bool IsOutOfMemoryFor(RequestQueue client)
    {
        if (!IsOutOfMemory || !MayJudgeOnArrival(client))
            return false;

        // The apply thread may have finished the client's last write, and freed memory, since the first check.
        return IsOutOfMemory;
    }

    /// <summary>
    /// Whether a client's next write may be refused because of the memory in use now. An earlier write, such as DEL,
    /// may still free some, so the decision is then left to the final check. Network thread only.
    /// </summary>
    public static bool MayJudgeOnArrival(RequestQueue client) => !HasUnansweredWrite(client);

    /// <summary>
    /// Whether this many imported bytes fit beside the present data, and beside the dataset that is being loaded
    /// (copy), if any. The limit is on their total, and defaults to what the heap can hold. Thread-safe.
    /// </summary>
    public bool HasMemoryFor(long bytes, IncomingCopy? copy = null, long? limit = null)
    {
        if (copy is { IsTooLarge: true })
            return false;
        long capacity = limit ?? HeapBudget.DataCapacity(NodeHeap.OfProcess.Bytes);
        return bytes <= capacity - UsedMemory - (copy?.UsedMemory ?? 0);
    }

    /// <summary>Whether the members' disks have space for this many bytes of new data. Thread-safe.</summary>
    public bool HasDiskSpaceFor(int bytes) =>
        _replica().Read(_ => _replica().Disk.HasSpaceForData(bytes), otherwise: true); // takes the consensus lock

    /// <inheritdoc cref="HeapPressure.Measure" path="/summary"/>
    public void MeasureHeap() => Heap.Measure(UsedMemory, _context.Budget.Members.Effective);

    private static bool HasUnansweredWrite(RequestQueue client)
    {
        for (long number = client.LastStaged; number > client.LastAnswered; number--)
        {
            if (client[number].Kind == RequestKind.Write)
                return true;
        }

        return false;
    }
}
