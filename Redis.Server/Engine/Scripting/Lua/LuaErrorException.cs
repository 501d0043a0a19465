namespace Redis.Server.Engine.Scripting.Lua;

/// <summary>
/// An error in a managed function called from Lua. After the function has returned, Lua code of this server raises
/// the error as a Lua error, prefixed with the location of the call.
/// </summary>
internal sealed class LuaErrorException(string message) : Exception(message)
{
    public static LuaErrorException Argument(int index, string function, string problem) =>
        new($"bad argument #{index} to '{function}' ({problem})");

    /// <summary>Creates the error for an argument of the wrong type.</summary>
    public static LuaErrorException Type(LuaThread lua, int index, string function, string expected) =>
        Argument(index, function, $"{expected} expected, got {lua.TypeName(index)}");
}
