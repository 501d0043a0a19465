using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// A managed function that Lua can call. It reads its arguments from the stack, pushes its results and returns their
/// count.
/// </summary>
internal delegate int LuaFunction(LuaThread lua);

internal enum LuaOutcome
{
    /// <summary>The script returned. Its results are on the thread's stack.</summary>
    Returned,

    /// <summary>The script raised an error, which is on top of the stack. The call stack is not unwound.</summary>
    Failed,

    /// <summary>The script reached its instruction limit or was stopped by a callback.</summary>
    Stopped,
}

/// <summary>
/// A Lua state with limits on memory and executed instructions. Scripts run in a coroutine, so that the count hook can
/// stop them by yielding. Unlike an error, a yield cannot be caught by pcall and is safe from managed code.
/// </summary>
/// <remarks>
/// <para>
/// Every replica runs the same script and must stop it at the same point. Instruction counts are the same on all
/// replicas, but memory use is not. A script therefore pauses after each fixed amount of work (<see cref="OnPause"/>),
/// and the leader decides for all replicas whether it continues. A failure of this node alone (a node fault) must not
/// become the script's result, so <see cref="Run"/> throws it. For each script, call Begin, Run and Reset.
/// </para>
/// <para>
/// From GroupVersion.ScriptCosts on, the machine is "metered": it leaves all counting to its <see cref="WorkMeter"/>.
/// An "unmetered" machine serves older log entries. It has limits too, but uses the counters of this class, whose way
/// of counting must not change.
/// </para>
/// <para>
/// A Lua error is a longjmp, which must not cross managed frames. A managed function that fails therefore returns two
/// values, ErrorSentinel and the error, and a wrapper written in Lua raises the error. A "direct" function has no
/// wrapper, and <see cref="RaiseOnReturn"/> makes Lua raise its error. A failed allocation is a Lua error too, so the
/// heap may refuse one (CanRefuse) only while Lua code runs.
/// </para>
/// </remarks>
internal sealed unsafe class LuaMachine : IDisposable
{
    /// <summary>The chunk name of Prelude.lua, this server's own Lua code. Error locations skip it.</summary>
    public const string PreludeChunk = "=redis";

    /// <summary>How deep a managed function of a metered machine may recurse, whatever a script sets.</summary>
    public const int MaxNesting = 4000;

    // Instructions between two checks of the limits.
    private const int HookInterval = 1000;

    // UnmeteredWork is measured in bytes: those that the script allocates, plus this many for each instruction. The
    // number stands for an instruction's time and for the small allocations that LuaHeap does not count.
    private const int InstructionBytes = 25;

    // The maximum work between two pauses, regardless of the memory limit: five million instructions.
    private const long MaxWorkBetweenPauses = 5_000_000 * InstructionBytes;

    // If a script grows the heap by more than this, a full collection runs before the next script.
    private const long LargeGarbage = 16 << 20;

    // If a script grows the heap by more than this, its thread's stack may be large, and is shrunk.
    private const long MaxRetainedStack = 64 << 10;

    // A metered machine charges this before every managed call, and an unmetered one only after a direct call.
    private const int ManagedCallCost = 10;

    // The depth of calls up to which catching an error costs nothing extra.
    private const int UnmeteredFreeFrames = 1000;

    // In a metered machine: the cost of catching an error, and of each frame that a managed exception passes.
    private const int CaughtErrorCost = 100;
    private const int ThrowCost = 1000;

    private const int AlwaysAvailableBytes = 256 << 10;
    private const int MaxRaisedResultLength = 512 << 20;

    // A hook that raises an error without a managed frame. Lua passes a hook a lua_Debug, which luaL_error takes for
    // its format string. That is safe: it begins with the int LUA_HOOKCOUNT, which reads as a short string without '%'.
    private static readonly nint RaisingHook = Export("luaL_error");

