using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A certificate and its key (a "pair"), loaded from PEM files and reloaded when those files are renewed. Thread-safe.
/// </summary>
/// <remarks>A pair that is unusable never replaces the loaded one.</remarks>
internal sealed class RenewableCertificate
{
    private readonly Lock _lock = new();
    private readonly string _certificateFile;
    private readonly string _keyFile;
    private readonly string _passphrase;
    private readonly RenewalWatch _watch;
    private volatile SslStreamCertificateContext _current;

    /// <summary>Loads a pair, whether it is valid at present or not.</summary>
    /// <param name="certificateFile">The certificate, followed by its intermediate certificates if it has any.</param>
    /// <param name="keyFile">The private key.</param>
    /// <param name="passphrase">The key's passphrase; empty if it has none.</param>
    /// <param name="authorities">Supplies the intermediate certificates if the file has none.</param>
    /// <exception cref="IOException">A file cannot be read.</exception>
    /// <exception cref="CryptographicException">A file is malformed, or the key is not the certificate's.</exception>
    public RenewableCertificate(
        string certificateFile, string keyFile, string passphrase, X509Certificate2Collection authorities)
    {
        _certificateFile = Path.GetFullPath(certificateFile);
        _keyFile = Path.GetFullPath(keyFile);
        _passphrase = passphrase;
        _watch = new RenewalWatch([_certificateFile, _keyFile]);
        _current = Parse(File.ReadAllText(_certificateFile), authorities);
    }

    /// <summary>A copy that is renewed independently, and begins with another context for the same files.</summary>
    internal RenewableCertificate(RenewableCertificate origin, SslStreamCertificateContext current)
    {
        _certificateFile = origin._certificateFile;
        _keyFile = origin._keyFile;
        _passphrase = origin._passphrase;
        _watch = new RenewalWatch([_certificateFile, _keyFile], origin._watch);
        _current = current;
    }

    /// <summary>How often to call <see cref="Poll"/>. A renewal takes two polls.</summary>
    public static TimeSpan PollInterval { get; } = TimeSpan.FromSeconds(4);

    /// <summary>The pair for the next handshake.</summary>
    public SslStreamCertificateContext Current => _current;

    /// <inheritdoc cref="RenewalWatch.Refusal"/>
    internal string? Refusal => _watch.Refusal;

    /// <summary>
    /// Loads the files if they have changed, and have then stayed the same since the previous poll, so that their
    /// writer has finished. Logs the renewal, or warns once of a pair that is refused.
    /// </summary>
    /// <param name="authorities">Supplies the intermediate certificates if the file has none.</param>
    /// <param name="findFault">Returns why peers would refuse a pair, or null.</param>
    /// <param name="logger">Receives the outcome.</param>
    /// <param name="isImmediate">
    /// Whether to load the files now, even if they are unchanged or have only just changed.
    /// </param>
    public void Poll(X509Certificate2Collection authorities, Func<SslStreamCertificateContext, string?> findFault,
        ILogger logger, bool isImmediate)
    {
        // Skip this poll if another is still running, so that a hung file system does not block one thread per poll.
        if (!_lock.TryEnter(isImmediate ? PollInterval : TimeSpan.Zero))
            return;

        try
        {
            if (_watch.Poll(() => LoadUnlessFaulty(authorities, findFault), fault => Warn(logger, fault), isImmediate))
            {
                X509Certificate2 loaded = _current.TargetCertificate;
                logger.LogInformation("Loaded the renewed certificate '{Subject}' from {File}, valid until {End:u}",
                    loaded.Subject, _certificateFile, loaded.NotAfter.ToUniversalTime());
            }
            else if (isImmediate && Refusal is null)
            {
                _ = LoadUnlessFaulty(authorities, findFault); // not a renewal, so it is not reported
            }
        }
        finally
        {
            _lock.Exit();
        }
    }

    private void Warn(ILogger logger, string fault) => logger.LogWarning(
        "The certificate in {File} is not loaded, and the present one stays in use: {Reason}", _certificateFile, fault);

    /// <summary>Returns why the files cannot replace the present pair, or null after loading them.</summary>
    private string? LoadUnlessFaulty(
        X509Certificate2Collection authorities, Func<SslStreamCertificateContext, string?> findFault)
    {
        SslStreamCertificateContext candidate;
        try
        {
            // The PEM reader would silently skip an unfinished block.
            string certificates = File.ReadAllText(_certificateFile);
            if (certificates.AsSpan().Count("-----BEGIN ") != certificates.AsSpan().Count("-----END "))
                return "the file ends in the middle of a certificate";

            candidate = Parse(certificates, authorities);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or UnsupportedKeyException)
        {
            return exception.Message;
        }
        catch (Exception exception) when (exception is CryptographicException or ArgumentException
            or NotSupportedException)
        {
            return $"it is incomplete, or {_keyFile} is not its key: {exception.Message}";
        }

        if ((FindTimeFault(candidate) ?? findFault(candidate)) is { } fault)
        {
            candidate.TargetCertificate.Dispose();
            return fault;
        }

        // Handshakes may still use the previous pair, so it is left to the garbage collector.
        _current = candidate;
        return null;
    }

    /// <summary>
    /// Checks the validity periods of the certificate and its issuer. The rest of the chain is not checked, because
    /// peers may have another path to a root.
    /// </summary>
    private static string? FindTimeFault(SslStreamCertificateContext pair)
    {
        DateTime now = Platform.UtcNow.UtcDateTime;
        X509Certificate2[] issuers = TlsHandshake.IntermediatesOf(pair);
        foreach (X509Certificate2 certificate in issuers.Take(1).Prepend(pair.TargetCertificate))
        {
            DateTime from = certificate.NotBefore.ToUniversalTime();
            DateTime to = certificate.NotAfter.ToUniversalTime();
            if (now < from)
                return $"'{certificate.Subject}' is not valid before {from:u}";
            if (now > to)
                return $"'{certificate.Subject}' expired on {to:u}";
        }

        return null;
    }

    private SslStreamCertificateContext Parse(string certificates, X509Certificate2Collection authorities)
    {
        string key = File.ReadAllText(_keyFile);
        using (X509Certificate2 withoutKey = X509Certificate2.CreateFromPem(certificates))
            UnsupportedKeyException.ThrowIfUnsupported(withoutKey);

        X509Certificate2 certificate = _passphrase.Length > 0
            ? X509Certificate2.CreateFromEncryptedPem(certificates, key, _passphrase)
            : X509Certificate2.CreateFromPem(certificates, key);
        X509Certificate2Collection chain = [];
        chain.ImportFromPem(certificates);
        chain.RemoveAt(0); // the first certificate is the node's own

        return TlsHandshake.CreateContext(
            TlsHandshake.PrepareCertificate(certificate), chain, chain.Count > 0 ? [] : authorities);
    }
}
