using System.Runtime.CompilerServices;
using Redis.Server.Engine.Arithmetic;

namespace Redis.Server.Engine.Types;

/// <summary>
/// Estimates distances from one point, at a fraction of the cost of <see cref="GeoShape.Distance"/>. An estimate is a
/// chord: the straight line through the Earth, in diameters. It grows with the distance, and needs no arc sine.
/// </summary>
/// <remarks>
/// No result may depend on an estimate's error. A caller therefore acts on chords only if one of them
/// <see cref="IsClearlyShorter"/>, and otherwise computes the distances.
/// </remarks>
internal readonly struct GeoRuler(GeoPoint origin)
{
    /// <summary>About 0.1 mm, which is over a hundred times the error of a chord or of a distance.</summary>
    public const double Tolerance = 1e-11;

    private readonly double _longitude = GeoShape.Radians(origin.Longitude);
    private readonly double _latitude = GeoShape.Radians(origin.Latitude);
    private readonly double _cosine = PortableTrigonometry.Cos(GeoShape.Radians(origin.Latitude));

    /// <summary>Whether the distances are certainly in this order too. False if either chord is NaN.</summary>
    public static bool IsClearlyShorter(double chord, double other) => chord + Tolerance < other;

    public static double ChordOf(double metres) => Sin(Math.Min(metres / (2 * GeoShape.EarthRadius), Math.PI / 2));

    /// <summary>
    /// Estimates a distance in a unit of at least a foot. Returns true only if the exact distance is certain to be the
    /// same when both are rounded to four decimals.
    /// </summary>
    public static bool TryEstimateForReply(double chord, double unit, out double distance)
    {
        // Up to this chord (127 km), the arc sine's series is wrong by less than a thousandth of the last decimal.
        const double MaxChord = 0.01;
        double square = chord * chord;
        double angle = chord * (1 + (square * ((1.0 / 6) + (square * ((3.0 / 40) + (square * (15.0 / 336)))))));
        distance = 2 * GeoShape.EarthRadius * angle / unit;
        double scaled = distance * 10_000;
        return chord < MaxChord && Math.Abs(scaled - Math.Round(scaled)) < 0.49;
    }

    /// <summary>Returns NaN at the antipode, where rounding can make the distance NaN too.</summary>
    public double ChordTo(GeoPoint point)
    {
        double latitude = GeoShape.Radians(point.Latitude);
        double u = Sin((latitude - _latitude) / 2);
        double v = HalfLongitudeSine(point);
        double chord = Math.Sqrt((u * u) + (_cosine * Cos(latitude) * v * v));
        return IsClearlyShorter(chord, 1) ? chord : double.NaN;
    }

    /// <summary>The chord from a point to the place with its latitude and the origin's longitude.</summary>
    public double ChordToMeridian(GeoPoint point)
    {
        double chord = Cos(GeoShape.Radians(point.Latitude)) * HalfLongitudeSine(point);
        return IsClearlyShorter(chord, 1) ? chord : double.NaN;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private double HalfLongitudeSine(GeoPoint point)
    {
        double angle = Math.Abs(GeoShape.Radians(point.Longitude) - _longitude) / 2;
        return Sin(angle > Math.PI / 2 ? Math.PI - angle : angle);
    }

    private static double Cos(double x) => Sin((Math.PI / 2) - Math.Abs(x));

    /// <summary>The Taylor series up to x^17. Between -pi/2 and pi/2, its relative error is below 5e-14.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static double Sin(double x)
    {
        // Estrin's scheme: the processor computes the two halves side by side.
        double x2 = x * x;
        double x4 = x2 * x2;
        double low = (x2 * (1.0 / 120)) - (1.0 / 6) + (x4 * ((x2 * (1.0 / 362_880)) - (1.0 / 5040)));
        double high = (x2 * (1.0 / 6_227_020_800)) - (1.0 / 39_916_800)
            + (x4 * ((x2 * (1.0 / 355_687_428_096_000)) - (1.0 / 1_307_674_368_000)));
        return x + (x * x2 * (low + (x4 * x4 * high)));
    }
}
