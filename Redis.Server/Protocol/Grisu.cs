using System.Numerics;
using System.Runtime.CompilerServices;

namespace Redis.Server.Protocol;

/// <summary>
/// Grisu2, the algorithm with which Redis has formatted doubles since 7.2 (Loitsch, "Printing Floating-Point Numbers
/// Quickly and Accurately with Integers", 2010). Its digits always round-trip, but for about one double in a thousand
/// they are not the shortest.
/// </summary>
/// <remarks>
/// <code>
/// 1. Write the double as centre * 2^exponent, and find the interval of the numbers that read back as it.
/// 2. Multiply the interval by a power of ten from a table (Scales), which gives 64-bit fixed-point numbers.
/// 3. Take as few leading digits of the upper end as stay within the interval.
/// 4. Lower the last digit towards the centre, and subtract the power from the decimal exponent.
/// </code>
/// The paper leaves Alpha and the table open. They decide the rounding errors, so other values change some last digits.
/// </remarks>
internal static class Grisu
{
    // The lowest binary exponent after step 2. A fraction thus has at most 60 bits, and ten times it fits in a ulong.
    private const int Alpha = -60;

    // The table holds 10^-300, 10^-292, and so on.
    private const int MinPower = -300;
    private const int MaxPower = 324;
    private const int PowerStep = 8;

    // log10(2) in fixed point. It is precise enough that its product with any exponent has the right integer part.
    private const int Log10Of2 = 315_653;
    private const int Log10Of2Bits = 20;

    private const int FractionBits = 52;
    private const int ExponentBias = 1023 + FractionBits;

    private static readonly Scale[] Scales = [.. Enumerable.Sequence(MinPower, MaxPower, PowerStep).Select(Scale.Of)];

    /// <summary>Converts a positive, finite number to digits * 10^exponent.</summary>
    public static (ulong Digits, int Exponent) ToDecimal(double value)
    {
        ulong bits = BitConverter.DoubleToUInt64Bits(value);

        // The subtraction leaves the implicit leading 1 of a normal number. A subnormal one has the exponent 1.
        int biased = Math.Max((int)(bits >> FractionBits), 1);
        ulong significand = bits - ((ulong)(biased - 1) << FractionBits);
        int shift = BitOperations.LeadingZeroCount(significand);
        int exponent = biased - ExponentBias - shift;

        // Every number within half the gap to each neighbouring double reads back as this one.
        // Below a power of two, the doubles are twice as dense.
        ulong centre = significand << shift;
        ulong above = 1UL << (shift - 1);
        bool isPowerOfTwo = significand == 1UL << FractionBits;
        ulong below = isPowerOfTwo ? above / 2 : above;

        // Find the smallest power of ten that raises productExponent (below) to at least Alpha. Scaling by 10^power
        // adds floor(log2(10^power)) + 1 to the exponent: the 1 arises because a scale has 63 bits after its leading
        // one, and Times drops 64. The power is then rounded up to the next one in the table.
        int bitsAboveAlpha = exponent + 1 - Alpha;
        int power = -((bitsAboveAlpha * Log10Of2) >> Log10Of2Bits);
        Scale scale = Scales[(power - MinPower + PowerStep - 1) / PowerStep];

        // A product can be wrong by one unit, so the interval shrinks by that much at both ends.
        Interval interval = new(scale.Times(centre - below) + 1, scale.Times(centre), scale.Times(centre + above) - 1);
        int productExponent = exponent + scale.Exponent + 64; // Times drops the lower 64 bits
        (ulong digits, int position) = Shortest(interval, point: -productExponent);
        return (digits, position - scale.Power);
    }

    /// <summary>The shortest decimal in an interval whose lowest <c>point</c> bits are a fraction.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static (ulong Digits, int Exponent) Shortest(Interval interval, int point)
    {
        // "unit" is the value of the last digit, and "tooSmall" the largest candidate that lies below the interval.
        ulong digits = interval.High >> point, unit = 1UL << point;
        ulong tooSmall = (interval.Low - 1) >> point;
        int exponent = 0;
        if (digits > tooSmall)
        {
            // The interval contains an integer. Drop trailing digits for as long as the result stays within it.
            for (; digits / 1000 > tooSmall / 1000; exponent += 3)
            {
                digits /= 1000;
                tooSmall /= 1000;
                unit *= 1000;
            }

            for (; digits / 10 > tooSmall / 10; exponent++)
            {
                digits /= 10;
                tooSmall /= 10;
                unit *= 10;
            }

            return (digits - interval.StepsToCentre(interval.High - (digits * unit), unit), exponent);
        }

        // Otherwise append digits of the fraction until the result lies within the interval.
        // The products overflow, but their fractions and their differences stay exact.
        ulong fractionMask = unit - 1;

        // If four more digits are not enough, then fewer are not either. The first condition rules out an overflow.
        const ulong Four = 10_000;
        while (interval.Width < unit / Four && ((interval.High * Four) & fractionMask) >= interval.Width * Four)
        {
            digits = (digits * Four) + Math.BigMul(interval.High << (64 - point), Four, out _);
            interval = new Interval(interval.Low * Four, interval.Centre * Four, interval.High * Four);
            exponent -= 4;
        }

        do
        {
            digits = (digits * 10) + (((interval.High & fractionMask) * 10) >> point);
            interval = new Interval(interval.Low * 10, interval.Centre * 10, interval.High * 10);
            exponent--;
        }
        while ((interval.High & fractionMask) >= interval.Width);
        return (digits - interval.StepsToCentre(interval.High & fractionMask, unit), exponent);
    }

    private readonly record struct Interval(ulong Low, ulong Centre, ulong High)
    {
        public ulong Width => High - Low;

        /// <summary>
        /// How many units a candidate that lies <paramref name="gap"/> below the upper end must descend to be nearest
        /// to the centre, without leaving the interval.
        /// </summary>
        public ulong StepsToCentre(ulong gap, ulong unit)
        {
            ulong aboveLow = High - Low - gap;
            if (aboveLow < unit || High - Centre <= gap)
                return 0;
            ulong aboveCentre = High - Centre - gap;
            ulong rounding = (unit - 1) / 2;
            return Math.Min(aboveCentre + rounding, aboveLow) / unit;
        }
    }

    /// <summary>10^Power, rounded to Significand * 2^Exponent with 64 significant bits.</summary>
    internal readonly record struct Scale(int Power, ulong Significand, int Exponent)
    {
        public static Scale Of(int power)
        {
            // Fixed point with this many fraction bits leaves even 10^MinPower more than 64 significant bits.
            const int ExtraBits = 1200;
            BigInteger one = BigInteger.One << ExtraBits, magnitude = BigInteger.Pow(10, Math.Abs(power));
            BigInteger wide = power < 0 ? one / magnitude : one * magnitude;
            int excess = (int)wide.GetBitLength() - 64;
            // Drop the excess bits, and round by the highest of them.
            return new Scale(power, (ulong)(((wide >> (excess - 1)) + 1) >> 1), excess - ExtraBits);
        }

        /// <summary>The upper half of the product, rounded.</summary>
        public ulong Times(ulong factor) => Math.BigMul(factor, Significand, out ulong low) + (low >> 63);
    }
}
