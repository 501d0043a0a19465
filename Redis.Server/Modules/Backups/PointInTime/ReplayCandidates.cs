namespace Redis.Server.Modules.Backups;

/// <summary>
/// Lists the candidates among which a point-in-time restore chooses. A candidate (<see cref="ClusterFacts"/>) is either
/// a single Raft group with log files, whose names do not show its cluster, or a whole cluster with backups.
/// </summary>
/// <remarks>
/// A cluster has no id of its own, so a candidate's Id is always that of a group. For a cluster with backups, it is
/// that of the first group in the newest backup.
/// </remarks>
internal sealed class ReplayCandidates(History history, RecoveryTarget target)
{
    /// <summary>Lists the candidates. The one that wrote last comes first.</summary>
    /// <param name="idPrefix">The option --cluster: a prefix of a group's id, or empty for any.</param>
    public List<ClusterFacts> ListCandidates(string idPrefix)
    {
        List<ClusterFacts> candidates = ListGroupsWithLogs(idPrefix);
        if (target.IsLatest)
            AddBackedUpClusters(candidates, idPrefix);

        if (candidates.Count == 0)
        {
            string missing = target.IsLatest ? "backup or archived log" : "archived log";
            string ofCluster = idPrefix.Length > 0 ? $" of cluster {idPrefix}" : "";
            throw new IOException($"there is no {missing}{ofCluster}");
        }

        return [.. candidates.OrderByDescending(each => each.Ended).ThenBy(each => each.Id, StringComparer.Ordinal)];
    }

    private List<ClusterFacts> ListGroupsWithLogs(string idPrefix)
    {
        Dictionary<string, (long Began, long Ended)> spans = [];
        foreach (LogRange file in history.Ranges.Where(file => BackupName.Matches(file.Group, idPrefix)))
        {
            (long began, long ended) = spans.GetValueOrDefault(file.Group, (file.From, file.To));
            spans[file.Group] = (Math.Min(began, file.From), Math.Max(ended, file.To));
        }

        List<ClusterFacts> groups = [];
        foreach ((string id, (long began, long ended)) in spans)
        {
            groups.Add(new ClusterFacts(id, new HashSet<string> { id }, began, ended, MayHaveKeys: true, Origins: [],
                Newest: LogPoint.Format(ended)));
        }

        return groups;
    }

    /// <summary>
    /// Adds the clusters whose latest state is in a backup, because they have no archived log or it ends earlier.
    /// </summary>
    private void AddBackedUpClusters(List<ClusterFacts> candidates, string idPrefix)
    {
        foreach (ClusterFacts backedUp in history.BackedUpClusters)
        {
            if (!backedUp.Groups.Any(group => BackupName.Matches(group, idPrefix)))
                continue;

            List<ClusterFacts> listedMembers = candidates.FindAll(listed => backedUp.Groups.Contains(listed.Id));
            bool hasOperatorSelectedLog = idPrefix.Length > 0 && listedMembers.Count > 0;
            bool hasLogAsRecent = listedMembers.Exists(member => member.Ended >= backedUp.Ended);
            if (hasOperatorSelectedLog || hasLogAsRecent)
                continue;

            // The cluster takes the place of the group whose id it shares.
            candidates.RemoveAll(listed => listed.Id == backedUp.Id);
            candidates.Add(backedUp);
        }
    }

    /// <summary>Whether a candidate may have existed at the moment to restore.</summary>
    /// <param name="group">The candidate, which is a single group unless the target is the latest moment.</param>
    /// <param name="all">All candidates.</param>
    /// <param name="groupsToOverwrite">The ids of the live groups whose data the restore will replace.</param>
    public bool MayHaveExisted(ClusterFacts group, List<ClusterFacts> all, HashSet<string> groupsToOverwrite)
    {
        if (target.IsLatest)
            return true;

        bool hasEarlierEntries =
            history.Ranges.Any(range => range.Group == group.Id && target.Includes(range.First, range.From));
        return hasEarlierEntries || (groupsToOverwrite.Contains(group.Id) && MayBePruned(group, all));
    }

    /// <summary>
    /// Whether a group's files may begin after the target only because older ones were deleted. A live group then stays
    /// a candidate, so that it is not overwritten with the data of an unrelated cluster that merely has older files.
    /// </summary>
    /// <remarks>
    /// For example, the target is 10:00, the files of the live group B begin at 12:00, and A is another group:
    /// <code>
    /// B's first entry   A's files       result
    /// 1                 any             false: B was formed at 12:00
    /// 500               9:00 to 11:00   false: B may have been formed to replace A
    /// 500               9:00 to 13:00   true: B ran alongside A, and may have done so at 10:00
    /// </code>
    /// </remarks>
    private bool MayBePruned(ClusterFacts group, List<ClusterFacts> all) =>
        !history.Ranges.Any(range => range.Group == group.Id && range.First == 1)
        && !all.Exists(other => other.EndedBefore(group));
}
