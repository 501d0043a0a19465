using Microsoft.Win32.SafeHandles;

namespace Raft.Storage;

/// <summary>
/// Gives the room of a large file back bit by bit. Freed at once, on a disk that is told what is free (discard), every
/// 100 MB hold the syncs of the log up for about 50 ms.
/// </summary>
internal static class GradualRemoval
{
    /// <summary>Bytes that go at a time.</summary>
    public const long Step = 4 * 1024 * 1024;

    /// <summary>
    /// Closes a file that has lost its name. It is left as it is if it has another one, or anybody has it open: an
    /// operator may copy a snapshot at any time.
    /// </summary>
    /// <returns>Whether it went in steps.</returns>
    public static bool Close(SafeFileHandle file)
    {
        try
        {
            if (!OperatingSystem.IsLinux() || RandomAccess.GetLength(file) <= Step || !LibC.HasNoName(file))
                return false;

            using SafeFileHandle own = File.OpenHandle(
                $"/proc/self/fd/{file.DangerousGetHandle()}", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            file.Dispose();
            if (!LibC.IsOnlyOneOpen(own))
                return false;

            for (long left = RandomAccess.GetLength(own) - Step; left > 0; left -= Step)
            {
                RandomAccess.SetLength(own, left);
                Thread.Sleep(1); // for the log's turn
            }

            return true;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException
            or EntryPointNotFoundException)
        {
            return false; // it goes all the same
        }
        finally
        {
            file.Dispose();
        }
    }
}
