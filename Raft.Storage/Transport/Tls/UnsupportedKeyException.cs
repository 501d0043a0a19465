using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Raft.Storage.LowLevel;

/// <summary>A certificate has a kind of key that OpenSSL creates, but that .NET cannot load.</summary>
internal sealed class UnsupportedKeyException(string algorithm) : CryptographicException(
    $"the certificate has an {algorithm} key, which .NET cannot use for TLS. Issue it for an ECDSA or RSA key, "
    + "such as one from 'openssl genpkey -algorithm ec -pkeyopt ec_paramgen_curve:P-256'")
{
    /// <summary>The identifiers are from RFC 8410 and RFC 4055.</summary>
    public static void ThrowIfUnsupported(X509Certificate2 certificate)
    {
        string? algorithm = certificate.GetKeyAlgorithm() switch
        {
            "1.3.101.112" => "Ed25519",
            "1.3.101.113" => "Ed448",
            "1.2.840.113549.1.1.10" => "RSA-PSS",
            _ => null,
        };
        if (algorithm is not null)
            throw new UnsupportedKeyException(algorithm);
    }
}
