using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Tests.Frontend.Security;

/// <summary>Certificates from an intermediate authority, and the renewal of their files.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
internal sealed class CertificateRenewalTests : IDisposable, ILogger
{
    private readonly TemporaryDirectory _directory = new();
    private readonly PemAuthority _authority = new();
    private readonly List<string> _warnings = [];
    private ServerOptions _options = null!;
    private TlsEndpoint? _tls;

    public CertificateRenewalTests()
    {
        _authority.Issue("old").Write(_directory["node"]);
        File.WriteAllText(_directory["ca.crt"], _authority.Root);
    }

    private string[] Files =>
    [
        "--tls-cert-file", _directory["node.crt"], "--tls-key-file", _directory["node.key"],
        "--tls-ca-cert-file", _directory["ca.crt"],
    ];

    private string[] ClientFiles =>
        ["--tls-client-cert-file", _directory["client.crt"], "--tls-client-key-file", _directory["client.key"]];

    private string ServerSubject => _tls!.CertificateExpiries[0].Subject;

    private string ClientSubject => _tls!.ClientTo("localhost").ClientCertificateContext!.TargetCertificate.Subject;

    public void Dispose()
    {
        _tls?.Dispose();
        _authority.Dispose();
        _directory.Dispose();
    }

    /// <summary>"node" stands for links to peers and to a followed Redis, and for scheduled backups.</summary>
    [Test]
    [Category("Long")]
    public async Task AChain_IsAcceptedOnEveryConnection([Values("node", "subcommand", "resuming client")] string who,
        [Values(SslProtocols.Tls12, SslProtocols.Tls13)] SslProtocols version, [Values] bool isInCaFile)
    {
        if (isInCaFile)
        {
            _authority.Issue("old", hasChain: false).Write(_directory["node"]);
            File.AppendAllText(_directory["ca.crt"], _authority.Intermediate);
        }

        Start("--tls-cluster", "yes");
        SslClientAuthenticationOptions client =
            who == "subcommand" ? TlsSettings.ForTool(_options, false)("localhost") : _tls!.ClientTo("localhost");
        client.EnabledSslProtocols = version;
        if (who == "resuming client")
        {
            // It also knows only the root, so the node must send the intermediate certificate.
            client.AllowTlsResume = true;
            client.CertificateChainPolicy = client.CertificateChainPolicy!.Clone();
            client.CertificateChainPolicy.ExtraStore.Clear();
            client.CertificateChainPolicy.CustomTrustStore.Clear();
            client.CertificateChainPolicy.CustomTrustStore.ImportFromPem(_authority.Root);
        }

        for (int i = 0; i < 3; i++)
            Assert.That(await ConnectAsync(client), Is.EqualTo("CN=old"));
    }

    /// <summary>The new root is known here, and signed by the old one for the peers that know only that.</summary>
    [Test]
    public void ACrossSignedRoot_IsSentWithTheChain()
    {
        using X509Certificate2 oldRoot = TestCertificates.Authority(), newRoot = TestCertificates.Authority();
        using X509Certificate2 cross = TestCertificates.CrossSigned(newRoot, oldRoot);
        using X509Certificate2 issuer = TestCertificates.Intermediate(newRoot);
        using X509Certificate2 node = TestCertificates.Signed(issuer);

        SslStreamCertificateContext context = TlsHandshake.CreateContext(node, [issuer, newRoot, cross], [newRoot]);

        Assert.That(TlsHandshake.IntermediatesOf(context).Select(sent => sent.Thumbprint),
            Is.EqualTo(new[] { issuer.Thumbprint, cross.Thumbprint }));
    }

    [Test]
    public void AnUnrelatedCertificateInTheChain_DoesNotDisplaceTheIssuerAmongTheAuthorities()
    {
        using X509Certificate2 root = TestCertificates.Authority(), otherRoot = TestCertificates.Authority();
        using X509Certificate2 unrelated = TestCertificates.CrossSigned(otherRoot, root);
        using X509Certificate2 issuer = TestCertificates.Intermediate(root);
        using X509Certificate2 node = TestCertificates.Signed(issuer);

        SslStreamCertificateContext context = TlsHandshake.CreateContext(node, [unrelated], [issuer, root]);

        Assert.That(TlsHandshake.IntermediatesOf(context).Single().Thumbprint, Is.EqualTo(issuer.Thumbprint));
    }

