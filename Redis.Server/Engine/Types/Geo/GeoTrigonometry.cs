namespace Redis.Server.Engine;

/// <summary>
/// The functions that distances are computed with. Members of earlier releases use the C library's, so this one does
/// too until the group is upgraded.
/// </summary>
internal readonly struct GeoTrigonometry(int groupVersion)
{
    private readonly bool _usesCLibrary = groupVersion < GroupVersion.PortableMath;

    public double Sin(double x) => _usesCLibrary ? Math.Sin(x) : PortableTrigonometry.Sin(x);

    public double Cos(double x) => _usesCLibrary ? Math.Cos(x) : PortableTrigonometry.Cos(x);

    public double Asin(double x) => _usesCLibrary ? Math.Asin(x) : PortableTrigonometry.Asin(x);
}
