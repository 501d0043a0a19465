using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Enforces a script's limits on work and memory, from <see cref="Formats.GroupVersion.ScriptCosts"/> on. Every count
/// follows from the script's own steps, so all nodes collect garbage, pause and stop at the same points.
/// </summary>
/// <remarks>
/// <para>
/// Work is counted in instructions. Lua's instruction-count hook reports it to OnCount, library functions to TrySpend,
/// and the allocator to TryCountBlock. A periodic check enforces the limits, collects garbage if that is due, and far
/// more rarely pauses the script until the leader has decided whether it may continue.
/// </para>
/// <para>
/// The script's own blocks decide IsOutOfMemory, on which all nodes agree. Blocks that scripts may share, such as short
/// strings, show only in IsLocalHeapOverLimit, by which the leader decides at a pause.
/// </para>
/// <para>For each script, call BeginArguments, BeginRun, EndRun and Reset, in that order.</para>
/// </remarks>
internal sealed unsafe class WorkMeter : IDisposable
{
    // These are amounts of work, in instructions.
    private const int CheckInterval = 1000;
    private const long MaxPauseInterval = 5_000_000;
    private const long MaxCheckDelay = 1_000_000;

    // With a small memory limit, a script pauses sooner: after one instruction for this many bytes of the limit.
    private const int LimitBytesPerInstruction = 50;

    // The cost of a count hook, of allocating and freeing a block, of a collection, and of each block that survives it.
    private const int HookCost = 6;
    private const int BlockCost = 8;
    private const int CollectionCost = 20_000;
    private const int SurvivorCost = 3;

    // The bytes of a large block cost more, because the system must first supply its pages.
    private const int SmallBlockBytesPerInstruction = 32;
    private const int LargeBlockBytesPerInstruction = 12;
    private const long LargeBlock = 1 << 20;

    // A chain of __call metamethods is ended once it has this many links.
    private const int MaxCallLinks = 16;

    private readonly LuaHeap _heap;
    private readonly Func<bool> _poll;
    private readonly Func<bool> _pause;
    private readonly MeteredAllocator _allocator;
    private readonly SampleSchedule _samples = new();

    // Attach sets these, because the Lua state can be created only once its allocator exists.
    private InstructionCost _costs = null!;
    private ScriptThreads _threads = null!;
    private LuaCollector _collector = null!;

    private long _instructionLimit;
    private long _checkAtWork; // the value of Used at which the periodic check is due
    private long _pauseInterval;
    private long _pauseAtWork;

    // The script's blocks, including its garbage.
    private long _heldBytes;
    private long _heldBlocks;
    private long _memoryLimit;

    // The size of the allocation that Lua is expected to retry after a collection, or 0.
    private nuint _refusedSize;

    /// <param name="heap">Supplies the blocks.</param>
    /// <param name="poll">Called often. Returns false to stop the script.</param>
    /// <param name="pause">Called at the same points on all nodes. Returns false to stop the script.</param>
    public WorkMeter(LuaHeap heap, Func<bool> poll, Func<bool> pause)
    {
        _heap = heap;
        _poll = poll;
        _pause = pause;
        _allocator = new MeteredAllocator(heap, this);
    }

    /// <summary>The allocator function (lua_Alloc).</summary>
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> Allocator => MeteredAllocator.Function;

    /// <summary>The allocator's user data pointer.</summary>
    public nint Data => _allocator.Data;

    /// <summary>The work of the running script, in instructions.</summary>
    public long Used { get; private set; }

    /// <summary>Whether the script must not do anything more.</summary>
    public bool IsStopping { get; private set; }

    /// <summary>Whether the script was stopped because its own blocks exceed the limit.</summary>
    public bool IsOutOfMemory { get; private set; }

    /// <summary>Whether all that survived the last collection exceeds the limit. It differs between nodes.</summary>
    public bool IsLocalHeapOverLimit => _collector.LocalHeapGrowth > _memoryLimit;

    /// <summary>While set, new blocks do not count, because their number depends on earlier scripts.</summary>
    public bool IsCompiling { get; set; }

    /// <summary>
    /// The addresses of the Lua functions that implement '%' and '^', which are single instructions in Redis. Only a
    /// third of their instructions are charged. A higher charge would stop scripts that are short in Redis, and a lower
    /// one would let endless scripts run longer.
    /// </summary>
    public (long Modulo, long Power) Operators { get; set; }

    private bool IsAwaitingRetry => _refusedSize != 0;

    // The limit applies to what survives a collection. Until then, the script may hold a quarter more.
    private long LimitWithGarbage => _memoryLimit + _memoryLimit / 4;

