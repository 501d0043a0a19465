using System.Net;

namespace Redis.Server.InProcess;

/// <summary>
/// The one server that the library sees. Its name cannot exist (RFC 6761), so options that have lost their tunnel, as
/// they do in a connection string, fail to connect instead of going around the proxy.
/// </summary>
internal sealed class ClusterEndPoint(IReadOnlyList<EndPoint> nodes) : DnsEndPoint(Name, 6379)
{
    public const string Name = "redis-on-raft.invalid";

    public IReadOnlyList<EndPoint> Nodes => nodes;
}
