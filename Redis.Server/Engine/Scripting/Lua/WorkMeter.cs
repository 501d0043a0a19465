using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Enforces a script's limits on work and memory, from <see cref="Formats.GroupVersion.ScriptCosts"/> on. It is Lua's
/// allocator, serves its instruction-count hook, and runs its garbage collector. Every count follows from the script's
/// own steps, so all nodes collect, pause and stop at the same points.
/// </summary>
/// <remarks>
/// <para>
/// Work is counted in instructions. Allocations and library functions are charged by their size. The count hook charges
/// for the instructions themselves, and takes one as a "sample" of what operands cost (<see cref="InstructionCost"/>).
/// After every CheckInterval of work, Check enforces the limits, collects garbage if that is due, and far
/// more rarely "pauses": the script then waits until the leader has decided whether it may continue.
/// </para>
/// <para>
/// A collection can change the order of pairs(), so Lua's own schedule, which depends on earlier scripts, is off.
/// </para>
/// <para>
/// All scripts share one heap, so each allocated block ends with its "owner": the number of the script that allocated
/// it. The running script's blocks decide IsOutOfMemory, on which all nodes agree. Short strings and call frames
/// (CallInfo) are left out, because Lua may reuse those of earlier scripts. They show only in IsLocalHeapOverLimit, by
/// which the leader decides at a pause.
/// </para>
/// <para>For each script, call BeginArguments, BeginRun, EndRun and Reset, in that order.</para>
/// </remarks>
internal sealed unsafe class WorkMeter : IDisposable
{
    // The mean number of instructions between two samples. A fixed number could miss the same instruction of a loop.
    private const int SampleInterval = 1000;

    // With long strings, samples follow each other so closely that at most about this much is compared between two.
    private const long BytesPerSample = 256 << 20;
    private const int MinSampleInterval = 16;

    // A sample's cost is multiplied by the number of instructions since the last sample. The product is capped at this
    // value, or at the sample's own cost if that is higher.
    private const long MaxEstimate = 100_000;
    private const int HookCost = 6;

    // These three intervals are in instructions.
    private const int CheckInterval = 1000;
    private const long MaxPauseInterval = 5_000_000;
    private const long MinCollectionInterval = 1_000_000;

    // With a small memory limit, a script pauses sooner: after one instruction for this many bytes of the limit.
    private const int LimitBytesPerInstruction = 50;

    // The cost of allocating and freeing a block, of a collection, and of each block that survives it.
    private const int BlockCost = 8;
    private const int CollectionCost = 20_000;
    private const int SurvivorCost = 3;

    // The bytes of a large block cost more, because the system must first supply its pages.
    private const int SmallBlockBytesPerInstruction = 32;
    private const int LargeBlockBytesPerInstruction = 12;
    private const long LargeBlock = 1 << 20;

    // A block's owner is the number of a script, which is positive, or one of these two values, which count for no
    // script. A script that resizes an Uncounted block becomes its owner, whereas OwnedByState never changes.
    private const long OwnedByState = 0;
    private const long Uncounted = -1;
    private const int OwnerSize = sizeof(long);

    // Every script begins with a stack of this many slots, so that it grows at the same points on all nodes.
    private const int InitialSlots = 250;

    // EndLongCallChain ends a chain of __call metamethods that has at least this many links.
    private const int MaxCallHandlers = 16;
    private const int MaxNestedCoroutines = 200; // LUAI_MAXCCALLS

    private readonly LuaHeap _heap;
    private readonly Func<bool> _poll;
    private readonly Func<bool> _pause;
    private GCHandle<WorkMeter> _self;
    private LuaInternals _internals = null!;
    private InstructionCost _costs = null!;
    private RemovedKeys? _removedKeys; // null before GroupVersion.IsolatedScripts
    private bool _keepsOwners;
    private bool _isIncremental;
    private nint _main; // the main Lua thread
    private LuaStack* _script; // the Lua thread (lua_State) on which scripts run
    private long _stackSize; // its number of slots when a script begins

    // OwnedByState between scripts, Uncounted from BeginArguments, and the script's number from BeginRun to EndRun.
    private long _newBlockOwner;
    private long _scriptNumber; // of the running or last script

    private long _instructionLimit;
    private long _nextCheck; // the value of Used at which Check is due
    private long _pauseInterval;
    private long _nextPause; // likewise a value of Used

