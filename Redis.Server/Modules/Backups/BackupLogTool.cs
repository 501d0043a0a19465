using Raft.Core;
using Redis.Server.Tools.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The subcommand <c>backup log</c>, which searches the log archive. A terminal gets the newest entries first, because
/// they matter in an emergency. Scripts get the order of release 0.3.0: one group after another, the oldest first.
/// </summary>
internal sealed class BackupLogTool(SubcommandSyntax syntax)
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(5);

    private readonly Lazy<string?> _from =
        syntax.Text("--from", "directory|program", "Where backups are stored.", isRequired: true);

    private readonly Lazy<string?> _cluster = syntax.Text("--cluster", "id", "Only this group's entries.");

    private readonly Lazy<IReadOnlyList<long>> _since =
        syntax.Values("--since", "time", "Only entries from this time on.", RecoveryTarget.ParseTime);

    private readonly Lazy<IReadOnlyList<long>> _until =
        syntax.Values("--until", "time", "Only entries up to this time.", RecoveryTarget.ParseLimit);

    private readonly Lazy<long?> _limit = syntax.Number("--limit", "n", "Only the newest n entries.", 1);
    private readonly Lazy<bool> _newestFirst = syntax.Flag("--newest-first", "The default order on a terminal.");
    private readonly Lazy<bool> _oldestFirst = syntax.Flag("--oldest-first", "The default order for a pipe or file.");

    private readonly Lazy<bool> _all =
        syntax.Flag("--all", "Also show the entries that record backups and the archive's progress.");

    private readonly Lazy<EntryText> _filter = LogCommand.DefineFilter(syntax);
    private readonly Lazy<DownloadOptions> _downloads = syntax.Downloads();

    public static Subcommand Subcommand => new("log", "Prints archived log entries.",
        syntax => syntax.HandleStoreCommand("backup log", new BackupLogTool(syntax).Run));

    /// <summary>Merges the logs of the groups, each of which is read backward.</summary>
    private static IEnumerable<(string Group, LogEntry Entry)> NewestFirst(
        List<string> groups, Func<string, IEnumerable<LogEntry>> read)
    {
        PriorityQueue<(string Group, IEnumerator<LogEntry> Entries), long> logs = new();
        foreach (string group in groups)
            Advance(group, read(group).GetEnumerator());

        while (logs.TryDequeue(out (string Group, IEnumerator<LogEntry> Entries) log, out _))
        {
            yield return (log.Group, log.Entries.Current);
            Advance(log.Group, log.Entries);
        }

        void Advance(string group, IEnumerator<LogEntry> entries)
        {
            if (entries.MoveNext())
                logs.Enqueue((group, entries), -entries.Current.Time); // negated, so that the newest comes first
        }
    }

    private void Run(ToolContext context, CancellationToken stop)
    {
        long since = _since.Value is [.., var earliest] ? earliest : 0;
        long until = _until.Value is [.., var latest] ? latest : long.MaxValue;
        if (since > until)
            throw syntax.Invalid("--since is later than --until");

        if (_newestFirst.Value && _oldestFirst.Value)
            throw syntax.Invalid("give only one of --newest-first and --oldest-first");

        _filter.Value.HiddenCommand = _all.Value ? null : "raft.backup";
        using StoreHistory store = new(_downloads.Value.Open(_from.Value!, context.Error, stop), stop);
        History history =
            new([store]) { MaxDownloads = DownloadOptions.ConcurrentFor(NodeHeap.OfProcess.DefaultBytes) };
        List<string> problems = [];
        context.Report($"{"group",-8} {"index",12}  {"time",-24}  commands");
        foreach ((_, string text) in Search(history, since, until, problems, context, stop))
            context.Report(text);

        if (problems.Count > 0)
            throw new IOException(string.Join("; ", problems.Distinct()));
        if (!history.Ranges.Any())
            throw new IOException($"there is no archived log in {_from.Value}. Nodes write it to their backup-to");
        if (_filter.Value.Matches == 0)
            throw new IOException("no entry matches");
    }

    /// <summary>The lines to print, in order. Each file that cannot be read adds to the problems.</summary>
    private IEnumerable<(string Group, string Text)> Search(
        History history, long since, long until, List<string> problems, ToolContext context, CancellationToken stop)
    {
        IEnumerable<LogRange> files = history.Ranges.Where(range =>
            BackupName.Matches(range.Group, _cluster.Value ?? "") && range.To >= since && range.From <= until);
        List<string> groups =
            [.. files.DistinctBy(file => file.Group).OrderBy(file => file.First).Select(file => file.Group)];

        bool isNewestFirst = _newestFirst.Value || (context.IsTerminal && !_oldestFirst.Value);
        if (!isNewestFirst && _limit.Value is null)
        {
            IEnumerable<(string, LogEntry)> forward =
                groups.SelectMany(id => history.ReadForward(id, since, until, problems), (id, entry) => (id, entry));
            return FindLines(forward, files, isBackward: false, context.Error, stop);
        }

        // --limit selects the newest entries, so it reads backward even if the oldest are printed first.
        IEnumerable<(string, LogEntry)> backward =
            NewestFirst(groups, id => history.ReadBackward(id, since, until, problems));
        IEnumerable<(string Group, string Text)> lines =
            FindLines(backward, files, isBackward: true, context.Error, stop);

        // OrderBy is stable, so the lines of each group stay oldest first.
        return isNewestFirst ? lines : lines.Reverse().OrderBy(line => groups.IndexOf(line.Group));
    }

    /// <summary>The lines of the matching entries, up to the limit.</summary>
    private IEnumerable<(string Group, string Text)> FindLines(IEnumerable<(string Group, LogEntry Entry)> entries,
        IEnumerable<LogRange> files, bool isBackward, TextWriter error, CancellationToken stop)
    {
        long reportedAt = Platform.Timestamp;
        foreach ((string group, LogEntry entry) in entries)
        {
            stop.ThrowIfCancellationRequested();
            if (entry.Type == EntryType.Application && _filter.Value.Describe(entry.Payload.Span) is { } text)
                yield return (group, $"{group} {entry.Index,12}  {LogPoint.Format(entry.Time)}  {text}");

            // Describe counts the matches.
            if (_filter.Value.Matches == _limit.Value)
                break;

            if (Platform.ElapsedSince(reportedAt) > ProgressInterval)
            {
                // On standard error, so that a pipe gets only entries.
                IEnumerable<LogRange> own = files.Where(file => file.Group == group);
                int done = own.Count(file => isBackward ? file.Last >= entry.Index : file.First <= entry.Index);
                error.WriteLine($"searched {(isBackward ? "back" : "up")} to {LogPoint.Format(entry.Time)}, "
                    + $"{done} of {own.Count()} files of group {group}");
                reportedAt = Platform.Timestamp;
            }
        }
    }
}
