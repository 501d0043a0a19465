using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Raft.Storage.Serialization;
using static Raft.Storage.AspNetCore.PageHtml;

namespace Raft.Storage.AspNetCore;

/// <summary>The views of a table's rows, and of one row.</summary>
internal static class RowViews
{
    public const int PageSize = 50;

    // A larger value is neither parsed nor editable. Its form would come near the 4 MiB that a field may have.
    private const int MaxValueBytes = 256 * 1024;

    // Indentation multiplies the size of a deep value, so one that grows beyond this stays compact.
    private const int MaxIndentedBytes = 4 * MaxValueBytes;
    private const int MaxShownBytes = 16 * 1024;

    public static string NameOf(string text) => text.Length == 0 ? "(empty)" : Excerpt(text);

    public static void AddRows(PageHtml html, RaftTransaction tx, string table, string prefix, string? from)
    {
        string? first = from is null ? null : KeyLinks.Resolve(tx, table, from) ?? KeyLinks.BeginningOf(from);
        RaftRow[] rows = [.. tx.ScanRows(table, prefix, first).Take(PageSize + 1)];
        html.Add($"""
            <h1>Table {NameOf(table)}</h1>
            <form><input type="hidden" name="table" value="{table}"><label for="prefix">Keys that begin with</label>
            <input type="search" id="prefix" name="prefix" value="{prefix}"><button>Find</button></form>
            """);
        if (rows.Length == 0)
        {
            html.Add($"<p>There are no such rows.</p>");
            return;
        }

        html.Add($"<table><tr><th>key<th>value");
        foreach (RaftRow row in rows.Take(PageSize))
        {
            string link = LinkTo(("table", table), ("key", KeyLinks.Shorten(row.Key)));
            html.Add($"""<tr><td><a href="{link}">{NameOf(row.Key)}</a><td><code>{Preview(row, 200)}</code>""");
        }

        html.Add($"</table>");
        if (rows.Length > PageSize)
        {
            string next = LinkTo(("table", table), ("prefix", prefix), ("from", KeyLinks.Shorten(rows[^1].Key)));
            html.Add($"""<p><a href="{next}">More rows</a></p>""");
        }
    }

    public static void AddRow(PageHtml html, RaftTransaction tx, string table, string link, bool allowsWrites)
    {
        RaftRow? row = KeyLinks.Resolve(tx, table, link) is { } key ? tx.GetRow(table, key) : null;
        html.Add($"""<h1><a href="{LinkTo(("table", table))}">{NameOf(table)}</a> / {NameOf(row?.Key ?? link)}</h1>""");
        if (row is null)
        {
            html.Add($"<p>There is no such row.</p>");
            return;
        }

        string version = row.Version.ToString(CultureInfo.InvariantCulture);
        html.Add($"<p>Version {version} has {row.Bytes.Length:N0} bytes.");
        if (row.ExpiresAt is { } expiry)
            html.Add($"It expires at {expiry}.");

        string? json = JsonOf(row) is { } compact ? Indent(compact) : null;
        if (json is null)
        {
            string reason = row.Bytes.Length > MaxValueBytes ? "too large to be shown whole" : "not stored as JSON";
            html.Add($"The value is {reason}.");
        }

        bool isEditable = allowsWrites && json is not null;
        if (isEditable && tx.Tables.Find(table) is null)
            html.Add($"""<span class="problem">This node has not used the table, so it cannot check an edit.</span>""");

        html.Add($"</p>");
        if (isEditable)
            AddEditor(html, json!, version);
        else
            html.Add($"<pre>{json ?? Preview(row, MaxShownBytes)}</pre>");

        if (allowsWrites)
        {
            html.Add($"""
                <form method="post"><input type="hidden" name="version" value="{version}">
                <label><input type="checkbox" required> I mean to remove this row</label>
                <button name="action" value="remove">Remove</button></form>
                """);
        }
    }

    public static void AddEditor(PageHtml html, string json, string version) => html.Add($"""
        <form method="post"><input type="hidden" name="version" value="{version}">
        <textarea name="json" aria-label="Value" spellcheck="false" autocapitalize="off">{json}</textarea>
        <button name="action" value="save">Save</button></form>
        """);

    public static void AddRefusedText(PageHtml html, string? json)
    {
        if (json is not null)
            html.Add($"<p>You have sent:</p><pre>{json}</pre>");
    }

    /// <summary>The beginning of a value: its JSON, or else its bytes as text or in hexadecimal.</summary>
    public static string Preview(RaftRow row, int length)
    {
        if (JsonOf(row) is { } json)
            return Excerpt(json, length);

        ReadOnlySpan<byte> bytes = row.Bytes.Span;
        char[] text = new char[length + 2];
        OperationStatus status = Utf8.ToUtf16(bytes, text, out _, out int count, replaceInvalidSequences: false);
        return status == OperationStatus.InvalidData
            ? Excerpt($"0x{Convert.ToHexString(bytes[..Math.Min(bytes.Length, length)])}", length)
            : Excerpt(text.AsSpan(0, count), length);
    }

    private static string? JsonOf(RaftRow row) => row.Bytes.Length > MaxValueBytes ? null : row.Json;

    private static string Indent(string json)
    {
        ArrayBufferWriter<byte> bytes = new();
        using (Utf8JsonWriter writer = new(bytes, ImageWriter.Options with { Indented = true }))
            JsonElement.Parse(json, ImageFormat.AnyDepth).WriteTo(writer);

        return bytes.WrittenCount > MaxIndentedBytes ? json : Encoding.UTF8.GetString(bytes.WrittenSpan);
    }
}
