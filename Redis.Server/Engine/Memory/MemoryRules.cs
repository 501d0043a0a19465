using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// The arithmetic of the <see cref="MemoryBudget"/>: pure functions of the group's heap and the counted data, in bytes.
/// This class has the rules of <see cref="GroupVersion.MemoryBudget"/>, and each subclass the changes of a version.
/// </summary>
/// <remarks>
/// <para>
/// There are three limits, in rising order. Above <c>MaxMemory</c>, a request that adds data does not begin,
/// except in a cache, which evicts keys instead. <c>HardLimit</c> stops a request that has begun, and <c>UsableHeap</c>
/// bounds data and buffers together.
/// </para>
/// <para>
/// Throughout, "heap" is the heap size that all members assume, and "used" is the data's counted size (used_memory).
/// </para>
/// <para>
/// These rules and <see cref="CountedSize"/> decide whether a logged write runs, so they are a format. Never change a
/// released number, or the order in which it is rounded: add a subclass. <c>PinnedVerdictTests</c> guards that.
/// </para>
/// </remarks>
internal class MemoryRules
{
    /// <summary>What any write may add: a dense HyperLogLog, or the conversion of a listpack to a table.</summary>
    public const int BytesPerWrite = 32 * 1024;

    /// <summary>An argument is in memory as input, in the entry and in the value.</summary>
    public const int ArgumentCopies = 3;

    /// <summary>In a table, an argument also needs an entry.</summary>
    public const int BytesPerArgument = CountedSize.PendingEntry;

    /// <summary>The highest charge for one byte of a request. The shortest argument takes six bytes in RESP.</summary>
    public const int MaxChargePerByte = ArgumentCopies + (BytesPerArgument / 6);

    /// <summary>A buffer that doubles and is then copied twice takes four times its length.</summary>
    public const int BufferCopies = 4;

    /// <summary>
    /// A script up to this length is not charged, so that it can delete keys on a full node. EVAL caches only a few
    /// hundred scripts.
    /// </summary>
    public const int MaxUnchargedScript = 4096;

    // The heap of a process without any data, and the part of it that garbage collection cannot free.
    private const long BaselineBytes = 48 << 20;
    private const long PermanentBytes = 16 << 20;

    // A command that adds no data gets this part of the hard limit, however full the node is.
    private const int WorkingDivisor = 16;

    // The replies to requests with a token may exceed the hard limit by this part of it.
    private const int ReplyReserveDivisor = 64;

    // A cache keeps this part of maxmemory free below the hard limit, for what a short request may build.
    private const int CacheReserveDivisor = 10;

    // Eviction goes this far below its target, so that one entry serves many writes.
    private const int EvictionSlackDivisor = 128;
    private const int MaxEvictionSlack = 256 * 1024;

    // The data gets two thirds of the heap above the baseline, but at least an eighth of the whole heap.
    private static readonly Share Data = new(2, 3);
    private static readonly Share LeastData = new(1, 8);

    // A request that has begun may exceed maxmemory by an eighth.
    private static readonly Share Overshoot = new(9, 8);

    // Data is assumed to take a quarter more memory than its counted size.
    private static readonly Share RealSize = new(5, 4);

    // The shares of the heap that data and buffers may fill permanently, and during one command. The garbage collector
    // needs the rest.
    private static readonly Share Usable = new(7, 8);
    private static readonly Share UsableBriefly = new(15, 16);

    // A script gets a third of the heap that the data leaves, and at least an eighth of the heap.
    private static readonly Share Script = new(1, 3);
    private static readonly Share LeastScript = new(1, 8);

    // A script that has written gets two thirds of the free heap, and its garbage a quarter of that on top.
    private static readonly Share WritingScript = new(2, 3);

    // Data may take 1.3 times its counted size. A count of 3/4 of the heap beside PermanentBytes still fits there,
    // because 1.3 * 3/4 = 0.975.
    private static readonly Share MostStored = new(3, 4);

    private static readonly MemoryRules OfVersion6 = new(), OfVersion7 = new Version7(), OfVersion8 = new Version8();

