namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>Schedules and runs Lua's garbage collector for <see cref="WorkMeter"/>.</summary>
/// <remarks>
/// A collection can change the order of pairs(): a key that was removed before it and is set again after it may land
/// elsewhere in its table. During a script, the schedule therefore follows only from the script's own bytes and work
/// (in instructions), on which all nodes agree. Between scripts, it follows the real size of this node's heap.
/// </remarks>
internal sealed class LuaCollector(nint mainThread, LuaHeap heap)
{
    private const long MinWorkBetweenCollections = 1_000_000;
    private const long SmallHeap = 1 << 20;

    // A collection is due when the script reaches either of these.
    private long _collectAtBytes;
    private long _collectAtWork;

    // The real size of the heap: at the script's start, after its last collection, and after the last one between
    // scripts.
    private long _heapAtStart;
    private long _heapAfterCollection;
    private long _heapBetweenScripts;

    // An estimate of the bytes that outlive scripts, from the last full collection between them.
    private long _permanentHeap;

    /// <summary>The heap's growth from the script's start to its last collection. It differs between nodes.</summary>
    public long LocalHeapGrowth => _heapAfterCollection - _heapAtStart;

    public bool IsDueByBytes(long heldBytes) => heldBytes >= _collectAtBytes;

    /// <summary>A script's bytes leave out short strings, so work alone must also lead to a collection.</summary>
    public bool IsDueByWork(long work) => work >= _collectAtWork;

    public void BeginScript(long memoryLimit)
    {
        _heapAtStart = heap.Used;
        ScheduleNext(heldBytes: 0, work: 0, memoryLimit);
    }

    /// <summary>Garbage may grow as large as the data, so that collections take a fixed share of the time.</summary>
    public void ScheduleNext(long heldBytes, long work, long memoryLimit)
    {
        long minGarbage = Math.Clamp(memoryLimit / 16, 256 << 10, 4 << 20);
        long garbage = Math.Max(minGarbage, Math.Min(heldBytes, memoryLimit / 4));
        _collectAtBytes = heldBytes + garbage;
        _collectAtWork = work + Math.Max(MinWorkBetweenCollections, garbage / 2);
        _heapAfterCollection = heap.Used;
    }

    public void CollectAll() => _ = LuaApi.lua_gc(mainThread, LuaApi.CollectAll);

    /// <summary>Runs a minor collection if the heap has grown by a fifth, and a full one if it has doubled.</summary>
    public void CollectBetweenScripts()
    {
        const long MinGarbage = 64 << 10;
        bool hasLittleGarbage = heap.Used - _heapBetweenScripts < Math.Max(MinGarbage, _permanentHeap / 5);
        if (hasLittleGarbage && heap.Used < 2 * _permanentHeap)
            return;

        // The collector is generational only on Linux (LuaMachine.CompleteSetup).
        if (OperatingSystem.IsLinux())
            _ = LuaApi.lua_gc(mainThread, LuaApi.CollectStep, 0, 0);
        if (heap.Used >= 2 * _permanentHeap)
        {
            CollectAll();

            // The last script's arguments survive, but are not permanent. So the estimate at most doubles, and a much
            // larger heap is collected again after the next script.
            _permanentHeap = Math.Min(heap.Used, Math.Max(2 * _permanentHeap, SmallHeap));
        }

        _heapBetweenScripts = heap.Used;
    }
}
