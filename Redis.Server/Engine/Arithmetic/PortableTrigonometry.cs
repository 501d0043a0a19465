using System.Numerics;

namespace Redis.Server.Engine.Arithmetic;

/// <summary>
/// Trigonometric functions whose results are bit-identical on every processor and operating system, so that replicas
/// compute the same values. They work with about 65 bits, using <see cref="DoubleDouble"/>, and round once at the end.
/// Each function reduces its argument to a small range, looks up the nearest table entry, and corrects that value with
/// a short Taylor series.
/// </summary>
internal static class PortableTrigonometry
{
    // The number of table entries per unit of the argument.
    private const int Steps = 64;

    // Below this, sin x, tan x and asin x round to x.
    private const double Tiny = 1e-9;

    // Up to this, 159 bits of pi/2 are enough to reduce an argument.
    private const double FastReductionLimit = 1 << 20;

    // The precision of pi/2 for larger arguments. It covers the largest double (1024 bits), plus the leading bits that
    // are lost when a nearly equal multiple of pi/2 is subtracted.
    private const int PiBits = 1280;

    // The 53 bits of pi/2 that follow the 106 bits in HalfPi.
    private const double HalfPiTail = -1.4973849048591698e-33;

    private static readonly DoubleDouble HalfPi = new(1.5707963267948966, 6.123233995736766e-17);
    private static readonly DoubleDouble Pi = HalfPi * 2;

    // pi/2 * 2^PiBits, by Machin's formula: pi/4 = 4 atan(1/5) - atan(1/239).
    private static readonly Lazy<BigInteger> ScaledHalfPi = new(() => (8 * ScaledArcCot(5)) - (2 * ScaledArcCot(239)));

    private static readonly DoubleDouble[] Sines = Table(x => SineOrCosineSeries(x, firstPower: 1) * x);
    private static readonly DoubleDouble[] Cosines = Table(x => SineOrCosineSeries(x, firstPower: 0));
    private static readonly DoubleDouble[] ArcTangents = Table(ArcTangentSeries);

    public static double Sin(double x)
    {
        if (Math.Abs(x) < Tiny)
            return x;
        if (double.IsFinite(x))
            return SinOfReduced(Reduce(x, out int quadrant), quadrant).High;
        return double.NaN;
    }

    // cos x = sin(x + pi/2), which is the sine in the next quadrant.
    public static double Cos(double x) =>
        double.IsFinite(x) ? SinOfReduced(Reduce(x, out int quadrant), quadrant + 1).High : double.NaN;

    public static double Tan(double x)
    {
        if (Math.Abs(x) < Tiny || !double.IsFinite(x))
            return Sin(x); // x itself, or NaN

        DoubleDouble angle = Reduce(x, out int quadrant);
        return (SinOfReduced(angle, quadrant) / SinOfReduced(angle, quadrant + 1)).High;
    }

    public static double Asin(double x)
    {
        if (Math.Abs(x) < Tiny)
            return x;
        if (Math.Abs(x) <= 1)
            return Math.CopySign(AtanOfRatio(Math.Abs(x), SqrtOneMinusSquare(x)).High, x);
        return double.NaN;
    }

    public static double Acos(double x)
    {
        if (!(Math.Abs(x) <= 1))
            return double.NaN;

        DoubleDouble angle = AtanOfRatio(SqrtOneMinusSquare(x), Math.Abs(x));
        return (x < 0 ? Pi - angle : angle).High;
    }

    public static double Atan(double x) => Atan2(x, 1);

    /// <summary>Computes the angle of the point (x, y), with the special cases of C99's atan2.</summary>
    public static double Atan2(double y, double x)
    {
        const double Negligible = 1e-30;
        if (double.IsNaN(x) || double.IsNaN(y))
            return double.NaN;

        double rise = Math.Abs(y);
        double run = Math.Abs(x);
        if (double.IsInfinity(rise) && double.IsInfinity(run))
        {
            rise = 1;
            run = 1;
        }

        double slope = rise == 0 ? 0 : rise / run;

        // A tiny slope is its own arc tangent, and a huge slope gives pi/2. Otherwise, scale both sides by the same
        // power of two, to stay far from overflow and underflow.
        DoubleDouble angle;
        if (slope < Negligible)
            angle = slope;
        else if (slope > 1 / Negligible)
            angle = HalfPi;
        else
            angle = AtanOfRatio(Math.ScaleB(rise, -Math.ILogB(run)), Math.ScaleB(run, -Math.ILogB(run)));

        return Math.CopySign((double.IsNegative(x) ? Pi - angle : angle).High, y);
    }

    /// <summary>x = quadrant * pi/2 + result, modulo 2 pi; the result is within about pi/4 of zero.</summary>
    private static DoubleDouble Reduce(double x, out int quadrant)
    {
        if (Math.Abs(x) > FastReductionLimit)
            return ReduceLarge(x, out quadrant);

        double quarterTurns = Math.Round(x * (2 / Math.PI));
        quadrant = (int)quarterTurns;
        return quarterTurns == 0 ? x
            : DoubleDouble.Product(-quarterTurns, HalfPi.High) + x + DoubleDouble.Product(-quarterTurns, HalfPi.Low)
                + (-quarterTurns * HalfPiTail);
    }

