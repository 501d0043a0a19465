using NUnit.Framework;

namespace Redis.Server.Tests.ClientLibraries;

/// <summary>Three nodes for a client library, which connects in plain text or over TLS as an ACL user.</summary>
internal abstract class ClientCluster : SharedCluster
{
    protected ClientCluster(bool isSecure)
        : this(new ClientEntrance(isSecure))
    {
    }

    private ClientCluster(ClientEntrance entrance)
        : base(3, entrance.Door, entrance.ServerOptions) => Entrance = entrance;

    protected ClientEntrance Entrance { get; }

    [OneTimeTearDown]
    public void Close() => Entrance.Dispose();
}
