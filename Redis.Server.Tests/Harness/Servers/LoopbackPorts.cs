using System.Net;
using System.Net.Sockets;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// Free loopback ports below the range that outgoing connections are given: a node that is down for a moment finds its
/// port free when it comes back. Other runs of these tests on the same machine leave it alone, too; otherwise its clients
/// would talk to a node of theirs.
/// </summary>
internal static class LoopbackPorts
{
    private const int First = 11_000;
    private const int Count = 10_000;
    private const int BlockSize = 50;

    // A block of ports is this process's while it holds the first one for UDP.
    private static readonly Dictionary<int, Socket> Claims = [];

    private static int _next = Environment.ProcessId * 97 % Count;

    /// <summary>The companion of a port: as far from it as those of all others.</summary>
    public static int Beside(int port) => port + Count;

    public static int Next()
    {
        for (int tries = 0; tries < Count; tries++)
        {
            int port = First + (Interlocked.Increment(ref _next) & int.MaxValue) % Count;
            if (IsClaimed(port - (port % BlockSize)) && IsFree(port) && IsFree(Beside(port)))
                return port;
        }

        throw new InvalidOperationException("no free loopback port");
    }

    private static bool IsClaimed(int block)
    {
        lock (Claims)
            return Claims.ContainsKey(block) || (TryBind(block, SocketType.Dgram) is { } claim && Claims.TryAdd(block, claim));
    }

    private static bool IsFree(int port)
    {
        using Socket? socket = TryBind(port, SocketType.Stream);
        return socket is not null;
    }

    private static Socket? TryBind(int port, SocketType type)
    {
        Socket socket =
            new(AddressFamily.InterNetwork, type, type == SocketType.Dgram ? ProtocolType.Udp : ProtocolType.Tcp);
        try
        {
            socket.Bind(new IPEndPoint(IPAddress.Loopback, port));
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            return null;
        }
    }
}
