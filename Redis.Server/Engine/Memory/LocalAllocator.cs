using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Memory;

/// <summary>
/// Helps this node find the real memory for what <see cref="MemoryBudget"/> has allowed. The real heap differs between
/// nodes, so nothing here may refuse a command. Instead, the node learns of allocations in time to free other memory.
/// </summary>
internal sealed class LocalAllocator(CommandContext context)
{
    private const int AnnounceIntervalBytes = 1 << 20;

    // While a snapshot or digest keeps the old values (they are "frozen"), even a tiny change may copy several
    // kilobytes. Allocations are then announced more often, and each counts with a minimum size.
    private const int FrozenAnnounceIntervalBytes = 128 << 10;
    private const int MinFrozenBytes = 1 << 10;

    private readonly Databases _databases = context.Databases;
    private long _unannouncedBytes;

    /// <summary>
    /// A larger buffer that is prepared in advance for a long, growing string, to shorten the pause when it is copied.
    /// </summary>
    public NextStringBuffer NextString { get; } = new();

    /// <summary>Tells the node that memory is about to be allocated, so that it can free some.</summary>
    public void Announce(long bytes)
    {
        bool isFrozen = _databases.IsFrozen;
        _unannouncedBytes += isFrozen ? Math.Max(bytes, MinFrozenBytes) : bytes;
        if (_unannouncedBytes < (isFrozen ? FrozenAnnounceIntervalBytes : AnnounceIntervalBytes))
            return;

        // Spare bytes are the gaps between records. They count towards no limit, but take real memory.
        if (context.Budget.UsedBytes + _databases.SpareBytes > context.Budget.HardLimit)
            _databases.RequestDefragmentation(_unannouncedBytes);

        context.Observers.OnAllocating(_unannouncedBytes);
        _unannouncedBytes = 0;
    }

    /// <summary>
    /// Changes a string's length, and moves it to a larger buffer if necessary, for which it announces
    /// <paramref name="newBufferBytes"/>. Creates the string if there is none.
    /// </summary>
    public RedisValue ResizeString(in RedisValue value, int length, long newBufferBytes, long maxPreparedBytes)
    {
        // In older logs, scripts may have stored the capacity that MEMORY USAGE showed on each node. Such
        // entries therefore still grow a string as Redis does.
        bool growsAsRedis = context.Version < GroupVersion.AgreedLocalReplies;
        int capacity = value.Buffer.Length;

        // A long string's next buffer is prepared while the string still grows within its present one.
        bool isLongAndGrowing = capacity >= NextStringBuffer.MinLength && length > value.Length;
        if (isLongAndGrowing && !growsAsRedis)
        {
            if (length <= capacity)
                NextString.OnGrowing(length, length - value.Length, capacity, maxPreparedBytes);
            else if (NextString.TakeFor(length) is { } prepared)
                return value.MoveTo(prepared, length);
        }

        if (length > capacity)
            Announce(newBufferBytes);

        RedisValue resized = AllocateWithRetry(
            (value, length, growsAsRedis), static call => call.value.Resize(call.length, call.growsAsRedis));

        // The new part of a long string may stay unwritten, like the gap of SETRANGE. The node may touch those pages,
        // so that they count towards its resident size at once.
        if (length > capacity && length > RecordHeader.MaxBytes)
            context.Observers.OnZerosAllocated(resized.Buffer[(value.IsNone ? 0 : value.Length)..]);

        return resized;
    }

    /// <summary>Repeats an allocation that has failed, after the node has freed all that it can.</summary>
    public TResult AllocateWithRetry<TState, TResult>(TState state, Func<TState, TResult> allocate)
    {
        try
        {
            return allocate(state);
        }
        catch (OutOfMemoryException)
        {
            context.Observers.OnAllocating(MemoryBudget.Unlimited);
            return allocate(state);
        }
    }
}
