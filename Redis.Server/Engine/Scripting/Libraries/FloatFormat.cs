using System.Globalization;
using System.Numerics;
using System.Text;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Implements printf's %e, %f and %g as glibc does: exactly, rounding ties to even. Other C libraries round ties and
/// spell NaN differently. Every NaN is printed as "-nan", because its sign depends on the processor.
/// </summary>
internal static class FloatFormat
{
    private const int DefaultPrecision = 6;
    private const int MaxPlainDigits = 14;

    // The instructions that a script is charged for a number's text. That text usually becomes a new short string,
    // whose allocation nothing else counts.
    private const int TextCost = 25;

    private static ReadOnlySpan<double> Decades =>
        [1e-4, 1e-3, 1e-2, 1e-1, 1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14];

    /// <summary>Converts a number to a string as Lua 5.1 does (%.14g). Returns the length.</summary>
    public static int ToText(LuaMachine machine, double value, Span<byte> destination)
    {
        machine.Spend(TextCost);
        if (TryFormatPlain(value, digits: 14, destination, out int length))
            return length;
        machine.Spend(CostOf(value));
        return Encoding.ASCII.GetBytes(Format("%.14g", value), destination);
    }

    /// <summary>
    /// The instructions that a script is charged for <see cref="Format"/>, whose big integers grow with the exponent.
    /// </summary>
    public static int CostOf(double value) =>
        100 + (double.IsFinite(value) && value != 0 ? Math.Abs(Math.ILogB(value)) / 2 : 0);

    /// <summary>
    /// Implements %g for the usual numbers without allocating: those that need no exponent and are not a tie, so that
    /// every rounding rule gives the same text.
    /// </summary>
    public static bool TryFormatPlain(double value, int digits, Span<byte> destination, out int length)
    {
        length = 0;
        double magnitude = Math.Abs(value);
        if (digits > MaxPlainDigits || double.IsNaN(value) || magnitude >= Numbers.PowersOfTen[digits])
            return false;
        bool isNegativeZero = value == 0 && double.IsNegative(value);
        if (double.IsInteger(value) && !isNegativeZero)
        {
            length = Numbers.FormatInteger((long)value, destination);
            return true;
        }

        if (magnitude < Decades[0])
            return false;
        // Below 0.001, three zeros follow the point. Each higher power of ten needs one decimal place less.
        int decimals = digits + 3;
        for (int i = 1; magnitude >= Decades[i]; i++)
            decimals--;

        // The number is a 53-bit integer divided by 2^shift, so its product with 10^decimals is exact in 128 bits.
        int shift = 52 - Math.ILogB(magnitude);
        UInt128 scaled = Math.BigMul((ulong)Math.ScaleB(magnitude, shift), (ulong)Numbers.PowersOfTen[decimals]);

        // Keep one bit of the fraction to round half up. A tie has that bit set, and no lower one.
        long rounded = ((long)(scaled >> (shift - 1)) + 1) >> 1;
        bool isTie = (int)UInt128.TrailingZeroCount(scaled) == shift - 1;
        bool hasGainedDigit = rounded == Numbers.PowersOfTen[digits];
        if (isTie || hasGainedDigit)
            return false;
        for (; decimals > 0 && rounded % 10 == 0; decimals--)
            rounded /= 10;
        length = Numbers.FormatFixed(value < 0 ? -rounded : rounded, decimals, destination);
        return true;
    }

