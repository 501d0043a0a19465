using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Frontend.Security;

/// <summary>The earliest expiry in one of this node's certificate chains.</summary>
/// <param name="Option">The option that names the chain: tls-cert-file or tls-client-cert-file.</param>
/// <param name="Subject">The subject of the certificate that expires first.</param>
/// <param name="ExpiresAt">The expiry time of that certificate, in UTC.</param>
internal sealed record CertificateExpiry(string Option, string Subject, DateTime ExpiresAt)
{
    public static CertificateExpiry Of(string option, SslStreamCertificateContext identity, X509ChainPolicy trust)
    {
        X509Certificate2[] chain = [identity.TargetCertificate, .. identity.IntermediateCertificates];

        // During CA rotation the trust store has two CA certificates with the same subject. One valid certificate is
        // enough, so use the later expiry.
        X509Certificate2? authority = trust.CustomTrustStore
            .Where(candidate => candidate.SubjectName.RawData.AsSpan().SequenceEqual(chain[^1].IssuerName.RawData))
            .MaxBy(candidate => candidate.NotAfter);
        X509Certificate2 earliest =
            (authority is null ? chain : [.. chain, authority]).MinBy(candidate => candidate.NotAfter)!;
        return new CertificateExpiry(option, earliest.Subject, earliest.NotAfter.ToUniversalTime());
    }
}
