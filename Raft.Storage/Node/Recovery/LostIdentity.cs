using Microsoft.Extensions.Logging;
using Raft.Core;
using Raft.Storage.Log;

namespace Raft.Storage.Node;

/// <summary>
/// Handles a directory in which neither the metadata nor the log names the node. It must not pass for an empty one, or
/// its peers could form an empty cluster. After an accepted loss, its database or snapshot founds a new cluster.
/// </summary>
internal static class LostIdentity
{
    private const string AsideEnding = "." + SurvivorRepair.AsideSuffix;

    /// <summary>Sets the unreadable files aside, and lets the next start found a cluster.</summary>
    /// <returns>A description of the loss; null for an empty directory.</returns>
    public static string? Accept(DataDirectory directory)
    {
        IDisk disk = directory.Disk;
        directory.CreateMarker(ReplicaFiles.AcceptedName);
        List<string> unreadable = [.. SegmentFile.NamesIn(directory, RaftNodeOptions.LogName)];
        try
        {
            MetadataFile.Open(directory).Dispose();
        }
        catch (LogDamagedException)
        {
            unreadable.Add(MetadataFile.FileName);
        }

        foreach (string name in unreadable)
            disk.Rename(directory.PathOf(name), directory.PathOf(name + AsideEnding));

        disk.SyncDirectory(directory.Path);
        return HasHadData(directory)
            ? $"{FindingIn(directory)} The next start founds a new cluster from the database or the snapshot." : null;
    }

    /// <summary>Founds a cluster from the newer of database and snapshot. False if there never was any data.</summary>
    public static bool TryFound<TResult>(
        ReplicaFiles files, RaftNodeOptions options, DatabaseRecovery<TResult>? database, ILogger logger)
    {
        bool isFromDatabase = database?.TrySaveWithoutLog() == true;
        if (!HasHadData(files.Directory))
            return false;

        if (!isFromDatabase && SurvivorSnapshot.Read(files.Directory, clusterId: null).Intact is null)
        {
            throw new StorageException(
                $"'{files.Path}' has neither a readable log nor an intact snapshot. Recover another node, or restore a "
                + $"backup into a new directory with RaftNode.{nameof(RaftNode.RestoreAsync)}.");
        }

        using Stream snapshot = files.Snapshots.OpenRead();
        EntryId last = NodeBackup.FoundCluster(files, options, snapshot, awaitsMembers: false);
        if (isFromDatabase)
            database!.Adopt(last);

        logger.LogWarning(
            "The node's loss was accepted. It has founded cluster {ClusterId} from its {Source}, up to entry {Index}",
            files.Identity.ClusterId, isFromDatabase ? "database" : "snapshot", last.Index);
        return true;
    }

    /// <summary>Sets the snapshot aside, so that the node joins again, if its cluster works without it.</summary>
    /// <exception cref="StorageException">The snapshot may be the last copy of the data.</exception>
    public static void PrepareToRejoin(ReplicaFiles files, RaftNodeOptions options, ILogger logger)
    {
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(files.Directory, clusterId: null);
        ClusterSurvey survey = new(options) { ClusterId = snapshot.ClusterId };
        string finding = FindingIn(files.Directory);
        if (Platform.Wait(survey.RunAsync(() => snapshot.Members, CancellationToken.None)) is null)
        {
            throw new FilesRefusedException(
                $"{finding} Keep the snapshot '{files.Snapshots.Path}': it may be the last copy of the data. The node "
                + "joins again if you start it while the others have a leader.")
            {
                Finding = finding,
            };
        }

        string? aside = files.Snapshots.SetAside("before-join");
        logger.LogWarning("{Finding} The node joins its cluster again. Its snapshot is now {Path}", finding, aside);
    }

    private static bool HasHadData(DataDirectory directory) => directory.Disk.List(directory.Path)
        .Any(name => name == RaftNodeOptions.SnapshotName || name.EndsWith(AsideEnding, StringComparison.Ordinal));

    private static string FindingIn(DataDirectory directory) =>
        $"The log and '{MetadataFile.FileName}' in '{directory.Path}' are missing or unreadable.";
}