    [TestCase("key")]
    [TestCase("empty")]
    [TestCase("binary")]
    [TestCase("damaged")]
    [TestCase("dead link", ExcludePlatform = "Win")] // symbolic links need a privilege there
    [TestCase("link to itself", ExcludePlatform = "Win")]
    public async Task AnotherFileInTheDirectoryOfAuthorities_IsSkippedWithAWarning(string kind)
    {
        string directory = Directory.CreateDirectory(_directory["authorities"]).FullName;
        string other = Path.Combine(directory, "other.pem");
        File.Move(_directory["ca.crt"], Path.Combine(directory, "root.crt"));
        string? content = kind switch
        {
            "key" => _authority.Issue("other").Key,
            "empty" => "",
            "binary" => "0\u0082\0\u0001",
            "damaged" => "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
            _ => null,
        };
        if (content is null)
            File.CreateSymbolicLink(other, kind == "dead link" ? "gone" : other);
        else
            File.WriteAllText(other, content);

        Start("--tls-ca-cert-file", "", "--tls-ca-cert-dir", directory);

        Assert.That(await ConnectAsync(_tls!.ClientTo("localhost")), Is.EqualTo("CN=old"));
        Assert.That(_warnings, Has.Count.EqualTo(1).And.All.Contains(other).And.All.EndWith("The file is skipped"));
    }

    [Test]
    [Platform(Exclude = "Win", Reason = "Symbolic links need a privilege there.")]
    public async Task ARenewal_LoadsOnceTheFilesAreQuiet([Values("in place", "links", "Windows text")] string how)
    {
        PemPair next = _authority.Issue("new");
        if (how == "links")
            Link("first", _authority.Issue("old"));

        Start("--tls-cluster", "yes");
        if (how == "links")
            Link("second", next);
        else if (how == "in place")
            next.Write(_directory["node"]);
        else
            new PemPair(AsOnWindows(next.Certificates), AsOnWindows(next.Key)).Write(_directory["node"]);

        _tls!.Poll();
        Assert.That(ServerSubject, Is.EqualTo("CN=old"), "the writer may not have finished");
        _tls.Poll();
        Assert.That((ServerSubject, ClientSubject), Is.EqualTo(("CN=new", "CN=new")));
        Assert.That(await ConnectAsync(_tls.ClientTo("localhost")), Is.EqualTo("CN=new"));
        Assert.That(_warnings, Is.Empty);

        static string AsOnWindows(string text) => "\uFEFF" + text.TrimEnd().ReplaceLineEndings("\r\n");
    }

    [TestCase("empty", "it is incomplete")]
    [TestCase("cut certificate", "ends in the middle")]
    [TestCase("cut chain", "ends in the middle")]
    [TestCase("cut key", "it is incomplete")]
    [TestCase("other key", "is not its key")]
    [TestCase("no chain", "lacks the certificates in between")]
    [TestCase("expired", "expired on")]
    [TestCase("early", "not valid before")]
    [TestCase("foreign", "no authority of tls-ca-cert-file")]
    [TestCase("server only", "NotValidForUsage")]
    [TestCase("client only", "NotValidForUsage")]
    public async Task AFaultyPair_IsRefusedWithOneWarning_AndAGoodOneStillLoads(string fault, string reason)
    {
        Start("--tls-cluster", "yes");
        Renew("node", _authority.IssueFaulty(fault));
        Assert.That(_warnings, Has.Count.EqualTo(1).And.All.Contain(reason));
        Assert.That(await ConnectAsync(_tls!.ClientTo("localhost")), Is.EqualTo("CN=old"));

        Renew("node", _authority.Issue("new"));
        Assert.That(ServerSubject, Is.EqualTo("CN=new"));
    }

    [Test]
    public void AMissingFile_IsOnlyAWarning()
    {
        Start();
        File.Delete(_directory["node.key"]);
        Poll();
        Assert.That(_warnings, Has.Count.EqualTo(1).And.All.Contain("node.key"));
        Assert.That(ServerSubject, Is.EqualTo("CN=old"));
    }