    private static readonly nint Dispatcher = (nint)(delegate* unmanaged[Cdecl]<nint, int>)&Dispatch;

    private readonly List<(LuaFunction Function, bool IsDirect)> _functions = [];
    private GCHandle<LuaMachine> _self;
    private readonly LuaHeap _heap = new();
    private readonly WorkMeter? _meter;
    private readonly nint _main;
    private readonly Func<bool> _pollAndPauseIfDue;
    private readonly Func<bool> _pause;
    private readonly Action<Exception> _onInternalError;
    private LuaThread _script;

    // Only an unmetered machine needs these six.
    private nint _hookThread; // the Lua thread in which the count hook last ran
    private long _instructionsLeft;
    private long _instructionLimit;
    private long _usedAtStart;
    private long _workBetweenPauses;
    private long _nextPause; // a value of UnmeteredWork

    private long _memoryLimit;
    private bool _isStopping; // if set, a script that ends in an error counts as Stopped, and not as Failed
    private bool _hasReturned;
    private NodeFaultException? _nodeFault;

    public LuaMachine(int version, Action<Exception> onInternalError)
    {
        _onInternalError = onInternalError;
        bool isMetered = version >= GroupVersion.ScriptCosts;
        IsIsolated = version >= GroupVersion.IsolatedScripts;
        _self = new GCHandle<LuaMachine>(this);
        Func<bool> poll = () => OnPoll(), pause = () => OnPause();
        _meter = isMetered ? new WorkMeter(_heap, () => InvokeCallback(poll), () => InvokeCallback(pause)) : null;
        delegate* unmanaged[Cdecl]<nint, nint, nuint, nuint, nint> allocator =
            isMetered ? WorkMeter.Allocator : LuaHeap.UnmeteredAllocator;
        nint data = _meter?.Data ?? _heap.Data;
        _main = LuaApi.lua_newstate(allocator, data);
        HashSeed.SetToZero(_main, (nint)allocator, data);
        if (!LuaStack.MatchesLibrary(Main))
            throw HashSeed.Unexpected();
        _pollAndPauseIfDue = PollAndPauseIfDue;
        _pause = Pause;
        _heap.IsPauseDue = () => UnmeteredWork >= _nextPause;
        _heap.IsOverLimit = () => ScriptMemory > _memoryLimit;
        _heap.PauseForVerdict = () => InvokeCallback(_pause);
        *ExtraSpace(_main) = GCHandle<LuaMachine>.ToIntPtr(_self);
        nint script = LuaApi.lua_newthread(_main); // the main thread's stack keeps it from being collected
        _script = new LuaThread(script);
        foreach (string library in (string[])["base", "string", "table", "math", "coroutine"])
            OpenLibrary(library);
        _meter?.Attach(Main, _script, IsIsolated);
        if (IsIsolated)
            RemoveKeyword("goto"u8);
    }

    /// <summary>Whether work is charged by what it costs (<see cref="GroupVersion.ScriptCosts"/>).</summary>
    public bool IsMetered => _meter is not null;

    public bool IsIsolated { get; }

    /// <summary>
    /// Whether the meter stopped the script for its memory use. That happens identically on every replica, without a
    /// decision by the leader.
    /// </summary>
    public bool IsOutOfMemory => _meter is { IsOutOfMemory: true };

    /// <summary>Whether the script has asked for a result that does not fit, as on every replica.</summary>
    public bool HasRefusedResult { get; private set; }

    /// <summary>The bytes that the running or last script may hold.</summary>
    public long MemoryLimit => _meter?.MemoryLimit ?? _memoryLimit;

    /// <summary>Set while a script compiles a chunk with loadstring, whose allocations the meter ignores.</summary>
    public bool IsCompiling
    {
        get => _meter is { IsCompiling: true };
        set => _meter?.IsCompiling = value;
    }

    /// <summary>The main Lua thread, used for setup. Index 1 of its stack holds the script thread.</summary>
    public LuaThread Main => new(_main);

