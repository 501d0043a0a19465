namespace Redis.Server.Engine;

/// <summary>
/// The trigonometric functions for distances. Earlier releases use the C library's, so this release does too until the
/// group is upgraded; otherwise replicas could compute different results.
/// </summary>
internal readonly struct GeoTrigonometry(int groupVersion)
{
    private readonly bool _usesCLibrary = groupVersion < GroupVersion.PortableMath;

    public double Sin(double x) => _usesCLibrary ? Math.Sin(x) : PortableTrigonometry.Sin(x);

    public double Cos(double x) => _usesCLibrary ? Math.Cos(x) : PortableTrigonometry.Cos(x);

    public double Asin(double x) => _usesCLibrary ? Math.Asin(x) : PortableTrigonometry.Asin(x);
}
