using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Decides in log order whether a command fits into memory. Without it, one small request could exhaust the heap of
/// every node, and again at each replay. Its inputs are replicated state (<see cref="CountedSize"/>,
/// <see cref="GroupMemory"/>, <see cref="DataOptions.MaxMemory"/>), so all nodes refuse the same commands.
/// <see cref="MemoryRules"/> has the arithmetic.
/// </summary>
/// <remarks>
/// The limits, in rising order:
/// <list type="number">
/// <item><see cref="MaxMemory"/> works as in Redis: it is checked once before each request, which may then exceed it.
/// While the eviction policy has keys to evict, it refuses nothing, and the leader proposes their deletion.</item>
/// <item><see cref="HardLimit"/> is checked before each command or transaction, and bounds what they store. A
/// request that would otherwise end half done may pass it, up to <see cref="MemoryRules.OverdraftLimit"/>.</item>
/// <item><see cref="UsableHeap"/> bounds data and buffers together.</item>
/// </list>
/// <para>
/// Run gives each command two allowances: the heap that it may allocate, and the part of that which may remain as data.
/// A handler that may need more than its arguments, such as that of COPY, calls <see cref="Charge"/> before it
/// allocates or changes anything, because a refusal throws, and Run turns that into an OOM reply.
/// </para>
/// </remarks>
internal sealed class MemoryBudget(CommandContext context)
{
    public const long Unlimited = long.MaxValue;

    private const int MaxUncheckedEntry = 1 << 20;

    private readonly Databases _databases = context.Databases;
    private readonly LocalAllocator _allocator = new(context);
    private readonly TransactionAdmission _transactions = new(context);

    // What the running command may still allocate, and how much of that may remain as data.
    private long _heapLeft = Unlimited;
    private long _dataLeft = Unlimited;
    private long _resultBytes; // what ChargeResult has charged the running command

    // Every command asks for the limits several times. Any thread may renew this cache, so it is immutable.
    private HeapLimits? _limits;

    /// <summary>The heap sizes that the members have reported through the log.</summary>
    public GroupMemory Members { get; } = new(context);

    /// <summary>The rules of the group's version. Thread-safe.</summary>
    public MemoryRules Rules => MemoryRules.Of(context.Version);

    /// <inheritdoc cref="LocalAllocator.NextString"/>
    public NextStringBuffer NextString => _allocator.NextString;

    /// <summary>The bytes of cached scripts and function libraries.</summary>
    public Func<long> ScriptBytes { get; set; } = static () => 0;

    /// <summary>The bytes that count towards both limits (used_memory). Thread-safe.</summary>
    public long UsedBytes => _databases.UsedMemory + ScriptBytes();

    /// <summary>
    /// The most data that a command may leave, which lies above maxmemory. It is <see cref="Unlimited"/> while the
    /// members' heap sizes are not known, as before GroupVersion.MemoryBudget. Thread-safe.
    /// </summary>
    public long HardLimit => GroupHeap is > 0 and long memory ? LimitsOf(memory).HardLimit : Unlimited;

    /// <summary>The group's maxmemory, lowered to what a majority of the voters can hold. Thread-safe.</summary>
    public long MaxMemory => CapMaxMemory(context.Options.MaxMemory);

    /// <summary>Whether requests that may add data are refused.</summary>
    public bool IsFull => UsedBytes > MaxMemory && !CanEvict(context.Options.Eviction);

    /// <summary>Whether the leader should evict keys. Thread-safe.</summary>
    public bool IsEvictionDue =>
        context.Options.Eviction != EvictionScope.None && UsedBytes > MaxMemory && CanEvict(context.Options.Eviction);

    /// <summary>The bytes that the running command may still add to the data.</summary>
    public long Available => Math.Min(_heapLeft, _dataLeft);

    /// <summary>Beyond this, data and buffers would exhaust the heap. Thread-safe.</summary>
    public long UsableHeap => MemoryRules.UsableHeap(GroupHeap);

    // The heap size from which all members derive the limits; 0 while it is not known, and then there is no hard limit.
    private long GroupHeap => Members.Effective;

    private bool IsHeapUnknown => GroupHeap == 0;

