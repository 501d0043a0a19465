namespace Redis.Server.Engine.Arithmetic;

/// <summary>
/// Exponentials, logarithms and powers whose results are bit-identical on every processor and operating system.
/// <see cref="Math"/> calls the C library, whose results differ in the last digit between platforms, so replicas would
/// diverge.
/// </summary>
/// <remarks>
/// Exp, Log and Pow are computed to about 65 bits and rounded once, so they almost always equal glibc's. Log10 and the
/// hyperbolic functions use the same identities as glibc, so that they too match glibc's results. Replicas of different
/// releases must agree too, so changing any bit of a result needs a new group version.
/// </remarks>
internal static class PortableExponentials
{
    // The resolution of the two lookup tables, Powers and Logarithms.
    private const int PowerSteps = 64;
    private const int LogSteps = 128;

    // If |x| exceeds ExponentLimit, e^x overflows or is zero. Above Saturation, e^-x is negligible next to e^x.
    private const double ExponentLimit = 800;
    private const double Saturation = 22;

    private static readonly DoubleDouble Ln2 = new(0.6931471805599453, 2.3190468138462996e-17);
    private static readonly DoubleDouble PowerStep = new(Ln2.High / PowerSteps, Ln2.Low / PowerSteps);

    // Powers[i] is 2^(i/64), and Logarithms[i] is log(0.75 + i/128).
    private static readonly DoubleDouble[] Powers =
        [.. Enumerable.Range(0, PowerSteps).Select(i => ExpSeries(PowerStep * i))];

    private static readonly DoubleDouble[] Logarithms =
        [.. Enumerable.Range(0, (LogSteps * 3 / 4) + 1).Select(i => LogSeries(0.75 + ((double)i / LogSteps)))];

    public static double Exp(double x) => double.IsNaN(x) ? double.NaN : RoundedExp(x);

    public static double Log(double x)
    {
        if (x > 0 && double.IsFinite(x))
            return ExtendedLog(x).High;
        if (x == 0)
            return double.NegativeInfinity;
        if (double.IsPositiveInfinity(x))
            return x;
        return double.NaN;
    }

    public static double Log10(double x)
    {
        const double InverseLn10 = 0.4342944819032518;
        const double Log10Of2High = 0.30102999566361177, Log10Of2Low = 3.694239077158931e-13;
        if (!(x > 0 && double.IsFinite(x)))
            return Log(x);

        // log10(2^n * m) = n * log10(2) + log(m) / ln(10).
        // n is rounded towards zero, so that both terms have the same sign and do not cancel.
        int exponent = Math.ILogB(x) + (x < 1 ? 1 : 0);
        return (exponent * Log10Of2Low) + (InverseLn10 * Log(Math.ScaleB(x, -exponent))) + (exponent * Log10Of2High);
    }

    /// <summary>Computes x to the power of y, with the special cases of C99's pow.</summary>
    public static double Pow(double x, double y)
    {
        if (y == 0 || x == 1)
            return 1;
        if (y == 2)
            return x * x;
        bool isRootOfNegative = x < 0 && double.IsFinite(x) && y != Math.Floor(y);
        if (double.IsNaN(x) || double.IsNaN(y) || isRootOfNegative)
            return double.NaN;

        double magnitude = PowOfMagnitude(Math.Abs(x), y);
        return double.IsNegative(x) && double.IsOddInteger(y) ? -magnitude : magnitude;
    }

    public static double Sinh(double x)
    {
        double magnitude = Math.Abs(x);
        if (double.IsNaN(x))
            return double.NaN;
        if (magnitude >= Saturation)
            return Math.CopySign(RoundedExp(magnitude, scale: -1), x);

        // Both forms equal (e^x - e^-x) / 2, written in terms of t = e^x - 1 to avoid cancellation.
        double t = ExpMinusOne(magnitude);
        return Math.CopySign(0.5 * (magnitude < 1 ? (2 * t) - (t * t / (t + 1)) : t + (t / (t + 1))), x);
    }

    public static double Cosh(double x)
    {
        double magnitude = Math.Abs(x);
        if (double.IsNaN(x))
            return double.NaN;
        if (magnitude >= Saturation)
            return RoundedExp(magnitude, scale: -1);

        if (magnitude < Ln2.High / 2)
        {
            double t = ExpMinusOne(magnitude);
            return 1 + (t * t / (2 * (1 + t)));
        }

        double exp = RoundedExp(magnitude);
        return (0.5 * exp) + (0.5 / exp);
    }

    public static double Tanh(double x)
    {
        double magnitude = Math.Abs(x);
        if (double.IsNaN(x))
            return double.NaN;
        if (magnitude >= Saturation)
            return Math.CopySign(1, x);

        // tanh y = t / (t + 2) with t = e^2y - 1. Below 1, this is evaluated at y = -|x| and negated.
        double t = ExpMinusOne(magnitude < 1 ? -2 * magnitude : 2 * magnitude);
        return Math.CopySign(magnitude < 1 ? -t / (t + 2) : 1 - (2 / (t + 2)), x);
    }