    private uint _random;
    private int _sampleInterval; // SampleInterval, or less once the script has created a long string

    // After an expensive sample: the shorter interval, and the number of instructions for which it holds.
    private int _shortInterval;
    private long _shortIntervalLeft;

    // The script's blocks, including its garbage.
    private long _heldBytes;
    private long _heldBlocks;
    private long _survivingBlocks;

    // A collection is due when either of these is reached by _heldBytes or by Used.
    private long _collectAtBytes;
    private long _collectAtWork;

    // The size of the allocation that Lua is expected to retry after a collection, or 0.
    private nuint _refusedSize;

    // The real size of the heap: at the script's start, after its last collection, and after the last one between
    // scripts.
    private long _heapAtStart;
    private long _heapAfterCollection;
    private long _heapBetweenScripts;

    // An estimate of the bytes that outlive scripts, from the last full collection between them.
    private long _permanentHeap;

    /// <param name="heap">Supplies the blocks.</param>
    /// <param name="poll">Called often. Returns false to stop the script.</param>
    /// <param name="pause">Called at the same points on all nodes. Returns false to stop the script.</param>
    public WorkMeter(LuaHeap heap, Func<bool> poll, Func<bool> pause)
    {
        _heap = heap;
        _poll = poll;
        _pause = pause;
        _self = new GCHandle<WorkMeter>(this);
    }

    /// <summary>The allocator function (lua_Alloc).</summary>
    public static delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> Allocator => &Allocate;

    /// <summary>The allocator's user data pointer.</summary>
    public nint Data => GCHandle<WorkMeter>.ToIntPtr(_self);

    /// <summary>The work of the running script, in instructions.</summary>
    public long Used { get; private set; }

    /// <summary>Whether the script must not do anything more.</summary>
    public bool IsStopping { get; private set; }

    /// <summary>Whether the script was stopped because its own blocks exceed the limit.</summary>
    public bool IsOutOfMemory { get; private set; }

    /// <summary>Whether all that survived the last collection exceeds the limit. It differs between nodes.</summary>
    public bool IsLocalHeapOverLimit => _heapAfterCollection - _heapAtStart > MemoryLimit;

    /// <summary>While set, new blocks do not count, because their number depends on earlier scripts.</summary>
    public bool IsCompiling { get; set; }

    /// <summary>
    /// The addresses of the Lua functions that implement '%' and '^', which are single instructions in Redis. Only a
    /// third of their instructions are charged. A higher charge would stop scripts that are short in Redis, and a lower
    /// one would let endless scripts run longer.
    /// </summary>
    public (long Modulo, long Power) Operators { get; set; }

    /// <summary>The bytes that the running script may hold, without garbage.</summary>
    public long MemoryLimit { get; set; }

    // The limit for _heldBytes while it includes garbage. After a collection, MemoryLimit applies.
    private long Ceiling => MemoryLimit + MemoryLimit / 4;

    /// <summary>Takes over the collector of a state whose standard libraries are open.</summary>
    public void Attach(LuaThread main, LuaThread script, bool isIsolated)
    {
        _removedKeys = isIsolated ? new RemovedKeys(main, _heap) : null;
        _main = main.Handle;
        _script = script.State;
        _internals = new LuaInternals(main);
        _costs = new InstructionCost(_internals, IsOwnString);
        _ = LuaApi.lua_gc(_main, LuaApi.StopCollector);
    }

    /// <summary>Call before the arguments of a script are pushed.</summary>
    public void BeginArguments() => _newBlockOwner = Uncounted;

    /// <summary>Resets the counters, and sets the script's limits in instructions and bytes.</summary>
    public void BeginRun(long instructions, long memory)
    {
        // Without BeginArguments, this is setup code, whose blocks belong to the state.
        if (_newBlockOwner != OwnedByState)
            _newBlockOwner = ++_scriptNumber;

        Used = 0;
        _instructionLimit = instructions;
        _nextCheck = CheckInterval;
        _heldBytes = 0;
        _heldBlocks = 0;
        MemoryLimit = Math.Min(memory, long.MaxValue / 2);
        _refusedSize = 0;
        _pauseInterval = Math.Min(MaxPauseInterval, memory / LimitBytesPerInstruction);
        _nextPause = _pauseInterval;
        _random = 0;
        _sampleInterval = SampleInterval;
        _shortIntervalLeft = 0;
        IsStopping = false;
        IsOutOfMemory = false;
        IsCompiling = false;
        _heapAtStart = _heap.Used;
        ScheduleCollection();
    }

