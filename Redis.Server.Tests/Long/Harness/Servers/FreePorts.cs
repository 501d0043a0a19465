using System.Net;
using System.Net.Sockets;

namespace Redis.Server.Tests.Harness;

/// <summary>Finds a range of consecutive free ports.</summary>
internal static class FreePorts
{
    // Between the ports of LoopbackPorts and the ephemeral ones.
    private const int First = 31_000;
    private const int Count = 1700;
    private const int Step = 20;

    // Each call takes other ports, because a concurrent fixture may not have bound its own yet.
    private static int _taken;

    /// <summary>Returns the first port of the range.</summary>
    /// <exception cref="IOException">No such range is free.</exception>
    public static int Next(int count)
    {
        for (int tries = 0; tries < Count / Step; tries++)
        {
            int first = First + (Interlocked.Add(ref _taken, Step) % Count);
            if (Enumerable.Range(first, count).All(IsFree))
                return first;
        }
        throw new IOException("there are no free ports");
    }

    private static bool IsFree(int port)
    {
        try
        {
            using TcpListener probe = new(IPAddress.Loopback, port);
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