    /// <summary>Like <see cref="Reduce"/>, but in fixed-point integers that are scaled by 2^PiBits.</summary>
    private static DoubleDouble ReduceLarge(double x, out int quadrant)
    {
        const int Bits = 52;
        BigInteger halfPi = ScaledHalfPi.Value;
        int exponent = Math.ILogB(x) - Bits;
        BigInteger scaled = (BigInteger)(long)Math.ScaleB(Math.Abs(x), -exponent) << (PiBits + exponent);
        BigInteger quarterTurns = (scaled + (halfPi / 2)) / halfPi;
        BigInteger rest = (scaled - (quarterTurns * halfPi)) * Math.Sign(x);
        quadrant = (int)(quarterTurns & 3) * Math.Sign(x);

        // Convert the top 104 bits of the remainder to two doubles of 52 bits each.
        int shift = (int)rest.GetBitLength() - (2 * Bits);
        rest >>= shift;
        return DoubleDouble.Sum(Math.ScaleB((long)(rest >> Bits), shift + Bits - PiBits),
            Math.ScaleB((long)(rest & ((1L << Bits) - 1)), shift - PiBits));
    }

    /// <summary>sin(quadrant * pi/2 + angle), by the addition formula at the nearest table point.</summary>
    private static DoubleDouble SinOfReduced(DoubleDouble angle, int quadrant)
    {
        double point = Math.Round(angle.High * Steps);
        int index = (int)Math.Abs(point);
        DoubleDouble sine = point < 0 ? -Sines[index] : Sines[index];

        // In an odd quadrant, the function is the cosine. In quadrants 2 and 3, the result is negated at the end.
        (DoubleDouble value, DoubleDouble slope) =
            (quadrant & 1) == 0 ? (sine, Cosines[index]) : (Cosines[index], -sine);

        // d is the distance from the table point. The tails are the Taylor series of sin d - d and of cos d - 1.
        DoubleDouble d = DoubleDouble.Sum(angle.High - (point / Steps), angle.Low);
        double square = d.High * d.High;
        double sineTail = d.High * square * ((-1.0 / 6) + (square * ((1.0 / 120) - (square * (1.0 / 5040)))));
        double cosineTail = (square * (-0.5 + (square * ((1.0 / 24) - (square * (1.0 / 720)))))) - (d.High * d.Low);
        DoubleDouble result = value + (slope * d) + ((value.High * cosineTail) + (slope.High * sineTail));
        return (quadrant & 2) == 0 ? result : -result;
    }

    private static DoubleDouble SqrtOneMinusSquare(double x) => (DoubleDouble.Product(-x, x) + 1).Sqrt();

    /// <summary>
    /// Computes atan(rise / run) in the first quadrant, as the nearest table value plus a small correction.
    /// </summary>
    private static DoubleDouble AtanOfRatio(DoubleDouble rise, DoubleDouble run)
    {
        if (rise.High > run.High)
            return HalfPi - AtanOfRatio(run, rise);

        int index = (int)Math.Round(rise.High / run.High * Steps);
        double point = (double)index / Steps;

        // atan(rise / run) = atan(point) + atan(t). The tail is the Taylor series of atan(t) - t.
        DoubleDouble t = index == 0 ? rise / run : (rise - (run * point)) / (run + (rise * point));
        double square = t.High * t.High;
        double tail = t.High * square
            * ((-1.0 / 3) + (square * ((1.0 / 5) + (square * ((-1.0 / 7) + (square * (1.0 / 9)))))));
        return ArcTangents[index] + t + tail;
    }

    private static DoubleDouble[] Table(Func<double, DoubleDouble> function) =>
        [.. Enumerable.Range(0, Steps + 1).Select(i => function((double)i / Steps))];

    /// <summary>The Taylor series of cos x (first power 0), or of sin x / x (first power 1).</summary>
    private static DoubleDouble SineOrCosineSeries(double x, int firstPower)
    {
        DoubleDouble sum = 1;
        for (int n = 30 + firstPower; n > 1; n -= 2)
            sum = (sum * (-x * x) / (n * (n - 1))) + 1;

        return sum;
    }

    /// <summary>Computes atan x by Euler's series, which gains at least one bit with each term.</summary>
    private static DoubleDouble ArcTangentSeries(double x)
    {
        DoubleDouble ratio = (DoubleDouble)(x * x) / (1 + (x * x));
        DoubleDouble sum = 1;
        for (int n = 220; n > 0; n -= 2)
            sum = (sum * ratio * n / (n + 1)) + 1;

        return sum * x / (1 + (x * x));
    }

    /// <summary>atan(1 / n) * 2^PiBits.</summary>
    private static BigInteger ScaledArcCot(int n)
    {
        BigInteger sum = 0;
        BigInteger power = (BigInteger.One << PiBits) / n;
        for (int k = 1; !power.IsZero; k += 2, power /= -n * n)
            sum += power / k;

        return sum;
    }
}
