using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Loading;
using Redis.Server.Frontend.Memory;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Decides whether there is memory and disk space for a write. Called under the consensus lock, unless stated
/// otherwise.
/// </summary>
/// <remarks>
/// A write is judged up to three times. On arrival, the client's node may refuse it (IsOutOfMemoryFor). Right before it
/// enters the log, the leader may refuse it (Check) or make it wait (Defers). Writes in flight may still add data, so
/// <see cref="MemoryBudget"/> makes the final check of maxmemory when the entry is applied. A group whose version (the
/// feature level of all members) is below GroupVersion.MemoryBudget has no such final check.
/// <para>
/// Three limits apply to the size of the data. A "cache" is a group whose maxmemory-policy has keys to evict.
/// </para>
/// <code>
/// MaxMemory        above it, a cache evicts keys, and any other group refuses writes
/// HardLimit        lies above MaxMemory; even a cache refuses writes there
/// Heap.DataLimit   this node's own limit, set only if its heap is full, as when data takes more than is counted
/// </code>
/// </remarks>
internal sealed class NodeCapacity(ServerOptions options, CommandContext context, Func<RaftReplica> replica)
{
    /// <summary>Redis uses this error code when it cannot save.</summary>
    private static readonly byte[] DiskIsFull =
        "-MISCONF The cluster's disks are nearly full: commands that may add data are refused until there is room. Reading and deleting go on\r\n"u8.ToArray();

    // In a cache, the writes that are queued in MULTI get five eighths of the heap that the data leaves free. The rest
    // is for the copies that EXEC makes. The queued writes always get at least a quarter of WriteLimit.
    private const int QueueShareNumerator = 5;
    private const int QueueShareDenominator = 8;
    private const int LeastQueueDivisor = 4;

    private readonly PayloadCommands _commands = new(context.Table);

    /// <summary>
    /// The bytes that count towards maxmemory: keys, values, their tables, scripts and functions. Thread-safe.
    /// </summary>
    public long UsedMemory => context.Budget.UsedBytes;

    /// <summary>The limit in effect: maxmemory, capped at what a majority of voters can hold. Thread-safe.</summary>
    public long MaxMemory => context.Budget.CapMaxMemory(options.Data.MaxMemoryIn(context.Version));

    /// <summary>
    /// The size of the data at which writes are refused; 0 if there is no limit. While keys can be evicted, the data
    /// may exceed maxmemory, up to the hard limit that follows from the members' memory. Thread-safe.
    /// </summary>
    public long WriteLimit
    {
        get
        {
            long limit = CanEvict ? context.Budget.HardLimit : MaxMemory;
            return limit < MemoryBudget.Unlimited ? limit : 0;
        }
    }

    /// <summary>Whether the data exceeds <see cref="MaxMemory"/>, and no key can be evicted. Thread-safe.</summary>
    public bool IsOutOfMemory => UsedMemory > MaxMemory && !CanEvict;

    /// <summary>
    /// Whether writes that need memory are refused before they enter the log: maxmemory is exceeded in a group too old
    /// to check it on applying, or this node's heap is full and writes evict no keys. Thread-safe.
    /// </summary>
    public bool RefusesBeforeLog => (context.Version < GroupVersion.MemoryBudget && IsOutOfMemory)
        || (UsedMemory > Heap.DataLimit && !context.Budget.EvictsForWrites);

    /// <summary>Tracks the writes that the leader makes wait for eviction or for a snapshot.</summary>
    public DeferredWrites Deferred { get; } = new(context);

    /// <summary>Slows ("paces") writes while a snapshot is written in a nearly full heap.</summary>
    public SnapshotBackpressure Snapshot { get; } = new(options.Heap.Bytes / HeapBudget.SnapshotWindowDivisor);

    public HeapPressure Heap { get; } = new();

    /// <summary>
    /// The heap size that limits imports ("copies") from a Redis, a backup or another group. Below
    /// GroupVersion.LargerShares, it is the smaller heap of the release to which this node may be rolled back.
    /// Thread-safe.
    /// </summary>
    public long HeapForCopies => options.Heap.EarlierBytesIn(context.Version) ?? NodeHeap.OfProcess.Bytes;

    /// <summary>
    /// Whether maxmemory-policy has keys to evict. Budget.EvictsForWrites is stricter: the group must also be recent
    /// enough to evict before a write, to make space for it. Thread-safe.
    /// </summary>
    public bool CanEvict => context.Budget.CanEvict(options.Data.Evicts);