    [TestCase("client only", "CN=new")]
    [TestCase("server only", "CN=client")]
    [TestCase("foreign", "CN=client")]
    [TestCase("expired", "CN=client")]
    public void TheClientCertificate_IsRenewedByItself_AndEachPairNeedsOnlyItsOwnUsage(string kind, string loaded)
    {
        _authority.Issue("client", usage: TestCertificates.ClientUsage).Write(_directory["client"]);
        Start(["--tls-cluster", "yes", .. ClientFiles]);
        _authority.IssueFaulty("server only").Write(_directory["node"]);
        Renew("client", _authority.IssueFaulty(kind));
        Assert.That((ServerSubject, ClientSubject), Is.EqualTo(("CN=new", loaded)));
    }

    /// <summary>As with a public authority for the server, and a private one for its clients.</summary>
    [TestCase("server only", "CN=new")]
    [TestCase("foreign", "CN=new")]
    [TestCase("no chain", "CN=old")]
    [TestCase("expired", "CN=old")]
    public void AuthoritiesThatAreOnlyTheClients_DoNotJudgeARenewal(string kind, string loaded)
    {
        using PemAuthority clients = new();
        File.WriteAllText(_directory["ca.crt"], clients.Root);
        Start();
        Renew("node", _authority.IssueFaulty(kind));
        Assert.That(ServerSubject, Is.EqualTo(loaded));
    }

    [Test]
    public void Authorities_ChangeOnlyByCommand_WhichThenAdmitsTheirPair()
    {
        Start("--tls-cluster", "yes");
        using PemAuthority next = new();
        File.WriteAllText(_directory["ca.crt"], next.Root);
        Renew("node", next.Issue("new"));
        Assert.That(ServerSubject, Is.EqualTo("CN=old"));

        Assert.That(_options.Table.Set([("tls-ca-cert-file", _directory["ca.crt"])]), Is.Null);
        Assert.That(ServerSubject, Is.EqualTo("CN=new"));
    }

    /// <summary>The value of maxmemory is refused before the certificates are loaded, and maxclients after.</summary>
    [Test]
    public void ARefusedCommand_LoadsNoCertificate(
        [Values("another pair", "the same pair", "another authority")] string change,
        [Values("maxmemory", "maxclients")] string refused)
    {
        Start("--tls-cluster", "yes");
        _options.Table.OnApply(option => option.Name == "maxclients", _ => "too many");
        using PemAuthority foreign = new();
        Renew("node", foreign.Issue("foreign"));
        _authority.Issue("next").Write(_directory["next"]);
        File.WriteAllText(_directory["foreign.crt"], foreign.Root);
        (string, string)[] pairs = change switch
        {
            "another pair" => [("tls-cert-file", _directory["next.crt"]), ("tls-key-file", _directory["next.key"])],
            "the same pair" => [("tls-cert-file", _directory["node.crt"])],
            _ => [("tls-ca-cert-file", _directory["foreign.crt"])],
        };

        Assert.That(_options.Table.Set([.. pairs, (refused, refused == "maxmemory" ? "lots" : "5")]),
            Does.Contain(refused));
        Poll();

        Assert.That(new[] { ServerSubject, ClientSubject }, Is.All.EqualTo("CN=old"));
    }

    [Test]
    public void AMissingFile_IsReportedUnderItsOption(
        [Values("cert", "key", "client-cert", "client-key", "ca-cert")] string file)
    {
        _authority.Issue("client").Write(_directory["client"]);

        Assert.That(() => Start([.. ClientFiles, $"--tls-{file}-file", _directory["missing"]]),
            Throws.TypeOf<ConfigurationException>().With.Message.Contains($"tls-{file}-file: '"));
    }

    [Test]
    public void AClientCertificateWithoutAKey_IsReportedUnderItsOption()
    {
        Assert.That(() => Start("--tls-client-cert-file", _directory["node.crt"]),
            Throws.TypeOf<ConfigurationException>().With.Message.Contains("tls-client-cert-file: '"));
    }

