using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>
/// Replaces a user's file as a whole or not at all. Symbolic links to it stay valid, and it keeps its permissions and,
/// as far as this process may set them, its owner and group.
/// </summary>
internal static class FileReplacement
{
    /// <exception cref="IOException">It could not be made durable; the file is the old or the new one.</exception>
    /// <exception cref="UnauthorizedAccessException">This process may not write it.</exception>
    public static void Write(string path, ReadOnlySpan<byte> content)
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

        new PosixDisk().SyncDirectory(Path.GetDirectoryName(Path.GetFullPath(target))!);
    }

    private static void Create(string path, string? like, ReadOnlySpan<byte> content)
    {
        FileStreamOptions options = new() { Mode = FileMode.Create, Access = FileAccess.Write };
        if (like is not null && !OperatingSystem.IsWindows())
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite; // until the owner is set

        using FileStream file = new(path, options);
        file.Write(content);
        if (like is not null && !OperatingSystem.IsWindows())
        {
            FileOwner.Copy(like, path);
            File.SetUnixFileMode(file.SafeFileHandle, File.GetUnixFileMode(like));
        }

        FileSync.Sync(file);
    }
}