    public LuaThread Script => _script;

    /// <summary>
    /// A sentinel light userdata. To raise an error, a managed function returns it followed by a message or error
    /// table.
    /// </summary>
    public nint ErrorSentinel => _heap.Data;

    /// <summary>The registry reference of the metatable that <see cref="RaiseOnReturn"/> uses.</summary>
    public int ErrorMetatable { get; set; }

    /// <summary>The size of the Lua heap in bytes. Thread-safe.</summary>
    public long UsedMemory => _heap.Used;

    /// <inheritdoc cref="LuaHeap.OnGrowing"/>
    public Action<long>? OnGrowing { get => _heap.OnGrowing; set => _heap.OnGrowing = value; }

    /// <summary>Called periodically while a script runs. Returns false to stop the script.</summary>
    public Func<bool> OnPoll { get; set; } = () => true;

    /// <summary>
    /// Pauses the script, so that the leader can decide whether it may continue. Called after each fixed amount of work
    /// (instructions and allocations), at the same point on every replica. Returns false to stop the script.
    /// </summary>
    public Func<bool> OnPause { get; set; } = () => true;

    /// <summary>
    /// Whether the script exceeds its memory limit after a garbage collection, which this may run. The result differs
    /// between nodes, so use it only for the decision that the leader proposes in <see cref="OnPause"/>.
    /// </summary>
    public bool IsLocalHeapOverLimit
    {
        get
        {
            if (_meter is not null)
                return _meter.IsLocalHeapOverLimit;
            if (ScriptMemory <= _memoryLimit)
                return false;
            // Collect garbage, unless the script paused inside an allocation (PendingBytes is not 0). In that case Lua
            // has just run a collection itself.
            if (_heap.PendingBytes == 0)
                _ = LuaApi.lua_gc(_hookThread, LuaApi.CollectAll);
            return ScriptMemory > _memoryLimit;
        }
    }

    /// <summary>
    /// Whether a script that must stop where it cannot yield is unwound by errors. Set it only if scripts cannot
    /// install message handlers of their own, because Lua would run those without the count hook.
    /// </summary>
    public bool StopsByErrors { get; set; }

    /// <summary>
    /// Whether work that can end early is charged for what it did, instead of for its worst case
    /// (<see cref="GroupVersion.ActualWork"/>).
    /// </summary>
    public bool ChargesActualWork { get; set; }

    public bool LimitsResultLength { get; set; } = true;

    /// <summary>
    /// The maximum size of an argument or result that a managed function may buffer outside the Lua heap. Identical on
    /// every replica.
    /// </summary>
    public long MaxResultLength =>
        LimitsResultLength ? Math.Max(_memoryLimit, Math.Min(MemoryLimit, MaxRaisedResultLength)) : long.MaxValue;

    /// <summary>Returns the longest result that the managed heap of every replica has space for now.</summary>
    public Func<long>? MeasureBufferLimit { get; set; }

    /// <summary>The instructions charged to the script so far. Identical on every replica.</summary>
    public long InstructionsUsed => _meter?.Used ?? _instructionLimit - _instructionsLeft;

    private int ScannedBytesPerInstruction => ChargesActualWork ? 256 : 8;

    /// <summary>The heap's growth since Run began, including an allocation that waits in a pause.</summary>
    private long ScriptMemory => _heap.Used + _heap.PendingBytes - _usedAtStart;

    private long UnmeteredWork => (_instructionLimit - _instructionsLeft) * InstructionBytes + _heap.Charged;

    public void PushFunction(LuaThread lua, LuaFunction function, bool isDirect = false)
    {
        LuaApi.lua_pushinteger(lua.Handle, _functions.Count);
        _functions.Add((function, isDirect));
        LuaApi.lua_pushcclosure(lua.Handle, Dispatcher, 1);
    }

