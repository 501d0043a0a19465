using System.Runtime.ExceptionServices;

namespace Redis.Server.Modules.Backups;

/// <summary>A backup or a base snapshot, from which a replay of one group's log can start.</summary>
/// <param name="Index">The index of its last entry.</param>
/// <param name="Time">The timestamp of that entry.</param>
/// <param name="Verify">Reads the whole file, and returns whether it is intact and loads.</param>
internal sealed record ArchiveStart(long Index, long Time, Func<bool> Verify)
{
    /// <summary>Whether a replay from here has no use for the file. A base does not supersede itself.</summary>
    public bool Supersedes(ArchiveName file) => file.To <= Time && file.Last <= (file.IsBase ? Index - 1 : Index);
}

/// <summary>
/// Finds out which part of one Raft group's history can be restored from a backup store, and which files can be
/// deleted. Files may have been lost since their upload, so it relies on a listing of the store: call Refresh first.
/// Stored files never change, so whatever had to be read from them is cached across listings.
/// </summary>
/// <param name="store">The store.</param>
/// <param name="group">The group's short id.</param>
/// <param name="loading">Checks a start before anything is deleted in its favour.</param>
/// <param name="stop">Cancels the reading.</param>
internal sealed class ArchiveInventory(IBackupStore store, string group, SnapshotCheck loading, CancellationToken stop)
{
    /// <summary>A backup is named by the clock of the machine that took it, which may differ by this much.</summary>
    private const long ClockTolerance = TimeSpan.MillisecondsPerMinute;

    // Bounds _storedSizes for a store that forbids listings. Otherwise a listing clears it every ten upload intervals.
    private const int MaxUnlistedFiles = 1024;

    // The sizes of the files that were stored since the last listing.
    private readonly Dictionary<ArchiveName, long> _storedSizes = [];

    // The results of verifying files. It holds only base snapshots, and the few segments that had to be read.
    private readonly Dictionary<ArchiveName, bool> _isIntact = [];

    // These bases still count as starts. Otherwise the leader would store one after another, all with the same fault.
    private readonly HashSet<ArchiveName> _unloadable = [];

    // The newest first.
    private List<StoredBackup> _backups = [];

    /// <summary>The group's archive files as of the last listing.</summary>
    public ArchiveListing Files { get; private set; } = ArchiveListing.Empty;

    /// <summary>
    /// The listed names that are not archive files: backups, markers of unfinished uploads, and records of the entries
    /// that operators have skipped.
    /// </summary>
    public IReadOnlySet<string> Names { get; private set; } = new HashSet<string>();

    /// <exception cref="IOException">The store cannot be listed.</exception>
    public void Refresh()
    {
        StoreListing listing = StoreListing.Read(store, group);
        Files = ArchiveListing.FromSorted(WithKnownSizes(listing.Archive));
        Names = listing.Names;
        _storedSizes.Clear();
        foreach (ArchiveName gone in _isIntact.Keys.Where(file => !IsListed(file)))
            _isIntact.Remove(gone);

        _unloadable.RemoveWhere(file => !IsListed(file));
        Dictionary<string, StoredBackup> known = _backups.Where(StaysCached).ToDictionary(backup => backup.Name);
        _backups = [.. listing.Backups.Where(name => !listing.HasFailed(name)).Select(name =>
            known.GetValueOrDefault(name)
            ?? new StoredBackup(store, name, Names.Contains(name + BackupName.Unfinished)))];
    }

    /// <summary>Notes a file that was just written and verified, so that it need not be read again.</summary>
    public void OnStored(ArchiveName file, long size)
    {
        if (_storedSizes.Count == MaxUnlistedFiles)
            return;

        _storedSizes[file] = size;
        if (file.IsBase)
            _isIntact[file] = true;
    }

    /// <summary>
    /// Finds the sizes of the segments. Returns false if the time limit passed before all were found.
    /// </summary>
    /// <exception cref="IOException">A file cannot be read. The sizes that were found before it are kept.</exception>
    public bool TryFetchSizes(TimeSpan limit)
    {
        long startedAt = Platform.Timestamp;
        if (!Files.WithSizes.Any(LacksSize))
            return true;

        List<IOException> failures = [];
        Files = ArchiveListing.FromSorted(FetchSizes(startedAt, limit, failures));
        if (failures is [var failure])
            ExceptionDispatchInfo.Throw(failure);

        return !Files.WithSizes.Any(LacksSize);
    }