    /// <summary>The limits for a script that starts now.</summary>
    public ScriptLimits ScriptLimits =>
        new(options.Data.ScriptMaxInstructions, options.Data.ScriptMaxMemory, RefusesBeforeLog);

    /// <summary>
    /// The bytes that all clients together may queue in MULTI, given <see cref="WriteLimit"/> as the limit. A cache may
    /// queue more than the limit leaves free, because it evicts keys at EXEC. Thread-safe.
    /// </summary>
    public long SpaceForQueues(long limit)
    {
        long used = UsedMemory;
        if (!CanEvict)
            return limit - used;

        long shareOfHeap = (context.Budget.UsableHeap - used) / QueueShareDenominator * QueueShareNumerator;
        return Math.Max(limit - used, Math.Clamp(shareOfHeap, limit / LeastQueueDivisor, limit));
    }

    /// <summary>
    /// Whether a client's next write finds no memory on arrival. IsOutOfMemory is read again at the end, because the
    /// client's last write may have been applied, and freed some, just after the first reading. Network thread only.
    /// </summary>
    public bool IsOutOfMemoryFor(RequestQueue client) =>
        IsOutOfMemory && MayJudgeOnArrival(client) && IsOutOfMemory;

    /// <summary>
    /// Whether a client's next write may be refused because of the memory in use now. It may not while an earlier write
    /// of that client, such as DEL, has yet to be applied. Network thread only.
    /// </summary>
    public bool MayJudgeOnArrival(RequestQueue client)
    {
        if (context.Version < GroupVersion.MemoryBudget)
            return true; // no later check would take its place

        for (long number = client.LastStaged; number > client.LastAnswered; number--)
        {
            if (client[number].Kind == RequestKind.Write)
                return false;
        }

        return true;
    }

    /// <summary>
    /// Whether this many imported bytes fit beside the present data, and beside the dataset that is being loaded
    /// (copy), if any. The limit is on their total, and defaults to what HeapForCopies can hold. Thread-safe.
    /// </summary>
    public bool HasMemoryFor(long bytes, IncomingCopy? copy = null, long? limit = null)
    {
        if (copy is { IsTooLarge: true })
            return false;
        long capacity = limit ?? HeapBudget.DataCapacity(HeapForCopies);
        return bytes <= capacity - UsedMemory - (copy?.UsedMemory ?? 0);
    }

    /// <summary>Whether the members' disks have space for this many bytes of new data. Thread-safe.</summary>
    public bool HasDiskSpaceFor(int bytes) =>
        replica().Read(_ => replica().Disk.HasSpaceForData(bytes), otherwise: true); // takes the consensus lock

    /// <summary>The error reply to a write that <see cref="Check"/> has refused.</summary>
    /// <param name="command">The refused command; null for a transaction.</param>
    /// <param name="reason">The result of the check.</param>
    public byte[] ReplyTo(Command? command, ProposalRefusal reason)
    {
        Affinity.Require(ThreadRole.Consensus);
        byte[] error = reason == ProposalRefusal.DiskIsFull ? DiskIsFull : OutOfMemoryReply.Build(context.Databases);
        return command is null ? [.. "-EXECABORT Transaction discarded because of: "u8, .. error.AsSpan(1)] : error;
    }

    /// <summary>
    /// Whether two commands get the same verdict, whatever the state of memory and disk. Only such writes may share an
    /// entry, because the leader accepts or refuses it whole. Thread-safe.
    /// </summary>
    public static bool JudgesAlike(ClientRequest one, ClientRequest other) => one.HasToken == other.HasToken
        && NeedsMemory(one.Command!) == NeedsMemory(other.Command!)
        && MayAddData(one.Command!) == MayAddData(other.Command!);

    /// <summary>The error reply; null if the writes may enter the log.</summary>
    public byte[]? RefusalOf(in WriteRun run)
    {
        ProposalRefusal reason = CheckEntry(run.First.Payload.Span, run.Length);
        return reason == ProposalRefusal.None ? null : ReplyTo(run.First.Command, reason);
    }

    /// <summary>Why a payload may not enter the log, or <see cref="ProposalRefusal.None"/>.</summary>
    public ProposalRefusal Check(ReadOnlySpan<byte> payload) => CheckEntry(FirstRequestOf(payload), payload.Length);

