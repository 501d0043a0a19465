using System.Diagnostics;
using Raft.Core;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>The state of a group at a recovery target.</summary>
/// <param name="GroupId">The group's full id.</param>
/// <param name="Path">The RDB file.</param>
/// <param name="Time">The latest timestamp at which the group had this state.</param>
/// <param name="Topology">The groups that shared the slots; null if this group was alone.</param>
internal sealed record ReplayedGroup(string GroupId, string Path, long Time, ITopology? Topology);

/// <summary>Computes one group's state at a recovery target, from the newest snapshot before it and the log.</summary>
/// <param name="history">The snapshots and entries.</param>
/// <param name="group">The group's short id.</param>
/// <param name="target">The moment to restore.</param>
/// <param name="context">Receives the progress.</param>
/// <param name="stop">Cancels the replay.</param>
internal sealed class GroupReplay(
    History history, string group, RecoveryTarget target, ToolContext context, CancellationToken stop)
{
    /// <summary>
    /// How far to search, by entry timestamps, for the next entry that a script before the target depends on.
    /// </summary>
    private const long AnswerWindowMilliseconds = 10_000;

    private static readonly TimeSpan ReportInterval = TimeSpan.FromSeconds(5);

    /// <param name="directory">An empty directory, in which the result is left.</param>
    /// <exception cref="IOException">The target cannot be reached; the message says why.</exception>
    public ReplayedGroup Run(string directory)
    {
        string path = Path.Combine(directory, ReplayNode.SnapshotName);
        (string name, string groupId, LogPoint start) = FetchBase(path);
        using ReplayNode node = new(context, directory, groupId, start.Id, stop);
        List<string> problems = [];
        using IEnumerator<LogEntry> entries = history.Read(group, start.Index, start, problems).GetEnumerator();
        LogPoint last = start;
        long reportedAt = Stopwatch.GetTimestamp();
        bool hasMore;
        while ((hasMore = entries.MoveNext()) && target.Includes(entries.Current.Index, entries.Current.Time))
        {
            node.Append(entries.Current);
            last = LogPoint.Of(entries.Current);
            if (last.Index % 1024 == 0 && Stopwatch.GetElapsedTime(reportedAt) > ReportInterval)
            {
                context.Report($"  {group}: at {last}");
                reportedAt = Stopwatch.GetTimestamp();
            }
        }

        long time = !target.IsIndex ? target.MaxTime : hasMore ? entries.Current.Time - 1 : last.Time;
        if (hasMore)
            AppendScriptAnswers(node, entries, last);
        else if (!IsComplete(last.Index, last.Time, history.FindEnd(group, last.Index)))
            throw Unreachable(last.Index, last.Time, problems);

        ITopology? topology = node.Finish();
        context.Report($"group {group}: replayed {last.Index - start.Index} entries on {name}, up to {last}");
        return new ReplayedGroup(groupId, path, time, topology);
    }

    /// <summary>
    /// A script's outcome can depend on entries that follow it: the leader's replies to its node-local commands, and
    /// SCRIPT KILL. For scripts before the target, these entries are appended even though they lie after the target, so
    /// that each script does what it did originally.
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
                node.Append(entry with { Id = new EntryId(last.Id.Term, ++index), Time = last.Time });
                deadline = entry.Time + AnswerWindowMilliseconds;
            }
        }
        while (later.MoveNext() && later.Current.Time <= deadline);
    }

    /// <summary>
    /// Copies the newest intact snapshot after which, judging by the file names, the log reaches the target without a
    /// gap.
    /// </summary>
    private (string Name, string GroupId, LogPoint Last) FetchBase(string path)
    {
        foreach (ReplayBase found in history.FindBases(group, target))
        {
            LogRange? end = history.FindEnd(group, found.Index);
            if (!IsComplete(end?.Last ?? found.Index, end?.To ?? found.Time, end))
                throw Unreachable(end?.Last ?? found.Index, end?.To ?? found.Time, []);

            if (found.CopyTo is null)
                return (found.Name, history.ReadGroupId(group), default);

            try
            {
                using FileStream file = File.Create(path);
                found.CopyTo(file);
                file.Position = 0;
                (string groupId, LogPoint last) = SnapshotFile.ReadPosition(file);
                return (found.Name, groupId, last);
            }
            catch (Exception exception) when (exception is IOException or InvalidDataException)
            {
                context.Report($"skipping {found.Name}: {exception.Message}");
                File.Delete(path);
            }
        }

        throw new IOException($"group {group} has no backup or snapshot that is as old as {target}");
    }

    /// <summary>
    /// Whether a log that ends with this entry has everything up to the target. An archive must reach the target,
    /// because later entries may not have been uploaded. A node's log may end before a target time, because an idle
    /// group appends nothing.
    /// </summary>
    private bool IsComplete(long index, long time, LogRange? end) =>
        target.IsReachedBy(index, time) || (!target.IsIndex && end is { IsNodeLog: true } && end.Last == index
            && !history.Ranges.Any(range => range.Group == group && range.Last > index));

    private IOException Unreachable(long index, long time, List<string> problems)
    {
        string end = $"entry {index} ({LogPoint.Format(time)})";
        LogRange? next = history.Ranges.Where(range => range.Group == group && range.First > index + 1)
            .MinBy(range => range.First);
        string reason = problems.Count > 0 ? $"cannot be read after {end}: {string.Join("; ", problems)}"
            : next is not null ? $"has a gap between {end} and entry {next.First} ({LogPoint.Format(next.From)})"
            : $"ends with {end}. If its leader is running, try again in a minute";
        return new IOException(
            $"the log of group {group} {reason}. To restore what there is, use --until {LogPoint.Format(time)}");
    }
}
