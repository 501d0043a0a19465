using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Redis.Server.Proxy;
using StackExchange.Redis;

namespace Redis.Server.InProcess;

/// <summary>How the application wants a node to be reached. Equal settings can share their connections.</summary>
/// <param name="Tls">Null for plain TCP.</param>
/// <param name="BeforeConnect">The application's BeforeSocketConnect.</param>
internal sealed record DialSettings(ApplicationTls? Tls, Action<EndPoint, ConnectionType, Socket>? BeforeConnect)
{
    /// <summary>Returns a dialer that reads the settings for each connection.</summary>
    public static NodeDialer CreateDialer(Func<DialSettings> current) => new Dialer(current);

    private sealed class Dialer(Func<DialSettings> current) : NodeDialer
    {
        protected override SslClientAuthenticationOptions? TlsOptionsFor(string host) =>
            current().Tls?.OptionsFor(host);

        protected override async ValueTask<Stream> ConnectAsync(
            Socket socket, IPEndPoint address, CancellationToken cancellation)
        {
            current().BeforeConnect?.Invoke(address, ConnectionType.Interactive, socket);
            NodeStream stream = new(socket);
            try
            {
                if (!TryConnect(socket, address))
                    await stream.WaitForConnectionAsync(cancellation).ConfigureAwait(false);

                ThrowIfFailed(socket);
                return stream;
            }
            catch
            {
                await stream.DisposeAsync().ConfigureAwait(false);
                throw;
            }
        }
    }
}
