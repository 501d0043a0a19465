using System.Buffers.Binary;
using System.Buffers.Text;
using System.Globalization;
using System.Runtime.CompilerServices;

namespace Redis.Server.Protocol;

/// <summary>
/// Numbers as Redis reads and prints them (its util.c). Every function is independent of culture and platform.
/// </summary>
internal static class Numbers
{
    /// <summary>Enough for any 64-bit integer in decimal.</summary>
    public const int MaxIntegerLength = 20;

    /// <summary>Enough for any double printed by <see cref="FormatDouble"/>.</summary>
    public const int MaxDoubleLength = 32;

    /// <summary>Setting this bit turns an ASCII letter into lower case.</summary>
    public const int CaseBit = 0x20;

    private const int MaxShortDecimalLength = 15;

    /// <summary>10^0 to 10^18, each of which is also exact as a double.</summary>
    public static ReadOnlySpan<long> PowersOfTen =>
    [
        1, 10, 100, 1000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000, 1_000_000_000, 10_000_000_000,
        100_000_000_000, 1_000_000_000_000, 10_000_000_000_000, 100_000_000_000_000, 1_000_000_000_000_000,
        10_000_000_000_000_000, 100_000_000_000_000_000, 1_000_000_000_000_000_000,
    ];

    /// <summary>
    /// Parses an integer as Redis's string2ll does. Only the canonical decimal form is accepted: no plus sign, space,
    /// leading zero, "-0" or overflow.
    /// </summary>
    public static bool TryParseInteger(ReadOnlySpan<byte> text, out long value)
    {
        value = 0;
        if (text.Length is 0 or > MaxIntegerLength)
            return false;
        if (text.Length == 1)
        {
            value = text[0] - '0';
            return (ulong)value <= 9;
        }

        bool negative = text[0] == '-';
        int i = negative ? 1 : 0;
        uint digit = (uint)(text[i] - '0');
        if (digit - 1 > 8) // the first digit must be 1 to 9; for 0, the unsigned subtraction wraps around
            return false;
        ulong sum = digit;
        for (i++; i < text.Length; i++)
        {
            digit = (uint)(text[i] - '0');
            if (digit > 9 || sum > ulong.MaxValue / 10 || sum * 10 > ulong.MaxValue - digit)
                return false;
            sum = sum * 10 + digit;
        }

        if (negative ? sum > (ulong)long.MaxValue + 1 : sum > long.MaxValue)
            return false;
        value = negative ? (long)(0 - sum) : (long)sum;
        return true;
    }

    /// <summary>Writes <paramref name="value"/> in decimal; returns the length.</summary>
    public static int FormatInteger(long value, Span<byte> destination)
    {
        Utf8Formatter.TryFormat(value, destination, out int written);
        return written;
    }

    /// <summary>Writes value / 10^decimals with exactly that many decimals; returns the length.</summary>
    public static int FormatFixed(long value, int decimals, Span<byte> destination)
    {
        ulong rest = (ulong)Math.Abs(value);
        int signLength = value < 0 ? 1 : 0;
        int point = signLength + Math.Max(CountDigits(rest) - decimals, 1);

        // For a positive number, the first digit overwrites this sign.
        destination[0] = (byte)'-';
        if (decimals > 0)
        {
            destination[point] = (byte)'.';
            rest = WriteLastDigits(rest, destination.Slice(point + 1, decimals));
        }

        WriteLastDigits(rest, destination[signLength..point]);
        return decimals > 0 ? point + 1 + decimals : point;
    }

    /// <summary>The number of decimal digits of a positive number below 2^63.</summary>
    public static int CountDigits(ulong value)
    {
        // 1233 / 4096 is just below log10(2), so the estimate is right or one too low.
        int bits = (int)(ulong.Log2(value) + 1);
        int estimate = (bits * 1233) >> 12;
        return estimate + (value >= (ulong)PowersOfTen[estimate] ? 1 : 0);
    }

    /// <summary>Fills the destination with a number's last digits, and returns the number without them.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong WriteLastDigits(ulong value, Span<byte> destination)
    {
        int at = destination.Length;
        for (; at >= 8; at -= 8, value /= 100_000_000)
            BinaryPrimitives.WriteUInt64LittleEndian(destination[(at - 8)..], EightDigits((uint)(value % 100_000_000)));

        for (; at >= 2; at -= 2, value /= 100)
        {
            (uint tens, uint ones) = Math.DivRem((uint)(value % 100), 10);
            destination[at - 2] = (byte)('0' + tens);
            destination[at - 1] = (byte)('0' + ones);
        }

        if (at == 0)
            return value;
        destination[0] = (byte)('0' + (value % 10));
        return value / 10;
    }

    /// <summary>Splits a number into two, four and eight parts side by side, the first in the lowest byte.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ulong EightDigits(uint value)
    {
        // For parts this small, the multiplications and shifts divide exactly by 100 and by 10.
        ulong fours = (value / 10_000) | ((ulong)(value % 10_000) << 32);
        ulong hundreds = ((fours * 5243) >> 19) & 0x0000_007F_0000_007F;
        ulong twos = hundreds | ((fours - (hundreds * 100)) << 16);
        ulong tens = ((twos * 103) >> 10) & 0x000F_000F_000F_000F;
        return tens | ((twos - (tens * 10)) << 8) | ('0' * 0x0101_0101_0101_0101UL);
    }

