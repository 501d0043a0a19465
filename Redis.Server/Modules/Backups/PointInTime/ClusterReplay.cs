using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Finds the cluster that a point-in-time restore means, and replays the groups that it had at that moment.
/// </summary>
/// <remarks>
/// File names show only when each group wrote. Only the replicated state shows which groups form a cluster, whether the
/// cluster has keys, and which cluster it has replaced. So candidates are replayed, the newest first, and
/// <see cref="ClusterChoice"/> decides by the results.
/// </remarks>
/// <param name="history">The snapshots and entries.</param>
/// <param name="target">The moment to restore.</param>
/// <param name="replay">Replays one group, given by its short id. A repeated call costs nothing.</param>
/// <param name="output">Receives a line for each cluster or group that is skipped.</param>
internal sealed class ClusterReplay(
    History history, RecoveryTarget target, Func<string, RecoveryTarget, ReplayedGroup> replay, Action<string> output)
{
    /// <summary>A group without slots counts as shut down if its log ends this long before the cluster's.</summary>
    private const long RetiredAfter = 5 * TimeSpan.MillisecondsPerMinute;

    /// <summary>The difference between the clocks of groups up to which no migrating key is lost.</summary>
    private const long ClockTolerance = TimeSpan.MillisecondsPerSecond;

    /// <summary>The owner and the migration target of each slot.</summary>
    /// <exception cref="FormatException">Two groups own the same slot.</exception>
    public static SlotPlan PlanOf(IEnumerable<ReplayedGroup> groups) =>
        new([.. groups.Select(group => new ShardGroup(group.GroupId, group.Ranges, []))]);

    /// <param name="cluster">
    /// A prefix of a group's id, or empty. If the target is a log index, it refers to this group's log.
    /// </param>
    /// <param name="replacedGroups">Returns the ids of the groups whose data will be replaced.</param>
    /// <exception cref="IOException">The moment cannot be restored; the message says why.</exception>
    public List<ReplayedGroup> Run(string cluster, Func<IEnumerable<string>> replacedGroups)
    {
        List<ClusterFacts> all = ListGroups(cluster);

        // The "own" groups are those that are restored into. They matter only if there is a choice.
        HashSet<string> own = all.Count > 1 ? [.. replacedGroups().Select(BackupName.ShortId)] : [];

        // Choose among the groups that may have existed at the target, or among all if there are none.
        List<ClusterFacts> existing = all.FindAll(group => MayHaveExisted(group, all, own));
        List<ClusterFacts> groups = existing.Count > 0 ? existing : all;
        string chosen = groups is [var only] ? only.Id : Choose(groups, own);
        try
        {
            if (target.IsIndex && cluster.Length == 0 && replay(chosen, target).Topology is { Groups.Count: > 1 })
                throw new IOException("each group has its own indexes: name the group with --cluster, or use --until");

            return ReplayCluster(chosen);
        }
        catch (IOException exception) when (all.Count > groups.Count)
        {
            IEnumerable<string> later =
                all.Except(groups).Select(group => $"{group.Id} (from {LogPoint.Format(group.Began)})");
            throw new IOException($"{exception.Message}\nThese groups have newer logs, which begin after that moment: "
                + string.Join(", ", later), exception);
        }
    }

    /// <summary>The slots of which a group may have keys, or only those in which it has a certain role.</summary>
    private static int[] SlotsOf(ReplayedGroup group, SlotRole? role = null) =>
        [.. group.Ranges.Where(range => role is null || range.Role == role)
            .SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1)).Order()];

    /// <summary>Whether each assigned slot has exactly one owner, which may be migrating it.</summary>
    private static bool OwnAllSlots(List<ReplayedGroup> groups)
    {
        int[] stable = [.. groups.SelectMany(group => SlotsOf(group, SlotRole.Stable))];
        int count = groups.SelectMany(group => SlotsOf(group)).Distinct().Count();
        return stable.Distinct().Count() == stable.Length
            && !groups.Exists(group => group.Topology?.AssignedSlotCount > count);
    }

    /// <summary>Marks a group's slots as importing if a source of the migration still has them.</summary>
    private static ReplayedGroup ImportAgain(ReplayedGroup group, HashSet<int> slotsOfSources)
    {
        List<SlotRange> ranges = [];
        foreach (SlotRange range in group.Ranges)
        {
            for (int slot = range.First; slot <= range.Last; slot++)
                SlotRange.Add(ranges, slot, slotsOfSources.Contains(slot) ? SlotRole.Importing : range.Role, 0);
        }

        return group with { Ranges = ranges };
    }

    /// <summary>
    /// Each group's replay ends by the clock of its own leader, so the groups do not stop at exactly the same moment.
    /// The keys of a migrating slot could then be in both groups or in neither. So no slot may be marked as migrating,
    /// be owned by two groups, or be assigned but owned by no group.
    /// </summary>
    private static bool AgreeOnSlots(List<ReplayedGroup> groups)
    {
        int[] slots = [.. groups.SelectMany(group => SlotsOf(group))];
        bool hasSharedSlot = slots.Distinct().Count() != slots.Length;
        return !hasSharedSlot && groups.TrueForAll(group => IsSettled(group, slots.Length));
    }

    /// <summary>Whether a group migrates no slot, and knows of no more assigned slots than all groups own.</summary>
    private static bool IsSettled(ReplayedGroup group, int ownedSlots)
    {
        if (group.Topology is not { } topology)
            return true;

        return topology.AssignedSlotCount <= ownedSlots
            && topology.Own.Ranges.All(range => range.Role == SlotRole.Stable);
    }

    /// <summary>What the names of the files show about each group, the last to write first.</summary>
    private List<ClusterFacts> ListGroups(string cluster)
    {
        List<ClusterFacts> groups = [];
        // Each group spans from the start of its earliest file to the end of its latest.
        foreach ((string id, (long began, long ended)) in history.Ranges
            .Where(range => BackupName.Matches(range.Group, cluster))
            .AggregateBy(range => range.Group, (From: long.MaxValue, To: long.MinValue),
                (span, range) => (Math.Min(span.From, range.From), Math.Max(span.To, range.To))))
        {
            groups.Add(new ClusterFacts(
                id, new HashSet<string> { id }, began, ended, MayHaveKeys: true, [], LogPoint.Format(ended)));
        }

        // A cluster's latest state may be a backup: it may have no archive, or one that has stopped.
        foreach (ClusterFacts backedUp in target.IsLatest ? history.BackedUpClusters : [])
        {
            if (!backedUp.Groups.Any(group => BackupName.Matches(group, cluster)))
                continue;
            bool usesArchive = groups.Exists(group =>
                backedUp.Groups.Contains(group.Id) && (group.Ended >= backedUp.Ended || cluster.Length > 0));
            if (!usesArchive)
            {
                groups.RemoveAll(group => group.Id == backedUp.Id);
                groups.Add(backedUp);
            }
        }

        if (groups.Count == 0)
        {
            string missing = target.IsLatest ? "backup or archived log" : "archived log";
            string ofCluster = cluster.Length > 0 ? $" of cluster {cluster}" : "";
            throw new IOException($"there is no {missing}{ofCluster}");
        }

        return [.. groups.OrderByDescending(group => group.Ended).ThenBy(group => group.Id, StringComparer.Ordinal)];
    }

    private bool MayHaveExisted(ClusterFacts group, List<ClusterFacts> all, HashSet<string> own)
    {
        if (target.IsLatest)
            return true;

        bool hasEarlierEntries =
            history.Ranges.Any(range => range.Group == group.Id && target.Includes(range.First, range.From));
        return hasEarlierEntries || (own.Contains(group.Id) && MayBePruned(group, all));
    }

    /// <summary>
    /// Whether the beginning of a group's log is gone, and no other group ended before it. The group may then have
    /// existed at the target moment, and must not be restored from another cluster that shares the store.
    /// </summary>
    private bool MayBePruned(ClusterFacts group, List<ClusterFacts> all) =>
        !history.Ranges.Any(range => range.Group == group.Id && range.First == 1)
        && !all.Exists(other => other.EndedBefore(group));

    /// <summary>Returns a group of the cluster to restore.</summary>
    private string Choose(List<ClusterFacts> groups, HashSet<string> own)
    {
        List<ClusterFacts> ownGroups = groups.FindAll(group => own.Contains(group.Id));
        if (target.IsIndex)
        {
            return ownGroups is [var only] ? only.Id : throw new IOException(
                $"there are logs of several groups: {string.Join(", ", groups)}. Choose with --cluster");
        }

        // If the cluster that is restored into existed at the target time, use its own history. The exception is a
        // cluster that had no keys then and began after another had ended, because it may be that one's replacement.
        if (!target.IsLatest && FindClusters(ownGroups, own) is [var mine]
            && (mine.MayHaveKeys || !groups.Exists(other => other.EndedBefore(mine))))
        {
            return mine.Id;
        }

        return ClusterChoice.Choose(FindClusters(groups, own), () => own, "logs", output).Id;
    }

    /// <summary>Sorts groups into clusters. A group that had left its cluster is not a cluster of its own.</summary>
    private List<ClusterFacts> FindClusters(List<ClusterFacts> groups, HashSet<string> own)
    {
        List<(ClusterFacts Facts, bool HasSlots)> found = [];
        foreach (ClusterFacts group in groups)
        {
            if (!own.Contains(group.Id) && found.Exists(known => known.HasSlots && known.Facts.Succeeds(group)))
                found.Add((group, HasSlots: false)); // it was replaced, so it need not be replayed
            else if (!found.Exists(known => known.HasSlots && known.Facts.Groups.Contains(group.Id)))
                found.Add(Examine(group, groups));
        }

        // Of several descriptions of one cluster, prefer that by a group with slots.
        List<ClusterFacts> clusters = [];
        foreach ((ClusterFacts facts, _) in found.OrderByDescending(one => one.HasSlots))
        {
            if (!clusters.Exists(known => known.Groups.Overlaps(facts.Groups)))
                clusters.Add(facts);
        }

        // A cluster without keys may have been flushed, so it counts as having keys if its backups have some. Ignore
        // the backups of another cluster, which this group had left or not yet joined.
        return clusters.ConvertAll(cluster =>
        {
            if (cluster.MayHaveKeys || BackupsOf(cluster.Id) is not { MayHaveKeys: true } backups)
                return cluster;
            bool areOfAnother = clusters.Exists(other => other.MayHaveKeys && other.Groups.Overlaps(backups.Groups));
            return areOfAnother ? cluster : cluster with { MayHaveKeys = true };
        });
    }

    /// <summary>Describes a group's cluster at the target, or at the end of its log if that is earlier.</summary>
    private (ClusterFacts Facts, bool HasSlots) Examine(ClusterFacts group, List<ClusterFacts> groups)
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

        bool hasSlots = SlotsOf(first).Length > 0;

        // A cluster that was itself restored counts as having keys, even if it is empty.
        hasKeys |= hasSlots && origins.Length > 0;
        return (group with { Groups = ids, MayHaveKeys = hasKeys, Origins = origins }, hasSlots);

        // A group whose log is known to end before the target is replayed to its end.
        RecoveryTarget MomentOf(string id) =>
            groups.Find(known => known.Id == id)?.Ended < target.MaxTime ? RecoveryTarget.Latest : target;
    }

    private ClusterFacts? BackupsOf(string group) =>
        history.BackedUpClusters.Find(cluster => cluster.Groups.Contains(group));

    private List<ReplayedGroup> ReplayCluster(string first)
    {
        List<ReplayedGroup> groups = ReplayMembers(first);
        long common = groups.Min(group => group.Time);
        if (AgreeOnSlots(groups))
            return groups;

        if (target.IsLatest && CutMigration(groups, common) is { } cut)
            return cut;
        throw new IOException(
            $"slots were migrating between groups at {LogPoint.Format(common)}: choose a time before or after that, "
            + "or restore a backup, without --until");
    }

    /// <summary>
    /// Finds the latest states from which the restore can complete a migration; null if there are none. A source group
    /// deletes a key after the importing group has stored it, so the source's state must not be the later one. It may
    /// be the earlier one: the key is then in both groups, and migrates again.
    /// </summary>
    /// <param name="ends">The groups at the ends of their logs.</param>
    /// <param name="common">The earliest of these ends.</param>
    private List<ReplayedGroup>? CutMigration(List<ReplayedGroup> ends, long common)
    {
        List<ReplayedGroup> groups = ends.ConvertAll(group => StateBeforeMoves(group, common));
        int mostKnownGroups = groups.Max(group => group.Topology?.Groups.Count ?? 1);
        if (mostKnownGroups < groups.Count)
        {
            throw new IOException("groups were being added, removed or restored at the end of the logs: "
                + $"choose a time up to {LogPoint.Format(common)}, or another cluster with --cluster");
        }

        if (!AgreeOnSlots(groups))
            groups = RewindSources(groups, common - ClockTolerance);

        if (!OwnAllSlots(groups))
            return null;

        foreach (ReplayedGroup group in groups.Where((group, number) => group.Time < ends[number].Time))
        {
            output($"warning: slots moved near the end of the logs, so group {BackupName.ShortId(group.GroupId)} "
                + $"goes only to {LogPoint.Format(group.Time)}");
        }

        return groups;
    }

    /// <summary>Takes the sources of a migration back to a time. The other groups import their slots again.</summary>
    private List<ReplayedGroup> RewindSources(List<ReplayedGroup> groups, long time)
    {
        // If no group is importing, the destination has completed a batch, and the source does not know that yet.
        bool hasImporter = groups.Exists(group => HasSlotIn(group, SlotRole.Importing));
        Dictionary<string, ReplayedGroup> sources =
            groups.Where(MayBeSource).ToDictionary(group => group.GroupId, group => StateBeforeMoves(group, time));
        HashSet<int> slots = [.. sources.Values.SelectMany(group => SlotsOf(group))];
        return groups.ConvertAll(group => sources.GetValueOrDefault(group.GroupId) ?? ImportAgain(group, slots));

        bool MayBeSource(ReplayedGroup group) =>
            hasImporter ? !HasSlotIn(group, SlotRole.Importing) : HasSlotIn(group, SlotRole.Migrating);

        static bool HasSlotIn(ReplayedGroup group, SlotRole role) => SlotsOf(group, role).Length > 0;
    }

    /// <summary>A group's state before its first entry after this time that may have moved a key or a slot.</summary>
    private ReplayedGroup StateBeforeMoves(ReplayedGroup group, long time)
    {
        string id = BackupName.ShortId(group.GroupId);

        // The log is read backward, so the last match is the earliest entry. The index is 0 if there is none.
        long index = history.ReadBackward(id, time + 1, long.MaxValue, []).LastOrDefault(
            entry => entry is { Type: EntryType.Application, Payload.Span: [EntryPayload.Shards, ..] }).Index;
        history.RequireDownloadsFrom(id, time + 1);
        return index == 0 ? group : replay(id, RecoveryTarget.Before(index));
    }

    /// <summary>Replays a group, and then the other groups that the replayed states list.</summary>
    private List<ReplayedGroup> ReplayMembers(string first)
    {
        List<ReplayedGroup> groups = [replay(first, target)];
        RecoveryTarget same = target.IsIndex ? RecoveryTarget.Until(groups[0].Time) : target;
        HashSet<string> seen = [first];
        for (int i = 0; i < groups.Count; i++)
        {
            foreach (ShardGroup other in groups[i].Topology?.Groups ?? [])
            {
                string id = BackupName.ShortId(other.Id);
                if (!seen.Add(id))
                    continue;

                if (other.Ranges.Count > 0)
                    groups.Add(replay(id, same));
                else if (TryReplay(id, same) is { } idle && idle.Time > groups[0].Time - RetiredAfter)
                    groups.Add(idle);
                else
                    output($"skipping group {id}, which had no slots, and has no log of that time");
            }
        }

        // The order decides which of the named nodes get which slots, so it must not depend on who wrote last.
        return [.. groups.OrderBy(group => SlotsOf(group).FirstOrDefault(defaultValue: KeySlot.Count))];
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