    [Test]
    public void ARefusedReload_IsRefusedAgain()
    {
        Start();
        _authority.IssueFaulty("other key").Write(_directory["node"]);
        for (int i = 0; i < 2; i++)
            Assert.That(_options.Table.Set([("tls-cert-file", _directory["node.crt"])]), Is.Not.Null);

        Assert.That(ServerSubject, Is.EqualTo("CN=old"));
    }

    [Test]
    public void OnlyACommandThatNamesARefusedPair_LoadsIt()
    {
        Start("--tls-cluster", "yes");
        Renew("node", _authority.IssueFaulty("expired"));
        Assert.That(_options.Table.Set([("tls-auth-clients", "optional")]), Is.Null);
        Assert.That(_options.Table.Set([("tls-cert-file", _directory["mistyped.crt"])]), Is.Not.Null);
        Assert.That(ServerSubject, Is.EqualTo("CN=old"));

        Assert.That(_options.Table.Set([("tls-cert-file", _directory["node.crt"])]), Is.Null);
        Assert.That(ServerSubject, Is.EqualTo("CN=new"));
    }

    [Test]
    [Category("Long")]
    public async Task ARunningCluster_RenewsByItself_AndBacksUpWithThePairThatIsLoaded()
    {
        using TestAuthority authority = new("ours");
        string[] files = authority.ServerOptions("old");
        string backups = Directory.CreateDirectory(_directory["backups"]).FullName;
        ClientProfile admin = new(authority, authority.Issue("admin"));
        using TestCluster cluster = await TestCluster.FormAsync(2, admin,
            [.. files, "--tls-cluster", "yes", "--backup-to", backups]);
        (string certificate, string key) = authority.IssueFiles("new");
        File.Copy(certificate, files[1], overwrite: true);
        await cluster.Nodes[0].PrintedAsync("is not loaded", "is not its key");
        Assert.That(await cluster.Nodes[0].AskAsync("CONFIG", "SET", "backup-every", "2"), Is.EqualTo("+OK"));
        await cluster.Nodes[0].PrintedAsync("The cluster is backed up");

        File.Copy(key, files[3], overwrite: true);
        foreach (TestNode node in cluster.Nodes)
        {
            await node.PrintedAsync("Loaded the renewed certificate 'CN=new'");
            using TestClient client = await node.ConnectAsync();
            Assert.That(client.ServerName, Is.EqualTo("CN=new"));
        }

        Assert.That(await Tool.RunAsync(ExitCode.CommandFailed, "status", cluster.Nodes[0].Address, "--tls",
            "--cacert", authority.CaFile), Does.Contain("add --cert and --key"));
    }

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    void ILogger.Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (logLevel >= LogLevel.Warning)
            _warnings.Add(formatter(state, exception));
    }

    private void Start(params string[] more)
    {
        _options = CommandLine.Parse(ModuleList.All, ["--tls-port", "6380", .. Files, .. more], TextReader.Null);
        _tls = new TlsEndpoint(_options, this);
    }

    private void Renew(string name, PemPair pair)
    {
        pair.Write(_directory[name]);
        Poll();
    }

    private void Poll()
    {
        for (int i = 0; i < 4; i++)
            _tls!.Poll();
    }

    private void Link(string version, PemPair pair)
    {
        pair.Write(_directory[version]);
        foreach (string extension in (string[])[".crt", ".key"])
        {
            File.Delete(_directory["node" + extension]);
            File.CreateSymbolicLink(_directory["node" + extension], version + extension);
        }
    }

    /// <summary>Receives a byte, and with it any session ticket. Returns the subject that the node has shown.</summary>
    private async Task<string> ConnectAsync(SslClientAuthenticationOptions options)
    {
        using TcpListener listener = new(IPAddress.Loopback, 0);
        listener.Start();
        using TcpClient client = new();
        await client.ConnectAsync((IPEndPoint)listener.LocalEndpoint);
        await using SslStream stream = new(client.GetStream());
        Task<Transport> accepting = _tls!.AcceptAsync(await listener.AcceptSocketAsync());
        await stream.AuthenticateAsClientAsync(options);
        Transport server = await accepting;
        await server.SendAsync("!"u8.ToArray());
        await stream.ReadExactlyAsync(new byte[1]);
        await stream.ShutdownAsync();
        server.Close();
        return stream.RemoteCertificate!.Subject;
    }
}
