using System.Net.Security;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Converts tls-ciphers and tls-ciphersuites to a <see cref="CipherSuitesPolicy"/>, which lists suites individually.
/// </summary>
internal static class TlsCiphers
{
    // The parts of a suite's name that OpenSSL spells differently from IANA.
    private static readonly (string OpenSsl, string Iana)[] Words =
    [
        ("AES128", "AES_128"), ("AES256", "AES_256"), ("CAMELLIA128", "CAMELLIA_128"), ("CAMELLIA256", "CAMELLIA_256"),
        ("CHACHA20-POLY1305", "CHACHA20_POLY1305_SHA256"),
    ];

    // The words with which the cipher part of a name can begin. The key exchange comes before it.
    private static readonly string[] Ciphers = ["AES_", "CAMELLIA_", "CHACHA20_", "ARIA"];

    private static readonly TlsCipherSuite[] DefaultTls12Suites =
    [
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, TlsCipherSuite.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TlsCipherSuite.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        TlsCipherSuite.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        TlsCipherSuite.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
    ];

    private static readonly TlsCipherSuite[] DefaultTls13Suites =
        [TlsCipherSuite.TLS_AES_256_GCM_SHA384, TlsCipherSuite.TLS_CHACHA20_POLY1305_SHA256,
            TlsCipherSuite.TLS_AES_128_GCM_SHA256];

    /// <summary>Returns the policy, or null to use the system default.</summary>
    /// <exception cref="FormatException">
    /// A cipher is unknown, or the platform does not support choosing ciphers.
    /// </exception>
    public static CipherSuitesPolicy? Policy(string ciphers, string suites)
    {
        if (ciphers.Length == 0 && suites.Length == 0)
            return null;

        if (OperatingSystem.IsWindows() || OperatingSystem.IsAndroid())
            throw new FormatException("tls-ciphers and tls-ciphersuites cannot be chosen on this platform");

        IEnumerable<TlsCipherSuite> for12 = ciphers.Length == 0
            ? DefaultTls12Suites : Split(ciphers).Select(name => Find("tls-ciphers", name, Iana(name)));
        IEnumerable<TlsCipherSuite> for13 = suites.Length == 0
            ? DefaultTls13Suites : Split(suites).Select(name => Find("tls-ciphersuites", name, name));
        try
        {
            return new CipherSuitesPolicy([.. for13, .. for12]);
        }
        catch (PlatformNotSupportedException exception)
        {
            throw new FormatException($"tls-ciphers cannot be chosen with this OpenSSL: {exception.Message}",
                exception);
        }
    }

    private static string[] Split(string list) => list.Split([':', ',', ' '], StringSplitOptions.RemoveEmptyEntries);

    private static TlsCipherSuite Find(string option, string name, string iana) =>
        // Enum.TryParse also accepts a number, which is not a cipher name.
        Enum.TryParse(iana, ignoreCase: true, out TlsCipherSuite suite) && !char.IsAsciiDigit(iana[0])
            ? suite
            : throw new FormatException($"{option}: '{name}' is not a known cipher. Name each one, such as ECDHE-RSA-AES128-GCM-SHA256; keywords such as HIGH or !aNULL are not supported");

    /// <summary>
    /// Converts an OpenSSL name to its IANA name, such as ECDHE-RSA-AES128-GCM-SHA256 to
    /// TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256.
    /// </summary>
    private static string Iana(string name)
    {
        string text = name.ToUpperInvariant();
        if (text.StartsWith("TLS_", StringComparison.Ordinal))
            return text;

        foreach ((string openSsl, string iana) in Words)
        {
            text = text.Replace(openSsl, iana, StringComparison.Ordinal);
        }

        text = text.Replace('-', '_');
        int cipher = Ciphers.Select(word => text.IndexOf(word, StringComparison.Ordinal)).Where(at => at >= 0)
            .DefaultIfEmpty(0).Min();
        // OpenSSL's names without a key exchange mean RSA.
        string exchange = cipher == 0 ? "RSA" : text[..(cipher - 1)];
        string rest = text[cipher..];
        // OpenSSL's names without a mode mean CBC.
        string[] parts = rest.Split('_');
        if (parts is ["AES" or "CAMELLIA", _, var hash] && hash.StartsWith("SHA", StringComparison.Ordinal))
            rest = $"{parts[0]}_{parts[1]}_CBC_{hash}";
        return $"TLS_{exchange}_WITH_{rest}";
    }
}
