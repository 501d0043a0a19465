using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>
/// Gives the room of a large file back bit by bit. Freed at once, on a disk that is told what is free (discard), every
/// 100 MB hold the syncs of the log up for about 50 ms.
/// </summary>
/// <remarks>
/// The file has a second name meanwhile. One without a name is freed when the process is killed, and only then are its
/// connections closed, by which the other members learn that a leader is dead.
/// </remarks>
internal sealed class GradualRemoval
{
    /// <summary>Bytes that go at a time.</summary>
    public const long Step = 4 * 1024 * 1024;

    private readonly string _name;

    private GradualRemoval(string name) => _name = name;

    /// <summary>Gives a file that is about to be replaced its second name.</summary>
    /// <returns>Null where it is small, or that cannot be done: it goes at once then.</returns>
    public static GradualRemoval? Begin(string path, string name)
    {
        try
        {
            // What a symbolic link leads to is somebody else's.
            return OperatingSystem.IsLinux() && new FileInfo(path) is { LinkTarget: null, Length: > Step }
                && LibC.Link(path, name) == 0 ? new GradualRemoval(name) : null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>
    /// Takes the second name away. The content is left as it is if the file has another one, or anybody has it open: an
    /// operator may copy a snapshot at any time.
    /// </summary>
    /// <returns>Whether it went in steps.</returns>
    public bool End()
    {
        bool isEmptied = TryEmpty();
        try
        {
            File.Delete(_name);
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
            using SafeFileHandle file = File.OpenHandle(_name, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            if (!LibC.HasOneName(file) || !LibC.IsOnlyOneOpen(file))
                return false;

            for (long left = RandomAccess.GetLength(file) - Step; left > 0; left -= Step)
            {
                RandomAccess.SetLength(file, left);
                Thread.Sleep(1); // for the log's turn
            }

            return true;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or EntryPointNotFoundException)
        {
            return false; // it goes all the same
        }
    }
}