    /// <summary>Lets the running script do any amount of work. It still pauses, and its memory stays limited.</summary>
    public void LiftInstructionLimit() => _instructionLimit = long.MaxValue;

    /// <summary>Call when the script has returned, failed or yielded. Returns false if it was stopped.</summary>
    public bool EndRun()
    {
        _newBlockOwner = OwnedByState;
        _removedKeys?.AfterCollection(); // in case Lua has not retried a refused allocation
        _internals.HideCallHandlers(false); // undoes EndLongCallChain
        IsOutOfMemory |= _refusedSize != 0 && !IsStopping; // it ended on a refusal that Lua did not retry
        return !IsStopping && !IsOutOfMemory;
    }

    /// <summary>Restores the initial stack of the script thread, and collects garbage if enough has built up.</summary>
    public void Reset(bool hasReturned)
    {
        LuaThread script = new((nint)_script);
        if (!hasReturned || _script->Size != _stackSize)
        {
            Stop(); // closing calls the __close of an unfinished 'for', which must not run after its script
            _ = LuaApi.lua_closethread(script.Handle, _main);
            script.Top = 0;
            script.TryReserve(InitialSlots);
            _stackSize = _script->Size;
        }

        script.Top = 0;
        if (_isIncremental)
            _ = LuaApi.lua_gc(_main, LuaApi.CollectByGenerations, 0, 0);
        _isIncremental = false;
        CollectBetweenScripts();
    }

    /// <summary>Runs a minor collection if the heap has grown by a fifth, and a full one if it has doubled.</summary>
    private void CollectBetweenScripts()
    {
        const long MinGarbage = 64 << 10;
        bool hasLittleGarbage = _heap.Used - _heapBetweenScripts < Math.Max(MinGarbage, _permanentHeap / 5);
        if (hasLittleGarbage && _heap.Used < 2 * _permanentHeap)
            return;

        // The collector is generational only on Linux (LuaMachine.CompleteSetup).
        if (OperatingSystem.IsLinux())
            _ = LuaApi.lua_gc(_main, LuaApi.CollectStep, 0, 0);
        if (_heap.Used >= 2 * _permanentHeap)
        {
            _ = LuaApi.lua_gc(_main, LuaApi.CollectAll);

            // The last script's arguments survive, but are not permanent. So the estimate at most doubles, and a much
            // larger heap is collected again after the next script.
            _permanentHeap = Math.Min(_heap.Used, Math.Max(2 * _permanentHeap, LargeBlock));
        }

        _heapBetweenScripts = _heap.Used;
    }

    /// <summary>Charges work, and collects or pauses if that is due. Returns false if the script must stop.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public bool TrySpend(long instructions)
    {
        Used += instructions;
        return Used < _nextCheck || Check();
    }

    /// <summary>
    /// Checks beforehand that a managed function may allocate this much, because the allocator cannot refuse a managed
    /// caller. Collects garbage if necessary. Returns false if the script must stop.
    /// </summary>
    public bool TryReserve(long bytes)
    {
        if (_heldBytes + bytes <= Ceiling)
            return true;
        Collect();
        return TryContinueAfterCollection(bytes);
    }

    /// <summary>Makes the count hook stop the script at the next instruction of each of its running threads.</summary>
    public void Stop()
    {
        IsStopping = true;
        HookNextInstruction(movingStack: 0);
    }

    /// <summary>Charges for the instructions since the last hook. Returns false if the script must stop.</summary>
    public bool OnCount(LuaStack* thread)
    {
        _internals.HideCallHandlers(false); // undoes EndLongCallChain

        // Lua calls the hook when HookCountdown, which runs down from HookInterval, reaches zero.
        int executed = thread->HookInterval;
        // The next instruction is the sample: the cost of its operands stands for that of all the executed ones.
        long cost = IsStopping ? 0 : _costs.OfNext(thread);
        long function = thread->Call->Function->Bits; // the address of the running function
        bool isInOperator = function == Operators.Modulo || function == Operators.Power;
        int forInstructions = isInOperator ? executed / 3 : executed;
        long forOperands = Math.Min(cost * executed, Math.Max(cost, MaxEstimate));
        if (!TrySpend(forInstructions + HookCost + forOperands))
            return false;

        _shortIntervalLeft -= executed;
        if (cost * _sampleInterval > MaxEstimate)
            SampleMoreOften(cost);

        thread->HookInterval = Draw(2 * CurrentSampleInterval - 1); // CurrentSampleInterval on average
        thread->HookCountdown = thread->HookInterval;
        return true;
    }