    /// <summary>Opens a Lua standard library by name and registers it as a global.</summary>
    private void OpenLibrary(string name)
    {
        nint open = Export("luaopen_" + name);
        fixed (byte* text = Encoding.ASCII.GetBytes((name == "base" ? "_G" : name) + '\0'))
            LuaApi.luaL_requiref(_main, text, open, 1);
        Main.Pop();
    }

    private void RemoveKeyword(ReadOnlySpan<byte> word)
    {
        Main.Push(word);
        ((LuaText*)Main.State->At(-1)->Bits)->Keyword = 0;
        Main.Pop();
    }

    private static nint Export(string name) =>
        NativeLibrary.GetExport(NativeLibrary.Load(LuaApi.Library, typeof(LuaApi).Assembly, null), name);

    /// <summary>Compiles Lua 5.4 source and pushes the function. On failure, pushes the error message.</summary>
    public static bool Load(LuaThread lua, ReadOnlySpan<byte> text, string chunk)
    {
        fixed (byte* source = text, name = Encoding.Latin1.GetBytes(chunk + '\0'), mode = "t\0"u8)
            return LuaApi.luaL_loadbufferx(lua.Handle, source, (nuint)text.Length, name, mode) == LuaApi.Ok;
    }

    /// <summary>
    /// Switches to generational garbage collection after setup, because all objects created so far are permanent.
    /// </summary>
    public void CompleteSetup()
    {
        // Generational mode frees objects promptly, which the ObjectSpace allocator needs. Platforms other than Linux
        // skip the switch: they have no ObjectSpace, and this way of calling the variadic lua_gc is not portable.
        if (!OperatingSystem.IsLinux())
        {
            return;
        }

        _ = LuaApi.lua_gc(_main, LuaApi.CollectByGenerations, 0, 0);
        _ = LuaApi.lua_gc(_main, LuaApi.CollectAll);
    }

    /// <summary>
    /// Prepares the heap for a script, collecting the garbage of earlier scripts if necessary. Call it before pushing
    /// any value that the script can see.
    /// </summary>
    public void Begin()
    {
        _meter?.BeginArguments();

        // Lua hashes objects by address, so a script's objects get deterministic addresses (ObjectSpace).
        // TryBeginScript fails while the garbage of earlier scripts leaves no range of such addresses free.
        if (_heap.TryBeginScript())
            return;
        _ = LuaApi.lua_gc(_main, LuaApi.CollectStep, 0, 0); // a minor collection usually frees earlier scripts' objects
        if (_heap.TryBeginScript())
            return;
        _ = LuaApi.lua_gc(_main, LuaApi.CollectAll);
        if (!_heap.TryBeginScript())
            throw new NodeFaultException("Objects of scripts that have ended are still in use.");
    }

    /// <summary>
    /// Calls the function that lies below its arguments on the script thread's stack. The instruction limit is
    /// approximate, and <paramref name="memory"/> is the number of bytes by which the script may grow the heap.
    /// </summary>
    public LuaOutcome Run(int arguments, long instructions, long memory)
    {
        _instructionsLeft = _instructionLimit = instructions;
        _memoryLimit = memory;
        _usedAtStart = _heap.Used;
        _workBetweenPauses = _nextPause = Math.Min(MaxWorkBetweenPauses, memory / 2);
        _isStopping = false;
        _nodeFault = null;
        HasRefusedResult = false;
        _meter?.BeginRun(instructions, memory);
        LuaApi.lua_sethook(_script.Handle, &OnCount, LuaApi.MaskCount, HookInterval);
        int results;
        _heap.CanRefuse = true;
        int status = LuaApi.lua_resume(_script.Handle, _main, arguments, &results);
        _heap.CanRefuse = false;
        _hasReturned = status == LuaApi.Ok;
        bool isStoppedByMeter = _meter?.EndRun() == false;
        if (_nodeFault is not null)
            throw _nodeFault;
        if (isStoppedByMeter)
            return LuaOutcome.Stopped;
        return status switch
        {
            LuaApi.Ok => LuaOutcome.Returned,
            LuaApi.Yield => LuaOutcome.Stopped,
            _ => _isStopping ? LuaOutcome.Stopped : LuaOutcome.Failed,
        };
    }