    /// <summary>
    /// Parses the usual numbers quickly: an optional minus sign, then at most 15 characters, which are digits and
    /// perhaps a point. The digits and the power of ten are exact as doubles, so their quotient is correctly rounded.
    /// </summary>
    public static bool TryParseShortDecimal(ReadOnlySpan<byte> text, out double value)
    {
        value = 0;
        bool negative = text.StartsWith((byte)'-');
        if (negative)
            text = text[1..];
        if (text.Length is 0 or > MaxShortDecimalLength)
            return false;
        long sum = 0;
        int decimals = 0;
        for (int i = 0; i < text.Length; i++)
        {
            uint digit = (uint)(text[i] - '0');
            if (digit <= 9)
                sum = sum * 10 + digit;
            else if (text[i] == '.' && decimals == 0 && i < text.Length - 1)
                decimals = text.Length - 1 - i;
            else
                return false;
        }

        // The divisor carries the sign, so that "-0" becomes negative zero.
        value = sum / (double)(negative ? -PowersOfTen[decimals] : PowersOfTen[decimals]);
        return true;
    }

    /// <summary>
    /// Parses the whole text as Redis's getDoubleFromObject does with strtod: decimal, hexadecimal, "inf" or
    /// "infinity", with an optional sign. NaN, leading space, overflow and underflow to zero are rejected.
    /// </summary>
    public static bool TryParseDouble(ReadOnlySpan<byte> text, out double value) =>
        (text.Length <= MaxShortDecimalLength && TryParseShortDecimal(text, out value))
        || PlainDecimal.TryParse(text, out value)
        || TryParseAnyDouble(text, out value);

    private static bool TryParseAnyDouble(ReadOnlySpan<byte> text, out double value)
    {
        value = 0;
        if (text.IsEmpty)
            return false;
        ReadOnlySpan<byte> digits = text[0] is (byte)'-' or (byte)'+' ? text[1..] : text;
        bool negative = text[0] == '-';
        if (digits.IsEmpty)
            return false;
        if (System.Text.Ascii.EqualsIgnoreCase(digits, "inf"u8)
            || System.Text.Ascii.EqualsIgnoreCase(digits, "infinity"u8))
        {
            value = negative ? double.NegativeInfinity : double.PositiveInfinity;
            return true;
        }

        if (digits.Length > 2 && digits[0] == '0' && (digits[1] | CaseBit) == 'x')
        {
            if (!HexFloat.TryParse(digits[2..], out value))
                return false;
        }
        else
        {
            const NumberStyles Style = NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
            // double.TryParse would accept "NaN" and trailing NUL bytes, so check the first and last byte.
            if (digits[0] is not ((>= (byte)'0' and <= (byte)'9') or (byte)'.')
                || digits[^1] == 0
                || !double.TryParse(digits, Style, CultureInfo.InvariantCulture, out value))
            {
                return false;
            }
        }

        // Reject underflow to zero, which strtod reports as ERANGE.
        if (value == 0 && !HasOnlyZeroDigits(digits))
            return false;

        if (negative)
            value = -value;
        return !double.IsInfinity(value);
    }

    private static bool HasOnlyZeroDigits(ReadOnlySpan<byte> digits)
    {
        bool isHex = digits.Length > 2 && (digits[1] | CaseBit) == 'x';
        ReadOnlySpan<byte> mantissa = isHex ? digits[2..] : digits;
        int end = mantissa.IndexOfAny(isHex ? "pP"u8 : "eE"u8);
        if (end >= 0)
            mantissa = mantissa[..end];
        return !mantissa.ContainsAnyExcept("0."u8);
    }

    /// <summary>
    /// Formats a double as Redis's d2string does since 7.2, and returns the length. An integral value is written as an
    /// integer. Other values get the digits of Redis's Grisu2 algorithm, or the shortest digits that round-trip if
    /// <paramref name="useShortestDigits"/> is true.
    /// </summary>
    public static int FormatDouble(double value, Span<byte> destination, bool useShortestDigits = false)
    {
        // The bound is that of Redis's double2ll. Negative zero is excluded, because an integer would lose its sign.
        if (Math.Abs(value) <= long.MaxValue / 2 && value == Math.Floor(value)
            && (value != 0 || !double.IsNegative(value)))
        {
            return FormatInteger((long)value, destination);
        }

        if (double.IsFinite(value) && value != 0)
            return ShortDouble.Format(value, destination, useShortestDigits);
        return FormatDouble17Digits(value, destination); // "inf", "-inf", "nan" or "-0"
    }

    /// <summary>printf's %.17g, "inf" and "-inf": how Redis 7.0 writes a double. Returns the length.</summary>
    public static int FormatDouble17Digits(double value, Span<byte> destination)
    {
        if (PlainDecimal.TryFormat17Digits(value, destination, out int length))
            return length;
        if (double.IsInfinity(value))
        {
            ReadOnlySpan<byte> name = value > 0 ? "inf"u8 : "-inf"u8;
            name.CopyTo(destination);
            return name.Length;
        }

        if (double.IsNaN(value))
        {
            "nan"u8.CopyTo(destination);
            return 3;
        }

        value.TryFormat(destination, out int written, "G17", CultureInfo.InvariantCulture);
        int exponent = destination[..written].IndexOf((byte)'E');
        if (exponent >= 0)
            destination[exponent] = (byte)'e';
        return written;
    }
}
