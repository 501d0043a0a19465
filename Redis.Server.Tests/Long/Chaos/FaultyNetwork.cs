using System.Collections.Concurrent;

namespace Redis.Server.Tests.Chaos;

/// <summary>
/// The links between nodes (1, 2, …) and their clients (<see cref="Clients"/>), with operations that inject network
/// faults.
/// </summary>
internal sealed class FaultyNetwork
{
    /// <summary>The endpoint number shared by all clients.</summary>
    public const int Clients = 0;

    private readonly ConcurrentDictionary<(int From, int To), Link> _links = [];
    private readonly ConcurrentDictionary<string, int> _nodes = [];
    private readonly ConcurrentDictionary<FaultyConnection, bool> _connections = [];

    /// <summary>Called, on any thread, with the number of a node that has closed a client's connection.</summary>
    public Action<int>? ClientDropped { get; set; }

    /// <summary>The number of bytes forwarded.</summary>
    public long BytesPassed => _bytesPassed;

    /// <summary>
    /// When client connections, which include those from other groups' nodes, were last reset; 0 if never.
    /// </summary>
    public long LastResetOfClients => Volatile.Read(ref _lastResetOfClients);

    private long _bytesPassed;
    private long _lastResetOfClients;

    public Link this[int from, int to] => _links.GetOrAdd((from, to), static _ => new Link());

    /// <summary>Registers a node under its advertised address.</summary>
    public void RegisterAddress(string address, int node) => _nodes[address] = node;

    /// <summary>The node that advertises this address.</summary>
    public int NodeAt(string address) => _nodes.GetValueOrDefault(address, Clients);

    public void Opened(FaultyConnection connection) => _connections[connection] = true;

    public void Closed(FaultyConnection connection) => _connections.TryRemove(connection, out _);

    public void Passed(int bytes) => Interlocked.Add(ref _bytesPassed, bytes);

    /// <summary>Blocks traffic in one direction only.</summary>
    public void Hold(int from, int to) => this[from, to].Hold();

    /// <summary>
    /// Resets all connections between two endpoints, and refuses new ones until <see cref="Heal()"/>.
    /// </summary>
    public void Cut(int a, int b)
    {
        this[a, b].Refuses = this[b, a].Refuses = true;
        Reset(a, b);
    }

    /// <summary>Resets all connections between two endpoints; new ones are allowed at once.</summary>
    public void Reset(int a, int b)
    {
        if (a == Clients || b == Clients)
            Volatile.Write(ref _lastResetOfClients, Journal.Now);

        foreach (FaultyConnection connection in _connections.Keys.Where(
            c => (c.From, c.To) == (a, b) || (c.From, c.To) == (b, a)))
        {
            connection.Reset();
        }
    }

    /// <summary>Partitions two sets of nodes from each other.</summary>
    public void Split(IEnumerable<int> some, IEnumerable<int> others)
    {
        int[] far = [.. others];
        foreach (int a in some)
        {
            foreach (int b in far)
            {
                Hold(a, b);
                Hold(b, a);
            }
        }
    }

    public void Heal()
    {
        foreach (Link link in _links.Values)
            link.Heal();
    }
}
