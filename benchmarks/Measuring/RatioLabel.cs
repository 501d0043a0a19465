using System.Globalization;

namespace Benchmarks.Measuring;

/// <summary>
/// A ratio in the manual's tables and chart. Rounds differ by a fifth, so it has only two digits, and it is never
/// rounded in this project's favour.
/// </summary>
internal static class RatioLabel
{
    /// <summary>Our rate as a multiple of another system's, rounded down.</summary>
    public static string OfRate(double ratio) => Format(ratio, MidpointRounding.ToNegativeInfinity);

    /// <summary>Our cost as a multiple of another system's, rounded up.</summary>
    public static string OfCost(double ratio) => Format(ratio, MidpointRounding.ToPositiveInfinity);

    private static string Format(double ratio, MidpointRounding direction)
    {
        int decimals = ratio switch
        {
            < 1 => 2,
            < 10 => 1,
            _ => 0,
        };

        // As a double, 0.29 is a little less than that, and would become 0.28. Its first 15 digits are the decimal's.
        string digits = ratio.ToString("G15", CultureInfo.InvariantCulture);
        decimal value = decimal.Parse(digits, NumberStyles.Float, CultureInfo.InvariantCulture);
        return Math.Round(value, decimals, direction).ToString($"F{decimals}", CultureInfo.InvariantCulture);
    }
}
