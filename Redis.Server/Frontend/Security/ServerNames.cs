using System.Formats.Asn1;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Raft.Storage.Links;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Decides whether a trusted certificate belongs to the server that was meant. Otherwise anyone with a certificate from
/// the same authority could answer in that server's place, and would be sent passwords.
/// </summary>
/// <param name="Expected">Names that count beside the dialed host.</param>
/// <param name="Own">
/// The <see cref="IdentityOf"/> each certificate that this process presents. Many set-ups share one certificate among
/// all nodes and clients, and it need not name any host.
/// </param>
internal sealed record ServerNames(IReadOnlyList<string> Expected, IReadOnlyList<string> Own)
{
    private const string AlternativeNamesOid = "2.5.29.17";
    private const string CommonNameOid = "2.5.4.3";

    // The names of raft.bootstrap that have resolved to the dialed host.
    private IReadOnlyList<string> Seeds { get; init; } = [];

    /// <summary>The subject and the alternative names of every kind, in any order. A renewal keeps them.</summary>
    public static string IdentityOf(X509Certificate2 certificate)
    {
        List<string> names = [];
        if (certificate.Extensions[AlternativeNamesOid] is { } extension)
        {
            for (AsnReader all = new AsnReader(extension.RawData, AsnEncodingRules.BER).ReadSequence(); all.HasData;)
                names.Add(Convert.ToHexString(all.ReadEncodedValue().Span));
        }

        return string.Join('\n', [certificate.Subject, .. names.Distinct().Order(StringComparer.Ordinal)]);
    }

    /// <summary>Whether a certificate is valid for a host name or an IP address.</summary>
    public static bool Covers(X509Certificate2 certificate, string host)
    {
        try
        {
            return certificate.MatchesHostname(host);
        }
        catch (Exception exception) when (exception is ArgumentException or CryptographicException)
        {
            return false; // the host or the certificate's list of names is malformed
        }
    }

    /// <summary>
    /// Whether a certificate is valid for an expected name, or has that very name. The operator may have copied it from
    /// the certificate, and neither a wildcard nor a subject beside alternative names is valid as a host.
    /// </summary>
    public bool IsExpected(X509Certificate2 certificate)
    {
        if (Expected.Any(name => Covers(certificate, name)))
            return true;

        string[] names = [.. AlternativeNamesOf(certificate), certificate.Subject, .. CommonNamesOf(certificate)];
        return names.Intersect(Expected, StringComparer.OrdinalIgnoreCase).Any(name => name.Length > 0);
    }

    /// <summary>Why a certificate is not that of the host; null if it is.</summary>
    public string? FindMismatch(X509Certificate2 certificate, string host)
    {
        bool isForHost = Seeds.Prepend(host).Any(name => Covers(certificate, name));
        if (isForHost || IsExpected(certificate) || Own.Contains(IdentityOf(certificate)))
            return null;

        string[] names = AlternativeNamesOf(certificate);
        string wanted = string.Join(" or ", [host, .. Expected, .. Seeds]);
        string listed = names.Length > 0 ? $" is for {string.Join(", ", names)}, and" : " is";
        return $"its certificate '{certificate.Subject}'{listed} not for {wanted}";
    }

    /// <summary>Also expects the seed's name, if the host is an address to which that name has resolved.</summary>
    public ServerNames WithSeed(string seed, string host) =>
        IPAddress.TryParse(host, out IPAddress? address) && NameCache.Shared.HasResolvedTo(seed, address)
            ? this with { Seeds = [.. Seeds, seed] } : this;

    public static string[] AlternativeNamesOf(X509Certificate2 certificate) =>
        [.. certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(NamesIn)];

    public static IEnumerable<string> CommonNamesOf(X509Certificate2 certificate) =>
        from part in certificate.SubjectName.EnumerateRelativeDistinguishedNames()
        where !part.HasMultipleElements && part.GetSingleElementType().Value == CommonNameOid
        select part.GetSingleElementValue() ?? "";

    private static IEnumerable<string> NamesIn(X509SubjectAlternativeNameExtension extension) =>
        [.. extension.EnumerateDnsNames(), .. extension.EnumerateIPAddresses().Select(address => address.ToString())];
}
