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
    [FieldOffset(10)]
    public readonly byte Status;

    /// <summary>0 while a hook runs. Lua leaves it so if the hook's error ends the thread.</summary>
    [FieldOffset(11)]
    public byte AllowsHook;

    /// <summary>The first free slot.</summary>
    [FieldOffset(16)]
    public LuaSlot* Free;

    /// <summary>The global_State.</summary>
    [FieldOffset(24)]
    public readonly nint Global;

    /// <summary>The running call.</summary>
    [FieldOffset(32)]
    public readonly LuaCall* Call;

    [FieldOffset(40)]
    private readonly LuaSlot* _end;

    /// <summary>The first slot, which is the start of the stack's block.</summary>
    [FieldOffset(48)]
    public readonly LuaSlot* Bottom;

    /// <summary>The frame below the thread's first function.</summary>
    [FieldOffset(96)]
    public LuaCall FirstCall;

    /// <summary>The count of lua_sethook, which would visit every frame to change it.</summary>
    [FieldOffset(184)]
    public int HookInterval;

    /// <summary>The number of instructions until the next count hook.</summary>
    [FieldOffset(188)]
    public int HookCountdown;

    /// <summary>The number of slots, used or not.</summary>
    public readonly long Size => _end - Bottom;

    /// <summary>The number of values of the running call.</summary>
    public readonly int Count => (int)(Free - Call->Function) - 1;

    /// <summary>The slot of an index, which must not be a pseudo-index. Null if it lies above the top.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public readonly LuaSlot* At(int index)
    {
        if (index < 0)
            return Free + index;

        LuaSlot* slot = Call->Function + index;
        return slot < Free ? slot : null;
    }

    /// <summary>Pushes values with the C API, and checks that they are found where this type expects them.</summary>
    public static bool MatchesLibrary(LuaThread lua)
    {
        const int AnyCount = 77;
        ReadOnlySpan<byte> text = "longer than the forty bytes of an interned string"u8;
        int top = LuaApi.lua_gettop(lua.Handle);
        LuaApi.lua_pushnumber(lua.Handle, 1.5);
        lua.Push(text);
        lua.Push(text[..6]);
        // Check the layouts of a float, a long string and a short string.
        bool matches = lua.Top == top + 3 && *((LuaStack*)lua.Handle)->At(top + 1) is { IsFloat: true, Float: 1.5 }
            && lua.Bytes(-2).SequenceEqual(text) && lua.Bytes(-1).SequenceEqual(text[..6]);
        LuaApi.lua_settop(lua.Handle, top);
        // Check the offsets of the hook fields, and of the first call frame.
        LuaApi.lua_sethook(lua.Handle, null, 0, AnyCount);
        return matches && *lua.State is { AllowsHook: 1, HookInterval: AnyCount, HookCountdown: AnyCount }
            && lua.State->Call == &lua.State->FirstCall && lua.State->Call->Function == lua.State->Bottom;
    }
}

/// <summary>One value on a Lua stack (StackValue).</summary>
[StructLayout(LayoutKind.Explicit, Size = 16)]
internal readonly unsafe struct LuaSlot
{
    public const byte IntegerTag = (byte)LuaType.Number;
    public const byte LongStringTag = (int)LuaType.String | LongVariant | Collectable;

    // The low four bits of a tag are the type. The next two are its variant, whose meaning depends on the type.
    private const int TypeMask = 15;
    private const int FloatVariant = 1 << 4;
    private const int LongVariant = 1 << 4; // a string that is not interned
    private const int LightFunctionVariant = 1 << 4; // a C function without upvalues
    private const int NativeClosureVariant = 2 << 4;
    private const int Collectable = 64;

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

    public LuaSlot(byte tag, long bits)
    {
        _tag = tag;
        _object = (byte*)bits;
    }

    public byte Tag => _tag;

    /// <summary>An integer, the bits of a float, or an address.</summary>
    public long Bits => (long)_object;

    public LuaTable* Table => (LuaTable*)_object;

    public bool IsLongString => _tag == LongStringTag;

    public bool IsNativeClosure => _tag == ((int)LuaType.Function | NativeClosureVariant | Collectable);

    /// <summary>The address of a C function's code, or 0 for any other value.</summary>
    public nint NativeCode
    {
        get
        {
            if (IsNativeClosure)
                return ((LuaClosure*)_object)->NativeCode;
            if (_tag == ((int)LuaType.Function | LightFunctionVariant))
                return (nint)_object;
            return 0;
        }
    }

    public LuaType Type => (LuaType)(_tag & TypeMask);

    public bool IsFloat => _tag == ((int)LuaType.Number | FloatVariant);

    public double Float => _float;

    /// <summary>The bytes of a value that is a string.</summary>
    public ReadOnlySpan<byte> Text
    {
        [MethodImpl(MethodImplOptions.AggressiveInlining)]
        get => new(_object + Contents,
            (_tag & LongVariant) == 0 ? _object[ShortLength] : *(int*)(_object + LongLength));
    }
}