    /// <summary>Sets the running script's memory limit, but never below the one with which it began.</summary>
    public void RaiseMemoryLimit(long bytes) => _meter?.MemoryLimit = Math.Max(bytes, _memoryLimit);

    /// <inheritdoc cref="WorkMeter.LiftInstructionLimit"/>
    public void LiftInstructionLimit() => _meter?.LiftInstructionLimit();

    /// <summary>Resets the script thread for the next script, however the last one ended.</summary>
    public void Reset()
    {
        _heap.EndScript();

        // Both paths set AllowsHook again, because Lua leaves it at 0 if an error from a hook has ended the thread.
        if (_meter is not null)
        {
            _script.State->AllowsHook = 1;
            _meter.Reset(_hasReturned);
            return;
        }

        // A thread that has returned has no frames left. Closing it would only shrink the stack that the next script
        // needs again.
        if (!_hasReturned || _heap.Used - _usedAtStart > MaxRetainedStack)
            _ = LuaApi.lua_closethread(_script.Handle, _main);
        _script.State->AllowsHook = 1;
        _script.Top = 0;
        if (_heap.Used - _usedAtStart > LargeGarbage)
            _ = LuaApi.lua_gc(_main, LuaApi.CollectAll);
    }

    /// <summary>
    /// Charges a managed function's work as instructions. Returns false if the instruction limit is reached; the
    /// function should then return early, because the script is about to be stopped.
    /// </summary>
    public bool Charge(LuaThread lua, long instructions)
    {
        if (_meter is not null)
            return _meter.TrySpend(instructions);
        _instructionsLeft -= instructions;
        if (_instructionsLeft > 0)
            return true;
        HookNextInstruction(lua);
        return false;
    }

    /// <summary>
    /// Charges instructions, but only in a metered machine. During the call, Lua may collect, and the script may pause.
    /// </summary>
    /// <exception cref="LuaErrorException">The script must stop.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Spend(long instructions)
    {
        if (_meter is not null && !_meter.TrySpend(instructions))
            throw Stopped();
    }

    /// <summary>Call before pushing strings of this total length.</summary>
    /// <exception cref="LuaErrorException">The script must stop, because they do not fit.</exception>
    public void Reserve(long length)
    {
        if (_meter is not null && !_meter.TryReserve(length))
            throw Stopped();
    }

    /// <summary>Pops a value and a key into the table below them, and charges for keys that collide.</summary>
    /// <exception cref="LuaErrorException">The script must stop.</exception>
    public void SetEntry(LuaThread lua)
    {
        const int MaxUnchargedNodes = 64;
        LuaTable* table = lua.State->At(-3)->Table;
        if (_meter is not null && table->NodeCount > MaxUnchargedNodes)
            Spend(_meter.CostOfLookup(table, *lua.State->At(-2)));
        lua.SetRaw(-3);
    }

    /// <summary>Prepares the new coroutine in the first argument for being metered, and returns it.</summary>
    public int MeterCoroutine(LuaThread lua)
    {
        _meter!.OnNewCoroutine(LuaInternals.CoroutineOf(*lua.State->At(1)));
        return 1;
    }

    /// <summary>
    /// Pops the Lua functions that implement '%' and '^', and gives their addresses to the meter, which charges less
    /// for their instructions (<see cref="WorkMeter.Operators"/>).
    /// </summary>
    public void TakeOperators(LuaThread lua)
    {
        _meter!.Operators = (lua.State->At(-2)->Bits, lua.State->At(-1)->Bits);
        lua.Pop(2);
    }

    private static LuaErrorException Stopped() => new("the script is stopped");

