using System.Net;
using System.Net.Sockets;

namespace Redis.Server.Tests.Harness;

/// <summary>
/// A proxy at a node's advertised address. It forwards inbound data up to a limit and can cut connections. The node's
/// replies are forwarded without limit.
/// </summary>
internal sealed class Relay : IDisposable
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(5);

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _stop = new();
    private readonly List<Socket> _sockets = [];
    private long _limit;
    private long _passed;
    private int _connections;
    private int _mutedConnections;

    public Relay(long limit)
    {
        _limit = limit;
        _listener.Start();
        Port = ((IPEndPoint)_listener.LocalEndpoint).Port;
    }

    public int Port { get; }

    /// <summary>Where new connections are forwarded to.</summary>
    public int Target { get; set; }

    /// <summary>Whether the limit applies to each connection rather than to their total.</summary>
    public bool LimitsEach { get; init; }

    /// <summary>
    /// Whether the end of one direction is forwarded, as a balancer does. Otherwise it closes both, which can discard
    /// replies that the client has not read.
    /// </summary>
    public bool ForwardsHalfClose { get; init; }

    /// <summary>The number of connections so far.</summary>
    public int Connections => Volatile.Read(ref _connections);

    /// <summary>Whether the limit holds bytes back.</summary>
    public bool IsHolding => Volatile.Read(ref _passed) >= Volatile.Read(ref _limit);

    public void Begin() => _ = AcceptAsync();

    /// <summary>Closes all connections; data in flight is lost.</summary>
    public void Cut()
    {
        lock (_sockets)
        {
            _sockets.ForEach(socket => socket.Dispose());
            _sockets.Clear();
        }
    }

    /// <summary>From now on, discards the node's replies on the connections that exist.</summary>
    public void DropReplies() => Volatile.Write(ref _mutedConnections, Connections);

    /// <summary>Removes the limit.</summary>
    public void Open() => Volatile.Write(ref _limit, long.MaxValue);

    public void Dispose()
    {
        _stop.Cancel();
        _listener.Dispose();
        Cut();
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                Socket client = await _listener.AcceptSocketAsync(_stop.Token);
                Socket node = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                lock (_sockets)
                    _sockets.AddRange([client, node]);
                _ = ConnectAsync(client, node, Interlocked.Increment(ref _connections));
            }
        }
        catch (Exception exception) when (exception is OperationCanceledException or SocketException
            or ObjectDisposedException)
        {
            // The test is over.
        }
    }

    private async Task ConnectAsync(Socket client, Socket node, int number)
    {
        using (client)
        using (node)
        {
            try
            {
                await node.ConnectAsync(IPAddress.Loopback, Target, _stop.Token);
                Task requests = PassAsync(client, node, number, isLimited: true);
                Task replies = PassAsync(node, client, number, isLimited: false);
                Task ended = await Task.WhenAny(requests, replies);
                if (ForwardsHalfClose)
                {
                    if (ended == requests && node.Connected)
                        node.Shutdown(SocketShutdown.Send);
                    await replies;
                    client.Shutdown(SocketShutdown.Send);
                    await requests;
                }
            }
            catch (Exception exception) when (exception is OperationCanceledException or SocketException
                or ObjectDisposedException)
            {
                // The connection was cut or one side has gone; the other side sees its connection close.
            }
        }
    }

    private async Task PassAsync(Socket from, Socket to, int number, bool isLimited)
    {
        byte[] buffer = new byte[16 * 1024];
        long passed = 0;
        try
        {
            while (await from.ReceiveAsync(buffer, _stop.Token) is > 0 and int count)
            {
                if (!isLimited && number <= Volatile.Read(ref _mutedConnections))
                    continue;
                while (isLimited && (LimitsEach ? passed >= Volatile.Read(ref _limit) : IsHolding))
                    await Task.Delay(Pause, _stop.Token);
                passed += count;
                await to.SendAsync(buffer.AsMemory(0, count), _stop.Token);
                if (isLimited)
                    Interlocked.Add(ref _passed, count);
            }
        }
        catch (Exception exception) when (exception is OperationCanceledException or SocketException
            or ObjectDisposedException)
        {
            // As above.
        }
    }
}
