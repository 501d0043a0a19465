using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Reassembles each Raft group's log for a point-in-time restore, from several sources (backup stores and nodes' data
/// directories). A source offers snapshots, and "ranges" of consecutive entries: archived log segments, or a node's own
/// log.
/// </summary>
/// <remarks>
/// Ranges may overlap or leave gaps. Read stops at a gap, because a replay must not miss an entry. ReadForward and
/// ReadBackward serve searches, and cross gaps. If a file cannot be read, they all add a line to "problems" and try
/// another file instead of throwing. They also remember the failure, which affects later calls of HasEntriesAfter and
/// ThrowIfDownloadFailedSince.
/// </remarks>
internal sealed class History(IReadOnlyList<IHistorySource> sources)
{
    private static readonly Comparer<LogRange> Ascending =
        Comparer<LogRange>.Create(static (a, b) => (a.First, a.Last).CompareTo((b.First, b.Last)));

    private static readonly Comparer<LogRange> Descending =
        Comparer<LogRange>.Create(static (a, b) => Ascending.Compare(b, a));

    // By file name. A damaged file was fetched and is corrupt, whereas one whose download failed may be intact.
    private readonly HashSet<string> _damaged = [];
    private readonly Dictionary<string, FailedDownload> _failedDownloads = [];
    private List<RangeListing> _listings = [.. sources.Select(source => source.ListRanges())];

    /// <summary>How many files may be fetched at a time.</summary>
    public int MaxDownloads { get; init; } = 1;

    private DownloadSlots Downloads => field ??= new DownloadSlots(MaxDownloads);

    /// <summary>All ranges, as of the last listing. There may be millions, so do not copy them into a list.</summary>
    public IEnumerable<LogRange> Ranges => _listings.SelectMany(listing => listing.All);

    /// <summary>The clusters that have backups.</summary>
    public List<ClusterFacts> BackedUpClusters =>
        field ??= [.. sources.SelectMany(source => source.ListBackedUpClusters())];

    /// <summary>
    /// Whether a range ends after this entry, by timestamp or, if those are equal, by index. A damaged range does not
    /// count, because a leader that is lost during an upload leaves a truncated file at the end of the archive.
    /// </summary>
    public bool HasEntriesAfter(string group, long index, long time) => RangesOf(group).Any(range =>
        (range.To, range.Last).CompareTo((time, index)) > 0 && !_damaged.Contains(range.Name));

    /// <summary>Records that a listed file was needed, and could not be fetched.</summary>
    public void OnFailed(FailedDownload download) => _failedDownloads[download.Name] = download;

    /// <summary>
    /// Throws if a file with writes at or after this time could not be fetched. The group's log must not be taken to
    /// end before such a file, because restoring only that far would drop writes that the store has.
    /// </summary>
    /// <exception cref="IOException">There is such a file.</exception>
    public void ThrowIfDownloadFailedSince(string group, long time)
    {
        FailedDownload? failed = _failedDownloads.Values.Concat(sources.SelectMany(source => source.FailedBackups))
            .Where(file => (file.Group is null || file.Group == group) && file.Time >= time)
            .MinBy(file => file.Time);
        if (failed is not null)
        {
            throw new IOException($"{failed.Name} could not be fetched: {failed.Reason}. The store lists it, so "
                + "nothing is known to be lost: run the same command again. If the file cannot be recovered, take it "
                + "out of the store first");
        }
    }

    /// <summary>
    /// The snapshots from which a replay to the target can begin, the newest first. The empty state comes last, if the
    /// log is available from its first entry.
    /// </summary>
    public IEnumerable<ReplayBase> FindBases(string group, RecoveryTarget target)
    {
        IEnumerable<ReplayBase> snapshots = sources.SelectMany(source => source.FindBases(group, target));
        IEnumerable<LogRange> beginnings =
            RangesOf(group).TakeWhile(range => range.First <= 1).Where(range => target.Includes(1, range.From));
        IEnumerable<ReplayBase> emptyState =
            beginnings.Take(1).Select(_ => new ReplayBase("the empty state", Index: 0, Time: 0, CopyTo: null));
        return snapshots.OrderByDescending(found => (found.Time, found.Index)).Concat(emptyState);
    }