    /// <summary>Charges instructions, and lets a pause that is due happen at the next instruction.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void ChargePromptly(LuaThread lua, long instructions)
    {
        if (Charge(lua, instructions) && _meter is null && UnmeteredWork >= _nextPause)
            HookNextInstruction(lua);
    }

    /// <summary>Charges for a caught error, after which Lua visits every frame to shrink the stack.</summary>
    public void ChargeCaughtError(LuaThread lua)
    {
        byte* activation = stackalloc byte[LuaActivation.Size];
        Spend(CaughtErrorCost);

        // Each frame costs one instruction. An unmetered machine begins to count after its free frames.
        if (LuaApi.lua_getstack(lua.Handle, IsMetered ? 0 : UnmeteredFreeFrames, activation) == 0)
            return; // there is no frame at that depth
        int frames = 1;
        while (LuaActivation.MoveToCaller(activation))
            frames++;
        ChargePromptly(lua, frames);
    }

    /// <summary>Checks the size of a result against <see cref="MaxResultLength"/>.</summary>
    /// <exception cref="LuaErrorException">The result is too large.</exception>
    public void CheckResult(long length)
    {
        if (length > MaxResultLength || (length > AlwaysAvailableBytes && length > MeasureBufferLimit?.Invoke()))
        {
            HasRefusedResult = true;
            throw new LuaErrorException("the result is too large");
        }
    }

    /// <summary>
    /// How much of a buffer may be filled without <see cref="CheckResult"/>. The buffer's size must not matter, because
    /// it depends on earlier scripts and on the node's memory.
    /// </summary>
    public int UncheckedLength(int bufferSize)
    {
        long limit = IsMetered ? MaxResultLength : long.MaxValue;
        if (IsIsolated && bufferSize > AlwaysAvailableBytes && MeasureBufferLimit is { } measure)
            limit = Math.Min(limit, Math.Max(measure(), AlwaysAvailableBytes));
        return (int)Math.Min(bufferSize, limit);
    }

    /// <summary>
    /// Returns the location of the innermost script frame, or null if there is none. Also works after an error has
    /// ended the thread.
    /// </summary>
    public static LuaLocation? FindLocation(LuaThread lua) => FindLocation(lua, crossesNative: true);

    /// <summary>
    /// Returns the script location that called the running library function, or null if the caller is a C function such
    /// as pcall.
    /// </summary>
    public static LuaLocation? FindCaller(LuaThread lua) => FindLocation(lua, crossesNative: false);

    private static LuaLocation? FindLocation(LuaThread lua, bool crossesNative)
    {
        byte* activation = stackalloc byte[LuaActivation.Size];
        bool isMethod = false;
        string? name = null;
        bool hasFrame = LuaApi.lua_getstack(lua.Handle, 0, activation) != 0;
        for (int level = 0; hasFrame; level++, hasFrame = LuaActivation.MoveToCaller(activation))
        {
            fixed (byte* what = "nSl\0"u8)
                LuaApi.lua_getinfo(lua.Handle, what, activation);
            LuaLocation place = LuaActivation.Read(activation) with { IsMethodCall = isMethod, CalledName = name };
            if (place.Line > 0 && place.Source != PreludeChunk)
                return place;
            // A negative line marks a C function. Level 0 is the running function itself, and not a caller.
            if (place.Line < 0 && level > 0 && !crossesNative && !IsManaged(lua, activation))
                return null;
            // The next frame is the caller, whose location tells how it has called this function.
            isMethod = LuaActivation.IsMethod(activation);
            name = LuaActivation.NameOf(activation);
        }

        return null;
    }

    /// <summary>
    /// Whether a frame is a managed function's. Such a frame appears as a caller while Lua raises the function's error
    /// (RaiseOnReturn), and must not be taken for a C caller such as pcall.
    /// </summary>
    private static bool IsManaged(LuaThread lua, byte* activation)
    {
        fixed (byte* what = "f\0"u8)
            LuaApi.lua_getinfo(lua.Handle, what, activation);
        bool isManaged = LuaApi.lua_tocfunction(lua.Handle, -1) == Dispatcher;
        lua.Pop();
        return isManaged;
    }

