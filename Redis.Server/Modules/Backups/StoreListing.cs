namespace Redis.Server.Modules.Backups;

/// <summary>The files of a store that matter to backups and to the log archive. Unrelated files are left out.</summary>
/// <param name="Archive">The segments and base snapshots.</param>
/// <param name="Names">The backups, the markers of unfinished uploads, and the records of skipped entries.</param>
internal sealed record StoreListing(ArchiveListing Archive, IReadOnlySet<string> Names)
{
    public static StoreListing Empty { get; } = new(ArchiveListing.Empty, new HashSet<string>());

    /// <summary>The names of the backups, the newest first.</summary>
    public IEnumerable<string> Backups => Names.Where(BackupName.IsBackup).OrderDescending(StringComparer.Ordinal);

    /// <param name="store">The store.</param>
    /// <param name="group">The short id of the only group whose archive is needed; null for all.</param>
    /// <exception cref="IOException">The store cannot be listed.</exception>
    public static StoreListing Read(IBackupStore store, string? group = null) => store.List(all =>
    {
        HashSet<string> names = [];
        ArchiveListing archive = ArchiveListing.Sort(Separate(all, names, group)); // also fills the names
        return new StoreListing(archive, names);
    });

    /// <summary>Returns the archive's files, and meanwhile collects the other names of interest.</summary>
    private static IEnumerable<ArchiveName> Separate(IEnumerable<string> all, HashSet<string> others, string? group)
    {
        foreach (string name in all)
        {
            if (ArchiveName.Parse(name) is { } file)
            {
                if (group is null || file.Group == group)
                    yield return file;
            }
            else if (BackupName.IsBackup(name) || BackupName.IsUnfinished(name) || ArchivedSkips.IsSkip(name))
            {
                others.Add(name);
            }
        }
    }
}
