namespace Redis.Server.Modules.Backups;

/// <summary>The backups in a store, by cluster, and the choice of the one to restore.</summary>
/// <remarks>
/// A backup is unfinished if its upload is still running or was interrupted. Only such a backup is skipped: one that is
/// damaged or unreadable is still chosen, so that the restore reports the failure.
/// <para>
/// A backup's cluster is unknown if its name has no id and its manifest is unreadable. Such a backup is considered
/// along with those of whichever cluster is chosen.
/// </para>
/// </remarks>
internal sealed class BackupCatalog
{
    private readonly IBackupStore _store;

    // The empty ".unfinished" files that accompany uploads to a store that can expose partly written files.
    private readonly HashSet<string> _markers;
    private readonly List<string> _orphanedFailureMarkers;
    private readonly List<StoredBackup> _all; // the newest first
    private readonly BackupClusters _clusters;

    /// <exception cref="IOException">The store cannot be listed.</exception>
    public BackupCatalog(IBackupStore store)
    {
        _store = store;
        StoreListing listing = StoreListing.Read(store);
        Archive = listing.Archive;
        _markers = store.IsAtomic ? [] : [.. listing.Names.Where(BackupName.IsUnfinished)];
        _all =
        [
            .. listing.Backups.Select(name =>
                new StoredBackup(store, name, _markers.Contains(name + BackupName.Unfinished))
                {
                    HasFailureMarker = listing.HasFailed(name),
                }),
        ];
        _orphanedFailureMarkers = [.. listing.Names.Where(
            name => BackupName.IsFailureMarker(name) && !listing.Names.Contains(name[..^BackupName.Failed.Length]))];
        _clusters = new BackupClusters(_all);
    }

    /// <summary>The files of the log archive.</summary>
    public ArchiveListing Archive { get; }

    public bool IsEmpty => _all.Count == 0;

    /// <summary>The clusters that have a finished backup.</summary>
    public IEnumerable<ClusterFacts> Clusters =>
        _clusters.All.Where(cluster => cluster.Finished.Any()).Select(FactsOf);

    /// <summary>A heading, and a line for each backup, the newest first.</summary>
    public IEnumerable<string> Lines()
    {
        int width = _all.Max(backup => backup.Name.Length);
        yield return $"{"name".PadRight(width)}  {"cluster",-8}  {"time",-23}  {"groups",6}  {"size",8}";
        foreach (StoredBackup backup in _all)
        {
            string description = Describe(backup);
            yield return $"{backup.Name.PadRight(width)}  {_clusters.ClusterOf(backup)?.Id ?? "?",-8}  {description}";
        }
    }

    private static string Describe(StoredBackup backup)
    {
        if (backup.IsUnfinished)
            return "unfinished";
        if (backup.Summary is not { Contents: var contents } summary)
            return $"unreadable: {backup.Failure!.Message}";
        return $"{contents.TimeText}  {contents.Groups.Count,6}  {InfoText.HumanBytes(contents.Size),8}"
            + (summary.HasKeys ? "" : "  no keys") + (backup.HasFailureMarker ? "  failed its check" : "");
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
        List<BackupCluster> candidates = [.. _clusters.All.Where(cluster => IsCandidate(cluster, clusterId))];
        if (candidates.Count == 0 && clusterId.Length > 0)
            return null;

        // Without a candidate, only backups whose cluster is unknown remain.
        BackupCluster? chosen = candidates.Count > 1
            ? InferCluster(candidates, targetGroups, output)
            : candidates.FirstOrDefault();
        List<StoredBackup> backups = _clusters.OwnAndUnknownBackups(chosen);
        foreach (StoredBackup unfinished in backups.TakeWhile(backup => backup.IsUnfinished))
            output($"skipping {unfinished.Name}, which is unfinished");

        StoredBackup? newest = backups.Find(backup => !backup.IsUnfinished);
        if (newest?.Summary is { HasKeys: false } && chosen?.FindNewestWithKeys() is { } earlier)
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
        List<StoredBackup> newestFirst = _clusters.ClusterOf(known)?.Backups ?? _all;
        IEnumerable<StoredBackup> older = newestFirst.SkipWhile(backup => backup != known).Skip(1);
        return older.FirstOrDefault(backup => !backup.IsUnfinished && !backup.HasFailureMarker)?.Name;
    }

