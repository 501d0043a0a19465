using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// A snapshot of the tls-* options and of the trusted CAs. Handshakes use it until the options change. Only the node's
/// own certificates and keys change meanwhile, when their files are renewed. A bad renewal would cut the node off, so
/// it is first tried in a handshake within the process.
/// </summary>
/// <remarks>
/// A session is not resumed if the peer's certificate is verified. .NET verifies it again then, but a resumed session
/// lacks the intermediate certificates, so a valid peer would be refused.
/// </remarks>
internal sealed class TlsSettings
{
    // Nodes renew a shared certificate one after another, so the names of earlier ones still count.
    private const int MaxOwnIdentities = 8;

    private static readonly Oid ServerUsage = new("1.3.6.1.5.5.7.3.1");
    private static readonly Oid ClientUsage = new("1.3.6.1.5.5.7.3.2");

    private readonly TlsClientAuthentication _authClients;
    private readonly bool _peersUseTls;
    private readonly bool _isUsedByModule; // a module connects to other servers with TLS

    // Without tls-client-cert-file, these two are the same object.
    private readonly RenewableCertificate _serverPair;
    private readonly RenewableCertificate _clientPair;
    private readonly string[] _pairOptions; // the files and passphrases of both
    private readonly string _certFile;
    private readonly string _clientCertFile;

    private readonly SslProtocols _protocols;
    private readonly CipherSuitesPolicy? _ciphers;
    private readonly X509ChainPolicy _trust;
    private readonly TrustedAuthorities _authorities;
    private readonly string[] _seedHosts;
    private readonly string _ownHost; // empty without raft.addr
    private volatile CertificateExpiry[] _expiries;
    private volatile ServerNames _peerNames;

    private TlsSettings(ServerOptions options, TlsSettings? previous)
    {
        TlsSection tls = options.Tls;
        _authClients = tls.AuthClients;
        _peersUseTls = options.PeersUseTls;
        _isUsedByModule = tls.IsUsedByModule;
        _certFile = tls.CertFile;
        _clientCertFile = tls.ClientCertFile;
        _pairOptions =
            [_certFile, tls.KeyFile, tls.KeyFilePass, _clientCertFile, tls.ClientKeyFile, tls.ClientKeyFilePass];

        bool hasSamePairOptions = previous is not null && previous._pairOptions.SequenceEqual(_pairOptions);
        TlsSettings? reusable = hasSamePairOptions ? previous : null;

        _protocols = Protocols(tls.Protocols);
        _ciphers = TlsCiphers.Policy(tls.Ciphers, tls.CipherSuites);
        _authorities = new TrustedAuthorities(options);
        _trust = TrustPolicy(_authorities);
        _serverPair = Copy(reusable?._serverPair) ?? LoadServerPair(options, _trust);
        _clientPair = _clientCertFile.Length == 0 ? _serverPair
            : Copy(reusable?._clientPair) ?? LoadClientPair(options, _trust);
        _expiries = ComputeExpiries();
        _seedHosts = options.Raft.BootstrapName is { } seed ? [seed.Host]
            : [.. options.Raft.Bootstrap.Select(address => HostPort.Parse(address).Host)];
        _ownHost = options.Raft.Address.Length > 0 ? HostPort.Parse(options.Raft.Address).Host : "";
        _peerNames = new ServerNames(tls.PeerNames, Own: []);
        RecordOwnIdentities(earlier: []);
    }

    /// <summary>When the certificates of this node's chains expire.</summary>
    public IReadOnlyList<CertificateExpiry> CertificateExpiries => _expiries;

    /// <summary>For each file of tls-ca-cert-dir that gave no authority, the reason.</summary>
    public IReadOnlyList<string> SkippedFiles => _authorities.SkippedFiles;

    /// <summary>Why nodes with the same options would refuse this node's client certificate; otherwise null.</summary>
    public string? PeerFault
    {
        get
        {
            if (!PeersVerifyClients)
                return null;

            if (AllowsClientUsage(_clientPair.Current.TargetCertificate))
                return null;

            string option = HasOnePair ? "tls-cert-file" : "tls-client-cert-file";
            return $"the certificate of {option} lacks the "
                + "extended key usage clientAuth, so other nodes refuse its connections. Give tls-client-cert-file a "
                + "certificate that has it, or set tls-auth-clients to no and let passwords protect the nodes";
        }
    }

    private bool PeersVerifyClients => _peersUseTls && _authClients != TlsClientAuthentication.No;

    private bool HasOnePair => _clientPair == _serverPair;