    /// <summary>Shortens the interval for a while, so that MaxEstimate does not cap samples of this cost.</summary>
    private void SampleMoreOften(long cost)
    {
        const int MinSamples = 64;
        int wanted = (int)Math.Max(MaxEstimate / cost, 1);
        _shortInterval = _shortIntervalLeft > 0 ? Math.Min(_shortInterval, wanted) : wanted;
        _shortIntervalLeft = Math.Max(_shortIntervalLeft, Math.Max(cost / 2, MinSamples * wanted));
    }

    /// <summary>
    /// Schedules the first hook of a coroutine. Each coroutine has its own countdown, so a short one would never be
    /// charged. Its first hook therefore comes at a random point of the interval, but charges all of it.
    /// </summary>
    public void OnNewCoroutine(LuaStack* thread)
    {
        thread->HookInterval = CurrentSampleInterval;
        thread->HookCountdown = Draw(thread->HookInterval);
    }

    /// <inheritdoc cref="InstructionCost.OfLookup"/>
    public long CostOfLookup(LuaTable* table, LuaSlot key) => _costs.OfLookup(table, key);

    public void Dispose() => _self.Dispose();

    private int CurrentSampleInterval =>
        _shortIntervalLeft > 0 ? Math.Min(_shortInterval, _sampleInterval) : _sampleInterval;

    /// <summary>A number from 1 to <paramref name="max"/>. Every script gets the same sequence.</summary>
    private int Draw(int max)
    {
        _random = _random * 1664525 + 1013904223; // a linear congruential generator
        return 1 + (int)((ulong)_random * (uint)max >> 32);
    }

    [MethodImpl(MethodImplOptions.NoInlining)]
    private bool Check()
    {
        if (IsStopping)
            return false;

        // A refusal that is still pending is final, because Lua does not retry the allocation of a stack or a buffer.
        IsOutOfMemory = _refusedSize != 0;
        bool isWithinLimits = !IsOutOfMemory && Used < _instructionLimit;
        bool continues = isWithinLimits && CollectIfDue() && _poll() && PauseIfDue();
        if (continues)
            _nextCheck = Used + CheckInterval;
        else
            Stop();
        return continues;
    }

    /// <summary>Returns false if the script must stop.</summary>
    private bool CollectIfDue()
    {
        if (_heldBytes < _collectAtBytes && Used < _collectAtWork)
            return true;
        Collect();
        return TryContinueAfterCollection(wanted: 0);
    }

    private void Collect()
    {
        const int ManyBlocks = 10_000;
        _removedKeys?.BeforeCollection();

        // Outside generational mode, a full collection takes one pass less over all objects, which offsets that one.
        if (_removedKeys is not null && _survivingBlocks > ManyBlocks && OperatingSystem.IsLinux())
        {
            _ = LuaApi.lua_gc(_main, LuaApi.CollectIncrementally, 0, 0, 0);
            _isIncremental = true;
        }

        // Lua also shrinks the stack of a coroutine that an earlier script has left, which this one must not pay for.
        _keepsOwners = _removedKeys is not null;
        _ = LuaApi.lua_gc(_main, LuaApi.CollectAll);
        _keepsOwners = false;
    }

    /// <summary>Returns false if the script must stop.</summary>
    private bool PauseIfDue()
    {
        if (Used < _nextPause)
            return true;
        _nextPause = Used + _pauseInterval;
        return _pause();
    }

    /// <summary>
    /// Charges for the collection that has just run, and schedules the next. If the wanted bytes still do not fit,
    /// stops the script and returns false.
    /// </summary>
    private bool TryContinueAfterCollection(long wanted, nint movingStack = 0)
    {
        _removedKeys?.AfterCollection();
        Used += CollectionCost + _heldBlocks * SurvivorCost;
        ScheduleCollection();
        if (_heldBytes + wanted <= MemoryLimit)
            return true;
        IsOutOfMemory |= !IsStopping; // an earlier reason to stop prevails
        IsStopping = true;
        HookNextInstruction(movingStack);
        return false;
    }

