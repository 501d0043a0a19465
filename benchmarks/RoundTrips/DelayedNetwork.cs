using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Benchmarks.Measuring;

namespace Benchmarks.RoundTrips;

/// <summary>
/// Proxies on loopback that delay each direction by half a round trip. They use blocking threads and usleep, because
/// .NET's timers are too coarse for a link of a millisecond.
/// </summary>
internal sealed partial class DelayedNetwork : IDisposable
{
    private const int TimeoutMilliseconds = 10_000;

    // All packets have the same delay, so they are due in the order of their arrival. An empty one ends its connection.
    private readonly BlockingCollection<(long ArrivedAt, Socket To, byte[] Bytes)> _packets = [];
    private readonly List<Socket> _listeners = [];
    private readonly TimeSpan _delay;

    public DelayedNetwork(TimeSpan roundTrip)
    {
        _delay = roundTrip / 2;
        StartThread(Deliver);

        // Waking the proxy's threads takes time too, which counts towards the delay.
        _delay -= (Measure() - roundTrip) / 2;
        RoundTrip = Measure();
    }

    /// <summary>The measured median of an idle link.</summary>
    public TimeSpan RoundTrip { get; }

    public static void Sleep(TimeSpan time)
    {
        long start = Stopwatch.GetTimestamp();
        while ((time - Stopwatch.GetElapsedTime(start)).TotalMicroseconds is >= 1 and double left)
            _ = SleepMicroseconds((uint)left); // a signal ends it early
    }

    public static Socket Connect(int port)
    {
        Socket socket = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            Configure(socket).Connect(IPAddress.Loopback, port);
            return socket;
        }
        catch (SocketException)
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Forwards the connections of a port, or of any free port for 0. Returns that port.</summary>
    public int Forward(int port, int target)
    {
        Socket listener = Listen(port);
        StartThread(() =>
        {
            while (Succeeds(() => Join(Configure(listener.Accept()), target)))
            {
            }
        });
        return PortOf(listener);
    }

    /// <summary>Stops listening. Each connection ends with the process at either of its ends.</summary>
    public void Dispose() => _listeners.ForEach(listener => listener.Dispose());

    [LibraryImport("libc", EntryPoint = "usleep")]
    private static partial int SleepMicroseconds(uint microseconds);

    private static int PortOf(Socket listener) => ((IPEndPoint)listener.LocalEndPoint!).Port;

    private static Socket Configure(Socket socket)
    {
        (socket.NoDelay, socket.SendTimeout) = (true, TimeoutMilliseconds);
        return socket;
    }

    private static void StartThread(ThreadStart work) => new Thread(work) { IsBackground = true }.Start();

    private static bool Succeeds(Action operation)
    {
        try
        {
            operation();
            return true;
        }
        catch (Exception exception) when (exception is SocketException or ObjectDisposedException)
        {
            return false;
        }
    }

    private Socket Listen(int port)
    {
        Socket listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _listeners.Add(listener);
        listener.Bind(new IPEndPoint(IPAddress.Loopback, port));
        listener.Listen();
        return listener;
    }

    private void Join(Socket near, int target)
    {
        try
        {
            Socket far = Connect(target);
            StartThread(() => Receive(near, far));
            StartThread(() => Receive(far, near));
        }
        catch (SocketException)
        {
            near.Dispose(); // the node is not listening yet
        }
    }

    private void Receive(Socket from, Socket to)
    {
        byte[] buffer = new byte[64 * 1024];
        _ = Succeeds(() =>
        {
            while (from.Receive(buffer) is > 0 and int length)
                _packets.Add((Stopwatch.GetTimestamp(), to, buffer[..length]));
        });
        _packets.Add((Stopwatch.GetTimestamp(), to, []));
    }

    private void Deliver()
    {
        foreach ((long arrivedAt, Socket to, byte[] bytes) in _packets.GetConsumingEnumerable())
        {
            Sleep(_delay - Stopwatch.GetElapsedTime(arrivedAt));
            if (bytes.Length == 0 || !Succeeds(() => to.Send(bytes)))
                to.Dispose();
        }
    }

    private TimeSpan Measure()
    {
        Socket listener = Listen(0);
        using Socket near = Connect(Forward(0, PortOf(listener))), far = Configure(listener.Accept());
        near.ReceiveTimeout = far.ReceiveTimeout = TimeoutMilliseconds;
        byte[] ping = [0];
        List<double> times = [];
        while (times.Count < 5 || times.Sum() < 200)
        {
            long start = Stopwatch.GetTimestamp();
            near.Send(ping);
            far.Receive(ping);
            far.Send(ping);
            near.Receive(ping);
            times.Add(Stopwatch.GetElapsedTime(start).TotalMilliseconds);
        }

        return TimeSpan.FromMilliseconds(Medians.Of(times));
    }
}