    /// <summary>Takes over the collector of a state whose standard libraries are open.</summary>
    public void Attach(LuaThread main, LuaThread script)
    {
        LuaInternals internals = new(main);
        _costs = new InstructionCost(internals, _allocator.IsOwnString);
        _threads = new ScriptThreads(main.Handle, script.State, internals, _costs);
        _collector = new LuaCollector(main.Handle, _heap);

        // Lua's own schedule of collections depends on earlier scripts, which differ between nodes.
        _ = LuaApi.lua_gc(main.Handle, LuaApi.StopCollector);
    }

    /// <summary>Call before the arguments of a script are pushed.</summary>
    public void BeginArguments() => _allocator.BeginArguments();

    /// <summary>Resets the counters, and sets the script's limits in instructions and bytes.</summary>
    public void BeginRun(long instructions, long memory)
    {
        _allocator.BeginRun();
        Used = 0;
        _instructionLimit = instructions;
        _checkAtWork = CheckInterval;
        _heldBytes = 0;
        _heldBlocks = 0;
        _memoryLimit = Math.Min(memory, long.MaxValue / 2);
        _refusedSize = 0;
        _pauseInterval = Math.Min(MaxPauseInterval, memory / LimitBytesPerInstruction);
        _pauseAtWork = _pauseInterval;
        _samples.BeginScript();
        IsStopping = false;
        IsOutOfMemory = false;
        IsCompiling = false;
        _collector.BeginScript(_memoryLimit);
    }

    /// <summary>Call when the script has returned, failed or yielded. Returns false if it was stopped.</summary>
    public bool EndRun()
    {
        _allocator.EndRun();
        _threads.EnableCallMetamethods(); // undoes EndLongCallChain
        if (IsAwaitingRetry && !IsStopping)
            IsOutOfMemory = true; // the script ended on a refused allocation that Lua did not retry
        return !IsStopping && !IsOutOfMemory;
    }

    /// <summary>Restores the initial stack of the script thread, and collects garbage if enough has built up.</summary>
    public void Reset(bool hasReturned)
    {
        if (!hasReturned || !_threads.HasInitialStackSize)
        {
            Stop(); // unwinding calls the __close of an unfinished 'for', which must not run after its script
            _threads.RestoreInitialStack();
        }

        _threads.ClearStack();
        _collector.CollectBetweenScripts();
    }

    /// <summary>Charges work, and collects or pauses if that is due. Returns false if the script must stop.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TrySpend(long instructions)
    {
        Used += instructions;
        return Used < _checkAtWork || RunPeriodicCheck();
    }

    /// <summary>
    /// Checks beforehand that a managed function may allocate this much, because the allocator cannot refuse a managed
    /// caller. Collects garbage if necessary. Returns false if the script must stop.
    /// </summary>
    public bool TryReserve(long bytes)
    {
        if (_heldBytes + bytes <= LimitWithGarbage)
            return true;
        _collector.CollectAll();
        return TryContinueAfterCollection(bytes);
    }

    /// <summary>Makes the count hook stop the script at the next instruction of each of its running threads.</summary>
    public void Stop()
    {
        IsStopping = true;
        CheckAtNextInstruction(resizedBlock: 0);
    }

    /// <summary>
    /// The count hook. Charges for the instructions since its last call, and estimates what their operands cost by
    /// sampling the next one. Returns false if the script must stop.
    /// </summary>
    public bool OnCount(LuaStack* thread)
    {
        _threads.EnableCallMetamethods(); // undoes EndLongCallChain
        int executed = thread->HookInterval;
        long sampleCost = IsStopping ? 0 : _costs.OfNext(thread);
        int forInstructions = IsInOperator(thread) ? executed / 3 : executed;
        long forOperands = SampleSchedule.Extrapolate(sampleCost, executed);
        if (!TrySpend(forInstructions + HookCost + forOperands))
            return false;

        _samples.ScheduleNext(thread, sampleCost, executed);
        return true;
    }

    /// <summary>Schedules the first count hook of a coroutine.</summary>
    public void OnNewCoroutine(LuaStack* thread) => _samples.ScheduleFirst(thread);

    /// <inheritdoc cref="InstructionCost.OfLookup"/>
    public long CostOfLookup(LuaTable* table, LuaSlot key) => _costs.OfLookup(table, key);

    /// <summary>Charges a block to the script. Returns false to fail the allocation.</summary>
    /// <param name="resizedBlock">The block's present address, or 0 if it is new.</param>
    /// <param name="size">The block's new size.</param>
    /// <param name="growth">The part of that size which is not counted yet.</param>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TryCountBlock(nint resizedBlock, nuint size, long growth)
    {
        bool isAtLimit = _heldBytes + growth > LimitWithGarbage || IsAwaitingRetry;
        if (isAtLimit && growth > 0 && !TryAdmitAtLimit(resizedBlock, size, growth))
            return false;
        _heldBytes += (long)size;
        _heldBlocks++;
        Used += BlockCost + CostOfBytes((long)size);

        bool isCheckUrgent = _collector.IsDueByBytes(_heldBytes) || Used - _checkAtWork > MaxCheckDelay;
        if (growth > 0 && isCheckUrgent)
            CheckAtNextInstruction(resizedBlock);
        return true;
    }

