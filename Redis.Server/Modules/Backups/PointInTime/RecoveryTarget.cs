using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>The moment to restore: the entries up to a timestamp, or those before an index.</summary>
/// <param name="MaxTime">The latest timestamp that is included.</param>
/// <param name="MaxIndex">The highest index that is included.</param>
internal sealed record RecoveryTarget(long MaxTime, long MaxIndex)
{
    public bool IsIndex => MaxIndex < long.MaxValue;

    public static RecoveryTarget Until(long time) => new(time, long.MaxValue);

    public static RecoveryTarget Before(long index) => new(long.MaxValue, index - 1);

    /// <summary>Parses an ISO 8601 date and time, or one that a subcommand printed. The default zone is UTC.</summary>
    /// <exception cref="FormatException">The text is neither.</exception>
    public static long ParseTime(string text)
    {
        string[] formats =
            [.. from separator in (string[])["'T'", " "]
                from time in (string[])["HH:mm", "HH:mm:ss.FFFFFFF"]
                from zone in (string[])["K", " K", " 'UTC'"]
                select $"yyyy-MM-dd{separator}{time}{zone}"];
        return DateTimeOffset.TryParseExact(text.Trim(), formats, CultureInfo.InvariantCulture,
            DateTimeStyles.AssumeUniversal, out DateTimeOffset parsed)
            ? parsed.ToUnixTimeMilliseconds()
            : throw new FormatException("expected a date and time such as 2026-07-31T14:02:59Z");
    }

    /// <summary>Whether the restored state includes this entry.</summary>
    public bool Includes(long index, long time) => index <= MaxIndex && time <= MaxTime;

    /// <summary>Whether a log that ends with this entry lacks nothing that the target includes.</summary>
    public bool IsReachedBy(long index, long time) => index >= MaxIndex || time >= MaxTime;

    public override string ToString() => IsIndex ? $"entry {MaxIndex}" : LogPoint.Format(MaxTime);
}
