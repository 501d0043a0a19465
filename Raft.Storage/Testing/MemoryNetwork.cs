using System.Net.Sockets;
using Microsoft.Extensions.Logging;

namespace Raft.Storage;

/// <summary>Connects the nodes of one process, and takes them apart. Any thread.</summary>
internal sealed class MemoryNetwork
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, NodeWelcome> _listeners = [];
    private readonly HashSet<string> _isolated = [];
    private readonly List<(string From, string To, MemoryTransport Connection)> _connections = [];

    /// <summary>The way in and out of the node at an address.</summary>
    public INodeTransport At(string address, TimeSpan patience) => new Port(this, address, patience);

    /// <summary>Nothing reaches a node any more, nor leaves it.</summary>
    public void Isolate(string address)
    {
        Transport[] ended;
        lock (_lock)
        {
            _isolated.Add(address);
            ended = [.. _connections.Where(one => one.From == address || one.To == address).Select(one => one.Connection)];
            _connections.RemoveAll(one => one.From == address || one.To == address);
        }

        foreach (Transport connection in ended)
            connection.Close();
    }

    /// <summary>The others reach it again.</summary>
    public void Rejoin(string address)
    {
        lock (_lock)
            _isolated.Remove(address);
    }

    /// <summary>Whether neither of two nodes is isolated.</summary>
    public bool AreConnected(string one, string other)
    {
        lock (_lock)
            return !_isolated.Contains(one) && !_isolated.Contains(other);
    }

    private MemoryTransport Connect(string from, string to)
    {
        MemoryTransport connection = new();
        NodeWelcome? welcome;
        lock (_lock)
        {
            if (_isolated.Contains(from) || _isolated.Contains(to) || !_listeners.TryGetValue(to, out welcome))
                throw new SocketException((int)SocketError.ConnectionRefused);

            _connections.RemoveAll(static one => one.Connection.IsClosed);
            _connections.Add((from, to, connection));
        }

        _ = Task.Run(() => welcome(from, _ => Task.FromResult(new NodeConnection(connection.Other))));
        return connection;
    }

    private sealed class Port(MemoryNetwork network, string address, TimeSpan patience) : INodeTransport
    {
        public TimeSpan Patience => patience;

        public IDisposable Listen(NodeWelcome welcome, ILogger logger)
        {
            lock (network._lock)
            {
                if (!network._listeners.TryAdd(address, welcome))
                    throw new SocketException((int)SocketError.AddressAlreadyInUse);
            }

            return new Listener(network, address);
        }

        public Task<NodeConnection> ConnectAsync(string to, CancellationToken cancellation) =>
            Task.FromResult(new NodeConnection(network.Connect(address, to)));
    }

    private sealed class Listener(MemoryNetwork network, string address) : IDisposable
    {
        public void Dispose()
        {
            lock (network._lock)
                network._listeners.Remove(address);
        }
    }
}
