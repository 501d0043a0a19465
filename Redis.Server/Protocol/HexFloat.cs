namespace Redis.Server.Protocol;

/// <summary>
/// Parses C's hexadecimal floating constants, such as 0x1.8p3. Redis accepts them because it uses strtod.
/// </summary>
internal static class HexFloat
{
    private const int BitsPerDigit = 4;

    // Up to this width, another digit and the sticky bit still fit into 64 bits.
    private const int OpenMantissaBits = 58;

    // Both lie far outside the range of a double, and only keep the arithmetic from overflowing.
    private const int MaxParsedExponent = 1_000_000;
    private const int MaxScale = 5000;

    /// <summary>Parses what follows "0x"; rounds once, to nearest even.</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out double value)
    {
        value = 0;
        ulong mantissa = 0;
        bool sticky = false, seenDigit = false, seenPoint = false;
        long exponent = 0;
        int i = 0;
        for (; i < text.Length; i++)
        {
            if (text[i] == '.' && !seenPoint)
            {
                seenPoint = true;
                continue;
            }

            if (!char.IsAsciiHexDigit((char)text[i]))
                break;
            seenDigit = true;
            uint digit = (uint)Convert.ToInt32(((char)text[i]).ToString(), 16);
            // The value is mantissa * 2^exponent. Once the mantissa is full, further digits are dropped, and "sticky"
            // records whether any of them was nonzero.
            if (mantissa >> OpenMantissaBits == 0)
            {
                mantissa = mantissa << BitsPerDigit | digit;
                if (seenPoint)
                    exponent -= BitsPerDigit;
            }
            else
            {
                sticky |= digit != 0;
                if (!seenPoint)
                    exponent += BitsPerDigit;
            }
        }

        if (!seenDigit)
            return false;
        if (i < text.Length && !TryParseExponent(text[i..], ref exponent))
            return false;
        // Append the sticky bit as the lowest bit. It lies far below the 53 bits that a double keeps, so it only breaks
        // ties in rounding.
        value = Scale(mantissa << 1 | (sticky ? 1u : 0), exponent - 1);
        return true;
    }

    /// <summary>Parses a suffix such as "p-3", and adds its value to the exponent.</summary>
    private static bool TryParseExponent(ReadOnlySpan<byte> text, ref long exponent)
    {
        if ((text[0] | Numbers.CaseBit) != 'p' || text.Length < 2)
            return false;
        bool negative = text[1] == '-';
        int i = negative || text[1] == '+' ? 2 : 1;
        if (i == text.Length)
            return false;
        long power = 0;
        for (; i < text.Length; i++)
        {
            if (!char.IsAsciiDigit((char)text[i]))
                return false;
            power = Math.Min(power * 10 + (text[i] - '0'), MaxParsedExponent);
        }

        exponent += negative ? -power : power;
        return true;
    }

    /// <summary>Returns mantissa * 2^exponent, rounded to nearest even.</summary>
    private static double Scale(ulong mantissa, long exponent)
    {
        if (mantissa == 0)
            return 0;
        // Round here rather than in ScaleB, which would round a subnormal result twice. A double keeps 53 bits, or
        // fewer if some of them would lie below 2^-1074.
        int length = 64 - System.Numerics.BitOperations.LeadingZeroCount(mantissa);
        long precision = Math.Min(53, length + exponent + 1074);
        if (precision < 0)
            return 0;

        long excess = length - precision;
        if (excess > 0)
        {
            mantissa = ShiftRightToEven(mantissa, (int)excess);
            exponent += excess;
        }

        return Math.ScaleB(mantissa, (int)Math.Clamp(exponent, -MaxScale, MaxScale));
    }

    /// <summary>Drops the lowest 1 to 64 bits, and rounds to nearest even.</summary>
    private static ulong ShiftRightToEven(ulong value, int bits)
    {
        // C# takes a shift count modulo 64, so dropping all 64 bits is a special case.
        ulong kept = bits == 64 ? 0 : value >> bits;
        ulong dropped = bits == 64 ? value : value & ((1UL << bits) - 1);
        ulong half = 1UL << (bits - 1);
        bool roundsUp = dropped > half || (dropped == half && ulong.IsOddInteger(kept));
        return roundsUp ? kept + 1 : kept;
    }
}
