using System.Globalization;
using System.Numerics;

namespace Redis.Server.Engine.Scripting.Libraries;

/// <summary>
/// Implements printf's %e, %f and %g as glibc does: exactly, rounding ties to even. Other C libraries round ties and
/// spell NaN differently. Every NaN is printed as "-nan", because its sign depends on the processor.
/// </summary>
internal static class FloatFormat
{
    private const int DefaultPrecision = 6;

    /// <summary>Converts a number to a string as Lua 5.1 does (%.14g).</summary>
    public static string ToText(double value) => double.IsInteger(value) && Math.Abs(value) is >= 1 and < 1e14
        ? ((long)value).ToString(CultureInfo.InvariantCulture) : Format("%.14g", value);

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

        string sign = double.IsNegative(value) || double.IsNaN(value) ? "-"
            : flags.Contains('+') ? "+" : flags.Contains(' ') ? " " : "";
        string body = double.IsFinite(value)
            ? Body(Math.Abs(value), char.ToLowerInvariant(specification[^1]), precision, flags.Contains('#'))
            : double.IsNaN(value) ? "nan" : "inf";
        if (char.IsAsciiLetterUpper(specification[^1]))
            body = body.ToUpperInvariant();

        return flags.Contains('-') ? (sign + body).PadRight(width)
            : flags.Contains('0') && double.IsFinite(value) ? sign + body.PadLeft(Math.Max(0, width - sign.Length), '0')
            : (sign + body).PadLeft(width);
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
            digits = Digits(value, count - 1 - ++exponent);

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
        return (half > 0 || (half == 0 && !whole.IsEven) ? whole + 1 : whole).ToString(CultureInfo.InvariantCulture);
    }
}
