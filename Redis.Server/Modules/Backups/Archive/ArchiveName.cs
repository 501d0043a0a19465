using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The name of a file in the log archive, which serves point-in-time restores. A segment (a range of log entries) is
/// named <c>archive-GROUP-FIRST-LAST-FROM-TO-TERM.log</c>. A base (a snapshot that a replay can start from) ends in
/// <c>.rdb</c> instead. Restores and retention are planned from the names alone.
/// </summary>
/// <param name="Group">The first characters of the Raft group's id.</param>
/// <param name="First">The index of the first entry; for a base, the same as <paramref name="Last"/>.</param>
/// <param name="Last">The index of the last entry.</param>
/// <param name="From">The timestamp of the first entry, in Unix milliseconds.</param>
/// <param name="To">The timestamp of the last entry.</param>
/// <param name="Term">
/// The term of the leader that wrote the file. It keeps the names of different leaders distinct: a deposed leader may
/// still be uploading, and must never overwrite or delete a file of its successor.
/// </param>
/// <param name="IsBase">Whether the file is a snapshot.</param>
internal sealed record ArchiveName(string Group, long First, long Last, long From, long To, long Term, bool IsBase)
{
    private const string TimeFormat = "yyyyMMdd'T'HHmmssfff'Z'";

    /// <summary>Parses a file name. Returns null if it is not the name of an archive file.</summary>
    public static ArchiveName? Parse(string name)
    {
        string[] parts = name.Split('-', '.');
        if (parts is not ["archive", { Length: BackupName.ShortIdLength } group, _, _, _, _, _, var extension])
            return null;
        if (Number(parts[2]) is not { } first || Number(parts[3]) is not { } last || Number(parts[6]) is not { } term)
            return null;
        if (Time(parts[4]) is not { } from || Time(parts[5]) is not { } to)
            return null;

        ArchiveName parsed = new(group, first, last, from, to, term, IsBase: extension == "rdb");
        return parsed.ToString() == name ? parsed : null; // refuses any other extension, separator or padding
    }

    public override string ToString() => string.Create(CultureInfo.InvariantCulture,
        $"archive-{Group}-{First:D12}-{Last:D12}-{Text(From)}-{Text(To)}-{Term}.{(IsBase ? "rdb" : "log")}");

    private static string Text(long time) =>
        DateTimeOffset.FromUnixTimeMilliseconds(time).ToString(TimeFormat, CultureInfo.InvariantCulture);

    private static long? Number(string text) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;

    private static long? Time(string text) => DateTimeOffset.TryParseExact(
        text, TimeFormat, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out DateTimeOffset time)
        ? time.ToUnixTimeMilliseconds() : null;
}
