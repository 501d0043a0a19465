using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>Nodes with certificates talk to each other, and to nobody else.</summary>
public sealed class NodeTlsTests
{
    [Test]
    public async Task Nodes_with_certificates_of_their_authority_are_a_cluster()
    {
        using X509Certificate2 authority = TestCertificates.Authority();
        using X509Certificate2 certificate = TestCertificates.Signed(authority);
        await using TestCluster cluster = new(3);
        cluster.Options = cluster.Options with { Certificate = certificate, Authorities = [authority] };
        await cluster.StartAsync(0, 1, 2);
        Assert.That(await cluster[1].ProposeAsync(TestCounters.Add(1, 1)), Is.EqualTo(1));
        Assert.That(await cluster[2].ReadAsync(() => cluster.CountersOf(2)[1]), Is.EqualTo(1));
    }

    [TestCase(false, TestName = "A node without a certificate stays outside")]
    [TestCase(true, TestName = "A node with a certificate of another authority stays outside")]
    [Category("Long")]
    public async Task Strangers_stay_outside(bool hasCertificate)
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
