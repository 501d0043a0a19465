using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Names of backups, such as redis-raft-20260731T041500Z-139d2eae.tar. The time makes the names sort by age. It is
/// followed by the short id of the cluster's first Raft group, so that clusters never overwrite each other's backups.
/// Release 0.2.0 wrote only the time.
/// </summary>
internal static class BackupName
{
    /// <summary>The length of a short id, which is the beginning of a group's id.</summary>
    public const int ShortIdLength = 8;

    public const string Extension = ".tar";

    /// <summary>
    /// The suffix of a file that is still being written. Some backup stores cannot rename files. They upload under the
    /// final name, and keep an empty file with this suffix next to it until the upload is complete.
    /// </summary>
    public const string Unfinished = ".unfinished";

    /// <summary>The suffix of an empty file beside a backup that does not load.</summary>
    public const string Failed = ".failed";

    private const string Prefix = "redis-raft-";

    public static string ShortId(string groupId) => groupId[..ShortIdLength];

    /// <summary>Whether an id that an operator has typed, in full or abbreviated, matches this short id.</summary>
    public static bool Matches(string shortId, string prefix) =>
        shortId.StartsWith(prefix[..Math.Min(prefix.Length, ShortIdLength)], StringComparison.OrdinalIgnoreCase);

    public static string Create(DateTimeOffset time, string groupId) => string.Create(CultureInfo.InvariantCulture,
        $"{Prefix}{time.UtcDateTime:yyyyMMdd'T'HHmmss'Z'}-{ShortId(groupId)}{Extension}");

    public static bool IsBackup(string name) =>
        name.StartsWith(Prefix, StringComparison.Ordinal) && name.EndsWith(Extension, StringComparison.Ordinal);

    public static bool IsFailureMarker(string name) =>
        name.EndsWith(Failed, StringComparison.Ordinal) && IsBackup(name[..^Failed.Length]);

    public static bool IsUnfinished(string name)
    {
        if (!name.EndsWith(Unfinished, StringComparison.Ordinal))
            return false;
        string target = name[..^Unfinished.Length];
        return IsBackup(target) || IsFailureMarker(target) || ArchiveName.Parse(target) is not null;
    }

    /// <summary>The time in a backup's name, in Unix milliseconds, or null if the name has none.</summary>
    public static long? TimeOf(string name)
    {
        if (!IsBackup(name))
            return null;

        bool isValid = DateTimeOffset.TryParseExact(PartsOf(name)[0], "yyyyMMdd'T'HHmmss'Z'",
            CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out DateTimeOffset time);
        return isValid ? time.ToUnixTimeMilliseconds() : null;
    }

    /// <summary>The short id in a backup's name, or null if the name has none.</summary>
    public static string? GroupOf(string name)
    {
        if (PartsOf(name) is not [var time, var group] || !time.EndsWith('Z'))
            return null;

        return group.Length == ShortIdLength && group.All(char.IsAsciiHexDigitLower) ? group : null;
    }

    private static string[] PartsOf(string name) => name[Prefix.Length..^Extension.Length].Split('-');
}
