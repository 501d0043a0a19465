using System.Globalization;
using Raft.Storage.Disk;

namespace Raft.Storage.LowLevel;

/// <summary>
/// A small file that describes a node's latest snapshot. It lets the node notice at startup that an operator has copied
/// a backup over the snapshot, and tells tools the snapshot's file name. It is only a hint: it is not synced, and may
/// be missing or out of date.
/// </summary>
/// <remarks>
/// It has four lines: the cluster id, and the snapshot's last index, modification time in ticks, and file name.
/// </remarks>
internal static class SnapshotStamp
{
    internal const string FileName = "raft.stamp";

    /// <summary>The name of the snapshot file with which a node last ran in a directory; null if unknown.</summary>
    public static string? SnapshotNameIn(string directory) => Read(directory)?.Name;

    /// <summary>Whether the snapshot that was found at startup is a copy that someone else has put there.</summary>
    /// <param name="files">The node's files.</param>
    /// <param name="lastIndex">The last entry that the snapshot covers.</param>
    public static bool IsCopiedBack(ReplicaFiles files, long lastIndex)
    {
        if (files.Directory.Disk is not PosixDisk || Read(files.Path) is not { } stamp
            || stamp.ClusterId != files.Identity.ClusterId)
        {
            return false;
        }

        // An older snapshot must have been copied back. A newer one only shows that the stamp is out of date.
        if (lastIndex != stamp.Index)
            return lastIndex < stamp.Index;

        // A copy of the newest snapshot differs only in its modification time. Write gives both files the same one. If
        // only the snapshot's has changed, it was copied back. If both have, the whole directory was copied.
        return File.GetLastWriteTimeUtc(Path.Combine(files.Path, FileName)).Ticks == stamp.Ticks
            && File.GetLastWriteTimeUtc(files.Snapshots.Path).Ticks != stamp.Ticks;
    }

    /// <summary>Stamps the present snapshot and each later one. Call it once, when Raft has started.</summary>
    public static void Maintain(ReplicaFiles files)
    {
        if (files.Directory.Disk is not PosixDisk)
            return; // only the real file system has times

        Write(files);
        files.Snapshots.Replaced += () => Write(files);
    }

    private static void Write(ReplicaFiles files)
    {
        string path = Path.Combine(files.Path, FileName);
        SnapshotStore store = files.Snapshots;
        try
        {
            DateTime time = store.Exists ? File.GetLastWriteTimeUtc(store.Path) : DateTime.UnixEpoch;
            PrivateFile.EnsureExists(path);
            File.WriteAllText(path, string.Create(CultureInfo.InvariantCulture,
                $"{files.Identity.ClusterId}\n{store.Id.Last.Index}\n{time.Ticks}\n{Path.GetFileName(store.Path)}\n"));
            if (store.Exists)
                File.SetLastWriteTimeUtc(path, time);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A full disk must not fail the snapshot that frees it.
        }
    }

    private static (string ClusterId, long Index, long Ticks, string Name)? Read(string directory)
    {
        try
        {
            string[] lines = File.ReadAllText(Path.Combine(directory, FileName)).Split('\n');
            if (lines is not [var cluster, var indexText, var ticksText, var name, ""])
                return null;

            bool isFileName = name.Length > 0 && name == Path.GetFileName(name);
            bool hasIndex = long.TryParse(indexText, CultureInfo.InvariantCulture, out long index);
            bool hasTicks = long.TryParse(ticksText, CultureInfo.InvariantCulture, out long ticks);
            return isFileName && hasIndex && hasTicks ? (cluster, index, ticks, name) : null;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
