using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Redis.Server.Proxy;
using StackExchange.Redis;

namespace Redis.Server.InProcess;

/// <summary>
/// The part of the application's options that concerns the connections to nodes. It moves here whatever the library
/// would otherwise apply to its connection to the proxy, and reads the rest afresh for each connection.
/// </summary>
internal sealed class NodeSettings(ConfigurationOptions options)
{
    private const int DefaultPort = 6379;
    private const int DefaultTlsPort = 6380;

    private readonly Lock _lock = new();
    private ILoggerFactory? _loggerFactory;
    private Action<EndPoint, ConnectionType, Socket>? _beforeConnect;
    private bool _usesTls;

    /// <summary>
    /// An outage closes all connections, and so ends their proxy. Without this, the next one would take any cluster at
    /// a reused address for its own.
    /// </summary>
    public LostCluster? Lost { get; set; }

    /// <summary>Returns the settings of the same options, or new ones that a clone inherits.</summary>
    public NodeSettings For(ConfigurationOptions other) => other == options ? this
        : new NodeSettings(other)
        {
            _loggerFactory = _loggerFactory,
            _beforeConnect = _beforeConnect,
            _usesTls = _usesTls,
        };

    /// <summary>Replaces the endpoints with one, and takes the other settings. A refusal changes nothing.</summary>
    public void TakeOver(ILoggerFactory? loggerFactory)
    {
        EndPoint[] nodes = [.. options.EndPoints.SelectMany(NodesOf)];
        Array.ForEach(nodes, static node => NameOf(node, DefaultPort));
        _loggerFactory = loggerFactory ?? _loggerFactory;
        Lost = null; // the nodes may be others
        TakeSocketSettings();
        options.ServiceName = null; // the proxy finds a node without Sentinel
        options.ResolveDns = false;
        options.EndPoints.Clear();
        if (nodes.Length > 0)
            options.EndPoints.Add(new ClusterEndPoint(nodes));
    }

    /// <summary>The application may have made these settings since the last call.</summary>
    public void TakeSocketSettings()
    {
        lock (_lock)
        {
            if (options.Ssl)
            {
                _usesTls = true;
                options.Ssl = false;
            }

            if (options.BeforeSocketConnect is { } callback)
            {
                _beforeConnect = callback;
                options.BeforeSocketConnect = null;
            }
        }
    }

    public ILogger CreateLogger() =>
        (_loggerFactory ?? options.LoggerFactory)?.CreateLogger("RedisOnRaft") ?? NullLogger.Instance;

    /// <summary>Returns the nodes that one of the library's endpoints stands for.</summary>
    /// <exception cref="NotSupportedException">A setting cannot be honoured.</exception>
    public NodeName[] RouteTo(EndPoint endpoint)
    {
        // Endpoints that were added later are further nodes. Those that only a clone has may be of another cluster.
        EndPoint[] listed = [.. options.EndPoints];
        IEnumerable<EndPoint> nodes = Array.Exists(listed, one => IsSame(one, endpoint)) ? listed.SelectMany(NodesOf)
            : (endpoint as ClusterEndPoint)?.Nodes ?? throw CloneDiffers($"the endpoint {endpoint}");
        return [.. nodes.Select(node => NameOf(node, _usesTls ? DefaultTlsPort : DefaultPort))];
    }

    public DialSettings ReadDialSettings() => new(_usesTls ? ApplicationTls.Of(options) : null, _beforeConnect);

    public static NotSupportedException CloneDiffers(string setting) => new(
        $"These options are a clone, and have got {setting} after the call of UseRedisOnRaft. Call it on the clone, "
        + "or after that setting.");

    private static IEnumerable<EndPoint> NodesOf(EndPoint endpoint) =>
        endpoint is ClusterEndPoint cluster ? cluster.Nodes : [endpoint];

    /// <summary>The library gives a port to each endpoint that has none.</summary>
    private static bool IsSame(EndPoint listed, EndPoint used)
    {
        if (listed is ClusterEndPoint || used is ClusterEndPoint)
            return ReferenceEquals(listed, used);

        NodeName name = NameOf(used, DefaultPort);
        return NameOf(listed, name.Port) == name;
    }

    private static NodeName NameOf(EndPoint endpoint, int defaultPort)
    {
        NodeName name = endpoint switch
        {
            DnsEndPoint dns => new NodeName(dns.Host, dns.Port),
            IPEndPoint ip => new NodeName(ip.Address.ToString(), ip.Port),
            _ => throw new NotSupportedException($"UseRedisOnRaft needs a host and a port, but got {endpoint}."),
        };
        return name.Port == 0 ? name with { Port = defaultPort } : name;
    }
}
