namespace Redis.Server.Modules.Backups;

/// <summary>
/// The backups in a store, by cluster: which one to restore, and which ones to delete. A backup holds a snapshot of
/// each Raft group (shard) of a cluster, and a manifest that lists those groups. Two backups belong to the same cluster
/// if they have a group in common, so a cluster keeps its backups when groups are added or removed.
/// </summary>
/// <remarks>
/// A backup's file name has its time and, except from old releases, the id of one of its groups (NamedGroup). The file
/// is read on demand, by properties such as Summary, which has the manifest (Contents) and is null if reading fails.
/// <code>
/// state        meaning                                restore, if it is the newest   prune
/// complete     written to its end                     chooses it                     counts it toward "keep"
/// unreadable   the store has failed to read it        chooses it, and reads again    leaves it, uncounted
/// damaged      a read has found bad contents          chooses it, and fails          deletes it, unless recent
/// unfinished   damaged, and has its upload's marker   skips it                       deletes it, unless recent
/// </code>
/// Once Prune has counted enough backups, it deletes the cluster's older ones in any state. IsComplete usually reads
/// little or nothing of the file, so a damaged or unreadable backup can be complete too, and is then counted.
/// </remarks>
internal sealed class BackupCatalog
{
    private readonly IBackupStore _store;

    // The empty ".unfinished" files that accompany uploads to a store that can expose partly written files.
    private readonly HashSet<string> _markers;
    private readonly List<StoredBackup> _all; // the newest first
    private readonly List<Cluster> _clusters = [];

    /// <exception cref="IOException">The store cannot be listed.</exception>
    public BackupCatalog(IBackupStore store)
    {
        _store = store;
        StoreListing listing = StoreListing.Read(store);
        Archive = listing.Archive;
        _markers = store.IsAtomic ? [] : [.. listing.Names.Where(BackupName.IsUnfinished)];
        _all =
        [
            .. listing.Backups
                .Select(name => new StoredBackup(store, name, _markers.Contains(name + BackupName.Unfinished))),
        ];
        _all.ForEach(Assign);
        if (_clusters.Count > 1)
            MergeByOldestManifests();
    }

    /// <summary>The files of the log archive.</summary>
    public ArchiveListing Archive { get; }

    public bool IsEmpty => _all.Count == 0;

    /// <summary>The clusters that have a finished backup.</summary>
    public IEnumerable<ClusterFacts> Clusters => _clusters.Where(cluster => cluster.Finished.Any()).Select(FactsOf);

    /// <summary>A heading, and a line for each backup, the newest first.</summary>
    public IEnumerable<string> Lines()
    {
        int width = _all.Max(backup => backup.Name.Length);
        yield return $"{"name".PadRight(width)}  {"cluster",-8}  {"time",-23}  {"groups",6}  {"size",8}";
        foreach (StoredBackup backup in _all)
        {
            string description = Describe(backup);
            yield return $"{backup.Name.PadRight(width)}  {ClusterOf(backup)?.Id ?? "?",-8}  {description}";
        }
    }

    private static string Describe(StoredBackup backup)
    {
        if (backup.IsUnfinished)
            return "unfinished";
        if (backup.Summary is not { Contents: var contents } summary)
            return $"unreadable: {backup.Failure!.Message}";
        return $"{contents.TimeText}  {contents.Groups.Count,6}  {InfoText.HumanBytes(contents.Size),8}"
            + (summary.HasKeys ? "" : "  no keys");
    }

    /// <summary>
    /// Selects the newest backup of the cluster to restore; null if there is no backup. If the store holds backups of
    /// several clusters, this method infers which cluster is meant.
    /// </summary>
    /// <param name="clusterId">A prefix of the id of one of its groups; empty for any.</param>
    /// <param name="targetGroups">Returns the ids of the groups that are restored into.</param>
    /// <param name="output">Receives a line for each skipped cluster or backup.</param>
    /// <exception cref="IOException">The choice is ambiguous; the message lists the candidates.</exception>
    public string? Choose(string clusterId, Func<IEnumerable<string>> targetGroups, Action<string> output)
    {
        List<Cluster> candidates = _clusters.FindAll(cluster => cluster.Finished.Any()
            && cluster.Groups.Any(group => BackupName.Matches(group, clusterId)));
        if (candidates.Count == 0 && clusterId.Length > 0)
            return null;

        // Without a candidate, only backups whose cluster is unknown remain.
        Cluster? chosen = candidates.FirstOrDefault();
        if (candidates.Count > 1)
        {
            List<ClusterFacts> facts = candidates.ConvertAll(FactsOf);
            chosen = candidates[facts.IndexOf(ClusterChoice.Choose(facts, targetGroups, "backups", output))];
        }

        List<StoredBackup> backups = OwnAndUnknownBackups(chosen);
        foreach (StoredBackup unfinished in backups.TakeWhile(backup => backup.IsUnfinished))
            output($"skipping {unfinished.Name}, which is unfinished");

        StoredBackup? newest = backups.Find(backup => !backup.IsUnfinished);
        if (newest?.Summary is { HasKeys: false }
            && chosen?.Finished.FirstOrDefault(backup => backup.Summary is { HasKeys: true }) is { } earlier)
        {
            throw new IOException($"the newest backup, {newest.Name}, has no keys. The last one with keys is "
                + $"{earlier.Name}: choose with --name");
        }

        return newest?.Name;
    }

