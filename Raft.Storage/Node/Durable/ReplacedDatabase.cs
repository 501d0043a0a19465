using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// Copies a database that did not come from this node's log, before a snapshot replaces it. The node cannot see whether
/// it is empty. The first copy stays, and later ones replace each other, so that they cannot fill the disk.
/// </summary>
internal static class ReplacedDatabase
{
    private const string FolderName = "replaced-database";

    /// <exception cref="StorageException">The database of a new node cannot be copied.</exception>
    public static void Keep(ReplicaFiles files, Action<Stream> pack, ILogger logger)
    {
        IDisk disk = files.Directory.Disk;
        string folder = files.Directory.PathOf(FolderName);
        string first = Path.Combine(folder, "first.tar");
        string path = disk.Exists(first) ? Path.Combine(folder, "latest.tar") : first;
        try
        {
            disk.CreateDirectory(folder);
            Write(files, pack, path);
            disk.SyncDirectory(folder);
            disk.SyncDirectory(files.Path);
            logger.LogWarning(
                "The cluster's state replaces a database without a checkpoint of this node. Its files are kept in "
                + "{Path}, which you can delete if it was empty", path);
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            // A member's database may be the unreadable remains of an interrupted restore, which must be repeated.
            bool isNewNode = path == first && files.Log!.Last.Index == 0;
            if (isNewNode)
            {
                throw new StorageException(
                    $"The database is not replaced by the cluster's state, because it cannot be copied to '{path}' "
                    + $"first: {exception.Message}", exception);
            }

            logger.LogWarning("The database is replaced without a copy: {Reason}", exception.Message);
        }
    }

    private static void Write(ReplicaFiles files, Action<Stream> pack, string path)
    {
        string temporary = path + DataDirectory.TemporarySuffix;
        using SnapshotStream file =
            new(files.Snapshots, EntryId.None, temporary, files.Directory, reserve: 0) { IsThrottled = true };
        pack(file);
        file.Keep();
        files.Directory.Disk.Rename(temporary, path);
    }
}
