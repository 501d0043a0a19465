using System.Net.Security;
using System.Net.Sockets;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Establishes this node's inbound and outbound TLS connections. CONFIG SET tls-* applies from the next handshake, and
/// is rejected as a whole if the new settings cannot be loaded. The files of the node's own certificates are polled, so
/// a renewal needs no command. An invalid renewal leaves the old certificate in use. The files of the trusted CAs are
/// read only at startup and by CONFIG SET.
/// </summary>
internal sealed class TlsEndpoint : IDisposable
{
    /// <summary>Time limit for a client's handshake.</summary>
    public static readonly TimeSpan HandshakeTimeout = TimeSpan.FromSeconds(10);

    private readonly ServerOptions _options;
    private readonly ILogger _logger;
    private volatile TlsSettings? _settings;
    private ITimer? _pollTimer;
    private TlsSettings? _beforeReload;

    /// <exception cref="ConfigurationException">TLS is enabled, but its options or files are invalid.</exception>
    public TlsEndpoint(ServerOptions options, ILogger logger)
    {
        _options = options;
        _logger = logger;
        if (IsEnabled)
        {
            try
            {
                _settings = LoadAllFiles();
            }
            catch (FormatException exception)
            {
                string reason = $"Failed to configure TLS: {exception.Message}";
                throw new ConfigurationException("the configuration", line: 0, "tls-*", reason);
            }
        }

        options.Table.OnApply(IsTlsOption, Reconfigure);
    }

    /// <summary>The expiry times of the certificates in this node's chains.</summary>
    public IReadOnlyList<CertificateExpiry> CertificateExpiries => ActiveSettings?.CertificateExpiries ?? [];

    /// <summary>The earliest expiry of each chain.</summary>
    public IEnumerable<CertificateExpiry> ChainExpiries =>
        CertificateExpiries.GroupBy(one => one.Chain).Select(chain => chain.MinBy(one => one.ExpiresAt)!);

    /// <summary>Why nodes with the same options would refuse this node's client certificate; otherwise null.</summary>
    public string? PeerFault => ActiveSettings?.PeerFault;

    private bool IsEnabled => _options.Tls.Port > 0 || _options.PeersUseTls || _options.Tls.IsUsedByModule;

    /// <summary>Null while TLS is turned off, even if settings were loaded earlier.</summary>
    private TlsSettings? ActiveSettings => IsEnabled ? _settings : null;

    private TlsSettings Settings => _settings ?? throw new IOException("TLS is not configured");

    /// <summary>The options for a connection to another node, with the certificate that is loaded now.</summary>
    public SslClientAuthenticationOptions ClientTo(string host) => Settings.ClientTo(host);

