namespace Redis.Server.Engine.Arithmetic;

/// <summary>
/// A number of about 106 bits: the unevaluated sum of two doubles (Dekker, "A floating-point technique for extending
/// the available precision", 1971). Operands must be far from overflow and underflow.
/// </summary>
/// <remarks>
/// Results are the same on every platform: only operations that IEEE 754 defines exactly are used, and .NET never fuses
/// a multiplication with an addition.
/// </remarks>
/// <param name="High">The value, rounded to the nearest double.</param>
/// <param name="Low">The rounding error.</param>
internal readonly record struct DoubleDouble(double High, double Low)
{
    public static implicit operator DoubleDouble(double value) => new(value, 0);

    public static DoubleDouble operator -(DoubleDouble a) => new(-a.High, -a.Low);

    public static DoubleDouble operator +(DoubleDouble a, DoubleDouble b)
    {
        DoubleDouble high = Sum(a.High, b.High);
        DoubleDouble low = Sum(a.Low, b.Low);
        DoubleDouble sum = Normalize(high.High, high.Low + low.High);
        return Normalize(sum.High, sum.Low + low.Low);
    }

    public static DoubleDouble operator +(DoubleDouble a, double b)
    {
        DoubleDouble sum = Sum(a.High, b);
        return Normalize(sum.High, sum.Low + a.Low);
    }

    public static DoubleDouble operator -(DoubleDouble a, DoubleDouble b) => a + -b;

    public static DoubleDouble operator *(DoubleDouble a, DoubleDouble b)
    {
        DoubleDouble product = Product(a.High, b.High);
        return Normalize(product.High, product.Low + ((a.High * b.Low) + (a.Low * b.High)));
    }

    public static DoubleDouble operator /(DoubleDouble a, DoubleDouble b)
    {
        double quotient = a.High / b.High;
        DoubleDouble back = Product(quotient, b.High);
        double remainder = a.High - back.High - back.Low + a.Low - (quotient * b.Low);
        return Normalize(quotient, remainder / b.High);
    }

    /// <summary>The exact sum (Knuth's TwoSum).</summary>
    public static DoubleDouble Sum(double a, double b)
    {
        double sum = a + b;
        double fromB = sum - a;
        return new DoubleDouble(sum, a - (sum - fromB) + (b - fromB));
    }

    /// <summary>The exact product (Dekker's TwoProduct).</summary>
    public static DoubleDouble Product(double a, double b)
    {
        double product = a * b;
        (double aHigh, double aLow) = Split(a);
        (double bHigh, double bLow) = Split(b);
        return new DoubleDouble(product, (aHigh * bHigh) - product + (aHigh * bLow) + (aLow * bHigh) + (aLow * bLow));
    }

    /// <summary>The square root of a number that is not negative.</summary>
    public DoubleDouble Sqrt()
    {
        double root = Math.Sqrt(High);
        DoubleDouble square = Product(root, root);
        return root == 0 ? 0 : Normalize(root, (High - square.High - square.Low + Low) / (2 * root));
    }

    /// <summary>The exact sum of two doubles, of which the first has the larger magnitude (Fast2Sum).</summary>
    private static DoubleDouble Normalize(double larger, double smaller)
    {
        double sum = larger + smaller;
        return new DoubleDouble(sum, smaller - (sum - larger));
    }

    /// <summary>Splits a double into two halves of 26 bits, whose products are exact (Veltkamp).</summary>
    private static (double High, double Low) Split(double value)
    {
        double scaled = ((1 << 27) + 1) * value;
        double high = scaled - (scaled - value);
        return (high, value - high);
    }
}