    /// <summary>The charge for an element of a list or a HyperLogLog, beside its bytes.</summary>
    public virtual int BytesPerListArgument => BytesPerArgument;

    /// <summary>Whether the arguments of a transaction are judged together, before its first command.</summary>
    public virtual bool AdmitsTransactionsWhole => false;

    public static MemoryRules Of(int version) =>
        version >= GroupVersion.LargerShares ? OfVersion8
        : version >= GroupVersion.TemporaryMemory ? OfVersion7
        : OfVersion6;

    /// <summary>Beyond this, data and buffers would exhaust the heap.</summary>
    public static long UsableHeap(long heap) => Usable.Of(heap);

    /// <summary>
    /// The most memory for a script. Lua's memory is outside the managed heap, but in the same container, and its
    /// garbage and the growth of a table come on top.
    /// </summary>
    public static long ScriptMemory(long heap, long used) => Math.Max(LeastScript.Of(heap), Script.Of(heap - used));

    /// <summary>
    /// The memory for a command that adds no data, however full the node is. The limit is as in Space.
    /// </summary>
    public static long WorkingMemory(long limit) => limit / WorkingDivisor;

    /// <summary>The memory above the hard limit for the stored replies of deletes and pops.</summary>
    public static long ReplyReserve(long hardLimit) => hardLimit / ReplyReserveDivisor;

    /// <summary>How far eviction goes below its limit, which is maxmemory or a lower target.</summary>
    public static long EvictionSlack(long limit) => Math.Min(limit / EvictionSlackDivisor, MaxEvictionSlack);

    /// <summary>The most data for a heap: the highest maxmemory. The rest is for garbage and buffers.</summary>
    public virtual long MaxMemory(long heap) => Math.Max(LeastData.Of(heap), Data.Of(heap - BaselineBytes));

    /// <summary>The limit of the results that commands store.</summary>
    public virtual long HardLimit(long heap) => Overshoot.Of(MaxMemory(heap));

    /// <summary>
    /// The heap that remains after the garbage collector's reserve and the assumed real size of the data.
    /// </summary>
    public virtual long FreeHeap(long heap, long used) => UsableBriefly.Of(heap) - PermanentBytes - RealSize.Of(used);

    /// <summary>
    /// The most data that a transaction, or a script that has written, may leave. In a small heap, the hard limit is
    /// far below what fits. Half of that gap is lent, and snapshots and queues keep the other half.
    /// </summary>
    public long OverdraftLimit(long heap) =>
        HardLimit(heap) + (Math.Max(MostStored.Of(heap - PermanentBytes) - HardLimit(heap), 0) / 2);

    /// <summary>
    /// The most memory for a script that has written. A limit that the operator has chosen holds. The default one gives
    /// way up to a smaller share, because a large heap is often the memory of a machine that others use too.
    /// </summary>
    public long WritingScriptMemory(long heap, long used, long configured)
    {
        long free = FreeHeap(heap, used);
        long limit = configured == ScriptLimits.DefaultMemory ? Math.Max(configured, Script.Of(free)) : configured;
        return Math.Min(limit, WritingScript.Of(free));
    }

    /// <summary>What a command may allocate, and how much of that may remain as data.</summary>
    /// <param name="heap">The group's heap.</param>
    /// <param name="used">The counted data.</param>
    /// <param name="limit">HardLimit, or UsableHeap for a command from an upstream Redis.</param>
    /// <param name="captured">The length of the reply that is being recorded for retries (RAFT.ONCE).</param>
    public virtual (long Heap, long Data) Space(long heap, long used, long limit, long captured)
    {
        long data = limit - used - (BufferCopies * captured);
        return (data, data);
    }

