using System.Globalization;
using System.Text;

namespace Redis.Server.Frontend.Statistics;

/// <summary>Formats the sections, fields and numbers of INFO.</summary>
internal static class InfoText
{
    // Python ends a line at each of these.
    private const string LineBreaks = "\r\n\v\f\u001c\u001d\u001e\u0085\u2028\u2029";

    public static void Section(StringBuilder text, string title,
        params ReadOnlySpan<(string Name, object Value)> fields)
    {
        text.Append("# ").Append(title).Append("\r\n");
        Fields(text, fields);
    }

    public static void Fields(StringBuilder text, params ReadOnlySpan<(string Name, object Value)> fields)
    {
        foreach ((string name, object value) in fields)
        {
            text.Append(name).Append(':');
            if (value is string words)
                text.Append(MakeParsable(words));
            else
                text.Append(CultureInfo.InvariantCulture, $"{value}");
            text.Append("\r\n");
        }
    }

    public static string HumanBytes(long bytes) => bytes switch
    {
        < 1L << 10 => $"{bytes}B",
        < 1L << 20 => Scaled(bytes, 1L << 10, "K"),
        < 1L << 30 => Scaled(bytes, 1L << 20, "M"),
        < 1L << 40 => Scaled(bytes, 1L << 30, "G"),
        _ => Scaled(bytes, 1L << 40, "T"),
    };

    /// <summary>Replaces the characters that delimit INFO's fields and sections.</summary>
    public static string Sanitize(string word) => string.Join('_', word.Split('#', ':', '\r', '\n'));

    /// <summary>Formats a number with two decimals.</summary>
    public static string Decimal(double value) => value.ToString("0.00", CultureInfo.InvariantCulture);

    public static string Ratio(long part, long whole) => Decimal(whole == 0 ? 0 : (double)part / whole);

    public static string Percent(long part, long whole) => $"{Decimal(whole == 0 ? 0 : 100.0 * part / whole)}%";

    /// <summary>
    /// Keeps free text, such as a warning or a path, from breaking the parsers of clients. They split INFO into lines,
    /// and redis-py takes any value that has both "," and "=" for a list of pairs.
    /// </summary>
    private static string MakeParsable(string value)
    {
        string line = value.AsSpan().ContainsAnyExceptInRange(' ', '~') ? ToOneLine(value) : value;
        if (!line.Contains('=') || line.Split(',').All(IsPair))
            return line;

        string withSemicolons = line.Replace(", ", "; ", StringComparison.Ordinal);
        if (!withSemicolons.Contains(','))
            return withSemicolons;

        // A remaining comma is part of a path or a key, and replacing it would name a different one. Escape "="
        // instead, in the notation of redis-cli.
        return line.Replace("=", @"\x3d", StringComparison.Ordinal);
    }

    private static string ToOneLine(string value)
    {
        // The round trip replaces bytes that are not UTF-8, as in a binary name. Clients that decode replies would
        // fail on them.
        string line = Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(value));
        foreach (char lineBreak in LineBreaks)
            line = line.Replace(lineBreak, ' ');
        return line;
    }

    private static bool IsPair(string part) => part.Split('=', 2) is [string name, _] && !name.Contains(' ');

    private static string Scaled(long bytes, long unit, string suffix) => Decimal((double)bytes / unit) + suffix;
}
