using System.Net;
using System.Security.Cryptography.X509Certificates;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// The certificates that a subcommand or the proxy has presented, by which it recognizes a node that shares one. Either
/// side may get a renewal first, and that may add names. Thread-safe for one writer.
/// </summary>
internal sealed class SharedCertificates
{
    private const int MaxCount = 8;

    private volatile X509Certificate2[] _own = [];

    public void Add(X509Certificate2 own) =>
        _own = [.. _own.Prepend(own).DistinctBy(ServerNames.IdentityOf).Take(MaxCount)];

    /// <summary>
    /// Whether a server's certificate has the subject and all the names of an own one. Its holder could then stand in
    /// for the holders of that one anyway.
    /// </summary>
    public bool Includes(X509Certificate2 server) => Array.Exists(_own, own => IdentifiesHolder(own)
        ? own.Subject == server.Subject && !NamesOf(own).Except(NamesOf(server)).Any()
        : ServerNames.IdentityOf(own) == ServerNames.IdentityOf(server));

    /// <summary>The certificates of other services have the same organization too, and often loopback names.</summary>
    private static bool IdentifiesHolder(X509Certificate2 certificate)
    {
        int loopbackNames = ServerNames.AlternativeNamesOf(certificate).Count(IsLoopback);
        return NamesOf(certificate).Length > loopbackNames
            || ServerNames.CommonNamesOf(certificate).Any(static name => !IsLoopback(name));
    }

    private static bool IsLoopback(string name) => IPAddress.TryParse(name, out IPAddress? address)
        ? IPAddress.IsLoopback(address) : name.Equals("localhost", StringComparison.OrdinalIgnoreCase);

    private static string[] NamesOf(X509Certificate2 certificate) => ServerNames.IdentityOf(certificate)
        [certificate.Subject.Length..].Split('\n', StringSplitOptions.RemoveEmptyEntries);
}
