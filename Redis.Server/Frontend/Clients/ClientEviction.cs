using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Memory;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Enforces maxmemory-clients: disconnects the clients with the largest buffers until the total fits.
/// https://redis.io/docs/latest/develop/reference/clients/#client-eviction
/// </summary>
internal sealed class ClientEviction(ClientRegistry registry, ServerOptions options, ILogger logger)
{
    private static long LargeBuffersBytes => NodeHeap.OfProcess.Bytes / HeapBudget.ClientBuffersDivisor;

    /// <summary>The limit in bytes, or 0 for none. A negative option value is a percentage of maxmemory.</summary>
    private long Limit
    {
        get
        {
            long configured = options.MaxMemoryClients;
            return configured < 0 ? options.Data.MaxMemory / 100 * -configured : configured;
        }
    }

    /// <summary>Whether clients hold enough memory to matter to a full heap.</summary>
    public bool HasLargeBuffers => registry.BufferBytes > LargeBuffersBytes;

    public void Run()
    {
        long limit = Limit;
        if (limit > 0)
            Evict(limit, "exceed maxmemory-clients");
    }

    /// <summary>Disconnects clients because the heap is nearly full, whatever maxmemory-clients is.</summary>
    public void FreeMemory() => Evict(LargeBuffersBytes, "leave no memory for writes");

    /// <summary>
    /// Disconnects TLS clients to free their native memory. Other nodes go last, and waiting or subscribed clients just
    /// before them. Within each of these classes, the longest idle goes first.
    /// </summary>
    /// <returns>How many were closed, which is less than the count if the others are exempt.</returns>
    public int CloseEncrypted(int count)
    {
        ClientConnection[] chosen = [.. registry.InAnyOrder
            .Where(client => client.TlsState.IsEncrypted && !client.IsReplica && !client.Info.IsExemptFromEviction)
            .OrderBy(client => client.Info.PeerUser is not null) // its loss may flush the caches of many clients
            .ThenBy(client => client.Requests.InFlight > 0 || client.ReceivesPushes)
            .ThenBy(client => client.Info.LastActiveAt)
            .Take(count)];
        if (chosen.Length > 0)
            logger.LogWarning("{Count} TLS clients closed: this node has no memory left for them", chosen.Length);

        foreach (ClientConnection client in chosen)
        {
            registry.CountEvicted();
            client.End(ConnectionState.Killed);
        }

        return chosen.Length;
    }

    private void Evict(long limit, string reason)
    {
        List<(ClientConnection Client, long Bytes)> all =
            [.. registry.InAnyOrder.Select(client => (client, client.MemoryBytes))];
        long total = all.Sum(usage => usage.Bytes);
        foreach ((ClientConnection client, long bytes) in all.Where(usage => !usage.Client.Info.IsExemptFromEviction)
            .OrderByDescending(usage => usage.Bytes))
        {
            if (total <= limit)
                return;

            logger.LogWarning(
                "Client {Id} at {Address} closed: its buffers take {Bytes} bytes, and those of all clients {Reason}",
                client.Info.Id, client.Info.Address, bytes, reason);
            registry.CountEvicted();
            client.End(ConnectionState.Killed);
            total -= bytes;
        }
    }
}
