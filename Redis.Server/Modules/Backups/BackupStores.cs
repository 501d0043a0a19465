namespace Redis.Server.Modules.Backups;

/// <summary>Finds out what an operator means by a path.</summary>
internal static class BackupStores
{
    /// <summary>How long a storage program may make no progress.</summary>
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(5);

    /// <summary>A directory, or a program.</summary>
    /// <exception cref="FormatException">There is neither.</exception>
    public static IBackupStore Open(string path, TimeSpan patience, CancellationToken stop) =>
        Directory.Exists(path) ? new BackupDirectory(path)
        : File.Exists(path) ? new BackupProgram(Path.GetFullPath(path), patience, stop)
        : throw new FormatException($"there is no directory or program '{path}'");

    /// <summary>The same, or a single backup's file; then its name is given, too.</summary>
    public static (IBackupStore Store, string? Name) Find(string path, TimeSpan patience,
        CancellationToken stop) =>
        File.Exists(path) && path.EndsWith(BackupName.Extension, StringComparison.Ordinal)
            ? (new BackupDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!), Path.GetFileName(path))
            : (Open(path, patience, stop), null);
}
