using System.Text;
using System.Text.RegularExpressions;
using Redis.Server.Engine.Scripting.Libraries;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// Rewrites the error messages of Lua 5.4, which this server embeds, to the wording of Lua 5.1, which Redis embeds.
/// </summary>
internal static partial class ScriptErrors
{
    // Lua 5.1 formats numbers with %.14g.
    private const int SignificantDigits = 14;

    /// <summary>
    /// Returns the message that Lua 5.1 would have raised. A location inside the prelude is replaced by the script's.
    /// </summary>
    public static string ToLua51Message(string message, LuaLocation? scriptLocation)
    {
        Match preludeMatch = PreludeLocation().Match(message);
        bool isInPrelude = preludeMatch.Success;
        if (isInPrelude)
        {
            // The error was raised inside the prelude. In Lua 5.1 these library functions are written in C and have no
            // source location, so remove the prelude's location. For an argument error, Lua 5.1 reports the location of
            // the calling script instead.
            message = message[preludeMatch.Length..];
            if (!message.StartsWith("attempt to ", StringComparison.Ordinal) && scriptLocation is { } script)
                message = $"{script.ShortSource}:{script.Line}: {message}";
        }

        message = ErrorWithVariableName().Replace(message, match => RewordVariableError(match, isInPrelude));
        message = ForLoopBoundError().Replace(message, match => $"'for' {match.Groups[1].Value} must be a number");
        message = message.Replace("to 'for iterator'", "to '(for generator)'", StringComparison.Ordinal);
        return QualifiedName().Replace(message, "to '$1'");
    }

    /// <summary>
    /// Whether the error on top of the stack came from a called command, and so is already in the error statistics.
    /// </summary>
    public static bool IsCounted(LuaThread lua)
    {
        if (lua.TypeOf(-1) != LuaType.Table)
            return false;
        bool isCounted = lua.GetField(-1, "ignore_error_stats_update"u8) == LuaType.Boolean && lua.IsTrue(-1);
        lua.Pop();
        return isCounted;
    }

    /// <summary>Formats the error on top of the stack: a table's "err" field, or "ERR" and the value.</summary>
    public static string TextOf(LuaThread lua)
    {
        if (lua.TypeOf(-1) == LuaType.Table)
        {
            bool hasText = lua.GetField(-1, "err"u8) == LuaType.String;
            string text = hasText ? Encoding.Latin1.GetString(LuaToReply.TruncateAtNul(lua.Bytes(-1)))
                : "ERR unknown error";
            lua.Pop();
            return text;
        }

        return "ERR " + lua.TypeOf(-1) switch
        {
            LuaType.String =>
                ToLua51Message(Encoding.Latin1.GetString(lua.Bytes(-1)), LuaMachine.FindLocation(lua)),
            LuaType.Number => LuaNumbers.Format(lua.Number(-1), SignificantDigits),
            LuaType.Boolean => lua.IsTrue(-1) ? "true" : "false",
            _ => lua.TypeName(-1),
        };
    }

    private static string RewordVariableError(Match match, bool isInPrelude)
    {
        // Hide the names of the prelude's variables.
        if (isInPrelude)
        {
            return $"attempt to {match.Groups["what"].Value} a {match.Groups["type"].Value} value";
        }

        // Lua 5.1 names the variable first: "attempt to call global 'f' (a nil value)".
        string name = match.Groups["name"].Value == "integer index" ? "?" : match.Groups["name"].Value;
        string problem = $"attempt to {match.Groups["what"].Value} ";
        return match.Groups["kind"].Value is "constant" or "for iterator"
            ? $"{problem}a {match.Groups["type"].Value} value"
            : $"{problem}{match.Groups["kind"].Value} '{name}' (a {match.Groups["type"].Value} value)";
    }

    /// <summary>Matches messages such as "attempt to call a nil value (global 'f')".</summary>
    [GeneratedRegex(@"attempt to (?<what>call|index|perform arithmetic on|get length of|concatenate) a (?<type>\w+) value \((?<kind>global|local|upvalue|field|method|constant|for iterator) '(?<name>[^']*)'\)")]
    private static partial Regex ErrorWithVariableName();

    [GeneratedRegex(@"^redis:\d+: ")]
    private static partial Regex PreludeLocation();

    [GeneratedRegex(@"'?bad '?for' (initial value|limit|step) \(number expected, got \w+( \w+)?\)")]
    private static partial Regex ForLoopBoundError();

    [GeneratedRegex(@"to '(?:string|table|math|coroutine)\.(\w+)'")]
    private static partial Regex QualifiedName();
}
