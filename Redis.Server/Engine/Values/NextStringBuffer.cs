namespace Redis.Server.Engine.Values;

/// <summary>
/// Shortens the pause when a string of many megabytes outgrows its buffer, as with repeated APPENDs. All clients wait
/// while it is copied to a larger buffer, and page faults make a copy into fresh memory several times slower. So the
/// larger buffer is allocated early, and each write takes a few of those faults by touching some pages (OnGrowing). The
/// write that no longer fits then gets the prepared buffer (TakeFor).
/// </summary>
/// <remarks>
/// The whole node has one such buffer. No reply depends on it, so the node may drop it at any time.
/// </remarks>
internal sealed class NextStringBuffer
{
    /// <summary>A shorter string moves within a few milliseconds anyway.</summary>
    public const int MinLength = 4 << 20;

    // The buffer is prepared while the last 1/32 of the old one fills up.
    private const int LastShare = 32;

    // The new buffer is 9/8 of the old one, and must be touched while the string grows by 1/32: 36 bytes for each.
    private const int TouchedBytesPerAddedByte = LastShare + (LastShare / 8);

    private const int PageBytes = 4096;
    private const int MaxIdleTicks = 100;

    private volatile byte[]? _buffer;
    private volatile int _idleTicks;

    // The offset in _buffer up to which all pages have been touched.
    private long _touched;

    public bool IsHeld => _buffer is not null;

    /// <summary>
    /// Called when a string grows within its buffer. If that is nearly full, prepares the next one, within the
    /// <paramref name="available"/> memory.
    /// </summary>
    public void OnGrowing(int length, int growth, int capacity, long available)
    {
        if (length < MinLength || capacity - length > capacity / LastShare)
            return;

        long wanted = Math.Min(RedisValue.CapacityFor(capacity), Array.MaxLength);
        byte[]? buffer = _buffer;
        if (buffer is null && wanted <= available)
            buffer = TryAllocate((int)wanted);

        // A buffer of another length is being prepared for another string.
        if (buffer is null || buffer.Length != wanted)
            return;

        _idleTicks = 0;
        long end = Math.Min(_touched + ((long)TouchedBytesPerAddedByte * growth), buffer.Length);
        long nextPage = (_touched + PageBytes - 1) / PageBytes * PageBytes;
        for (long at = nextPage; at < end; at += PageBytes)
            buffer[at] = 0;

        _touched = end;
    }

    /// <summary>Takes the buffer, whose content is undefined, if it suits a string of this length.</summary>
    public byte[]? TakeFor(int length)
    {
        if (_buffer is not { } buffer || buffer.Length < length || buffer.Length > RedisValue.CapacityFor(length))
            return null;

        Release();
        return buffer;
    }

    /// <summary>Drops the buffer of a string that has stopped growing. Thread-safe.</summary>
    public void OnTick()
    {
        if (!IsHeld)
            return;

        int idleTicks = ++_idleTicks;
        if (idleTicks > MaxIdleTicks)
            Release();
    }

    /// <summary>Drops the buffer. Thread-safe.</summary>
    public void Release() => _buffer = null;

    private byte[]? TryAllocate(int length)
    {
        try
        {
            _touched = 0;
            _idleTicks = 0;
            byte[] buffer = GC.AllocateUninitializedArray<byte>(length);
            _buffer = buffer;
            return buffer;
        }
        catch (OutOfMemoryException)
        {
            return null; // the string moves without preparation
        }
    }
}
