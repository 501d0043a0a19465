using System.Text.RegularExpressions;

namespace Raft.Storage.Serialization;

/// <summary>
/// Stores a <see cref="Uri"/> as its text, and whether it is absolute. .NET 10 and 11 each accept some malformed texts
/// that the other refuses. Such a text is replaced by one that both accept, and that has the same meaning.
/// </summary>
internal static partial class StoredUris
{
    public static object?[] Split(Uri uri) =>
        [IsRefusedByNet10(uri) ? uri.AbsoluteUri : uri.OriginalString, uri.IsAbsoluteUri];

    public static Uri Join(object?[] parts)
    {
        string text = (string)parts[0]!;
        if (parts[1] is not true)
            return new Uri(text, UriKind.Relative);

        return TryParse(text) ?? TryParse(WithStrictHost(text, keepsScope: true))
            ?? new Uri(WithStrictHost(text, keepsScope: false), UriKind.Absolute);
    }

    private static Uri? TryParse(string text) => Uri.TryCreate(text, UriKind.Absolute, out Uri? uri) ? uri : null;

    private static bool IsRefusedByNet10(Uri uri) =>
        uri is { IsAbsoluteUri: true, Scheme: "file" or "mailto" } && InvisibleHost().IsMatch(uri.OriginalString);

    // .NET 10 ignored a prefix length after an IPv6 address, and zeros before its last number, which could also be
    // missing. It needed no slash between the address and the path.
    private static string WithStrictHost(string text, bool keepsScope) => LenientHost().Replace(
        text,
        host => host.Result("[${address}${last}") + (host.Groups["unfinished"].Success ? "0" : "")
            + (keepsScope ? host.Groups["scope"].Value : "") + (host.Groups["delimited"].Success ? "]" : "]/"),
        count: 1);

    [GeneratedRegex("""
        \[ (?<address> [0-9A-Fa-f:.]+? ) ( (?<=\.) 0* (?<last> [0-9]+ ) | (?<unfinished> (?<=[^:]:) ) )?
        (?<scope> %[^\]/]* )? ( /[^\]]* )? \] (?<delimited> (?=[:/\\]|\z) )?
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture)]
    private static partial Regex LenientHost();

    // A host that consists of white space, or of marks for the direction of writing.
    [GeneratedRegex("""
        ^\s* ( mailto:[ \t\r\n]+\z
            | ( file: | (file:[/\\]{2})? [/\\]* ) [/\\]{2} [\u200E\u200F\u202A-\u202E]+ ( [/\\?#] | [ \t\r\n]*\z ) )
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture | RegexOptions.IgnoreCase)]
    private static partial Regex InvisibleHost();
}
