using System.Security.Cryptography.X509Certificates;
using Microsoft.Extensions.Logging.Abstractions;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Nodes with certificates accept each other and reject all other peers.</summary>
[Category("Threads")]
public sealed class NodeTlsTests
{
    [Test]
    public async Task NodesWithCertificatesFromTheSameAuthority_FormACluster()
    {
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 certificate = TestCertificates.Signed(authority);
        await using TestCluster cluster = new(3);
        cluster.Options = cluster.Options with { Certificate = certificate, Authorities = [authority] };
        await cluster.StartAsync(0, 1, 2);
        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
        Assert.That(await cluster[2].ReadAsync(() => cluster.CountersOf(2)[1]), Is.EqualTo(1));
    }

    [TestCase(true, "does not allow both serverAuth and clientAuth")]
    [TestCase(false, "is not among this node's Authorities")]
    public async Task TheLog_SaysWhyACertificateIsRefused(bool isOnlyForServers, string reason)
    {
        using LogLines log = new();
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 other = TestCertificates.Authority();
        using X509Certificate2 certificate =
            TestCertificates.Signed(isOnlyForServers ? authority : other, isOnlyForServers);
        await using TestCluster cluster = new(2);
        cluster.Options = cluster.Options with { Certificate = certificate, Authorities = [authority] };
        cluster.Options = cluster.Options with { LoggerFactory = log };
        await cluster.StartAsync(0, 1);
        await log.SeenAsync(reason);
    }

    [Test]
    public async Task IntermediateCertificatesInTheCertificateFile_AreSentAlong()
    {
        using TemporaryDirectory directory = new();
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 intermediate = TestCertificates.Intermediate(authority);
        using X509Certificate2 certificate = TestCertificates.Signed(intermediate);
        await using TestCluster cluster = new(2);
        RaftHostOptions host = new()
        {
            Directory = "set by the cluster",
            Address = cluster.Addresses[0],
            Members = cluster.Addresses,
            CertificateFile = directory["node.crt"],
            KeyFile = directory["node.key"],
            AuthoritiesFile = directory["authority.crt"],
        };
        File.WriteAllLines(
            host.CertificateFile, [certificate.ExportCertificatePem(), intermediate.ExportCertificatePem()]);
        File.WriteAllText(host.KeyFile, certificate.GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
        File.WriteAllText(host.AuthoritiesFile, authority.ExportCertificatePem());
        cluster.Options = host.ToNodeOptions(NullLoggerFactory.Instance);
        await cluster.StartAsync(0, 1);
        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
    }

    [TestCase(false, TestName = "A node without a certificate stays outside")]
    [TestCase(true, TestName = "A node with a certificate of another authority stays outside")]
    [Category("Long")]
    public async Task UntrustedNodes_AreRejected(bool hasCertificate)
    {
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 certificate = TestCertificates.Signed(authority);
        using X509Certificate2 otherAuthority = TestCertificates.Authority();
        using X509Certificate2 otherCertificate = TestCertificates.Signed(otherAuthority);
        await using TestCluster cluster = new(2);
        RaftNodeOptions plain = cluster.Options;
        cluster.Options = plain with
        {
            Certificate = certificate,
            Authorities = [authority],
            Members = [cluster.Addresses[0]]
        };
        await cluster.StartAsync(0);
        Assert.That(await cluster[0].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));

        cluster.Options = plain with { Members = [cluster.Addresses[0]], Timeout = TimeSpan.FromSeconds(1) };
        if (hasCertificate)
        {
            cluster.Options = cluster.Options
                with
            { Certificate = otherCertificate, Authorities = [otherAuthority, authority] };
        }

        await cluster.StartAsync(1);
        Assert.That(() => cluster[1].ReadAsync(() => 0), Throws.InstanceOf<RaftUnavailableException>());
        Assert.That(cluster[0].Members, Has.Count.EqualTo(1));
    }
}
