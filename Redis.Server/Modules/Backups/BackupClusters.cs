namespace Redis.Server.Modules.Backups;

/// <summary>The backups of one cluster.</summary>
/// <param name="id">The id of the first group in the cluster's newest backup.</param>
/// <param name="groups">The short ids of its present and former groups, as far as manifests have been read.</param>
internal sealed class BackupCluster(string id, HashSet<string> groups)
{
    public string Id => id;

    public HashSet<string> Groups => groups;

    /// <summary>The newest first.</summary>
    public List<StoredBackup> Backups { get; } = [];

    public StoredBackup Newest => Backups[0];

    public StoredBackup Oldest => Backups[^1];

    public IEnumerable<StoredBackup> Finished => Backups.Where(backup => !backup.IsUnfinished);

    public StoredBackup? FindNewestWithKeys() => Finished.FirstOrDefault(backup => backup.Summary is { HasKeys: true });

    public void Absorb(BackupCluster other)
    {
        Groups.UnionWith(other.Groups);
        Backups.AddRange(other.Backups);
        Backups.Sort((a, b) => string.CompareOrdinal(b.Name, a.Name)); // names sort by time
    }
}

/// <summary>
/// Sorts a store's backups by cluster. Two backups belong to the same cluster if they have a Raft group in common, so a
/// cluster keeps its backups when groups are added or removed.
/// </summary>
/// <remarks>Except from old releases, a backup's file name has the id of one of its groups (NamedGroup).</remarks>
internal sealed class BackupClusters
{
    private readonly List<StoredBackup> _all;
    private readonly List<BackupCluster> _clusters = [];

    public BackupClusters(List<StoredBackup> newestFirst)
    {
        _all = newestFirst;
        _all.ForEach(Assign);
        if (_clusters.Count > 1)
            MergeByOldestManifests();
    }

    public IReadOnlyList<BackupCluster> All => _clusters;

    public static IEnumerable<string> GroupsIn(BackupContents? manifest) =>
        manifest?.Groups.Select(group => group.ShortId) ?? [];

    /// <summary>Finds or creates the cluster with these groups, and merges clusters that share one of them.</summary>
    public BackupCluster GetOrMerge(IEnumerable<string> groups)
    {
        HashSet<string> ids = [.. groups];
        List<BackupCluster> overlapping = _clusters.FindAll(cluster => cluster.Groups.Overlaps(ids));
        if (overlapping.Count == 0)
        {
            _clusters.Add(new BackupCluster(ids.First(), ids));
            return _clusters[^1];
        }

        BackupCluster merged = overlapping[0];
        merged.Groups.UnionWith(ids);
        foreach (BackupCluster other in overlapping.Skip(1))
        {
            merged.Absorb(other);
            _clusters.Remove(other);
        }

        return merged;
    }

    public BackupCluster? ClusterOf(StoredBackup backup) =>
        _clusters.Find(cluster => cluster.Backups.Contains(backup));

    /// <summary>The backups of a cluster, and those whose name and manifest give no group. The newest first.</summary>
    public List<StoredBackup> OwnAndUnknownBackups(BackupCluster? cluster) =>
        _all.FindAll(backup => ClusterOf(backup) is not { } owner || owner == cluster);

    /// <summary>
    /// Adds a backup to its cluster. The manifest is read only if the file name matches no known cluster.
    /// </summary>
    private void Assign(StoredBackup backup)
    {
        BackupCluster? cluster = _clusters.Find(known => known.Groups.Contains(backup.NamedGroup ?? ""));
        if (cluster is null)
        {
            IEnumerable<string> listed = GroupsIn(backup.Summary?.Contents);
            string[] groups = backup.NamedGroup is { } named ? [.. listed, named] : [.. listed];
            cluster = groups.Length > 0 ? GetOrMerge(groups) : null;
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
        foreach (StoredBackup oldest in _clusters.ConvertAll(cluster => cluster.Oldest))
        {
            if (oldest.Summary is { } summary)
                GetOrMerge(GroupsIn(summary.Contents));
        }
    }
}
