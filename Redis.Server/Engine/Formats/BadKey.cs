using System.Globalization;
using System.Text;

namespace Redis.Server.Engine.Formats;

/// <summary>A key of an RDB file that cannot be loaded.</summary>
internal sealed record BadKey(byte[] Name, int Database, string Reason)
{
    private const int MaxShownBytes = 256;

    /// <summary>Describes the key with redis-cli's escapes, so that no control character reaches a terminal.</summary>
    public static string Describe(ReadOnlySpan<byte> name, int database)
    {
        StringBuilder text = new();
        ReadOnlySpan<byte> shown = name[..Math.Min(name.Length, MaxShownBytes)];
        foreach (byte value in shown)
        {
            if (value is < 0x20 or > 0x7e)
                text.Append(CultureInfo.InvariantCulture, $"\\x{value:x2}");
            else
                text.Append(value is (byte)'"' or (byte)'\\' ? "\\" : "").Append((char)value);
        }

        bool isPlain = text.Length == shown.Length && !shown.Contains((byte)'\'');
        char quote = isPlain ? '\'' : '"';
        string more = shown.Length < name.Length ? "..." : "";
        return string.Create(CultureInfo.InvariantCulture, $"key {quote}{text}{quote}{more} in database {database}");
    }

    public override string ToString() => $"{Describe(Name, Database)} cannot be loaded: {Reason}";
}
