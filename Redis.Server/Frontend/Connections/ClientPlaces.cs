using Microsoft.Extensions.Logging;

namespace Redis.Server.Frontend;

/// <summary>
/// Keeps maxclients below what the system lets the process open, less what the node needs for itself: a node without a
/// free descriptor can neither write its log nor take a snapshot.
/// </summary>
internal sealed class ClientPlaces
{
    /// <summary>
    /// Descriptors that are not for clients, beyond those open at the start: other nodes, segments of the log,
    /// snapshots, who asks for metrics, connections that are turned away.
    /// </summary>
    public const int Reserve = 96 + OverflowConnections.Most + OverflowConnections.OnUnixSocket;

    private const string Name = "maxclients";

    private readonly long _most;

    /// <param name="options">Whose maxclients it is.</param>
    /// <param name="limit">Descriptors that the process may have open.</param>
    /// <param name="used">Descriptors that it has open.</param>
    /// <param name="logger">For a warning if maxclients is lowered.</param>
    /// <exception cref="ConfigurationException">There would be no place for any client.</exception>
    public ClientPlaces(ServerOptions options, long limit, int used, ILogger logger)
    {
        _most = limit - used - Reserve;
        if (_most < 1)
        {
            throw new ConfigurationException("the system", 0, $"ulimit -n {limit}",
                $"this is not enough for the server to start: it needs {used + Reserve} open files for itself, and one for each client");
        }

        if (options.MaxClients > _most)
        {
            logger.LogWarning(
                "maxclients is {Most} instead of {Wanted}, because the process may open {Limit} files: for more clients raise ulimit -n (LimitNOFILE=)",
                _most, options.MaxClients, limit);
            options.Table.Set([(Name, $"{_most}")]);
        }

        options.Table.OnApply(option => option.Name == Name, _ => options.MaxClients > _most
            ? $"The operating system is not able to handle the specified number of clients, try with {_most}"
            : null);
    }
}