    /// <summary>Begins to watch the certificates' files, now or once TLS is turned on.</summary>
    public void Start()
    {
        _pollTimer = Platform.Time.CreateTimer(_ => Poll(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        SchedulePolling();
    }

    /// <summary>Loads renewed certificates.</summary>
    public void Poll() => ActiveSettings?.PollFiles(_logger);

    public void Dispose() => _pollTimer?.Dispose();

    /// <summary>Performs the server side of the TLS handshake.</summary>
    /// <exception cref="CertificateRefusedException">The client's certificate is missing or not trusted.</exception>
    /// <exception cref="IOException">The client does not speak TLS.</exception>
    public async Task<Transport> AcceptAsync(Socket socket)
    {
        using CancellationTokenSource limit = Platform.NewTimeout(HandshakeTimeout);
        return await TlsHandshake.AcceptAsync(socket, Settings.Server(), limit.Token).ConfigureAwait(false);
    }

    /// <summary>Connects to another node, optionally with TLS.</summary>
    /// <param name="address">The server's address as host:port.</param>
    /// <param name="timeout">Applies separately to connecting and to the handshake.</param>
    /// <param name="usesTls">Whether to use TLS.</param>
    /// <param name="cancellation">Cancels the attempt.</param>
    /// <exception cref="SocketException">The connection was refused.</exception>
    /// <exception cref="IOException">The attempt timed out, or the handshake failed.</exception>
    public Task<Transport> DialAsync(string address, TimeSpan timeout, bool usesTls, CancellationToken cancellation) =>
        ConnectAsync(address, timeout, host => usesTls ? Settings.ClientTo(host) : null, cancellation);

    /// <summary>Like <see cref="DialAsync"/>, for a Redis that the cluster follows.</summary>
    public Task<Transport> DialRedisAsync(
        string address, TimeSpan timeout, bool usesTls, CancellationToken cancellation) =>
        ConnectAsync(address, timeout, host => usesTls ? Settings.ClientToRedis(host) : null, cancellation);

    private static async Task<Transport> ConnectAsync(string address, TimeSpan timeout,
        Func<string, SslClientAuthenticationOptions?> tls, CancellationToken cancellation)
    {
        if (!HostPort.TryParse(address, out string host, out int port))
            throw new IOException($"'{address}' is not an address of the form host:port");

        return await TcpDialer.ConnectAsync(host, port, timeout, tls(host), cancellation).ConfigureAwait(false);
    }

    /// <summary>Reads the CAs, and the node's certificates and keys, even if they have expired.</summary>
    private TlsSettings LoadAllFiles()
    {
        TlsSettings settings = TlsSettings.Load(_options);
        LogSkippedFiles(settings);
        return settings;
    }

    /// <summary>
    /// Reads the CAs, but keeps the node's certificates and keys unless their files hold a valid renewal. A new CA and
    /// a certificate that it has signed thus apply together, while a bad file replaces nothing.
    /// </summary>
    private TlsSettings LoadKeepingCertificates(TlsSettings current)
    {
        TlsSettings settings = TlsSettings.Load(_options, current);
        LogSkippedFiles(settings);
        settings.PollFiles(_logger, isImmediate: true);
        return settings;
    }

    private void LogSkippedFiles(TlsSettings settings)
    {
        foreach (string reason in settings.SkippedFiles)
            _logger.LogWarning("{Reason}. The file is skipped", reason.TrimEnd('.'));
    }

    private void SchedulePolling()
    {
        if (_settings is not null)
            _pollTimer?.Change(RenewableCertificate.PollInterval, RenewableCertificate.PollInterval);
    }

    /// <summary>Replaces the settings after CONFIG SET. Returns null on success; otherwise the error text.</summary>
    private string? Reconfigure(IReadOnlyList<Option> changed)
    {
        if (_options.Table.IsRollingBack)
        {
            _settings = _beforeReload; // the files may hold a refused renewal by now
            return null;
        }

        _beforeReload = _settings;
        if (!IsEnabled)
            return null;

        try
        {
            // Load the certificates anew only if one of their paths was set (even to the same value), a passphrase has
            // changed, or none is loaded yet.
            bool keepsCertificates = !changed.Any(IsCertificateOrKey);
            TlsSettings loaded = keepsCertificates && _settings is { } current
                ? LoadKeepingCertificates(current)
                : LoadAllFiles();
            if (_settings is { } previous)
                loaded.InheritIdentities(previous);

            _settings = loaded;
            SchedulePolling();
            return null;
        }
        catch (FormatException exception)
        {
            _logger.LogWarning("Failed to configure TLS: {Reason}", exception.Message);
            return "Unable to update TLS configuration. Check server logs.";
        }
    }

    private static bool IsTlsOption(Option option) =>
        option.Name.StartsWith("tls-", StringComparison.Ordinal) || option.Name == "raft.tls-enabled";

    private static bool IsCertificateOrKey(Option option) => option.Name is "tls-cert-file" or "tls-key-file"
        or "tls-key-file-pass" or "tls-client-cert-file" or "tls-client-key-file" or "tls-client-key-file-pass";
}