    /// <summary>The entries or commands that an operator has told the group to skip, as a replay must too.</summary>
    public List<EntryPart> FindSkips(string group) => [.. sources.SelectMany(source => source.FindSkips(group))];

    /// <summary>
    /// The last range that can be reached from an index without a gap. Uses only the listing, and reads no file.
    /// Ranges that end before the entry's time are of an abandoned branch (<see cref="BranchOrder"/>).
    /// </summary>
    public LogRange? FindEnd(string group, long index, long time)
    {
        LogRange? end = null;
        long coveredIndex = index;
        foreach (LogRange range in RangesOf(group))
        {
            bool leavesGap = range.First > coveredIndex + 1;
            if (leavesGap)
                continue;

            // A node's log counts even if it ends exactly at the index, because it shows that nothing happened after
            // that entry.
            bool reachesFurther = range.IsNodeLog
                ? range.Last >= index : (range.To, range.Last).CompareTo((time, index)) > 0;
            if (reachesFurther)
            {
                end = range;
                coveredIndex = index = range.Last;
                time = range.To;
            }
            else if (end is { IsNodeLog: true })
            {
                // A deposed leader's uncommitted entries may be newer than the first segments of its successor.
                coveredIndex = Math.Max(coveredIndex, range.Last);
            }
        }

        return end;
    }

    /// <summary>The full id of a group whose first entry is available.</summary>
    /// <exception cref="IOException">The entry cannot be read.</exception>
    public string ReadGroupId(string group)
    {
        List<string> problems = [];
        Pass pass = BeginPass(group, long.MaxValue, plan: [], problems);
        return Open(pass, index: 1, notBefore: 0, tried: [])?.Excerpt.GroupId
            ?? throw new IOException(string.Join("; ", problems));
    }

    /// <summary>Whether a snapshot's last entry is in a branch that was abandoned before the target.</summary>
    public bool IsAbandoned(string group, LogPoint last, RecoveryTarget target)
    {
        Pass pass = BeginPass(group, target.MaxTime, plan: [], problems: []);
        LogRange[] later = [.. Overlapping(group, 1, last.Index)
            .Where(range => pass.Order.Includes(range) && range.To > last.Time)];
        if (later.Any(range => range.Last <= last.Index))
            return true;

        // Usually only the entry's own leader has archived it, and no download is needed.
        if (later.Length == 0 || (later is [var only] && only.Term == last.Id.Term))
            return false;

        return ReadUntilGap(pass, last.Index - 1, expected: null).Take(1).Any(entry => LogPoint.Of(entry) != last);
    }

    /// <summary>Reads a group's entries after an index, until none of the sources has the next one.</summary>
    /// <param name="group">The group's short id.</param>
    /// <param name="index">The index before the first entry to read.</param>
    /// <param name="expected">The entry at that index, if it is known.</param>
    /// <param name="problems">Receives a line for each range that was skipped.</param>
    /// <param name="target">Files beyond it are not fetched ahead.</param>
    public IEnumerable<LogEntry> Read(
        string group, long index, LogPoint? expected, List<string> problems, RecoveryTarget? target = null)
    {
        target ??= RecoveryTarget.Latest;
        Pass pass = BeginPass(group, target.MaxTime, RangesToFetch(group, index, target), problems);
        return ReadUntilGap(pass, index, expected);
    }