    /// <summary>
    /// Whether a write must wait for the leader's disk, eviction or a snapshot. This is not a pure query: a write that
    /// is subject to eviction or pacing, and need not wait, is counted as admitted at the next log index.
    /// </summary>
    /// <param name="lastIndex">The end of the leader's log.</param>
    /// <param name="payload">The entry, or its first request.</param>
    /// <param name="length">The length of the entry.</param>
    /// <param name="isQueued">Whether the write is in a queue of proposals, which retries it.</param>
    public bool Defers(long lastIndex, ReadOnlySpan<byte> payload, int length, bool isQueued)
    {
        // The oldest groups have no queue in which a write could wait.
        bool canWait = context.Version >= GroupVersion.OldestPeer;
        if (canWait && replica().Steps.Backlog.IsFull)
            return true; // too many committed entries wait for a slow disk

        bool nodeEvicts = context.Budget.EvictsForWrites;
        bool snapshotPacesWrites = Snapshot.IsActive && canWait;

        // While any write is recorded as waiting, go on: it may be this one, whose record must then be dropped.
        if (!nodeEvicts && !snapshotPacesWrites && !Deferred.IsDeferring)
            return false;

        // DeferredWrites recognizes the retry of a queued write by its payload, and keeps no record of other writes.
        ReadOnlySpan<byte> queued = isQueued ? payload : [];
        ReadOnlySpan<byte> first = FirstRequestOf(payload);
        bool mayNeedEviction = nodeEvicts && MayAddData(first);
        bool isPaced = snapshotPacesWrites && MayChangeData(first);
        if (!mayNeedEviction && !isPaced)
        {
            Deferred.Forget(queued);
            return false;
        }

        RequestSize size = RequestSize.Of(payload, length);

        // Pipelined writes share an entry of up to MaxLength bytes, which is then longer than its first request.
        bool mayBeSeveralWrites = first.Length < length && length <= PipelinePayload.MaxLength;
        long maxUsed = mayNeedEviction ? MaxUsedBefore(size, mayBeSeveralWrites) : MemoryBudget.Unlimited;
        bool waitsForSnapshot = isPaced && Snapshot.MustDefer();

        // TryAdmit compares maxUsed with the data plus the admitted writes that are not applied yet.
        if (!Deferred.TryAdmit(size, maxUsed, lastIndex + 1, queued, waitsForSnapshot))
            return true;

        if (isPaced)
            Snapshot.OnAdmitted(length);

        return false;
    }

    /// <inheritdoc cref="HeapPressure.Measure" path="/summary"/>
    public void MeasureHeap() => Heap.Measure(UsedMemory, context.Budget.Members.Effective);

    private static ReadOnlySpan<byte> FirstRequestOf(ReadOnlySpan<byte> payload)
    {
        int offset = 0;
        return payload[PipelinePayload.Next(payload, ref offset)];
    }

    private static bool NeedsMemory(Command command) => command.Has(CommandFlags.DenyOom);

    private static bool MayAddData(Command command) => NeedsMemory(command) || command is ScriptCommand;

    /// <summary>The size to which eviction must reduce the data before an entry is admitted.</summary>
    private long MaxUsedBefore(RequestSize size, bool mayBeSeveralWrites)
    {
        long maxUsed = Math.Min(context.Budget.MaxUsedFor(size), Heap.DataLimit);
        if (mayBeSeveralWrites)
            maxUsed -= size.DataBytes; // the last write must fit too, or it would evict random keys

        return maxUsed;
    }

    /// <summary>Judges an entry by its length and its first request (see <see cref="JudgesAlike"/>).</summary>
    private ProposalRefusal CheckEntry(ReadOnlySpan<byte> firstRequest, int length)
    {
        if (!FitsOnDisk(firstRequest, length))
            return ProposalRefusal.DiskIsFull;
        if ((RefusesBeforeLog && NeedsMemory(firstRequest)) || !context.Budget.CanReplicate(length))
            return ProposalRefusal.OutOfMemory;
        return ProposalRefusal.None;
    }

    /// <summary>
    /// When the disk is nearly full, the remaining space is reserved for writes that add no data, such as DEL.
    /// </summary>
    private bool FitsOnDisk(ReadOnlySpan<byte> payload, int length) =>
        replica().Disk.HasSpaceForData(length)
        || (replica().Disk.HasSpaceForChanges(length) && !MayAddData(payload));

    /// <summary>
    /// Whether the write must be refused above maxmemory. Scripts and requests with an idempotency token (RAFT.ONCE)
    /// are exempt: their entries carry an out-of-memory flag, which is checked when they are applied.
    /// </summary>
    private bool NeedsMemory(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, NeedsMemory) && !_commands.HasToken(payload);

    private bool MayAddData(ReadOnlySpan<byte> payload) => _commands.Any(payload, MayAddData);

    private bool MayChangeData(ReadOnlySpan<byte> payload) =>
        _commands.Any(payload, static command => command.IsWrite || command is ScriptCommand);
}
