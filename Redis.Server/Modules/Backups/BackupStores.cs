namespace Redis.Server.Modules.Backups;

/// <summary>Opens the store that a path names.</summary>
internal static class BackupStores
{
    /// <summary>How long a storage program may make no progress.</summary>
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(5);

    /// <summary>Opens a directory or a storage program.</summary>
    /// <exception cref="FormatException">The path does not exist.</exception>
    public static IBackupStore Open(string path, TimeSpan timeout, CancellationToken stop) =>
        Directory.Exists(path) ? new BackupDirectory(path)
        : File.Exists(path) ? new BackupProgram(Path.GetFullPath(path), timeout, stop)
        : throw new FormatException($"there is no directory or program '{path}'");

    /// <summary>Like <see cref="Open"/>, but also accepts the file of one backup, and then returns its name.</summary>
    public static (IBackupStore Store, string? Name) Find(string path, TimeSpan timeout,
        CancellationToken stop) =>
        File.Exists(path) && path.EndsWith(BackupName.Extension, StringComparison.Ordinal)
            ? (new BackupDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!), Path.GetFileName(path))
            : (Open(path, timeout, stop), null);
}
