using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// Decides in log order whether a command fits into memory. Without it, one small request could exhaust the heap of
/// every node, and again at each replay. Its inputs are replicated state (<see cref="CountedSize"/>,
/// <see cref="GroupMemory"/>, <see cref="DataOptions.MaxMemory"/>), so all nodes refuse the same commands.
/// </summary>
/// <remarks>
/// <para>
/// <see cref="MaxMemory"/> works as in Redis: it is compared with the data once, before a request, which may pass it.
/// While a policy has keys to evict, it refuses nothing, and the leader proposes their deletion instead.
/// <see cref="HardLimit"/> bounds the data together with what a command is about to allocate, for each command.
/// </para>
/// <para>
/// Memory in proportion to the request is charged here. A handler that may need more calls <see cref="Charge"/> before
/// it allocates, and before it changes anything, because a refusal unwinds the handler.
/// </para>
/// </remarks>
internal sealed class MemoryBudget(CommandContext context)
{
    public const long Unlimited = long.MaxValue;

    // The memory of a process without any data.
    private const long BaselineBytes = 48 << 20;

    // An argument is in memory as input, in the entry and in the value. In a table it also needs an entry.
    private const int ArgumentCopies = 3;
    private const int BytesPerArgument = CountedSize.PendingEntry;

    // What any write may add: a dense HyperLogLog, or the conversion of a listpack to a table.
    private const int BytesPerWrite = 32 * 1024;

    // A command that adds no data gets this share of the hard limit, however full the node is.
    private const int WorkingShare = 16;
    private const int BufferCopies = 4;

    // The cache of EVAL holds a few hundred scripts. Short ones may enter it on a full node, to delete keys.
    private const int MaxUnchargedScript = 4096;

    private const int ReportIntervalBytes = 1 << 20;
    private const int MaxUncheckedEntry = 1 << 20;
    private const int EvictionSlackShare = 128;
    private const int MaxEvictionSlack = 256 * 1024;

    private readonly Databases _databases = context.Databases;
    private long _resultBytes;
    private long _unreportedBytes;

    public GroupMemory Members { get; } = new();

    public NextStringBuffer NextString { get; } = new();

    /// <summary>The bytes of cached scripts and function libraries.</summary>
    public Func<long> ScriptBytes { get; set; } = static () => 0;

    /// <summary>The bytes that count towards both limits (used_memory). Thread-safe.</summary>
    public long UsedBytes => _databases.UsedMemory + ScriptBytes();

    /// <summary>The limit that no command passes; <see cref="Unlimited"/> in older groups. Thread-safe.</summary>
    public long HardLimit => Members.Smallest is > 0 and long memory ? HardLimitFor(memory) : Unlimited;

    /// <summary>The group's maxmemory, lowered to what the smallest member can hold. Thread-safe.</summary>
    public long MaxMemory => Lower(context.Options.MaxMemory);

    /// <summary>Whether requests that may add data are refused.</summary>
    public bool IsFull => UsedBytes > MaxMemory && !CanEvict(context.Options.Eviction);

    /// <summary>Whether the leader should evict keys. Thread-safe.</summary>
    public bool IsEvictionDue =>
        context.Options.Eviction != EvictionScope.None && UsedBytes > MaxMemory && CanEvict(context.Options.Eviction);

    /// <summary>The bytes that the running command may still allocate.</summary>
    public long Available { get; private set; } = Unlimited;

    // Beyond this, data and buffers would exhaust the smallest member's heap.
    private long UsableHeap => Members.Smallest / 8 * 7;

    /// <summary>The most data for a process with this much memory. The rest is for garbage and buffers.</summary>
    public static long MaxMemoryFor(long memory) => Math.Max(memory / 8, (memory - BaselineBytes) / 3 * 2);

    public static long HardLimitFor(long memory) => MaxMemoryFor(memory) / 8 * 9;

    /// <summary>The limit that is in effect for a value of maxmemory. Thread-safe.</summary>
    public long Lower(long maxMemory) => Math.Min(maxMemory > 0 ? maxMemory : Unlimited,
        Members.Smallest is > 0 and long memory ? MaxMemoryFor(memory) : Unlimited);

    /// <summary>
    /// The limit that is in effect for a value of script-max-memory. Lua's memory is outside the managed heap, but in
    /// the same container, and its garbage and the growth of a table come on top.
    /// </summary>
    public long LowerScriptMemory(long limit) => Members.Smallest is > 0 and long memory
        ? Math.Min(limit, Math.Max(memory / 8, (memory - UsedBytes) / 3)) : limit;

    /// <summary>
    /// The longest reply or request that every node may build now, for a script or a token. A buffer that doubles
    /// and is then copied twice takes four times its length. Call it only between commands.
    /// </summary>
    public long MeasureBufferLimit()
    {
        Settle();
        return Members.Smallest == 0 ? Unlimited : AvailableFor(addsData: false) / BufferCopies;
    }

    /// <summary>Whether a buffer may grow to a length, which is then announced.</summary>
    public bool MayBuffer(long length, long limit)
    {
        if (length <= limit)
            Announce(2 * length);

        return length <= limit;
    }

    /// <summary>
    /// Whether a policy has keys to evict. Data that comes from a Redis or a backup must stay whole. Thread-safe.
    /// </summary>
    public bool CanEvict(EvictionScope scope) => scope != EvictionScope.None && context.Version >= GroupVersion.Eviction
        && context.State is { IsReplica: false, WriteGuard: not { IsReadOnly: true } }
        && _databases.CountEvictable(scope) > 0;

