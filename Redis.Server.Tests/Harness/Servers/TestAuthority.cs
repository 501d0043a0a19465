using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Raft.Core.Tests.Harness;

namespace Redis.Server.Tests.Harness;

/// <summary>A certificate authority for one test: PEM files for servers, certificates for clients.</summary>
internal sealed class TestAuthority : IDisposable
{
    private static readonly DateTimeOffset End = DateTimeOffset.UtcNow.AddDays(2);

    private readonly DateTimeOffset _start;
    private readonly X509Certificate2 _root;
    private readonly string _directory = Directory.CreateTempSubdirectory("authority").FullName;

    public TestAuthority(string name, int daysOld = 1)
    {
        _start = DateTimeOffset.UtcNow.AddDays(-daysOld);
        _root = TestCertificates.Authority(name, _start, End);
        CaFile = Write("ca.crt", _root.ExportCertificatePem());
        CaDirectory = Directory.CreateDirectory(Path.Combine(_directory, "authorities")).FullName;
        File.Copy(CaFile, Path.Combine(CaDirectory, "ca.pem"));
    }

    public string CaFile { get; }

    public string CaDirectory { get; }

    public X509Certificate2 Root => _root;

    /// <summary>A certificate and its private key.</summary>
    public X509Certificate2 Issue(string name) => Issue(name, _root, End.AddHours(-1));

    /// <summary>A certificate that expired a minute ago.</summary>
    public X509Certificate2 IssueExpired(string name) => Issue(name, _root, DateTimeOffset.UtcNow.AddMinutes(-1));

    /// <summary>
    /// A certificate from an intermediate authority whose own certificate is withheld. That certificate and the
    /// revocation list are available only at the URL that the certificate names.
    /// </summary>
    public X509Certificate2 IssueWithGap(string name, string address)
    {
        using X509Certificate2 between = TestCertificates.Intermediate(_root);
        return Issue(
            name,
            between,
            End.AddHours(-2),
            new X509AuthorityInformationAccessExtension([$"{address}/ocsp"], [$"{address}/issuer.crt"]),
            CertificateRevocationListBuilder.BuildCrlDistributionPointExtension([$"{address}/revoked.crl"]));
    }

    private X509Certificate2 Issue(string name, X509Certificate2 issuer, DateTimeOffset end,
        params X509Extension[] extensions)
    {
        using ECDsa key = TestCertificates.NewKey();
        using X509Certificate2 issued = TestCertificates.Certify(key, name, issuer, _start, end, extensions);
        using X509Certificate2 withKey = issued.CopyWithPrivateKey(key);
        return X509CertificateLoader.LoadPkcs12(withKey.Export(X509ContentType.Pkcs12), null);
    }

    /// <summary>Writes a certificate and its private key to files.</summary>
    public (string CertFile, string KeyFile) IssueFiles(string name, string? passphrase = null)
    {
        // Only Linux exports the key of a certificate that was loaded, so this one is written directly.
        using ECDsa key = TestCertificates.NewKey();
        using X509Certificate2 certificate = TestCertificates.Certify(key, name, _root, _start, End.AddHours(-1), []);
        string pem = passphrase is null
            ? key.ExportPkcs8PrivateKeyPem()
            : key.ExportEncryptedPkcs8PrivateKeyPem(passphrase,
                new PbeParameters(PbeEncryptionAlgorithm.Aes128Cbc, HashAlgorithmName.SHA256, 1000));
        return (Write($"{name}.crt", certificate.ExportCertificatePem()), Write($"{name}.key", pem));
    }

    /// <summary>The options of a server with a certificate of this authority.</summary>
    public string[] ServerOptions(string name)
    {
        (string cert, string key) = IssueFiles(name);
        return ["--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", CaFile];
    }

    public void Dispose()
    {
        _root.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    private string Write(string name, string text)
    {
        string path = Path.Combine(_directory, name);
        File.WriteAllText(path, text + "\n");
        return path;
    }
}
