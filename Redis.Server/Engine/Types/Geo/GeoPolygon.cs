using Redis.Server.Engine.Arithmetic;

namespace Redis.Server.Engine.Types;

/// <summary>The area of Valkey's BYPOLYGON. Its edges are straight lines in longitude and latitude.</summary>
internal sealed class GeoPolygon(GeoPoint[] vertices)
{
    private const double RadiansPerDegree = Math.PI / 180;

    public GeoBox Bounds { get; } = new(
        vertices.Min(static vertex => vertex.Longitude), vertices.Min(static vertex => vertex.Latitude),
        vertices.Max(static vertex => vertex.Longitude), vertices.Max(static vertex => vertex.Latitude));

    /// <summary>
    /// The point that distances are measured from. It is the mean of the vertices as 3D unit vectors, projected back
    /// onto the sphere.
    /// </summary>
    public GeoPoint Centre()
    {
        double x = 0, y = 0, z = 0;
        foreach (GeoPoint vertex in vertices)
        {
            double longitude = vertex.Longitude * RadiansPerDegree, latitude = vertex.Latitude * RadiansPerDegree;
            x += PortableTrigonometry.Cos(latitude) * PortableTrigonometry.Cos(longitude);
            y += PortableTrigonometry.Cos(latitude) * PortableTrigonometry.Sin(longitude);
            z += PortableTrigonometry.Sin(latitude);
        }

        return new GeoPoint(PortableTrigonometry.Atan2(y, x) / RadiansPerDegree,
            PortableTrigonometry.Atan2(z, Math.Sqrt((x * x) + (y * y))) / RadiansPerDegree);
    }

    /// <summary>The even-odd rule: a ray from a point inside crosses the edges an odd number of times.</summary>
    public bool Contains(GeoPoint point)
    {
        int crossings = 0;
        GeoPoint previous = vertices[^1];
        foreach (GeoPoint vertex in vertices)
        {
            // The ray runs east. It can cross only an edge whose ends lie on opposite sides of the point's latitude.
            bool endsNorth = vertex.Latitude > point.Latitude;
            bool beginsNorth = previous.Latitude > point.Latitude;
            if (endsNorth != beginsNorth)
            {
                double offset = (previous.Longitude - vertex.Longitude) * (point.Latitude - vertex.Latitude)
                    / (previous.Latitude - vertex.Latitude);
                crossings += point.Longitude < offset + vertex.Longitude ? 1 : 0;
            }

            previous = vertex;
        }

        return crossings % 2 == 1;
    }
}
