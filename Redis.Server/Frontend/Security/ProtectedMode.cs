using System.Net;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Implements protected-mode: while the default user has no password, only local clients are accepted.
/// </summary>
internal sealed class ProtectedMode(ServerOptions options, UserDirectory users)
{
    public bool Rejects(EndPoint? remote) =>
        options.ProtectedMode && users.Default.Rights.NeedsNoPassword && !IsLocal(remote);

    /// <summary>Whether a connection comes from a loopback address or a Unix socket.</summary>
    public static bool IsLocal(EndPoint? remote) => remote is not IPEndPoint { Address: { } address }
        || IPAddress.IsLoopback(address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address);
}
