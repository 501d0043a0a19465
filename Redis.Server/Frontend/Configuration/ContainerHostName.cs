using System.Globalization;

namespace Redis.Server.Frontend;

/// <summary>
/// Applies the host name that the user gave the container, which the entry point passes in an environment variable. If
/// raft.addr is not set, it defaults to this name and the configured port.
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
