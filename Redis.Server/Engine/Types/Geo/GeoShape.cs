using System.Runtime.CompilerServices;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The search area of GEOSEARCH: a circle or rectangle around a point, measured in metres, or a polygon.
/// </summary>
internal readonly record struct GeoShape
{
    public const double EarthRadius = 6372797.560856;

    // Half of the world's circumference in the Mercator projection.
    private const double MercatorMax = 20037726.37;

    private readonly bool _isCircle;

    // The distances from the centre to the edges. For a circle, both are the radius.
    private readonly double _halfWidth;
    private readonly double _halfHeight;

    private readonly GeoRuler _ruler;
    private readonly double _halfWidthChord;

    private GeoShape(GeoPoint centre, bool isCircle, double halfWidth, double halfHeight)
    {
        Centre = centre;
        _isCircle = isCircle;
        _halfWidth = halfWidth;
        _halfHeight = halfHeight;
        _ruler = new GeoRuler(centre);
        _halfWidthChord = GeoRuler.ChordOf(halfWidth);
    }

    public GeoPoint Centre { get; }

    /// <summary>
    /// The trigonometric functions to use; by default the portable ones, which give the same results on every platform.
    /// </summary>
    public GeoTrigonometry Trigonometry { get; init; }

    private GeoPolygon? Polygon { get; init; }

    /// <summary>The greatest distance from the centre to a point of the shape.</summary>
    private double BoundingRadius =>
        _isCircle ? _halfWidth : Math.Sqrt((_halfWidth * _halfWidth) + (_halfHeight * _halfHeight));

    public static GeoShape Circle(GeoPoint centre, double radius) => new(centre, isCircle: true, radius, radius);

    public static GeoShape Rectangle(GeoPoint centre, double width, double height) =>
        new(centre, isCircle: false, width / 2, height / 2);

    /// <summary>
    /// Creates the shape for a polygon. The search covers the circle around the polygon's bounding box, and then tests
    /// each point against the polygon.
    /// </summary>
    public static GeoShape FromPolygon(GeoPolygon polygon)
    {
        GeoPoint centre = polygon.Centre();
        (double west, double south, double east, double north) = polygon.Bounds;
        GeoPoint[] corners = [new(west, south), new(west, north), new(east, south), new(east, north)];
        return Circle(centre, corners.Max(corner => Distance(centre, corner))) with { Polygon = polygon };
    }

    /// <summary>Metres between two points along the great circle (haversine).</summary>
    public static double Distance(GeoPoint a, GeoPoint b, GeoTrigonometry math = default)
    {
        double u = math.Sin((Radians(b.Latitude) - Radians(a.Latitude)) / 2);
        double v = math.Sin((Radians(b.Longitude) - Radians(a.Longitude)) / 2);
        return 2.0 * EarthRadius *
            math.Asin(Math.Sqrt((u * u) + (math.Cos(Radians(a.Latitude)) * math.Cos(Radians(b.Latitude)) * v * v)));
    }

    /// <summary>Metres from the centre to the point that has this score.</summary>
    public double DistanceTo(double score) => Distance(Centre, GeoHash.PointOf(score), Trigonometry);

    /// <summary>Whether a point lies in the shape, and if so its chord (see <see cref="GeoRuler"/>).</summary>
    public bool Contains(GeoPoint point, out double chord)
    {
        chord = 0;
        if (!_isCircle && IsOutsideRectangle(point))
            return false;

        chord = _ruler.ChordTo(point);
        if (Polygon is not null)
            return Polygon.Contains(point);
        if (!_isCircle || GeoRuler.IsClearlyShorter(chord, _halfWidthChord))
            return true;
        if (GeoRuler.IsClearlyShorter(_halfWidthChord, chord))
            return false;
        return Distance(Centre, point, Trigonometry) <= _halfWidth;
    }

    /// <summary>
    /// Returns the geohash cells to search: the centre's cell and those of its eight neighbours that can overlap the
    /// shape. They are in Redis's search order, which determines the order of unsorted replies.
    /// </summary>
    public CellList Cells()
    {
        GeoBox bounds = Polygon?.Bounds ?? Bounds();
        int step = EstimateStep(BoundingRadius, Centre.Latitude);
        GeoHash cell = GeoHash.Encode(Centre, step);
        if (step > 1 && !Covers(cell, bounds))
        {
            step--;
            cell = GeoHash.Encode(Centre, step);
        }

        CellList cells = default;
        GeoBox box = cell.Box();

        // A neighbour is needed only if the shape reaches that edge of the centre's cell. As in Redis, all neighbours
        // are searched at the coarsest step.
        bool needsNorth = step < 2 || box.North <= bounds.North;
        bool needsSouth = step < 2 || box.South >= bounds.South;
        bool needsEast = step < 2 || box.East <= bounds.East;
        bool needsWest = step < 2 || box.West >= bounds.West;
        cells[0] = cell;
        cells[1] = Neighbour(cell, east: 0, north: 1, needsNorth);
        cells[2] = Neighbour(cell, east: 0, north: -1, needsSouth);
        cells[3] = Neighbour(cell, east: 1, north: 0, needsEast);
        cells[4] = Neighbour(cell, east: -1, north: 0, needsWest);
        cells[5] = Neighbour(cell, east: 1, north: 1, needsNorth && needsEast);
        cells[6] = Neighbour(cell, east: -1, north: 1, needsNorth && needsWest);
        cells[7] = Neighbour(cell, east: 1, north: -1, needsSouth && needsEast);
        cells[8] = Neighbour(cell, east: -1, north: -1, needsSouth && needsWest);
        return cells;
    }

    private bool IsOutsideRectangle(GeoPoint point)
    {
        double northward = EarthRadius * Math.Abs(Radians(Centre.Latitude) - Radians(point.Latitude));
        if (northward > _halfHeight)
            return true;

        double chord = _ruler.ChordToMeridian(point);
        if (GeoRuler.IsClearlyShorter(chord, _halfWidthChord))
            return false;
        return GeoRuler.IsClearlyShorter(_halfWidthChord, chord)
            || Distance(point, new GeoPoint(Centre.Longitude, point.Latitude), Trigonometry) > _halfWidth;
    }

    private static GeoHash Neighbour(GeoHash cell, int east, int north, bool isWanted) =>
        isWanted ? cell.Move(east, north) : default;

    /// <summary>Whether the neighbours of the cell reach as far as the bounds.</summary>
    private static bool Covers(GeoHash cell, GeoBox bounds)
        => cell.Move(0, 1).Box().North >= bounds.North
            && cell.Move(0, -1).Box().South <= bounds.South
            && cell.Move(1, 0).Box().East >= bounds.East
            && cell.Move(-1, 0).Box().West <= bounds.West;

    /// <summary>
    /// Estimates the finest geohash step (precision, in bits per coordinate) at which nine cells cover a circle. Near
    /// the poles the step is coarser. The constants are those of Redis's geohashEstimateStepsByRadius.
    /// </summary>
    private static int EstimateStep(double radius, double latitude)
    {
        if (radius == 0)
            return GeoHash.MaxStep;

        int step = 1;
        for (; radius < MercatorMax; radius *= 2)
            step++;

        step -= 2;
        if (latitude is > 66 or < -66)
            step--;
        if (latitude is > 80 or < -80)
            step--;

        return Math.Clamp(step, 1, GeoHash.MaxStep);
    }

    private GeoBox Bounds()
    {
        // The distances from the centre to the edges, in degrees. The width spans the most degrees at the edge that is
        // nearer to the pole.
        double north = Degrees(_halfHeight / EarthRadius);
        double nearerPole = Centre.Latitude < 0 ? Centre.Latitude - north : Centre.Latitude + north;
        double east = Degrees(_halfWidth / EarthRadius / Trigonometry.Cos(Radians(nearerPole)));
        return new GeoBox(Centre.Longitude - east, Centre.Latitude - north, Centre.Longitude + east,
            Centre.Latitude + north);
    }

    public static double Radians(double degrees) => degrees * (Math.PI / 180);

    private static double Degrees(double radians) => radians / (Math.PI / 180);

    /// <summary>The nine cells to search. Cells that can be skipped are <see cref="GeoHash.IsNone"/>.</summary>
    [InlineArray(9)]
    internal struct CellList
    {
        private GeoHash _first;
    }
}