    /// <summary>Garbage may grow as large as the data, so that collections take a fixed share of the time.</summary>
    private void ScheduleCollection()
    {
        long least = Math.Clamp(MemoryLimit / 16, 256 << 10, 4 << 20);
        long garbage = Math.Max(least, Math.Min(_heldBytes, MemoryLimit / 4));
        _collectAtBytes = _heldBytes + garbage;

        // _heldBytes leaves out short strings, so work alone must also lead to a collection.
        _collectAtWork = Used + Math.Max(MinCollectionInterval, garbage / 2);
        _heapAfterCollection = _heap.Used;
        _survivingBlocks = _heldBlocks;
    }

    /// <summary>Forces a hook and a check, in the script's thread and in the coroutines that it waits for.</summary>
    /// <param name="movingStack">The block being resized, or 0. If it is a stack, its frames cannot be read.</param>
    private void HookNextInstruction(nint movingStack)
    {
        _nextCheck = 0;
        LuaStack* thread = _script;
        for (int depth = 0; thread != null && depth < MaxNestedCoroutines; depth++)
        {
            // OnCount charges the interval, so reduce it to the instructions that will have run by then.
            thread->HookInterval -= thread->HookCountdown - 1;
            thread->HookCountdown = 1;
            thread = (nint)thread->Bottom == movingStack ? null : _internals.ResumedBy(thread);
        }
    }

