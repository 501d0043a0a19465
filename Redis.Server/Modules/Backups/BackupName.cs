using System.Globalization;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Names of backups, such as redis-raft-20260731T041500Z-139d2eae.tar: the time, by which they sort, and the first
/// group of the cluster, so that clusters never overwrite each other's backups. Release 0.2.0 wrote only the time.
/// </summary>
internal static class BackupName
{
    /// <summary>The length of a group's short id.</summary>
    public const int ShortIdLength = 8;

    public const string Extension = ".tar";

    /// <summary>
    /// The suffix of a file that is still being written. A store that cannot rename files instead keeps an empty marker
    /// file with this suffix during the upload.
    /// </summary>
    public const string Unfinished = ".unfinished";

    private const string Prefix = "redis-raft-";

    public static string ShortId(string groupId) => groupId[..ShortIdLength];

    /// <summary>Whether an operator's text, which is a prefix of an id, selects the group with this short id.</summary>
    public static bool Matches(string shortId, string prefix) =>
        shortId.StartsWith(prefix[..Math.Min(prefix.Length, ShortIdLength)], StringComparison.OrdinalIgnoreCase);

    public static string Create(DateTimeOffset time, string groupId) => string.Create(CultureInfo.InvariantCulture,
        $"{Prefix}{time.UtcDateTime:yyyyMMdd'T'HHmmss'Z'}-{ShortId(groupId)}{Extension}");

    public static bool IsBackup(string name) =>
        name.StartsWith(Prefix, StringComparison.Ordinal) && name.EndsWith(Extension, StringComparison.Ordinal);

    public static bool IsUnfinished(string name) =>
        name.EndsWith(Unfinished, StringComparison.Ordinal) && name[..^Unfinished.Length] is var target
        && (IsBackup(target) || ArchiveName.Parse(target) is not null);

    /// <summary>The group in a backup's name, or null.</summary>
    public static string? GroupOf(string name) =>
        name[Prefix.Length..^Extension.Length].Split('-') is [[.., 'Z'], { Length: ShortIdLength } group]
            && group.All(char.IsAsciiHexDigitLower) ? group : null;
}