    /// <summary>
    /// The archived ranges with entries after an index, in order, up to the target. A range that lies within another is
    /// left out, unless it is of a later branch.
    /// </summary>
    public IEnumerable<LogRange> RangesToFetch(string group, long index, RecoveryTarget target)
    {
        // A range is returned only once the next one begins later, because a longer one with the same start may follow.
        LogRange? longest = null; // of those that begin at the same index
        foreach (LogRange range in RangesOf(group)
            .Where(range => !range.IsNodeLog && target.Includes(range.First, range.From)))
        {
            if (range.Last <= index || (range.Last <= longest?.Last && range.To <= longest.To))
                continue;

            if (longest is not null && (longest.First < range.First || longest.To > range.To))
                yield return longest;

            longest = range;
        }

        if (longest is not null)
            yield return longest;
    }

    /// <summary>Reads a group's archived entries between two timestamps, across gaps.</summary>
    public IEnumerable<LogEntry> ReadForward(string group, long since, long until, List<string> problems)
    {
        IEnumerable<LogRange> plan =
            RangesToFetch(group, index: 0, RecoveryTarget.Until(until)).Where(range => range.To >= since);
        Pass pass = BeginPass(group, until, plan, problems);
        long highestRead = 0;
        foreach (LogRange range in plan)
        {
            if (range.Last <= highestRead)
                continue; // ranges may overlap

            // Read the part of this range that is still unread. Without Take, ReadUntilGap would go on into later
            // ranges. Starting anew for each range is what crosses the gaps.
            long before = Math.Max(highestRead, range.First - 1);
            IEnumerable<LogEntry> entries = ReadUntilGap(pass, before, expected: null);
            foreach (LogEntry entry in entries.Take((int)(range.Last - before)))
            {
                highestRead = entry.Index;
                if (entry.Time >= since && entry.Time <= until)
                    yield return entry;
            }
        }
    }

    /// <summary>Reads a group's entries between two timestamps, the newest first, across gaps.</summary>
    public IEnumerable<LogEntry> ReadBackward(string group, long since, long until, List<string> problems)
    {
        IEnumerable<LogRange> plan = SortedSequences
            .Merge(_listings.ConvertAll(listing => listing.Descending(group)), Descending)
            .Where(range => range.First <= range.Last && range.To >= since && range.From <= until);

        // For each range, fetch ahead the file that Open will choose for its first entry.
        BranchOrder order = BranchOrder.At(until, RangesOf(group));
        ReadAhead files = new(plan.Select(range => Containing(group, range.First).Max(order) ?? range), Downloads);
        Pass pass = new(group, order, files, problems);
        long lowestRead = long.MaxValue;
        foreach (LogRange range in plan)
        {
            if (range.First >= lowestRead)
                continue; // ranges may overlap

            // Entries are read forward and then reversed. A range that began earlier may reach further: with 1-80 and
            // 40-50, this step must return 80 down to 40, to keep the order. The next returns 39 down to 1.
            long last = Containing(group, range.First).Append(range).Max(other => other.Last);
            long count = Math.Min(last, lowestRead - 1) - range.First + 1;
            IEnumerable<LogEntry> entries = ReadUntilGap(pass, range.First - 1, expected: null);
            foreach (LogEntry entry in entries.Take((int)count).Reverse())
            {
                lowestRead = entry.Index;
                if (entry.Time >= since && entry.Time <= until)
                    yield return entry;
            }
        }
    }

    private Pass BeginPass(string group, long until, IEnumerable<LogRange> plan, List<string> problems) =>
        new(group, BranchOrder.At(until, RangesOf(group)), new ReadAhead(plan, Downloads), problems);

    /// <summary>
    /// Log matching (Raft paper, section 5.3): an entry's predecessor in its range must be the entry that was returned
    /// last. Their ids must be equal, and so must their timestamps, if known.
    /// </summary>
    private static bool MatchesExpected(EntryId previous, long? previousTime, LogPoint? expected)
    {
        if (expected is not { } last)
            return true;

        return previous == last.Id && (previousTime is null || previousTime == last.Time);
    }

