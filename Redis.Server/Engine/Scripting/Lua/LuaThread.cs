using System.Runtime.CompilerServices;
using System.Text;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>Wraps the stack of one Lua thread (lua_State*). Lua strings are byte strings.</summary>
internal readonly unsafe struct LuaThread(nint handle)
{
    public nint Handle => handle;

    /// <summary>The number of values on the stack. On entry to a function, this is its argument count.</summary>
    /// <remarks>Setting it can only remove values.</remarks>
    public int Top
    {
        get => State->Count;
        set => Pop(Math.Max(State->Count - value, 0));
    }

    public LuaStack* State => (LuaStack*)handle;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public LuaType TypeOf(int index)
    {
        LuaSlot* slot = State->At(index);
        return slot == null ? LuaType.None : slot->Type;
    }

    public bool IsNoneOrNil(int index) => TypeOf(index) <= LuaType.Nil;

    public bool IsTrue(int index) => LuaApi.lua_toboolean(handle, index) != 0;

    public double Number(int index)
    {
        LuaSlot* slot = State->At(index);
        return slot != null && slot->IsFloat ? slot->Float : LuaApi.lua_tonumberx(handle, index, null);
    }

    /// <summary>Reads a number, or a string that converts to a number.</summary>
    public bool TryNumber(int index, out double value)
    {
        int isNumber;
        value = LuaApi.lua_tonumberx(handle, index, &isNumber);
        return isNumber != 0;
    }

    /// <summary>
    /// Returns the string at <paramref name="index"/>. The span is valid while the string is on the stack. It is empty
    /// for any other type.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public ReadOnlySpan<byte> Bytes(int index)
    {
        LuaSlot* slot = State->At(index);
        return slot != null && slot->Type == LuaType.String ? slot->Text : default;
    }

    public nint Pointer(int index) => LuaApi.lua_touserdata(handle, index);

    public long RawLength(int index) => (long)LuaApi.lua_rawlen(handle, index);

    /// <summary>The slots of a table, used or not. <see cref="Next"/> visits them all.</summary>
    public long Capacity(int index) => State->At(index)->Table->ArraySize + State->At(index)->Table->NodeCount;

    public void PushNil() => LuaApi.lua_pushnil(handle);

    public void Push(double value) => LuaApi.lua_pushnumber(handle, value);

    public void Push(bool value) => LuaApi.lua_pushboolean(handle, value ? 1 : 0);

    public void Push(ReadOnlySpan<byte> text)
    {
        fixed (byte* bytes = text)
            LuaApi.lua_pushlstring(handle, bytes, (nuint)text.Length);
    }

    /// <summary>Pushes a string encoded as Latin-1, one byte per char.</summary>
    public void Push(string text) => Push(Encoding.Latin1.GetBytes(text));

    public void PushPointer(nint value) => LuaApi.lua_pushlightuserdata(handle, value);

    public void PushCopy(int index) => LuaApi.lua_pushvalue(handle, index);

    public void Pop(int count = 1) => State->Free -= count;

    /// <summary>Moves the top value to <paramref name="index"/>, shifting the values above up (lua_insert).</summary>
    public void Insert(int index) => LuaApi.lua_rotate(handle, index, 1);

    /// <summary>Ensures that the stack has this many free slots (lua_checkstack).</summary>
    public bool TryReserve(int count) => LuaApi.lua_checkstack(handle, count) != 0;

    public void NewTable(int elements = 0, int fields = 0) => LuaApi.lua_createtable(handle, elements, fields);

    /// <summary>
    /// Replaces the key on top of the stack with its value in the table at <paramref name="index"/> (lua_rawget).
    /// </summary>
    public LuaType GetRaw(int index) => (LuaType)LuaApi.lua_rawget(handle, index);

    public LuaType GetRaw(int index, long key) => (LuaType)LuaApi.lua_rawgeti(handle, index, key);

    /// <summary>Pushes the field of the table at <paramref name="index"/>; no metamethods.</summary>
    public LuaType GetField(int index, ReadOnlySpan<byte> name)
    {
        Push(name);

        // The push has shifted indexes that count from the top. The registry's pseudo-index is negative too, but fixed.
        return GetRaw(index < 0 && index > LuaApi.RegistryIndex ? index - 1 : index);
    }

    /// <summary>Pops a value and a key, and stores the pair in the table at <paramref name="index"/>.</summary>
    public void SetRaw(int index) => LuaApi.lua_rawset(handle, index);

    /// <summary>
    /// Pops a value and stores it under <paramref name="key"/> in the table at <paramref name="index"/>.
    /// </summary>
    public void SetRaw(int index, long key) => LuaApi.lua_rawseti(handle, index, key);

    /// <summary>Pops a value and stores it in a field of the table at <paramref name="index"/>.</summary>
    public void SetField(int index, ReadOnlySpan<byte> name)
    {
        Push(name);
        Insert(-2);
        SetRaw(index < 0 && index > LuaApi.RegistryIndex ? index - 1 : index);
    }

    /// <summary>
    /// Pushes the metatable of the value at <paramref name="index"/>. Pushes nothing and returns false if it has none.
    /// </summary>
    public bool TryPushMetatable(int index) => LuaApi.lua_getmetatable(handle, index) != 0;

    /// <summary>Pops a table and makes it the metatable of the table at <paramref name="index"/>.</summary>
    public void SetMetatable(int index) => _ = LuaApi.lua_setmetatable(handle, index);

    /// <summary>
    /// Pops a key and pushes the next key and value (lua_next). Returns false at the end of the table.
    /// </summary>
    public bool Next(int index) => LuaApi.lua_next(handle, index) != 0;

    /// <summary>Pops a value, stores it in the registry and returns its reference (luaL_ref).</summary>
    public int CreateReference() => LuaApi.luaL_ref(handle, LuaApi.RegistryIndex);

    public void PushReference(int reference) => _ = LuaApi.lua_rawgeti(handle, LuaApi.RegistryIndex, reference);

    public void Release(int reference) => LuaApi.luaL_unref(handle, LuaApi.RegistryIndex, reference);

    /// <summary>
    /// Returns the type name of the value at <paramref name="index"/>, as used in Lua's error messages.
    /// </summary>
    public string TypeName(int index) => TypeOf(index) switch
    {
        LuaType.None => "no value",
        LuaType.LightUserData or LuaType.UserData => "userdata",
        LuaType other => other.ToString().ToLowerInvariant(),
    };
}
