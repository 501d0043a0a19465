namespace Redis.Server.Modules.Backups;

/// <summary>
/// Deletes what one cluster no longer needs from a store: backups, files of the log archive, and markers. The output
/// gets a line for each failed deletion.
/// </summary>
internal sealed class BackupPruner(
    IBackupStore store, ArchiveListing archive, BackupCluster cluster, Action<string> output)
{
    // Each check downloads a backup. So of a long series, only this many of the newest and the oldest are checked.
    private const int MaxChecked = 10;

    private readonly HashSet<StoredBackup> _deleted = [];

    /// <summary>
    /// Keeps the cluster's newest good backups, and deletes its older ones in any state. A backup that is found to
    /// be damaged is deleted too, unless it is recent.
    /// </summary>
    /// <param name="written">The backup that was just written, which always stays.</param>
    /// <param name="others">The cluster's other backups, and those of no known cluster. The newest first.</param>
    /// <param name="keep">The number of good backups to keep, including the one just written.</param>
    /// <param name="check">Finds out which are good, if anything may be deleted.</param>
    /// <returns>The good backups that stay: the one just written, and then the newest first.</returns>
    public List<StoredBackup> PruneBackups(string written, List<StoredBackup> others, int keep, BackupCheck check)
    {
        List<StoredBackup> kept = [new StoredBackup(store, written, isMarked: false)];

        // These would stay if all were complete. One may only look damaged, because another process is writing it.
        HashSet<StoredBackup> recent = [.. others.Take(keep - 1)];
        bool mayDelete = others.Count >= (archive.IsEmpty ? keep : keep - 1);
        foreach (StoredBackup backup in others)
        {
            bool isOwn = cluster.Backups.Contains(backup);
            bool needsCheck = mayDelete && (kept.Count < MaxChecked || kept.Count == keep - 1);
            if (isOwn && kept.Count < keep && backup.CheckComplete() && (!needsCheck || IsGood(backup, check)))
            {
                kept.Add(backup);
                continue;
            }

            // IsDamaged reads nothing. It reports what earlier reads, such as that of CheckComplete, have found.
            bool isDamagedForGood = backup.IsDamaged && !recent.Contains(backup);
            bool isSurplus = isOwn && kept.Count == keep;
            if (isSurplus || isDamagedForGood)
            {
                if (isOwn)
                    RememberGroups(backup);

                Delete(backup);
            }
        }

        return kept;
    }

    /// <summary>
    /// Bounds the backups that PruneBackups could not fetch, such as those in cold storage. They may be good, so only
    /// those beyond twice <paramref name="keep"/> are deleted, and only if they are older than the one just written.
    /// </summary>
    /// <returns>The oldest backup within that bound; null if there are fewer.</returns>
    public StoredBackup? PruneUnfetchable(List<StoredBackup> kept, int keep)
    {
        StoredBackup written = kept[0];
        List<StoredBackup> older = cluster.Backups.FindAll(backup =>
            string.CompareOrdinal(backup.Name, written.Name) < 0 && (kept.Contains(backup) || IsUnfetchable(backup)));
        if (older.Count + 1 < 2L * keep)
            return null;

        int staying = (2 * keep) - 1;
        foreach (StoredBackup backup in older.Skip(staying).Except(kept).Reverse())
        {
            if (!Delete(backup))
                break;
        }

        return older[staying - 1];

        bool IsUnfetchable(StoredBackup backup) =>
            backup is { Failure: IOException, HasFailureMarker: false } && !_deleted.Contains(backup);
    }

    /// <summary>
    /// Deletes the archived log files that no kept backup needs, and that end before a time. Call it after
    /// PruneBackups.
    /// </summary>
    public void PruneArchive(BackupContents newest, StoredBackup oldestKept, long before = long.MaxValue)
    {
        // Positions has the log position of each group's snapshot, and is null if the backup is unreadable.
        if (archive.IsEmpty || oldestKept.Positions is not { } positions)
            return;

        HashSet<string> removedGroups = [.. cluster.Groups.Except(BackupClusters.GroupsIn(newest))];
        foreach (ArchiveName file in ArchiveCatalog.Obsolete(archive, positions, removedGroups))
        {
            if (file.To < before && !TryDelete($"{file}"))
                break;
        }
    }

    /// <summary>Deletes the markers from before the cluster's oldest listed backup. Names sort by time.</summary>
    public void DeleteOldMarkers(IEnumerable<string> markers, string written)
    {
        string oldest = cluster.Backups.LastOrDefault()?.Name ?? written;
        foreach (string name in markers.Select(marker => marker[..^BackupName.Unfinished.Length]))
        {
            if (BackupName.IsBackup(name) && cluster.Groups.Contains(BackupName.GroupOf(name) ?? "")
                && string.CompareOrdinal(name, oldest) < 0)
            {
                TryDelete(name + BackupName.Unfinished);
            }
        }
    }

    public void DeleteFailureMarkers(IEnumerable<string> markers)
    {
        foreach (string marker in markers)
        {
            if (cluster.Groups.Contains(BackupName.GroupOf(marker[..^BackupName.Failed.Length]) ?? ""))
                TryDelete(marker);
        }
    }

    /// <summary>Deletes a backup, and then its markers. Returns whether the backup is gone.</summary>
    public bool Delete(StoredBackup backup)
    {
        if (!TryDelete(backup.Name))
            return false;

        _deleted.Add(backup);
        if (backup.HasUnfinishedMarker)
            TryDelete(backup.Name + BackupName.Unfinished);
        if (backup.HasFailureMarker)
            TryDelete(backup.Name + BackupName.Failed);

        return true;
    }

    private bool IsGood(StoredBackup backup, BackupCheck check)
    {
        if (backup.CheckLoads(check))
            return true;

        output($"warning: {backup.Name} does not count as a backup: {backup.LoadFailure ?? backup.Failure?.Message}");
        return false;
    }

    /// <summary>
    /// A backup that is about to be deleted may be the last that lists a removed group. PruneArchive must know that
    /// group, or its files would stay forever.
    /// </summary>
    private void RememberGroups(StoredBackup backup)
    {
        bool archiveHasOtherGroups = !cluster.Groups.IsSupersetOf(archive.Groups);
        if (archiveHasOtherGroups)
            cluster.Groups.UnionWith(BackupClusters.GroupsIn(backup.Summary?.Contents));
    }

    private bool TryDelete(string name)
    {
        try
        {
            store.Delete(name);
            return true;
        }
        catch (IOException exception)
        {
            output($"{name} could not be deleted: {exception.Message}");
            return false;
        }
    }
}