    // Data that is replicated from a Redis or restored from a backup must stay whole.
    private bool MustKeepAllKeys => context.State is { IsReplica: true } or { WriteGuard.IsReadOnly: true };

    /// <summary>Lowers a value of maxmemory to what the group's heap can hold. Thread-safe.</summary>
    public long CapMaxMemory(long maxMemory)
    {
        long configured = maxMemory > 0 ? maxMemory : Unlimited;
        long memory = GroupHeap;
        long affordable = memory > 0 ? LimitsOf(memory).MaxMemory : Unlimited;
        return Math.Min(configured, affordable);
    }

    /// <summary>Lowers a value of script-max-memory to what the group's heap can spare.</summary>
    public long LowerScriptMemory(long limit)
    {
        long memory = GroupHeap;
        return memory > 0 ? Math.Min(limit, MemoryRules.ScriptMemory(memory, UsedBytes)) : limit;
    }

    /// <summary>
    /// The memory that every member can spare now for a script that has written; 0 or less if there is none. Call it
    /// only between commands.
    /// </summary>
    public long MeasureWritingScriptMemory()
    {
        UpdateUsedBytes();
        return PredictWritingScriptMemory(freedBytes: 0);
    }

    /// <summary>The same for the time after the running command, which is about to remove so much data.</summary>
    public long PredictWritingScriptMemory(long freedBytes)
    {
        long configured = context.Request.ScriptLimitsIn(context.Version).Memory;
        return Rules.WritingScriptMemory(Members.Smallest, Math.Max(UsedBytes - freedBytes, 0), configured);
    }

    /// <summary>Lets the rest of the request pass the hard limit, if it began below maxmemory.</summary>
    public void AllowOverdraft() => context.Request.MayOverdraw = context.Version >= GroupVersion.WholeTransactions
        && context.Step.IsApplying && context.Request is { Flags.IsOutOfMemory: false, IsFromSource: false };

    /// <summary>
    /// The longest buffer that every node can afford now: for a script's call or its reply, or for a reply that is
    /// stored for RAFT.ONCE. Call it only between commands, because it may move values in memory.
    /// </summary>
    public long MeasureBufferLimit()
    {
        UpdateUsedBytes();
        return IsHeapUnknown ? Unlimited : MeasureAllowances(addsData: false).Heap / MemoryRules.BufferCopies;
    }

    /// <summary>
    /// Returns whether a buffer may grow to this length, given a limit from <see cref="MeasureBufferLimit"/>. If so, it
    /// lets this node free real memory for the buffer (<see cref="Announce"/>). It charges nothing.
    /// </summary>
    public bool TryAnnounceBuffer(long length, long limit)
    {
        if (length > limit)
            return false;

        Announce(2 * length); // a buffer grows by doubling
        return true;
    }

    /// <summary>
    /// Whether a policy has keys to evict, apart from the stream of changes, which is "pinned". Thread-safe.
    /// </summary>
    public bool CanEvict(EvictionScope scope) => scope != EvictionScope.None && context.Version >= GroupVersion.Eviction
        && !MustKeepAllKeys
        && _databases.CountEvictable(scope) > context.State.Changes.CountPinned(scope);

    /// <summary>Whether keys are evicted to make space for a write. Thread-safe.</summary>
    public bool EvictsForWrites => CanEvict(context.Options.Eviction)
        && context.Version >= GroupVersion.EvictionForWrites && HardLimit != Unlimited;

    /// <summary>The UsedBytes down to which keys must be evicted before this request runs. Thread-safe.</summary>
    public long MaxUsedFor(RequestSize request) => Rules.MaxUsedFor(request, GroupHeap, MaxMemory);

    /// <summary>
    /// The bytes that eviction should free now. It goes a little below maxmemory, so that one entry serves many writes.
    /// A lower <paramref name="target"/> takes the place of maxmemory. Call it only between commands.
    /// </summary>
    public long MeasureBytesToEvict(long target = Unlimited)
    {
        UpdateUsedBytes();
        long limit = Math.Min(MaxMemory, target);
        return CanEvict(context.Options.Eviction) ? UsedBytes - limit + MemoryRules.EvictionSlack(limit) : 0;
    }