    public void UncountBlock(nuint size)
    {
        _heldBytes -= (long)size;
        _heldBlocks--;
    }

    public void OnNewString(nuint size) => _samples.OnNewString((long)size);

    /// <summary>Charges for a growing block if it is the stack of a running thread.</summary>
    public void ChargeIfStack(nint block, nuint size)
    {
        LuaStack* thread = _threads.FindThreadWithStack(block);
        if (thread == null)
            return;
        Used += (long)size / 4; // also covers the thread's CallInfos, whose blocks are not counted
        EndLongCallChain(thread, block);
    }

    public void Dispose() => _allocator.Dispose();

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static long CostOfBytes(long size) =>
        size < LargeBlock ? size / SmallBlockBytesPerInstruction : size / LargeBlockBytesPerInstruction;

    private bool IsInOperator(LuaStack* thread)
    {
        long functionAddress = thread->Call->Function->Bits;
        return functionAddress == Operators.Modulo || functionAddress == Operators.Power;
    }

    /// <summary>Returns false if the script must stop.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private bool RunPeriodicCheck()
    {
        if (IsStopping)
            return false;

        // A refusal that is still pending is final, because Lua does not retry the allocation of a stack or a buffer.
        IsOutOfMemory = IsAwaitingRetry;
        bool isWithinLimits = !IsOutOfMemory && Used < _instructionLimit;
        bool continues = isWithinLimits && CollectIfDue() && _poll() && PauseIfDue();
        if (continues)
            _checkAtWork = Used + CheckInterval;
        else
            Stop();
        return continues;
    }

    /// <summary>Returns false if the script must stop.</summary>
    private bool CollectIfDue()
    {
        bool isDue = _collector.IsDueByBytes(_heldBytes) || _collector.IsDueByWork(Used);
        if (!isDue)
            return true;
        _collector.CollectAll();
        return TryContinueAfterCollection(wantedBytes: 0);
    }

    /// <summary>Returns false if the script must stop.</summary>
    private bool PauseIfDue()
    {
        if (Used < _pauseAtWork)
            return true;
        _pauseAtWork = Used + _pauseInterval;
        return _pause();
    }

    /// <summary>
    /// Charges for the collection that has just run, and schedules the next. If the wanted bytes still do not fit,
    /// stops the script and returns false.
    /// </summary>
    private bool TryContinueAfterCollection(long wantedBytes, nint resizedBlock = 0)
    {
        Used += CollectionCost + _heldBlocks * SurvivorCost;
        _collector.ScheduleNext(_heldBytes, Used, _memoryLimit);
        if (_heldBytes + wantedBytes <= _memoryLimit)
            return true;
        if (!IsStopping) // an earlier reason to stop prevails
            IsOutOfMemory = true;
        IsStopping = true;
        CheckAtNextInstruction(resizedBlock);
        return false;
    }

    /// <param name="resizedBlock">The block that Lua is resizing, or 0. It may be a stack, and is not read.</param>
    private void CheckAtNextInstruction(nint resizedBlock)
    {
        _checkAtWork = 0;
        _threads.HookNextInstruction(resizedBlock);
    }

    /// <summary>
    /// Refuses the first attempt at an allocation, which makes Lua collect garbage and retry once. The retry,
    /// recognized by its size, succeeds if the block then fits.
    /// </summary>
    private bool TryAdmitAtLimit(nint resizedBlock, nuint size, long growth)
    {
        if (!_heap.CanRefuse) // managed code is allocating (see TryReserve)
            return true;

        bool isRetry = _refusedSize == size;
        if (isRetry)
        {
            _refusedSize = 0;
            return TryContinueAfterCollection(growth, resizedBlock);
        }

        _refusedSize = size;
        CheckAtNextInstruction(resizedBlock);
        return false;
    }

    /// <summary>
    /// Lua follows a chain of __call within one instruction, without a limit, and adds an argument for each link. The
    /// only sign of that is a growing stack. Hiding __call until the next hook ends the chain with Lua 5.1's error.
    /// </summary>
    private void EndLongCallChain(LuaStack* thread, nint block)
    {
        long links = _threads.CountCallLinks(thread, block);
        if (links < MaxCallLinks)
            return;
        Used += links * links / 16; // each link has moved all arguments
        _threads.DisableCallMetamethods();
        CheckAtNextInstruction(block);
    }
}