    /// <summary>
    /// Deletes the oldest backups of one cluster, so that <paramref name="keep"/> good ones stay. Then deletes the
    /// files of the log archive that those do not need.
    /// </summary>
    /// <param name="written">
    /// The backup that was just written and verified. It stays, even if others are dated later.
    /// </param>
    /// <param name="contents">Its manifest.</param>
    /// <param name="keep">At least 1, because the written backup counts.</param>
    /// <param name="check">Checks the backups that stay.</param>
    /// <param name="output">Receives a line for each that fails, and for each file that cannot be deleted.</param>
    public void Prune(string written, BackupContents contents, int keep, BackupCheck check, Action<string> output)
    {
        // If the new manifest lists groups of what seemed to be separate clusters, they are one, and are merged.
        BackupCluster own = _clusters.GetOrMerge(BackupClusters.GroupsIn(contents));
        BackupPruner pruner = new(_store, Archive, own, output);
        List<StoredBackup> others =
            _clusters.OwnAndUnknownBackups(own).FindAll(backup => backup.Name != written && !backup.HasFailureMarker);
        List<StoredBackup> keptIncludingWritten = pruner.PruneBackups(written, others, keep, check);
        StoredBackup? oldestWithinBound = pruner.PruneUnfetchable(keptIncludingWritten, keep);

        // Until enough backups exist, even the archived entries before the oldest one stay.
        if (keptIncludingWritten.Count == keep)
        {
            pruner.PruneArchive(contents, oldestKept: keptIncludingWritten[^1]);
        }
        else if (oldestWithinBound is not null && !Archive.IsEmpty
            && keptIncludingWritten.FindLast(backup => backup.Positions is not null) is { } oldestReadable)
        {
            // Of a backup that cannot be fetched, only the time in its name is known.
            pruner.PruneArchive(contents, oldestReadable, before: oldestWithinBound.Time);
        }

        pruner.DeleteOldMarkers(_markers, written);
        pruner.DeleteFailureMarkers(_orphanedFailureMarkers);
    }

    /// <summary>Deletes the cluster's oldest failed backups beyond a number. The written one always stays.</summary>
    public void PruneFailed(string written, BackupContents contents, int keep, Action<string> output)
    {
        BackupCluster own = _clusters.GetOrMerge(BackupClusters.GroupsIn(contents));
        BackupPruner pruner = new(_store, Archive, own, output);
        IEnumerable<StoredBackup> others = own.Backups.Where(one => one.HasFailureMarker && one.Name != written);
        foreach (StoredBackup backup in others.Skip(keep - 1))
            pruner.Delete(backup);
    }

    /// <summary>Returns the name of the failed backup that was deleted, or null.</summary>
    public string? DeleteOldestFailed(BackupContents contents, Action<string> output)
    {
        BackupCluster own = _clusters.GetOrMerge(BackupClusters.GroupsIn(contents));
        StoredBackup? oldest = own.Backups.FindLast(backup => backup.HasFailureMarker);
        return oldest is not null && new BackupPruner(_store, Archive, own, output).Delete(oldest) ? oldest.Name : null;
    }

    private static bool IsCandidate(BackupCluster cluster, string clusterId) =>
        cluster.Finished.Any() && cluster.Groups.Any(group => BackupName.Matches(group, clusterId));

    private BackupCluster InferCluster(
        List<BackupCluster> candidates, Func<IEnumerable<string>> targetGroups, Action<string> output)
    {
        List<ClusterFacts> facts = candidates.ConvertAll(FactsOf);
        ClusterFacts chosen = ClusterChoice.Choose(facts, targetGroups, "backups", output);
        return candidates[facts.IndexOf(chosen)];
    }

    private ClusterFacts FactsOf(BackupCluster cluster)
    {
        long began = EndOfSecond(cluster.Oldest.Time);
        IEnumerable<long> archivedUntil = cluster.Groups.SelectMany(Archive.Of).Select(file => file.To);
        long ended = archivedUntil.Append(cluster.Newest.Time).Max();
        bool mayHaveKeys = cluster.Finished.Any(backup => backup.Summary is null or { HasKeys: true });
        return new ClusterFacts(
            cluster.Id, cluster.Groups, began, ended, mayHaveKeys, OriginsOf(cluster), cluster.Newest.Name);
    }

    /// <summary>
    /// A backup's name has whole seconds, while the archive has milliseconds. Reading it as the end of its second keeps
    /// a replacement's first backup after the end of the lost cluster's log.
    /// </summary>
    private static long EndOfSecond(long startOfSecond) => startOfSecond + TimeSpan.MillisecondsPerSecond - 1;

    /// <summary>The groups from whose backups the cluster was restored, by its newest readable backup.</summary>
    private static IReadOnlyList<string> OriginsOf(BackupCluster cluster) =>
        cluster.Finished.Select(backup => backup.Summary).OfType<BackupSummary>().FirstOrDefault()?.Origins ?? [];
}
