using System.Collections.Concurrent;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Raft.Core.Tests.Harness;

/// <summary>Creates the certificates of both test projects: authorities, and nodes and clients on loopback.</summary>
internal static class TestCertificates
{
    public const string ServerUsage = "1.3.6.1.5.5.7.3.1";
    public const string ClientUsage = "1.3.6.1.5.5.7.3.2";

    private static readonly ConcurrentQueue<byte[]> PublicKeys = [];

    public static ECDsa NewKey()
    {
        ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        PublicKeys.Enqueue(new PublicKey(key).EncodedKeyValue.RawData);
        return key;
    }

    /// <summary>Whether this process has made the certificate's key.</summary>
    public static bool HasOwnKey(X509Certificate2 certificate) =>
        PublicKeys.Any(key => key.AsSpan().SequenceEqual(certificate.GetPublicKey()));

    /// <summary>A root with a unique name, and its private key.</summary>
    public static X509Certificate2 Authority() =>
        Authority($"Authority {Guid.NewGuid()}", DateTimeOffset.UtcNow.AddDays(-9), DateTimeOffset.UtcNow.AddDays(800));

    /// <summary>A root and its private key.</summary>
    public static X509Certificate2 Authority(string name, DateTimeOffset start, DateTimeOffset end)
    {
        using ECDsa key = NewKey();
        return AuthorityRequest(name, key).CreateSelfSigned(start, end);
    }

    /// <summary>An authority that is valid as long as its issuer, and its private key.</summary>
    public static X509Certificate2 Intermediate(X509Certificate2 authority)
    {
        using ECDsa key = NewKey();
        using X509Certificate2 signed = AuthorityRequest($"Intermediate {Guid.NewGuid()}", key)
            .Create(authority, authority.NotBefore, authority.NotAfter, NewSerial());
        return signed.CopyWithPrivateKey(key);
    }

    /// <summary>The name and key of one root, certified by another.</summary>
    public static X509Certificate2 CrossSigned(X509Certificate2 root, X509Certificate2 signer)
    {
        using ECDsa key = root.GetECDsaPrivateKey()!;
        return AuthorityRequest(root.GetNameInfo(X509NameType.SimpleName, forIssuer: false), key)
            .Create(signer, signer.NotBefore, signer.NotAfter, NewSerial());
    }

    /// <summary>A node's certificate and its private key.</summary>
    public static X509Certificate2 Signed(X509Certificate2 authority, bool isOnlyForServers = false)
    {
        using ECDsa key = NewKey();
        DateTimeOffset now = DateTimeOffset.UtcNow;
        using X509Certificate2 signed = Certify(key, "node", authority, now.AddHours(-1), now.AddHours(1),
            UsageOf(isOnlyForServers ? ServerUsage : null));
        return signed.CopyWithPrivateKey(key);
    }

    /// <summary>The certificate for a node's or a client's key, without that key.</summary>
    public static X509Certificate2 Certify(ECDsa key, string name, X509Certificate2 issuer, DateTimeOffset start,
        DateTimeOffset end, X509Extension[] extensions, bool namesLoopback = true)
    {
        SubjectAlternativeNameBuilder names = new();
        names.AddDnsName(namesLoopback ? "localhost" : "elsewhere.example");
        if (namesLoopback)
            names.AddIpAddress(IPAddress.Loopback);

        return Request(name, key,
                [X509BasicConstraintsExtension.CreateForEndEntity(critical: true), .. extensions, names.Build()])
            .Create(issuer, start, end, NewSerial());
    }

    /// <summary>The extensions that restrict a certificate to one usage; none for null.</summary>
    public static X509Extension[] UsageOf(string? usage) =>
        usage is null ? [] : [new X509EnhancedKeyUsageExtension([new Oid(usage)], critical: false)];

    private static byte[] NewSerial() => Guid.NewGuid().ToByteArray();

    private static CertificateRequest AuthorityRequest(string name, ECDsa key) => Request(name, key,
    [
        X509BasicConstraintsExtension.CreateForCertificateAuthority(),
        new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign, critical: true),
    ]);

    private static CertificateRequest Request(string name, ECDsa key, X509Extension[] extensions)
    {
        CertificateRequest request = new($"CN={name}", key, HashAlgorithmName.SHA256);
        foreach (X509Extension extension in extensions)
            request.CertificateExtensions.Add(extension);
        return request;
    }
}
