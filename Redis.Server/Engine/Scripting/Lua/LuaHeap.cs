using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Supplies the native memory of one Lua state. Its role depends on the group version:
/// <list type="bullet">
/// <item>From GroupVersion.ScriptCosts on, Lua's allocator is <see cref="WorkMeter"/>, which enforces a script's limits
/// itself, and takes its blocks from Allocate, Resize and Free.</item>
/// <item>Before that version, Lua's allocator is UnmeteredAllocator, which also charges and pauses the script. The
/// remarks, Charged, PendingBytes, IsPauseDue, PauseForVerdict and IsOverLimit concern only this case.</item>
/// </list>
/// </summary>
/// <remarks>
/// <para>
/// Every replica runs each script. A long script pauses at intervals, and the leader then decides through the log
/// whether it may continue (the "verdict"). All replicas must pause at the same points.
/// </para>
/// <para>
/// Actual heap usage cannot determine these points: it depends on earlier scripts and on garbage collection, and so
/// differs between replicas. <see cref="Charged"/> is used instead. It counts the long strings, tables, functions and
/// coroutines that the script creates. Short strings (which are interned) and the resizing of tables and stacks depend
/// on the collector, so they are not counted; a fixed cost per instruction covers them.
/// </para>
/// </remarks>
internal sealed unsafe class LuaHeap : IDisposable
{
    // The type tags (lua.h) that Lua passes to the allocator for a new object.
    public const nuint String = 4;
    private const nuint Table = 5;
    private const nuint Function = 6;
    private const nuint Thread = 8;

    // The size of a 40-byte string with its header. Lua interns strings up to this size; any other is "long".
    public const nuint MaxShortStringSize = 65;

    /// <summary>
    /// A script that is due to pause normally does so at Lua's next instruction-count hook. But if the script is about
    /// to allocate a string of at least this size, it pauses before that allocation.
    /// </summary>
    private const nuint HugeString = 1 << 20;

    private const long ReportIntervalBytes = 1 << 20;

    private readonly State* _state;
    private readonly GCHandle _self;

    // Not in the native state, because another thread may read it after Dispose.
    private long _used;

    // The size beyond which OnGrowing is called next.
    private long _reportedUpTo = ReportIntervalBytes;

    /// <summary>
    /// Gives tables, functions and coroutines deterministic addresses, because Lua hashes them by address. Null where
    /// the platform does not support it.
    /// </summary>
    private readonly ObjectSpace? _objects = ObjectSpace.TryReserve();

    public LuaHeap()
    {
        _self = GCHandle.Alloc(this);
        _state = (State*)NativeMemory.AllocZeroed((nuint)sizeof(State));
        _state->Owner = GCHandle.ToIntPtr(_self);
    }

    /// <summary>
    /// When an allocation fails, Lua collects garbage and retries once. This tracks which call is next.
    /// </summary>
    private enum Attempt
    {
        /// <summary>The next call is a new allocation, not a retry.</summary>
        First,

        /// <summary>
        /// The next call is a retry. The allocator failed the first attempt on purpose, to make Lua collect garbage
        /// before the verdict.
        /// </summary>
        AfterCollection,

        /// <summary>The allocation was refused, so Lua's retry must fail too.</summary>
        Refused,
    }

    /// <summary>The allocator's state, in native memory. Lua passes its address to every allocator call.</summary>
    private struct State
    {
        public long Charged;
        public long PendingBytes;
        public int CanRefuse;
        public Attempt Attempt;
        public nint Owner;
        public BlockCache Blocks;
    }

    /// <summary>The allocator function (lua_Alloc).</summary>
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> UnmeteredAllocator => &OnAllocate;

    /// <summary>The allocator's user data pointer, for lua_newstate.</summary>
    public nint Data => (nint)_state;

    /// <summary>The allocated bytes, including garbage. Thread-safe.</summary>
    public long Used => Volatile.Read(ref _used);

    /// <summary>The bytes charged to the running script. Identical on every replica.</summary>
    public long Charged
    {
        get => _state->Charged;
        set => _state->Charged = value;
    }

    /// <summary>The size of the huge string allocation that is awaiting a verdict, or 0.</summary>
    public long PendingBytes => _state->PendingBytes;

    /// <summary>
    /// Whether an allocation may be refused. True only while Lua code runs, because the resulting Lua error must not
    /// unwind through managed frames.
    /// </summary>
    public bool CanRefuse
    {
        get => _state->CanRefuse != 0;
        set => _state->CanRefuse = value ? 1 : 0;
    }

    /// <summary>
    /// Starts charging a new script, and giving its objects deterministic addresses. Returns false if no range of such
    /// addresses is free until the garbage of earlier scripts is collected.
    /// </summary>
    public bool TryBeginScript()
    {
        Charged = 0;
        _reportedUpTo = _used + ReportIntervalBytes;
        return _objects?.TryBegin() ?? true;
    }

