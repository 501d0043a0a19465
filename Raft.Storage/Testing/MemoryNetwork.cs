using System.IO.Pipelines;
using System.Net.Sockets;

namespace Raft.Storage.Testing;

/// <summary>Connects the nodes of one process through pipes, and can partition them. Thread-safe.</summary>
internal sealed class MemoryNetwork
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Port> _ports = [];
    private readonly HashSet<string> _isolated = [];
    private readonly HashSet<Connection> _connections = [];

    /// <summary>
    /// Creates the transport for a node at an address. It replaces any earlier transport at that address.
    /// </summary>
    public RaftTransport At(string address)
    {
        lock (_lock)
            return _ports[address] = new Port(this, address);
    }

    /// <summary>Breaks a node's connections, and refuses new ones from and to it.</summary>
    public void Isolate(string address)
    {
        lock (_lock)
        {
            _isolated.Add(address);
            foreach (Connection connection in _connections.Where(one => one.From == address || one.To == address))
            {
                // A node closes a connection whose read is cancelled, and ignores the bytes that were in flight.
                connection.Near.Input.CancelPendingRead();
                connection.Far.Input.CancelPendingRead();
            }
        }
    }

    public void Rejoin(string address)
    {
        lock (_lock)
            _isolated.Remove(address);
    }

    public bool AreConnected(string one, string other)
    {
        lock (_lock)
            return !_isolated.Contains(one) && !_isolated.Contains(other);
    }

    private MemoryTransport Connect(string from, string to)
    {
        lock (_lock)
        {
            if (!AreConnected(from, to) || !_ports.TryGetValue(to, out Port? target) || !target.IsListening)
                throw new SocketException((int)SocketError.ConnectionRefused);

            (MemoryTransport near, MemoryTransport far) = MemoryTransport.CreatePair();
            Connection connection = new(from, to, near, far);
            _connections.Add(connection);
            _ = Task.Run(() => ServeAsync(target, connection));
            return near;
        }
    }

    private async Task ServeAsync(Port target, Connection connection)
    {
        await target.AcceptAsync(connection.Far).ConfigureAwait(false);
        lock (_lock)
            _connections.Remove(connection);
    }

    /// <summary>
    /// Near is the end of the node that connected (From). Far is the end of the node that accepted (To).
    /// </summary>
    private sealed record Connection(string From, string To, MemoryTransport Near, MemoryTransport Far);

    internal sealed class Port(MemoryNetwork network, string own) : RaftTransport
    {
        public override ValueTask<IDuplexPipe> ConnectAsync(string address, CancellationToken cancellationToken) =>
            new(network.Connect(own, address));
    }
}
