using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Enforces maxmemory-clients: disconnects the clients with the largest buffers until the total fits.
/// https://redis.io/docs/latest/develop/reference/clients/#client-eviction
/// </summary>
internal sealed class ClientEviction(ClientRegistry registry, ServerOptions options, ILogger logger)
{
    /// <summary>The limit in bytes, or 0 for none. A negative option value is a percentage of maxmemory.</summary>
    private long Limit => options.MaxMemoryClients switch
    {
        < 0 and long percent => options.Data.MaxMemory / 100 * -percent,
        long bytes => bytes,
    };

    public void Run()
    {
        if (Limit is not (> 0 and long limit))
            return;

        List<(ClientConnection Client, long Bytes)> all =
            [.. registry.InAnyOrder.Select(client => (client, client.MemoryBytes))];
        long total = all.Sum(usage => usage.Bytes);
        foreach ((ClientConnection client, long bytes) in all.Where(usage => !usage.Client.Session.IsExemptFromEviction)
            .OrderByDescending(usage => usage.Bytes))
        {
            if (total <= limit)
                return;

            logger.LogWarning(
                "Client {Id} at {Address} closed: its buffers take {Bytes} bytes, and those of all clients exceed maxmemory-clients",
                client.Session.Id, client.Session.Address, bytes);
            registry.CountEvicted();
            client.Kill();
            total -= bytes;
        }
    }
}
