using System.Text;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>Checks and converts the arguments of library functions as Lua 5.1 does.</summary>
internal static class LuaArguments
{
    /// <summary>The instructions that it costs to read a value from a table, or to create one and store it.</summary>
    public const int ValueCost = 8;

    /// <summary>Reads a string argument, converting a number if necessary (luaL_checklstring).</summary>
    public static ReadOnlySpan<byte> Text(LuaThread lua, int index, string function) => lua.TypeOf(index) switch
    {
        LuaType.String => lua.Bytes(index),
        LuaType.Number => Encoding.ASCII.GetBytes(LuaNumbers.Format(lua.Number(index), 14)),
        _ => throw LuaErrorException.Type(lua, index, function, "string"),
    };

    /// <summary>Reads a number argument (luaL_checknumber).</summary>
    public static double Number(LuaThread lua, int index, string function) =>
        lua.TryNumber(index, out double value) ? value : throw LuaErrorException.Type(lua, index, function, "number");

    /// <summary>
    /// Counts the work of encoding a table against the script's instruction limit, and throws if that limit is reached
    /// or the output so far (<paramref name="written"/> bytes) is too large. Without these limits, a table with several
    /// references to itself could keep the encoder running indefinitely.
    /// </summary>
    public static void ChargeTable(LuaMachine machine, LuaThread lua, int written)
    {
        const int Cost = 20, Largest = 512 << 20;
        // Iterating visits every slot of the table on top of the stack.
        machine.Spend(lua.Capacity(-1) / 2);
        if (!machine.Charge(lua, Cost) || written > Largest)
            throw new LuaErrorException("the result is too large");
    }

    /// <summary>
    /// Caps the nesting depth that a script has set for cjson, so that the recursion fits on the managed stack. There
    /// is no cap before GroupVersion.ScriptCosts.
    /// </summary>
    public static int LimitDepth(LuaMachine machine, int depth) =>
        machine.IsMetered ? Math.Min(depth, LuaMachine.MaxNesting) : depth;

    /// <summary>Reads an optional integer argument, truncating toward zero (luaL_optinteger).</summary>
    public static long Integer(LuaThread lua, int index, string function, long absent) =>
        lua.IsNoneOrNil(index) ? absent : LuaNumbers.Truncate(Number(lua, index, function));
}

/// <summary>Formats and converts numbers as C's printf and casts do.</summary>
internal static class LuaNumbers
{
    /// <summary>Formats a number like printf's %g with <paramref name="digits"/> significant digits.</summary>
    public static string Format(double value, int digits)
    {
        if (double.IsNaN(value))
            return "-nan";
        if (double.IsInfinity(value))
            return value > 0 ? "inf" : "-inf";
        // The fast path: an integer that fits in the given digits. Negative zero is excluded, because it keeps its
        // sign.
        bool fitsDigits = value == Math.Floor(value) && Math.Abs(value) < Numbers.PowersOfTen[Math.Min(digits, 14)];
        bool isNegativeZero = value == 0 && double.IsNegative(value);
        if (fitsDigits && !isNegativeZero)
            return ((long)value).ToString(System.Globalization.CultureInfo.InvariantCulture);

        return value.ToString($"G{digits}", System.Globalization.CultureInfo.InvariantCulture).Replace('E', 'e');
    }

    /// <summary>Formats a number that a script passes to a command, and returns the length of the text.</summary>
    /// <param name="value">The number to format.</param>
    /// <param name="isShort">
    /// True for the format of Redis 7.2 and later: the shortest text that round-trips, with integers written without an
    /// exponent where possible. False for the 17 digits of Redis 7.0.
    /// </param>
    /// <param name="destination">Receives the text.</param>
    public static int FormatArgument(double value, bool isShort, Span<byte> destination)
    {
        // Whole numbers are written as integers, within the range in which the chosen format has no exponent.
        bool isNegativeZero = value == 0 && double.IsNegative(value);
        bool isInRange = isShort ? Math.Abs(value) <= 1L << 62 : Math.Abs(value) < 1e17 && !isNegativeZero;
        if (value == Math.Floor(value) && isInRange)
            return Numbers.FormatInteger((long)value, destination);

        return isShort && double.IsFinite(value) ? ShortDouble.Format(value, destination)
            : Encoding.ASCII.GetBytes(Format(value, 17), destination);
    }

    /// <summary>Casts to a 64-bit integer as x86-64 does: NaN and out-of-range values become the minimum.</summary>
    public static long Truncate(double value) =>
        double.IsNaN(value) || value >= 9223372036854775808.0 || value < -9223372036854775808.0
            ? long.MinValue : (long)value;
}
