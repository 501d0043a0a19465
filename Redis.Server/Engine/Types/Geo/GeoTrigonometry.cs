using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The trigonometric functions for distances. Earlier releases of this server call the C library, whose results can
/// differ from those of <see cref="PortableTrigonometry"/>. All replicas must compute the same distances, so the C
/// library is used until every node of the Raft group supports the portable functions.
/// </summary>
internal readonly struct GeoTrigonometry(int groupVersion)
{
    private readonly bool _usesCLibrary = groupVersion < GroupVersion.PortableMath;

    public double Sin(double x) => _usesCLibrary ? Math.Sin(x) : PortableTrigonometry.Sin(x);

    public double Cos(double x) => _usesCLibrary ? Math.Cos(x) : PortableTrigonometry.Cos(x);

    public double Asin(double x) => _usesCLibrary ? Math.Asin(x) : PortableTrigonometry.Asin(x);
}