    /// <summary>The size down to which a cache must evict its data before this request runs.</summary>
    public long MaxUsedFor(RequestSize request, long heap, long maxMemory)
    {
        long hardLimit = HardLimit(heap);

        // This bound applies to every request, however short. MemoryBudget deducts one BytesPerWrite from a write's
        // allowance, so subtracting two leaves the write the whole reserve and one BytesPerWrite more. It gets less if
        // UsedWithoutWaiting is higher.
        long forShortRequests = Math.Max(UsedWithoutWaiting(maxMemory),
            hardLimit - (maxMemory / CacheReserveDivisor) - (2 * BytesPerWrite));

        // A script passes its arguments on through a buffer.
        long charge = (request.Length * BufferCopies) + (request.Arguments * BytesPerArgument) + BytesPerWrite;

        // The charge may be covered by the space below the hard limit, or by the free heap.
        long forThisRequest = Math.Max(hardLimit - charge, MaxUsedWithFreeHeap(heap, charge));

        // A huge request must not empty the cache. It gets no extra eviction, and may then fail with OOM.
        bool displacesTooMuch = forThisRequest < LeastKeptInCache(heap, maxMemory);
        return displacesTooMuch ? forShortRequests : Math.Min(forShortRequests, forThisRequest);
    }

    /// <summary>The data up to which a cache takes short writes without waiting for eviction.</summary>
    protected virtual long UsedWithoutWaiting(long maxMemory) => maxMemory;

    /// <summary>The data that a cache keeps, however much space one request needs.</summary>
    protected virtual long LeastKeptInCache(long heap, long maxMemory) => maxMemory / 2;

    /// <summary>The most data that leaves this much of the heap free: the inverse of <c>FreeHeap</c>.</summary>
    private long MaxUsedWithFreeHeap(long heap, long free) =>
        Math.Min(UsableHeap(heap) - free, RealSize.Inverse.Of(FreeHeap(heap, used: 0) - free));

    /// <summary>A fraction. It divides first, so it cannot overflow.</summary>
    private readonly record struct Share(int Numerator, int Denominator)
    {
        public Share Inverse => new(Denominator, Numerator);

        public long Of(long bytes) => bytes / Denominator * Numerator;
    }

    /// <summary>
    /// From <see cref="GroupVersion.TemporaryMemory"/>, only memory that outlasts a command counts towards the limit.
    /// </summary>
    private class Version7 : MemoryRules
    {
        public override int BytesPerListArgument => 24;

        public override bool AdmitsTransactionsWhole => true;

        public override (long Heap, long Data) Space(long heap, long used, long limit, long captured)
        {
            // A command may allocate what is left below the limit or, if that is more, the free heap up to the size of
            // the limit. Only what is left below the limit may remain as data.
            long free = Math.Max(limit - used, Math.Min(FreeHeap(heap, used), limit)) - (BufferCopies * captured);
            return (free, Math.Min(free, limit - used - captured));
        }
    }

    /// <summary>
    /// From <see cref="GroupVersion.LargerShares"/>, data may fill more of the heap. The comparisons with version 7
    /// ensure that no allowance is lower than there for the same data.
    /// </summary>
    private sealed class Version8 : Version7
    {
        private const long SmallerBaselineBytes = 40 << 20;

        // A cache's writes may pass maxmemory by this part of it, so that they overlap with the next eviction.
        private const int InFlightDivisor = 64;

        // The data gets three quarters of the heap above the baseline, but at most eleven sixteenths of all of it.
        private static readonly Share LargerData = new(3, 4);
        private static readonly Share MostData = new(11, 16);

        private static readonly Share MoreUsableBriefly = new(31, 32);

        public override long MaxMemory(long heap) => Math.Max(OfVersion7.MaxMemory(heap),
            Math.Min(LargerData.Of(heap - SmallerBaselineBytes), MostData.Of(heap)));

        public override long HardLimit(long heap) => Math.Max(OfVersion7.HardLimit(heap),
            Math.Min(Overshoot.Of(MaxMemory(heap)), MostStored.Of(heap - PermanentBytes)));

        public override long FreeHeap(long heap, long used) =>
            MoreUsableBriefly.Of(heap) - PermanentBytes - RealSize.Of(used);

        protected override long UsedWithoutWaiting(long maxMemory) =>
            maxMemory + Math.Max((maxMemory / InFlightDivisor) - (2 * BytesPerWrite), 0);

        protected override long LeastKeptInCache(long heap, long maxMemory) =>
            base.LeastKeptInCache(heap, Math.Min(maxMemory, OfVersion7.MaxMemory(heap)));
    }
}
