using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace Redis.Server.Protocol;

/// <summary>
/// Converts between doubles and decimals without an exponent, several times as fast as the runtime and with the same
/// results. Each method returns false for an unusual number, or one that lies too near a tie to be rounded here.
/// </summary>
internal static class PlainDecimal
{
    private const int FractionBits = 52;
    private const int ExponentBias = 1023;

    // Any 19 digits fit in a ulong. Seventeen digits after "0.000" are 20 decimals.
    private const int MaxDigits = 19;
    private const int MaxDecimals = 20;

    private static readonly Grisu.Scale[] NegativePowers =
        [.. Enumerable.Range(0, MaxDecimals + 1).Select(decimals => Grisu.Scale.Of(-decimals))];

    /// <summary>Parses an optional minus sign and up to 19 significant digits, perhaps with a point.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out double value)
    {
        value = 0;
        bool isNegative = text.StartsWith((byte)'-');
        if (isNegative)
            text = text[1..];

        ulong digits = 0;
        ReadOnlySpan<byte> fraction = ReadDigits(text, ref digits);
        int count = text.Length - fraction.Length;
        if (fraction.StartsWith((byte)'.'))
            fraction = fraction[1..];
        if (fraction.Length > MaxDecimals || !ReadDigits(fraction, ref digits).IsEmpty)
            return false;

        bool mayOverflow = count + fraction.Length > MaxDigits && text.TrimStart("0."u8).Length > MaxDigits;
        if (mayOverflow || digits == 0 || !TryScale(digits, NegativePowers[fraction.Length], out value))
            return false;
        if (isNegative)
            value = -value;
        return true;
    }

    /// <summary>Formats a number as printf's %.17g does.</summary>
    public static bool TryFormat17Digits(double value, Span<byte> destination, out int length)
    {
        const int Digits = 17;
        length = 0;
        double magnitude = Math.Abs(value);
        if (magnitude is not (>= 1e-4 and < 1e14))
            return false;

        // Just below a power of ten, the product may be rounded up to it. That would cost a digit, and is caught below.
        int decimals = Digits + 4 - Numbers.CountDigits((ulong)(magnitude * 1e4));
        if (!TryRound(magnitude, decimals, out long digits))
            return false;
        if (digits <= Numbers.PowersOfTen[Digits - 1] || digits >= Numbers.PowersOfTen[Digits])
            return false;

        int padded = Numbers.FormatFixed(value < 0 ? -digits : digits, decimals, destination);
        length = destination[..padded].TrimEnd((byte)'0').TrimEnd((byte)'.').Length;
        return true;
    }

    /// <summary>Formats a positive number as printf's %.4f does.</summary>
    public static bool TryFormat4Decimals(double value, Span<byte> destination, out int length)
    {
        length = 0;
        if (value is not (>= 1e-4 and < 1e10) || !TryRound(value, decimals: 4, out long digits))
            return false;
        length = Numbers.FormatFixed(digits, decimals: 4, destination);
        return true;
    }

    /// <summary>Appends the text's leading digits to a number, which may overflow. Returns the rest.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static ReadOnlySpan<byte> ReadDigits(ReadOnlySpan<byte> text, scoped ref ulong number)
    {
        const ulong EachByte = 0x0101_0101_0101_0101;
        for (; text.Length >= sizeof(ulong); text = text[sizeof(ulong)..])
        {
            // A byte above 9 has its highest bit set, either now or after the addition.
            ulong word = BinaryPrimitives.ReadUInt64LittleEndian(text) ^ ('0' * EachByte);
            if (((word | (word + ((0x80 - 10) * EachByte))) & (0x80 * EachByte)) != 0)
                break;

            // Join neighbours into numbers of two, four and eight digits.
            word = ((word * 10) + (word >> 8)) & 0x00FF_00FF_00FF_00FF;
            word = ((word * 100) + (word >> 16)) & 0x0000_FFFF_0000_FFFF;
            number = (number * 100_000_000) + (uint)((word * 10_000) + (word >> 32));
        }

        for (; !text.IsEmpty && char.IsAsciiDigit((char)text[0]); text = text[1..])
            number = (number * 10) + text[0] - '0';
        return text;
    }

    /// <summary>
    /// Multiplies by a power of ten with 62 bits, and an error below two units. Rounding is monotonic, so if both ends
    /// of that interval round to one double, the exact product does too.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryScale(ulong digits, Grisu.Scale scale, out double value)
    {
        int shift = BitOperations.LeadingZeroCount(digits);
        long product = (long)(scale.Times(digits << shift) >> 2);
        double lowest = product - 1;
        double highest = product + 2;
        long exponent = scale.Exponent - shift + 64 + 2; // with the bits that were dropped
        value = lowest * BitConverter.Int64BitsToDouble((exponent + ExponentBias) << FractionBits);
        return lowest == highest;
    }

    /// <summary>Rounds value * 10^decimals to an integer, in exact arithmetic. Returns false for a tie.</summary>
    private static bool TryRound(double value, int decimals, out long rounded)
    {
        const ulong LeadingOne = 1UL << FractionBits;
        ulong bits = BitConverter.DoubleToUInt64Bits(value);
        ulong significand = (bits & (LeadingOne - 1)) | LeadingOne;
        int point = ExponentBias + FractionBits - (int)(bits >> FractionBits);

        // 10^20 does not fit in a ulong, but the significand has space for a factor of 100.
        UInt128 product = Math.BigMul(significand * 100, (ulong)Numbers.PowersOfTen[decimals - 2]);
        rounded = ((long)(product >> (point - 1)) + 1) >> 1;
        return (int)UInt128.TrailingZeroCount(product) != point - 1;
    }
}
