using Raft.Core;
using Raft.Storage.Driver;
using Raft.Storage.Log;

namespace Raft.Storage.Node;

/// <summary>
/// Keeps a loss from being accepted in a working cluster, where a node that has forgotten entries or its vote could
/// help to elect a leader that lacks acknowledged writes. Changes no file.
/// </summary>
internal static class SurvivorCheck
{
    /// <summary>Returns false if the cluster works, and the node's files show no loss.</summary>
    /// <exception cref="StorageException">The cluster works, and the files show a loss.</exception>
    public static bool IsSurvivor(DataDirectory directory, RaftNodeOptions options, CancellationToken cancellation)
    {
        Metadata? saved = MetadataRepair.ReadSaved(directory);
        string[] segments = SegmentFile.NamesIn(directory, RaftNodeOptions.LogName);
        Metadata? owner = LogOwner.FindUnlessSaved(directory.Disk, directory.Path, segments, saved) ?? saved;
        SurvivorSnapshot snapshot = SurvivorSnapshot.Read(directory, clusterId: null);
        LogRecovery? log = segments.Length > 0 ? MetadataRepair.InspectLog(directory) : null;
        ClusterConfiguration members = log?.LatestConfigurationAfter(snapshot.Last.Index) ?? snapshot.Members;
        bool hasLoss = HasLoss();
        bool mayHaveLoss = hasLoss || owner is null; // a database may be all that is left
        ClusterSurvey survey = new(options)
        {
            ClusterId = owner?.ClusterId ?? snapshot.ClusterId,
            NodeId = owner?.NodeId ?? 0,
            WaitsForMembers = mayHaveLoss && (members.Members.Count > 1 || options.Members.Count > 1),
        };
        if (Platform.Wait(survey.RunAsync(() => members, cancellation)) is not { } evidence)
            return true;

        if (!hasLoss)
            return false;

        throw new StorageException(
            $"{ClusterSurvey.Refusal(evidence)} If the other nodes have a leader, move this node's directory and its "
            + "database, if any, aside, and it joins again. Otherwise recover the node with the most recent data, "
            + "while all others are stopped.");

        bool HasLoss()
        {
            if (owner is null)
                return segments.Length > 0 || snapshot.Exists;

            bool isSnapshotLost = snapshot.Damage is not null || log?.Entries.Base.Index > snapshot.Last.Index;
            if (owner != saved || (isSnapshotLost && options.Role != MemberRole.Witness))
                return true;

            LossCheck check = new(directory.Disk, directory.Path, RaftNodeOptions.LogName);
            return check.Find(owner, log, snapshot.Exists) is not null;
        }
    }
}
