using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// When a certificate that this node depends on expires, so that operators are warned in time. A chain is the node's
/// server or client certificate, its intermediates, and the trusted CA (authority) that has issued them.
/// </summary>
/// <param name="Chain">The option that names the chain: tls-cert-file or tls-client-cert-file.</param>
/// <param name="Option">The option that names the certificate's file: the chain's own option, or tls-ca-cert-file or
/// tls-ca-cert-dir.</param>
/// <param name="Path">That file.</param>
/// <param name="Subject">The certificate's subject.</param>
/// <param name="Notice">How long before its expiry the warning begins.</param>
/// <param name="ExpiresAt">Its expiry time, in UTC.</param>
internal sealed record CertificateExpiry(
    string Chain, string Option, string Path, string Subject, TimeSpan Notice, DateTime ExpiresAt)
{
    public static readonly TimeSpan MaxNotice = TimeSpan.FromDays(14);

    /// <summary>
    /// If the chain's files hold a renewed certificate that was not loaded, the reason; otherwise null.
    /// </summary>
    public string? Refusal { get; init; }

    public TimeSpan Left => ExpiresAt - Platform.UtcNow.UtcDateTime;

    public string Warning
    {
        get
        {
            string expiry = Left > TimeSpan.Zero
                ? $"expires on {CertificateCheck.FormatTime(ExpiresAt)}, in {Left.Days} days. Then other nodes"
                : $"expired on {CertificateCheck.FormatTime(ExpiresAt)}. Other nodes";
            return $"{Option}: the certificate '{Subject}' {expiry} and clients refuse this node: "
                + $"renew it in {Path}, {DescribeLoading()}";
        }
    }

    private string? OptionValue => Option == "tls-ca-cert-dir" ? System.IO.Path.GetDirectoryName(Path) : Path;

    /// <summary>Quotes a path for redis-cli. Single quotes keep the backslashes of Windows.</summary>
    public static string Quote(string path) => $"'{path.Replace("'", @"\'", StringComparison.Ordinal)}'";

    /// <summary>Lists the expiry of each certificate of one chain, from the node's own to the CA.</summary>
    public static IEnumerable<CertificateExpiry> Of((string Option, string Path) file,
        SslStreamCertificateContext identity, X509Certificate2Collection trusted,
        Dictionary<string, (string Option, string Path)> files, bool verifiesClients)
    {
        X509Certificate2 own = identity.TargetCertificate;
        X509Certificate2[] chain = [own, .. TlsHandshake.IntermediatesOf(identity)];

        // During CA rotation the trust store has two CA certificates with the same subject. One valid certificate is
        // enough, so use the later expiry.
        X509Certificate2? authority = trusted
            .Where(candidate => candidate.SubjectName.RawData.AsSpan().SequenceEqual(chain[^1].IssuerName.RawData))
            .MaxBy(candidate => candidate.NotAfter);

        // If a public CA has issued this node's certificate, the trusted authorities are only those of the clients. No
        // client can connect once the last of them has expired.
        if (authority is null && verifiesClients)
            authority = trusted.MaxBy(candidate => candidate.NotAfter);
        X509Certificate2[] certificates = authority is null ? chain : [.. chain, authority];
        foreach ((int index, X509Certificate2 one) in certificates.Index())
        {
            TimeSpan notice = NoticeFor(one, own);

            // An issuer is renewed in the CA file that has it, or else in the file of the chain.
            (string option, string path) = index == 0 ? file : files.GetValueOrDefault(one.Thumbprint, file);
            yield return new(file.Option, option, path, one.Subject, notice, one.NotAfter.ToUniversalTime());
        }
    }

    /// <summary>
    /// How long before its expiry a certificate gets a warning: a quarter of its lifetime, up to MaxNotice. Automatic
    /// renewals come after two thirds of the lifetime, so a 24-hour certificate is replaced after 16 hours, and causes
    /// a warning only after 18. An issuer that expires well before the node's own certificate always gets MaxNotice.
    /// </summary>
    private static TimeSpan NoticeFor(X509Certificate2 certificate, X509Certificate2 own)
    {
        TimeSpan quarter = (certificate.NotAfter.ToUniversalTime() - certificate.NotBefore.ToUniversalTime()) / 4;
        if (quarter >= MaxNotice)
            return MaxNotice;

        bool expiresWellBeforeOwn = own.NotAfter - certificate.NotAfter > quarter;
        return expiresWellBeforeOwn ? MaxNotice : quarter;
    }

    /// <summary>The end of the warning, which says how a renewed certificate gets loaded.</summary>
    private string DescribeLoading()
    {
        bool isAuthority = Option != Chain;
        if (isAuthority)
            return $"and load it with CONFIG SET {Option} {Quote(OptionValue!)}";
        if (Refusal is null)
            return "from where it loads by itself with its key";

        return $"whose new content is not loaded: {Refusal}";
    }
}
