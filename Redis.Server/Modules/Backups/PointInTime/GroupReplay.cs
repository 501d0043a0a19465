using System.Diagnostics;
using Raft.Core;
using Redis.Server.Tools;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>The state of one Raft group at the target of a point-in-time restore.</summary>
/// <param name="GroupId">The group's full id.</param>
/// <param name="Path">The RDB file.</param>
/// <param name="Time">The latest timestamp at which the group had this state.</param>
/// <param name="Topology">The groups that shared the slots; null if this group was alone.</param>
internal sealed record ReplayedGroup(string GroupId, string Path, long Time, ITopology? Topology)
{
    /// <summary>The slots with which the group is restored.</summary>
    public IReadOnlyList<SlotRange> Ranges { get; init; } =
        Topology?.Own.Ranges ?? [new SlotRange(0, KeySlot.Count - 1, SlotRole.Stable, 0)];

    /// <summary>The slots of which the group may have keys, or only those in which it has a certain role.</summary>
    public int[] ListSlots(SlotRole? role = null) =>
        [.. Ranges.Where(range => role is null || range.Role == role)
            .SelectMany(range => Enumerable.Range(range.First, range.Last - range.First + 1)).Order()];

    /// <summary>Reads whether the group has keys, and which groups its data was restored from.</summary>
    public (bool HasKeys, string[] Origins) ReadSummary()
    {
        using FileStream file = File.OpenRead(Path);
        RdbReader reader = new(file, new DataOptions());
        return (reader.FindUserData(), BackupOrigins.ReadFrom(reader.Extras));
    }
}

