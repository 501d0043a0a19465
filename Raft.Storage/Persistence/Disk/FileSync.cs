using Microsoft.Win32.SafeHandles;
using Raft.Storage.Disk;

namespace Raft.Storage.LowLevel;

/// <summary>
/// Makes a file durable, and throws if the system could not. Use this instead of <c>FileStream.Flush(true)</c> and
/// <c>RandomAccess.FlushToDisk</c>: on Unix, those ignore some errors of fsync, such as the EROFS of a file system that
/// has turned read-only after a fault.
/// </summary>
internal static class FileSync
{
    /// <summary>Writes the stream's buffer, then syncs the file's data and metadata (owner, permissions).</summary>
    /// <exception cref="IOException">The file may not be on the disk.</exception>
    public static void Sync(FileStream file)
    {
        file.Flush();
        Sync(file.SafeFileHandle, file.Name);
    }

    /// <summary>
    /// Deletes a file, and frees its space in steps, so that it does not stall a log's syncs on that disk.
    /// </summary>
    /// <param name="path">The file.</param>
    /// <param name="temporaryPath">The file's name during the deletion. A crash may leave a part of it there.</param>
    public static void DeleteGradually(string path, string temporaryPath)
    {
        // This links the file under the temporary name. Null means that the file is simply deleted at once.
        GradualRemoval? removal = GradualRemoval.Begin(path, temporaryPath);
        try
        {
            File.Delete(path);

            // Make the deletion durable before End truncates the file, or a crash could bring it back cut short.
            if (removal is not null)
                new PosixDisk().SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(path))!);
        }
        catch when (removal is not null)
        {
            File.Delete(temporaryPath);
            throw;
        }

        removal?.End();
    }

    /// <summary>Syncs the data and length. On Linux this skips timestamps, which cost a journal commit.</summary>
    /// <exception cref="IOException">The data may not be on the disk.</exception>
    internal static void SyncData(SafeFileHandle file, string path)
    {
        if (!OperatingSystem.IsLinux())
            Sync(file, path);
        else if (LibC.DataSync(file) != 0)
            throw LibC.LastError("fdatasync", path);
    }

    /// <summary>Syncs the data and metadata of a file or, on Unix, a directory.</summary>
    /// <exception cref="IOException">It may not be on the disk.</exception>
    internal static void Sync(SafeFileHandle file, string path)
    {
        if (OperatingSystem.IsWindows())
        {
            RandomAccess.FlushToDisk(file); // FlushFileBuffers, whose failure .NET does report
            return;
        }

        nint result = OperatingSystem.IsMacOS() ? LibC.FullSync(file) : LibC.Sync(file);
        if (result != 0)
            throw LibC.LastError("fsync", path);
    }
}
