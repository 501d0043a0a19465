namespace Redis.Server.Modules.Backups;

/// <summary>The files of a store that matter to backups and to the log archive. Unrelated files are left out.</summary>
/// <param name="Archive">The log archive's files: runs of log entries, and snapshots to replay them on.</param>
/// <param name="Names">Backups, and the files that mark them as unfinished or failed, or a log entry as skipped.</param>
internal sealed record StoreListing(ArchiveListing Archive, IReadOnlySet<string> Names)
{
    public static StoreListing Empty { get; } = new(ArchiveListing.Empty, new HashSet<string>());

    /// <summary>The names of the backups, the newest first.</summary>
    public IEnumerable<string> Backups => Names.Where(BackupName.IsBackup).OrderDescending(StringComparer.Ordinal);

    public bool HasFailed(string backup) => Names.Contains(backup + BackupName.Failed);

    /// <param name="store">The store.</param>
    /// <param name="group">The short id of the only group whose archive is needed; null for all.</param>
    /// <exception cref="IOException">The store cannot be listed.</exception>
    public static StoreListing Read(IBackupStore store, string? group = null) => store.List(all =>
    {
        HashSet<string> names = [];
        ArchiveListing archive = ArchiveListing.Sort(Separate(all, names, group)); // also fills the names
        return new StoreListing(archive, names);
    });

    /// <summary>
    /// Yields the archive's files, and adds the other relevant names to the set while it is enumerated. One pass does
    /// both, because a store's listing can be enumerated only once.
    /// </summary>
    private static IEnumerable<ArchiveName> Separate(IEnumerable<string> all, HashSet<string> others, string? group)
    {
        foreach (string name in all)
        {
            if (ArchiveName.Parse(name) is { } file)
            {
                if (group is null || file.Group == group)
                    yield return file;
            }
            else if (BackupName.IsBackup(name) || BackupName.IsUnfinished(name)
                || BackupName.IsFailureMarker(name) || ArchivedSkips.IsSkip(name))
            {
                others.Add(name);
            }
        }
    }
}
