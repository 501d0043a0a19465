using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// An immutable snapshot of the tls-* options and their files. Handshakes use it until the options change.
/// </summary>
internal sealed class TlsSettings
{
    private TlsSettings(SslServerAuthenticationOptions server, SslClientAuthenticationOptions client,
        IReadOnlyList<CertificateExpiry> expiries)
    {
        CertificateExpiries = expiries;
        Server = server;
        Client = client;
    }

    /// <summary>The options for inbound connections.</summary>
    public SslServerAuthenticationOptions Server { get; }

    /// <summary>When the certificates expire.</summary>
    public IReadOnlyList<CertificateExpiry> CertificateExpiries { get; }

    /// <summary>The template for outbound connections; <see cref="ClientTo"/> adds the target host.</summary>
    private SslClientAuthenticationOptions Client { get; }

    /// <exception cref="FormatException">An option or file is missing, unreadable or invalid.</exception>
    public static TlsSettings Load(ServerOptions options)
    {
        TlsSection tls = options.Tls;
        if (tls.CertFile.Length == 0)
            throw new FormatException("No tls-cert-file configured!");

        if (tls.KeyFile.Length == 0)
            throw new FormatException("No tls-key-file configured!");

        bool verifies = tls.AuthClients != TlsClientAuthentication.No || options.PeersUseTls;
        if (verifies && tls.CaCertFile.Length == 0 && tls.CaCertDir.Length == 0)
        {
            throw new FormatException(
                "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or tls-auth-clients are enabled!");
        }

        SslProtocols protocols = Protocols(tls.Protocols);
        CipherSuitesPolicy? ciphers = TlsCiphers.Policy(tls.Ciphers, tls.CipherSuites);
        X509ChainPolicy trust = LoadTrustPolicy(options);
        SslStreamCertificateContext identity = LoadIdentity(options, tls.CertFile, tls.KeyFile, tls.KeyFilePass);
        SslStreamCertificateContext clientIdentity = tls.ClientCertFile.Length == 0
            ? identity
            : LoadIdentity(options, tls.ClientCertFile,
                tls.ClientKeyFile.Length > 0 ? tls.ClientKeyFile : tls.ClientCertFile, tls.ClientKeyFilePass);
        return new TlsSettings(
            new SslServerAuthenticationOptions
            {
                ServerCertificateContext = identity,
                ClientCertificateRequired = tls.AuthClients != TlsClientAuthentication.No,
                CertificateChainPolicy = trust,
                EnabledSslProtocols = protocols,
                CipherSuitesPolicy = ciphers,
                AllowRenegotiation = false,
                // A client may omit its certificate unless tls-auth-clients is yes. A certificate that it does present
                // must be valid.
                RemoteCertificateValidationCallback = (stream, certificate, chain, errors) => certificate is null
                    ? tls.AuthClients != TlsClientAuthentication.Yes
                        || Reject(stream, "it showed no certificate, which tls-auth-clients asks for")
                    : errors == SslPolicyErrors.None
                        || Reject(stream, CertificateCheck.DescribeError(certificate, chain, errors)),
            },
            new SslClientAuthenticationOptions
            {
                ClientCertificateContext = clientIdentity,
                CertificateChainPolicy = trust,
                EnabledSslProtocols = protocols,
                CipherSuitesPolicy = ciphers,
                AllowRenegotiation = false,

                // As in Redis, peers are verified by their CA and not by host name, because members' addresses change.
                RemoteCertificateValidationCallback = (stream, certificate, chain, errors) =>
                    IsTrusted(certificate, errors)
                    || Reject(stream,
                        CertificateCheck.DescribeError(certificate, chain,
                            errors & ~SslPolicyErrors.RemoteCertificateNameMismatch)),
            },
            clientIdentity == identity
                ? [CertificateExpiry.Of("tls-cert-file", identity, trust)]
                : [CertificateExpiry.Of("tls-cert-file", identity, trust),
                    CertificateExpiry.Of("tls-client-cert-file", clientIdentity, trust)]);
    }

    /// <summary>
    /// Builds client options for the command-line tools, as a function of the target host. A tool presents a
    /// certificate if one is configured. It trusts the CAs of tls-ca-cert-*, or else the system's CAs.
    /// <paramref name="trustsAnyone"/> turns verification off.
    /// </summary>
    /// <exception cref="FormatException">An option or file is missing, unreadable or invalid.</exception>
    public static Func<string, SslClientAuthenticationOptions> ForTool(ServerOptions options, bool trustsAnyone)
    {
        TlsSection tls = options.Tls;
        X509ChainPolicy trust = tls.CaCertFile.Length + tls.CaCertDir.Length > 0
            ? LoadTrustPolicy(options) : OfflinePolicy(X509ChainTrustMode.System);
        SslStreamCertificateContext? identity = tls.CertFile.Length > 0
            ? LoadIdentity(options, tls.CertFile, tls.KeyFile, tls.KeyFilePass) : null;
        return host => new SslClientAuthenticationOptions
        {
            TargetHost = host,
            ClientCertificateContext = identity,
            CertificateChainPolicy = trust,
            EnabledSslProtocols = SslProtocols.Tls12 | SslProtocols.Tls13,
            RemoteCertificateValidationCallback = (_, certificate, _, errors) => trustsAnyone
                || IsTrusted(certificate, errors),
        };
    }

