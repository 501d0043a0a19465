using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using StackExchange.Redis;

namespace Redis.Server.InProcess;

/// <summary>Makes the TLS options with which the library itself would connect to a node.</summary>
internal sealed class NodeTls(ConfigurationOptions options)
{
    public SslClientAuthenticationOptions OptionsFor(string host)
    {
        // Version 2 derives a default SslHost from the endpoints.
        if (options.SslHost is { } sslHost and not ClusterEndPoint.Name && !string.IsNullOrWhiteSpace(sslHost))
            host = sslHost;

        SslClientAuthenticationOptions tls = options.SslClientAuthenticationOptions?.Invoke(host) is { } given
            ? Copy(given)
            : new SslClientAuthenticationOptions
            {
                EnabledSslProtocols = options.SslProtocols ?? SslProtocols.None,
                CertificateRevocationCheckMode =
                    options.CheckCertificateRevocation ? X509RevocationMode.Online : X509RevocationMode.NoCheck,
            };

        // Without a name, any certificate of a trusted issuer would pass.
        if (string.IsNullOrEmpty(tls.TargetHost))
            tls.TargetHost = host;

        CertificateCallbacks.AddTo(tls, options);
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
