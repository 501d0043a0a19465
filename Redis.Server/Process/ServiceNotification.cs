using System.Net.Sockets;
using System.Text;

namespace Redis.Server;

/// <summary>
/// Tells systemd about the state of the node (sd_notify(3), Type=notify). Does nothing without NOTIFY_SOCKET in the
/// environment.
/// </summary>
internal static class ServiceNotification
{
    public const string SocketVariable = "NOTIFY_SOCKET";

    /// <summary>The ports listen and the data is loaded.</summary>
    public static void Ready() => Send("READY=1\nSTATUS=Serving clients");

    /// <summary>The node hands leadership over and ends.</summary>
    public static void Stopping() => Send("STOPPING=1\nSTATUS=Stopping");

    private static void Send(string message)
    {
        if (Environment.GetEnvironmentVariable(SocketVariable) is not { Length: > 0 } path)
            return;

        try
        {
            using Socket socket = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
            // A leading @ stands for the zero byte of Linux's abstract names.
            socket.SendTo(Encoding.ASCII.GetBytes(message),
                new UnixDomainSocketEndPoint(path[0] == '@' ? $"\0{path[1..]}" : path));
        }
        catch (SocketException)
        {
            // Nobody listens any more. Like sd_notify, the service goes on.
        }
    }
}
