using System.Collections.Concurrent;
using System.Text;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Clients;

/// <summary>The connected clients, and the counters of INFO about them. Thread-safe.</summary>
/// <remarks>
/// Applications pass client ids between connections, so an id must not name another client at another node or after a
/// restart. Ids are needed before the node has a cluster or a leader, so each process counts from a random number.
/// That is the hash of the seed, a text that differs for each process.
/// </remarks>
internal sealed class ClientRegistry(string seed, IGroupView group, ClientPause pause)
{
    // Ids have 14 digits, which is the most that Lua's tostring and cjson keep.
    private const long MinId = 10_000_000_000_000;

    // The size of the range above MinId from which a process picks its first id.
    private const ulong FirstIdRange = 8 * MinId;

    private readonly long _firstId = MinId + (long)(SipHash.Hash(Encoding.UTF8.GetBytes(seed)) % FirstIdRange);
    private readonly ConcurrentDictionary<long, ClientConnection> _clients = new();
    private readonly Lock _removing = new();
    private long _issuedIds;
    private int _count;
    private int _encrypted;
    private long _accepted;
    private long _rejected;
    private long _evicted;
    private long _inputLimitDisconnects;
    private long _outputLimitDisconnects;
    private long _queuedBytes;

    // The queues of clients whose requests another shard group relays to this node. Each has a sequence number, so that
    // they are enumerated in a reproducible order.
    private readonly ConcurrentDictionary<RequestQueue, long> _relayed = [];
    private long _lastRelayedNumber;

    // By client id and in all, the memory of the subscriptions that were resumed above maxmemory. Under _removing.
    private readonly Dictionary<long, long> _resumed = [];
    private long _resumedBytes;

    public ClientPause Pause => pause;

    /// <summary>Keeps the writes and subscriptions of different connections in the order of their arrival.</summary>
    public ArrivalOrder Order { get; } = new(group, pause);

