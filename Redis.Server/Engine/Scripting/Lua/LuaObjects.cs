using System.Numerics;
using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// The structs of this file mirror private ones of Lua 5.4 (lobject.h and lstate.h, 64-bit), so that the server can
/// estimate an instruction's cost from its operands. This class checks that the native library has the same layout.
/// </summary>
internal static unsafe class LuaObjects
{
    /// <summary>
    /// Lets Lua create objects with known contents, and returns whether the structs read those contents. Lua's standard
    /// libraries must be open.
    /// </summary>
    public static bool MatchLibrary(LuaThread lua)
    {
        ReadOnlySpan<byte> code = """
            local t, long = {1, 2, 3, [2.5] = 7}, "longer than the forty bytes of an interned string"
            return setmetatable(t, {[long] = 1}), function(_, _, _) return t, 0.5 end, long, coroutine.wrap(next)
            """u8;
        LuaThread thread = new(LuaApi.lua_newthread(lua.Handle));
        int results;
        bool matches = LuaMachine.Load(thread, code, "=layout")
            && LuaApi.lua_resume(thread.Handle, lua.Handle, 0, &results) == LuaApi.Ok && Match(thread.State->At(1));
        lua.Pop();
        return matches;
    }

    /// <summary>Compares the four results of the script above with the literals in its source.</summary>
    private static bool Match(LuaSlot* values)
    {
        LuaTable* table = values[0].Table;
        LuaClosure* closure = (LuaClosure*)values[1].Bits;
        LuaText* text = (LuaText*)values[2].Bits;
        if (*table is not { ArraySize: 3, NodeCount: 1 } || table->LastFree != table->Nodes + 1)
            return false;

        bool hasContent = table->Array[2].Bits == 3
            && *table->Nodes is { Key.Float: 2.5, Value.Bits: 7, Next: 0 }
            && table->Metatable->Nodes->Key.Bits == values[2].Bits;
        if (!hasContent)
            return false;

        // Lua hashes a long string only when it becomes a key, as this one has in the metatable.
        bool hasHash = text->HasHash == 1 && text->Hash == HashSeed.Hash(values[2].Text, 0);
        if (!hasHash)
            return false;

        // The function needs registers for its three parameters and its two results.
        bool isClosure = closure->Prototype->Registers == 5
            && closure->Prototype->Constants->Float == 0.5
            && LuaClosure.Upvalue(closure, 0).Table == table;
        return isClosure && LuaInternals.CoroutineOf(values[3]) != null;
    }
}

/// <summary>A table: an array part for the keys from 1 up, and a hash part of "nodes" for all others.</summary>
[StructLayout(LayoutKind.Explicit)]
internal readonly unsafe struct LuaTable
{
    // A bit of _flags. While it is set, _arrayLimit is only a hint for Lua's length operator, and the real size of the
    // array part is the next power of two.
    private const int HasHint = 128;

    [FieldOffset(10)]
    private readonly byte _flags;

    [FieldOffset(11)]
    private readonly byte _nodeBits;

    [FieldOffset(12)]
    private readonly uint _arrayLimit;

    [FieldOffset(16)]
    public readonly LuaSlot* Array;

    [FieldOffset(24)]
    public readonly LuaNode* Nodes;

    /// <summary>All unused nodes lie below this one. Null if the table has no nodes of its own.</summary>
    [FieldOffset(32)]
    public readonly LuaNode* LastFree;

    [FieldOffset(40)]
    public readonly LuaTable* Metatable;

    public long ArraySize => (_flags & HasHint) == 0 ? _arrayLimit : BitOperations.RoundUpToPowerOf2(_arrayLimit);

    public long NodeCount => 1L << _nodeBits;
}

/// <summary>An entry of a table's hash part.</summary>
[StructLayout(LayoutKind.Explicit, Size = 24)]
internal struct LuaNode
{
    [FieldOffset(0)]
    public readonly LuaSlot Value;

    [FieldOffset(8)]
    public byte ValueTag;

    /// <summary>0 if the node has never been used.</summary>
    [FieldOffset(9)]
    public byte KeyTag;

    /// <summary>The distance to the next node of the collision chain, or 0 at its end.</summary>
    [FieldOffset(12)]
    public readonly int Next;

    [FieldOffset(16)]
    public long KeyBits;

    public readonly LuaSlot Key => new(KeyTag, KeyBits);
}

/// <summary>The header of a string (TString).</summary>
[StructLayout(LayoutKind.Explicit, Size = 24)]
internal struct LuaText
{
    /// <summary>For a long string, whether <see cref="Hash"/> has been computed.</summary>
    [FieldOffset(10)]
    public byte HasHash;

    /// <summary>For a short string, the number of its keyword, or 0.</summary>
    [FieldOffset(10)]
    public byte Keyword;

    [FieldOffset(12)]
    public uint Hash;
}

/// <summary>A function with upvalues (LClosure or CClosure).</summary>
[StructLayout(LayoutKind.Explicit)]
internal readonly unsafe struct LuaClosure
{
    [FieldOffset(24)]
    public readonly LuaPrototype* Prototype;

    [FieldOffset(24)]
    public readonly nint NativeCode;

    /// <summary>The first upvalue of a C function.</summary>
    [FieldOffset(32)]
    public readonly LuaSlot NativeUpvalue;

    /// <summary>An upvalue of a Lua function. The closure points to UpVal objects, which point to the values.</summary>
    public static LuaSlot Upvalue(LuaClosure* closure, int index)
    {
        const int ValuePointerOffset = 16;
        // These pointers begin at the offset where a C function has its first upvalue.
        byte** upvalues = (byte**)&closure->NativeUpvalue;
        return **(LuaSlot**)(upvalues[index] + ValuePointerOffset);
    }
}

/// <summary>A compiled function (Proto).</summary>
[StructLayout(LayoutKind.Explicit)]
internal readonly unsafe struct LuaPrototype
{
    [FieldOffset(12)]
    public readonly byte Registers;

    [FieldOffset(56)]
    public readonly LuaSlot* Constants;
}

/// <summary>The frame of a call (CallInfo).</summary>
[StructLayout(LayoutKind.Explicit, Size = 64)]
internal readonly unsafe struct LuaCall
{
    /// <summary>The slot of the function, which its registers follow.</summary>
    [FieldOffset(0)]
    public readonly LuaSlot* Function;

    /// <summary>In a hook, the instruction after the one that is about to run.</summary>
    [FieldOffset(32)]
    public readonly uint* NextInstruction;
}