    private static double PowOfMagnitude(double x, double y)
    {
        if (x == 1)
            return 1;

        // With an exponent beyond 1e20, even the doubles next to 1 overflow or underflow.
        if (x == 0 || double.IsInfinity(x) || Math.Abs(y) > 1e20)
            return (x > 1) == (y > 0) ? double.PositiveInfinity : 0;

        // The clamp only keeps the exponent within an int: 2^2000 still overflows, and 2^-2000 underflows.
        if (double.IsPow2(x) && double.IsInteger(y))
            return Math.ScaleB(1, (int)Math.Clamp(Math.ILogB(x) * y, -2000, 2000));

        return RoundedExp(ExtendedLog(x) * y);
    }

    /// <summary>e^x * 2^scale. A scale of -1 gives e^x / 2 even where e^x itself would overflow.</summary>
    private static double RoundedExp(DoubleDouble x, int scale = 0)
    {
        if (Math.Abs(x.High) > ExponentLimit)
            return x.High > 0 ? double.PositiveInfinity : 0;

        (DoubleDouble power, DoubleDouble excess, int exponent) = ReduceExp(x);
        DoubleDouble value = power + (power * excess);
        exponent += scale;

        // The smallest normal double is 2^-1022.
        if (exponent > -1022 || Math.ScaleB(value.High, exponent + 1022) >= 1)
            return Math.ScaleB(value.High, exponent);

        // A subnormal result has fewer bits, so scaling value.High would round a second time. Instead, scale the value
        // to below 1 and add 1. That sum is rounded once, at exactly the subnormal's last bit.
        double unit = Math.ScaleB(1, exponent + 1022);
        return Math.ScaleB(((value * unit) + 1).High - 1, -1022);
    }

    private static double ExpMinusOne(double x)
    {
        (DoubleDouble power, DoubleDouble excess, int exponent) = ReduceExp(x);
        power *= Math.ScaleB(1, exponent);
        return (power + -1 + (power * excess)).High;
    }

    /// <summary>
    /// Range reduction: splits x so that e^x = 2^Exponent * Power * (1 + Excess), where Excess is below 2^-7.
    /// </summary>
    private static (DoubleDouble Power, DoubleDouble Excess, int Exponent) ReduceExp(DoubleDouble x)
    {
        int steps = (int)Math.Round(x.High / PowerStep.High);
        DoubleDouble r = x - (PowerStep * steps);
        double h = r.High;
        // The Taylor series of e^r - 1, from its cubic term on.
        double tail = h * h * h
            * ((1.0 / 6) + (h * ((1.0 / 24) + (h * ((1.0 / 120) + (h * ((1.0 / 720) + (h / 5040))))))));
        int index = steps & (PowerSteps - 1);
        return (Powers[index], r + (r * new DoubleDouble(h / 2, r.Low / 2)) + tail, (steps - index) / PowerSteps);
    }

    /// <summary>
    /// The logarithm in extended precision. With x = 2^n * m for an m from 0.75 to 1.5, and c the table point nearest
    /// to m: log x = n log 2 + log c + 2 atanh((m - c) / (m + c)).
    /// </summary>
    private static DoubleDouble ExtendedLog(double x)
    {
        int exponent = Math.ILogB(x);
        double m = Math.ScaleB(x, -exponent);
        if (m >= 1.5)
        {
            m /= 2;
            exponent++;
        }

        int index = (int)Math.Round((m - 0.75) * LogSteps);
        double c = 0.75 + ((double)index / LogSteps);
        DoubleDouble s = (m - c) / DoubleDouble.Sum(m, c);
        double square = s.High * s.High;
        DoubleDouble atanh = s + (s.High * square * ((1.0 / 3) + (square * ((1.0 / 5) + (square / 7)))));
        return (Ln2 * exponent) + Logarithms[index] + new DoubleDouble(2 * atanh.High, 2 * atanh.Low);
    }

    /// <summary>e^x by its Taylor series, for building the table.</summary>
    private static DoubleDouble ExpSeries(DoubleDouble x)
    {
        DoubleDouble sum = 1;
        for (int n = 28; n > 0; n--)
            sum = (sum * x / n) + 1;

        return sum;
    }

    /// <summary>log x by the series of 2 atanh((x - 1) / (x + 1)), for building the table.</summary>
    private static DoubleDouble LogSeries(double x)
    {
        DoubleDouble s = (DoubleDouble)(x - 1) / (x + 1);
        DoubleDouble sum = 0;
        for (int n = 49; n > 0; n -= 2)
            sum = (sum * s * s) + ((DoubleDouble)2 / n);

        return sum * s;
    }
}
