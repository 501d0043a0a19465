using Microsoft.Win32.SafeHandles;
using Raft.Storage.Disk;

namespace Raft.Storage;

/// <summary>The file system of the operating system. Other users cannot read the files that it creates.</summary>
public sealed class PosixDisk : IDisk
{
    /// <inheritdoc/>
    public bool Exists(string path) => File.Exists(path);

    /// <inheritdoc/>
    public void CreateDirectory(string path)
    {
        if (Directory.Exists(path))
            return;

        string? parent = Path.GetDirectoryName(Path.GetFullPath(path));
        if (parent is not null)
            CreateDirectory(parent);

        Directory.CreateDirectory(path);
        if (parent is not null)
            SyncDirectory(parent);
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> List(string directory) =>
        [.. Directory.EnumerateFiles(directory).Select(path => Path.GetFileName(path))];

    /// <inheritdoc/>
    public IDiskFile Open(string path, DiskOpen how)
    {
        if (how == DiskOpen.Create)
            PrivateFile.EnsureExists(path);

        FileMode mode = how == DiskOpen.Create ? FileMode.Create : FileMode.Open;
        FileAccess access = how == DiskOpen.Read ? FileAccess.Read : FileAccess.ReadWrite;
        return new PosixFile(path, File.OpenHandle(path, mode, access, FileShare.ReadWrite | FileShare.Delete));
    }

    /// <inheritdoc/>
    public void Rename(string from, string to) => File.Move(from, to, overwrite: true);

    /// <inheritdoc/>
    public void Delete(string path) => File.Delete(path);

    /// <inheritdoc/>
    public void SyncDirectory(string path)
    {
        if (OperatingSystem.IsWindows())
            return; // NTFS journals its directories; Windows has no call to sync one.

        nint descriptor = LibC.OpenToRead(path);
        if (descriptor < 0)
            throw LibC.LastError("opening the directory", path);

        using SafeFileHandle handle = new(descriptor, ownsHandle: true);
        try
        {
            FileSync.Sync(handle, path);
        }
        catch (IOException exception) when (exception.HResult is LibC.InvalidArgument or LibC.BadDescriptor)
        {
            // This file system cannot sync directories. Redis and PostgreSQL ignore the same two errors.
        }
    }

    /// <inheritdoc/>
    public long FreeBytes(string directory) => QueryDrive(directory, static disk => disk.AvailableFreeSpace);

    /// <inheritdoc/>
    public long TotalBytes(string directory) => QueryDrive(directory, static disk => disk.TotalSize);

    /// <summary>Whether the file is a real one, as opposed to a simulated one.</summary>
    internal static bool IsRealFile(IDiskFile? file) => file is PosixFile;

    private static long QueryDrive(string directory, Func<DriveInfo, long> query)
    {
        try
        {
            // ramfs, tmpfs without a limit and some FUSE mounts report no blocks at all. They are not full.
            DriveInfo disk = new(directory);
            long bytes = query(disk);
            return bytes == 0 && disk.TotalSize == 0 ? long.MaxValue : bytes;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return long.MaxValue; // a real disk fault is reported by the next write
        }
    }

    /// <inheritdoc/>
    public IDisposable? Lock(string path)
    {
        FileStream file;
        try
        {
            file = PrivateFile.Open(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException exception) when (IsLockedByOther(exception))
        {
            return null;
        }

        // FileShare.None calls flock(2), unless DOTNET_SYSTEM_IO_DISABLEFILELOCKING is set. So lock the file explicitly
        // too, which is harmless if this handle already holds the lock.
        if (OperatingSystem.IsWindows() || LibC.TryLock(file.SafeFileHandle))
            return file;

        file.Dispose();
        return null;
    }

    /// <summary>
    /// Whether the error means that another process holds the lock, as opposed to another failure such as a read-only
    /// disk.
    /// </summary>
    private static bool IsLockedByOther(IOException exception)
    {
        const int sharingViolation = unchecked((int)0x80070020);
        return exception.HResult == (OperatingSystem.IsWindows() ? sharingViolation : LibC.WouldBlock);
    }

    private sealed class PosixFile(string path, SafeFileHandle handle) : IDiskFile
    {
        public string Path => path;

        public long Length => RandomAccess.GetLength(handle);

        public int Read(Span<byte> buffer, long offset)
        {
            int total = 0;
            while (total < buffer.Length)
            {
                int count = RandomAccess.Read(handle, buffer[total..], offset + total);
                if (count == 0)
                    break;

                total += count;
            }

            return total;
        }

        public void Write(ReadOnlySpan<byte> bytes, long offset) => RandomAccess.Write(handle, bytes, offset);

        public void BeginSync(long offset, long length)
        {
            if (OperatingSystem.IsLinux())
                _ = LibC.SyncFileRange(handle, offset, length, LibC.BeginWriting);
        }

        public void EvictFromCache(long offset, long length)
        {
            // Skip the call for a length of 0, which would mean "to the end of the file". Also skip it in a 32-bit
            // process, whose libc takes narrower offsets.
            if (OperatingSystem.IsLinux() && Environment.Is64BitProcess && length > 0)
                _ = LibC.Advise(handle, offset, length, LibC.DoNotNeed);
        }

        public void Sync() => FileSync.SyncData(handle, path);

        public void Dispose() => handle.Dispose();
    }
}
