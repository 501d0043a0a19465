namespace Redis.Server.Modules.Backups;

/// <summary>
/// Lists the Raft groups among which a point-in-time restore chooses. The names of log files do not show which groups
/// belong together, so each group is described as a cluster of its own (<see cref="ClusterFacts"/>).
/// </summary>
/// <param name="history">Its Ranges are log files that begin at the index First and span the times From to To.</param>
/// <param name="target">The moment to restore. IsLatest means the end of all files.</param>
internal sealed class ReplayCandidates(History history, RecoveryTarget target)
{
    /// <summary>The groups whose id has a prefix (--cluster), if given. The one that wrote last comes first.</summary>
    public List<ClusterFacts> ListGroups(string idPrefix)
    {
        List<ClusterFacts> groups = ListGroupsWithLogs(idPrefix);
        if (target.IsLatest)
            AddBackedUpClusters(groups, idPrefix);

        if (groups.Count == 0)
        {
            string missing = target.IsLatest ? "backup or archived log" : "archived log";
            string ofCluster = idPrefix.Length > 0 ? $" of cluster {idPrefix}" : "";
            throw new IOException($"there is no {missing}{ofCluster}");
        }

        return [.. groups.OrderByDescending(group => group.Ended).ThenBy(group => group.Id, StringComparer.Ordinal)];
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
    private void AddBackedUpClusters(List<ClusterFacts> groups, string idPrefix)
    {
        bool isGroupNamed = idPrefix.Length > 0;
        foreach (ClusterFacts backedUp in history.BackedUpClusters)
        {
            if (!backedUp.Groups.Any(group => BackupName.Matches(group, idPrefix)))
                continue;

            // The backup adds nothing if a log of its cluster is as recent, or if --cluster has selected such a log.
            bool isListedAlready = groups.Exists(group =>
                backedUp.Groups.Contains(group.Id) && (group.Ended >= backedUp.Ended || isGroupNamed));
            if (!isListedAlready)
            {
                groups.RemoveAll(group => group.Id == backedUp.Id);
                groups.Add(backedUp);
            }
        }
    }

    /// <summary>
    /// Whether a group has entries up to the target, or is a destination that may have pruned them. The destinations
    /// are the live groups whose data the restore will replace.
    /// </summary>
    public bool MayHaveExisted(ClusterFacts group, List<ClusterFacts> all, HashSet<string> destinations)
    {
        if (target.IsLatest)
            return true;

        bool hasEarlierEntries =
            history.Ranges.Any(range => range.Group == group.Id && target.Includes(range.First, range.From));
        return hasEarlierEntries || (destinations.Contains(group.Id) && MayBePruned(group, all));
    }

    /// <summary>
    /// Whether a destination may have existed at the target although its files begin later: its first entry is gone,
    /// and no other group ended before it began. It stays a candidate, so that it is not overwritten with the data of
    /// an unrelated cluster that merely has older files.
    /// </summary>
    private bool MayBePruned(ClusterFacts group, List<ClusterFacts> all) =>
        !history.Ranges.Any(range => range.Group == group.Id && range.First == 1)
        && !all.Exists(other => other.EndedBefore(group));
}