    /// <param name="options">The options.</param>
    /// <param name="previous">Settings whose certificates stay in use if they come from the same files.</param>
    /// <exception cref="FormatException">An option or file is missing, unreadable or invalid.</exception>
    public static TlsSettings Load(ServerOptions options, TlsSettings? previous = null)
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

        return new TlsSettings(options, previous);
    }

    /// <summary>
    /// Builds client options for the command-line tools, as a function of the target host. A tool presents a
    /// certificate if one is configured. It trusts the CAs of tls-ca-cert-*, or else the system's CAs.
    /// <paramref name="trustsAnyone"/> turns verification off. A certificate for one of the serverNames is accepted
    /// from any host. A tool that loads its files again passes the same <paramref name="shared"/> each time.
    /// </summary>
    /// <exception cref="FormatException">An option or file is missing, unreadable or invalid.</exception>
    public static Func<string, SslClientAuthenticationOptions> ForTool(
        ServerOptions options, bool trustsAnyone, IReadOnlyList<string>? serverNames = null,
        SharedCertificates? shared = null)
    {
        TlsSection tls = options.Tls;
        X509ChainPolicy trust = tls.CaCertFile.Length + tls.CaCertDir.Length > 0
            ? TrustPolicy(new TrustedAuthorities(options)) : OfflinePolicy(X509ChainTrustMode.System);
        SslStreamCertificateContext? pair = tls.CertFile.Length > 0
            ? LoadServerPair(options, trust).Current : null;
        ServerNames names = new(serverNames ?? [],
            pair is null ? [] : [ServerNames.IdentityOf(pair.TargetCertificate)]);
        shared ??= new SharedCertificates();
        if (pair is not null)
            shared.Add(pair.TargetCertificate);

        return host => new SslClientAuthenticationOptions
        {
            TargetHost = serverNames is [var only] ? only : host,
            ClientCertificateContext = pair,
            CertificateChainPolicy = trust,
            EnabledSslProtocols = SslProtocols.Tls12 | SslProtocols.Tls13,
            AllowTlsResume = false,
            RemoteCertificateValidationCallback = (stream, certificate, chain, errors) =>
            {
                if (!trustsAnyone && FindFault(certificate, chain, errors, host) is { } fault)
                    return Reject(stream, fault);
                return true;
            },
        };

        string? FindFault(X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors, string host)
        {
            if (FindTrustFault(certificate, chain, errors) is { } fault)
                return $"{fault}; check --cacert";
            if (shared.Includes((X509Certificate2)certificate!))
                return null;
            if (names.FindMismatch((X509Certificate2)certificate!, host) is { } mismatch)
                return $"{mismatch}; if that is the right server, name it with --sni";
            return null;
        }
    }

    /// <summary>The options for an inbound connection.</summary>
    public SslServerAuthenticationOptions Server() => Server(_serverPair.Current, _authClients);

    /// <summary>The options for a connection to another node.</summary>
    public SslClientAuthenticationOptions ClientTo(string host) => Client(host, _clientPair.Current, verifies: true,
        _seedHosts.Aggregate(_peerNames, (names, seed) => names.WithSeed(seed, host)));

    /// <summary>The options for a connection to a Redis, which is verified only by its CA, as Redis does.</summary>
    public SslClientAuthenticationOptions ClientToRedis(string host) =>
        Client(host, _clientPair.Current, verifies: true);

    /// <summary>
    /// The hosts by which other nodes dial this one, and for which they accept its certificate only if they share it.
    /// </summary>
    public IEnumerable<string> FindUncoveredHosts(ServerOptions options)
    {
        X509Certificate2 certificate = _serverPair.Current.TargetCertificate;
        if (!_peersUseTls || _peerNames.IsExpected(certificate))
            return [];

        string own = HostPort.Parse(options.AdvertisedAddress).Host;
        bool namesAnyAddress = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .Any(names => names.EnumerateIPAddresses().Any());
        string[] hosts = options.Raft.BootstrapName is { } seed && !namesAnyAddress ? [own, seed.Host] : [own];
        return hosts.Distinct().Where(host => !ServerNames.Covers(certificate, host));
    }

    /// <summary>Keeps accepting the certificates that this node presented under its previous settings.</summary>
    public void InheritIdentities(TlsSettings previous) => RecordOwnIdentities(previous._peerNames.Own);

    /// <summary>
    /// Loads renewed pairs that peers would accept (<see cref="RenewableCertificate.Poll"/>). With isImmediate, the
    /// files are loaded even if they are unchanged or have only just changed.
    /// </summary>
    public void PollFiles(ILogger logger, bool isImmediate = false)
    {
        X509Certificate2Collection authorities = _trust.CustomTrustStore;
        if (HasOnePair)
        {
            _serverPair.Poll(authorities, pair => FindServerFault(pair) ?? FindClientFault(pair), logger, isImmediate);
        }
        else
        {
            _serverPair.Poll(authorities, FindServerFault, logger, isImmediate);
            _clientPair.Poll(authorities, FindClientFault, logger, isImmediate);
        }

        _expiries = ComputeExpiries();
        RecordOwnIdentities(_peerNames.Own);
    }

    private void RecordOwnIdentities(IReadOnlyList<string> earlier)
    {
        string[] all =
        [
            ServerNames.IdentityOf(_serverPair.Current.TargetCertificate),
            ServerNames.IdentityOf(_clientPair.Current.TargetCertificate), .. earlier,
        ];
        _peerNames = _peerNames with { Own = [.. all.Distinct().Take(MaxOwnIdentities)] };
    }

    /// <summary>
    /// Why peers would refuse a renewed pair as this node's server certificate; otherwise null.
    /// Without TLS between nodes, the trusted authorities may be only those of the clients. The new pair is then
    /// verified against them only if they have issued the present one.
    /// </summary>
    private string? FindServerFault(SslStreamCertificateContext pair)
    {
        bool verifies = _peersUseTls || IsIssuedByOwnAuthority(_serverPair.Current, ServerUsage);
        if (!verifies && HasLostIntermediates(pair))
            return "its file lacks the intermediate certificates";

        if (_peersUseTls && NamesThisNode(_serverPair.Current) && !NamesThisNode(pair))
            return $"it is not for {_ownHost}, so other nodes would refuse this node";

        return FindHandshakeFault(Server(pair, TlsClientAuthentication.No), Client(host: "", pair: null, verifies));
    }

    private bool NamesThisNode(SslStreamCertificateContext pair) => _ownHost.Length > 0
        && (ServerNames.Covers(pair.TargetCertificate, _ownHost) || _peerNames.IsExpected(pair.TargetCertificate));

    private bool HasLostIntermediates(SslStreamCertificateContext renewed) =>
        TlsHandshake.IntermediatesOf(_serverPair.Current).Length > 0
        && TlsHandshake.IntermediatesOf(renewed).Length == 0
        && !IsIssuedByOwnAuthority(renewed, ServerUsage);

    /// <summary>
    /// Why the servers that this node connects to would refuse a renewed pair; null if they would not, or if that
    /// cannot be tested.
    /// </summary>
    private string? FindClientFault(SslStreamCertificateContext pair)
    {
        if (!PeersVerifyClients && !CanVerifyForModule())
            return null;

        return FindHandshakeFault(
            Server(_serverPair.Current, TlsClientAuthentication.Yes), Client(host: "", pair, verifies: false));
    }

    /// <summary>
    /// A module may connect to an external server, whose trusted CAs are unknown. If this node's CAs have issued the
    /// present client certificate, a renewed one is tested against them instead.
    /// </summary>
    private bool CanVerifyForModule() => _isUsedByModule && IsIssuedByOwnAuthority(_clientPair.Current, ClientUsage);

    /// <summary>Tries a handshake between these options within the process, and returns why it fails.</summary>
    private static string? FindHandshakeFault(
        SslServerAuthenticationOptions server, SslClientAuthenticationOptions client) =>
        TlsRehearsal.FindFault(server, client) is { } fault
            ? $"other nodes or clients would refuse this node: {fault}" : null;

    /// <summary>Whether a pair passes this node's own verification, or did so before it expired.</summary>
    private bool IsIssuedByOwnAuthority(SslStreamCertificateContext pair, Oid usage)
    {
        using X509Chain chain = new() { ChainPolicy = _trust.Clone() };
        chain.ChainPolicy.VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid;
        chain.ChainPolicy.ApplicationPolicy.Add(usage);
        chain.ChainPolicy.ExtraStore.AddRange(pair.IntermediateCertificates.ToArray());
        return chain.Build(pair.TargetCertificate);
    }

    private CertificateExpiry[] ComputeExpiries() =>
    [
        .. ExpiriesOf("tls-cert-file", _certFile, _serverPair),
        .. HasOnePair ? [] : ExpiriesOf("tls-client-cert-file", _clientCertFile, _clientPair),
    ];

    private IEnumerable<CertificateExpiry> ExpiriesOf(string option, string path, RenewableCertificate pair) =>
        CertificateExpiry.Of((option, path), pair.Current, _trust.CustomTrustStore, _authorities.Files,
            _authClients != TlsClientAuthentication.No).Select(one => one with { Refusal = pair.Refusal });

    private SslServerAuthenticationOptions Server(SslStreamCertificateContext pair, TlsClientAuthentication clients) =>
        new()
        {
            ServerCertificateContext = pair,
            ClientCertificateRequired = clients != TlsClientAuthentication.No,
            CertificateChainPolicy = _trust,
            EnabledSslProtocols = _protocols,
            CipherSuitesPolicy = _ciphers,
            AllowRenegotiation = false,
            AllowTlsResume = clients == TlsClientAuthentication.No,

            // A client may omit its certificate unless tls-auth-clients is yes. One that it does present must be valid.
            RemoteCertificateValidationCallback = (stream, certificate, chain, errors) =>
            {
                if (certificate is null && clients == TlsClientAuthentication.Yes)
                    return Reject(stream, "it showed no certificate, which tls-auth-clients asks for");
                if (certificate is not null && errors != SslPolicyErrors.None)
                    return Reject(stream, CertificateCheck.DescribeError(certificate, chain, errors));
                return true;
            },
        };

    private SslClientAuthenticationOptions Client(
        string host, SslStreamCertificateContext? pair, bool verifies, ServerNames? names = null) =>
        new()
        {
            TargetHost = host,
            ClientCertificateContext = pair,
            CertificateChainPolicy = _trust,
            EnabledSslProtocols = _protocols,
            CipherSuitesPolicy = _ciphers,
            AllowRenegotiation = false,
            AllowTlsResume = false,
            RemoteCertificateValidationCallback = (stream, certificate, chain, errors) =>
            {
                if (verifies && FindTrustFault(certificate, chain, errors) is { } fault)
                    return Reject(stream, fault);
                if (names?.FindMismatch((X509Certificate2)certificate!, host) is { } mismatch)
                    return Reject(stream, $"{mismatch}; if that is the right node, add its name to tls-peer-names");
                return true;
            },
        };

    /// <summary>A certificate without the extension for extended key usage may be used for anything.</summary>
    private static bool AllowsClientUsage(X509Certificate2 certificate) => certificate.Extensions
        .OfType<X509EnhancedKeyUsageExtension>()
        .All(extension => extension.EnhancedKeyUsages.Cast<Oid>().Any(usage => usage.Value == ClientUsage.Value));

    /// <summary>Why a server's certificate is not trusted, apart from its names; null if it is.</summary>
    private static string? FindTrustFault(X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors) =>
        certificate is null ? "it showed no certificate"
        : CertificateCheck.DescribeError(certificate, chain, errors & ~SslPolicyErrors.RemoteCertificateNameMismatch);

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

    private static X509ChainPolicy TrustPolicy(TrustedAuthorities authorities)
    {
        X509ChainPolicy policy = OfflinePolicy(X509ChainTrustMode.CustomRootTrust);
        policy.CustomTrustStore.AddRange(authorities.Certificates);
        policy.ExtraStore.AddRange(authorities.Certificates);
        return policy;
    }

    /// <summary>The previous settings return if CONFIG SET is refused, so they must keep their certificate.</summary>
    private static RenewableCertificate? Copy(RenewableCertificate? pair) =>
        pair is null ? null : new RenewableCertificate(pair, pair.Current);

    private static RenewableCertificate LoadServerPair(ServerOptions options, X509ChainPolicy trust)
    {
        TlsSection tls = options.Tls;
        return LoadPair(
            options, ("tls-cert-file", tls.CertFile), ("tls-key-file", tls.KeyFile), tls.KeyFilePass, trust);
    }

    private static RenewableCertificate LoadClientPair(ServerOptions options, X509ChainPolicy trust)
    {
        TlsSection tls = options.Tls;
        (string, string) certificate = ("tls-client-cert-file", tls.ClientCertFile);
        (string, string) key = tls.ClientKeyFile.Length > 0 ? ("tls-client-key-file", tls.ClientKeyFile) : certificate;
        return LoadPair(options, certificate, key, tls.ClientKeyFilePass, trust);
    }

    private static RenewableCertificate LoadPair(ServerOptions options, (string Option, string File) certificate,
        (string Option, string File) key, string passphrase, X509ChainPolicy trust)
    {
        string certPath = options.ResolvePath(certificate.File);
        string keyPath = options.ResolvePath(key.File);
        _ = TrustedAuthorities.Read(certificate.Option, certPath); // so that any error below concerns the key
        try
        {
            return new RenewableCertificate(certPath, keyPath, passphrase, trust.CustomTrustStore);
        }
        catch (UnsupportedKeyException exception)
        {
            throw new FormatException($"'{certPath}': {exception.Message}", exception);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or CryptographicException or ArgumentException)
        {
            throw new FormatException($"{key.Option}: '{keyPath}' cannot be read, is not the key of '{certPath}', or needs another passphrase (encrypted keys must be in PKCS#8): {exception.Message}", exception);
        }
    }
}
