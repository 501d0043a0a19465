using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Node;

/// <summary>A node's mutual TLS: the certificate that it presents, and those that it accepts.</summary>
/// <remarks>
/// Sessions are never resumed. On resumption, .NET validates the peer's certificate again, but a resumed session lacks
/// the intermediate certificates, so a valid peer would be refused.
/// </remarks>
internal sealed class NodeTls
{
    private readonly RaftNodeOptions _options;
    private readonly SslStreamCertificateContext _initial;
    private readonly RenewableCertificate? _files;

    public NodeTls(RaftNodeOptions options)
    {
        _options = options;
        _initial = TlsHandshake.CreateContext(
            Prepare(options.Certificate!), [.. options.CertificateChain ?? []], options.Authorities!);

        // Watch the files only if the program has not replaced the certificate that was loaded from them.
        if (options.CertificateFiles is { } files
            && ReferenceEquals(files.Current.TargetCertificate, options.Certificate))
        {
            _files = new RenewableCertificate(files, _initial);
        }
    }

    private SslStreamCertificateContext Current => _files?.Current ?? _initial;

    public SslServerAuthenticationOptions Server() => Server(Current);

    public SslClientAuthenticationOptions ClientTo(string host) => ClientTo(host, Current);

    /// <summary>
    /// Periodically loads a renewed certificate until the result is disposed; null if the certificate did not come from
    /// files.
    /// </summary>
    public IDisposable? WatchFiles(ILogger logger) => _files is null ? null : _options.TimeProvider.CreateTimer(
        _ => Poll(logger), null, RenewableCertificate.PollInterval, RenewableCertificate.PollInterval);

    /// <summary>
    /// Loads a renewed certificate and key, provided that this node can complete a handshake with itself using them.
    /// All nodes trust the same authorities, so the others will then accept them too.
    /// </summary>
    public void Poll(ILogger logger)
    {
        string host = RaftNodeOptions.SplitAddress(_options.Address, nameof(_options.Address)).Host;
        _files?.Poll(_options.Authorities!, pair => FindHandshakeFault(host, pair), logger, isImmediate: false);
    }

    private string? FindHandshakeFault(string host, SslStreamCertificateContext pair) =>
        TlsRehearsal.FindFault(Server(pair), ClientTo(host, pair)) is { } fault
            ? $"the other nodes would refuse this one: {fault}" : null;

    private SslServerAuthenticationOptions Server(SslStreamCertificateContext pair) => new()
    {
        ServerCertificateContext = pair,
        ClientCertificateRequired = true,
        CertificateChainPolicy = Policy(),
        RemoteCertificateValidationCallback = Validate,
        AllowTlsResume = false,
    };

    private SslClientAuthenticationOptions ClientTo(string host, SslStreamCertificateContext pair) => new()
    {
        TargetHost = host,
        ClientCertificateContext = pair,
        CertificateChainPolicy = Policy(),
        RemoteCertificateValidationCallback = Validate,
        AllowTlsResume = false,
    };

    /// <summary>
    /// Trusts only the configured authorities. Downloads are disabled, because fetching a certificate would delay the
    /// handshake.
    /// </summary>
    private X509ChainPolicy Policy()
    {
        X509ChainPolicy policy = new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(_options.Authorities!);
        return policy;
    }

    /// <summary>Prepares a copy, because the application still owns the certificate.</summary>
    private static X509Certificate2 Prepare(X509Certificate2 certificate)
    {
        try
        {
            return TlsHandshake.PrepareCertificate(new X509Certificate2(certificate));
        }
        catch (CryptographicException)
        {
            return certificate; // a key that cannot be exported is in one of Windows's stores, where TLS can use it
        }
    }

    /// <summary>
    /// The certificate validation callback. It accepts exactly the certificates that .NET accepts. If it rejects one,
    /// it attaches the reason to the TLS stream.
    /// </summary>
    private static bool Validate(object stream, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (errors != SslPolicyErrors.None)
        {
            TlsHandshake.SetRefusalReason(stream, certificate is null
                ? "it showed no certificate"
                : $"its certificate '{certificate.Subject}' {Problem(certificate, chain, errors)}");
        }

        return errors == SslPolicyErrors.None;
    }

    private static string Problem(X509Certificate certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        X509ChainStatusFlags found = (chain?.ChainStatus ?? []).Aggregate(
            X509ChainStatusFlags.NoError, static (all, status) => all | status.Status);
        if ((found & (X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot)) != 0)
        {
            return $"was issued by '{certificate.Issuer}', which is not among this node's Authorities, or its "
                + "CertificateChain lacks the intermediate certificates";
        }

        if (found.HasFlag(X509ChainStatusFlags.NotTimeValid))
            return "or one of its issuers has expired or is not valid yet";

        if (found.HasFlag(X509ChainStatusFlags.NotValidForUsage))
            return "has an extended key usage that does not allow both serverAuth and clientAuth";

        return errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch)
            ? "does not name the host of its Address"
            : $"is not valid: {found}";
    }
}