    /// <summary>
    /// Formats a number. <paramref name="specification"/> must be valid: '%', flags, width, precision and one of eEfgG.
    /// </summary>
    public static string Format(ReadOnlySpan<char> specification, double value)
    {
        ReadOnlySpan<char> sizes = specification[1..^1].TrimStart("-+ #0");
        ReadOnlySpan<char> flags = specification[1..^(sizes.Length + 1)];
        int dot = sizes.IndexOf('.');
        int width = ParseOrZero(dot < 0 ? sizes : sizes[..dot]);
        int precision = dot < 0 ? DefaultPrecision : ParseOrZero(sizes[(dot + 1)..]);

        string sign = SignOf(value, flags);
        string body;
        if (double.IsFinite(value))
            body = Body(Math.Abs(value), char.ToLowerInvariant(specification[^1]), precision, flags.Contains('#'));
        else if (double.IsNaN(value))
            body = "nan";
        else
            body = "inf";

        if (char.IsAsciiLetterUpper(specification[^1]))
            body = body.ToUpperInvariant();

        if (flags.Contains('-'))
            return (sign + body).PadRight(width);
        if (flags.Contains('0') && double.IsFinite(value))
            return sign + body.PadLeft(Math.Max(0, width - sign.Length), '0');
        return (sign + body).PadLeft(width);
    }

    private static string SignOf(double value, ReadOnlySpan<char> flags)
    {
        if (double.IsNegative(value) || double.IsNaN(value))
            return "-";
        if (flags.Contains('+'))
            return "+";
        return flags.Contains(' ') ? " " : "";
    }

    private static int ParseOrZero(ReadOnlySpan<char> digits) =>
        digits.IsEmpty ? 0 : int.Parse(digits, CultureInfo.InvariantCulture);

    /// <summary>
    /// Formats a finite, non-negative number without sign or padding. <paramref name="kind"/> is e, f or g, and
    /// <paramref name="isAlternate"/> is the # flag, which keeps the decimal point and trailing zeros.
    /// </summary>
    private static string Body(double value, char kind, int precision, bool isAlternate)
    {
        if (kind == 'f')
            return WithPoint(Digits(value, precision), precision, isAlternate);

        int count = kind == 'e' ? precision + 1 : Math.Max(precision, 1);
        string digits = SignificantDigits(value, count, out int exponent);
        bool isFixed = kind == 'g' && exponent >= -4 && exponent < count;
        string text = WithPoint(digits, count - 1 - (isFixed ? exponent : 0), isAlternate);
        if (kind == 'g' && !isAlternate && text.Contains('.', StringComparison.Ordinal))
            text = text.TrimEnd('0').TrimEnd('.');

        return isFixed ? text : string.Create(CultureInfo.InvariantCulture, $"{text}e{exponent:+00;-00}");
    }

    private static string WithPoint(string digits, int decimals, bool keepsPoint)
    {
        digits = digits.PadLeft(decimals + 1, '0');
        return decimals > 0 || keepsPoint ? digits.Insert(digits.Length - decimals, ".") : digits;
    }

    private static string SignificantDigits(double value, int count, out int exponent)
    {
        const double Log10Of2 = 0.3010299956639812;

        // Estimate the decimal exponent from the binary one. The estimate is never too high. If it is too low, or if
        // rounding adds a digit, the loop raises it.
        exponent = value == 0 ? 0 : (int)Math.Floor(Math.ILogB(value) * Log10Of2);
        string digits = Digits(value, count - 1 - exponent);
        while (digits.Length > count)
        {
            exponent++;
            digits = Digits(value, count - 1 - exponent);
        }

        return digits;
    }

    /// <summary>Returns the digits of value * 10^decimals, rounded to an integer.</summary>
    private static string Digits(double value, int decimals)
    {
        // A double is exactly a 53-bit integer times 2^exponent. Write the scaled value as a fraction of big integers,
        // divide, and round half to even.
        int exponent = value == 0 ? 0 : Math.ILogB(value) - 52;
        BigInteger numerator = (long)Math.ScaleB(value, -exponent) * BigInteger.Pow(10, Math.Max(decimals, 0));
        BigInteger denominator = BigInteger.Pow(10, Math.Max(-decimals, 0)) << Math.Max(-exponent, 0);
        (BigInteger whole, BigInteger rest) = BigInteger.DivRem(numerator << Math.Max(exponent, 0), denominator);
        int half = (rest << 1).CompareTo(denominator);
        bool roundsUp = half > 0 || (half == 0 && !whole.IsEven);
        BigInteger rounded = roundsUp ? whole + 1 : whole;
        return rounded.ToString(CultureInfo.InvariantCulture);
    }
}