    public void Dispose()
    {
        LuaApi.lua_close(_main);
        _meter?.Dispose();
        _heap.Dispose();
        _self.Dispose();
    }

    /// <summary>
    /// Returns the LUA_EXTRASPACE area, which precedes the state. It holds the handle of this object; Lua copies it
    /// from the main thread to each new thread.
    /// </summary>
    private static nint* ExtraSpace(nint state) => (nint*)(state - sizeof(nint));

    private static LuaMachine FromState(nint state) => GCHandle<LuaMachine>.FromIntPtr(*ExtraSpace(state)).Target;

    /// <summary>
    /// The entry point of every call from Lua to a managed function. The closure's first upvalue (at RegistryIndex - 1)
    /// is the function's index in <see cref="_functions"/>.
    /// </summary>
    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static int Dispatch(nint state) => FromState(state).Call(new LuaThread(state));

    // Kept apart from Dispatch, which as an unmanaged entry point gets no profile-guided optimization.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private int Call(LuaThread lua)
    {
        bool couldRefuse = _heap.CanRefuse;
        _heap.CanRefuse = false;
        (LuaFunction function, bool isDirect) =
            _functions[(int)LuaApi.lua_tointegerx(lua.Handle, LuaApi.RegistryIndex - 1, null)];
        int results, arguments = lua.Top;
        try
        {
            Spend(ManagedCallCost + arguments / 2);

            // After a node fault, the script may catch the resulting Lua error with pcall and keep running briefly. So
            // once a fault is recorded, every further call to a managed function fails.
            results = _nodeFault is not null ? RaiseNodeFault(lua) : function(lua);
        }
        catch (LuaErrorException exception)
        {
            ChargeException(lua, arguments);
            results = Raise(lua, exception.Message);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            ReportInternalError(exception);
            ChargeException(lua, arguments);
            results = Raise(lua, $"internal error: {exception.GetType().Name}: {exception.Message}");
        }
        catch (Exception exception)
        {
            _nodeFault = NodeFaultException.From(exception); // Run throws it once no Lua frames remain
            results = RaiseNodeFault(lua);
        }

        if (isDirect)
            EndDirectCall(lua, results);
        _heap.CanRefuse = couldRefuse;
        return results;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private bool HasReturnedError(LuaThread lua, int results) =>
        results == 2 && lua.TypeOf(-2) == LuaType.LightUserData && lua.Pointer(-2) == ErrorSentinel;

    private void ReportInternalError(Exception exception) => InvokeCallback(() =>
    {
        _onInternalError(exception);
        return true;
    });

    private void EndDirectCall(LuaThread lua, int results)
    {
        if (HasReturnedError(lua, results))
            RaiseOnReturn(lua);

        // Hundreds of direct calls fit between two hooks, and each may allocate much, so a pause must not wait.
        if (_meter is null)
            ChargePromptly(lua, ManagedCallCost);
    }

    /// <summary>
    /// Charges for an exception from a managed function. The function may have scanned its arguments, so their length
    /// counts. So does the depth of its recursion, which has left one value on the stack for each level.
    /// </summary>
    private void ChargeException(LuaThread lua, int arguments)
    {
        long cost = ThrowCost * (2L + Math.Clamp(lua.Top - arguments, 0, MaxNesting));
        for (int i = 1; i <= Math.Min(arguments, lua.Top); i++)
            cost += lua.Bytes(i).Length / ScannedBytesPerInstruction;
        _meter?.TrySpend(cost);
    }

    /// <summary>
    /// Puts the error on top of the stack into a to-be-closed value. Lua calls its __close, which raises the error,
    /// only after the managed function has returned.
    /// </summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private void RaiseOnReturn(LuaThread lua)
    {
        lua.NewTable(1);
        lua.Insert(-2);
        lua.SetRaw(-2, 1);
        lua.PushReference(ErrorMetatable);
        lua.SetMetatable(-2);
        LuaApi.lua_toclose(lua.Handle, -1);
    }

    // Inlined, this would make its callers prepare a native call on every path.
    [MethodImpl(MethodImplOptions.NoInlining)]
    private static void HookNextInstruction(LuaThread lua) =>
        LuaApi.lua_sethook(lua.Handle, &OnCount, LuaApi.MaskCount, 1);

    /// <summary>Pushes the two results with which a managed function raises a Lua error. Returns their count.</summary>
    private int Raise(LuaThread lua, string message)
    {
        lua.Top = 0;
        lua.PushPointer(ErrorSentinel);
        lua.Push(message);
        return 2;
    }

    /// <summary>Stops the script after a node fault, even if the script catches the error.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    private int RaiseNodeFault(LuaThread lua)
    {
        _isStopping = true;
        _meter?.Stop();
        HookNextInstruction(lua);
        lua.Top = 0;
        lua.PushPointer(ErrorSentinel);
        lua.Push("this node fails"u8);
        return 2;
    }

    private bool Pause()
    {
        _nextPause = UnmeteredWork + _workBetweenPauses;
        return OnPause();
    }

    /// <summary>
    /// Invokes a managed callback from a Lua hook or the allocator. Returns false to stop the script.
    /// </summary>
    private bool InvokeCallback(Func<bool> callback)
    {
        bool couldRefuse = _heap.CanRefuse;
        _heap.CanRefuse = false;
        try
        {
            _isStopping |= !callback();
        }
        catch (Exception exception)
        {
            // An exception must not unwind through Lua frames. The callbacks do node-local work, so a failure is a node
            // fault and not a script error.
            _nodeFault = NodeFaultException.From(exception);
            _isStopping = true;
        }

        _heap.CanRefuse = couldRefuse;
        return !_isStopping;
    }

    private bool PollAndPauseIfDue() => OnPoll() && (UnmeteredWork < _nextPause || Pause());

    /// <summary>Counts one interval of the hook in an unmetered machine. Returns false to stop the script.</summary>
    private bool OnUnmeteredCount(nint state)
    {
        _hookThread = state;
        _instructionsLeft -= HookInterval; // a whole interval, even if HookNextInstruction has cut it short
        if (_instructionsLeft <= 0 || _isStopping || !InvokeCallback(_pollAndPauseIfDue))
            return false;
        if (LuaApi.lua_gethookcount(state) != HookInterval) // undoes HookNextInstruction
            LuaApi.lua_sethook(state, &OnCount, LuaApi.MaskCount, HookInterval);
        return true;
    }

    /// <summary>The count hook, which Lua calls about every <see cref="HookInterval"/> instructions.</summary>
    [UnmanagedCallersOnly(CallConvs = [typeof(CallConvCdecl)])]
    private static void OnCount(nint state, nint activation)
    {
        LuaMachine machine = FromState(state);
        bool mayContinue = machine._meter?.OnCount((LuaStack*)state) ?? machine.OnUnmeteredCount(state);
        if (mayContinue)
            return;

        // Stop the script by yielding. Lua cannot yield everywhere, so from now on try after every instruction.
        HookNextInstruction(new LuaThread(state));
        if (LuaApi.lua_isyieldable(state) != 0)
        {
            LuaApi.lua_yieldk(state, 0, 0, 0);
        }
        else if (machine.StopsByErrors)
        {
            // A C function has called the script, which may never return. Every further instruction of this thread
            // raises an error, so pcall does not help it.
            machine._isStopping = true;
            LuaApi.lua_sethook(state, (delegate* unmanaged[Cdecl]<nint, nint, void>)RaisingHook, LuaApi.MaskCount, 1);
        }
    }
}
