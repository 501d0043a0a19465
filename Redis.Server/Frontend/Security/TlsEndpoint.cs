using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Establishes this node's inbound and outbound TLS connections. CONFIG SET tls-* applies from the next handshake, and
/// is rejected as a whole if any file is invalid.
/// </summary>
internal sealed class TlsEndpoint
{
    /// <summary>Time limit for a client's handshake.</summary>
    public static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);

    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private volatile TlsSettings? _settings;

    /// <exception cref="ConfigurationException">TLS is enabled, but its options or files are invalid.</exception>
    public TlsEndpoint(ServerOptions options, ILogger logger)
    {
        (_options, _logger) = (options, logger);
        if (IsEnabled)
        {
            try
            {
                _settings = TlsSettings.Load(options);
            }
            catch (FormatException exception)
            {
                string reason = $"Failed to configure TLS: {exception.Message}";
                throw new ConfigurationException("the configuration", 0, "tls-*", reason);
            }
        }

        options.Table.OnApply(option => option.Name.StartsWith("tls-", StringComparison.Ordinal)
            || option.Name == "raft.tls-enabled", _ => Reconfigure());
    }

    /// <summary>The expiry times of the certificates. The list instance changes only when they are reloaded.</summary>
    public IReadOnlyList<CertificateExpiry> CertificateExpiries => _settings?.CertificateExpiries ?? [];

    private bool IsEnabled => _options.Tls.Port > 0 || _options.PeersUseTls || _options.Tls.IsUsedByModule;

    private TlsSettings Settings => _settings ?? throw new IOException("TLS is not configured");

    /// <summary>Performs the server side of the TLS handshake.</summary>
    /// <exception cref="CertificateRefusedException">The client's certificate is missing or not trusted.</exception>
    /// <exception cref="IOException">The client does not speak TLS.</exception>
    public async Task<Transport> AcceptAsync(Socket socket)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(HandshakeTimeout);
        return await TlsHandshake.AcceptAsync(socket, Settings.Server, limit.Token).ConfigureAwait(false);
    }

    /// <summary>Connects to another server, optionally with TLS.</summary>
    /// <param name="address">The server's address as host:port.</param>
    /// <param name="timeout">Applies separately to connecting and to the handshake.</param>
    /// <param name="usesTls">Whether to use TLS.</param>
    /// <param name="cancellation">Cancels the attempt.</param>
    /// <exception cref="SocketException">The connection was refused.</exception>
    /// <exception cref="IOException">The attempt timed out, or the handshake failed.</exception>
    public async Task<Transport> DialAsync(
        string address, TimeSpan timeout, bool usesTls, CancellationToken cancellation) =>
        HostPort.TryParse(address, out string host, out int port)
            ? await TcpDialer.ConnectAsync(host, port, timeout, usesTls ? Settings.ClientTo(host) : null, cancellation)
                .ConfigureAwait(false)
            : throw new IOException($"'{address}' is not an address of the form host:port");

    /// <summary>Reloads the certificates after CONFIG SET. Returns null on success; otherwise the error text.</summary>
    private string? Reconfigure()
    {
        if (!IsEnabled)
            return null;

        try
        {
            _settings = TlsSettings.Load(_options);
            return null;
        }
        catch (FormatException exception)
        {
            _logger.LogWarning("Failed to configure TLS: {Reason}", exception.Message);
            return "Unable to update TLS configuration. Check server logs.";
        }
    }
}