    /// <summary>The same cluster's backup before this one, or null.</summary>
    public string? FindPrevious(string name)
    {
        if (_all.Find(backup => backup.Name == name) is not { } known)
            return null;
        List<StoredBackup> newestFirst = ClusterOf(known)?.Backups ?? _all;
        IEnumerable<StoredBackup> older = newestFirst.SkipWhile(backup => backup != known).Skip(1);
        return older.FirstOrDefault(backup => !backup.IsUnfinished)?.Name;
    }

    /// <summary>
    /// Deletes the oldest backups of one cluster, so that <paramref name="keep"/> complete ones stay. Then deletes the
    /// files of the log archive that those do not need.
    /// </summary>
    /// <param name="written">
    /// The backup that was just written and verified. It stays, even if others are dated later.
    /// </param>
    /// <param name="contents">Its manifest.</param>
    /// <param name="keep">At least 1.</param>
    /// <param name="output">Receives a line for each file that cannot be deleted.</param>
    public void Prune(string written, BackupContents contents, int keep, Action<string> output)
    {
        Cluster own = GetOrMergeCluster(GroupsIn(contents));
        List<StoredBackup> kept = PruneBackups(own, written, keep, output);

        // Until enough backups exist, even the archived entries before the oldest one stay.
        if (kept.Count == keep)
            PruneArchive(own, contents, oldestKept: kept[^1], output);

        DeleteOldMarkers(own, written, output);
    }

    /// <summary>Returns the complete backups that stay: the one just written, and then the newest first.</summary>
    private List<StoredBackup> PruneBackups(Cluster own, string written, int keep, Action<string> output)
    {
        List<StoredBackup> kept = [new StoredBackup(_store, written, isMarked: false)];
        List<StoredBackup> others = OwnAndUnknownBackups(own).FindAll(backup => backup.Name != written);

        // The backup just written is one of the "keep", which leaves keep - 1 for the others. The recent ones are thus
        // those that would stay if all were complete.
        HashSet<StoredBackup> recent = [.. others.Take(keep - 1)];
        foreach (StoredBackup backup in others)
        {
            bool isOwn = own.Backups.Contains(backup);
            if (isOwn && kept.Count < keep && backup.IsComplete)
            {
                kept.Add(backup);
                continue;
            }

            // IsDamaged reads nothing: it is false until a read has found damage, so it must come after IsComplete.
            // A recent backup may only look damaged, because another process is still writing it.
            bool isDamagedForGood = backup.IsDamaged && !recent.Contains(backup);
            bool isSurplus = isOwn && kept.Count == keep;
            if (isSurplus || isDamagedForGood)
            {
                if (isOwn)
                    RememberGroups(own, backup);

                Delete(backup, output);
            }
        }

        return kept;
    }

    /// <summary>
    /// A backup that is about to be deleted may be the last that lists a removed group. PruneArchive must know that
    /// group, or its files would stay forever.
    /// </summary>
    private void RememberGroups(Cluster own, StoredBackup backup)
    {
        bool archiveHasOtherGroups = !own.Groups.IsSupersetOf(Archive.Groups);
        if (archiveHasOtherGroups)
            own.Groups.UnionWith(GroupsIn(backup.Summary?.Contents));
    }

    private void PruneArchive(Cluster own, BackupContents newest, StoredBackup oldestKept, Action<string> output)
    {
        // Positions has the log position of each group's snapshot, and is null if the backup is unreadable.
        if (Archive.IsEmpty || oldestKept.Positions is not { } positions)
            return;

        HashSet<string> removedGroups = [.. own.Groups.Except(GroupsIn(newest))];
        foreach (ArchiveName file in ArchiveCatalog.Obsolete(Archive, positions, removedGroups))
        {
            if (!TryDelete($"{file}", output))
                break;
        }
    }

    /// <summary>Deletes the markers from before the cluster's oldest listed backup. Names sort by time.</summary>
    private void DeleteOldMarkers(Cluster own, string written, Action<string> output)
    {
        string oldest = own.Backups.LastOrDefault()?.Name ?? written;
        foreach (string name in _markers.Select(marker => marker[..^BackupName.Unfinished.Length]))
        {
            if (BackupName.IsBackup(name) && own.Groups.Contains(BackupName.GroupOf(name) ?? "")
                && string.CompareOrdinal(name, oldest) < 0)
            {
                TryDelete(name + BackupName.Unfinished, output);
            }
        }
    }