    /// <summary>
    /// Whether the members have the memory to receive an entry of this length. They must hold the entry before this
    /// budget can refuse it. Thread-safe.
    /// </summary>
    public bool CanReplicate(int length) => length <= MaxUncheckedEntry || IsHeapUnknown
        || (long)length * MemoryRules.ArgumentCopies <= UsableHeap - UsedBytes;

    /// <summary>Whether the hard limit leaves space for a few more bytes of data.</summary>
    public bool HasSpaceForWrite => UsedBytes + MemoryRules.BytesPerWrite <= HardLimit;

    /// <summary>
    /// Whether a reply of this size may be stored for RAFT.ONCE although the data has reached the hard limit. Only the
    /// replies above that limit use up their reserve, so a pop's reply can take the place of the data that it removed.
    /// </summary>
    /// <param name="bytes">The counted size of the token and its reply.</param>
    /// <param name="isReleasedSoon">
    /// Whether it gets a second reserve, above all that other clients can fill with replies or data.
    /// </param>
    public bool HasReserveForReply(long bytes, bool isReleasedSoon)
    {
        long reserve = MemoryRules.ReplyReserve(HardLimit);
        long limit = isReleasedSoon ? LimitsOf(GroupHeap).OverdraftLimit : HardLimit;
        long inReserve = Math.Min(UsedBytes - limit, _databases.StoredReplies.CountedBytes);
        return inReserve + bytes <= (isReleasedSoon ? 2 * reserve : reserve);
    }

    /// <summary>
    /// Checks beforehand that a transaction's arguments and evident results fit, so that it does not fail halfway.
    /// </summary>
    /// <param name="payload">The transaction.</param>
    /// <param name="commands">Parses it.</param>
    /// <param name="admittedBytes">The data that its arguments may add, for <see cref="Run"/>.</param>
    public bool TryAdmit(ReadOnlySpan<byte> payload, ITransactionReader commands, out long admittedBytes)
    {
        admittedBytes = 0;
        if (HardLimit == Unlimited || !Rules.AdmitsTransactionsWhole)
            return true;

        UpdateUsedBytes();
        (long heapLeft, long dataLeft) = MeasureAllowances(addsData: true);
        if (!_transactions.TryAdmit(payload, commands, heapLeft, dataLeft, out admittedBytes))
            return false;

        AllowOverdraft();
        return DoEvidentResultsFit(payload, commands, admittedBytes)
            && TransactionForecast.TryAdmit(context, payload, commands, admittedBytes);
    }

    /// <summary>What a command of this request could allocate and store, had the data grown by so much.</summary>
    public (long Heap, long Data) PredictAllowances(long growth, bool addsData) =>
        MeasureAllowances(addsData, Math.Max(UsedBytes + growth, 0));

    private bool DoEvidentResultsFit(ReadOnlySpan<byte> payload, ITransactionReader commands, long admittedBytes)
    {
        if (!context.Request.MayOverdraw || !commands.Any(payload, TransactionResults.BuildsResult))
            return true;

        TransactionResults results = new(context);
        commands.ForEach(payload, results.Add);
        context.Request.BytesDeletedLater = results.BytesDeletedLater;
        return results.LeastPeakBytes <= Math.Max(MeasureAllowances(addsData: true).Data, 0) + admittedBytes;
    }

