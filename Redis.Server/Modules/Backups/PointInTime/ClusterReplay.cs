namespace Redis.Server.Modules.Backups;

/// <summary>
/// Computes the state of all Raft groups of one cluster for a point-in-time restore. A backup store may hold the logs
/// of several clusters, such as a lost one and its replacement, so this class must first choose the cluster.
/// </summary>
/// <remarks>
/// <para>The "target" is the moment to restore. The "destinations" are the live groups whose data will be replaced.
/// Their own logs may be in the store too. A cluster's "origins" are the groups from whose backups it was once
/// restored, and it "succeeds" them if they have not written since.</para>
/// <para>File names show only when each group wrote, so ListGroups describes each group as a cluster of its own
/// (ClusterFacts). Only a replay shows its fellow groups, its origins and whether it has keys. FindClusters adds these
/// facts, Choose picks one group of one cluster, and ReplayMembers replays that cluster's other groups.</para>
/// <para>A target is a time, a log index (IsIndex), or the end of all files (IsLatest). Each of history.Ranges is an
/// archived segment or a node's log, which begins at the index First and spans the times From to To. The Ranges of a
/// group are its hash slots instead, and its Topology lists its cluster's groups, or is null if it was alone.</para>
/// </remarks>
/// <param name="history">The snapshots and entries.</param>
/// <param name="target">The moment to restore.</param>
/// <param name="replay">Replays one group, given by its short id. A repeated call costs nothing.</param>
/// <param name="output">Receives a line for each cluster or group that is skipped.</param>
internal sealed class ClusterReplay(
    History history, RecoveryTarget target, Func<string, RecoveryTarget, ReplayedGroup> replay, Action<string> output)
{
    /// <summary>
    /// A group without slots counts as shut down, and is not restored, if its log ends this many milliseconds before
    /// that of the chosen group.
    /// </summary>
    private const long RetiredAfter = 5 * TimeSpan.MillisecondsPerMinute;

    /// <summary>The owner and the migration target of each slot.</summary>
    /// <exception cref="FormatException">Two groups own the same slot.</exception>
    public static SlotPlan PlanOf(IEnumerable<ReplayedGroup> groups) =>
        new([.. groups.Select(group => new ShardGroup(group.GroupId, group.Ranges, []))]);

    /// <summary>Returns the states to restore, one for each group of the chosen cluster.</summary>
    /// <param name="cluster">
    /// The option --cluster: a prefix of a group's id, or empty for any. A target index refers to this group's log.
    /// </param>
    /// <param name="replacedGroups">Returns the ids of the groups whose data will be replaced.</param>
    /// <exception cref="IOException">The moment cannot be restored; the message says why.</exception>
    public List<ReplayedGroup> Run(string cluster, Func<IEnumerable<string>> replacedGroups)
    {
        List<ClusterFacts> all = ListGroups(cluster);

        // The destinations matter only if there is a choice.
        HashSet<string> destinations = all.Count > 1 ? [.. replacedGroups().Select(BackupName.ShortId)] : [];

        // Choose among the groups that may have existed at the target, or among all if there are none.
        List<ClusterFacts> existing = all.FindAll(group => MayHaveExisted(group, all, destinations));
        List<ClusterFacts> groups = existing.Count > 0 ? existing : all;
        string chosen = groups is [var only] ? only.Id : Choose(groups, destinations);
        try
        {
            if (target.IsIndex && cluster.Length == 0 && replay(chosen, target).Topology is { Groups.Count: > 1 })
                throw new IOException("each group has its own indexes: name the group with --cluster, or use --until");

            List<ReplayedGroup> members = ReplayMembers(chosen);

            // The groups stop at slightly different moments, which could lose a key that was migrating between them.
            // Reconcile then throws, unless the target is the latest state and it finds states that fit together.
            return new MigrationCut(history, replay, output).Reconcile(members, target);
        }
        catch (IOException exception) when (all.Count > groups.Count)
        {
            IEnumerable<string> later =
                all.Except(groups).Select(group => $"{group.Id} (from {LogPoint.Format(group.Began)})");
            throw new IOException($"{exception.Message}\nThese groups have newer logs, which begin after that moment: "
                + string.Join(", ", later), exception);
        }
    }

    /// <summary>Describes each group by its file names alone. The group that wrote last comes first.</summary>
    private List<ClusterFacts> ListGroups(string cluster)
    {
        List<ClusterFacts> groups = [];
        // Each group spans from the start of its earliest file to the end of its latest.
        foreach ((string id, (long began, long ended)) in history.Ranges
            .Where(range => BackupName.Matches(range.Group, cluster))
            .AggregateBy(range => range.Group, (From: long.MaxValue, To: long.MinValue),
                (span, range) => (Math.Min(span.From, range.From), Math.Max(span.To, range.To))))
        {
            groups.Add(new ClusterFacts(id, new HashSet<string> { id }, began, ended, MayHaveKeys: true, Origins: [],
                Newest: LogPoint.Format(ended)));
        }

        if (target.IsLatest)
            AddBackedUpClusters(groups, cluster);

        if (groups.Count == 0)
        {
            string missing = target.IsLatest ? "backup or archived log" : "archived log";
            string ofCluster = cluster.Length > 0 ? $" of cluster {cluster}" : "";
            throw new IOException($"there is no {missing}{ofCluster}");
        }

        return [.. groups.OrderByDescending(group => group.Ended).ThenBy(group => group.Id, StringComparer.Ordinal)];
    }

    /// <summary>
    /// Adds the clusters whose latest state is in a backup, because they have no archived log or it ends earlier.
    /// </summary>
    private void AddBackedUpClusters(List<ClusterFacts> groups, string cluster)
    {
        bool isGroupNamed = cluster.Length > 0;
        foreach (ClusterFacts backedUp in history.BackedUpClusters)
        {
            if (!backedUp.Groups.Any(group => BackupName.Matches(group, cluster)))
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

    /// <summary>Whether a group has entries up to the target, or is a destination that may have pruned them.</summary>
    private bool MayHaveExisted(ClusterFacts group, List<ClusterFacts> all, HashSet<string> destinations)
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

    /// <summary>Chooses the cluster to restore, and returns the short id of one of its groups.</summary>
    private string Choose(List<ClusterFacts> groups, HashSet<string> destinations)
    {
        List<ClusterFacts> destinationGroups = groups.FindAll(group => destinations.Contains(group.Id));

        // An index means something in one log only, so exactly one of the groups must be a destination.
        if (target.IsIndex)
        {
            return destinationGroups is [var only] ? only.Id : throw new IOException(
                $"there are logs of several groups: {string.Join(", ", groups)}. Choose with --cluster");
        }

        // If the cluster that is restored into existed at the target time, use its own history.
        if (!target.IsLatest && FindClusters(destinationGroups, destinations) is [var destination]
            && !MayBeEmptyReplacement(destination, groups))
        {
            return destination.Id;
        }

        return ClusterChoice.Choose(FindClusters(groups, destinations), () => destinations, "logs", output).Id;
    }

    private static bool MayBeEmptyReplacement(ClusterFacts cluster, List<ClusterFacts> groups) =>
        !cluster.MayHaveKeys && groups.Exists(other => other.EndedBefore(cluster));

    /// <summary>Replays groups to learn which of them belong together, and returns one item for each cluster.</summary>
    private List<ClusterFacts> FindClusters(List<ClusterFacts> groups, HashSet<string> destinations)
    {
        List<ClusterFacts> withSlots = [];
        List<ClusterFacts> others = [];
        foreach (ClusterFacts group in groups)
        {
            bool wasReplaced = !destinations.Contains(group.Id) && withSlots.Exists(known => known.Succeeds(group));
            if (wasReplaced)
            {
                others.Add(group); // it need not be replayed
            }
            else if (!withSlots.Exists(known => known.Groups.Contains(group.Id)))
            {
                (ClusterFacts described, bool hasSlots) = DescribeByReplay(group, groups);
                if (hasSlots)
                    withSlots.Add(described);
                else
                    others.Add(described);
            }
        }

        // A group without slots may have left its cluster, so the description by a group with slots is preferred.
        List<ClusterFacts> clusters = WithoutOverlaps(withSlots.Concat(others));
        return clusters.ConvertAll(cluster => WithKeysOfBackups(cluster, clusters));
    }

    private static List<ClusterFacts> WithoutOverlaps(IEnumerable<ClusterFacts> preferredFirst)
    {
        List<ClusterFacts> clusters = [];
        foreach (ClusterFacts facts in preferredFirst)
        {
            if (!clusters.Exists(known => known.Groups.Overlaps(facts.Groups)))
                clusters.Add(facts);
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

    /// <summary>
    /// Describes a group's cluster by replaying it to the target, or to the end of its log if that is earlier. HasSlots
    /// is about this group alone. It is also false if the replay fails, in which case any backups supply the facts.
    /// </summary>
    private (ClusterFacts Facts, bool HasSlots) DescribeByReplay(ClusterFacts group, List<ClusterFacts> groups)
    {
        if (TryReplay(group.Id, MomentOf(group.Id)) is not { } first)
        {
            if (BackupsOf(group.Id) is { } backups)
                return (group with { Groups = backups.Groups, Origins = backups.Origins }, HasSlots: false);
            return (group, HasSlots: false);
        }

        HashSet<string> ids = [group.Id];
        (bool hasKeys, string[] origins) = first.ReadSummary();
        foreach (ShardGroup member in first.Topology?.Groups ?? [])
        {
            string id = BackupName.ShortId(member.Id);

            // A group that cannot be replayed is presumed to have keys.
            if (ids.Add(id) && member.Ranges.Count > 0)
            {
                (bool HasKeys, string[] Origins) other = TryReplay(id, MomentOf(id))?.ReadSummary() ?? (true, []);
                hasKeys = hasKeys || other.HasKeys;
                origins = [.. origins, .. other.Origins];
            }
        }

        bool hasSlots = first.ListSlots().Length > 0;

        // A cluster that was itself restored counts as having keys, even if it is empty.
        hasKeys |= hasSlots && origins.Length > 0;
        return (group with { Groups = ids, MayHaveKeys = hasKeys, Origins = origins }, hasSlots);

        // A group whose log is known to end before the target is replayed to its end.
        RecoveryTarget MomentOf(string id) =>
            groups.Find(known => known.Id == id)?.Ended < target.MaxTime ? RecoveryTarget.Latest : target;
    }

    private ClusterFacts? BackupsOf(string group) =>
        history.BackedUpClusters.Find(cluster => cluster.Groups.Contains(group));

    /// <summary>Replays a group, and then the other groups that the replayed states list.</summary>
    private List<ReplayedGroup> ReplayMembers(string first)
    {
        List<ReplayedGroup> groups = [replay(first, target)];

        // An index applies only to the first group's log, so the other groups stop at the corresponding time.
        RecoveryTarget sameMoment = target.IsIndex ? RecoveryTarget.Until(groups[0].Time) : target;
        HashSet<string> seen = [first];
        for (int i = 0; i < groups.Count; i++)
        {
            foreach (ShardGroup other in groups[i].Topology?.Groups ?? [])
            {
                string id = BackupName.ShortId(other.Id);
                if (!seen.Add(id))
                    continue;

                // A group with slots is required, so a failure of its replay ends the restore. Any other is optional.
                if (other.Ranges.Count > 0)
                    groups.Add(replay(id, sameMoment));
                else if (TryReplay(id, sameMoment) is { } idle && idle.Time > groups[0].Time - RetiredAfter)
                    groups.Add(idle);
                else
                    output($"skipping group {id}, which had no slots, and has no log of that time");
            }
        }

        // The restore pairs these groups in order with the nodes on its command line. Sort them by their first slot, so
        // that the pairing does not depend on which group wrote last.
        return [.. groups.OrderBy(group => group.ListSlots().FirstOrDefault(defaultValue: KeySlot.Count))];
    }

    /// <summary>Returns null on failure. If the group turns out to be needed, its replay reports the reason.</summary>
    private ReplayedGroup? TryReplay(string group, RecoveryTarget moment)
    {
        try
        {
            return replay(group, moment);
        }
        catch (IOException)
        {
            return null;
        }
    }
}
