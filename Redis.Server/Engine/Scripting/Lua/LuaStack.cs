using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// The stack of a lua_State, as laid out in lstate.h and lobject.h of Lua 5.4 (64-bit). Reading a value in place costs
/// a fraction of a call to the C API. Whatever allocates or changes an object still goes through that API.
/// </summary>
[StructLayout(LayoutKind.Explicit)]
internal unsafe struct LuaStack
{
    /// <summary>0 while a hook runs. Lua leaves it so if the hook's error ends the thread.</summary>
    [FieldOffset(11)]
    public byte AllowsHook;

    /// <summary>The first free slot.</summary>
    [FieldOffset(16)]
    public LuaSlot* Free;

    // The running call's CallInfo, which begins with the address of its function's slot.
    [FieldOffset(32)]
    private readonly LuaSlot** _call;

    /// <summary>The number of values of the running call.</summary>
    public readonly int Count => (int)(Free - *_call) - 1;

    /// <summary>The slot of an index, which must not be a pseudo-index. Null if it lies above the top.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public readonly LuaSlot* At(int index) => index < 0 ? Free + index : *_call + index < Free ? *_call + index : null;

    /// <summary>Pushes values with the C API, and checks that they are found where this type expects them.</summary>
    public static bool MatchesLibrary(LuaThread lua)
    {
        ReadOnlySpan<byte> text = "longer than the forty bytes of an interned string"u8;
        int top = LuaApi.lua_gettop(lua.Handle);
        LuaApi.lua_pushnumber(lua.Handle, 1.5);
        lua.Push(text);
        lua.Push(text[..6]);
        bool matches = lua.Top == top + 3 && *((LuaStack*)lua.Handle)->At(top + 1) is { IsFloat: true, Float: 1.5 }
            && lua.Bytes(-2).SequenceEqual(text) && lua.Bytes(-1).SequenceEqual(text[..6]);
        LuaApi.lua_settop(lua.Handle, top);
        return matches && ((LuaStack*)lua.Handle)->AllowsHook == 1;
    }
}

/// <summary>One value on a Lua stack (StackValue).</summary>
[StructLayout(LayoutKind.Explicit, Size = 16)]
internal readonly unsafe struct LuaSlot
{
    // The low four bits of a tag are the type. The next bit marks a float among numbers, and a long one among strings.
    private const int Variant = 16;

    // The offsets of shrlen, lnglen and contents in TString.
    private const int ShortLength = 11;
    private const int LongLength = 16;
    private const int Contents = 24;

    [FieldOffset(0)]
    private readonly double _float;

    [FieldOffset(0)]
    private readonly byte* _object;

    [FieldOffset(8)]
    private readonly byte _tag;

    public LuaType Type => (LuaType)(_tag & (Variant - 1));

    public bool IsFloat => _tag == ((int)LuaType.Number | Variant);

    public double Float => _float;

    /// <summary>The bytes of a value that is a string.</summary>
    public ReadOnlySpan<byte> Text
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => new(_object + Contents, (_tag & Variant) == 0 ? _object[ShortLength] : *(int*)(_object + LongLength));
    }
}