/// <summary>
/// Computes one Raft group's state at the target of a point-in-time restore: a time, a log index, or the latest moment.
/// It loads the newest snapshot before the target (the base), and replays the log from there.
/// </summary>
internal sealed class GroupReplay(
    History history, string group, RecoveryTarget target, ToolContext context, CancellationToken stop)
{
    /// <summary>
    /// <see cref="AppendScriptAnswers"/> searches the log for entries that a replayed script needs. The search stops
    /// once it has found no such entry for this long, as measured by the entries' timestamps.
    /// </summary>
    private const long AnswerWindowMilliseconds = 10_000;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(5);

    /// <summary>Cleans a base that does not load, if no other leads as far.</summary>
    public BadKeyRemover? BadKeys { get; init; }

    /// <param name="directory">An empty directory, in which the result is left.</param>
    /// <exception cref="IOException">The target cannot be reached; the message says why.</exception>
    public ReplayedGroup Run(string directory)
    {
        string path = Path.Combine(directory, ReplayNode.SnapshotName);
        (string name, string groupId, LogPoint start) = FetchBase(path);

        bool startsFromEmptyState = start.Index == 0;
        if (startsFromEmptyState)
            WarnIfImportIsMissing(start);

        using ReplayNode node = new(context, directory, groupId, start.Id, history.FindSkips(group), stop);

        // The log is read lazily, so the list of problems fills as the entries are consumed.
        List<string> problems = [];
        using IEnumerator<LogEntry> entries = history.Read(group, start.Index, start, problems, target).GetEnumerator();
        (LogPoint last, long? nextEntryTime) = AppendUpToTarget(node, entries, start);

        // An entry after the target proves that the target was reached, and AppendScriptAnswers reads on from that
        // entry. Without one, the log may have ended too early.
        bool hasEntryAfterTarget = nextEntryTime is not null;
        if (hasEntryAfterTarget)
            AppendScriptAnswers(node, entries, last);
        else if (!ReachesTarget(last.Index, last.Time, history.FindEnd(group, last.Index, last.Time)))
            throw Unreachable(last.Index, last.Time, problems);

        if (target.IsLatest)
        {
            // The replayed state is not the latest if a file with later writes (hence + 1) could not be fetched.
            history.ThrowIfDownloadFailedSince(group, last.Time + 1);
            problems.ForEach(problem => context.Report($"warning: skipping {problem}"));
        }

        ITopology? topology = node.Finish();
        context.Report($"group {group}: replayed {last.Index - start.Index} entries on {name}, up to {last}");
        return new ReplayedGroup(groupId, path, EndOfState(last, nextEntryTime), topology);
    }

    /// <summary>Data that was imported at bootstrap is only in snapshots, so the log alone lacks it.</summary>
    private void WarnIfImportIsMissing(LogPoint start)
    {
        if (ArchiveSegment.MayLackImport(history.Read(group, index: 0, start, problems: [])))
        {
            context.Report($"warning: group {group} was formed by 0.3.0 or earlier, and has no snapshot that is as old "
                + "as the target. If it began with an RDB or append-only file, the result lacks the keys of that file");
        }
    }

    /// <summary>
    /// Returns the last entry that was appended, and the time of the first entry after the target, on which the
    /// enumerator is left. That time is null if the log ends first.
    /// </summary>
    private (LogPoint Last, long? NextEntryTime) AppendUpToTarget(
        ReplayNode node, IEnumerator<LogEntry> entries, LogPoint start)
    {
        IEnumerable<LogRange> files = history.RangesToFetch(group, start.Index, target);
        LogPoint last = start;
        long reportedAt = Platform.Timestamp;
        while (entries.MoveNext())
        {
            LogEntry entry = entries.Current;
            if (!target.Includes(entry.Index, entry.Time))
                return (last, entry.Time);

            node.Append(entry);
            last = LogPoint.Of(entry);
            if (Platform.ElapsedSince(reportedAt) > ReportInterval)
            {
                ReportProgress(files, last);
                reportedAt = Platform.Timestamp;
            }
        }

        return (last, null);
    }

    /// <summary>
    /// The latest time at which the group is known to have had the replayed state. For a target that is not a time,
    /// this is one millisecond before the next entry, or the last entry's time if none follows.
    /// </summary>
    private long EndOfState(LogPoint last, long? nextEntryTime)
    {
        bool isTargetATime = !target.IsIndex && !target.IsLatest;
        if (isTargetATime)
            return target.MaxTime;
        return nextEntryTime is { } next ? next - 1 : last.Time;
    }

    /// <summary>
    /// Appends the entries after the target that the replayed scripts need in order to do what they did originally. A
    /// script's outcome can depend on two kinds of later entry. One holds the leader's reply to a command whose result
    /// differs between nodes. The other holds the leader's decision on SCRIPT KILL.
    /// </summary>
    private static void AppendScriptAnswers(ReplayNode node, IEnumerator<LogEntry> later, LogPoint last)
    {
        long index = last.Index;
        long deadline = later.Current.Time + AnswerWindowMilliseconds;
        do
        {
            LogEntry entry = later.Current;
            if (entry is { Type: EntryType.Application, Payload.Span: [EntryPayload.ScriptAnswer, ..] }
                && ScriptAnswerPayload.Read(entry.Payload.Span).Entry <= last.Index)
            {
                // The entries in between are left out, so the answer is renumbered. It must not advance the time.
                index++;
                node.Append(entry with { Id = new EntryId(last.Id.Term, index), Time = last.Time });
                deadline = entry.Time + AnswerWindowMilliseconds;
            }
        }
        while (later.MoveNext() && later.Current.Time <= deadline);
    }

    /// <summary>
    /// Copies the newest intact snapshot before the target to <paramref name="path"/>. Throws if the log files, judging
    /// by their names, do not lead from that snapshot to the target without a gap.
    /// </summary>
    private (string Name, string GroupId, LogPoint Last) FetchBase(string path)
    {
        (ReplayBase Base, LoadVerdict Verdict)? unloadable = null;
        foreach (ReplayBase found in history.FindBases(group, target))
        {
            LogRange? end = history.FindEnd(group, found.Index, found.Time);
            long endIndex = end?.Last ?? found.Index;
            long endTime = end?.To ?? found.Time;
            if (endIndex < unloadable?.Base.Index)
                break;
            if (!ReachesTarget(endIndex, endTime, end))
                throw Unreachable(endIndex, endTime, problems: []);

            // There is no file to copy if the replay starts from the empty state before the first entry.
            if (found.CopyTo is null)
                return (found.Name, history.ReadGroupId(group), default);

            try
            {
                (string groupId, LogPoint last) = Download(found, path);
                if (history.IsAbandoned(group, last, target))
                    throw new InvalidDataException("the group later started from an older log, and went on from there");

                if (Check(path) is not { HasFailed: true } verdict)
                    return (found.Name, groupId, last);

                context.Report($"skipping {found.Name}: {verdict.Reason}");
                unloadable ??= (found, verdict);
            }
            catch (Exception exception) when (exception is IOException or InvalidDataException)
            {
                context.Report($"skipping {found.Name}: {exception.Message}");
                if (exception is IOException)
                    history.OnFailed(new FailedDownload(found.Name, group, found.Time, exception.Message));
            }

            File.Delete(path);
        }

        history.ThrowIfDownloadFailedSince(group, time: 0);
        return unloadable is { } newest ? FetchWithoutBadKeys(newest.Base, newest.Verdict, path)
            : throw new IOException($"group {group} has no backup or snapshot that is as old as {target}");
    }

    private (string Name, string GroupId, LogPoint Last) FetchWithoutBadKeys(
        ReplayBase found, LoadVerdict verdict, string path)
    {
        if (verdict.Outcome != LoadOutcome.BadKey)
            throw new IOException($"{found.Name} does not load: {verdict.Reason}");
        if (BadKeys is null)
            throw new IOException($"{found.Name} does not load: {verdict.Reason}. {BadKeyRemover.Advice}");

        (string groupId, LogPoint last) = Download(found, path);
        BadKeys.RemoveFrom(path, stop);
        return (found.Name, groupId, last);
    }

    private (string GroupId, LogPoint Last) Download(ReplayBase found, string path)
    {
        using FileStream file = File.Create(path);
        using (Platform.Repeat("progress", ReportInterval, () => ReportDownload(found.Name, path)))
            found.CopyTo!(file);

        file.Position = 0;
        return SnapshotFile.ReadPosition(file);
    }

    private LoadVerdict Check(string path)
    {
        using FileStream file = File.OpenRead(path);
        return context.SnapshotCheck.Run(file, stop);
    }

    private void ReportProgress(IEnumerable<LogRange> files, LogPoint last)
    {
        int begun = files.TakeWhile(file => file.First <= last.Index).Count();
        int count = files.Count();
        context.Report($"  {group}: at {last}{(count > 0 ? $", file {begun} of {count}" : "")}");
    }

    /// <summary>Runs on another thread, so it writes to standard error instead of the tool's output.</summary>
    private void ReportDownload(string name, string path)
    {
        if (new FileInfo(path) is { Exists: true } file)
            context.Error.WriteLine($"  fetched {InfoText.HumanBytes(file.Length)} of {name}");
    }

    /// <summary>
    /// Whether a log whose last entry has this index and time has everything up to the target. "end" is the last log
    /// file that can be reached without a gap, if any.
    /// </summary>
    private bool ReachesTarget(long index, long time, LogRange? end)
    {
        if (target.IsLatest)
            return !history.HasEntriesAfter(group, index, time);
        if (target.IsReachedBy(index, time))
            return true;

        // The last entry is before the target. That suffices only for a target time until which the group was idle. An
        // archive cannot show this, because later entries may not be uploaded yet. The log in a node's directory can,
        // if it was read to its end and no other file has later entries.
        bool endsNodeLog = end is { IsNodeLog: true } && end.Last == index;
        if (target.IsIndex || !endsNodeLog)
            return false;
        return !history.Ranges.Any(range => range.Group == group && range.Last > index);
    }

    /// <summary>
    /// Builds the error for a log that ends before the target. If a failed download may be the cause, throws that error
    /// instead.
    /// </summary>
    private IOException Unreachable(long index, long time, List<string> problems)
    {
        history.ThrowIfDownloadFailedSince(group, time);
        string end = $"entry {index} ({LogPoint.Format(time)})";
        LogRange? next = history.Ranges.Where(range => range.Group == group && range.First > index + 1)
            .MinBy(range => range.First);
        string reason;
        if (problems.Count > 0)
            reason = $"cannot be read after {end}: {string.Join("; ", problems)}";
        else if (next is not null)
            reason = $"has a gap between {end} and entry {next.First} ({LogPoint.Format(next.From)})";
        else
            reason = $"ends with {end}. If its leader is running, try again in a minute";

        // With other groups in the store, a different --until could select another cluster. So the suggested options
        // include --cluster.
        string cluster = history.Ranges.Any(range => range.Group != group) ? $" --cluster {group}" : "";
        string until = history.HasEntriesAfter(group, index, time) ? LogPoint.Format(time) : "latest";
        return new IOException(
            $"the log of group {group} {reason}. To restore what there is, use --until {until}{cluster}");
    }
}