    /// <summary>
    /// The bytes that eviction should free now. It goes a little below maxmemory, so that one entry serves many writes.
    /// Call it only between commands.
    /// </summary>
    public long MeasureBytesToEvict()
    {
        Settle();
        long limit = MaxMemory;
        return CanEvict(context.Options.Eviction)
            ? UsedBytes - limit + Math.Min(limit / EvictionSlackShare, MaxEvictionSlack) : 0;
    }

    /// <summary>
    /// Whether all members can receive an entry of this length, which they hold before it is judged. Thread-safe.
    /// </summary>
    public bool CanReplicate(int length) => length <= MaxUncheckedEntry || Members.Smallest == 0
        || (long)length * ArgumentCopies <= UsableHeap - UsedBytes;

    /// <summary>Whether the hard limit leaves space for a few more bytes of data.</summary>
    public bool HasSpaceForWrite => UsedBytes + BytesPerWrite <= HardLimit;

    /// <summary>
    /// Runs a command, which changes nothing and gets OOM if it does not fit. Values that were looked up earlier must
    /// not be used afterwards.
    /// </summary>
    public void Run(Command command, in CommandArgs args)
    {
        Settle();
        if (Members.Smallest == 0)
        {
            context.Run(command, args);
            return;
        }

        bool addsData = command.MayAddData
            || (command.Has(CommandTraits.TakesScriptSource) && args[1].Length > MaxUnchargedScript);
        long requestBytes = !addsData ? 0
            : ((long)args.TotalLength * ArgumentCopies) + ((long)args.Count * BytesPerArgument);
        long available = AvailableFor(addsData);
        if (requestBytes > available)
        {
            context.Reply.Error(Errors.OverHardLimit);
            return;
        }

        (Available, _resultBytes) = (available, 0);
        int replyAt = context.Reply.Length;
        try
        {
            Charge(requestBytes);
            context.Run(command, args);
        }
        catch (BudgetExceededException)
        {
            context.Reply.Truncate(replyAt);
            context.Reply.Error(Errors.OverHardLimit);
        }
        finally
        {
            Available = Unlimited;
        }
    }

    /// <summary>Charges memory that the running command is about to allocate, or ends the command.</summary>
    public void Charge(long bytes)
    {
        Take(bytes);
        Announce(bytes);
    }

    /// <summary>Tells the node that memory is about to be allocated, so that it can free some.</summary>
    public void Announce(long bytes)
    {
        _unreportedBytes += bytes;
        if (_unreportedBytes < ReportIntervalBytes)
            return;

        context.Observers.OnAllocating(_unreportedBytes);
        _unreportedBytes = 0;
    }

    /// <summary>
    /// Charges the growth of the one result that the running command builds apart from the keyspace, before an element
    /// of <paramref name="length"/> bytes is added to it.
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
            Charge(BufferCopies * bytes);
    }

    /// <summary>Like <see cref="RedisValue.Resize"/>, after charging the new buffer.</summary>
    public RedisValue Resize(in RedisValue value, int length)
    {
        // Whether the old buffer has space depends on the node's history, so the charge assumes that it has none.
        long bytes = value.IsNone ? length : length > value.Length ? RedisValue.CapacityFor(length) : 0;
        Take(bytes);

        // In older logs, scripts may have stored the capacity that MEMORY USAGE showed on each node.
        bool asRedis = context.Version < GroupVersion.AgreedLocalReplies;
        int capacity = value.Buffer.Length;
        if (capacity >= NextStringBuffer.MinLength && length > value.Length && !asRedis)
        {
            if (length <= capacity)
                NextString.OnGrowing(length, length - value.Length, capacity, Available / BufferCopies);
            else if (NextString.TakeFor(length) is { } prepared)
                return value.MoveTo(prepared, length);
        }

        if (length > capacity)
            Announce(bytes);

        return Retry((value, length, asRedis), static call => call.value.Resize(call.length, call.asRedis));
    }

    /// <summary>Charges and allocates an array of zeros.</summary>
    public T[] NewArray<T>(int length)
        where T : unmanaged
    {
        Charge((long)length * Unsafe.SizeOf<T>());
        return Retry(length, static length => new T[length]);
    }

    /// <summary>Charges and makes a deep copy.</summary>
    public RedisValue Clone(in RedisValue value)
    {
        Charge(value.CountedBytes);
        return Retry(value, static value => value.Clone());
    }

    // Packing values early shows in MEMORY USAGE, which scripts of older logs may have stored.
    private void Settle() => _databases.Settle(mayRepack: context.Version >= GroupVersion.AgreedLocalReplies);

    private void Take(long bytes)
    {
        if (bytes > Available)
            ThrowExceeded();

        Available -= bytes;
    }

    /// <summary>Repeats an allocation that has failed, after the node has freed all that it can.</summary>
    private TResult Retry<TState, TResult>(TState state, Func<TState, TResult> allocate)
    {
        try
        {
            return allocate(state);
        }
        catch (OutOfMemoryException)
        {
            context.Observers.OnAllocating(Unlimited);
            return allocate(state);
        }
    }

    [DoesNotReturn]
    private static void ThrowExceeded() => throw new BudgetExceededException();

    private long AvailableFor(bool addsData)
    {
        // A refusal ends the replication from an upstream Redis, whose commands the leader has checked already. They
        // fail only where the heap would.
        long limit = context.Request.IsFromSource ? UsableHeap : HardLimit;
        long free = limit - UsedBytes - (BufferCopies * context.State.Once.CapturedBytes);
        return addsData ? free - BytesPerWrite : Math.Max(free, limit / WorkingShare);
    }

    [SuppressMessage("Design", "CA1064", Justification = "It never leaves Run.")]
    private sealed class BudgetExceededException : Exception;
}