    /// <summary>
    /// Yields every file, and fetches the missing sizes until the time limit or the first failure, which is added to
    /// <paramref name="failures"/>. The files are streamed, because there may be too many for a collection.
    /// </summary>
    private IEnumerable<SizedFile> FetchSizes(long startedAt, TimeSpan limit, List<IOException> failures)
    {
        foreach (SizedFile file in Files.WithSizes)
        {
            long? size = file.Size;
            try
            {
                if (LacksSize(file) && failures.Count == 0 && Platform.ElapsedSince(startedAt) <= limit)
                    size = store.SizeOf($"{file.Name}");
            }
            catch (IOException exception)
            {
                failures.Add(exception);
            }

            yield return file with { Size = size };
        }
    }

    private static bool LacksSize(SizedFile file) => file is { Size: null, Name.IsBase: false };

    /// <summary>The size of the segments that have entries after an index. Unknown sizes are fetched first.</summary>
    public long LogBytesAfter(long index)
    {
        TryFetchSizes(TimeSpan.MaxValue);
        return Files.WithSizes.Where(file => !file.Name.IsBase && file.Name.Last > index).Sum(file => file.Size ?? 0);
    }

    /// <summary>
    /// Whether the group has a backup from this time or later. To avoid false warnings, an incomplete backup counts,
    /// and so does one that is dated up to ClockTolerance earlier.
    /// </summary>
    public bool HasBackupSince(long time) =>
        _backups.Exists(backup => backup.Time >= time - ClockTolerance && backup.Contains(group));

    /// <summary>The newest usable backup among those that began after a time, or null.</summary>
    public ArchiveStart? NewestBackupAfter(long time) =>
        StartsOf(_backups.TakeWhile(backup => backup.Time > time).Where(backup => backup.NamedGroup == group))
            .FirstOrDefault();

    /// <summary>
    /// The newest usable backup or base; null if there is none, so that a replay must begin at entry 1.
    /// </summary>
    public ArchiveStart? NewestStart()
    {
        IEnumerable<ArchiveStart> newestBackup = StartsOf(_backups).Take(1);

        // In a store that is not atomic, an interrupted upload may have left a truncated base snapshot.
        IEnumerable<ArchiveStart> newestBase =
            Bases().Where(file => store.IsAtomic || IsIntact(file)).Take(1).Select(StartOf);
        return newestBackup.Concat(newestBase).MaxBy(start => (start.Time, start.Index));
    }

    /// <summary>
    /// Whether a restore would replay from the empty state, although the group may have begun with imported data, which
    /// is in no log entry.
    /// </summary>
    public bool MayLackImport()
    {
        // Several leaders may have uploaded a segment with entry 1. The longest is listed last.
        ArchiveName? segment = Files.Containing(group, index: 1).LastOrDefault(file => !file.IsBase);

        // A replay from the empty state cannot begin with a missing or damaged segment.
        if (segment is null || !IsIntact(segment))
            return false;

        // Its entries show whether the group began under a release that did not archive its import.
        bool mayLack = false;
        store.Read($"{segment}", file => mayLack = ArchiveSegment.MayLackImport(ArchiveSegment.Read(file).Entries));
        return mayLack && NewestStart() is null;
    }

    /// <summary>The last entry that a replay reaches from the newest start, or else from the empty state.</summary>
    /// <remarks>
    /// Entries up to <paramref name="verifiedThrough"/> were read back after their upload. A segment that straddles
    /// that index is read first, because a killed leader may have left it truncated. Later segments are ignored.
    /// </remarks>
    public (long Index, long Time) FindReplayEnd(long verifiedThrough)
    {
        // Each range merges consecutive segments. It uses ArchiveName for its bounds, and need not name a stored file.
        List<ArchiveName> ranges = ArchiveCatalog.Ranges(Files.Where(IsTrusted));

        // This shortcut avoids NewestStart, which may have to download the data of all other groups to find this
        // group's index in a backup.
        if (ranges is [.., var newest] && newest.Last >= verifiedThrough && IsSurelyReplayable(newest))
            return (newest.Last, newest.To);

        ArchiveStart? start = NewestStart();
        long startIndex = start?.Index ?? 0;
        if (ranges.Find(range => ContinuesFrom(range, startIndex)) is { } reached)
            return (reached.Last, reached.To);
        return (startIndex, start?.Time ?? 0);

        bool IsTrusted(ArchiveName file) =>
            file.Last <= verifiedThrough || (file.First <= verifiedThrough && IsIntact(file));

        bool IsSurelyReplayable(ArchiveName range) => range.First == 1 || SurelyHasBackupAfter(range.From);

        static bool ContinuesFrom(ArchiveName range, long index) => range.First <= index + 1 && range.Last > index;
    }

