using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>Three nodes for a client library, which connects in plain text or over TLS as an ACL user.</summary>
internal abstract class ClientCluster : SharedCluster
{
    protected ClientCluster(bool isSecure)
        : this(new ClientSecurityMode(isSecure))
    {
    }

    private ClientCluster(ClientSecurityMode entrance)
        : base(3, entrance.Profile, [.. TestCluster.ProductTiming, .. entrance.ServerOptions]) => Entrance = entrance;

    protected ClientSecurityMode Entrance { get; }

    [OneTimeTearDown]
    public void Close() => Entrance.Dispose();
}
