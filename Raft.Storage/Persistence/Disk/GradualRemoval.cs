using Microsoft.Win32.SafeHandles;

namespace Raft.Storage.Disk;

/// <summary>
/// Deletes a large file by truncating it in steps. On a file system mounted with the discard option, freeing the whole
/// file at once stalls the log's syncs for about 50 ms per 100 MB.
/// </summary>
/// <remarks>
/// Call <see cref="Begin"/> before the file is replaced, and <see cref="End"/> afterwards. In between, a temporary hard
/// link keeps the old file alive. An open handle would keep it alive too. But if the process were killed while it held
/// that handle, the kernel would free the whole file before closing the sockets. The other members would then be slow
/// to notice that this node is dead.
/// </remarks>
internal sealed class GradualRemoval
{
    public const long Step = 4 * 1024 * 1024;

    private readonly string _linkPath;

    private GradualRemoval(string linkPath) => _linkPath = linkPath;

    /// <summary>
    /// Creates a temporary hard link, at the path <paramref name="linkPath"/>, to a file that is about to be replaced.
    /// </summary>
    /// <returns>Null if the file is small or cannot be linked; it is then freed at once.</returns>
    public static GradualRemoval? Begin(string path, string linkPath)
    {
        try
        {
            // The target of a symbolic link is not ours to truncate.
            if (!OperatingSystem.IsLinux() || new FileInfo(path) is not { LinkTarget: null, Length: > Step })
                return null;

            File.CreateHardLink(linkPath, pathToTarget: path);
            return new GradualRemoval(linkPath);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>
    /// Truncates the file in steps and removes the temporary link. Truncation is skipped if the file has another link
    /// or is open elsewhere, because an operator may be copying it.
    /// </summary>
    /// <returns>Whether the file was truncated in steps.</returns>
    public bool End()
    {
        bool isEmptied = TryTruncateInSteps();
        try
        {
            File.Delete(_linkPath);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A leftover is harmless: the next start removes it.
        }

        return isEmptied;
    }

    private bool TryTruncateInSteps()
    {
        try
        {
            using SafeFileHandle file =
                File.OpenHandle(_linkPath, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            if (!LibC.HasSingleLink(file) || !LibC.IsOpenExclusively(file))
                return false;

            for (long left = RandomAccess.GetLength(file) - Step; left > 0; left -= Step)
            {
                RandomAccess.SetLength(file, left);
                Thread.Sleep(1); // let the log's syncs through
            }

            return true;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or EntryPointNotFoundException)
        {
            return false; // the caller still deletes the file
        }
    }
}
