using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Raft.Storage;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>A hosted node follows its certificate's files, which come from an intermediate authority.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
[Category("Threads")]
public sealed class CertificateRenewalTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly PemAuthority _authority = new();
    private readonly LogLines _log = new();

    public CertificateRenewalTests()
    {
        _authority.Issue("old").Write(_directory["node"]);
        File.WriteAllText(_directory["ca.crt"], _authority.Root);
    }

    public void Dispose()
    {
        _log.Dispose();
        _authority.Dispose();
        _directory.Dispose();
    }

    [Test]
    [Category("Long")]
    public async Task RunningNodes_LoadARenewalAndAdmitARestartedOne()
    {
        await using TestCluster cluster = new(2);
        cluster.Options = Host().ToNodeOptions(_log) with { Members = [], Timeout = cluster.Options.Timeout };
        await cluster.StartAsync(0, 1);
        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));

        _authority.Issue("new").Write(_directory["node"]);
        await TestCluster.UntilAsync(
            () => _log.Lines.Count(line => line.Contains("certificate 'CN=new'", StringComparison.Ordinal)) == 2,
            seconds: 60);
        await cluster.StopAsync(1);
        await cluster.StartAsync(1);
        Assert.That(await TestCluster.OnceAvailableAsync(() => cluster[1].ReadAsync(() => cluster.CountersOf(1)[1])),
            Is.EqualTo(1));
    }

    [TestCase("cut chain", "ends in the middle")]
    [TestCase("other key", "is not its key")]
    [TestCase("no chain", "lacks the intermediate")]
    [TestCase("expired", "expired on")]
    [TestCase("early", "not valid before")]
    [TestCase("foreign", "not among this node's Authorities")]
    [TestCase("server only", "serverAuth and clientAuth")]
    [TestCase("client only", "serverAuth and clientAuth")]
    [TestCase("other host", "does not name the host")]
    public void AFaultyPair_IsRefusedWithOneWarningAndAGoodOneStillLoads(string fault, string reason)
    {
        NodeTls tls = new(Host().ToNodeOptions(_log));
        _authority.IssueFaulty(fault).Write(_directory["node"]);
        Assert.That(PollThrice(tls), Is.EqualTo(("CN=old", "CN=old")));
        Assert.That(_log.Lines, Has.Count.EqualTo(1).And.All.Contain(reason));

        _authority.Issue("new").Write(_directory["node"]);
        Assert.That(PollThrice(tls), Is.EqualTo(("CN=new", "CN=new")));
    }

    /// <summary>A simulated machine supplies the clock of the first polls, which is two days behind.</summary>
    [Test]
    public void APairThatIsNotValidYet_LoadsByItself_OnceItsTimeHasCome()
    {
        NodeTls tls = new(Host().ToNodeOptions(_log));
        _authority.Issue("new", from: -1).Write(_directory["node"]);
        using SimulatedNodes<long> cluster = SimulatedNodes.Start(1, _ => new TestCounters());
        cluster[1].ClockSkew = DateTimeOffset.UtcNow.AddDays(-2) - SimulatedTime.Start;

        Assert.That(cluster[1].Begin(_ => PollThrice(tls)), Is.EqualTo(("CN=old", "CN=old")));
        Assert.That(_log.Lines.Single(), Does.Contain("not valid before"));
        Assert.That(PollThrice(tls), Is.EqualTo(("CN=new", "CN=new")));
    }

    [Test]
    public void ACertificateThatCodeHasSet_IsNotReplacedByTheFiles()
    {
        PemPair pair = _authority.Issue("own");
        using X509Certificate2 own = X509Certificate2.CreateFromPem(pair.Certificates, pair.Key);
        RaftHostOptions host = Host();
        host.Adjust(node => node with { Certificate = own });
        NodeTls tls = new(host.ToNodeOptions(_log));
        _authority.Issue("new").Write(_directory["node"]);
        Assert.That(PollThrice(tls), Is.EqualTo(("CN=own", "CN=own")));
    }

    /// <summary>.NET resumes a session only with a host name, and not with an IP address.</summary>
    [Test]
    [Category("Long")]
    public async Task NodesWithHostNames_ConnectAgainAndAgain()
    {
        string address = TestCluster.FreeAddresses(1)[0];
        TcpNodeTransport transport = new(Host().ToNodeOptions(_log) with { Address = address });
        using IDisposable listening = transport.Listen(async (_, open) =>
        {
            Transport accepted = await open(CancellationToken.None);
            await accepted.SendAsync("!"u8.ToArray());
            await accepted.Input.ReadAsync();
            accepted.Close();
        }, _log);
        using CancellationTokenSource limit = new(TimeSpan.FromSeconds(60));
        for (int i = 0; i < 3; i++)
        {
            Transport link = await transport.ConnectAsync($"localhost:{HostPort.Parse(address).Port}", limit.Token);
            Assert.That((await link.Input.ReadAsync(limit.Token)).Buffer.Length, Is.EqualTo(1));
            link.Close();
        }
    }

    [TestCase("1.3.101.112", 32, "Ed25519")]
    [TestCase("1.3.101.113", 57, "Ed448")]
    [TestCase("1.2.840.113549.1.1.10", 270, "RSA-PSS")]
    [LongInGate]
    public void ARenewalWithAnUnsupportedKey_IsRefusedByName(string algorithm, int keyBytes, string name)
    {
        NodeTls tls = new(Host().ToNodeOptions(_log));
        using ECDsa signer = ECDsa.Create();
        X500DistinguishedName subject = new("CN=new");
        PublicKey key = new(new Oid(algorithm), parameters: null, new AsnEncodedData(new byte[keyBytes]));
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 certificate = new CertificateRequest(subject, key, HashAlgorithmName.SHA256)
            .Create(subject, X509SignatureGenerator.CreateForECDsa(signer), now, now.AddDays(1), [1]);
        File.WriteAllText(_directory["node.crt"], certificate.ExportCertificatePem());

        Assert.That(PollThrice(tls), Is.EqualTo(("CN=old", "CN=old")));
        Assert.That(_log.Lines.Single(), Does.Contain($"has an {name} key").And.Not.Contain("is not its key"));
    }

    private RaftHostOptions Host() => new()
    {
        Directory = "set by the cluster",
        Address = "127.0.0.1:7000",
        Members = ["127.0.0.1:7000"],
        CertificateFile = _directory["node.crt"],
        KeyFile = _directory["node.key"],
        AuthoritiesFile = _directory["ca.crt"],
    };

    private (string Server, string Client) PollThrice(NodeTls tls)
    {
        for (int i = 0; i < 3; i++)
            tls.Poll(_log);

        return (tls.Server().ServerCertificateContext!.TargetCertificate.Subject,
            tls.ClientTo("localhost").ClientCertificateContext!.TargetCertificate.Subject);
    }
}
