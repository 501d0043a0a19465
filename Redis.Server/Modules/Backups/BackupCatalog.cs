namespace Redis.Server.Modules.Backups;

/// <summary>
/// The backups in a store, by cluster: which one to restore, and which ones to delete. A backup holds a snapshot of
/// each Raft group (shard) of a cluster, and a manifest that lists those groups. Two backups belong to the same cluster
/// if they have a group in common, so a cluster keeps its backups when groups are added or removed.
/// </summary>
internal sealed class BackupCatalog
{
    private readonly IBackupStore _store;

    // The names of the ".unfinished" files, which mark uploads in progress in a store that can expose partly written
    // files.
    private readonly HashSet<string> _markers;
    private readonly List<StoredBackup> _all;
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

        // Each file name holds one group id. The Assign method sorts the backups into clusters by that id, and reads
        // only the newest manifest for each id. If the group in the older file names was later removed, the newest
        // manifest no longer lists it, so one cluster looks like two. The oldest manifest of each apparent cluster may
        // still list the removed group, so read that manifest too, and merge the clusters that share a group.
        if (_clusters.Count <= 1)
            return;
        foreach (StoredBackup oldest in _clusters.ConvertAll(cluster => cluster.Backups[^1]))
        {
            if (oldest.Summary is { } summary)
                Merge(summary.Contents.Groups.Select(group => group.ShortId));
        }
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
            string facts = FactsOf(backup);
            yield return $"{backup.Name.PadRight(width)}  {ClusterOf(backup)?.Id ?? "?",-8}  {facts}";
        }
    }

    private static string FactsOf(StoredBackup backup)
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

        Cluster? chosen = candidates.FirstOrDefault();
        if (candidates.Count > 1)
        {
            List<ClusterFacts> facts = candidates.ConvertAll(FactsOf);
            chosen = candidates[facts.IndexOf(ClusterChoice.Choose(facts, targetGroups, "backups", output))];
        }

        List<StoredBackup> backups = BackupsOf(chosen);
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
    /// Deletes the oldest backups of one cluster, so that <paramref name="keep"/> complete ones stay. An incomplete
    /// backup does not count toward that number. It is kept while it is among the newest, because another process may
    /// still be writing it.
    /// </summary>
    /// <param name="written">
    /// The backup that was just written and verified. It stays, even if others are dated later.
    /// </param>
    /// <param name="contents">Its manifest.</param>
    /// <param name="keep">At least 1.</param>
    /// <param name="output">Receives a line for each file that cannot be deleted.</param>
    public void Prune(string written, BackupContents contents, int keep, Action<string> output)
    {
        Cluster own = Merge(contents.Groups.Select(group => group.ShortId));
        int complete = 1; // counts the backup that was just written
        StoredBackup oldestKept = new(_store, written, isMarked: false);
        foreach ((int rank, StoredBackup backup) in BackupsOf(own).Where(backup => backup.Name != written).Index())
        {
            // The backups come newest first, and include those whose cluster is unknown.
            int newerBackups = rank + 1; // includes the one that was just written
            bool isOwn = own.Backups.Contains(backup);
            if (isOwn && complete < keep && backup.IsComplete)
            {
                complete++;
                oldestKept = backup;
                continue;
            }

            // A backup of an unknown cluster is never surplus. It is deleted only if it is damaged and old.
            bool isSurplus = isOwn && complete == keep;
            bool isOld = newerBackups >= keep;
            if (isSurplus || (backup.IsDamaged && isOld))
            {
                // This manifest may be the last that lists a removed group, whose archive would otherwise stay forever.
                if (isOwn && !own.Groups.IsSupersetOf(Archive.Groups))
                    own.Groups.UnionWith(backup.Summary?.Contents.Groups.Select(group => group.ShortId) ?? []);

                Delete(backup, output);
            }
        }

        // Prune the log archive only once `keep` backups exist. Until then, keep even the entries that are older than
        // the oldest backup.
        if (complete == keep && !Archive.IsEmpty && oldestKept.Positions is { } positions)
        {
            HashSet<string> removed = [.. own.Groups.Except(contents.Groups.Select(group => group.ShortId))];
            foreach (ArchiveName file in ArchiveCatalog.Obsolete(Archive, positions, removed))
            {
                if (!TryDelete($"{file}", output))
                    break;
            }
        }

        DeleteOldMarkers(own, written, output);
    }

    /// <summary>Deletes leftover ".unfinished" files, unless they are recent enough for a running upload.</summary>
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
    /// Describes a cluster for ClusterChoice. A backup's name has only whole seconds, so the oldest backup counts from
    /// the end of its second.
    /// </summary>
    private ClusterFacts FactsOf(Cluster cluster) => new(cluster.Id, cluster.Groups,
        Began: cluster.Backups[^1].Time + TimeSpan.MillisecondsPerSecond - 1,
        Ended: cluster.Groups.SelectMany(Archive.Of).Select(file => file.To)
            .Append(cluster.Backups[0].Time).Max(),
        MayHaveKeys: cluster.Finished.Any(backup => backup.Summary is not { HasKeys: false }),
        OriginsOf(cluster),
        cluster.Backups[0].Name);

    /// <summary>The origins that the cluster's newest readable backup lists.</summary>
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
            IEnumerable<string> listed = backup.Summary?.Contents.Groups.Select(group => group.ShortId) ?? [];
            string[] groups = backup.NamedGroup is { } named ? [.. listed, named] : [.. listed];
            cluster = groups.Length > 0 ? Merge(groups) : null;
        }

        cluster?.Backups.Add(backup);
    }

    /// <summary>Finds or creates the cluster with these groups, and merges clusters that share one of them.</summary>
    private Cluster Merge(IEnumerable<string> groups)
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

    /// <summary>The backups of a cluster and those of unknown origin, the newest first.</summary>
    private List<StoredBackup> BackupsOf(Cluster? cluster) =>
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
    /// <param name="groups">The abbreviated ids of all groups that the cluster ever had.</param>
    private sealed class Cluster(string id, HashSet<string> groups)
    {
        public string Id => id;

        public HashSet<string> Groups => groups;

        /// <summary>The newest first.</summary>
        public List<StoredBackup> Backups { get; } = [];

        public IEnumerable<StoredBackup> Finished => Backups.Where(backup => !backup.IsUnfinished);
    }
}