    /// <summary>
    /// Runs a command, which changes nothing and gets OOM if it does not fit. Values that were looked up earlier must
    /// not be used afterwards. In a transaction, <paramref name="admittedBytes"/> comes from <see cref="TryAdmit"/>.
    /// </summary>
    public void Run(Command command, in CommandArgs args, long admittedBytes = 0)
    {
        // Keep the events for the stream of changes from piling up during a long script or transaction.
        context.State.Changes.AppendIfMany();
        UpdateUsedBytes();
        if (IsHeapUnknown)
        {
            context.Run(command, args);
            return;
        }

        bool addsData = AddsData(command, args);
        long requestBytes = addsData ? RequestBytes(command, args) : 0;
        (long heapLeft, long dataLeft) = MeasureAllowances(addsData);

        // TryAdmit has accepted all arguments of the transaction. Refusing some now would make it fail halfway.
        bool isInAdmittedTransaction = admittedBytes > 0;
        if (addsData && isInAdmittedTransaction)
            (heapLeft, dataLeft) = _transactions.RaiseAllowances(heapLeft, dataLeft, args, requestBytes, admittedBytes);

        bool isAtHardLimit = dataLeft < 0;
        if (requestBytes > heapLeft || isAtHardLimit)
        {
            Refuse();
            return;
        }

        _heapLeft = heapLeft + context.Request.ForecastMargin;
        _dataLeft = addsData ? dataLeft + context.Request.ForecastMargin : dataLeft;
        _resultBytes = 0;
        int replyAt = context.Reply.Length;
        try
        {
            // The arguments are charged to the heap only, and the check above ensures that they fit. Whatever the
            // command stores of them counts in UsedBytes afterwards.
            ChargeTemporary(requestBytes);
            context.Run(command, args);
        }
        catch (BudgetExceededException)
        {
            context.Reply.Truncate(replyAt);
            Refuse();
        }
        finally
        {
            _heapLeft = Unlimited;
            _dataLeft = Unlimited;
        }
    }

    /// <summary>
    /// A script's source counts as data, because it is cached. A short script is exempt, so that it can still delete
    /// keys on a full node.
    /// </summary>
    public static bool AddsData(Command command, in CommandArgs args) => command.MayAddData
        || (command.Has(CommandTraits.TakesScriptSource) && args.Count > 1
            && args[1].Length > MemoryRules.MaxUnchargedScript);

    /// <summary>The overhead of storing one argument as an element, such as its table entry.</summary>
    public int BytesPerArgumentOf(Command command) =>
        (command.Categories & (AclCategories.List | AclCategories.HyperLogLog)) != 0
            ? Rules.BytesPerListArgument : MemoryRules.BytesPerArgument;

    /// <summary>The charge for the arguments, which are in memory as input, in the entry and in the value.</summary>
    public long RequestBytes(Command command, in CommandArgs args) =>
        ((long)args.TotalLength * MemoryRules.ArgumentCopies) + ((long)args.Count * BytesPerArgumentOf(command));

    /// <summary>Charges memory that the running command is about to allocate, or ends the command.</summary>
    public void Charge(long bytes)
    {
        Deduct(bytes, dataBytes: bytes);
        Announce(bytes);
    }

    /// <summary>Like <see cref="Charge"/>, for memory that is garbage once the command has ended.</summary>
    public void ChargeTemporary(long bytes)
    {
        Deduct(bytes, dataBytes: 0);
        Announce(bytes);
    }

    /// <summary>Notes that the running command's result will replace this key, so only the excess is new.</summary>
    public void OnReplacing(Keyspace keyspace, ReadOnlySpan<byte> key)
    {
        // The credit matters only if the allowance for data is the tighter one.
        if (_dataLeft < _heapLeft && keyspace.Peek(key) is { IsNone: false } value)
            _dataLeft += _databases.CountedBytesOf(new KeySize(value.CountedBytes, value.DiscountFor(key.Length)));
    }

    /// <summary>Lets this node free real memory ahead of an allocation. It charges and refuses nothing.</summary>
    public void Announce(long bytes) => _allocator.Announce(bytes);

    /// <summary>
    /// Call this before adding an element of <paramref name="length"/> bytes to a collection that is not yet stored, as
    /// in SORT STORE. It charges the growth since the last call, so a command can build only one such result.
    /// </summary>
    public void ChargeResult(RedisObject result, int length)
    {
        long growth = result.CountedBytes + length - _resultBytes;
        if (growth <= 0)
            return;

        Charge(growth);
        _resultBytes += growth;
    }

    /// <summary>Charges a result that Redis replicas receive whole, because they cannot compute it.</summary>
    public void ChargeEffect(long bytes)
    {
        if (context.State.FeedsReplicas)
            ChargeTemporary(MemoryRules.BufferCopies * bytes);
    }

    /// <summary>Like <see cref="RedisValue.Resize"/>, after charging the new buffer.</summary>
    public RedisValue Resize(in RedisValue value, int length)
    {
        // Whether the old buffer has space depends on the node's history, so the charge assumes that it has none.
        long bytes = NewBufferBytes(value, length);
        Deduct(bytes, dataBytes: value.IsNone ? length : Math.Max(length - value.Length, 0));

        return _allocator.ResizeString(value, length, bytes, maxPreparedBytes: _heapLeft / MemoryRules.BufferCopies);
    }

