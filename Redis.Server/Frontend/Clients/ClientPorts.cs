using System.Globalization;
using System.Text;
using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// To which port of another node a client is sent. Nodes know each other by the port that they use themselves. A node
/// that has one port for TLS and one without takes the others for alike, with the same distance between the two.
/// </summary>
internal static class ClientPorts
{
    /// <summary>Where this client reaches the node that has an address.</summary>
    public static (string Host, int Port) PlaceOf(string address, ClientConnection client) =>
        PlaceOf(address, client.Services.Options, client.Proof.IsEncrypted);

    /// <summary>The same for any client.</summary>
    public static (string Host, int Port) PlaceOf(string address, ServerOptions options, bool withTls)
    {
        (string host, int port) = HostPort.Parse(address);
        return HasBoth(options) && withTls != options.PeersUseTls
            ? (host, port + ((options.Tls.Port - options.Port) * (withTls ? 1 : -1)))
            : (host, port);
    }

    /// <summary>Whether nodes have a port with TLS and one without.</summary>
    public static bool HasBoth(ServerOptions options) => options is { Port: > 0, Tls.Port: > 0 };

    /// <summary>MOVED and ASK with the port for this client; null: the reply is right as it is.</summary>
    public static byte[]? Correct(ReadOnlySpan<byte> reply, ClientConnection client)
    {
        ServerOptions options = client.Services.Options;
        if (!HasBoth(options) || client.Proof.IsEncrypted == options.PeersUseTls
            || SlotRefusal.AddressIn(reply) is not { } address)
        {
            return null;
        }

        (string host, int port) = PlaceOf(address, client);
        string start = Encoding.ASCII.GetString(reply[..(reply.LastIndexOf((byte)' ') + 1)]);
        return Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{start}{host}:{port}\r\n"));
    }
}
