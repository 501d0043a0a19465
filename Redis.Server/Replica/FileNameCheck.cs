using Raft.Storage;
using Raft.Storage.Disk;
using Raft.Storage.Log;
using Redis.Server.Tools;

namespace Redis.Server.Replica;

/// <summary>
/// Distinguishes a mistyped file name from a lost file. A node that has lost a file archives its other files and joins
/// the cluster again. A typo must not have that effect, because it often reaches all nodes at once.
/// </summary>
internal static class FileNameCheck
{
    /// <exception cref="FilesRefusedException">The node's log has another name.</exception>
    public static void CheckLog(ReplicaFiles files)
    {
        DataDirectory directory = files.Directory;
        if (RaftLog.Exists(directory, files.LogName))
            return;

        string[] others =
        [
            .. directory.Disk.List(files.Path).Where(IsOwnSegment)
                .Select(name => Path.GetFileNameWithoutExtension(name)).Distinct().Order(StringComparer.Ordinal),
        ];
        if (others.Length > 0)
        {
            throw new FilesRefusedException(
                $"The log '{directory.PathOf(files.LogName)}' is missing, but the directory has a log under another "
                + "name. Nothing was changed. Start the node with "
                + string.Join(" or ", others.Select(name => $"raft.log-filename {name}"))
                + ". If this is another node, give it a directory of its own.");
        }

        // Without the metadata, any log may be this node's.
        bool IsOwnSegment(string name) => SegmentFile.TryParseName(Path.GetFileNameWithoutExtension(name), name, out _)
            && SegmentFile.TryReadHeader(directory.Disk, directory.PathOf(name), out SegmentHeader header)
            && (!files.IsMember
                || (header.ClusterId == files.Identity.ClusterId && header.NodeId == files.Identity.NodeId));
    }

    /// <summary>
    /// Called when the configured snapshot is missing or does not fit the log. Returns an error if the directory has a
    /// newer snapshot under another name, and otherwise null.
    /// </summary>
    public static FilesRefusedException? FindNewerSnapshot(ReplicaFiles files)
    {
        string configured = Path.GetFileName(files.Snapshots.Path);
        string? newest = files.Directory.Disk.List(files.Path).Where(name => Path.GetExtension(name) != ".tmp")
            .Order(StringComparer.Ordinal).MaxBy(name => LastIndexOf(files, name));
        if (newest is null)
            return null;

        long index = LastIndexOf(files, newest);
        if (index <= LastIndexOf(files, configured) || index < files.Log?.Base.Index)
            return null;

        return new FilesRefusedException(
            $"The snapshot '{files.Snapshots.Path}' is missing or does not fit the log, but '{newest}' is a snapshot "
            + $"of this cluster up to entry {index}. Nothing was changed. If the name is mistyped, start the node with "
            + $"dbfilename {newest}. Otherwise the snapshot is lost. {StorageException.Remedy}");
    }

    /// <summary>The last log index that a snapshot covers; 0 if the file is not a snapshot of this cluster.</summary>
    private static long LastIndexOf(ReplicaFiles files, string name)
    {
        IDisk disk = files.Directory.Disk;
        string path = files.Directory.PathOf(name);
        try
        {
            if (disk is PosixDisk && new FileInfo(path) is { Length: 0 } or { LinkTarget: not null })
                return 0; // it may be a pipe, which would block

            using DiskFileStream file = new(disk.Open(path, DiskOpen.Read));
            SnapshotFields? fields = SurvivorFiles.ReadFields(file);
            return fields?.ClusterId == files.Identity.ClusterId ? fields.Last.Index : 0;
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }
}
