using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The target of a point-in-time recovery: the log entries up to a timestamp, or those before an index. The unused
/// limit is long.MaxValue.
/// </summary>
/// <param name="MaxTime">The latest timestamp that is included.</param>
/// <param name="MaxIndex">The highest index that is included.</param>
internal sealed record RecoveryTarget(long MaxTime, long MaxIndex)
{
    public bool IsIndex => MaxIndex < long.MaxValue;

    public static RecoveryTarget Until(long time) => new(time, long.MaxValue);

    public static RecoveryTarget Before(long index) => new(long.MaxValue, index - 1);

    /// <summary>
    /// Parses a date and time into Unix milliseconds. Accepts ISO 8601, and the format that the command-line tools
    /// print. The default zone is UTC.
    /// </summary>
    // <exception cref="FormatException">The text is in neither format.</exception>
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

    /// <summary>Whether a log that ends with this entry is long enough to reach the target.</summary>
    public bool IsReachedBy(long index, long time) => index >= MaxIndex || time >= MaxTime;

    public override string ToString() => IsIndex ? $"entry {MaxIndex}" : LogPoint.Format(MaxTime);
}
