namespace Redis.Server.Modules.Backups;

/// <summary>
/// Computes the state of all Raft groups of one cluster for a point-in-time restore. A backup store may hold the logs
/// of several clusters, such as a lost one and its replacement, so this class must first choose the cluster.
/// </summary>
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
        ReplayCandidates candidates = new(history, target);
        List<ClusterFacts> all = candidates.ListCandidates(cluster);

        // The destinations matter only if there is a choice.
        HashSet<string> destinations = all.Count > 1 ? [.. replacedGroups().Select(BackupName.ShortId)] : [];

        // Choose among the groups that may have existed at the target, or among all if there are none.
        List<ClusterFacts> existing = all.FindAll(group => candidates.MayHaveExisted(group, all, destinations));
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
        ArchiveSurvey survey = new(history, target, TryReplay);
        if (!target.IsLatest && survey.FindClusters(destinationGroups, destinations) is [var destination]
            && !MayBeEmptyReplacement(destination, groups))
        {
            return destination.Id;
        }

        List<ClusterFacts> clusters = survey.FindClusters(groups, destinations);
        return ClusterChoice.Choose(clusters, () => destinations, files: "logs", output).Id;
    }

    private static bool MayBeEmptyReplacement(ClusterFacts cluster, List<ClusterFacts> groups) =>
        !cluster.MayHaveKeys && groups.Exists(other => other.EndedBefore(cluster));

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
