using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// The Lua 5.1 math functions that Lua 5.4 lacks or implements differently. Random numbers come from the log entry's
/// deterministic generator, so that all replicas draw the same ones.
/// </summary>
internal sealed class MathLibrary(LuaMachine machine, Func<DeterministicRandom> entryRandom)
{
    // What an exponential or trigonometric function counts towards the script's instruction limit.
    private const int FunctionCost = 10;

    private readonly ScriptRandom _random = new(machine, entryRandom);

    /// <summary>
    /// The functions from which Prelude.lua builds the libraries that scripts see. "number" serves tonumber, and "bits"
    /// the bit library.
    /// </summary>
    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
        [("frexp", SplitExponent), ("cosh", CheckedUnary("cosh", Math.Cosh)), ("sinh", CheckedUnary("sinh", Math.Sinh)),
            ("tanh", CheckedUnary("tanh", Math.Tanh)), ("random", _random.Random), ("randomseed", _random.Seed),
            ("number", ToNumber), ("bits", LowBits)];

    /// <summary>
    /// Functions that give identical results on every platform. They replace the C library's functions once all members
    /// of the Raft group support them (<see cref="Formats.GroupVersion.PortableMath"/>).
    /// </summary>
    public IEnumerable<(string Name, LuaFunction Function)> PortableFunctions =>
    [
        Unary("exp", PortableExponentials.Exp), Unary("log", PortableExponentials.Log),
        Unary("log10", PortableExponentials.Log10), Unary("sinh", PortableExponentials.Sinh),
        Unary("cosh", PortableExponentials.Cosh), Unary("tanh", PortableExponentials.Tanh),
        Periodic("sin", PortableTrigonometry.Sin), Periodic("cos", PortableTrigonometry.Cos),
        Periodic("tan", PortableTrigonometry.Tan), Unary("asin", PortableTrigonometry.Asin),
        Unary("acos", PortableTrigonometry.Acos), Unary("atan", PortableTrigonometry.Atan),
        Binary("atan2", PortableTrigonometry.Atan2), ("pow", Power),
        Binary("ldexp", ScaleByPowerOfTwo),
        ("number_text", NumberText), ("format_float", FormatFloat),
    ];

    /// <summary>Whether <see cref="PortableFunctions"/> are in use.</summary>
    public bool IsPortable { get; set; }

    /// <summary>
    /// Normalizes a NaN before a script can observe its bits. Processors produce NaNs with different signs and
    /// payloads; <see cref="double.NaN"/> is the x86-64 one.
    /// </summary>
    public double Canonical(double value) => IsPortable && double.IsNaN(value) ? double.NaN : value;

    /// <summary>Call before each script.</summary>
    public void Begin() => _random.DiscardSeed();

    /// <summary>
    /// Implements tonumber for strings, like strtod or, if a base is given, like strtoul (negative values wrap and
    /// overflow saturates). Returns nil if the string is not a number.
    /// </summary>
    private int ToNumber(LuaThread lua)
    {
        ReadOnlySpan<byte> text = lua.Bytes(1);
        machine.Spend(text.Length);
        if (text.IndexOf((byte)0) is >= 0 and int end)
            text = text[..end];
        text = text.Trim(" \t\n\v\f\r"u8);
        double value;
        bool isNumber = lua.IsNoneOrNil(2)
            ? TryFloat(text, out value) : TryUnsigned(text, (int)lua.Number(2), out value);
        if (isNumber)
            lua.Push(value);
        else
            lua.PushNil();
        return 1;
    }

    private static bool TryFloat(ReadOnlySpan<byte> text, out double value)
    {
        ReadOnlySpan<byte> digits = text is [(byte)'+' or (byte)'-', ..] ? text[1..] : text;
        value = double.NaN;
        return System.Text.Ascii.EqualsIgnoreCase(digits, "nan"u8) || Numbers.TryParseDouble(text, out value);
    }

