using System.Net;
using System.Net.Sockets;

namespace Raft.Core.Tests.Harness;

/// <summary>
/// Free loopback ports below the ephemeral range, so that a restarting node finds its port still free. Concurrent test
/// runs on the same machine get different ports; otherwise the clients of one run could reach the nodes of another.
/// </summary>
internal static class LoopbackPorts
{
    private const int First = 11_000;
    private const int Count = 10_000;
    private const int BlockSize = 50;

    // This process owns a block of ports while it has the block's first port bound for UDP.
    private static readonly Dictionary<int, Socket> Claims = [];

    private static int _next = Environment.ProcessId * 97 % Count;

    /// <summary>The second port that belongs to a port, at a fixed offset.</summary>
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