    /// <summary>The ranges of a group, by their first index.</summary>
    private IEnumerable<LogRange> RangesOf(string group) =>
        SortedSequences.Merge(_listings.Select(listing => listing.Of(group)), Ascending);

    private IEnumerable<LogRange> Containing(string group, long index) => Overlapping(group, index, index);

    private IEnumerable<LogRange> Overlapping(string group, long first, long last) =>
        _listings.SelectMany(listing => listing.Overlapping(group, first, last));

    private IEnumerable<LogEntry> ReadUntilGap(Pass pass, long index, LogPoint? expected)
    {
        List<LogRange> tried = [];

        // The loop ends when Open returns null: no remaining range has the next entry.
        while (Open(pass, index + 1, notBefore: expected?.Time ?? 0, tried) is var (range, excerpt))
        {
            // From where a preferred range begins, this one may be an abandoned branch.
            long? handover = range.IsNodeLog ? null : Overlapping(pass.Group, index + 1, range.Last)
                .Where(other => other.First > index + 1 && pass.Order.Compare(other, range) > 0)
                .Min(other => (long?)other.First);

            // The excerpt is the range's content, and may begin with entries that were returned already. "previous"
            // follows this file's entries, whereas "expected" is the last entry returned from any file.
            EntryId previous = excerpt.Previous;
            long? previousTime = excerpt.PreviousTime;
            foreach (LogEntry entry in excerpt.Entries)
            {
                if (entry.Index == handover && entry.Index == index + 1)
                {
                    tried.Remove(range); // it is needed again if the other cannot be read
                    break;
                }

                if (entry.Index > index)
                {
                    if (entry.Index != index + 1 || !MatchesExpected(previous, previousTime, expected))
                    {
                        pass.Problems.Add($"{range.Name} belongs to a different history");
                        break;
                    }

                    index = entry.Index;
                    expected = LogPoint.Of(entry);
                    yield return entry;
                }

                previous = entry.Id;
                previousTime = entry.Time;
            }
        }
    }

    /// <summary>
    /// Opens a range that contains the index and is not among those tried, to which it is added. Time never goes
    /// back within a branch, so a range that ends before <paramref name="notBefore"/> is of an abandoned one.
    /// </summary>
    private (LogRange Range, LogExcerpt Excerpt)? Open(Pass pass, long index, long notBefore, List<LogRange> tried)
    {
        tried.RemoveAll(range => range.Last < index);
        while (Containing(pass.Group, index).Where(IsCandidate).Max(pass.Order) is { } next)
        {
            tried.Add(next);
            try
            {
                LogExcerpt excerpt = pass.Files.Read(next);
                _failedDownloads.Remove(next.Name);
                return (next, excerpt);
            }
            catch (Exception exception) when (exception is IOException or InvalidDataException)
            {
                OnReadFailed(pass.Group, index, next, exception, pass.Problems);
            }
        }

        return null;

        bool IsCandidate(LogRange range) => range.To >= notBefore && !tried.Exists(other => other.Name == range.Name);
    }

    private void OnReadFailed(string group, long index, LogRange range, Exception failure, List<string> problems)
    {
        if (failure is InvalidDataException)
            _damaged.Add(range.Name);

        // List the files again, because a running leader may have replaced its newest segment with a longer one. A file
        // that is no longer listed is not reported, and Open looks for its replacement in the new listing.
        _listings = [.. sources.Select(source => source.ListRanges())];
        bool isStillListed = Containing(group, index).Any(listed => listed.Name == range.Name);
        if (!isStillListed)
            return;

        problems.Add($"{range.Name}: {failure.Message}");
        if (failure is IOException)
            OnFailed(new FailedDownload(range.Name, group, range.To, failure.Message));
    }

    /// <summary>One reading of a group's log.</summary>
    private sealed record Pass(string Group, BranchOrder Order, ReadAhead Files, List<string> Problems);
}
