using System.Net.Security;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using Redis.Server.Proxy;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Tools.Proxy;

/// <summary>The subcommand <c>proxy</c>, which runs the client-side proxy beside an application.</summary>
internal static class ProxyCommand
{
    private const int DefaultPort = 6379;

    public static Subcommand Subcommand =>
        new("proxy", "Runs beside an application, and turns the failure of any node into a short pause.", Define);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Describe("The application connects to it as to a single Redis, and logs in as it would at a node.");
        Lazy<IReadOnlyList<NodeName[]>> nodes =
            syntax.Positional("host:port", "The nodes or balancers, the preferred one first.", ParseNodes);
        Lazy<long?> port = syntax.Number("--port", "port",
            $"The port for the application; 0 for none. Default: {DefaultPort}.", min: 0, max: ushort.MaxValue);
        Lazy<IReadOnlyList<string>> bind = syntax.Values("--bind", "address",
            "An address to listen on. It can be repeated. Default: localhost.", text => text);
        Lazy<string?> unixSocket = syntax.Text("--unixsocket", "path", "A Unix socket to listen on as well.");
        Lazy<IReadOnlyList<UnixFileMode>> permissions = syntax.Values("--unixsocketperm", "octal",
            "The permissions of that socket, such as 770.", ParsePermissions);
        Lazy<IReadOnlyList<bool>> isProtected = syntax.Values("--protected-mode", "yes|no",
            "With no, clients of other machines are served too. Default: yes.", ParseYesOrNo);
        Lazy<long?> outageTimeout = syntax.Number("--outage-timeout", "seconds",
            $"How long clients wait while no node serves. Default: {ProxyCore.DefaultOutageTimeout.TotalSeconds}.",
            min: 1, max: ResendRules.TokenLifetime / 1000);
        Lazy<long?> metricsPort = syntax.Number("--metrics-port", "port",
            "A port for /metrics and /ready over HTTP. Default: none.", min: 0, max: ushort.MaxValue);
        Lazy<IReadOnlyList<string>> metricsBind = syntax.Values("--metrics-bind", "address",
            "An address for that port, which has no password. It can be repeated. Default: localhost.", text => text);
        Lazy<TlsArguments> tls = syntax.Tls();
        syntax.Handle(context =>
        {
            ProxyListener.Settings listening = new((int)(port.Value ?? DefaultPort), AddressesOf(bind.Value),
                unixSocket.Value ?? "", permissions.Value is [.., var mode] ? mode : UnixFileMode.None,
                IsProtected: isProtected.Value is not [.., false]);
            if (listening is { Port: 0, UnixSocket: "" })
                throw syntax.Invalid("with --port 0, --unixsocket is needed");
            if (tls.Value is { IsOn: false, Arguments.Count: > 0 })
                throw syntax.Invalid($"{tls.Value.Arguments[0]} has no effect without --tls");

            // Only the connections of one loop keep their order.
            Environment.SetEnvironmentVariable(SocketLoop.CountVariable, "1");
            using LogSink sink = new(path: null, TimeProvider.System) { Role = 'P' };
            SinkLogger logger = new(sink);
            Func<string, SslClientAuthenticationOptions>? tlsOptions =
                tls.Value.IsOn ? new RenewedTls(tls.Value, logger).OptionsFor : null;
            ProxyOptions options = new([.. nodes.Value.SelectMany(names => names)])
            {
                OutageTimeout = outageTimeout.Value is { } seconds
                    ? TimeSpan.FromSeconds(seconds) : ProxyCore.DefaultOutageTimeout,
                Dialer = new LoopDialer(tlsOptions),
            };
            (int Port, string[] Addresses) metrics = ((int)(metricsPort.Value ?? 0), AddressesOf(metricsBind.Value));

            // SIGHUP is ignored, as by a node and by Redis.
            using PosixSignalRegistration hangUp =
                PosixSignalRegistration.Create(PosixSignal.SIGHUP, signal => signal.Cancel = true);
            return context.RunUntilSignal(
                stop => RunAsync(options, listening, metrics, logger, stop).GetAwaiter().GetResult());
        });
    }

    private static async Task<int> RunAsync(ProxyOptions options, ProxyListener.Settings listening,
        (int Port, string[] Addresses) metrics, ILogger logger, CancellationToken stop)
    {
        using ProxyHost host = new(options, logger);
        using Timer memoryRelease = MemoryRelease.Start(host);
        using ProxyMetricsPort? metricsPort = metrics.Port == 0 ? null : new(host, logger);
        try
        {
            metricsPort?.Start(metrics.Addresses, metrics.Port);
            await new ProxyListener(listening, host, logger).RunAsync(stop).ConfigureAwait(false);
        }
        catch (SocketException exception)
        {
            logger.LogWarning("{Reason}", exception.Message);
            return ExitCode.CannotListen;
        }

        logger.LogInformation("Stopping: settling the calls in flight");
        ServiceNotification.Stopping();
        await host.StopAsync().ConfigureAwait(false);
        return ExitCode.Success;
    }

    /// <summary>An argument may also be a list with commas, as in a connection string.</summary>
    private static NodeName[] ParseNodes(string text) =>
    [
        .. text.TrimEnd(',').Split(',', StringSplitOptions.TrimEntries).Select(one =>
            !one.Contains('/', StringComparison.Ordinal) && HostPort.TryParse(one, out string host, out int port)
                ? new NodeName(host, port) : throw new FormatException("expected host:port")),
    ];

    private static string[] AddressesOf(IReadOnlyList<string> bind) =>
    [
        .. bind.SelectMany(one => one.Split(' ', StringSplitOptions.RemoveEmptyEntries)).DefaultIfEmpty("localhost")
            .SelectMany(one => one == "localhost" ? ["127.0.0.1", "-::1"] : new[] { one }).Distinct(),
    ];

    private static bool ParseYesOrNo(string text) => text.ToLowerInvariant() switch
    {
        "yes" => true,
        "no" => false,
        _ => throw new FormatException("expected yes or no"),
    };

    private static UnixFileMode ParsePermissions(string text) =>
        text.Length is 3 or 4 && text.All(digit => digit is >= '0' and <= '7')
            ? (UnixFileMode)Convert.ToInt32(text, 8)
            : throw new FormatException("expected an octal number, such as 770");

    /// <summary>Writes lines as a node does. A node's logger would need its table of options.</summary>
    private sealed class SinkLogger(LogSink sink) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Information;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
                return;

            LogVerbosity verbosity = logLevel == LogLevel.Information ? LogVerbosity.Notice : LogVerbosity.Warning;
            sink.Write(verbosity, $"{formatter(state, exception)}\n{exception}".TrimEnd());
        }
    }
}
