using System.Buffers.Binary;
using System.Globalization;
using System.Numerics;
using System.Text;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Fast paths in C# for the usual cases of library functions. The complete functions are written in Lua, in
/// Prelude.lua. A shortcut either pushes its result, or returns Declined, and its wrapper in Shortcuts.lua then calls
/// the prelude's function.
/// </summary>
/// <remarks>
/// Which cases take a fast path decides a script's instruction count, so a change needs a group version.
/// </remarks>
internal sealed class Shortcuts(LuaMachine machine)
{
    // The number of results that a shortcut has pushed.
    private const int Declined = 0;
    private const int Handled = 1;

    // Longer results are left to the prelude, where the memory limit can stop the script before it allocates.
    private const int MaxLength = 4096;

    // The prelude copies a format's literal text in a few instructions, and the shortcut must not cost more.
    private const int MaxLiteralCost = 32;

    // Covers the instructions that a coroutine runs after its last count hook, which are not counted otherwise.
    private const int CoroutineCost = 100;

    // Up to here, a cast gives the same low bits of an integer as the conversion in Redis's "bit" library.
    private const double MaxExact = 1L << 51;

    // The extra space lets a number be formatted first, and the length be checked afterwards.
    private readonly byte[] _result = new byte[MaxLength + Numbers.MaxDoubleLength];
    private int _resultLength;

    /// <summary>
    /// The shortcuts, by the function that each replaces. "_G" holds the globals, and "operators" is the metatable of
    /// strings, which serves arithmetic such as "1" + 2.
    /// </summary>
    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
    [
        ("_G.tostring", ToText),
        ("_G.tonumber", static lua => lua.Top == 1 && TryNumber(lua, 1, out double x) ? Return(lua, x) : Declined),
        ("math.floor", static lua => TryNumber(lua, 1, out double x) ? Return(lua, Math.Floor(x)) : Declined),
        ("math.ceil", static lua => TryNumber(lua, 1, out double x) ? Return(lua, Math.Ceiling(x)) : Declined),
        ("math.abs", static lua => TryNumber(lua, 1, out double x) ? Return(lua, Math.Abs(x)) : Declined),
        ("math.min", Binary(Math.Min)), ("math.max", Binary(Math.Max)),
        ("operators.__add", Binary(static (x, y) => x + y)), ("operators.__sub", Binary(static (x, y) => x - y)),
        ("operators.__mul", Binary(static (x, y) => x * y)), ("operators.__div", Binary(static (x, y) => x / y)),
        ("string.format", Format), ("string.sub", Substring), ("table.concat", Concat), ("table.insert", InsertLast),
    ];

    /// <summary>
    /// The shortcuts that are added from GroupVersion.ScriptCosts on. These functions are typically called in loops
    /// over bytes and numbers.
    /// </summary>
    public IEnumerable<(string Name, LuaFunction Function)> MeteredFunctions =>
    [
        ("bit.tobit", UnaryBits(static x => x)), ("bit.bnot", UnaryBits(static x => ~x)),
        ("bit.bswap", UnaryBits(BinaryPrimitives.ReverseEndianness)),
        ("bit.band", FoldBits(static (x, y) => x & y)), ("bit.bor", FoldBits(static (x, y) => x | y)),
        ("bit.bxor", FoldBits(static (x, y) => x ^ y)),
        ("bit.lshift", Shift(static (x, n) => x << n)), ("bit.rshift", Shift(static (x, n) => x >>> n)),
        ("bit.arshift", Shift(static (x, n) => x >> n)),
        ("bit.rol", Shift(static (x, n) => (int)BitOperations.RotateLeft((uint)x, n))),
        ("bit.ror", Shift(static (x, n) => (int)BitOperations.RotateRight((uint)x, n))),
        ("math.sqrt", static lua => TryNumber(lua, 1, out double x) && x >= 0 ? Return(lua, Math.Sqrt(x)) : Declined),
        ("math.fmod", Remainder),
        ("string.len", static lua => lua.TypeOf(1) == LuaType.String ? Return(lua, lua.Bytes(1).Length) : Declined),
        ("string.byte", StringByte), ("string.char", StringChar), ("table.remove", RemoveLast),
    ];

    // The next two are not shortcuts, but helpers for the pcall and the coroutines of Shortcuts.lua.

    /// <summary>Charges for catching the error in the first argument, and returns whether it is a table.</summary>
    public int Caught(LuaThread lua)
    {
        machine.ChargeCaughtError(lua);
        lua.Push(lua.TypeOf(1) == LuaType.Table);
        return 1;
    }

    public int ChargeCoroutine(LuaThread lua)
    {
        machine.ChargePromptly(lua, CoroutineCost);
        return 0;
    }

    /// <summary>Reads a number or a plain decimal string. The prelude has its own rules for NaN and -0.</summary>
    private static bool TryNumber(LuaThread lua, int index, out double value)
    {
        bool isNumber = lua.TypeOf(index) == LuaType.Number;
        value = isNumber ? lua.Number(index) : 0;
        if (!isNumber && !Numbers.TryParseShortDecimal(lua.Bytes(index), out value))
            return false;

        bool isNegativeZero = value == 0 && double.IsNegative(value);
        return !isNegativeZero && !double.IsNaN(value);
    }

