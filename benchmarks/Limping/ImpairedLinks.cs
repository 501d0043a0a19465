using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;

namespace Benchmarks.Limping;

/// <summary>A node, as its links know it.</summary>
/// <param name="ProcessId">Identifies the connections that it has opened.</param>
/// <param name="PeerPort">Identifies those that it has accepted.</param>
internal sealed record LinkEnd(int ProcessId, int PeerPort);

/// <summary>Proxies between all nodes, which can delay or narrow the connections of one. Linux only.</summary>
internal sealed class ImpairedLinks : IDisposable
{
    private const int ChunkBytes = 4096;

    private readonly CancellationTokenSource _stop = new();
    private readonly List<TcpListener> _listeners = [];
    private readonly long _began = Stopwatch.GetTimestamp();

    // When the narrow link is free again: away from its node, and towards it.
    private readonly TimeSpan[] _freeAt = new TimeSpan[2];
    private volatile Fault? _fault;

    private TimeSpan Now => Stopwatch.GetElapsedTime(_began);

    /// <summary>Forwards the connections of a port, or of any free port for 0. Returns that port.</summary>
    public int Forward(int port, int target)
    {
        TcpListener listener = new(IPAddress.Loopback, port);
        _listeners.Add(listener);
        listener.Start();
        _ = AcceptAsync(listener, target, _stop.Token);
        return ((IPEndPoint)listener.LocalEndpoint).Port;
    }

    /// <param name="node">The node whose links change.</param>
    /// <param name="roundTrip">What is added to each round trip.</param>
    /// <param name="bytesPerSecond">What its connections share in each direction; 0 for no limit.</param>
    public void Impair(LinkEnd node, TimeSpan roundTrip, int bytesPerSecond) =>
        _fault = new Fault(node, roundTrip / 2, bytesPerSecond);

    public void Heal() => _fault = null;

    public void Dispose()
    {
        _stop.Cancel();
        _stop.Dispose();
        _listeners.ForEach(listener => listener.Dispose());
    }

    /// <summary>Whether a process owns the socket with this local port.</summary>
    private static bool Owns(int process, int port)
    {
        string suffix = ":" + port.ToString("X4", CultureInfo.InvariantCulture);
        HashSet<string> sockets = [.. ((string[])["/proc/net/tcp", "/proc/net/tcp6"]).Where(File.Exists)
            .SelectMany(File.ReadLines).Select(line => line.Split(' ', StringSplitOptions.RemoveEmptyEntries))
            .Where(fields => fields[1].EndsWith(suffix, StringComparison.Ordinal))
            .Select(fields => $"socket:[{fields[9]}]")];
        return Directory.EnumerateFileSystemEntries($"/proc/{process}/fd")
            .Any(path => new FileInfo(path).LinkTarget is { } target && sockets.Contains(target));
    }

    private async Task AcceptAsync(TcpListener listener, int target, CancellationToken stop)
    {
        while (true)
            _ = JoinAsync(await listener.AcceptSocketAsync(stop), target, stop);
    }

    /// <summary>Ends with an exception, which nobody awaits, when either side closes.</summary>
    private async Task JoinAsync(Socket accepted, int target, CancellationToken stop)
    {
        using Socket near = accepted, far = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await far.ConnectAsync(IPAddress.Loopback, target, stop);
        near.NoDelay = far.NoDelay = true;
        int origin = ((IPEndPoint)near.RemoteEndPoint!).Port;
        Lazy<bool> hasDialed = new(() => _fault is { } fault && Owns(fault.Node.ProcessId, origin));
        await Task.WhenAny(
            PumpAsync(near, far, node => node.PeerPort == target ? 1 : hasDialed.Value ? 0 : null, stop),
            PumpAsync(far, near, node => node.PeerPort == target ? 0 : hasDialed.Value ? 1 : null, stop));
    }

    /// <summary>The direction is an index of <see cref="_freeAt"/>, or null if the node is at neither end.</summary>
    private async Task PumpAsync(Socket from, Socket to, Func<LinkEnd, int?> directionOf, CancellationToken stop)
    {
        Channel<(TimeSpan Due, byte[] Bytes)> packets = Channel.CreateUnbounded<(TimeSpan, byte[])>();
        Task delivering = DeliverAsync();
        byte[] buffer = new byte[ChunkBytes];
        try
        {
            while (await from.ReceiveAsync(buffer, stop) is > 0 and int length)
            {
                TimeSpan delay = TimeSpan.Zero;
                if (_fault is { } fault && directionOf(fault.Node) is { } direction)
                {
                    delay = fault.Delay;
                    if (fault.BytesPerSecond > 0)
                        await WaitUntilAsync(Occupy(direction, (double)length / fault.BytesPerSecond));
                }

                packets.Writer.TryWrite((Now + delay, buffer[..length]));
            }
        }
        finally
        {
            packets.Writer.Complete();
        }

        await delivering;

        async Task DeliverAsync()
        {
            await foreach ((TimeSpan due, byte[] bytes) in packets.Reader.ReadAllAsync(stop))
            {
                await WaitUntilAsync(due);
                await to.SendAsync(bytes, stop);
            }
        }

        Task WaitUntilAsync(TimeSpan due) =>
            due - Now is { Ticks: > 0 } left ? Task.Delay(left, stop) : Task.CompletedTask;
    }

    /// <summary>Returns when the link will have carried a chunk. It gets back what a coarse timer has wasted.</summary>
    private TimeSpan Occupy(int direction, double seconds)
    {
        lock (_freeAt)
        {
            TimeSpan earliest = Now - TimeSpan.FromMilliseconds(10);
            TimeSpan start = _freeAt[direction] > earliest ? _freeAt[direction] : earliest;
            return _freeAt[direction] = start + TimeSpan.FromSeconds(seconds);
        }
    }

    private sealed record Fault(LinkEnd Node, TimeSpan Delay, int BytesPerSecond);
}
