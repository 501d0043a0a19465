using System.Globalization;

namespace Redis.Server.Frontend;

/// <summary>
/// The name that somebody chose for the container: the entry point hands it over, and it takes the place of a missing
/// raft.addr, with the port that the configuration says.
/// </summary>
internal static class ChosenHost
{
    public const string Variable = "REDIS_RAFT_HOST";

    /// <exception cref="ConfigurationException">It is no host name.</exception>
    public static void Apply(ServerOptions options, string? host)
    {
        if (string.IsNullOrEmpty(host) || options.Raft.Address.Length > 0 || options.AdvertisedPort == 0)
            return;

        string address = string.Create(CultureInfo.InvariantCulture, $"{host}:{options.AdvertisedPort}");
        if (options.Table.Find("raft.addr")!.Load([address]) is { } reason)
            throw new ConfigurationException($"the environment, {Variable}", 0, host, reason);
    }
}
