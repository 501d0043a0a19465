using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Scripting.Lua;
using Redis.Server.Engine.Store;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// The Lua 5.1 math functions that Lua 5.4 lacks or implements differently. Redis scripts expect 5.1, but run on 5.4
/// here. Random numbers come from the log entry's deterministic generator, so that all replicas draw the same ones.
/// </summary>
internal sealed class MathLibrary(LuaMachine machine, Func<DeterministicRandom> entryRandom)
{
    // What an exponential or trigonometric function counts towards the script's instruction limit (machine.Spend).
    private const int FunctionCost = 10;

    // The parameters of POSIX's srand48 and lrand48, which returns the upper 31 of its 48 bits.
    private const long Rand48LowSeed = 0x330E;
    private const long Rand48Multiplier = 0x5DEECE66D;
    private const long Rand48Increment = 0xB;
    private const long Rand48Mask = (1L << 48) - 1;
    private const int Rand48DroppedBits = 17;

    // math.random draws from one of three generators:
    // - entryRandom, until the script calls math.randomseed;
    // - after that call, Redis's lrand48, from GroupVersion.ScriptCosts on (machine.IsMetered);
    // - after that call, _legacyRandom, at earlier group versions.
    private readonly DeterministicRandom _legacyRandom = new();
    private bool _isLegacySeeded;
    private long? _rand48State; // null unless it is seeded

    /// <summary>
    /// The functions from which Prelude.lua builds the libraries that scripts see. "number" serves tonumber, and "bits"
    /// the bit library.
    /// </summary>
    public IEnumerable<(string Name, LuaFunction Function)> Functions =>
        [("frexp", SplitExponent), ("cosh", CheckedUnary("cosh", Math.Cosh)), ("sinh", CheckedUnary("sinh", Math.Sinh)),
            ("tanh", CheckedUnary("tanh", Math.Tanh)), ("random", Random), ("randomseed", Seed), ("number", ToNumber),
            ("bits", LowBits)];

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

    /// <summary>Discards the previous script's math.randomseed.</summary>
    public void Begin()
    {
        _isLegacySeeded = false;
        _rand48State = null;
    }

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

    private int Seed(LuaThread lua)
    {
        if (machine.IsMetered)
        {
            _rand48State = (long)unchecked((uint)LuaNumbers.Truncate(lua.Number(1))) << 16 | Rand48LowSeed;
            return 0;
        }

        _legacyRandom.Seed(0, LuaNumbers.Truncate(lua.Number(1)));
        _isLegacySeeded = true;
        return 0;
    }

    private double Draw()
    {
        if (_rand48State is not { } state)
            return (_isLegacySeeded ? _legacyRandom : entryRandom()).NextDouble();
        state = unchecked(state * Rand48Multiplier + Rand48Increment) & Rand48Mask;
        _rand48State = state;
        return (double)((state >> Rand48DroppedBits) % int.MaxValue) / int.MaxValue;
    }

    /// <summary>
    /// Reads a bound of math.random. With Redis's generator the bound is truncated, as in Redis, so that a seed yields
    /// the same numbers. With the other generators it is rounded down.
    /// </summary>
    private double Bound(LuaThread lua, int index)
    {
        double bound = LuaArguments.Number(lua, index, "random");
        return _rand48State is null ? Math.Floor(bound) : Math.Truncate(bound);
    }

    /// <summary>Implements math.random([m [, n]]).</summary>
    private int Random(LuaThread lua)
    {
        double drawn = Draw();
        switch (lua.Top)
        {
            case 0:
                lua.Push(drawn);
                return 1;
            case 1:
                double to = Bound(lua, 1);
                if (to < 1)
                    throw LuaErrorException.Argument(1, "random", "interval is empty");
                lua.Push(Math.Floor(drawn * to) + 1);
                return 1;
            case 2:
                double low = Bound(lua, 1), high = Bound(lua, 2);
                if (low > high)
                    throw LuaErrorException.Argument(2, "random", "interval is empty");
                lua.Push(Math.Floor(drawn * (high - low + 1)) + low);
                return 1;
            default:
                throw new LuaErrorException("wrong number of arguments");
        }
    }
}
