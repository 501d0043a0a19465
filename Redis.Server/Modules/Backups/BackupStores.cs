namespace Redis.Server.Modules.Backups;

/// <summary>
/// Opens the backup store that a path names. A store is a directory, or a storage program: an operator's executable
/// that implements put, get, list and delete.
/// </summary>
internal static class BackupStores
{
    /// <summary>How long a storage program may run without progress.</summary>
    public static readonly TimeSpan DefaultTimeout = TimeSpan.FromMinutes(5);

    // How operating systems and storage services word a lack of space.
    private static readonly string[] FullPhrases =
    [
        "no space", "not enough space", "disk full", "disk quota", "storage quota", "storagequota", "bucket quota",
        "storagefull", "insufficient storage",
    ];

    /// <summary>Whether a write has failed for lack of space, as opposed to an outage.</summary>
    public static bool IsFull(IOException failure) =>
        Array.Exists(FullPhrases, phrase => failure.Message.Contains(phrase, StringComparison.OrdinalIgnoreCase));

    /// <summary>The size of a file. A storage program does not report sizes, so it has to send the file.</summary>
    /// <exception cref="IOException">The file cannot be read.</exception>
    public static long SizeOf(this IBackupStore store, string name)
    {
        long size = 0;
        store.Read(name, stream =>
        {
            // A seekable stream knows its length. It is given an empty buffer, which ends the loop at once.
            size = stream.CanSeek ? stream.Length : 0;
            byte[] buffer = stream.CanSeek ? [] : new byte[64 * 1024];
            while (stream.Read(buffer) is > 0 and int count)
                size += count;
        });
        return size;
    }

    /// <summary>Opens a directory or a storage program.</summary>
    /// <exception cref="FormatException">The path does not exist.</exception>
    public static IBackupStore Open(string path, TimeSpan timeout, CancellationToken stop)
    {
        if (Directory.Exists(path))
            return new BackupDirectory(path);
        if (File.Exists(path))
            return new BackupProgram(Path.GetFullPath(path), timeout, stop);

        throw new FormatException($"there is no directory or program '{path}'");
    }

    /// <summary>
    /// Like <see cref="Open"/>, but the path may also be a single backup file. The result is then the file's directory
    /// and the file's name. Otherwise Name is null.
    /// </summary>
    public static (IBackupStore Store, string? Name) Find(string path, TimeSpan timeout,
        CancellationToken stop) =>
        File.Exists(path) && path.EndsWith(BackupName.Extension, StringComparison.Ordinal)
            ? (new BackupDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!), Path.GetFileName(path))
            : (Open(path, timeout, stop), null);
}
