using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The target of a point-in-time recovery: the log entries up to a timestamp, or those before an index. The unused
/// limit is long.MaxValue, and <see cref="Latest"/> uses neither.
/// </summary>
/// <param name="MaxTime">The latest timestamp that is included.</param>
/// <param name="MaxIndex">The highest index that is included.</param>
internal sealed record RecoveryTarget(long MaxTime, long MaxIndex)
{
    /// <summary>Everything that the sources have.</summary>
    public static RecoveryTarget Latest { get; } = new(long.MaxValue, long.MaxValue);

    public bool IsLatest => this == Latest;

    public bool IsIndex => MaxIndex < long.MaxValue;

    public static RecoveryTarget Until(long time) => new(time, long.MaxValue);

    public static RecoveryTarget Before(long index) => new(long.MaxValue, index - 1);

    /// <summary>Parses the value of --until: a time, or "latest", which is later than any.</summary>
    /// <exception cref="FormatException">The text is neither.</exception>
    public static long ParseLimit(string text) =>
        text.Trim().Equals("latest", StringComparison.OrdinalIgnoreCase) ? long.MaxValue : ParseTime(text);

    /// <summary>
    /// Parses a date and time into Unix milliseconds. Accepts ISO 8601, and the formats of the command-line tools, of
    /// file names and of the server's log. The default zone is UTC, except for the log, which prints local time.
    /// </summary>
    /// <exception cref="FormatException">The text is in none of these formats.</exception>
    public static long ParseTime(string text)
    {
        return BackupName.TimeOf(text.Trim())
            ?? Parse(["yyyy-MM-dd'T'", "yyyy-MM-dd "], ["HH:mm", "HH:mm:ss.FFFFFFF"], DateTimeStyles.AssumeUniversal)
            ?? Parse(["yyyyMMdd'T'"], ["HHmmss", "HHmmssfff"], DateTimeStyles.AssumeUniversal)
            ?? Parse(["d MMM yyyy "], ["HH:mm", "HH:mm:ss.FFFFFFF"], DateTimeStyles.AssumeLocal)
            ?? throw new FormatException(
                "expected a date and time such as 2026-07-31T14:02:59Z, 20260731T140259Z or \"31 Jul 2026 14:02:59\"");

        long? Parse(string[] dates, string[] times, DateTimeStyles defaultZone)
        {
            string[] formats =
                [.. from date in dates
                    from time in times
                    from zone in (string[])["K", " K"]
                    select $"{date}{time}{zone}"];
            return DateTimeOffset.TryParseExact(text.Trim().Replace(" UTC", "Z", StringComparison.Ordinal), formats,
                CultureInfo.InvariantCulture, defaultZone, out DateTimeOffset parsed)
                ? parsed.ToUnixTimeMilliseconds() : null;
        }
    }

    /// <summary>Whether the restored state includes this entry.</summary>
    public bool Includes(long index, long time) => index <= MaxIndex && time <= MaxTime;

    /// <summary>Whether a log that ends with this entry is long enough to reach the target.</summary>
    public bool IsReachedBy(long index, long time) => index >= MaxIndex || time >= MaxTime;

    public override string ToString()
    {
        if (IsLatest)
            return "the end of its log";

        return IsIndex ? $"entry {MaxIndex}" : LogPoint.Format(MaxTime);
    }
}
