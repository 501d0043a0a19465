namespace Redis.Server.Modules.Backups;

/// <summary>Supplies point-in-time recovery with the files in a backup store.</summary>
internal sealed class StoreHistory(IBackupStore store, CancellationToken stop) : IHistorySource
{
    /// <summary>The newest suitable backup, and one fallback in case the newest is damaged.</summary>
    private const int BackupsToOffer = 2;

    private readonly Dictionary<string, StoredBackup> _backups = [];

    // The names of the backups that are not later than the target, but could not be read. Each is reported once.
    private readonly HashSet<string> _reported = [];
    private StoreListing _listing = StoreListing.Empty;

    /// <summary>Receives a line for each backup that is not later than the target, but cannot be read.</summary>
    public Action<string>? Output { get; init; }

    /// <summary>The backups that FindBases has failed to download so far. Corrupt ones do not count.</summary>
    public IEnumerable<FailedDownload> FailedBackups => _reported.Select(name => _backups[name])
        .Where(backup => !backup.IsDamaged)
        .Select(backup => new FailedDownload(backup.Name, backup.NamedGroup, backup.Time, backup.Failure!.Message));

    public RangeListing ListRanges()
    {
        _listing = StoreListing.Read(store);
        return new Segments(store, _listing.Archive);
    }

    /// <summary>
    /// Finds a shard group's snapshots and backups that are not later than the target. It uses the file list that
    /// <see cref="ListRanges"/> fetched.
    /// </summary>
    public IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target) =>
        _listing.Archive.Of(group)
            .Where(file => file.IsBase && target.Includes(file.Last, file.To))
            .Select(file => new ReplayBase($"{file}", file.Last, file.To,
                output => store.Read($"{file}", stream => SnapshotFile.Copy(stream, Emptied(output), stop))))
            .Concat(FindBackups(group, target, haveFailed: false).Take(BackupsToOffer))
            .Concat(FindBackups(group, target, haveFailed: true));

    /// <summary>The log entries that operators have skipped. The store records them in file names.</summary>
    public IEnumerable<EntryPart> FindSkips(string group) => ArchivedSkips.Parse(_listing.Names, group);

    public IEnumerable<ClusterFacts> ListBackedUpClusters() => new BackupCatalog(store).Clusters;

    public void Dispose()
    {
    }

    /// <summary>Discards what an earlier attempt at a download has written.</summary>
    private static Stream Emptied(Stream output)
    {
        output.SetLength(0);
        return output;
    }

    private IEnumerable<ReplayBase> FindBackups(string group, RecoveryTarget target, bool haveFailed)
    {
        foreach (string name in _listing.Backups.Where(name => _listing.HasFailed(name) == haveFailed))
        {
            stop.ThrowIfCancellationRequested();

            // The ".unfinished" markers are ignored here. A partly uploaded backup fails when it is read.
            if (!_backups.TryGetValue(name, out StoredBackup? backup))
                _backups[name] = backup = new StoredBackup(store, name, isMarked: false);

            // Reading Positions may download most of the backup, so check its small manifest first. If either read
            // fails, it sets backup.Failure.
            if (ManifestMayMatch(backup, group, target)
                && backup.Positions?[group] is { } last && target.Includes(last.Index, last.Time))
            {
                yield return new ReplayBase(name, last.Index, last.Time, output => Extract(name, group, output));
            }
            else if (backup.Failure is { } failure && backup.Time <= target.MaxTime && _reported.Add(name))
            {
                Output?.Invoke($"skipping {name}: {failure.Message}");
            }
        }
    }

    /// <summary>
    /// Whether a backup has the group, and may precede the target. The manifest's time comes from the clock of the
    /// machine that took the backup, which may differ from the log's, so it gets a minute's tolerance.
    /// </summary>
    private static bool ManifestMayMatch(StoredBackup backup, string group, RecoveryTarget target) =>
        backup.Summary?.Contents is { } contents
        && backup.Contains(group)
        && contents.Time.ToUnixTimeMilliseconds() - TimeSpan.MillisecondsPerMinute <= target.MaxTime;

    /// <summary>Copies one group's snapshot out of a backup. Each attempt at the download empties the output.</summary>
    private void Extract(string name, string group, Stream output) =>
        store.Read(name, input => BackupArchive.Read(input, onManifest: _ => Emptied(output), (saved, chunk) =>
        {
            stop.ThrowIfCancellationRequested();
            if (saved.ShortId == group)
                output.Write(chunk.Span);
        }));

    /// <summary>Presents the archive's log files, without its snapshots, as ranges that download on demand.</summary>
    private sealed class Segments(IBackupStore store, ArchiveListing files) : RangeListing(AsRanges(store, files))
    {
        public override IEnumerable<LogRange> Of(string group) => AsRanges(store, files.Of(group));

        public override IEnumerable<LogRange> Descending(string group) => AsRanges(store, files.Of(group).Descending);

        public override IEnumerable<LogRange> Overlapping(string group, long first, long last) =>
            AsRanges(store, files.Overlapping(group, first, last));

        private static IEnumerable<LogRange> AsRanges(IBackupStore store, IEnumerable<ArchiveName> files) => files
            .Where(file => !file.IsBase)
            .Select(file => new LogRange($"{file}", file.Group, file.First, file.Last, file.From, file.To, () =>
            {
                LogExcerpt? excerpt = null;
                store.Read($"{file}", stream => excerpt = ArchiveSegment.Read(stream));
                return excerpt!;
            })
            { Term = file.Term });
    }
}
