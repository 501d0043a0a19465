namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// Gives WorkMeter, which limits a script's work, what Lua's C API does not offer:
/// <list type="bullet">
/// <item>The addresses of built-in functions and metamethod names, to recognize expensive instructions.</item>
/// <item>The coroutines that are running, to stop all of them.</item>
/// <item>A way to disable a metamethod. Lua looks up each one by a name in its internal array tmname, so replacing that
/// name hides the metamethod in every table. The constructor disables __mode for good.</item>
/// </list>
/// </summary>
internal sealed unsafe class LuaInternals
{
    // Positions in tmname (ltm.h).
    private const int Mode = 3;
    private const int Call = 23;

    // tmname lies within this many pointers from the start of global_State.
    private const int SearchedFields = 64;

    // The array tmname, the address of the string that replaces a hidden name, and the C code of coroutine.resume.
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

    // The interned strings "__index", "__newindex" and "__call".
    public LuaSlot IndexName { get; }

    public LuaSlot NewIndexName { get; }

    public LuaSlot CallName { get; }

    // The addresses of the C code of next, rawget, rawset and rawequal.
    public nint Next { get; }

    public nint RawGet { get; }

    public nint RawSet { get; }

    public nint RawEqual { get; }

    /// <summary>
    /// Disables or restores __call. While it is hidden, calling a table fails with "attempt to call". That ends an
    /// endless chain of __call, which Lua would follow within a single instruction.
    /// </summary>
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