    /// <summary>
    /// Whether the first argument is a table without a metatable, which excludes read-only tables. A metatable is left
    /// on the stack, which is harmless because the caller then returns no results.
    /// </summary>
    private static bool HasPlainTable(LuaThread lua) => lua.TypeOf(1) == LuaType.Table && !lua.TryPushMetatable(1);

    private static int Return(LuaThread lua, double value)
    {
        lua.Push(value);
        return Handled;
    }

    private static LuaFunction Binary(Func<double, double, double> function) => lua =>
        lua.Top == 2 && TryNumber(lua, 1, out double x) && TryNumber(lua, 2, out double y)
            ? Return(lua, function(x, y)) : Declined;

    private static int Remainder(LuaThread lua)
    {
        if (!TryNumber(lua, 1, out double x) || !TryNumber(lua, 2, out double y))
            return Declined;
        return x is >= 0 and < MaxExact && y >= 1 ? Return(lua, x % y) : Declined;
    }

    private static bool TryBits(LuaThread lua, int index, out int bits)
    {
        double value = lua.TypeOf(index) == LuaType.Number ? lua.Number(index) : double.NaN;
        bits = unchecked((int)(long)value);
        return Math.Abs(value) <= MaxExact && double.IsInteger(value);
    }

    private static LuaFunction UnaryBits(Func<int, int> function) => lua =>
        TryBits(lua, 1, out int x) ? Return(lua, function(x)) : Declined;

    private static LuaFunction Shift(Func<int, int, int> function) => lua =>
        TryBits(lua, 1, out int x) && TryBits(lua, 2, out int n) ? Return(lua, function(x, n & 31)) : Declined;

    private static LuaFunction FoldBits(Func<int, int, int> function) => lua =>
    {
        bool areAllIntegers = TryBits(lua, 1, out int result);
        for (int i = 2; areAllIntegers && i <= lua.Top; i++)
        {
            areAllIntegers = TryBits(lua, i, out int next);
            result = function(result, next);
        }

        return areAllIntegers ? Return(lua, result) : Declined;
    };

    private static int StringByte(LuaThread lua)
    {
        double at = 1;
        bool isSingleByte = lua.Top switch
        {
            1 => true,
            2 => TryNumber(lua, 2, out at),
            3 => TryNumber(lua, 2, out at) && TryNumber(lua, 3, out double last) && last == at,
            _ => false,
        };
        return isSingleByte && at >= 1 && at <= lua.Bytes(1).Length ? Return(lua, lua.Bytes(1)[(int)at - 1]) : Declined;
    }

    private int StringChar(LuaThread lua)
    {
        _resultLength = 0;
        for (int argument = 1; argument <= lua.Top; argument++)
        {
            if (_resultLength == MaxLength || !TryNumber(lua, argument, out double code) || code is < 0 or > 255)
                return Declined;
            _result[_resultLength++] = (byte)code;
        }

        return ReturnText(lua);
    }

    private static int RemoveLast(LuaThread lua)
    {
        if (lua.Top != 1 || !HasPlainTable(lua))
            return Declined;

        long last = lua.RawLength(1);
        if (last <= 0)
            return Declined;
        lua.GetRaw(1, last);
        if (!lua.IsTrue(-1))
            return Declined; // the wrapper would take false for no result
        lua.PushNil();
        lua.SetRaw(1, last);
        return Handled;
    }

    /// <summary>
    /// Implements table.insert(t, value). The table is returned only to show that the call was handled.
    /// </summary>
    private static int InsertLast(LuaThread lua)
    {
        if (lua.Top != 2 || !HasPlainTable(lua))
            return Declined;
        lua.SetRaw(1, lua.RawLength(1) + 1);
        return Handled;
    }

    private static int Substring(LuaThread lua)
    {
        double to = -1;
        if (lua.TypeOf(1) != LuaType.String || !TryNumber(lua, 2, out double from))
            return Declined;
        if (!lua.IsNoneOrNil(3) && !TryNumber(lua, 3, out to))
            return Declined;

        ReadOnlySpan<byte> text = lua.Bytes(1);
        long first = LuaNumbers.Truncate(from), last = LuaNumbers.Truncate(to);
        int start = (int)Math.Clamp(first < 0 ? first + text.Length : first - 1, 0, text.Length);
        int end = (int)Math.Clamp(last < 0 ? last + text.Length + 1 : last, start, text.Length);
        if (end - start > MaxLength)
            return Declined;
        lua.Push(text[start..end]);
        return Handled;
    }

    private int ToText(LuaThread lua)
    {
        if (lua.Top == 1 && lua.TypeOf(1) == LuaType.String)
            return Handled; // the argument is its own result
        _resultLength = 0;
        return TryWriteValue(lua, 1) ? ReturnText(lua) : Declined;
    }

