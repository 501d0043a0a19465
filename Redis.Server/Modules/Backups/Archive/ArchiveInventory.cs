namespace Redis.Server.Modules.Backups;

/// <summary>A backup or a base snapshot, from which a replay of one group's log can start.</summary>
/// <param name="Index">The index of its last entry.</param>
/// <param name="Time">The timestamp of that entry.</param>
/// <param name="Verify">Reads the whole file, once, and returns whether it is intact.</param>
internal sealed record ArchiveStart(long Index, long Time, Func<bool> Verify)
{
    /// <summary>Whether a replay from here has no use for the file.</summary>
    public bool Supersedes(ArchiveName file) => file.To <= Time && file.Last <= (file.IsBase ? Index - 1 : Index);
}

/// <summary>
/// What a store really holds of one group's history, as opposed to what leaders have recorded. Stored files never
/// change, so whatever had to be read from them is cached across listings.
/// </summary>
/// <param name="store">The store.</param>
/// <param name="group">The group's short id.</param>
/// <param name="stop">Cancels the reading.</param>
internal sealed class ArchiveInventory(IBackupStore store, string group, CancellationToken stop)
{
    /// <summary>A backup is named by the clock of the machine that took it, which may differ by this much.</summary>
    private const long ClockTolerance = TimeSpan.MillisecondsPerMinute;

    private readonly Dictionary<ArchiveName, long> _sizes = [];
    private readonly Dictionary<ArchiveName, bool> _isIntact = [];

    // The newest first.
    private List<StoredBackup> _backups = [];

    /// <summary>The group's archive files as of the last listing, the oldest first.</summary>
    public List<ArchiveName> Files { get; private set; } = [];

    /// <summary>All names of the last listing.</summary>
    public IReadOnlySet<string> Names { get; private set; } = new HashSet<string>();

    /// <exception cref="IOException">The store cannot be listed.</exception>
    public void Refresh()
    {
        IReadOnlySet<string> names = Names = store.List().ToHashSet();
        Files = [.. ArchiveName.ParseAll(names).Where(file => file.Group == group)
            .OrderBy(file => (file.Last, file.First, file.Term))];
        foreach (ArchiveName gone in _sizes.Keys.Union(_isIntact.Keys).Except(Files).ToList())
        {
            _sizes.Remove(gone);
            _isIntact.Remove(gone);
        }

        // A backup that could not be read is tried again, if the failure may be transient or its upload unfinished.
        Dictionary<string, StoredBackup> known = _backups
            .Where(backup => backup.Failure is null || (backup.IsDamaged && !backup.HasUnfinishedMarker))
            .ToDictionary(backup => backup.Name);
        _backups = [.. names.Where(BackupName.IsBackup).OrderDescending(StringComparer.Ordinal)
            .Select(name => known.GetValueOrDefault(name)
                ?? new StoredBackup(store, name, names.Contains(name + BackupName.Unfinished)))];
    }

    /// <summary>Notes a file that was just written and verified, so that it need not be read again.</summary>
    public void OnStored(ArchiveName file, long size) => (_sizes[file], _isIntact[file]) = (size, true);

    public long SizeOf(ArchiveName file) =>
        _sizes.TryGetValue(file, out long size) ? size : _sizes[file] = store.SizeOf($"{file}");

    /// <summary>Finds the sizes of the segments. Returns false if that needs more time than this.</summary>
    public bool Measure(TimeSpan limit)
    {
        long startedAt = Platform.Timestamp;
        foreach (ArchiveName file in Files.Where(file => !file.IsBase && !_sizes.ContainsKey(file)))
        {
            if (Platform.ElapsedSince(startedAt) > limit)
                return false;

            SizeOf(file);
        }

        return true;
    }

    /// <summary>The size of the segments that have entries after an index.</summary>
    public long LogBytesAfter(long index) => Files.Where(file => !file.IsBase && file.Last > index).Sum(SizeOf);

    public bool HasBackupSince(long time) =>
        _backups.Exists(backup => backup.Time >= time - ClockTolerance && backup.Contains(group));

    /// <summary>Where a restore of the latest moment would start; null if it would need the first entry.</summary>
    public ArchiveStart? NewestStart() =>
        StartsOf(_backups).Take(1).Concat(Bases().Where(start => store.IsAtomic || start.Verify()).Take(1))
            .MaxBy(start => (start.Time, start.Index));

    /// <summary>Whether a restore would replay from the empty state, although the group may have had data.</summary>
    public bool MayLackImport()
    {
        bool mayLack = false;
        if (Files.FindLast(file => file is { IsBase: false, First: 1 }) is { } first && IsIntact(first))
            store.Read($"{first}", file => mayLack = ArchiveSegment.MayLackImport(ArchiveSegment.Read(file).Entries));

        return mayLack && NewestStart() is null;
    }

    /// <summary>
    /// The last entry that a replay reaches from the newest start, or else from the empty state. A segment that ends
    /// after <paramref name="verified"/> is read first, because a leader that was killed may have left it truncated.
    /// </summary>
    public (long Index, long Time) Reach(long verified)
    {
        List<ArchiveName> ranges = ArchiveCatalog.Ranges(
            Files.Where(file => file.Last <= verified || (file.First <= verified && IsIntact(file))));

        // Times settle the usual case. To find its index in a backup, a group may have to download all other groups.
        if (ranges is [.., var last] && last.Last >= verified && (last.First == 1 || _backups.Exists(backup =>
            backup.Time > last.From + ClockTolerance && backup.Contains(group) && backup.IsComplete)))
        {
            return (last.Last, last.To);
        }

        (long index, long time) = NewestStart() is { } start ? (start.Index, start.Time) : (0, 0);
        return ranges.Find(range => range.First <= index + 1 && range.Last > index) is { } reached
            ? (reached.Last, reached.To) : (index, time);
    }

    /// <summary>
    /// Deletes the oldest files up to the next start, so that all remaining entries can still be replayed. The start is
    /// verified first, and the newest file always stays. Returns that start, or null if nothing can be deleted.
    /// </summary>
    public ArchiveStart? DeleteOldest()
    {
        if (Files is not [var oldest, .., var newest] || oldest.Last == newest.Last)
            return null;

        ArchiveStart? next = StartsOf(_backups.Where(backup => backup.Time >= oldest.To - ClockTolerance))
            .Concat(Bases()).OrderBy(start => start.Index)
            .FirstOrDefault(start => start.Supersedes(oldest) && start.Verify());
        Predicate<ArchiveName> isObsolete = file => next?.Supersedes(file) == true && file.Last < newest.Last;
        Files.FindAll(isObsolete).ForEach(file => store.Delete($"{file}"));
        Files.RemoveAll(isObsolete);
        return next;
    }

    private IEnumerable<ArchiveStart> StartsOf(IEnumerable<StoredBackup> backups)
    {
        foreach (StoredBackup backup in backups)
        {
            if (backup.Contains(group) && backup is { IsDamaged: false, IsComplete: true }
                && backup.Positions?[group] is { } last)
            {
                yield return new ArchiveStart(last.Index, last.Time, backup.Verify);
            }
        }
    }

    /// <summary>The base snapshots that are not known to be damaged, the newest first.</summary>
    private IEnumerable<ArchiveStart> Bases() => Files
        .Where(file => file.IsBase && _isIntact.GetValueOrDefault(file, true)).Reverse()
        .Select(file => new ArchiveStart(file.Last, file.To, () => IsIntact(file)));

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

            return _isIntact[file] = true;
        }
        catch (InvalidDataException)
        {
            return _isIntact[file] = false;
        }
    }
}
