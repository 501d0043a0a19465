namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// The Lua thread (lua_State) on which scripts run, and the chain of coroutines that it has resumed and waits for.
/// <see cref="WorkMeter"/> inspects and interrupts them through Lua's private structures, even during an allocation.
/// </summary>
internal sealed unsafe class ScriptThreads(nint mainThread, LuaStack* script, LuaInternals internals,
    InstructionCost costs)
{
    // Every script begins with a stack of this many slots, so that it grows at the same points on all nodes.
    private const int InitialSlots = 250;

    private const int MaxNestedCoroutines = 200; // LUAI_MAXCCALLS

    private long _initialStackSize;

    public bool HasInitialStackSize => script->Size == _initialStackSize;

    /// <summary>Unwinds the script's thread, and gives it a stack of the initial size.</summary>
    public void RestoreInitialStack()
    {
        LuaThread thread = new((nint)script);
        _ = LuaApi.lua_closethread(thread.Handle, mainThread);
        thread.Top = 0;
        thread.TryReserve(InitialSlots);
        _initialStackSize = script->Size;
    }

    public void ClearStack()
    {
        LuaThread thread = new((nint)script);
        thread.Top = 0;
    }

    /// <summary>Makes calling a table fail with "attempt to call", even if it has a __call metamethod.</summary>
    public void DisableCallMetamethods() => internals.DisableCallMetamethods();

    public void EnableCallMetamethods() => internals.EnableCallMetamethods();

    /// <summary>Makes Lua call the count hook at the next instruction of each running thread.</summary>
    /// <param name="resizedBlock">The block being resized, or 0. If it is a stack, its frames cannot be read.</param>
    public void HookNextInstruction(nint resizedBlock)
    {
        LuaStack* thread = script;
        for (int depth = 0; thread != null && depth < MaxNestedCoroutines; depth++)
        {
            // The hook charges the interval, so reduce it to the instructions that will have run by then.
            thread->HookInterval -= thread->HookCountdown - 1;
            thread->HookCountdown = 1;
            thread = (nint)thread->Bottom == resizedBlock ? null : internals.ResumedBy(thread);
        }
    }

    /// <summary>Returns the running thread whose stack is this block, or null.</summary>
    public LuaStack* FindThreadWithStack(nint block)
    {
        LuaStack* thread = script;
        for (int depth = 0; thread != null && (nint)thread->Bottom != block; depth++)
            thread = depth < MaxNestedCoroutines ? internals.ResumedBy(thread) : null;
        return thread;
    }

    /// <summary>
    /// Counts the tables in the current frame that are the __call of the value after them. Call it only while Lua
    /// resizes the block, which is the thread's stack.
    /// </summary>
    public long CountCallLinks(LuaStack* thread, nint block)
    {
        // While a stack moves, Lua keeps offsets in place of the pointers into it.
        LuaSlot* slot = (LuaSlot*)(block + (nint)thread->Call->Function);
        LuaSlot* top = (LuaSlot*)(block + (nint)thread->Free);
        long links = 0;
        for (; slot + 1 < top; slot++)
        {
            if (slot->Type == LuaType.Table && costs.CallHandlerOf(slot[1]) is { Type: LuaType.Table } handler
                && handler.Bits == slot->Bits)
            {
                links++;
            }
        }

        return links;
    }
}
