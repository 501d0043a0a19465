using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>
/// Deletes a large file by truncating it in steps. On a file system mounted with discard, freeing it all at once stalls
/// the log's syncs for about 50 ms per 100 MB.
/// </summary>
/// <remarks>
/// The file is kept under a temporary hard link meanwhile. Without that link, killing the process would make the kernel
/// free the whole file before it closes the sockets, and the other members would be slow to notice that this node is
/// dead.
/// </remarks>
internal sealed class GradualRemoval
{
    /// <summary>Bytes freed per step.</summary>
    public const long Step = 4 * 1024 * 1024;

    private readonly string _linkPath;

    private GradualRemoval(string name) => _linkPath = name;

    /// <summary>Creates the temporary hard link to a file that is about to be replaced.</summary>
    /// <returns>Null if the file is small or cannot be linked; it is then freed at once.</returns>
    public static GradualRemoval? Begin(string path, string name)
    {
        try
        {
            // The target of a symbolic link is not ours to truncate.
            return OperatingSystem.IsLinux() && new FileInfo(path) is { LinkTarget: null, Length: > Step }
                && LibC.Link(path, name) == 0 ? new GradualRemoval(name) : null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>
    /// Removes the temporary link. The file is not truncated if it has another link or is open elsewhere, because an
    /// operator may be copying the snapshot.
    /// </summary>
    /// <returns>Whether the file was truncated in steps.</returns>
    public bool End()
    {
        bool isEmptied = TryEmpty();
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

    private bool TryEmpty()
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
