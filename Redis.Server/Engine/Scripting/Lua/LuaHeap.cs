namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Supplies and counts the native memory of one Lua state. Lua calls an allocator, which applies the script's limits
/// and takes its blocks from here: <see cref="MeteredAllocator"/> from GroupVersion.ScriptCosts on, and
/// <see cref="PausingAllocator"/> in the "unmetered" Lua state of earlier versions.
/// </summary>
internal sealed unsafe class LuaHeap : IDisposable
{
    // The type tags (lua.h) that Lua passes to the allocator for a new object.
    public const nuint String = 4;
    public const nuint Table = 5;
    public const nuint Function = 6;
    public const nuint Thread = 8;

    // The size of a 40-byte string with its header. Lua interns strings up to this size; any other is "long".
    public const nuint MaxShortStringSize = 65;

    private const long ReportIntervalBytes = 1 << 20;

    private readonly PausingAllocator _unmetered;
    private BlockCache _blocks;
    private long _used;

    // The size beyond which OnGrowing is called next.
    private long _reportedUpTo = ReportIntervalBytes;

    /// <summary>
    /// Gives tables, functions and coroutines deterministic addresses, because Lua hashes them by address. Null where
    /// the platform does not support it.
    /// </summary>
    private readonly ObjectSpace? _objects = ObjectSpace.TryReserve();

    public LuaHeap() => _unmetered = new PausingAllocator(this);

    /// <summary>The allocated bytes, including garbage. Thread-safe.</summary>
    public long Used => Volatile.Read(ref _used);

    /// <summary>
    /// Whether an allocation may be refused. True only while Lua code runs, because the resulting Lua error must not
    /// unwind through managed frames.
    /// </summary>
    public bool CanRefuse { get; set; }

    /// <summary>
    /// Warns the node that the heap is about to grow by up to this many bytes. It is called about once for each
    /// megabyte of growth, and must not throw.
    /// </summary>
    public Action<long>? OnGrowing { get; set; }

    // The following properties expose the allocator of an unmetered state to LuaMachine.
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> UnmeteredAllocator =>
        PausingAllocator.Function;

    public nint Data => _unmetered.Data;

    public long Charged => _unmetered.Charged;

    public long PendingBytes => _unmetered.PendingBytes;

    public Func<bool> IsPauseDue { get => _unmetered.IsPauseDue; set => _unmetered.IsPauseDue = value; }

    public Func<bool> PauseForVerdict { get => _unmetered.PauseForVerdict; set => _unmetered.PauseForVerdict = value; }

    public Func<bool> IsOverLimit { get => _unmetered.IsOverLimit; set => _unmetered.IsOverLimit = value; }

    /// <summary>
    /// Starts charging a new script, and giving its objects deterministic addresses. Returns false if no range of such
    /// addresses is free until the garbage of earlier scripts is collected.
    /// </summary>
    public bool TryBeginScript()
    {
        _unmetered.BeginScript();
        _reportedUpTo = _used + ReportIntervalBytes;
        return _objects?.TryBegin() ?? true;
    }

    /// <summary>Stops giving new objects deterministic addresses.</summary>
    public void EndScript() => _objects?.IsActive = false;

    /// <summary>Allocates a block for an object with the given type tag, or for other data if that is 0.</summary>
    public nint Allocate(nuint kind, nuint size)
    {
        if (_used + (long)size > _reportedUpTo)
            ReportGrowth((long)size);
        bool needsFixedAddress = kind is Table or Function or Thread && _objects is { IsActive: true };
        nint address = needsFixedAddress ? _objects!.Allocate((long)size) : _blocks.Allocate(size);
        if (address != 0)
            _used += (long)size;
        return address;
    }

    public nint Resize(nint block, nuint oldSize, nuint newSize)
    {
        if (_used + (long)newSize - (long)oldSize > _reportedUpTo)
            ReportGrowth((long)newSize - (long)oldSize);
        _used += (long)newSize - (long)oldSize;
        return _blocks.Resize(block, oldSize, newSize);
    }

    public void Free(nint block, nuint size)
    {
        _used -= (long)size;
        if (_objects is null || !_objects.TryRelease(block))
            _blocks.Free(block, size);
    }

    public void Dispose()
    {
        _blocks.Clear();
        _objects?.Dispose();
        _unmetered.Dispose();
    }

    private void ReportGrowth(long bytes)
    {
        _reportedUpTo = _used + bytes + ReportIntervalBytes;
        OnGrowing?.Invoke(bytes + ReportIntervalBytes);
    }
}
