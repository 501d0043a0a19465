using System.Numerics;

namespace Redis.Server.Protocol;

/// <summary>
/// Grisu2, the algorithm with which Redis has formatted doubles since 7.2 (Loitsch, "Printing Floating-Point Numbers
/// Quickly and Accurately with Integers", 2010). Its digits always round-trip, but for about one double in a thousand
/// they are not the shortest.
/// </summary>
internal static class Grisu
{
    /// <summary>Enough for the digits of any double.</summary>
    public const int MaxDigits = 18;

    private const int FractionBits = 52;
    private const ulong HiddenBit = 1UL << FractionBits;

    // Powers of ten are cached in steps of 8, so that one of them scales any binary exponent into the target range.
    private const int FirstPower = -348;
    private const int PowerStep = 8;
    private const int PowerCount = 87;
    private const int MinExponent = -60;
    private const int MaxExponent = -32;

    private static readonly (ulong Significand, int Exponent)[] Powers =
        [.. Enumerable.Range(0, PowerCount).Select(static i => PowerOfTen(FirstPower + (i * PowerStep)))];

    /// <summary>
    /// Writes the decimal digits of a positive number, possibly with trailing zeros, and returns their count.
    /// <paramref name="exponent"/> is the power of ten of the last digit.
    /// </summary>
    public static int Write(double value, Span<byte> digits, out int exponent)
    {
        ulong bits = BitConverter.DoubleToUInt64Bits(value);
        int biased = (int)(bits >> FractionBits);
        ulong fraction = (bits & (HiddenBit - 1)) | (biased > 0 ? HiddenBit : 0);

        // value = fraction * 2^power. 1075 is the exponent bias (1023) plus the 52 fraction bits.
        int power = Math.Max(biased, 1) - 1075;

        // The boundaries are the midpoints to the neighbouring doubles. Both are expressed with the exponent of the
        // normalized upper boundary.
        ulong upper = (2 * fraction) + 1;
        int shift = BitOperations.LeadingZeroCount(upper);
        upper <<= shift;
        int upperExponent = power - 1 - shift;

        // At a power of two, the next lower double is only half as far away as the next higher one.
        int closer = fraction == HiddenBit ? 2 : 1;
        ulong lower = ((fraction << closer) - 1) << (power - closer - upperExponent);

        // Scale by a power of ten. Then narrow the boundaries by one unit each, to allow for the rounding error.
        (ulong scale, int scaleExponent, exponent) = Scale(upperExponent);
        ulong exact = Multiply(fraction << (power - upperExponent), scale);
        upper = Multiply(upper, scale) - 1;
        lower = Multiply(lower, scale) + 1;
        return Generate(
            upper, upper - lower, upper - exact, -(upperExponent + scaleExponent + 64), digits, ref exponent);
    }

    /// <summary>Generates digits until they lie between the boundaries, and returns their count.</summary>
    /// <param name="upper">The scaled upper boundary.</param>
    /// <param name="delta">The distance from the upper boundary to the lower one.</param>
    /// <param name="distance">The distance from the upper boundary to the exact value.</param>
    /// <param name="fractionBits">The number of fractional bits.</param>
    /// <param name="digits">Receives the digits.</param>
    /// <param name="exponent">The decimal exponent of the scale on entry, and of the last digit on return.</param>
    private static int Generate(ulong upper, ulong delta, ulong distance, int fractionBits, Span<byte> digits,
        ref int exponent)
    {
        ulong one = 1UL << fractionBits;
        ulong whole = upper >> fractionBits, rest = upper & (one - 1);
        int count = 0;

        // First the digits of the integer part, of which there are at most ten.
        ulong unit = 1_000_000_000;
        for (int left = 9; left >= 0; left--, unit /= 10)
        {
            Add(whole / unit, digits, ref count);
            whole %= unit;
            ulong remainder = (whole << fractionBits) + rest;
            if (remainder > delta)
                continue;
            exponent += left;
            RoundLastDigit(ref digits[count - 1], remainder, unit << fractionBits, delta, distance);
            return count;
        }

        // Then the digits of the fractional part.
        for (ulong scale = 10; ; scale *= 10)
        {
            rest *= 10;
            delta *= 10;
            exponent--;
            Add(rest >> fractionBits, digits, ref count);
            rest &= one - 1;
            if (rest >= delta)
                continue;
            RoundLastDigit(ref digits[count - 1], rest, one, delta, distance * scale);
            return count;
        }
    }

    /// <summary>Appends a digit, unless it is a leading zero.</summary>
    private static void Add(ulong digit, Span<byte> digits, ref int count)
    {
        if (digit > 0 || count > 0)
            digits[count++] = (byte)('0' + digit);
    }

    /// <summary>Decrements the last digit while that brings the result closer to the exact value.</summary>
    private static void RoundLastDigit(ref byte last, ulong remainder, ulong unit, ulong delta, ulong distance)
    {
        while (remainder < distance && delta - remainder >= unit
            && (remainder + unit < distance || distance - remainder > remainder + unit - distance))
        {
            last--;
            remainder += unit;
        }
    }

    /// <summary>
    /// Finds the cached power of ten that brings a binary exponent into the range from MinExponent to MaxExponent.
    /// Returns that power's significand, binary exponent, and negated decimal exponent.
    /// </summary>
    private static (ulong Significand, int Exponent, int Power) Scale(int exponent)
    {
        // Estimate the index (the factor is log10 of 2), then correct it.
        int index = ((int)(-(exponent + PowerCount) * 0.30102999566398114) - FirstPower) / PowerStep;
        while (exponent + Powers[index].Exponent + 64 < MinExponent)
            index++;
        while (exponent + Powers[index].Exponent + 64 > MaxExponent)
            index--;
        return (Powers[index].Significand, Powers[index].Exponent, -(FirstPower + (index * PowerStep)));
    }

    /// <summary>The upper half of the product, rounded.</summary>
    private static ulong Multiply(ulong left, ulong right)
    {
        ulong high = Math.BigMul(left, right, out ulong low);
        return high + (low >> 63);
    }

    /// <summary>Computes a power of ten as a normalized, rounded 64-bit significand and a binary exponent.</summary>
    private static (ulong Significand, int Exponent) PowerOfTen(int power)
    {
        BigInteger magnitude = BigInteger.Pow(10, Math.Abs(power));
        int length = (int)magnitude.GetBitLength();
        int exponent = power < 0 ? -length - 63 : length - 64;
        // Compute one extra bit, for rounding.
        BigInteger twice = power < 0 ? (BigInteger.One << (1 - exponent)) / magnitude
            : exponent > 0 ? magnitude >> (exponent - 1) : magnitude << (1 - exponent);
        return ((ulong)((twice + 1) >> 1), exponent);
    }
}
