using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Chooses the port of another node to which a client is redirected. A node may have both a plain (unencrypted) port
/// and a TLS port, but its peers know only the one that they connect to. If a client needs the other port, this node
/// assumes that the difference between the two port numbers is the same on the peer as on this node.
/// </summary>
internal static class ClientPorts
{
    /// <summary>The endpoint at which a client reaches the node with the given peer address.</summary>
    public static (string Host, int Port) EndpointOf(string address, ClientConnection client) =>
        EndpointOf(address, client.Options, client.TlsState.IsEncrypted);

    /// <summary>The endpoint at which a plain or TLS client reaches the node with the given peer address.</summary>
    public static (string Host, int Port) EndpointOf(string address, ServerOptions options, bool withTls)
    {
        (string host, int port) = HostPort.Parse(address);
        if (!HasPlainAndTls(options) || withTls == options.PeersUseTls)
            return (host, port);

        int tlsOffset = options.Tls.Port - options.Port;
        return (host, withTls ? port + tlsOffset : port - tlsOffset);
    }

    /// <summary>Whether nodes have both a plain and a TLS port.</summary>
    public static bool HasPlainAndTls(ServerOptions options) => options is { Port: > 0, Tls.Port: > 0 };

    /// <summary>Rewrites the port of a MOVED or ASK reply for this client; null if it needs no change.</summary>
    public static byte[]? RewriteRedirect(Refusal? refusal, ClientConnection client)
    {
        if (refusal?.Address is not { } address || !HasPlainAndTls(client.Options)
            || client.TlsState.IsEncrypted == client.Options.PeersUseTls)
        {
            return null;
        }

        (string host, int port) = EndpointOf(address, client);
        return refusal.To($"{host}:{port}").Reply;
    }
}
