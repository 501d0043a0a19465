using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Raft.Core.Tests.Harness;

/// <summary>The text of a certificate file and of its key file.</summary>
internal sealed record PemPair(string Certificates, string Key)
{
    /// <summary>Writes NAME.crt and NAME.key. Their time is always the same, as after <c>cp -p</c>.</summary>
    public void Write(string name)
    {
        foreach ((string file, string text) in new[] { ($"{name}.crt", Certificates), ($"{name}.key", Key) })
        {
            File.WriteAllText(file, text);
            File.SetLastWriteTimeUtc(file, new DateTime(2020, 1, 1, 0, 0, 0, DateTimeKind.Utc));
        }
    }
}

/// <summary>A root and an intermediate authority, as companies have them, which issue PEM files for loopback.</summary>
internal sealed class PemAuthority : IDisposable
{
    private static readonly DateTimeOffset Now = DateTimeOffset.UtcNow;

    private readonly X509Certificate2 _issuer;

    public PemAuthority()
    {
        using X509Certificate2 root = TestCertificates.Authority();
        (Root, _issuer) = (root.ExportCertificatePem() + "\n", TestCertificates.Intermediate(root));
    }

    public string Root { get; }

    public string Intermediate => _issuer.ExportCertificatePem() + "\n";

    /// <summary>A certificate that is valid between two days, counted from today, and then its issuer's.</summary>
    public PemPair Issue(
        string name, int from = -1, int to = 90, string? usage = null, bool hasChain = true, bool namesLoopback = true)
    {
        using ECDsa key = TestCertificates.NewKey();
        using X509Certificate2 issued = TestCertificates.Certify(
            key, name, _issuer, Now.AddDays(from), Now.AddDays(to), TestCertificates.UsageOf(usage), namesLoopback);
        return new PemPair(
            issued.ExportCertificatePem() + "\n" + (hasChain ? Intermediate : ""), key.ExportPkcs8PrivateKeyPem());
    }

    /// <summary>A pair with a fault that must keep it from replacing a working one.</summary>
    public PemPair IssueFaulty(string fault)
    {
        PemPair good = Issue("new");
        using PemAuthority other = new();
        return fault switch
        {
            "empty" => new PemPair("", ""),
            "cut certificate" => good with { Certificates = good.Certificates[..200] },
            "cut chain" => good with { Certificates = good.Certificates[..^100] },
            "cut key" => good with { Key = good.Key[..100] },
            "other key" => good with { Key = Issue("other").Key },
            "no chain" => Issue("new", hasChain: false),
            "expired" => Issue("new", from: -3, to: -1),
            "early" => Issue("new", from: 1),
            "foreign" => other.Issue("new"),
            "server only" => Issue("new", usage: TestCertificates.ServerUsage),
            "client only" => Issue("new", usage: TestCertificates.ClientUsage),
            "other host" => Issue("new", namesLoopback: false),
            _ => throw new ArgumentOutOfRangeException(nameof(fault)),
        };
    }

    public void Dispose() => _issuer.Dispose();
}