    public bool IsStopping { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>The tick count until which writes are held back, because the node is about to be removed.</summary>
    public long DrainsUntil { get => Volatile.Read(ref field); set => Volatile.Write(ref field, value); }

    /// <summary>Whether the node accepts no new writes (<see cref="ClientDrain"/>).</summary>
    public bool IsDraining => IsStopping || Platform.TickCount < DrainsUntil;

    public IEnumerable<RequestQueue> Relayed =>
        _relayed.ToArray().OrderBy(static pair => pair.Value).Select(static pair => pair.Key);

    // The dictionary's own Count takes all of its locks, whose number grows with the clients.
    public int Count => Volatile.Read(ref _count);

    public ClientCounters Counters { get; } = new();

    /// <summary>The clients that use TLS.</summary>
    public int EncryptedCount => Volatile.Read(ref _encrypted);

    /// <summary>Connections accepted since startup.</summary>
    public long Accepted => Volatile.Read(ref _accepted);

    /// <summary>Connections refused because of maxclients.</summary>
    public long Rejected => Volatile.Read(ref _rejected);

    /// <summary>The traffic of all connections since startup, including closed ones.</summary>
    public Traffic Traffic => Counters.Traffic;

    /// <summary>Memory of all clients' buffers.</summary>
    public long BufferBytes => MeasureBuffers().Bytes;

    /// <summary>A recent sample of the clients' buffers. Apply thread only.</summary>
    public BufferUsage RecentBuffers => Buffers.Read(Count);

    private SampledFigure<BufferUsage> Buffers => field ??= new(MeasureBuffers);

    /// <summary>All clients, oldest first.</summary>
    public IEnumerable<ClientConnection> All => _clients.Values.OrderBy(client => client.Info.Id);

    public IEnumerable<ClientConnection> InAnyOrder => _clients.Values;

    public ClientConnection? Find(long id) => _clients.GetValueOrDefault(id);

    /// <summary>Bytes that all clients have queued by MULTI.</summary>
    public long QueuedBytes => Volatile.Read(ref _queuedBytes);

    public void CountQueued(long bytes) => Interlocked.Add(ref _queuedBytes, bytes);

    /// <summary>Counts subscriptions that are resumed above maxmemory, until their client is removed.</summary>
    public bool TryCountResumed(ClientConnection client, long bytes, long limit)
    {
        lock (_removing)
        {
            if (_resumedBytes + bytes > limit || !_clients.ContainsKey(client.Info.Id))
                return false;

            _resumed[client.Info.Id] = _resumed.GetValueOrDefault(client.Info.Id) + bytes;
            _resumedBytes += bytes;
            return true;
        }
    }

    public long NextId() => _firstId + Interlocked.Increment(ref _issuedIds);

    /// <summary>
    /// Whether the id lies outside the range that this process has issued, and so may name a client of another node.
    /// False for a number that is too small to be an id, such as 0.
    /// </summary>
    public bool IsForeign(long id) => id > MinId && (id <= _firstId || id > _firstId + Volatile.Read(ref _issuedIds));

    public void AddRelayed(RequestQueue queue) => _relayed[queue] = Interlocked.Increment(ref _lastRelayedNumber);

    public void RemoveRelayed(RequestQueue queue) => _relayed.TryRemove(queue, out _);

    public void Add(ClientConnection client)
    {
        Interlocked.Increment(ref _accepted);
        Interlocked.Increment(ref _count);
        client.Counted.OnActive(Platform.TickCount);
        if (client.TlsState.IsEncrypted)
            Interlocked.Increment(ref _encrypted);

        _clients[client.Info.Id] = client;
    }

    /// <summary>Clients disconnected because of maxmemory-clients.</summary>
    public long Evicted => Volatile.Read(ref _evicted);

    public void CountEvicted() => Interlocked.Increment(ref _evicted);

    /// <summary>Clients disconnected because of client-query-buffer-limit.</summary>
    public long InputLimitDisconnects => Volatile.Read(ref _inputLimitDisconnects);

    /// <summary>Clients disconnected because of client-output-buffer-limit.</summary>
    public long OutputLimitDisconnects => Volatile.Read(ref _outputLimitDisconnects);

    public void CountLimitDisconnect(bool isOutput) =>
        Interlocked.Increment(ref isOutput ? ref _outputLimitDisconnects : ref _inputLimitDisconnects);

    public void CountRejected() => Interlocked.Increment(ref _rejected);

    public void Remove(ClientConnection client)
    {
        // Two threads may remove a client at once, and neither may return while it is still counted.
        lock (_removing)
        {
            if (!_clients.TryRemove(client.Info.Id, out _))
                return;

            _resumed.Remove(client.Info.Id, out long resumedBytes);
            _resumedBytes -= resumedBytes;
            client.Counted.Withdraw();
            Interlocked.Decrement(ref _count);
            if (client.TlsState.IsEncrypted)
                Interlocked.Decrement(ref _encrypted);
        }
    }

    /// <summary>CONFIG RESETSTAT.</summary>
    public void ResetStatistics()
    {
        Volatile.Write(ref _accepted, 0);
        Volatile.Write(ref _rejected, 0);
        Volatile.Write(ref _evicted, 0);
        Volatile.Write(ref _inputLimitDisconnects, 0);
        Volatile.Write(ref _outputLimitDisconnects, 0);
        Counters.ResetTraffic();
    }

    private BufferUsage MeasureBuffers()
    {
        BufferUsage usage = default;
        foreach ((_, ClientConnection client) in _clients)
        {
            usage = new BufferUsage(
                usage.Bytes + client.MemoryBytes,
                Math.Max(usage.LargestInput, client.QueryBuffer.Used),
                Math.Max(usage.LargestOutput, client.Output.QueuedBytes));
        }

        return usage;
    }

    internal readonly record struct BufferUsage(long Bytes, long LargestInput, long LargestOutput);
}