    private static bool TryUnsigned(ReadOnlySpan<byte> text, int radix, out double value)
    {
        bool isNegative = text is [(byte)'-', ..];
        if (text is [(byte)'+' or (byte)'-', ..])
            text = text[1..];
        if (radix == 16 && text is [(byte)'0', (byte)'x' or (byte)'X', _, ..])
            text = text[2..];
        ulong sum = 0;
        bool isTooLarge = false;
        value = 0;
        foreach (byte c in text)
        {
            int digit = DigitValue(c, invalid: radix);
            if (digit >= radix)
                return false;
            UInt128 next = ((UInt128)sum * (ulong)radix) + (ulong)digit;
            isTooLarge |= next > ulong.MaxValue;
            sum = (ulong)next;
        }

        ulong wrapped = isNegative ? unchecked(0UL - sum) : sum;
        value = isTooLarge ? ulong.MaxValue : wrapped;
        return !text.IsEmpty;
    }

    /// <summary>Letters of either case count from 10.</summary>
    private static int DigitValue(byte c, int invalid)
    {
        const int LowerCaseBit = 0x20;
        if (char.IsAsciiDigit((char)c))
            return c - '0';
        return char.IsAsciiLetter((char)c) ? (c | LowerCaseBit) - 'a' + 10 : invalid;
    }

    // The next five functions do not validate their arguments, because their wrappers in Prelude.lua have done so.
    private (string, LuaFunction) Unary(string name, Func<double, double> function) =>
        (name, lua => ReturnComputed(lua, function(lua.Number(1))));

    private (string, LuaFunction) Binary(string name, Func<double, double, double> function) =>
        (name, lua => ReturnComputed(lua, function(lua.Number(1), lua.Number(2))));

    private int Power(LuaThread lua)
    {
        double x = lua.Number(1), y = lua.Number(2);
        bool needsNoLogarithm = y == 2 || (x == 2 && double.IsInteger(y));
        machine.Spend(needsNoLogarithm ? 0 : FunctionCost);
        lua.Push(PortableExponentials.Pow(x, y));
        return 1;
    }

    private int NumberText(LuaThread lua)
    {
        Span<byte> text = stackalloc byte[Numbers.MaxDoubleLength];
        lua.Push(text[..FloatFormat.ToText(machine, lua.Number(1), text)]);
        return 1;
    }

    private int FormatFloat(LuaThread lua)
    {
        machine.Spend(FloatFormat.CostOf(lua.Number(2)));
        lua.Push(FloatFormat.Format(System.Text.Encoding.ASCII.GetString(lua.Bytes(1)), lua.Number(2)));
        return 1;
    }

    /// <summary>A trigonometric function. A large angle costs more, because reducing it takes big integers.</summary>
    private (string, LuaFunction) Periodic(string name, Func<double, double> function) => Unary(name, angle =>
    {
        machine.Spend(Math.Abs(angle) < 1e6 ? 0 : FloatFormat.CostOf(angle));
        return function(angle);
    });

    private int ReturnComputed(LuaThread lua, double value)
    {
        machine.Spend(FunctionCost);
        lua.Push(value);
        return 1;
    }

    private static LuaFunction CheckedUnary(string name, Func<double, double> function) => lua =>
    {
        lua.Push(function(LuaArguments.Number(lua, 1, name)));
        return 1;
    };

    private static double ScaleByPowerOfTwo(double value, double exponent)
    {
        // At this exponent, every result has already overflowed or underflowed.
        const long MaxExponent = 5000;
        return Math.ScaleB(value, (int)Math.Clamp(LuaNumbers.Truncate(exponent), -MaxExponent, MaxExponent));
    }

    private static int SplitExponent(LuaThread lua)
    {
        double value = LuaArguments.Number(lua, 1, "frexp");
        int exponent = value == 0 || !double.IsFinite(value) ? 0 : Math.ILogB(value) + 1;
        lua.Push(exponent == 0 ? value : Math.ScaleB(value, -exponent));
        lua.Push((double)exponent);
        return 2;
    }

    /// <summary>
    /// Converts a number to 32 bits as LuaBitOp does: adding 2^52 + 2^51 rounds it to an integer (ties to even), and
    /// the low 32 bits of the sum are the result, even for values beyond 2^51.
    /// </summary>
    private int LowBits(LuaThread lua)
    {
        const double Magic = 6755399441055744.0; // 2^52 + 2^51
        lua.Push((double)unchecked((uint)BitConverter.DoubleToInt64Bits(Canonical(lua.Number(1)) + Magic)));
        return 1;
    }
}
