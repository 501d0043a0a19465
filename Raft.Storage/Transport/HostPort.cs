using System.Globalization;
using System.Net;

namespace Raft.Storage.LowLevel;

/// <summary>Parses and compares addresses of the form host:port. An IPv6 host may be in brackets.</summary>
internal static class HostPort
{
    /// <summary>Splits an address; false if it is malformed.</summary>
    public static bool TryParse(string text, out string host, out int port)
    {
        int colon = text.LastIndexOf(':');
        host = colon > 0 ? text[..colon].Trim('[', ']') : "";
        port = 0;

        // A host that contains a colon must be a complete IPv6 address. This rejects text such as "fe80::1", whose last
        // group would otherwise be taken for the port.
        bool isWord = host.Length > 0 && !host.Any(c => char.IsWhiteSpace(c) || char.IsControl(c));
        bool isHost = isWord && (!host.Contains(':', StringComparison.Ordinal) || IPAddress.TryParse(host, out _));
        return isHost
            && int.TryParse(text.AsSpan(colon + 1), NumberStyles.None, CultureInfo.InvariantCulture, out port)
            && port is > 0 and <= 65535;
    }

    /// <summary>Splits an address. A malformed one is returned as the host, with port 0.</summary>
    public static (string Host, int Port) Parse(string text) =>
        TryParse(text, out string host, out int port) ? (host, port) : (text, 0);

    /// <summary>Formats an address as Redis does, without brackets around an IPv6 host.</summary>
    public static string WithoutBrackets(string text) =>
        TryParse(text, out string host, out int port)
            ? string.Create(CultureInfo.InvariantCulture, $"{host}:{port}")
            : text;

    /// <summary>Compares two addresses, ignoring case and brackets. Names are not resolved.</summary>
    public static bool AreSame(string one, string other) =>
        string.Equals(WithoutBrackets(one), WithoutBrackets(other), StringComparison.OrdinalIgnoreCase);

    /// <summary>Validates a setting, which may be empty. Returns an error message, or null.</summary>
    public static string? Validate(string text) =>
        text.Length == 0 || TryParse(text, out _, out _) ? null : "argument must be an address of the form host:port";
}
