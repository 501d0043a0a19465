using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Provides the default for raft.addr (this node's address for its peers) in a container: the container's host name and
/// the configured port. The container's entry point passes the name in an environment variable.
/// </summary>
internal static class ContainerHostName
{
    public const string Variable = "REDIS_RAFT_HOST";

    /// <exception cref="ConfigurationException">The value is not a valid host name.</exception>
    public static void Apply(ServerOptions options, string? host)
    {
        if (string.IsNullOrEmpty(host) || options.Raft.Address.Length > 0 || options.AdvertisedPort == 0)
            return;

        string address = string.Create(CultureInfo.InvariantCulture, $"{host}:{options.AdvertisedPort}");
        if (options.Table.Find("raft.addr")!.Load([address]) is { } reason)
            throw new ConfigurationException($"the environment, {Variable}", 0, host, reason);
    }
}
