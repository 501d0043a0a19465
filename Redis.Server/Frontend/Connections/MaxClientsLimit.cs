using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Connections;

/// <summary>
/// Caps maxclients by the limit of open files, less a reserve. A node without a free file descriptor can neither write
/// its log nor take a snapshot.
/// </summary>
internal sealed class MaxClientsLimit
{
    /// <summary>
    /// The descriptors reserved in addition to those open at startup: for peers, log segments, snapshots, metrics
    /// scrapes and connections beyond maxclients.
    /// </summary>
    public const int Reserve = 96 + OverflowConnections.MaxPending + OverflowConnections.UnixSocketReserve;

    private const string Name = "maxclients";

    // How far the log's size limit may rise for each descriptor that clients do not need. Each segment of 16 MiB is an
    // open file, and the log may reach four times its limit.
    private const long LogBytesPerDescriptor = 4 << 20;

    // The highest maxclients that the descriptors allow.
    private readonly long _ceiling;

    /// <exception cref="ConfigurationException">The limit leaves no descriptor for a client.</exception>
    public MaxClientsLimit(ServerOptions options, long limit, int used, ILogger logger)
    {
        _ceiling = limit - used - Reserve;
        if (_ceiling < 1)
        {
            throw new ConfigurationException("the system", 0, $"ulimit -n {limit}",
                $"this is not enough for the server to start: it needs {used + Reserve} open files for itself, and one for each client");
        }

        if (options.MaxClients > _ceiling)
        {
            logger.LogWarning(
                "maxclients is {Most} instead of {Wanted}, because the process may open {Limit} files: for more clients raise ulimit -n (LimitNOFILE=)",
                _ceiling, options.MaxClients, limit);
            options.Table.Set([(Name, $"{_ceiling}")]);
        }

        // The log may use the descriptors that maxclients leaves free.
        options.Raft.MaxLogGrowth =
            () => Math.Clamp(_ceiling - options.MaxClients, 0, int.MaxValue) * LogBytesPerDescriptor;
        // CONFIG SET fails with this message if it raises maxclients above the ceiling.
        options.Table.OnApply(option => option.Name == Name, _ => options.MaxClients > _ceiling
            ? $"The operating system is not able to handle the specified number of clients, try with {_ceiling}"
            : null);
    }
}
