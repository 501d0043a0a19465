namespace Redis.Server.Frontend.Configuration;

/// <summary>The tls-* options.</summary>
internal sealed class TlsSection(OptionTable table)
{
    private const OptionFlags None = OptionFlags.None;

    // Marks an option that names a file: CONFIG SET reloads the file even if the path is unchanged.
    private const OptionFlags Volatile = OptionFlags.Volatile;

    private readonly IntegerOption _port = table.BeginSection(OptionSection.Tls).Add(new IntegerOption(
        "tls-port", 0, 0, 65535, "", None, "Port for TLS clients; 0: none."));

    public int Port => (int)_port.Value;

    private readonly TextOption _certFile = table.Add(new TextOption(
        "tls-cert-file", "", Volatile, "The server's certificate, PEM.", accepts: "path"));

    public string CertFile => _certFile.Value;

    private readonly TextOption _keyFile = table.Add(new TextOption(
        "tls-key-file", "", Volatile, "Private key of tls-cert-file, PEM.", accepts: "path"));

    public string KeyFile => _keyFile.Value;

    private readonly TextOption _keyFilePass = table.Add(new TextOption(
        "tls-key-file-pass", "", OptionFlags.Sensitive, "Passphrase of tls-key-file."));

    public string KeyFilePass => _keyFilePass.Value;

    private readonly TextOption _clientCertFile = table.Add(new TextOption(
        "tls-client-cert-file", "", Volatile, "Certificate shown to other nodes; empty: the server's.",
        accepts: "path"));

    public string ClientCertFile => _clientCertFile.Value;

    private readonly TextOption _clientKeyFile = table.Add(new TextOption(
        "tls-client-key-file", "", Volatile, "Private key of tls-client-cert-file.", accepts: "path"));

    public string ClientKeyFile => _clientKeyFile.Value;

    private readonly TextOption _clientKeyFilePass = table.Add(new TextOption(
        "tls-client-key-file-pass", "", OptionFlags.Sensitive, "Passphrase of tls-client-key-file."));

    public string ClientKeyFilePass => _clientKeyFilePass.Value;

    private readonly TextOption _caCertFile = table.Add(new TextOption(
        "tls-ca-cert-file", "", Volatile, "Certificates of the trusted authorities, PEM.", accepts: "path"));

    public string CaCertFile => _caCertFile.Value;

    private readonly TextOption _caCertDir = table.Add(new TextOption(
        "tls-ca-cert-dir", "", Volatile, "Directory with certificates of trusted authorities.", accepts: "path"));

    public string CaCertDir => _caCertDir.Value;

    private readonly EnumOption<TlsClientAuthentication> _authClients =
        table.Add(new EnumOption<TlsClientAuthentication>(
        "tls-auth-clients", TlsClientAuthentication.Yes, EnumNames.TlsClientAuthentications, None,
        "Whether clients must show a certificate."));

    public TlsClientAuthentication AuthClients => _authClients.Value;

    private readonly YesNoOption _cluster = table.Add(new YesNoOption(
        "tls-cluster", false, None, "Use TLS between nodes; the same as raft.tls-enabled."));

    public bool Cluster => _cluster.Value;

    private readonly WordsOption _peerNames = table.Add(new WordsOption(
        "tls-peer-names", [], ' ', "name name ...", OptionFlags.NotInRedis,
        "Names that another node's certificate may have instead of the host in that node's address."));

    public IReadOnlyList<string> PeerNames => _peerNames.Value;

    private readonly WordsOption _protocols = table.Add(new WordsOption(
        "tls-protocols", [], ' ', "TLSv1.2 TLSv1.3", None, "Versions of TLS; empty: both."));

    public IReadOnlyList<string> Protocols => _protocols.Value;

    private readonly TextOption _ciphers = table.Add(new TextOption(
        "tls-ciphers", "", None, "Ciphers of TLS 1.2, in OpenSSL's names.", accepts: "name:name:..."));

    public string Ciphers => _ciphers.Value;

    private readonly TextOption _cipherSuites = table.Add(new TextOption(
        "tls-ciphersuites", "", None, "Cipher suites of TLS 1.3.", accepts: "name:name:..."));

    public string CipherSuites => _cipherSuites.Value;

    /// <summary>
    /// One callback per module that can open outbound TLS connections with these certificates. It returns whether the
    /// module is currently configured to do so.
    /// </summary>
    public List<Func<bool>> ModuleUses { get; } = [];

    public bool IsUsedByModule => ModuleUses.Exists(isUsed => isUsed());
}
