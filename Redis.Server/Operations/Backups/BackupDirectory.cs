using Raft.Storage;

namespace Redis.Server.Operations;

/// <summary>Backups as files in a directory. Whatever interrupts the writing, none is there under its name then.</summary>
internal sealed class BackupDirectory(string directory) : IBackupStore
{
    private const string Unfinished = ".unfinished";

    // Nobody writes a file that has not grown for so long.
    private static readonly TimeSpan LeftBehind = TimeSpan.FromHours(1);

    public IReadOnlyList<string> List() => Attempt(() => new PosixDisk().List(directory));

    public void Put(string name, Action<Stream> write, Action<Stream> check)
    {
        string path = Path.Combine(directory, name);
        string unfinished = path + Unfinished;
        RemoveLeftBehind();
        try
        {
            Attempt(() =>
            {
                using (FileStream file = Create(unfinished))
                {
                    write(file);
                    FileSync.Sync(file);
                }

                using (FileStream file = File.OpenRead(unfinished))
                    check(file);

                File.Move(unfinished, path, overwrite: true);
                new PosixDisk().SyncDirectory(directory);
                return true;
            });
        }
        finally
        {
            File.Delete(unfinished);
        }
    }

    public void Read(string name, Action<Stream> read) => Attempt(() =>
    {
        using FileStream file = File.OpenRead(Path.Combine(directory, name));
        read(file);
        return true;
    });

    public void Delete(string name) => Attempt(() =>
    {
        File.Delete(Path.Combine(directory, name));
        return true;
    });

    /// <summary>It has all data, and what passwords are checked by.</summary>
    private static FileStream Create(string path)
    {
        FileStreamOptions options = new() { Mode = FileMode.Create, Access = FileAccess.Write, Share = FileShare.Read };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;

        return new FileStream(path, options);
    }

    private static T Attempt<T>(Func<T> action)
    {
        try
        {
            return action();
        }
        catch (UnauthorizedAccessException exception)
        {
            throw new IOException(exception.Message, exception);
        }
    }

    private void RemoveLeftBehind()
    {
        foreach (string name in List().Where(name => name.EndsWith(Unfinished, StringComparison.Ordinal)))
        {
            FileInfo file = new(Path.Combine(directory, name));
            if (DateTime.UtcNow - file.LastWriteTimeUtc > LeftBehind)
                Delete(name);
        }
    }
}
