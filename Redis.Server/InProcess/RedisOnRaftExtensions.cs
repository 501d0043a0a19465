using Microsoft.Extensions.Logging;
using Redis.Server.InProcess;
using Redis.Server.Proxy;

namespace StackExchange.Redis;

/// <summary>Connects StackExchange.Redis to a cluster of Redis on Raft.</summary>
public static class RedisOnRaftExtensions
{
    private const int DefaultSyncTimeout = 5000;

    // The library must not give up on a call before the proxy does.
    private static readonly TimeSpan FailoverTimeout = ProxyCore.DefaultOutageTimeout + TimeSpan.FromSeconds(5);

    /// <summary>
    /// Turns the failure of a node into a short pause, after which each call has run once. It runs the client-side
    /// proxy in this process, for as long as a multiplexer with these options is connected.
    /// </summary>
    /// <remarks>
    /// The proxy takes over the endpoints and TLS, so the options then show a single endpoint that stands for the
    /// cluster, and <see cref="ConfigurationOptions.Ssl"/> reads false. A clone uses the endpoints and TLS settings of
    /// its original, unless you call this method on the clone too.
    /// </remarks>
    /// <param name="options">The options, whose endpoints are the nodes or a balancer.</param>
    /// <param name="loggerFactory">Logs each move to another node. The default is that of the options.</param>
    /// <returns>The same options.</returns>
    /// <exception cref="NotSupportedException">The options have another tunnel, or a Unix socket.</exception>
    public static ConfigurationOptions UseRedisOnRaft(
        this ConfigurationOptions options, ILoggerFactory? loggerFactory = null)
    {
        ArgumentNullException.ThrowIfNull(options);
        ProxyTunnel? installed = options.Tunnel as ProxyTunnel;
        if (options.Tunnel != installed)
            throw new NotSupportedException("UseRedisOnRaft cannot be combined with another Tunnel.");

        NodeSettings settings = installed?.Settings.For(options) ?? new NodeSettings(options);
        settings.TakeOver(loggerFactory);
        if (settings != installed?.Settings)
            options.Tunnel = new ProxyTunnel(settings);

        // That channel announces a new primary, which one server never has. A move would disconnect its subscriber.
        if (options.ConfigurationChannel == options.Defaults.ConfigurationChannel)
            options.ConfigurationChannel = "";

        RaiseDefaultTimeout(options);
        return options;
    }

    /// <summary>AsyncTimeout follows SyncTimeout by default. So does ConnectTimeout, which is to stay.</summary>
    private static void RaiseDefaultTimeout(ConfigurationOptions options)
    {
        // Only the text of the options tells a default from a setting of the same value.
        bool isSet = options.ToString(includePassword: false).Split(',')
            .Any(static part => part.StartsWith("syncTimeout=", StringComparison.OrdinalIgnoreCase));
        if (isSet || options.SyncTimeout != DefaultSyncTimeout)
            return;

        int connectTimeout = options.ConnectTimeout;
        options.SyncTimeout = (int)FailoverTimeout.TotalMilliseconds;
        options.ConnectTimeout = connectTimeout;
    }
}
