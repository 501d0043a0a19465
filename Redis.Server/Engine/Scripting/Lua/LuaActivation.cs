using System.Runtime.InteropServices;

namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>Reads Lua 5.4's activation record (lua_Debug), which lua_getinfo fills in.</summary>
internal static unsafe class LuaActivation
{
    /// <summary>A buffer size that is large enough for lua_Debug on every platform.</summary>
    public const int Size = 512;

    // The offsets of i_ci in lua_Debug, and of previous in the CallInfo that it points to.
    private const int Call = 128;
    private const int Previous = 16;

    [StructLayout(LayoutKind.Sequential)]
    private struct Layout
    {
        public int Event;
        public byte* Name;
        public byte* NameWhat;
        public byte* What;
        public byte* Source;
        public nuint SourceLength;
        public int CurrentLine;
        public int LineDefined;
        public int LastLineDefined;
        public byte UpvalueCount;
        public byte ParameterCount;
        public byte IsVariadic;
        public byte IsTailCall;
        public ushort FirstTransferred;
        public ushort TransferredCount;
        public byte ShortSource; // the first byte of an inline, null-terminated char array
    }

    /// <summary>
    /// Returns the chunk name and current line, which is -1 in a C function. IsMethodCall and CalledName are left
    /// unset, because they come from the frame of the called function (IsMethod and NameOf).
    /// </summary>
    public static LuaLocation Read(byte* activation)
    {
        Layout* layout = (Layout*)activation;
        string source = Marshal.PtrToStringUTF8((nint)layout->Source, (int)layout->SourceLength);
        return new LuaLocation(source, Marshal.PtrToStringUTF8((nint)(&layout->ShortSource)) ?? "", layout->CurrentLine,
            IsMethodCall: false, CalledName: null);
    }

    /// <summary>
    /// Points the record to the calling frame for the next lua_getinfo, or returns false if there is none. Walking the
    /// stack with lua_getstack would take quadratic time, because it starts from the top for each level.
    /// </summary>
    public static bool MoveToCaller(byte* activation)
    {
        byte** call = (byte**)(activation + Call);
        *call = *(byte**)(*call + Previous);
        return *(byte**)(*call + Previous) != null; // the first CallInfo belongs to no function
    }

    /// <summary>Returns the name by which the function was called, or null if it is unknown.</summary>
    public static string? NameOf(byte* activation) => Marshal.PtrToStringUTF8((nint)((Layout*)activation)->Name);

    /// <summary>Whether the function was called as object:function().</summary>
    public static bool IsMethod(byte* activation) =>
        MemoryMarshal.CreateReadOnlySpanFromNullTerminated(((Layout*)activation)->NameWhat).SequenceEqual("method"u8);
}

/// <summary>A source location in a script, and the call made there.</summary>
/// <param name="Source">The chunk name, including its '@' or '=' prefix.</param>
/// <param name="ShortSource">The chunk name as it appears in error messages.</param>
/// <param name="Line">The line number.</param>
/// <param name="IsMethodCall">Whether the call used method syntax, object:function().</param>
/// <param name="CalledName">The name of the called function, or null if a tail call has replaced its frame.</param>
internal readonly record struct LuaLocation(string Source, string ShortSource, int Line, bool IsMethodCall,
    string? CalledName);