    /// <summary>Stops giving new objects deterministic addresses.</summary>
    public void EndScript() => _objects?.IsActive = false;

    /// <summary>Called before a huge string is allocated. Returns whether the script is due to pause.</summary>
    public Func<bool> IsPauseDue { get; set; } = () => false;

    /// <summary>Pauses the script for a verdict. Returns false to refuse the allocation.</summary>
    public Func<bool> PauseForVerdict { get; set; } = () => true;

    /// <summary>Returns whether the script exceeds its memory limit, counting uncollected garbage.</summary>
    public Func<bool> IsOverLimit { get; set; } = () => false;

    /// <summary>
    /// Warns the node that the heap is about to grow by up to this many bytes. It is called about once for each
    /// megabyte of growth, and must not throw.
    /// </summary>
    public Action<long>? OnGrowing { get; set; }

    /// <summary>Allocates a block for an object with the given type tag, or for other data if that is 0.</summary>
    public nint Allocate(nuint kind, nuint size)
    {
        if (_used + (long)size > _reportedUpTo)
            ReportGrowth((long)size);
        bool needsFixedAddress = kind is Table or Function or Thread && _objects is { IsActive: true };
        nint address = needsFixedAddress ? _objects!.Allocate((long)size) : _state->Blocks.Allocate(size);
        if (address != 0)
            _used += (long)size;
        return address;
    }

    public nint Resize(nint block, nuint oldSize, nuint newSize)
    {
        if (_used + (long)newSize - (long)oldSize > _reportedUpTo)
            ReportGrowth((long)newSize - (long)oldSize);
        _used += (long)newSize - (long)oldSize;
        return _state->Blocks.Resize(block, oldSize, newSize);
    }

    public void Free(nint block, nuint size)
    {
        _used -= (long)size;
        if (_objects is null || !_objects.TryRelease(block))
            _state->Blocks.Free(block, size);
    }

    public void Dispose()
    {
        _state->Blocks.Clear();
        NativeMemory.Free(_state);
        _objects?.Dispose();
        _self.Free();
    }

    private void ReportGrowth(long bytes)
    {
        _reportedUpTo = _used + bytes + ReportIntervalBytes;
        OnGrowing?.Invoke(bytes + ReportIntervalBytes);
    }

    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static nint OnAllocate(nint data, nint block, nuint oldSize, nuint newSize)
    {
        State* state = (State*)data;

        if (block == 0)
        {
            nuint kind = oldSize; // for a new block, Lua passes the object's type tag in place of the old size
            return newSize > 0 && TryCharge(state, kind, newSize) ? FromState(state).Allocate(kind, newSize) : 0;
        }

        if (newSize > 0)
            return FromState(state).Resize(block, oldSize, newSize);
        FromState(state).Free(block, oldSize);
        return 0;
    }

    private static LuaHeap FromState(State* state) => Unsafe.As<LuaHeap>(GCHandle.FromIntPtr(state->Owner).Target!);

    /// <summary>
    /// Adds an allocation to <see cref="Charged"/>, and pauses for a verdict before a huge string if a pause is due.
    /// Returns false to fail the allocation.
    /// </summary>
    private static bool TryCharge(State* state, nuint kind, nuint size)
    {
        bool isLongString = kind == String && size > MaxShortStringSize;
        bool isRetry = state->Attempt != Attempt.First;
        if (!isRetry && (isLongString || kind is Table or Function or Thread))
            state->Charged += (long)size;
        if (!isLongString || size < HugeString || state->CanRefuse == 0)
            return true;
        return TryAdmitHugeString(state, size);
    }

    /// <summary>
    /// Returns whether a huge string may be allocated. If a pause is due, the attempts go as follows:
    /// <code>
    /// attempt           condition          returns       next attempt
    /// First             over the limit     false         AfterCollection
    /// First             verdict: go on     true          First
    /// First             verdict: stop      false         Refused
    /// AfterCollection   any                the verdict   First
    /// Refused           any                false         First
    /// </code>
    /// </summary>
    private static bool TryAdmitHugeString(State* state, nuint size)
    {
        Attempt attempt = state->Attempt;
        state->Attempt = Attempt.First;
        if (attempt == Attempt.Refused)
            return false;
        LuaHeap heap = FromState(state);
        if (!heap.IsPauseDue())
            return true;
        state->PendingBytes = (long)size;

        // A script that seems to be over its limit may only hold garbage, so Lua must collect before the verdict.
        bool isGranted = false;
        if (attempt == Attempt.First && heap.IsOverLimit())
            state->Attempt = Attempt.AfterCollection;
        else if (heap.PauseForVerdict())
            isGranted = true;
        else if (attempt == Attempt.First)
            state->Attempt = Attempt.Refused; // Lua retries only a first attempt
        state->PendingBytes = 0;
        return isGranted;
    }
}
