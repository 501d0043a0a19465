using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Core.Tests.Harness;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Hosting;
using Redis.Server.Frontend.Security;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Health;

/// <summary>When a certificate is reported, and what is said of one that cannot work.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class CertificateAdviceTests : IDisposable
{
    // .NET cannot create such a certificate. Its key is not needed, because the algorithm is checked first.
    private const string Ed25519 = """
        -----BEGIN CERTIFICATE-----
        MIIBMjCB5aADAgECAhRv/CpB58yVLTohHOYLOaGgYHlSdzAFBgMrZXAwDzENMAsG
        A1UEAwwEbm9kZTAeFw0yNjEyMzExNDE3MjFaFw0yNzAxMDExNDE3MjFaMA8xDTAL
        BgNVBAMMBG5vZGUwKjAFBgMrZXADIQCZW7frjQJPvsy5stgdVbADboe1q2aFf8Yd
        LPDyxCErNKNTMFEwHQYDVR0OBBYEFMzt/505PUdOJZRBY6tmRA5uWbCEMB8GA1Ud
        IwQYMBaAFMzt/505PUdOJZRBY6tmRA5uWbCEMA8GA1UdEwEB/wQFMAMBAf8wBQYD
        K2VwA0EAM4nsZxzsm0ambP3jpzrLY8MiEfTvwA3BPYfTTKIfR64pl9hTaTvTd7C5
        +Vtv1IygO685eGj3gozO4H2D+Lz5CQ==
        -----END CERTIFICATE-----
        """;

    private readonly TemporaryDirectory _directory = new();
    private readonly PemAuthority _authority = new();

    public void Dispose()
    {
        _authority.Dispose();
        _directory.Dispose();
    }

    [TestCase(0, 6, 1.5)]
    [TestCase(-8, 48, 14)]
    [TestCase(-8, 357, 14)]
    public void TheNotice_Is14Days_OrAQuarterOfTheLifetime(int from, int to, double days)
    {
        using TlsEndpoint tls = new(Options(_authority.Issue("node", from, to)), NullLogger.Instance);
        CertificateExpiry own = tls.CertificateExpiries[0];
        Assert.That((own.Option, own.Notice.TotalDays), Is.EqualTo(("tls-cert-file", days)));
        Assert.That(own.Warning, Does.Contain($"renew it in {_directory["node.crt"]}, from where it loads by itself"));
    }

    [Test]
    public void EachCertificateOfTheChain_NamesItsOwnFile([Values("tls-ca-cert-file", "tls-ca-cert-dir")] string option)
    {
        string all = Directory.CreateDirectory(_directory["all"]).FullName;
        File.WriteAllText(Path.Combine(all, "a.pem"), _authority.Root);
        string[] more = option == "tls-ca-cert-file" ? [] : ["--tls-ca-cert-file", "", $"--{option}", all];
        using TlsEndpoint tls = new(Options(_authority.Issue("node"), more), NullLogger.Instance);
        Assert.That(tls.CertificateExpiries.Select(one => one.Option),
            Is.EqualTo(["tls-cert-file", "tls-cert-file", option]));
        Assert.That(tls.CertificateExpiries[2].Warning, Does.EndWith(more.Length == 0
            ? $"CONFIG SET {option} {CertificateExpiry.Quote(_directory["ca.crt"])}"
            : $"a.pem, and load it with CONFIG SET {option} {CertificateExpiry.Quote(all)}"));
        Assert.That(tls.ChainExpiries.Single().Subject, Is.EqualTo("CN=node"));
    }

    [TestCase(1, 1.5)]
    [TestCase(30 * 86400, 14)]
    public void AShortLivedAuthority_IsDueAtOnce_OnlyIfTheNodesCertificateLastsMuchLonger(int seconds, double days)
    {
        using ECDsa authorityKey = TestCertificates.NewKey(), key = TestCertificates.NewKey();
        CertificateRequest request = new("CN=authority", authorityKey, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        DateTimeOffset start = DateTimeOffset.UtcNow.AddHours(-1), end = start.AddDays(6);
        using X509Certificate2 authority = request.CreateSelfSigned(start, end);
        using X509Certificate2 signer = request.CreateSelfSigned(start, end.AddDays(90));
        using X509Certificate2 own = TestCertificates.Certify(key, "node", signer, start, end.AddSeconds(seconds), []);
        ServerOptions options = Options(new PemPair(own.ExportCertificatePem(), key.ExportPkcs8PrivateKeyPem()));
        File.WriteAllText(_directory["ca.crt"], authority.ExportCertificatePem());

        using TlsEndpoint tls = new(options, NullLogger.Instance);
        Assert.That(tls.CertificateExpiries[^1].Notice.TotalDays, Is.EqualTo(days));
    }

    [Test]
    public void AnAuthorityOfClientsOnly_IsWatched_IfClientsAreVerified([Values("yes", "no")] string verifies)
    {
        using PemAuthority other = new();
        using TlsEndpoint tls = new(Options(other.Issue("node"), "--tls-auth-clients", verifies), NullLogger.Instance);
        Assert.That(tls.CertificateExpiries.Any(one => one.Option == "tls-ca-cert-file"),
            Is.EqualTo(verifies == "yes"));
    }

    [Test]
    public void ARenewalThatIsRefused_IsPartOfTheWarning_WhileItIsInTheFile()
    {
        PemPair pair = _authority.Issue("node");
        using TlsEndpoint tls = new(Options(pair), NullLogger.Instance);
        _authority.IssueFaulty("expired").Write(_directory["node"]);
        tls.Poll();
        tls.Poll();
        Assert.That(tls.CertificateExpiries[0].Warning, Does.Contain("is not loaded: 'CN=new' expired on"));

        pair.Write(_directory["node"]);
        tls.Poll();
        Assert.That(tls.CertificateExpiries[0].Warning, Does.Contain("loads by itself"));
    }

    [TestCase("--tls-cluster yes", true)]
    [TestCase("--tls-cluster yes --tls-auth-clients optional --raft.bootstrap a:1,b:1,c:1", true)]
    [TestCase("--tls-cluster yes --tls-auth-clients no", false)]
    [TestCase("--tls-cluster yes --tls-client-cert-file CLIENT.crt --tls-client-key-file CLIENT.key", false)]
    [TestCase("--tls-cluster yes --raft.standalone yes", false)]
    [TestCase("--tls-cluster yes --raft.bootstrap a:1", false)]
    [TestCase("--tls-cluster yes --raft.bootstrap a:1/1", false)]
    [TestCase("--tls-cluster yes --raft.bootstrap a:1/3", true)]
    [TestCase("--tls-cluster no", false)]
    public void WithoutClientAuth_TheCheckFails_OnlyWhereNoClusterForms(string options, bool fails)
    {
        string client = _directory["client"];
        _authority.Issue("client", usage: TestCertificates.ClientUsage).Write(client);
        ServerOptions given = Options(_authority.IssueFaulty("server only"),
            [.. options.Split(' ').Select(word => word.Replace("CLIENT", client, StringComparison.Ordinal))]);
        Assert.That(() => Node.Check(given), !fails ? Throws.Nothing
            : Throws.Exception.With.Message.Contains("clientAuth").And.Message.Contains("tls-client-cert-file"));
        Assert.That(() => new TlsEndpoint(given, NullLogger.Instance).Dispose(), Throws.Nothing, "the node starts");
    }

    [Test]
    [LongInGate]
    public void WithoutClientAuth_TheOptionIsNamed_OnlyWhileALinkIsDown([Values("tls", "tls-client")] string prefix)
    {
        _authority.IssueFaulty("server only").Write(_directory["faulty"]);
        ServerOptions options = Options(_authority.Issue("node"), "--tls-cluster", "yes",
            $"--{prefix}-cert-file", _directory["faulty.crt"], $"--{prefix}-key-file", _directory["faulty.key"]);
        using TlsEndpoint tls = new(options, NullLogger.Instance);
        using SimulatedCluster cluster = SimulatedCluster.Start();
        ModuleContext node = cluster[1].Server.Parts with { Tls = tls };
        cluster.RunFor(1000);
        Assert.That(Measurements.LinkRefusals(node).Value, Is.Zero);

        cluster[3].Crash();
        cluster.RunFor(1000);

        Assert.That(Measurements.LinkRefusals(node).Text, Does.Contain($"certificate of {prefix}-cert-file lacks"));
    }

    [TestCase("ca.pem", 1)]
    [TestCase("ca.crt", 1)]
    [TestCase("ca.cer", 1)]
    [TestCase("5ed36f99.0", 1)]
    [TestCase("5ed36f99.9", 1)]
    [TestCase("ca.pem.old", 0)]
    [TestCase("ca.pem.2025", 0)]
    [TestCase("ca.x", 0)]
    [TestCase("ca.-", 0)]
    [TestCase("ca", 0)]
    [LongInGate]
    public void AnAuthorityInTheDirectory_IsTrusted_OnlyWithACertificatesExtension(string name, int trusted)
    {
        string all = Directory.CreateDirectory(_directory["all"]).FullName;
        File.WriteAllText(Path.Combine(all, name), _authority.Root);
        ServerOptions options = CommandLine.Parse(ModuleList.All, ["--tls-ca-cert-dir", all], TextReader.Null);

        Assert.That(new TrustedAuthorities(options).Certificates, Has.Count.EqualTo(trusted));
    }

    [Test]
    [LongInGate]
    public void ACertificateOfAnotherHost_GetsNoAdviceOnKeyUsages()
    {
        using X509Certificate2 certificate = X509Certificate2.CreateFromPem(_authority.Issue("node").Certificates);

        Assert.That(CertificateCheck.DescribeError(certificate, null, SslPolicyErrors.RemoteCertificateNameMismatch),
            Does.EndWith("will not do: RemoteCertificateNameMismatch"));
    }

    [Test]
    public void AnEd25519Key_IsNamed() => Assert.That(
        () => Node.Check(Options(_authority.Issue("node") with { Certificates = Ed25519 })),
        Throws.Exception.With.Message.Contains("has an Ed25519 key").And.Message.Contains("ECDSA or RSA"));

    private ServerOptions Options(PemPair pair, params string[] more)
    {
        pair.Write(_directory["node"]);
        File.WriteAllText(_directory["ca.crt"], _authority.Root);
        return CommandLine.Parse(ModuleList.All,
        [
            "--tls-port", "6380", "--tls-cert-file", _directory["node.crt"], "--tls-key-file", _directory["node.key"],
            "--tls-ca-cert-file", _directory["ca.crt"], .. more,
        ], TextReader.Null);
    }
}
