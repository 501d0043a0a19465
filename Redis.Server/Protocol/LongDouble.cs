using System.Globalization;
using System.Numerics;

namespace Redis.Server.Protocol;

/// <summary>
/// The x87 80-bit floating-point type (C's long double), which INCRBYFLOAT and HINCRBYFLOAT compute with: a 64-bit
/// mantissa, rounded to nearest even. It is emulated so that every replica, on any processor, produces the same digits
/// as Redis.
/// </summary>
internal readonly struct LongDouble
{
    private const int MantissaBits = 64;

    // The smallest subnormal value is 2^-16445, and all finite values are below 2^16384.
    private const int MinExponent = -16445;
    private const int MaxExponent = 16384 - MantissaBits;

    /// <summary>Redis's MAX_LONG_DOUBLE_CHARS: text of this length or more is not a number.</summary>
    private const int MaxTextLength = 5 * 1024;

    // Both lie far outside the type's range. The first avoids computing a huge power, and the second an overflow.
    private const int MaxPower = 60_000;
    private const int MaxParsedExponent = 1_000_000;

    // A finite value is _mantissa * 2^_exponent. _infinitySign is 1 or -1 for an infinity, and otherwise 0.
    private readonly BigInteger _mantissa;
    private readonly int _exponent;
    private readonly int _infinitySign;

    private LongDouble(BigInteger mantissa, int exponent, int infinitySign = 0)
    {
        _mantissa = mantissa;
        _exponent = exponent;
        _infinitySign = infinitySign;
    }

    /// <summary>Converts an integer. This is exact, because the mantissa has 64 bits.</summary>
    public static LongDouble FromInteger(long value) => new(value, 0);

    /// <summary>The largest finite value.</summary>
    public static LongDouble MaxValue { get; } = new((BigInteger.One << MantissaBits) - 1, MaxExponent);

    public LongDouble Negated => new(-_mantissa, _exponent, -_infinitySign);

    /// <summary>-1, 0 or 1.</summary>
    public int Sign => IsInfinite ? _infinitySign : _mantissa.Sign;

    public bool IsInfinite => _infinitySign != 0;

    /// <summary>
    /// Parses the whole text as Redis's string2ld does. A value that overflows or underflows to zero is rejected.
    /// </summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out LongDouble value)
    {
        value = default;
        if (text.Length is 0 or >= MaxTextLength)
            return false;
        bool negative = text[0] == '-';
        ReadOnlySpan<byte> digits = negative || text[0] == '+' ? text[1..] : text;
        if (System.Text.Ascii.EqualsIgnoreCase(digits, "inf"u8)
            || System.Text.Ascii.EqualsIgnoreCase(digits, "infinity"u8))
        {
            value = Infinity(negative);
            return true;
        }

        bool isHex = digits.Length > 2 && digits[0] == '0' && (digits[1] | Numbers.CaseBit) == 'x';
        bool isNumber = isHex
            ? TryScan(digits[2..], radix: 16, 'p', out BigInteger whole, out long power)
            : TryScan(digits, radix: 10, 'e', out whole, out power);
        if (!isNumber)
            return false;

        if (whole.IsZero)
            return true;
        if (Math.Abs(power) > MaxPower)
            return false;
        int numeratorPower = (int)Math.Max(0, power);
        int denominatorPower = (int)Math.Max(0, -power);
        value = isHex
            ? Round(whole << numeratorPower, BigInteger.One << denominatorPower, negative)
            : Round(whole * BigInteger.Pow(10, numeratorPower), BigInteger.Pow(10, denominatorPower), negative);
        return !value.IsInfinite && !value._mantissa.IsZero;
    }

    /// <summary>The sum, rounded as the processor would; false when it is not a finite number.</summary>
    public static bool TryAdd(LongDouble left, LongDouble right, out LongDouble sum)
    {
        sum = default;
        if (left.IsInfinite || right.IsInfinite)
            return false;
        int exponent = Math.Min(left._exponent, right._exponent);
        BigInteger exact = (left._mantissa << (left._exponent - exponent)) +
            (right._mantissa << (right._exponent - exponent));
        sum = exponent >= 0
            ? Round(BigInteger.Abs(exact) << exponent, BigInteger.One, exact.Sign < 0)
            : Round(BigInteger.Abs(exact), BigInteger.One << -exponent, exact.Sign < 0);
        return !sum.IsInfinite;
    }

    /// <summary>Negative when this is less than the other, 0 when they are equal.</summary>
    public int CompareTo(LongDouble other)
    {
        if (IsInfinite || other.IsInfinite)
            return _infinitySign.CompareTo(other._infinitySign);
        int exponent = Math.Min(_exponent, other._exponent);
        return (_mantissa << (_exponent - exponent)).CompareTo(other._mantissa << (other._exponent - exponent));
    }

    /// <summary>
    /// Converts seconds to milliseconds, rounding up. A result that is out of range becomes long.MinValue, as in an x86
    /// conversion.
    /// </summary>
    public long ToMillisecondsCeiling()
    {
        if (IsInfinite)
            return long.MinValue;
        BigInteger thousandfold = _mantissa * 1000;
        BigInteger milliseconds = _exponent >= 0
            ? thousandfold << _exponent
            : ShiftRightRoundingUp(thousandfold, -_exponent);
        return milliseconds > long.MaxValue || milliseconds < long.MinValue ? long.MinValue : (long)milliseconds;
    }

    /// <summary>Redis's ld2string for humans: printf's %.17Lf without trailing zeros.</summary>
    public override string ToString()
    {
        if (IsInfinite)
            return _infinitySign > 0 ? "inf" : "-inf";
        BigInteger scaled = BigInteger.Abs(_mantissa) * BigInteger.Pow(10, 17);
        scaled = _exponent >= 0 ? scaled << _exponent : DivideToEven(scaled, BigInteger.One << -_exponent);
        string digits = scaled.ToString(CultureInfo.InvariantCulture).PadLeft(18, '0');
        string text = $"{digits[..^17]}.{digits[^17..]}".TrimEnd('0').TrimEnd('.');
        return _mantissa.Sign < 0 && text != "0" ? "-" + text : text;
    }

    private static LongDouble Infinity(bool negative) => new(0, 0, infinitySign: negative ? -1 : 1);

    /// <summary>Parses an unsigned number as whole * 10^power, or as whole * 2^power if it is hexadecimal.</summary>
    private static bool TryScan(ReadOnlySpan<byte> text, int radix, char exponentMark, out BigInteger whole,
        out long power)
    {
        whole = BigInteger.Zero;
        power = 0;
        int end = 0, digitCount = 0;
        bool seenPoint = false;
        char[] digits = new char[text.Length + 1];
        digits[digitCount++] = '0'; // keeps BigInteger from reading a hexadecimal number as negative
        for (; end < text.Length; end++)
        {
            char c = (char)text[end];
            if (c == '.' && !seenPoint)
            {
                seenPoint = true;
                continue;
            }

            bool isDigit = radix == 16 ? char.IsAsciiHexDigit(c) : char.IsAsciiDigit(c);
            if (!isDigit)
                break;
            digits[digitCount++] = c;
            if (seenPoint)
                power -= radix == 16 ? 4 : 1;
        }

        bool hasOnlyAddedZero = digitCount == 1;
        if (hasOnlyAddedZero)
            return false;
        NumberStyles style = radix == 16 ? NumberStyles.AllowHexSpecifier : NumberStyles.None;
        whole = BigInteger.Parse(digits.AsSpan(0, digitCount), style, CultureInfo.InvariantCulture);
        return end == text.Length || TryScanExponent(text[end..], exponentMark, ref power);
    }

    /// <summary>Parses a suffix such as "e-3", and adds its value to the power.</summary>
    private static bool TryScanExponent(ReadOnlySpan<byte> text, char mark, ref long power)
    {
        if ((text[0] | Numbers.CaseBit) != mark || text.Length < 2)
            return false;
        bool negative = text[1] == '-';
        int i = negative || text[1] == '+' ? 2 : 1;
        if (i == text.Length)
            return false;
        long exponent = 0;
        for (; i < text.Length; i++)
        {
            if (!char.IsAsciiDigit((char)text[i]))
                return false;
            exponent = Math.Min(exponent * 10 + (text[i] - '0'), MaxParsedExponent);
        }

        power += negative ? -exponent : exponent;
        return true;
    }

    /// <summary>The nearest long double to numerator / denominator.</summary>
    private static LongDouble Round(BigInteger numerator, BigInteger denominator, bool negative)
    {
        if (numerator.IsZero)
            return default;
        // Estimate the exponent from the lengths, and then correct it so that the mantissa has exactly 64 bits.
        int exponent = (int)(numerator.GetBitLength() - denominator.GetBitLength()) - MantissaBits;
        BigInteger mantissa = Quotient(numerator, denominator, exponent);
        if (mantissa.GetBitLength() < MantissaBits)
        {
            exponent--;
            mantissa = Quotient(numerator, denominator, exponent);
        }

        if (exponent < MinExponent)
        {
            exponent = MinExponent; // a subnormal number
            mantissa = Quotient(numerator, denominator, exponent);
        }

        if (mantissa.GetBitLength() > MantissaBits)
        {
            // Rounding carried to 2^64, or the estimated exponent was one too low. Divide again to avoid rounding
            // twice.
            exponent++;
            mantissa = Quotient(numerator, denominator, exponent);
        }

        if (exponent > MaxExponent)
            return Infinity(negative);
        return new LongDouble(negative ? -mantissa : mantissa, exponent);
    }

    /// <summary>numerator / (denominator * 2^exponent), rounded to nearest even.</summary>
    private static BigInteger Quotient(BigInteger numerator, BigInteger denominator, int exponent) => exponent >= 0
        ? DivideToEven(numerator, denominator << exponent)
        : DivideToEven(numerator << -exponent, denominator);

    private static BigInteger ShiftRightRoundingUp(BigInteger value, int bits) =>
        (value + (BigInteger.One << bits) - 1) >> bits;

    private static BigInteger DivideToEven(BigInteger numerator, BigInteger denominator)
    {
        BigInteger quotient = BigInteger.DivRem(numerator, denominator, out BigInteger rest);
        int restVersusHalf = (rest * 2).CompareTo(denominator);
        return restVersusHalf > 0 || (restVersusHalf == 0 && !quotient.IsEven) ? quotient + 1 : quotient;
    }
}