    /// <summary>
    /// A backup stays cached if no read of it has failed, or if the failure is permanent: it is damaged, and its upload
    /// has finished.
    /// </summary>
    private static bool StaysCached(StoredBackup backup) =>
        backup.Failure is null || (backup.IsDamaged && !backup.HasUnfinishedMarker);

    private bool IsListed(ArchiveName file) => Files.Containing(group, file.First).Contains(file);

    private bool SurelyHasBackupAfter(long time) => _backups.Exists(
        backup => backup.Time > time + ClockTolerance && backup.Contains(group) && backup.CheckComplete());

    /// <summary>
    /// Deletes the oldest files up to the next start, so that all remaining entries can still be replayed. The start is
    /// verified first, and the newest file always stays. Returns that start, or null if nothing can be deleted.
    /// </summary>
    public ArchiveStart? DeleteOldest()
    {
        long lastIndex = Files.IsEmpty ? 0 : Files.Max(file => file.Last);
        if (Files.OldestFirst(group).FirstOrDefault() is not { } oldest || oldest.Last == lastIndex)
            return null;

        // Find the earliest intact start that supersedes the oldest file. Backups from before that file are not tried.
        ArchiveStart? next = StartsOf(_backups.Where(backup => backup.Time >= oldest.To - ClockTolerance))
            .Concat(Bases().Select(StartOf)).OrderBy(start => start.Index)
            .FirstOrDefault(start => start.Supersedes(oldest) && start.Verify());
        DeleteWhere(file => next is not null && next.Supersedes(file) && file.Last < lastIndex);
        return next;
    }

    private void DeleteWhere(Func<ArchiveName, bool> isObsolete)
    {
        foreach (ArchiveName file in Files.OldestFirst(group).Where(isObsolete))
            store.Delete($"{file}");

        Files = ArchiveListing.FromSorted(Files.WithSizes.Where(file => !isObsolete(file.Name)));
    }

    /// <summary>Carries the sizes over to a new listing. Both listings are sorted, so one pass finds them.</summary>
    private IEnumerable<SizedFile> WithKnownSizes(ArchiveListing listed)
    {
        using IEnumerator<SizedFile> known = Files.WithSizes.GetEnumerator();
        bool hasMore = known.MoveNext();
        foreach (ArchiveName file in listed)
        {
            while (hasMore && ArchiveListing.Order.Compare(known.Current.Name, file) < 0)
                hasMore = known.MoveNext();

            if (_storedSizes.TryGetValue(file, out long size))
                yield return new SizedFile(file, size);
            else if (hasMore && known.Current.Name == file)
                yield return new SizedFile(file, known.Current.Size);
            else
                yield return new SizedFile(file, Size: null);
        }
    }

    /// <summary>The starts that the usable backups provide.</summary>
    private IEnumerable<ArchiveStart> StartsOf(IEnumerable<StoredBackup> backups)
    {
        foreach (StoredBackup backup in backups)
        {
            if (backup.Contains(group) && !backup.IsDamaged && backup.CheckComplete()
                && backup.Positions?[group] is { } last)
            {
                yield return new ArchiveStart(last.Index, last.Time, () => backup.CheckLoads(new(loading, stop)));
            }
        }
    }

    /// <summary>The base snapshots that are not known to be damaged, the newest first.</summary>
    private IEnumerable<ArchiveName> Bases() =>
        Files.Where(file => file.IsBase && _isIntact.GetValueOrDefault(file, defaultValue: true)).Reverse();

    private ArchiveStart StartOf(ArchiveName file) => new(file.Last, file.To, () => CheckLoads(file));

    private bool CheckLoads(ArchiveName file)
    {
        if (_unloadable.Contains(file))
            return false;

        _isIntact.Remove(file); // the store may have damaged it since
        if (!IsIntact(file))
            return false;

        bool hasFailed = false;
        store.ReadStart($"{file}", stream => hasFailed = loading.Run(stream, stop).HasFailed);
        if (hasFailed)
            _unloadable.Add(file);

        return !hasFailed;
    }

    private bool IsIntact(ArchiveName file)
    {
        if (_isIntact.TryGetValue(file, out bool isIntact))
            return isIntact;

        try
        {
            if (file.IsBase)
                store.Read($"{file}", stream => SnapshotFile.Copy(stream, Stream.Null, stop));
            else
                store.Read($"{file}", stream => ArchiveSegment.Read(stream));

            isIntact = true;
        }
        catch (InvalidDataException)
        {
            isIntact = false;
        }

        _isIntact[file] = isIntact;
        return isIntact;
    }
}
