namespace Redis.Server.Modules.Backups;

/// <summary>
/// Replays archived Raft groups to learn what their file names do not show: which of them form a cluster, whether that
/// has keys, and its origins. A point-in-time restore needs these facts to choose among the clusters in a backup store.
/// </summary>
/// <remarks>
/// MayHaveKeys starts as true, and becomes false only if neither the replay nor the backups suggest any key.
/// ClusterChoice then prefers the other clusters, because this may be a new, empty one that awaits the restore.
/// </remarks>
internal sealed class ArchiveSurvey(
    History history, RecoveryTarget target, Func<string, RecoveryTarget, ReplayedGroup?> tryReplay)
{
    /// <summary>Returns one item for each cluster.</summary>
    /// <param name="groups">Each group, described as a cluster of its own. The one that wrote last comes first.</param>
    /// <param name="destinations">The ids of the live groups whose data the restore will replace.</param>
    public List<ClusterFacts> FindClusters(List<ClusterFacts> groups, HashSet<string> destinations)
    {
        List<ClusterFacts> withSlots = [];
        List<ClusterFacts> fallbacks = []; // from groups that have no slots, or were not replayed
        foreach (ClusterFacts group in groups)
        {
            // A cluster succeeds a group if it was restored from that group, which has not written since. ClusterChoice
            // then prefers the successor, so the group needs no replay. But a destination may still be chosen.
            bool wasReplaced = !destinations.Contains(group.Id) && withSlots.Exists(known => known.Succeeds(group));
            if (wasReplaced)
            {
                fallbacks.Add(group);
                continue;
            }

            bool isInKnownCluster = withSlots.Exists(known => known.Groups.Contains(group.Id));
            if (isInKnownCluster)
                continue;

            if (TryReplayTowardsTarget(group.Id, groups) is not { } state)
                fallbacks.Add(DescribeByBackups(group));
            else if (HasSlots(state))
                withSlots.Add(DescribeByReplay(group, state, groups));
            else
                fallbacks.Add(DescribeByReplay(group, state, groups));
        }

        // A group without slots may have left its cluster, so the description by a group with slots is preferred.
        List<ClusterFacts> clusters = WithoutOverlaps(withSlots.Concat(fallbacks));
        return clusters.ConvertAll(cluster => WithKeysOfBackups(cluster, clusters));
    }

    private static List<ClusterFacts> WithoutOverlaps(IEnumerable<ClusterFacts> preferredFirst)
    {
        List<ClusterFacts> clusters = [];
        foreach (ClusterFacts cluster in preferredFirst)
        {
            if (!clusters.Exists(known => known.Groups.Overlaps(cluster.Groups)))
                clusters.Add(cluster);
        }

        return clusters;
    }

    /// <summary>A cluster without keys may have been flushed, so it counts as having keys if its backups do.</summary>
    private ClusterFacts WithKeysOfBackups(ClusterFacts cluster, List<ClusterFacts> clusters)
    {
        if (cluster.MayHaveKeys || BackupsOf(cluster.Id) is not { MayHaveKeys: true } backups)
            return cluster;

        // The backups may be those of a cluster that this group had left or not yet joined.
        bool areOfAnother = clusters.Exists(other => other.MayHaveKeys && other.Groups.Overlaps(backups.Groups));
        return areOfAnother ? cluster : cluster with { MayHaveKeys = true };
    }

    private ClusterFacts DescribeByBackups(ClusterFacts group) =>
        BackupsOf(group.Id) is { } backups ? group with { Groups = backups.Groups, Origins = backups.Origins } : group;

    /// <summary>Describes a group's cluster by its replayed state, and by those of the others with slots.</summary>
    private ClusterFacts DescribeByReplay(ClusterFacts group, ReplayedGroup state, List<ClusterFacts> groups)
    {
        HashSet<string> ids = [group.Id];
        (bool hasKeys, string[] origins) = state.ReadSummary();
        foreach (ShardGroup member in state.Topology?.Groups ?? [])
        {
            string id = BackupName.ShortId(member.Id);
            bool isNew = ids.Add(id);
            if (isNew && member.Ranges.Count > 0)
            {
                // A group that cannot be replayed is presumed to have keys.
                (bool memberHasKeys, string[] memberOrigins) =
                    TryReplayTowardsTarget(id, groups)?.ReadSummary() ?? (true, []);
                hasKeys |= memberHasKeys;
                origins = [.. origins, .. memberOrigins];
            }
        }

        // A cluster that was itself restored is not a new one that awaits its data. So it counts as having keys even
        // if it is empty, and ClusterChoice does not pass it over.
        bool wasRestored = HasSlots(state) && origins.Length > 0;
        return group with { Groups = ids, MayHaveKeys = hasKeys || wasRestored, Origins = origins };
    }

    private static bool HasSlots(ReplayedGroup state) => state.ListSlots().Length > 0;

    /// <summary>
    /// Replays a group to the target, or to the end of its files if that comes first. A replay to a time beyond the
    /// archived log would fail, and so reveal nothing about the cluster.
    /// </summary>
    private ReplayedGroup? TryReplayTowardsTarget(string id, List<ClusterFacts> groups)
    {
        bool endsBeforeTarget = groups.Find(known => known.Id == id)?.Ended < target.MaxTime;
        return tryReplay(id, endsBeforeTarget ? RecoveryTarget.Latest : target);
    }

    private ClusterFacts? BackupsOf(string group) =>
        history.BackedUpClusters.Find(cluster => cluster.Groups.Contains(group));
}