    /// <summary>
    /// Describes a cluster for ClusterChoice. Began is rounded up, because a backup's name has only whole seconds,
    /// while the archive has milliseconds. If cluster A's archive ends at 7.2 s, and its replacement B is first backed
    /// up at 7.8 s, the name says 7 s, and the two would seem to overlap. With 7.999 s, A has ended before B began.
    /// </summary>
    private ClusterFacts FactsOf(Cluster cluster) => new(cluster.Id, cluster.Groups,
        Began: cluster.Backups[^1].Time + TimeSpan.MillisecondsPerSecond - 1,
        Ended: cluster.Groups.SelectMany(Archive.Of).Select(file => file.To)
            .Append(cluster.Backups[0].Time).Max(),
        MayHaveKeys: cluster.Finished.Any(backup => backup.Summary is not { HasKeys: false }),
        OriginsOf(cluster),
        cluster.Backups[0].Name);

    /// <summary>The groups from whose backups the cluster was restored, by its newest readable backup.</summary>
    private static IReadOnlyList<string> OriginsOf(Cluster cluster) =>
        cluster.Finished.Select(backup => backup.Summary).OfType<BackupSummary>().FirstOrDefault()?.Origins ?? [];

    /// <summary>
    /// Adds a backup to its cluster. The manifest is read only if the file name matches no known cluster.
    /// </summary>
    private void Assign(StoredBackup backup)
    {
        Cluster? cluster = _clusters.Find(known => known.Groups.Contains(backup.NamedGroup ?? ""));
        if (cluster is null)
        {
            IEnumerable<string> listed = GroupsIn(backup.Summary?.Contents);
            string[] groups = backup.NamedGroup is { } named ? [.. listed, named] : [.. listed];
            cluster = groups.Length > 0 ? GetOrMergeCluster(groups) : null;
        }

        cluster?.Backups.Add(backup);
    }

    /// <summary>
    /// Assign skips most manifests, so one cluster can look like two. Suppose that its backups were named after group
    /// A, and later after B, and that A has been removed. The newest backup of each name may then list just that group,
    /// while the oldest one named after B still lists both.
    /// </summary>
    private void MergeByOldestManifests()
    {
        foreach (StoredBackup oldest in _clusters.ConvertAll(cluster => cluster.Backups[^1]))
        {
            if (oldest.Summary is { } summary)
                GetOrMergeCluster(GroupsIn(summary.Contents));
        }
    }

    private static IEnumerable<string> GroupsIn(BackupContents? manifest) =>
        manifest?.Groups.Select(group => group.ShortId) ?? [];

    /// <summary>Finds or creates the cluster with these groups, and merges clusters that share one of them.</summary>
    private Cluster GetOrMergeCluster(IEnumerable<string> groups)
    {
        HashSet<string> ids = [.. groups];
        List<Cluster> same = _clusters.FindAll(cluster => cluster.Groups.Overlaps(ids));
        if (same.Count == 0)
        {
            _clusters.Add(new Cluster(ids.First(), ids));
            return _clusters[^1];
        }

        same[0].Groups.UnionWith(ids);
        foreach (Cluster other in same.Skip(1))
        {
            same[0].Groups.UnionWith(other.Groups);
            same[0].Backups.AddRange(other.Backups);
            same[0].Backups.Sort((a, b) => string.CompareOrdinal(b.Name, a.Name));
            _clusters.Remove(other);
        }

        return same[0];
    }

    private Cluster? ClusterOf(StoredBackup backup) => _clusters.Find(cluster => cluster.Backups.Contains(backup));

    /// <summary>The backups of a cluster, and those whose name and manifest give no group. The newest first.</summary>
    private List<StoredBackup> OwnAndUnknownBackups(Cluster? cluster) =>
        _all.FindAll(backup => ClusterOf(backup) is not { } owner || owner == cluster);

    private void Delete(StoredBackup backup, Action<string> output)
    {
        if (TryDelete(backup.Name, output) && backup.HasUnfinishedMarker)
            TryDelete(backup.Name + BackupName.Unfinished, output);
    }

    private bool TryDelete(string name, Action<string> output)
    {
        try
        {
            _store.Delete(name);
            return true;
        }
        catch (IOException exception)
        {
            output($"{name} could not be deleted: {exception.Message}");
            return false;
        }
    }

    /// <param name="id">The id of the first group in the cluster's newest backup.</param>
    /// <param name="groups">The short ids of its present and former groups, as far as manifests have been read.</param>
    private sealed class Cluster(string id, HashSet<string> groups)
    {
        public string Id => id;

        public HashSet<string> Groups => groups;

        /// <summary>The newest first.</summary>
        public List<StoredBackup> Backups { get; } = [];

        public IEnumerable<StoredBackup> Finished => Backups.Where(backup => !backup.IsUnfinished);
    }
}
