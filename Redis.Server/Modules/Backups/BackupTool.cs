using Raft.Core;
using Redis.Server.Tools.Log;
using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The command-line subcommands <c>backup</c>, <c>backup list</c> and <c>backup log</c>. A "group" is one Raft group
/// (shard) of the cluster. Options are declared as lazy values, which are read once the command line is parsed.
/// </summary>
internal static class BackupTool
{
    private static readonly TimeSpan ProgressInterval = TimeSpan.FromSeconds(5);

    public static Subcommand Subcommand =>
        new("backup", "Writes a backup of all groups of a cluster, and verifies it.", Define);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Add(new Subcommand("list", "Lists the backups and the archived log at a destination.", DefineList));
        syntax.Add(new Subcommand("log", "Prints archived log entries, the newest first.", DefineLog));
        Lazy<IReadOnlyList<IReadOnlyList<string>>> nodes =
            syntax.Positional("host:port", "One or more nodes of a group.", StoreOptions.Addresses);
        Lazy<string?> to = syntax.Text("--to", "directory|program", "Where backups are stored.", isRequired: true);
        Lazy<long?> keep = syntax.Number("--keep", "n", "Keep only this cluster's newest n backups. Default: all.", 1);
        Lazy<TimeSpan> timeout = syntax.ProgramTimeout();
        Lazy<NodeAccess> access = syntax.Connection();
        syntax.HandleStoreCommand("backup", (context, stop) =>
        {
            long start = Platform.Timestamp;
            BackupRun run = new(access.Value, [.. nodes.Value.SelectMany(addresses => addresses)],
                BackupStores.Open(to.Value!, timeout.Value, stop), context.Report, stop);
            (string name, BackupContents contents) = run.Run((int)(keep.Value ?? 0));
            RestoreRun.Describe(contents, context.Report);
            context.Report($"written and checked in {Platform.ElapsedSince(start).TotalSeconds:0.0} s: {name}");
        });
    }

    private static void DefineList(SubcommandSyntax syntax)
    {
        Lazy<string?> from = syntax.Text("--from", "directory|program", "Where backups are stored.", isRequired: true);
        Lazy<TimeSpan> timeout = syntax.ProgramTimeout();
        syntax.HandleStoreCommand("backup", (context, stop) =>
        {
            BackupCatalog catalog = new(BackupStores.Open(from.Value!, timeout.Value, stop));
            foreach (string line in catalog.IsEmpty ? [$"there is no backup in {from.Value}"] : catalog.Lines())
                context.Report(line);

            foreach (string line in ArchiveCatalog.Lines(catalog.Archive))
                context.Report(line);
        });
    }

    private static void DefineLog(SubcommandSyntax syntax)
    {
        Lazy<string?> from = syntax.Text("--from", "directory|program", "Where backups are stored.", isRequired: true);
        Lazy<string?> cluster = syntax.Text("--cluster", "id", "Only this group's entries.");
        Lazy<IReadOnlyList<long>> since =
            syntax.Values("--since", "time", "Only entries from this time on.", RecoveryTarget.ParseTime);
        Lazy<IReadOnlyList<long>> until =
            syntax.Values("--until", "time", "Only entries up to this time.", RecoveryTarget.ParseLimit);
        Lazy<long?> limit = syntax.Number("--limit", "n", "Stop after this many entries.", 1);
        Lazy<bool> all = syntax.Flag("--all", "Also show the entries that record backups and the archive's progress.");
        Lazy<EntryText> filter = LogCommand.DefineFilter(syntax);
        Lazy<TimeSpan> timeout = syntax.ProgramTimeout();
        syntax.HandleStoreCommand("backup log", (context, stop) =>
        {
            long first = since.Value is [.., var earliest] ? earliest : 0;
            long last = until.Value is [.., var latest] ? latest : long.MaxValue;
            if (first > last)
                throw syntax.Invalid("--since is later than --until");

            EntryText entries = filter.Value;
            entries.HiddenCommand = all.Value ? null : "raft.backup";
            using StoreHistory store = new(BackupStores.Open(from.Value!, timeout.Value, stop), stop);
            History history = new([store]);
            List<string> problems = [];
            context.Report($"{"group",-8} {"index",12}  {"time",-24}  commands");
            List<LogRange> files = [.. history.Ranges.Where(range =>
                BackupName.Matches(range.Group, cluster.Value ?? "") && range.To >= first && range.From <= last)];
            long reportedAt = Platform.Timestamp;
            foreach ((string group, LogEntry entry) in
                NewestFirst(files, id => history.ReadBackward(id, first, last, problems)))
            {
                stop.ThrowIfCancellationRequested();
                if (entry.Type == EntryType.Application && entries.Describe(entry.Payload.Span) is { } text)
                    context.Report($"{group} {entry.Index,12}  {LogPoint.Format(entry.Time)}  {text}");

                if (entries.Matches == limit.Value)
                    break;

                if (Platform.ElapsedSince(reportedAt) > ProgressInterval)
                {
                    // On standard error, so that a pipe gets only entries.
                    Console.Error.WriteLine($"searched back to {LogPoint.Format(entry.Time)}, "
                        + $"{files.Count(file => file.To >= entry.Time)} of {files.Count} files");
                    reportedAt = Platform.Timestamp;
                }
            }

            if (problems.Count > 0 || entries.Matches == 0)
                throw new IOException(problems.Count > 0 ? string.Join("; ", problems.Distinct()) : "no entry matches");
        });
    }

    /// <summary>Merges the logs of the groups that have files, each of which is read backward.</summary>
    private static IEnumerable<(string Group, LogEntry Entry)> NewestFirst(
        List<LogRange> files, Func<string, IEnumerable<LogEntry>> read)
    {
        PriorityQueue<(string Group, IEnumerator<LogEntry> Entries), long> logs = new();
        foreach (string group in files.Select(file => file.Group).Distinct())
            Advance(group, read(group).GetEnumerator());

        while (logs.TryDequeue(out (string Group, IEnumerator<LogEntry> Entries) log, out _))
        {
            yield return (log.Group, log.Entries.Current);
            Advance(log.Group, log.Entries);
        }

        void Advance(string group, IEnumerator<LogEntry> entries)
        {
            if (entries.MoveNext())
                logs.Enqueue((group, entries), -entries.Current.Time);
        }
    }
}
