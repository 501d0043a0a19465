using Raft.Storage;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Stores backup files in a directory. A file is written under a temporary name, and renamed only after it is synced
/// and verified. An interruption therefore never leaves a partial file under the final name.
/// </summary>
internal sealed class BackupDirectory(string directory) : IBackupStore
{
    // An unfinished file that has not changed for this long was abandoned by its writer.
    private static readonly TimeSpan AbandonedAfter = TimeSpan.FromHours(1);

    /// <summary>Makes a file's content durable. Tests replace it to see what a power cut would leave.</summary>
    public Action<FileStream> SyncFile { get; init; } = FileSync.Sync;

    /// <summary>Makes a directory's names durable. Tests replace it likewise.</summary>
    public Action<string> SyncDirectory { get; init; } = new PosixDisk().SyncDirectory;

    public bool IsAtomic => true;

    public long? FreeBytes => DiskSpace.FreeBytes(directory) is >= 0 and long free ? free : null;

    public T List<T>(Func<IEnumerable<string>, T> read) => WithIoErrors(() => read(Names("*")));

    public void Put(string name, Action<Stream> write, Action<Stream> check)
    {
        string path = Path.Combine(directory, name);
        string unfinished = path + BackupName.Unfinished;
        RemoveAbandoned();
        WithIoErrors(() =>
        {
            // Created outside the try block: if the file exists already, another process is writing it, and the catch
            // block must not delete it.
            FileStream file = Reserve(name);
            string written = unfinished;
            try
            {
                using (ReadBack readBack = new(unfinished, check))
                {
                    using (file)
                    {
                        using SyncingStream synced = new(file, readBack.OnSynced);
                        write(synced);
                        SyncFile(file);
                    }

                    readBack.Finish();
                }

                File.Move(unfinished, path);
                written = path;
                SyncDirectory(directory);
                return true; // unused, but WithIoErrors needs a result
            }
            catch
            {
                File.Delete(written);
                throw;
            }
        });
    }

    public void ReadStart(string name, Action<Stream> read) => Read(name, read);

    public void Read(string name, Action<Stream> read) => WithIoErrors(() =>
    {
        using FileStream file = File.OpenRead(Path.Combine(directory, name));
        read(file);
        return true; // unused, but WithIoErrors needs a result
    });

    public void Delete(string name) => WithIoErrors(() =>
    {
        string path = Path.Combine(directory, name);

        // An interrupted gradual deletion leaves an unfinished file. RemoveAbandoned cleans that up only for backups
        // and archive files, so other files are deleted at once.
        bool isBackupOrArchiveFile = BackupName.IsUnfinished(name + BackupName.Unfinished);
        if (isBackupOrArchiveFile)
            FileSync.DeleteGradually(path, path + BackupName.Unfinished);
        else
            File.Delete(path);

        return true; // unused, but WithIoErrors needs a result
    });

    /// <summary>
    /// Creates a file that only its owner can read, because it holds all data and the password hashes.
    /// </summary>
    private static FileStream Create(string path)
    {
        FileStreamOptions options = new() { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;

        return new FileStream(path, options);
    }

    /// <summary>Reports a permission error as an IOException, like all other failures of a store.</summary>
    private static T WithIoErrors<T>(Func<T> action)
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

    /// <summary>Creates the unfinished file, which keeps other processes from using the name.</summary>
    private FileStream Reserve(string name)
    {
        string path = Path.Combine(directory, name);
        string unfinished = path + BackupName.Unfinished;
        FileStream file;
        try
        {
            file = Create(unfinished);
        }
        catch (IOException) when (File.Exists(unfinished) || File.Exists(path))
        {
            throw new NameTakenException(name);
        }

        if (!File.Exists(path))
            return file;

        file.Dispose();
        File.Delete(unfinished);
        throw new NameTakenException(name);
    }

    private IEnumerable<string> Names(string pattern) =>
        Directory.EnumerateFiles(directory, pattern).Select(path => Path.GetFileName(path));

    private void RemoveAbandoned()
    {
        foreach (string name in WithIoErrors(
            () => Names("*" + BackupName.Unfinished).Where(BackupName.IsUnfinished).ToList()))
        {
            FileInfo file = new(Path.Combine(directory, name));
            if (Platform.UtcNow.UtcDateTime - file.LastWriteTimeUtc > AbandonedAfter)
                Delete(name);
        }
    }

    /// <summary>
    /// Syncs in small steps. The directory may share a device with a node's log, whose syncs wait for all writes that
    /// are queued before them.
    /// </summary>
    private sealed class SyncingStream(FileStream file, Action<long> onSynced) : StreamBase
    {
        private const int MaxUnsyncedBytes = 4 * 1024 * 1024;

        private int _unsynced;

        public override bool CanRead => false;

        public override bool CanWrite => true;

        public override void Write(ReadOnlySpan<byte> buffer)
        {
            while (!buffer.IsEmpty)
            {
                int count = Math.Min(buffer.Length, MaxUnsyncedBytes - _unsynced);
                file.Write(buffer[..count]);
                buffer = buffer[count..];
                _unsynced = (_unsynced + count) % MaxUnsyncedBytes;
                if (_unsynced == 0)
                {
                    FileSync.Sync(file);
                    onSynced(file.Position);
                }
            }
        }
    }
}