    /// <summary>Whether the running script owns this string's block.</summary>
    private bool IsOwnString(LuaSlot text)
    {
        int blockSize = sizeof(LuaText) + text.Text.Length + 1; // with the terminating zero
        return OwnerOf((nint)text.Bits, (nuint)blockSize) == _scriptNumber;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool IsScript(long owner) => owner > 0;

    private static ref long OwnerOf(nint block, nuint size) => ref *(long*)(block + (nint)size);

    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static nint Allocate(nint data, nint block, nuint oldSize, nuint newSize)
    {
        WorkMeter meter = GCHandle<WorkMeter>.FromIntPtr(data).Target;

        // For a new block, Lua passes the object's type tag in place of the old size.
        if (newSize > 0)
            return block == 0 ? meter.AllocateNew(kind: oldSize, newSize) : meter.Resize(block, oldSize, newSize);
        if (block != 0)
        {
            if (IsScript(meter._newBlockOwner))
                meter.Uncount(OwnerOf(block, oldSize), oldSize);
            if (meter._removedKeys?.TryDeferFree(block, oldSize + OwnerSize) != true)
                meter._heap.Free(block, oldSize + OwnerSize);
        }

        return 0;
    }

    /// <summary>Subtracts a block from the script's memory, if the script owns it.</summary>
    private void Uncount(long owner, nuint size)
    {
        if (owner != _scriptNumber || owner == OwnedByState)
            return;
        _heldBytes -= (long)size;
        _heldBlocks--;
    }

    private nint AllocateNew(nuint kind, nuint size)
    {
        bool isShortString = kind == LuaHeap.String && size <= LuaHeap.MaxShortStringSize;
        bool isCallInfo = kind == 0 && size == (nuint)sizeof(LuaCall); // kind 0: the block is no Lua object
        long owner = isShortString || isCallInfo || IsCompiling ? Uncounted : _newBlockOwner;
        if (IsScript(owner) && !TryCount(block: 0, size, growth: (long)size))
            return 0;
        // Comparing a long string is expensive, so sample more often from now on.
        if (IsScript(owner) && kind == LuaHeap.String && (long)size > BytesPerSample / SampleInterval)
            _sampleInterval = (int)Math.Clamp(BytesPerSample / (long)size, MinSampleInterval, _sampleInterval);
        nint block = _heap.Allocate(kind, size + OwnerSize);
        if (block != 0)
            OwnerOf(block, size) = owner;
        return block;
    }

    private nint Resize(nint block, nuint oldSize, nuint newSize)
    {
        long oldOwner = OwnerOf(block, oldSize);
        bool staysUncounted = _keepsOwners && oldOwner != _scriptNumber;
        long resizer = IsCompiling || staysUncounted ? Uncounted : _newBlockOwner;
        long owner = oldOwner == OwnedByState ? OwnedByState : resizer;
        if (IsScript(_newBlockOwner) && newSize > oldSize)
            ChargeIfStack(block, newSize);
        long alreadyCounted = oldOwner == owner ? (long)oldSize : 0;
        if (IsScript(owner) && !TryCount(block, newSize, growth: (long)newSize - alreadyCounted))
            return 0;
        Uncount(oldOwner, oldSize); // TryCount adds the whole new size, and not the growth
        block = _heap.Resize(block, oldSize + OwnerSize, newSize + OwnerSize);
        OwnerOf(block, newSize) = owner;
        return block;
    }

    /// <summary>
    /// Charges a block to the script. Returns false to fail the allocation, after which Lua collects and retries once.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool TryCount(nint block, nuint size, long growth)
    {
        // A retry goes to TryExceedCeiling even if it now fits, so that the refusal is cleared.
        bool isAtLimit = _heldBytes + growth > Ceiling || _refusedSize != 0;
        if (isAtLimit && growth > 0 && !TryExceedCeiling(block, size, growth))
            return false;
        _heldBytes += (long)size;
        _heldBlocks++;
        Used += BlockCost + ((long)size < LargeBlock
            ? (long)size / SmallBlockBytesPerInstruction
            : (long)size / LargeBlockBytesPerInstruction);

        // Do not wait for the regular hook if a collection is due, or allocations have made the check long overdue.
        bool isCheckUrgent = _heldBytes >= _collectAtBytes || Used - _nextCheck > MinCollectionInterval;
        if (growth > 0 && isCheckUrgent)
            HookNextInstruction(block);
        return true;
    }

    /// <summary>
    /// Decides about an allocation above the ceiling. The first attempt is refused, which makes Lua collect garbage.
    /// The retry, recognized by its size, succeeds if the block then fits.
    /// </summary>
    private bool TryExceedCeiling(nint block, nuint size, long growth)
    {
        if (!_heap.CanRefuse) // managed code is allocating (see TryReserve)
            return true;
        if (_refusedSize != size)
        {
            _refusedSize = size;
            _removedKeys?.BeforeCollection();
            HookNextInstruction(block);
            return false;
        }

        _refusedSize = 0;
        return TryContinueAfterCollection(growth, block);
    }

    /// <summary>Charges for a growing block if it is the stack of a running thread.</summary>
    private void ChargeIfStack(nint block, nuint size)
    {
        LuaStack* thread = FindThreadWithStack(block);
        if (thread == null)
            return;
        Used += (long)size / 4; // also covers the thread's CallInfos, whose blocks are not counted
        EndLongCallChain(thread, block);
    }

    /// <summary>
    /// Lua follows a chain of __call within one instruction, without a limit, and adds an argument for each link. The
    /// only sign of that is a growing stack. Hiding __call until the next hook ends the chain with Lua 5.1's error.
    /// </summary>
    private void EndLongCallChain(LuaStack* thread, nint block)
    {
        long links = CountCallLinks(thread, block);
        if (links < MaxCallHandlers)
            return;
        Used += links * links / 16; // each link has moved all arguments
        _internals.HideCallHandlers(true);
        HookNextInstruction(block);
    }

    /// <summary>Returns the running thread whose stack is this block, or null.</summary>
    private LuaStack* FindThreadWithStack(nint block)
    {
        LuaStack* thread = _script;
        for (int depth = 0; thread != null && (nint)thread->Bottom != block; depth++)
            thread = depth < MaxNestedCoroutines ? _internals.ResumedBy(thread) : null;
        return thread;
    }

    /// <summary>Counts the tables in the current frame that are the __call of the value after them.</summary>
    private long CountCallLinks(LuaStack* thread, nint block)
    {
        // While a stack moves, Lua keeps offsets in place of the pointers into it.
        LuaSlot* slot = (LuaSlot*)(block + (nint)thread->Call->Function);
        LuaSlot* top = (LuaSlot*)(block + (nint)thread->Free);
        long links = 0;
        for (; slot + 1 < top; slot++)
        {
            if (slot->Type == LuaType.Table && _costs.CallHandlerOf(slot[1]) is { Type: LuaType.Table } handler
                && handler.Bits == slot->Bits)
            {
                links++;
            }
        }

        return links;
    }
}