    private int Concat(LuaThread lua)
    {
        if (lua.Top > 2)
            return Declined;
        bool hasPlainSeparator = lua.IsNoneOrNil(2) || lua.TypeOf(2) == LuaType.String;
        if (!hasPlainSeparator || !HasPlainTable(lua))
            return Declined;
        ReadOnlySpan<byte> separator = lua.Bytes(2); // empty unless the argument is a string
        long count = lua.RawLength(1);
        if (count > MaxLength)
            return Declined;
        machine.Charge(lua, count);
        machine.Spend(count * 3); // only a metered machine adds this charge
        _resultLength = 0;
        for (long i = 1; i <= count; i++)
        {
            lua.GetRaw(1, i);
            if (!TryWriteValue(lua, -1) || (i < count && !TryWrite(separator)))
                return Declined;
            lua.Pop();
        }

        return ReturnText(lua);
    }

    /// <summary>Implements string.format for %s, %d and %%, and in a metered machine for padded numbers.</summary>
    private int Format(LuaThread lua)
    {
        ReadOnlySpan<byte> rest = lua.Bytes(1);
        if (rest.Length is 0 or > MaxLength)
            return Declined;
        // Charge one for each byte, but at most MaxLiteralCost plus one for each '%'.
        machine.Charge(lua, Math.Min(rest.Length, MaxLiteralCost + rest.Count((byte)'%')));
        _resultLength = 0;
        int lastUsedArgument = 1; // the format itself
        while (rest.IndexOf((byte)'%') is >= 0 and int at)
        {
            if (!TryWrite(rest[..at]) || !TryWriteSpecification(lua, rest[at..], ref lastUsedArgument, out int length))
                return Declined;
            rest = rest[(at + length)..];
        }

        return TryWrite(rest) ? ReturnText(lua) : Declined;
    }

    /// <summary>
    /// Writes the text for the specification at the start of the format, and finds that specification's length.
    /// </summary>
    private bool TryWriteSpecification(LuaThread lua, ReadOnlySpan<byte> format, ref int argument, out int length)
    {
        length = 2;
        if (format is [_, (byte)'%', ..])
            return TryWrite("%"u8);

        argument++;

        // Lua 5.1 may cut a string at a zero byte, so such a string is left to the prelude.
        if (format is [_, (byte)'s', ..])
            return TryWriteValue(lua, argument) && !lua.Bytes(argument).Contains((byte)0);
        if (format is [_, (byte)'d', ..])
        {
            return TryNumber(lua, argument, out double value)
                && TryAdvance(Numbers.FormatInteger(LuaNumbers.Truncate(value), _result.AsSpan(_resultLength)));
        }

        return machine.IsMetered && TryWritePaddedNumber(lua, argument, format, out length);
    }

    /// <summary>Writes a number for a specification such as %05d, %02x or %.2f, whose length it finds.</summary>
    private bool TryWritePaddedNumber(LuaThread lua, int index, ReadOnlySpan<byte> format, out int length)
    {
        bool padsWithZeros = format is [_, (byte)'0', ..];
        length = padsWithZeros ? 2 : 1;
        int width = 0;
        if (format[length..] is [>= (byte)'1' and <= (byte)'9', ..])
            width = format[length++] - '0';

        if (!TryNumber(lua, index, out double value))
            return false;
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        int written;
        switch (format[length..])
        {
            case [(byte)'.', >= (byte)'0' and <= (byte)'9', (byte)'f', ..]:
                length += 3;
                machine.Spend(FloatFormat.CostOf(value));
                string specification = Encoding.ASCII.GetString(format[..length]);
                return TryWrite(Encoding.ASCII.GetBytes(FloatFormat.Format(specification, value)));
            case [(byte)'d' or (byte)'x' or (byte)'X', ..] when value is >= 0 and < MaxExact:
                ((long)value).TryFormat(text, out written, [(char)format[length]], CultureInfo.InvariantCulture);
                length++;
                break;
            default:
                return false;
        }

        ReadOnlySpan<byte> padding = padsWithZeros ? "000000000"u8 : "         "u8;
        return TryWrite(padding[..Math.Max(width - written, 0)]) && TryWrite(text[..written]);
    }

    private bool TryWriteValue(LuaThread lua, int index) => lua.TypeOf(index) switch
    {
        LuaType.String => TryWrite(lua.Bytes(index)),
        LuaType.Number => TryAdvance(FloatFormat.ToText(machine, lua.Number(index), _result.AsSpan(_resultLength))),
        _ => false,
    };

    private bool TryWrite(ReadOnlySpan<byte> text) =>
        text.TryCopyTo(_result.AsSpan(_resultLength)) && TryAdvance(text.Length);

    private bool TryAdvance(int written)
    {
        _resultLength += written;
        return _resultLength <= MaxLength;
    }

    private int ReturnText(LuaThread lua)
    {
        lua.Push(_result.AsSpan(0, _resultLength));
        return Handled;
    }
}
