using Raft.Storage.Disk;

namespace Raft.Storage;

/// <summary>The directory that one node keeps its files in, locked against other processes while it is open.</summary>
public sealed class DataDirectory : IDisposable
{
    /// <summary>Name of the lock file.</summary>
    internal const string LockName = "raft.lock";

    /// <summary>The suffix of a file while <see cref="Replace"/> writes it. A crash may leave it behind.</summary>
    internal const string TemporarySuffix = ".tmp";

    private readonly IDisposable _lock;

    private DataDirectory(string path, IDisk disk, IDisposable held)
    {
        Path = path;
        Disk = disk;
        _lock = held;
    }

    /// <summary>Full path.</summary>
    public string Path { get; }

    /// <summary>The disk that its files are on.</summary>
    internal IDisk Disk { get; }

    internal DiskLoad Load { get; } = new();

    /// <summary>Creates the directory if it is missing, and locks it.</summary>
    /// <exception cref="DataDirectoryLockedException">Another process holds the lock.</exception>
    /// <exception cref="StorageException">It cannot be created or written.</exception>
    public static DataDirectory Open(string path, IDisk disk)
    {
        string full = System.IO.Path.GetFullPath(path);
        try
        {
            disk.CreateDirectory(full);
            IDisposable held = disk.Lock(System.IO.Path.Combine(full, LockName))
                ?? throw new DataDirectoryLockedException(full);
            disk.SyncDirectory(full); // a killed process may have renamed a file without syncing the directory
            return new DataDirectory(full, disk, held);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new StorageException($"The data directory '{full}' cannot be used: {e.Message}", e);
        }
    }

    /// <summary>Full path of a file in the directory.</summary>
    internal string PathOf(string name) => System.IO.Path.Combine(Path, name);

    /// <summary>
    /// Throws if the directory was removed or replaced. Writes to its open files would still succeed, but be lost.
    /// </summary>
    /// <exception cref="StorageException">The directory is no longer there.</exception>
    internal void EnsurePresent()
    {
        if (!Disk.Exists(PathOf(LockName)))
        {
            throw new StorageException(
                $"The data directory '{Path}' vanished, and what is written there would be lost. "
                + "Bring it back, then start the node.");
        }
    }

    /// <summary>Releases the lock.</summary>
    public void Dispose() => _lock.Dispose();

    /// <summary>Durably creates or replaces a small file. A crash leaves either its old or its new content.</summary>
    /// <param name="name">The file's name.</param>
    /// <param name="content">All of its bytes.</param>
    /// <param name="closeOld">Called just before the rename, because Windows cannot replace an open file.</param>
    internal void Replace(string name, ReadOnlySpan<byte> content, Action? closeOld = null)
    {
        string temporary = PathOf(name + TemporarySuffix);
        using (IDiskFile file = Disk.Open(temporary, DiskOpen.Create))
        {
            file.Write(content, 0);
            file.Sync();
        }

        closeOld?.Invoke();
        Disk.Rename(temporary, PathOf(name));
        Disk.SyncDirectory(Path);
    }

    /// <summary>Durably creates an empty file, unless it exists.</summary>
    internal void CreateMarker(string name)
    {
        if (!Disk.Exists(PathOf(name)))
            Disk.Open(PathOf(name), DiskOpen.Create).Dispose();

        Disk.SyncDirectory(Path);
    }

    /// <summary>Durably deletes a file, if it exists.</summary>
    internal void Delete(string name)
    {
        Disk.Delete(PathOf(name));
        Disk.SyncDirectory(Path);
    }
}
