using System.Globalization;
using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;

namespace Raft.Storage.AspNetCore;

/// <summary>Builds one page. Only the literal parts of an interpolated string are markup, and all else is text.
/// </summary>
internal sealed class PageHtml
{
    private const string Style = """
        :root { color-scheme: light dark; font: 15px/1.45 system-ui, sans-serif; --line: #8885; }
        body { max-width: 70rem; margin: 0 auto; padding: 0 1rem 2rem; overflow-wrap: anywhere; }
        nav { padding: .8rem 0; border-bottom: 1px solid var(--line); }
        h1 { font-size: 1.4rem; }
        h2 { font-size: 1.1rem; margin: 1.8rem 0 .4rem; }
        table { width: 100%; border-collapse: collapse; }
        th, td { padding: .4rem .6rem .4rem 0; text-align: left; vertical-align: top; }
        tr { border-bottom: 1px solid var(--line); }
        th, .number { overflow-wrap: normal; }
        th, small { color: light-dark(#555, #aaa); font-size: .85rem; font-weight: normal; }
        td:first-child { min-width: 7.5rem; }
        .number { padding-left: .6rem; text-align: right; white-space: nowrap; font-variant-numeric: tabular-nums; }
        .problem { color: light-dark(#b3261e, #ffb4ab); }
        code, pre, textarea { font: .85rem/1.45 ui-monospace, monospace; white-space: pre-wrap; }
        article { border-bottom: 1px solid var(--line); padding-bottom: .6rem; }
        form { display: flex; flex-wrap: wrap; gap: .5rem; align-items: center; margin: .8rem 0; }
        input, button { font: inherit; padding: .4rem .7rem; }
        input[type=search] { flex: 1; min-width: 0; }
        textarea { width: 100%; box-sizing: border-box; min-height: 6rem; field-sizing: content; }
        """;

    private readonly StringBuilder _text = new();

    /// <summary>Allows the one style sheet and the page's own forms, and no script or frame.</summary>
    public static string SecurityPolicy { get; } = $"default-src 'none'; style-src 'sha256-{SheetHash}'; "
        + "form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

    // A browser hashes the sheet after it has normalized the line endings.
    private static string Sheet => Style.ReplaceLineEndings("\n");

    private static string SheetHash => Convert.ToBase64String(SHA256.HashData(Encoding.UTF8.GetBytes(Sheet)));

    /// <summary>Shortens a text, and makes its control characters visible.</summary>
    public static string Excerpt(ReadOnlySpan<char> text, int length = 200)
    {
        const int controlPictures = 0x2400;
        char[] shown = text[..Math.Min(text.Length, length)].ToArray();
        foreach (ref char letter in shown.AsSpan())
            letter = letter < ' ' ? (char)(controlPictures + letter) : letter;

        return new string(shown) + (text.Length > length ? "…" : "");
    }

    /// <summary>A link that has only a query, and so holds under any path base or proxy. Nulls are left out.</summary>
    public static string LinkTo(params (string Name, string? Value)[] query) => "?" + string.Join('&', query
        .Where(part => part.Value is not null).Select(part => $"{part.Name}={Uri.EscapeDataString(part.Value!)}"));

    public void Add(Markup markup) => _text.Append(markup.Text).Append('\n');

    public string ToDocument(string title) => $"""
        <!DOCTYPE html>
        <html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
        <title>{WebUtility.HtmlEncode(title)}</title><style>{Sheet}</style></head>
        <body><nav><a href="?">{WebUtility.HtmlEncode(title)}</a></nav><main>
        {_text}</main></body></html>
        """;

    /// <summary>Encodes each interpolated value. Attributes must be quoted.</summary>
    [InterpolatedStringHandler]
    internal readonly struct Markup(int literalLength, int formattedCount)
    {
        public StringBuilder Text { get; } = new(literalLength + (16 * formattedCount));

        public void AppendLiteral(string markup) => Text.Append(markup);

        public void AppendFormatted(string? text) => Text.Append(WebUtility.HtmlEncode(text));

        public void AppendFormatted(long number, string? format = null) =>
            Text.Append(number.ToString(format, CultureInfo.InvariantCulture));

        public void AppendFormatted(DateTimeOffset time) =>
            Text.Append(time.UtcDateTime.ToString("yyyy-MM-dd HH:mm:ss 'UTC'", CultureInfo.InvariantCulture));
    }
}
