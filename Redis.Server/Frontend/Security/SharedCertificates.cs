using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// The certificates that a subcommand or the proxy has presented, by which it recognizes a node that shares one. Either
/// side may get a renewal first, and that may add names. Thread-safe for one writer.
/// </summary>
internal sealed class SharedCertificates
{
    private const int MaxCount = 8;
    private const string CommonNameOid = "2.5.4.3";

    private volatile X509Certificate2[] _own = [];

    public void Add(X509Certificate2 own) =>
        _own = [.. _own.Prepend(own).DistinctBy(ServerNames.IdentityOf).Take(MaxCount)];

    /// <summary>
    /// Whether a server's certificate has the subject and all the names of an own one. Its holder could then stand in
    /// for the holders of that one anyway.
    /// </summary>
    public bool Includes(X509Certificate2 server) => Array.Exists(_own,
        own => own.Subject == server.Subject && HasName(own) && !NamesOf(own).Except(NamesOf(server)).Any());

    /// <summary>A subject that has only an organization fits the certificates of other services too.</summary>
    private static bool HasName(X509Certificate2 certificate) => NamesOf(certificate).Length > 0
        || certificate.SubjectName.EnumerateRelativeDistinguishedNames()
            .Any(static part => !part.HasMultipleElements && part.GetSingleElementType().Value == CommonNameOid);

    private static string[] NamesOf(X509Certificate2 certificate) => ServerNames.IdentityOf(certificate)
        [certificate.Subject.Length..].Split('\n', StringSplitOptions.RemoveEmptyEntries);
}
