namespace Redis.Server.Frontend.Requests;

/// <summary>
/// The leader's check of memory and disk space, right before a write enters the log. Called under the consensus lock.
/// </summary>
/// <remarks>
/// It distinguishes three overlapping kinds of writes:
/// <code>
/// kind            SET   EVAL   DEL   consequence
/// NeedsMemory     yes   no     no    refused above maxmemory
/// MayAddData      yes   yes    no    may wait for eviction; refused if the disk is nearly full
/// MayChangeData   yes   yes    yes   may wait for a snapshot, which must retain the old values
/// </code>
/// </remarks>
internal sealed class WriteAdmission(NodeCapacity capacity, CommandContext context, Func<RaftReplica> replica)
{
    /// <summary>Redis uses this error code when it cannot save.</summary>
    private static readonly byte[] DiskIsFull =
        "-MISCONF The cluster's disks are nearly full: commands that may add data are refused until there is room. Reading and deleting go on\r\n"u8.ToArray();

    private readonly PayloadCommands _commands = new(context.Table);

    /// <summary>
    /// Returns false if a write must wait for the leader's disk, eviction or a snapshot. Otherwise, if eviction or a
    /// snapshot limits such writes, its bytes count towards that limit until it is applied.
    /// </summary>
    /// <param name="lastIndex">The end of the leader's log.</param>
    /// <param name="payload">The entry, or its first request.</param>
    /// <param name="length">The length of the entry.</param>
    /// <param name="isQueued">
    /// Whether this write is already in a queue of proposals, which retries it. The leader first tries its own clients'
    /// writes unqueued, and queues those for which this method returns false.
    /// </param>
    public bool TryReserve(long lastIndex, ReadOnlySpan<byte> payload, int length, bool isQueued)
    {
        if (replica().Steps.Backlog.IsFull)
            return false;

        bool nodeEvicts = context.Budget.EvictsForWrites;
        bool snapshotThrottles = capacity.Snapshot.IsActive;
        bool writesMayWait = nodeEvicts || snapshotThrottles || capacity.Deferred.IsDeferring;
        if (!writesMayWait)
            return true;

        // DeferredWrites recognizes the retry of a queued write by its payload, and keeps no record of other writes.
        ReadOnlySpan<byte> retryKey = isQueued ? payload : [];
        ReadOnlySpan<byte> first = FirstRequestOf(payload);
        bool mayNeedEviction = nodeEvicts && MayAddData(first);
        bool isThrottled = snapshotThrottles && MayChangeData(first);
        if (!mayNeedEviction && !isThrottled)
        {
            capacity.Deferred.Forget(retryKey); // an earlier attempt may have had to wait
            return true;
        }

        RequestSize size = RequestSize.Of(payload, length);
        long maxUsed = mayNeedEviction ? EvictionTarget(size, first.Length, length) : MemoryBudget.Unlimited;
        bool waitsForSnapshot = isThrottled && capacity.Snapshot.MustDefer();
        if (!capacity.Deferred.TryAdmit(size, maxUsed, lastIndex + 1, retryKey, waitsForSnapshot))
            return false;

        if (isThrottled)
            capacity.Snapshot.OnAdmitted(length);

        return true;
    }

    /// <summary>The error reply to a write that <see cref="Check"/> has refused.</summary>
    /// <param name="command">The refused command; null for a transaction.</param>
    /// <param name="reason">The result of the check.</param>
    public byte[] ReplyTo(Command? command, ProposalRefusal reason)
    {
        Affinity.Require(ThreadRole.Consensus);
        byte[] error = reason == ProposalRefusal.DiskIsFull ? DiskIsFull : OutOfMemoryReply.Build(context.Databases);
        return command is null ? [(byte)'-', .. TransactionRunner.AbortPrefix, .. error.AsSpan(1)] : error;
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

    private static ReadOnlySpan<byte> FirstRequestOf(ReadOnlySpan<byte> payload)
    {
        int offset = 0;
        return payload[PipelinePayload.Next(payload, ref offset)];
    }

    private static bool NeedsMemory(Command command) => command.Has(CommandFlags.DenyOom);

    private static bool MayAddData(Command command) => NeedsMemory(command) || command is ScriptCommand;

    /// <summary>The size to which eviction must reduce the data before an entry is admitted.</summary>
    private long EvictionTarget(RequestSize size, int firstRequestLength, int entryLength)
    {
        long maxUsed = Math.Min(context.Budget.MaxUsedFor(size), capacity.Heap.DataLimit);

        // Pipelined writes share an entry of up to MaxLength bytes.
        bool mayBeSeveralWrites = firstRequestLength < entryLength && entryLength <= PipelinePayload.MaxLength;
        if (mayBeSeveralWrites)
            maxUsed -= size.DataBytes; // the last write must fit too, or it would evict random keys

        return maxUsed;
    }

    /// <summary>Judges an entry by its length and its first request (see <see cref="JudgesAlike"/>).</summary>
    private ProposalRefusal CheckEntry(ReadOnlySpan<byte> firstRequest, int length)
    {
        if (!FitsOnDisk(firstRequest, length))
            return ProposalRefusal.DiskIsFull;

        if ((capacity.RefusesBeforeLog && NeedsMemory(firstRequest)) || !context.Budget.CanReplicate(length))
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
