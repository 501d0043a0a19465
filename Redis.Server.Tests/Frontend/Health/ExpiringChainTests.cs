using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using NUnit.Framework;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Frontend.Health;

/// <summary>A node warns of each certificate that it needs, also if that is not the first of its file.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ExpiringChainTests : IDisposable
{
    private const int Soon = 5;
    private const int Late = 900;

    private readonly TemporaryDirectory _directory = new();
    private readonly Dictionary<string, ECDsa> _keys = [];

    public void Dispose()
    {
        _directory.Dispose();
        foreach (ECDsa key in _keys.Values)
            key.Dispose();
    }

    [TestCase("node issuer", "tls-cert-file")]
    [TestCase("client", "tls-client-cert-file")]
    [TestCase("client issuer", "tls-client-cert-file")]
    [TestCase("node root", "tls-ca-cert-file")]
    [TestCase("client root", "tls-ca-cert-file")]
    public void TheOneThatExpires_IsNamedWithItsOption(string expiring, string option) =>
        Assert.That(InfoWith([expiring]), Does.Contain(option).And.Contain($"{expiring}' expires"));

    [Test]
    public void TwoThatExpireInDifferentFiles_AreBothNamed() =>
        Assert.That(InfoWith(["node", "client"]), Does.Contain("node' expires").And.Contain("client' expires"));

    [Test]
    public void ARootBesideItsRenewal_IsNoWarning() =>
        Assert.That(InfoWith(["node root"], Certify("node root", "node root", Late)), Does.Not.Contain("' expires"));

    [Test]
    public void ARootThatNoChainNeeds_IsNoWarning() =>
        Assert.That(InfoWith([], Certify("old root", "old root", Soon)), Does.Not.Contain("' expires"));

    private string InfoWith(string[] expiring, string anotherRoot = "")
    {
        foreach (string name in (string[])["node", "client"])
        {
            string chain = Issue(name, $"{name} issuer") + Issue($"{name} issuer", $"{name} root");
            new PemPair(chain, KeyOf(name).ExportPkcs8PrivateKeyPem()).Write(_directory[name]);
            File.AppendAllText(_directory["ca.crt"], Issue($"{name} root", $"{name} root"));
        }

        File.AppendAllText(_directory["ca.crt"], anotherRoot);
        using SimulatedCluster cluster = new(new ClusterSettings { Nodes = 1 });
        cluster[1].Arguments =
        [
            "--tls-replication", "yes", "--tls-ca-cert-file", _directory["ca.crt"],
            "--tls-cert-file", _directory["node.crt"], "--tls-key-file", _directory["node.key"],
            "--tls-client-cert-file", _directory["client.crt"], "--tls-client-key-file", _directory["client.key"],
        ];
        cluster.Form();
        return cluster[1].Call("INFO raft");

        string Issue(string name, string issuer) => Certify(name, issuer, expiring.Contains(name) ? Soon : Late);
    }

    private string Certify(string name, string issuer, int days)
    {
        CertificateRequest request = new($"CN={name}", KeyOf(name), HashAlgorithmName.SHA256);
        if (name is not ("node" or "client"))
            request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());

        using X509Certificate2 certificate = request.Create(
            new X500DistinguishedName($"CN={issuer}"), X509SignatureGenerator.CreateForECDsa(KeyOf(issuer)),
            SimulatedTime.Start.AddDays(-Late), SimulatedTime.Start.AddDays(days), Guid.NewGuid().ToByteArray());
        return certificate.ExportCertificatePem() + "\n";
    }

    private ECDsa KeyOf(string name)
    {
        if (!_keys.TryGetValue(name, out ECDsa? key))
            _keys[name] = key = TestCertificates.NewKey();

        return key;
    }
}
