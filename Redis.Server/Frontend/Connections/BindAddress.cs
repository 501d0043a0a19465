using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend.Connections;

/// <summary>
/// One address of the bind option: "*" means all IPv4 addresses, "::*" all IPv6 addresses, and a leading "-" makes the
/// address optional.
/// </summary>
internal readonly record struct BindAddress(string Text)
{
    private bool IsOptional => Text.StartsWith('-');

    private string Host => Text.TrimStart('-');

    /// <summary>Returns a listening socket, or logs and returns null if the address is skipped.</summary>
    /// <exception cref="SocketException">The address cannot be bound.</exception>
    public Socket? Listen(int port, int backlog, ILogger logger)
    {
        string address = $"{Host}:{port}";
        Socket? socket = null;
        try
        {
            IPEndPoint endPoint = new(Resolve(), port);
            address = endPoint.ToString();
            // ReuseAddress is not set, because in .NET it would let two processes share the port. Even without that
            // option, connections in TIME_WAIT do not prevent binding.
            socket = new Socket(endPoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (endPoint.AddressFamily == AddressFamily.InterNetworkV6)
                socket.DualMode = false;

            socket.Bind(endPoint);
            socket.Listen(backlog);
            return socket;
        }
        catch (SocketException exception)
        {
            socket?.Dispose();
            if (!CanSkip(exception.SocketErrorCode))
            {
                // The constructor expects a SocketError, not the system's number in ErrorCode.
                string reason = $"Could not listen on {address}: {exception.Message}";
                throw new SocketException((int)exception.SocketErrorCode, reason);
            }

            LogLevel level = IsOptional ? LogLevel.Debug : LogLevel.Warning;
            logger.Log(level, "Not listening on {Address}: {Reason}", address, exception.Message);
            return null;
        }
    }

    /// <summary>
    /// Whether the address is skipped after this error. As in redis-server, IPv6 addresses are skipped on a system
    /// without IPv6, even if they are not optional.
    /// </summary>
    private bool CanSkip(SocketError error) => error switch
    {
        SocketError.AddressFamilyNotSupported or SocketError.ProtocolFamilyNotSupported => true,
        SocketError.ProtocolNotSupported or SocketError.SocketNotSupported => true,
        SocketError.AddressNotAvailable or SocketError.HostNotFound or SocketError.NoData => IsOptional,
        _ => false,
    };

    private IPAddress Resolve() => Host switch
    {
        "*" => IPAddress.Any,
        "::*" => IPAddress.IPv6Any,
        string host => IPAddress.TryParse(host, out IPAddress? parsed) ? parsed : Dns.GetHostAddresses(host)[0],
    };
}
