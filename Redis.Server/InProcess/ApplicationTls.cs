using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using StackExchange.Redis;

namespace Redis.Server.InProcess;

/// <summary>The TLS settings of the application's options, at one moment.</summary>
internal sealed record ApplicationTls(
    string? SslHost, SslProtocols Protocols, bool ChecksRevocation,
    Func<string, SslClientAuthenticationOptions>? GivenOptions, CertificateCallbacks Callbacks)
{
    public static ApplicationTls Of(ConfigurationOptions options)
    {
        // Version 2 derives a default SslHost from the endpoints.
        bool hasHost = options.SslHost != ClusterEndPoint.Name && !string.IsNullOrWhiteSpace(options.SslHost);
        return new ApplicationTls(hasHost ? options.SslHost : null, options.SslProtocols ?? SslProtocols.None,
            options.CheckCertificateRevocation, options.SslClientAuthenticationOptions,
            CertificateCallbacks.Of(options));
    }

    /// <summary>Makes the options with which the library itself would connect to a node.</summary>
    public SslClientAuthenticationOptions OptionsFor(string host)
    {
        host = SslHost ?? host;
        SslClientAuthenticationOptions tls = GivenOptions?.Invoke(host) is { } given
            ? Copy(given)
            : new SslClientAuthenticationOptions
            {
                EnabledSslProtocols = Protocols,
                CertificateRevocationCheckMode =
                    ChecksRevocation ? X509RevocationMode.Online : X509RevocationMode.NoCheck,
            };

        // Without a name, any certificate of a trusted issuer would pass.
        if (string.IsNullOrEmpty(tls.TargetHost))
            tls.TargetHost = host;

        Callbacks.AddTo(tls);
        return tls;
    }

    /// <summary>The application may return the same object for every node.</summary>
    private static SslClientAuthenticationOptions Copy(SslClientAuthenticationOptions given)
    {
        SslClientAuthenticationOptions copy = new()
        {
            AllowRenegotiation = given.AllowRenegotiation,
            AllowTlsResume = given.AllowTlsResume,
            ApplicationProtocols = given.ApplicationProtocols,
            CertificateChainPolicy = given.CertificateChainPolicy,
            CertificateRevocationCheckMode = given.CertificateRevocationCheckMode,
            CipherSuitesPolicy = given.CipherSuitesPolicy,
            ClientCertificateContext = given.ClientCertificateContext,
            ClientCertificates = given.ClientCertificates,
            EnabledSslProtocols = given.EnabledSslProtocols,
            EncryptionPolicy = given.EncryptionPolicy,
            LocalCertificateSelectionCallback = given.LocalCertificateSelectionCallback,
            RemoteCertificateValidationCallback = given.RemoteCertificateValidationCallback,
            TargetHost = given.TargetHost,
        };
        if (OperatingSystem.IsLinux() || OperatingSystem.IsWindows())
        {
            copy.AllowRsaPkcs1Padding = given.AllowRsaPkcs1Padding;
            copy.AllowRsaPssPadding = given.AllowRsaPssPadding;
        }

        return copy;
    }
}
