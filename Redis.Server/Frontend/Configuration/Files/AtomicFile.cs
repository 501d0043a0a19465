using Raft.Storage;
using Raft.Storage.Disk;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Replaces a file atomically. Symbolic links to the file stay valid. Its owner and group are preserved if this process
/// may set them, and so are their permissions. Other users get none, because the file may hold passwords.
/// </summary>
internal static class AtomicFile
{
    /// <param name="path">The file.</param>
    /// <param name="content">All of its bytes.</param>
    /// <param name="syncDirectory">For tests: replaces the sync of the file's directory.</param>
    /// <exception cref="IOException">
    /// The write could not be made durable. The file has either its old or its new content.
    /// </exception>
    /// <exception cref="UnauthorizedAccessException">This process may not write the file.</exception>
    public static void Write(string path, ReadOnlySpan<byte> content, Action<string>? syncDirectory = null)
    {
        bool isLink = new FileInfo(path).LinkTarget is not null; // the file itself may have been deleted
        string target = isLink ? File.ResolveLinkTarget(path, returnFinalTarget: true)!.FullName : path;
        string temporary = $"{target}.new-{Environment.ProcessId}";
        try
        {
            Create(temporary, File.Exists(target) && !OperatingSystem.IsWindows() ? target : null, content);
            File.Move(temporary, target, overwrite: true);
        }
        catch
        {
            File.Delete(temporary);
            throw;
        }

        syncDirectory ??= new PosixDisk().SyncDirectory;
        syncDirectory(Path.GetDirectoryName(Path.GetFullPath(target))!);
    }

    /// <summary>
    /// Writes and syncs a new file. It gets the owner and permissions of <paramref name="templatePath"/>, if that is
    /// not null.
    /// </summary>
    private static void Create(string path, string? templatePath, ReadOnlySpan<byte> content)
    {
        FileStreamOptions options = new() { Mode = FileMode.Create, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite; // private until the owner is set

        using FileStream file = new(path, options);
        file.Write(content);
        if (templatePath is not null && !OperatingSystem.IsWindows())
        {
            FileOwner.Copy(templatePath, path);
            File.SetUnixFileMode(file.SafeFileHandle, File.GetUnixFileMode(templatePath) & ~PrivateFile.Others);
        }

        FileSync.Sync(file);
    }
}