    public SslClientAuthenticationOptions ClientTo(string host) => new()
    {
        TargetHost = host,
        ClientCertificateContext = Client.ClientCertificateContext,
        CertificateChainPolicy = Client.CertificateChainPolicy,
        EnabledSslProtocols = Client.EnabledSslProtocols,
        CipherSuitesPolicy = Client.CipherSuitesPolicy,
        AllowRenegotiation = false,
        RemoteCertificateValidationCallback = Client.RemoteCertificateValidationCallback,
    };

    private static bool IsTrusted(X509Certificate? certificate, SslPolicyErrors errors) =>
        certificate is not null && (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) == SslPolicyErrors.None;

    /// <summary>Stores the rejection reason on the stream, and returns false for the validation callback.</summary>
    private static bool Reject(object stream, string? reason)
    {
        TlsHandshake.SetRefusalReason(stream, reason);
        return false;
    }

    /// <summary>
    /// A chain policy that never downloads anything, because a peer could put any URL into its certificate.
    /// </summary>
    private static X509ChainPolicy OfflinePolicy(X509ChainTrustMode trust) => new()
    {
        TrustMode = trust,
        RevocationMode = X509RevocationMode.NoCheck,
        DisableCertificateDownloads = true,
    };

    private static SslProtocols Protocols(IReadOnlyList<string> names)
    {
        SslProtocols protocols = names.Count == 0 ? SslProtocols.Tls12 | SslProtocols.Tls13 : SslProtocols.None;
        foreach (string name in names)
        {
            protocols |= name.ToUpperInvariant() switch
            {
                "TLSV1.2" => SslProtocols.Tls12,
                "TLSV1.3" => SslProtocols.Tls13,
                _ => throw new FormatException($"tls-protocols: '{name}' is not supported, only TLSv1.2 and TLSv1.3"),
            };
        }

        return protocols;
    }

    private static X509ChainPolicy LoadTrustPolicy(ServerOptions options)
    {
        X509ChainPolicy policy = OfflinePolicy(X509ChainTrustMode.CustomRootTrust);
        List<string> files = options.Tls.CaCertFile.Length > 0 ? [options.ResolvePath(options.Tls.CaCertFile)] : [];
        try
        {
            if (options.Tls.CaCertDir.Length > 0)
            {
                files.AddRange(Directory.EnumerateFiles(options.ResolvePath(options.Tls.CaCertDir))
                    .Where(IsCertificateFile).Order(StringComparer.Ordinal));
            }
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new FormatException($"tls-ca-cert-dir: {exception.Message}", exception);
        }

        foreach (string file in files)
        {
            X509Certificate2Collection found = Read("tls-ca-cert", file);
            policy.CustomTrustStore.AddRange(found);
            policy.ExtraStore.AddRange(found);
        }

        return policy;
    }

    /// <summary>Matches the usual PEM extensions, and the extensions .0 to .9 that openssl rehash creates.</summary>
    private static bool IsCertificateFile(string path) =>
        Path.GetExtension(path) is ".pem" or ".crt" or ".cer" or [_, >= '0' and <= '9'];

    private static X509Certificate2Collection Read(string what, string path)
    {
        X509Certificate2Collection found = [];
        try
        {
            found.ImportFromPemFile(path);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or CryptographicException)
        {
            throw new FormatException($"{what}: '{path}' cannot be read: {exception.Message}", exception);
        }

        return found.Count > 0 ? found : throw new FormatException($"{what}: there is no PEM certificate in '{path}'");
    }

    private static SslStreamCertificateContext LoadIdentity(ServerOptions options, string certFile, string keyFile,
        string passphrase)
    {
        string certPath = options.ResolvePath(certFile);
        string keyPath = options.ResolvePath(keyFile);
        X509Certificate2Collection chain = Read("tls-cert-file", certPath);
        try
        {
            X509Certificate2 certificate = passphrase.Length > 0
                ? X509Certificate2.CreateFromEncryptedPemFile(certPath, passphrase, keyPath)
                : X509Certificate2.CreateFromPemFile(certPath, keyPath);
            // The file's first certificate is this node's own. The rest are the intermediates.
            chain.RemoveAt(0);
            return SslStreamCertificateContext.Create(
                TlsHandshake.PrepareCertificate(certificate), chain, offline: true);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or CryptographicException or ArgumentException)
        {
            throw new FormatException($"tls-key-file: '{keyPath}' cannot be read, is not the key of '{certPath}', or needs another passphrase (encrypted keys must be in PKCS#8): {exception.Message}", exception);
        }
    }
}
