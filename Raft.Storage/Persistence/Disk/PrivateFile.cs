namespace Raft.Storage.Disk;

/// <summary>
/// Keeps files from the other users of the machine. The owner's group may read them if the umask allows it, so that a
/// copy job needs no more rights than that. Windows has no such modes: there a file inherits from its directory.
/// </summary>
internal static class PrivateFile
{
    public const UnixFileMode Others = UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    private const UnixFileMode NewFile =
        UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead | UnixFileMode.GroupWrite;

    /// <summary>Opens a file without a buffer, in a mode that may create it.</summary>
    public static FileStream Open(string path, FileMode mode, FileAccess access, FileShare share)
    {
        FileStreamOptions options = new() { Mode = mode, Access = access, Share = share, BufferSize = 0 };
        if (!OperatingSystem.IsWindows())
            options.UnixCreateMode = NewFile;

        return new FileStream(path, options);
    }

    /// <summary>Creates a file unless it exists, for the APIs that take no mode.</summary>
    public static void EnsureExists(string path) =>
        Open(path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete).Dispose();

    public static bool IsReadableByOthers(string path) =>
        !OperatingSystem.IsWindows() && File.Exists(path) && File.GetUnixFileMode(path).HasFlag(UnixFileMode.OtherRead);

    /// <summary>Takes the other users' permissions from an existing file or directory, if this process may.</summary>
    public static void Restrict(string path)
    {
        try
        {
            if (!OperatingSystem.IsWindows() && File.GetUnixFileMode(path) is var mode && (mode & Others) != 0)
                File.SetUnixFileMode(path, mode & ~Others);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // The file has another owner, or its file system has fixed modes. Neither keeps a node from running.
        }
    }
}
