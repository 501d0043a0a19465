namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// The addresses of native functions and of metamethod names in one Lua state. This class can also disable a
/// metamethod. Lua looks up each metamethod by a name in its internal array tmname, so replacing that name hides the
/// metamethod in every table.
/// </summary>
internal sealed unsafe class LuaInternals
{
    // Positions in tmname (ltm.h).
    private const int Mode = 3;
    private const int Call = 23;

    // tmname lies within this many pointers from the start of global_State.
    private const int SearchedFields = 64;

    private readonly long* _names;
    private readonly long _noName;
    private readonly nint _resume;

    /// <summary>Call after the standard libraries are opened, and before anything replaces their functions.</summary>
    /// <exception cref="PlatformNotSupportedException">The state does not have the expected layout.</exception>
    public LuaInternals(LuaThread lua)
    {
        if (!LuaObjects.MatchLibrary(lua))
            throw HashSeed.Unexpected();
        int top = lua.Top;
        IndexName = Push("__index"u8);
        NewIndexName = Push("__newindex"u8);
        CallName = Push("__call"u8);
        long* fields = (long*)lua.State->Global;
        int namesAt = new ReadOnlySpan<long>(fields, SearchedFields).IndexOf([IndexName.Bits, NewIndexName.Bits]);
        _names = fields + namesAt;
        if (namesAt < 0 || _names[Mode] != Push("__mode"u8).Bits || _names[Call] != CallName.Bits)
            throw HashSeed.Unexpected();

        // Names are compared by address with the short strings among the keys, so a long one matches none.
        _noName = Push("no metatable has a field whose name is this long string"u8).Bits;
        _ = lua.CreateReference(); // keeps that string from being collected
        lua.Top = top;

        // Disable weak tables. A script could otherwise add __mode to a metatable that is already set.
        _names[Mode] = _noName;

        lua.PushReference(LuaApi.Globals);
        Next = Function("next"u8);
        RawGet = Function("rawget"u8);
        RawSet = Function("rawset"u8);
        RawEqual = Function("rawequal"u8);
        lua.GetField(-1, "coroutine"u8);
        _resume = Function("resume"u8);
        lua.Top = top;

        LuaSlot Push(ReadOnlySpan<byte> text)
        {
            lua.Push(text);
            return *lua.State->At(-1);
        }

        nint Function(ReadOnlySpan<byte> name)
        {
            lua.GetField(-1, name);
            nint code = lua.State->At(-1)->NativeCode;
            lua.Pop();
            return code != 0 ? code : throw HashSeed.Unexpected();
        }
    }

    public LuaSlot IndexName { get; }

    public LuaSlot NewIndexName { get; }

    public LuaSlot CallName { get; }

    public nint Next { get; }

    public nint RawGet { get; }

    public nint RawSet { get; }

    public nint RawEqual { get; }

    /// <summary>While __call is hidden, calling a table fails with "attempt to call".</summary>
    public void HideCallHandlers(bool isHidden) => _names[Call] = isHidden ? _noName : CallName.Bits;

    /// <summary>The coroutine of a thread or of a function from coroutine.wrap; null for any other value.</summary>
    public static LuaStack* CoroutineOf(LuaSlot value)
    {
        LuaSlot thread = value.IsNativeClosure ? ((LuaClosure*)value.Bits)->NativeUpvalue : value;
        return thread.Type == LuaType.Thread ? (LuaStack*)thread.Bits : null;
    }

    /// <summary>The coroutine that a thread has resumed and is waiting for, or null.</summary>
    public LuaStack* ResumedBy(LuaStack* thread)
    {
        // The thread is in coroutine.resume, whose first argument is the coroutine, or in a function from wrap.
        LuaSlot* function = thread->Call->Function;
        LuaStack* resumed = CoroutineOf(function->NativeCode == _resume ? function[1] : *function);
        bool isRunning = resumed != null && resumed->Status == LuaApi.Ok && resumed->Call != &resumed->FirstCall;
        return isRunning ? resumed : null;
    }
}