    /// <summary>Charges and allocates an array of zeros.</summary>
    public T[] NewArray<T>(int length, bool isTemporary = false)
        where T : unmanaged
    {
        long bytes = (long)length * Unsafe.SizeOf<T>();
        Deduct(bytes, dataBytes: isTemporary ? 0 : bytes);
        Announce(bytes);
        return _allocator.AllocateWithRetry(length, static length => new T[length]);
    }

    /// <summary>Charges and makes a deep copy.</summary>
    public RedisValue Clone(in RedisValue value)
    {
        Charge(value.CountedBytes);
        return _allocator.AllocateWithRetry(value, static value => value.Clone());
    }

    /// <summary>
    /// This may also repack values, which invalidates those that were looked up. At older group versions it must not,
    /// because that would change the replies of MEMORY USAGE, which scripts may have stored.
    /// </summary>
    public void UpdateUsedBytes() =>
        _databases.UpdateUsedMemory(mayRepack: context.Version >= GroupVersion.AgreedLocalReplies);

    private void Refuse()
    {
        context.Request.HasLackedMemory = true;
        context.Reply.Error(Errors.OverHardLimit(context.Version));
    }

    private void Deduct(long bytes, long dataBytes)
    {
        if (bytes > _heapLeft || dataBytes > _dataLeft)
            ThrowExceeded();

        _heapLeft -= bytes;
        _dataLeft -= dataBytes;
    }

    private static long NewBufferBytes(in RedisValue value, int length)
    {
        if (value.IsNone)
            return length;
        if (length > value.Length)
            return RedisValue.CapacityFor(length);
        return 0;
    }

    [DoesNotReturn]
    private static void ThrowExceeded() => throw new BudgetExceededException();

    /// <summary>What a command may allocate now, and how much of that may remain as data.</summary>
    private (long Heap, long Data) MeasureAllowances(bool addsData) => MeasureAllowances(addsData, UsedBytes);

    private (long Heap, long Data) MeasureAllowances(bool addsData, long usedBytes)
    {
        // Commands from an upstream Redis may exceed the hard limit. The leader has checked them already, and refusing
        // one would end the replication.
        long limit = context.Request.IsFromSource ? UsableHeap : HardLimit;
        (long heap, long data) = Rules.Space(GroupHeap, usedBytes, limit, context.State.Once.CapturedBytes);
        if (context.Request.MayOverdraw)
        {
            // A member that is smaller than the limits assume has nothing to lend.
            long overdraft = Members.IsTooSmall(Members.Smallest) ? 0 : LimitsOf(GroupHeap).OverdraftLimit - limit;

            // Like a command's temporary memory, a result that replaces other keys must only fit into the heap.
            heap = Math.Max(heap, data + overdraft);
            data = Math.Min(heap, data + overdraft + context.Request.BytesDeletedLater);
        }

        // Any write may add BytesPerWrite beyond its arguments, as when a listpack becomes a table.
        if (addsData)
            return (Heap: heap - MemoryRules.BytesPerWrite, Data: data - MemoryRules.BytesPerWrite);

        // A command such as GET or DEL gets some working memory, however full the node is.
        return (Heap: Math.Max(heap, MemoryRules.WorkingMemory(limit)), Data: Unlimited);
    }

    private HeapLimits LimitsOf(long heap)
    {
        MemoryRules rules = Rules;
        if (_limits is { } cached && cached.Rules == rules && cached.Heap == heap)
            return cached;

        HeapLimits limits = new(rules, heap, rules.MaxMemory(heap), rules.HardLimit(heap), rules.OverdraftLimit(heap));
        _limits = limits;
        return limits;
    }

    private sealed record HeapLimits(MemoryRules Rules, long Heap, long MaxMemory, long HardLimit, long OverdraftLimit);

    [SuppressMessage("Design", "CA1064", Justification = "It never leaves Run.")]
    private sealed class BudgetExceededException : Exception;
}
