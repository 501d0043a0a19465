using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Lua's allocator before GroupVersion.ScriptCosts. It counts the bytes that a script allocates, and may pause the
/// script before it creates a huge string.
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
internal sealed unsafe class PausingAllocator : IDisposable
{
    /// <summary>
    /// A script that is due to pause normally does so at Lua's next instruction-count hook. But if the script is about
    /// to allocate a string of at least this size, it pauses before that allocation.
    /// </summary>
    private const nuint HugeString = 1 << 20;

    private readonly LuaHeap _heap;
    private GCHandle<PausingAllocator> _self;
    private Attempt _attempt;

    public PausingAllocator(LuaHeap heap)
    {
        _heap = heap;
        _self = new GCHandle<PausingAllocator>(this);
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

    /// <summary>The allocator function (lua_Alloc).</summary>
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> Function => &Allocate;

    /// <summary>The function's user data pointer.</summary>
    public nint Data => GCHandle<PausingAllocator>.ToIntPtr(_self);

    /// <summary>The bytes charged to the running script. Identical on every replica.</summary>
    public long Charged { get; private set; }

    /// <summary>The size of the huge string allocation that is awaiting a verdict, or 0.</summary>
    public long PendingBytes { get; private set; }

    /// <summary>Called before a huge string is allocated. Returns whether the script is due to pause.</summary>
    public Func<bool> IsPauseDue { get; set; } = () => false;

    /// <summary>Pauses the script for a verdict. Returns false to refuse the allocation.</summary>
    public Func<bool> PauseForVerdict { get; set; } = () => true;

    /// <summary>Returns whether the script exceeds its memory limit, counting uncollected garbage.</summary>
    public Func<bool> IsOverLimit { get; set; } = () => false;

    public void BeginScript() => Charged = 0;

    public void Dispose() => _self.Dispose();

    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static nint Allocate(nint data, nint block, nuint oldSize, nuint newSize)
    {
        PausingAllocator self = GCHandle<PausingAllocator>.FromIntPtr(data).Target;
        if (block == 0)
        {
            nuint kind = oldSize; // for a new block, Lua passes the object's type tag in place of the old size
            return newSize > 0 && self.TryCharge(kind, newSize) ? self._heap.Allocate(kind, newSize) : 0;
        }

        if (newSize > 0)
            return self._heap.Resize(block, oldSize, newSize);
        self._heap.Free(block, oldSize);
        return 0;
    }

    /// <summary>
    /// Adds an allocation to <see cref="Charged"/>, and pauses for a verdict before a huge string if a pause is due.
    /// Returns false to fail the allocation.
    /// </summary>
    private bool TryCharge(nuint kind, nuint size)
    {
        bool isLongString = kind == LuaHeap.String && size > LuaHeap.MaxShortStringSize;
        bool isRetry = _attempt != Attempt.First;
        if (!isRetry && (isLongString || kind is LuaHeap.Table or LuaHeap.Function or LuaHeap.Thread))
            Charged += (long)size;
        if (!isLongString || size < HugeString || !_heap.CanRefuse)
            return true;
        return TryAdmitHugeString(size);
    }

    /// <summary>
    /// Returns whether a huge string may be allocated, and notes whether Lua will retry a refusal.
    /// </summary>
    private bool TryAdmitHugeString(nuint size)
    {
        Attempt attempt = _attempt;
        _attempt = Attempt.First;
        if (attempt == Attempt.Refused)
            return false;
        if (!IsPauseDue())
            return true;
        PendingBytes = (long)size;
        bool isGranted = attempt == Attempt.First ? DecideFirstAttempt() : PauseForVerdict();
        PendingBytes = 0;
        return isGranted;
    }

    private bool DecideFirstAttempt()
    {
        // A script that seems to be over its limit may only hold garbage, so Lua must collect before the verdict.
        if (IsOverLimit())
        {
            _attempt = Attempt.AfterCollection;
            return false;
        }

        if (PauseForVerdict())
            return true;
        _attempt = Attempt.Refused;
        return false;
    }
}
