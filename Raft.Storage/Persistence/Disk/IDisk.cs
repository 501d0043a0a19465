using System.ComponentModel;

namespace Raft.Storage;

/// <summary>The mode in which <see cref="IDisk.Open"/> opens a file.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum DiskOpen
{
    /// <summary>Read an existing file.</summary>
    Read,

    /// <summary>Read and write an existing file.</summary>
    ReadWrite,

    /// <summary>Create an empty file, replacing any existing one.</summary>
    Create,
}

/// <summary>
/// The file system as this library uses it. <see cref="PosixDisk"/> is the real implementation; tests substitute one
/// that loses, tears and fails writes. Errors are <see cref="IOException"/> or
/// <see cref="UnauthorizedAccessException"/>.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IDisk
{
    /// <summary>Whether the file exists.</summary>
    bool Exists(string path);

    /// <summary>Creates a directory and its parents where they are missing; durable when it returns.</summary>
    void CreateDirectory(string path);

    /// <summary>Names (without directory) of the files in a directory, in no order.</summary>
    IReadOnlyList<string> List(string directory);

    /// <summary>Opens a file.</summary>
    IDiskFile Open(string path, DiskOpen how);

    /// <summary>
    /// Renames a file, replacing any file with the new name. Durable after <see cref="SyncDirectory"/>.
    /// </summary>
    /// <exception cref="UnauthorizedAccessException">On Windows also if the file to be replaced is open.</exception>
    void Rename(string from, string to);

    /// <summary>Deletes a file if it exists. Durable after <see cref="SyncDirectory"/>.</summary>
    void Delete(string path);

    /// <summary>Makes creations, renames and removals in a directory durable.</summary>
    void SyncDirectory(string path);

    /// <summary>
    /// Returns the free bytes of the directory's file system, or <see cref="long.MaxValue"/> if unknown.
    /// </summary>
    long FreeBytes(string directory) => long.MaxValue;

    /// <summary>
    /// Returns the total bytes of the directory's file system, or <see cref="long.MaxValue"/> if unknown.
    /// </summary>
    long TotalBytes(string directory) => long.MaxValue;

    /// <summary>
    /// Takes an exclusive lock that is released when the process exits. Returns null if another process holds it.
    /// </summary>
    IDisposable? Lock(string path);
}

/// <summary>An open file. Reads and writes take an explicit offset, so several threads may share it.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public interface IDiskFile : IDisposable
{
    /// <summary>The path with which the file was opened.</summary>
    string Path { get; }

    /// <summary>Length in bytes.</summary>
    long Length { get; }

    /// <summary>Reads until the buffer is full or the file ends.</summary>
    /// <returns>Bytes read.</returns>
    int Read(Span<byte> buffer, long offset);

    /// <summary>Writes all bytes, extending the file where needed. Durable after <see cref="Sync"/>.</summary>
    void Write(ReadOnlySpan<byte> bytes, long offset);

    /// <summary>
    /// Starts writeback of a range, so that a later <see cref="Sync"/> has less to do. This is only a hint: it makes
    /// nothing durable, and the sync reports any failure.
    /// </summary>
    void BeginSync(long offset, long length)
    {
    }

    /// <summary>
    /// Asks the system to drop a range from its cache, so that the next read comes from the device. Only a hint.
    /// </summary>
    void EvictFromCache(long offset, long length)
    {
    }

    /// <summary>Makes all previous writes and the file's length durable.</summary>
    void Sync();
}
