using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Builds an ordinary backup of a past moment in a temporary directory, by replaying the log of each Raft group
/// (shard). This is the first step of a point-in-time restore. The cluster is not touched until that backup is restored
/// like any other.
/// </summary>
internal sealed class PointInTimeBackup(ToolContext context, CancellationToken stop) : IDisposable
{
    private readonly DirectoryInfo _scratch = Directory.CreateTempSubdirectory("redis-raft-restore-");
    private readonly List<IHistorySource> _sources = [];

    /// <summary>Adds a backup store, or a node's data directory.</summary>
    public void AddSource(string path, TimeSpan timeout) => _sources.Add(DirectoryHistory.IsDataDirectory(path)
        ? new DirectoryHistory(path, NewDirectory($"source{_sources.Count}"), stop)
        : new StoreHistory(BackupStores.Open(path, timeout, stop), stop));

    /// <param name="target">The moment to restore.</param>
    /// <param name="cluster">
    /// A prefix of a group's id, or empty. If the target is a log index, it refers to this group's log.
    /// </param>
    /// <param name="replacedGroups">Returns the ids of the groups whose data will be replaced.</param>
    /// <exception cref="IOException">The moment cannot be restored; the message says why.</exception>
    public (IBackupStore Store, string Name) Build(
        RecoveryTarget target, string cluster, Func<IEnumerable<string>> replacedGroups)
    {
        History history = new(_sources);
        List<string> candidates = FindCandidates(history, target, cluster, replacedGroups);
        List<ReplayedGroup> groups = [Replay(history, candidates[0], target)];
        if (target.IsIndex && cluster.Length == 0 && groups[0].Topology is { Groups.Count: > 1 })
            throw new IOException("each group has its own indexes: name the group with --cluster, or use --until");

        // Replay the other groups to the same time. The replayed state (Topology) lists them, so the list grows during
        // the loop. A group is skipped if it owns no hash slots and has no snapshot to replay from.
        RecoveryTarget sameTime = RecoveryTarget.Until(groups[0].Time);
        for (int i = 0; i < groups.Count; i++)
        {
            foreach (ShardGroup other in groups[i].Topology?.Groups ?? [])
            {
                string id = BackupName.ShortId(other.Id);
                if (!groups.Exists(known => known.GroupId == other.Id)
                    && (other.Ranges.Count > 0 || history.FindBases(id, sameTime).Any()))
                {
                    groups.Add(Replay(history, id, sameTime));
                }
            }
        }

        return candidates.TrueForAll(id => groups.Exists(group => BackupName.ShortId(group.GroupId) == id))
            ? Write(groups) : throw Ambiguous(candidates);
    }

    public void Dispose()
    {
        _sources.ForEach(source => source.Dispose());
        _scratch.Delete(recursive: true);
    }

    /// <summary>
    /// The groups that match the operator's arguments. <see cref="Build"/> fails unless they all belong to one cluster.
    /// </summary>
    private static List<string> FindCandidates(
        History history, RecoveryTarget target, string cluster, Func<IEnumerable<string>> replacedGroups)
    {
        List<string> all = [.. history.Ranges.Select(range => range.Group).Distinct().Order(StringComparer.Ordinal)
            .Where(group => BackupName.Matches(group, cluster))];
        if (all.Count == 0)
            throw new IOException($"there is no archived log{(cluster.Length > 0 ? $" of cluster {cluster}" : "")}");

        // If the cluster was lost, its replacement may already be archiving its own log to the same store. To exclude
        // the replacement, prefer groups whose log begins before the moment to restore.
        List<string> existing = all.FindAll(group =>
            history.Ranges.Any(range => range.Group == group && target.Includes(range.First, range.From)));
        List<string> candidates = existing.Count > 0 ? existing : all;

        // If the choice is still open, prefer the groups whose data is about to be replaced.
        if (candidates.Count > 1 && cluster.Length == 0
            && candidates.Intersect(replacedGroups().Select(BackupName.ShortId)).ToList() is [_, ..] own)
        {
            candidates = own;
        }

        return candidates.Count > 1 && target.IsIndex ? throw Ambiguous(candidates) : candidates;
    }

    private static IOException Ambiguous(List<string> groups) =>
        new($"there are logs of several groups: {string.Join(", ", groups)}. Choose with --cluster");

    /// <summary>
    /// Builds the manifest's list of groups. Each group's replay ends by the clock of its own leader, so the groups do
    /// not stop at exactly the same moment. The keys of a migrating slot could then be in both groups or in neither, so
    /// a target during a migration is refused.
    /// </summary>
    private static List<BackedUpGroup> Describe(List<ReplayedGroup> groups)
    {
        IReadOnlyList<SlotRange>[] ranges = [.. groups.Select(group =>
            group.Topology?.Own.Ranges ?? [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)])];
        int[][] slots = [.. ranges.Select(own =>
            own.SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1)).Order().ToArray())];
        int owned = slots.SelectMany(own => own).Distinct().Count();

        // Refuse if a slot is marked as migrating, is owned by two groups, or is assigned but owned by no group.
        if (ranges.Any(own => own.Any(range => range.Role != SlotRole.Stable)) || owned < slots.Sum(own => own.Length)
            || groups.Exists(group => group.Topology?.AssignedSlotCount > owned))
        {
            throw new IOException(
                "slots were migrating between groups at that time: choose a time before or after that");
        }

        return [.. groups.Select((group, i) =>
            new BackedUpGroup(group.GroupId, SlotText.Format(slots[i]), new FileInfo(group.Path).Length))];
    }

    private ReplayedGroup Replay(History history, string group, RecoveryTarget target) =>
        new GroupReplay(history, group, target, context, stop).Run(NewDirectory(group));

    private (IBackupStore Store, string Name) Write(List<ReplayedGroup> groups)
    {
        // With a node's directory as the source, the target may lie in the future.
        DateTimeOffset time = DateTimeOffset.FromUnixTimeMilliseconds(
            Math.Min(groups[0].Time, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()));
        BackupContents contents = new(time, Describe(groups));
        string name = BackupName.Create(time, groups[0].GroupId);
        List<Stream> files = [];
        try
        {
            files.AddRange(groups.Select(group =>
                new FileStream(
                    group.Path, FileMode.Open, FileAccess.Read, FileShare.Read, 0, FileOptions.DeleteOnClose)));
            using FileStream output = File.Create(Path.Combine(_scratch.FullName, name));
            BackupArchive.Write(output, contents, files);
        }
        finally
        {
            files.ForEach(file => file.Dispose());
        }

        return (new BackupDirectory(_scratch.FullName), name);
    }

    private string NewDirectory(string name) => _scratch.CreateSubdirectory(name).FullName;
}
