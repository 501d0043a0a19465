using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;

namespace User;

/// <summary>Forwards connections to the first node, and can fail like that node.</summary>
internal sealed class Relay : IDisposable
{
    private readonly ConcurrentDictionary<Socket, bool> _clients = new();
    private readonly ConcurrentQueue<string> _requests = new();
    private TcpListener _listener = new(IPAddress.Loopback, 0);
    private int _cutsLeft;

    public Relay()
    {
        Listen();
        Port = ((IPEndPoint)_listener.LocalEndpoint).Port;
    }

    public int Port { get; }

    public string Address => $"127.0.0.1:{Port}";

    public string Requests => string.Concat(_requests);

    /// <summary>The connection of the next INCR ends instead of carrying its reply.</summary>
    public void CutAfterNextIncrement() => _cutsLeft = 1;

    public void Restart()
    {
        _listener = new TcpListener(IPAddress.Loopback, Port);
        Listen();
    }

    public void Dispose()
    {
        _listener.Dispose();
        foreach (Socket client in _clients.Keys)
            client.Close(timeout: 0);
    }

    private static async Task CopyAsync(Socket from, Socket to, Func<string, bool> passes)
    {
        byte[] buffer = new byte[64 * 1024];
        int count;
        while ((count = await from.ReceiveAsync(buffer)) > 0 && passes(Encoding.Latin1.GetString(buffer, 0, count)))
            await to.SendAsync(buffer.AsMemory(0, count));
    }

    private void Listen()
    {
        _listener.Start();
        _ = AcceptAsync(_listener);
    }

    private async Task AcceptAsync(TcpListener listener)
    {
        while (true)
            _ = ForwardAsync(await listener.AcceptSocketAsync());
    }

    private async Task ForwardAsync(Socket client)
    {
        _clients[client] = true;
        using Socket node = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await node.ConnectAsync(IPAddress.Loopback, Given.Ports[0]);
        bool isCut = false;
        await Task.WhenAny(CopyAsync(client, node, OnRequest), CopyAsync(node, client, _ => !isCut));
        client.Close(timeout: 0);
        _clients.TryRemove(client, out _);

        bool OnRequest(string text)
        {
            _requests.Enqueue(text);
            isCut |= text.Contains("INCR") && Interlocked.Exchange(ref _cutsLeft, 0) == 1;
            return true;
        }
    }
}
