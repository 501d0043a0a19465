using System.Globalization;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Frontend.Security;

/// <summary>Turns certificate validation errors into messages for operators.</summary>
internal static class CertificateCheck
{
    /// <summary>
    /// Describes why a peer's certificate was rejected. Returns null if it is valid or if none was presented.
    /// </summary>
    public static string? DescribeError(X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (certificate is null || errors == SslPolicyErrors.None)
            return null;

        X509ChainStatusFlags found = X509ChainStatusFlags.NoError;
        foreach (X509ChainElement element in chain?.ChainElements ?? Enumerable.Empty<X509ChainElement>())
        {
            foreach (X509ChainStatus status in element.ChainElementStatus)
            {
                if (status.Status == X509ChainStatusFlags.NotTimeValid)
                    return DescribeValidityError(element.Certificate);

                found |= status.Status;
            }
        }

        foreach (X509ChainStatus status in chain?.ChainStatus ?? [])
            found |= status.Status;

        if ((found & (X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot)) != 0)
        {
            return $"its certificate '{certificate.Subject}' was issued by '{certificate.Issuer}', which is no "
                + "authority of tls-ca-cert-file or tls-ca-cert-dir, or its file lacks the certificates in between";
        }

        if (found == X509ChainStatusFlags.NotValidForUsage)
        {
            return $"its certificate '{certificate.Subject}' will not do: {found}. Accepting connections needs the "
                + "extended key usage serverAuth, and opening them needs clientAuth";
        }

        return $"its certificate '{certificate.Subject}' will not do: {(found == 0 ? errors : found)}";
    }

    /// <summary>Formats a time in UTC, to the minute.</summary>
    public static string FormatTime(DateTime time) =>
        time.ToUniversalTime().ToString("yyyy-MM-dd HH:mm 'UTC'", CultureInfo.InvariantCulture);

    private static string DescribeValidityError(X509Certificate2 certificate) =>
        certificate.NotAfter < Platform.UtcNow.LocalDateTime
        ? $"the certificate '{certificate.Subject}' expired on {FormatTime(certificate.NotAfter)}"
        : $"the certificate '{certificate.Subject}' is valid only from {FormatTime(certificate.NotBefore)} on: is a clock wrong?";
}
