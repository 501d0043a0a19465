using System.Net.Sockets;
using System.Text;

namespace Redis.Server.Tools;

/// <summary>
/// Notifies systemd of the process's state (sd_notify(3), Type=notify). Does nothing unless NOTIFY_SOCKET is set.
/// </summary>
internal static class ServiceNotification
{
    public const string SocketVariable = "NOTIFY_SOCKET";

    /// <summary>Reports that the process is listening, and that a node has loaded its data.</summary>
    public static void Ready() => Send("READY=1\nSTATUS=Serving clients");

    /// <summary>Reports that the process is shutting down.</summary>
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
            // As with sd_notify, a missing listener is no error.
        }
    }
}
