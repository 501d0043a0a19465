using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace Raft.Storage.Node;

/// <summary>Explains, in terms of <see cref="RaftNodeOptions"/>, why a peer's certificate is refused.</summary>
internal static class NodeCertificates
{
    /// <summary>
    /// The certificate validation callback. It accepts exactly the certificates that .NET accepts. If it rejects one,
    /// it attaches the reason to the TLS stream.
    /// </summary>
    public static bool Validate(object stream, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (errors != SslPolicyErrors.None)
        {
            TlsHandshake.SetRefusalReason(stream, certificate is null
                ? "it showed no certificate"
                : $"its certificate '{certificate.Subject}' {Problem(certificate, chain, errors)}");
        }

        return errors == SslPolicyErrors.None;
    }

    private static string Problem(X509Certificate certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        X509ChainStatusFlags found = (chain?.ChainStatus ?? []).Aggregate(
            X509ChainStatusFlags.NoError, static (all, status) => all | status.Status);
        if ((found & (X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot)) != 0)
        {
            return $"was issued by '{certificate.Issuer}', which is not among this node's Authorities, or its "
                + "CertificateChain lacks the intermediate certificates";
        }

        if (found.HasFlag(X509ChainStatusFlags.NotTimeValid))
            return "or one of its issuers has expired or is not valid yet";

        if (found.HasFlag(X509ChainStatusFlags.NotValidForUsage))
            return "has an extended key usage that does not allow both serverAuth and clientAuth";

        return errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch)
            ? "does not name the host of its Address"
            : $"is not valid: {found}";
    }
}
