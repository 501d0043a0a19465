using System.Globalization;
using Raft.Storage.Disk;

namespace Raft.Storage.Driver;

/// <summary>
/// A text file with the port and the file names of the server that last ran in a directory, one on each line. If
/// several servers are given the same directory, this file shows whose data is there. The file is not synced, and may
/// be missing or old.
/// </summary>
internal sealed record OwnerNote(int Port, string LogName, string SnapshotName)
{
    public const string FileName = "raft.owner";

    /// <summary>Returns null if the file is missing or incomplete.</summary>
    public static OwnerNote? Read(string directory)
    {
        try
        {
            // A reader must not lock out the owner, which may be writing the file just now.
            using StreamReader reader = new(Open(directory, FileMode.Open, FileAccess.Read));
            if (reader.ReadToEnd().Split('\n') is not [var portText, var log, var snapshot, ""])
                return null;

            bool hasPort = int.TryParse(portText, CultureInfo.InvariantCulture, out int port);
            return hasPort ? new OwnerNote(port, log, snapshot) : null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <summary>Records this server as the directory's owner. Does nothing on a simulated disk.</summary>
    public static void Write(ReplicaFiles files, int port)
    {
        OwnerNote note = new(port, files.LogName, Path.GetFileName(files.Snapshots.Path));
        if (files.Directory.Disk is not PosixDisk || note == Read(files.Path))
            return;

        try
        {
            PrivateFile.EnsureExists(Path.Combine(files.Path, FileName));
            using StreamWriter writer = new(Open(files.Path, FileMode.Create, FileAccess.Write));
            writer.Write(string.Create(CultureInfo.InvariantCulture, $"{port}\n{note.LogName}\n{note.SnapshotName}\n"));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A node starts on a full disk too.
        }
    }

    private static FileStream Open(string directory, FileMode mode, FileAccess access) =>
        new(Path.Combine(directory, FileName), mode, access, FileShare.ReadWrite | FileShare.Delete);
}
