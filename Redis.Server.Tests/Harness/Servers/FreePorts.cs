using System.Net;
using System.Net.Sockets;

namespace Redis.Server.Tests.Harness;

/// <summary>Finds a range of consecutive free ports.</summary>
internal static class FreePorts
{
    /// <summary>Returns the first port of the range.</summary>
    /// <exception cref="IOException">No such range is free.</exception>
    public static int Next(int count)
    {
        for (int first = 27100; first < 65000; first += 10)
        {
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
