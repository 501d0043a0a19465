using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend;

/// <summary>
/// An address to listen on, written as bind has it: "*" is every IPv4 address, "::*" every IPv6 address, a leading "-"
/// lets the address be missing on this machine.
/// </summary>
internal readonly record struct BindAddress(string Text)
{
    private bool MayBeMissing => Text.StartsWith('-');

    private string Host => Text.TrimStart('-');

    /// <summary>A socket that listens there; null if the address is missing and may be, which is logged.</summary>
    /// <exception cref="SocketException">The port is in use, or the address not this machine's.</exception>
    public Socket? Listen(int port, int backlog, ILogger logger)
    {
        string place = $"{Host}:{port}";
        Socket? socket = null;
        try
        {
            IPEndPoint endPoint = new(Resolve(), port);
            place = endPoint.ToString();
            // Not ReuseAddress: in .NET that would also let two processes share the port. Bind itself passes over
            // TIME_WAIT.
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
            if (!IsNoFault(exception.SocketErrorCode))
            {
                // Its ErrorCode is the system's number, which the constructor would take for one of SocketError.
                string reason = $"Could not listen on {place}: {exception.Message}";
                throw new SocketException((int)exception.SocketErrorCode, reason);
            }

            LogLevel level = MayBeMissing ? LogLevel.Debug : LogLevel.Warning;
            logger.Log(level, "Not listening on {Address}: {Reason}", place, exception.Message);
            return null;
        }
    }

    /// <summary>
    /// Like redis-server: if the system has no IPv6, IPv6 addresses are skipped, with or without "-".
    /// </summary>
    private bool IsNoFault(SocketError error) => error switch
    {
        SocketError.AddressFamilyNotSupported or SocketError.ProtocolFamilyNotSupported => true,
        SocketError.ProtocolNotSupported or SocketError.SocketNotSupported => true,
        SocketError.AddressNotAvailable or SocketError.HostNotFound or SocketError.NoData => MayBeMissing,
        _ => false,
    };

    private IPAddress Resolve() => Host switch
    {
        "*" => IPAddress.Any,
        "::*" => IPAddress.IPv6Any,
        string host => IPAddress.TryParse(host, out IPAddress? parsed) ? parsed : Dns.GetHostAddresses(host)[0],
    };
}
