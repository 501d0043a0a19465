using System.Diagnostics;
using Raft.Core;
using Redis.Server.Tools;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// The command-line subcommands <c>backup</c>, <c>backup list</c> and <c>backup log</c>. A "group" is one Raft group
/// (shard) of the cluster. Options are declared as lazy values, which are read once the command line is parsed.
/// </summary>
internal static class BackupTool
{
    public static Subcommand Subcommand =>
        new("backup", "Writes a backup of all groups of a cluster, and verifies it.", Define);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Add(new Subcommand("list", "Lists the backups and the archived log at a destination.", DefineList));
        syntax.Add(new Subcommand("log", "Prints archived log entries with their times and commands.", DefineLog));
        Lazy<IReadOnlyList<IReadOnlyList<string>>> nodes =
            syntax.Positional("host:port", "One or more nodes of a group.", StoreOptions.Addresses);
        Lazy<string?> to = syntax.Text("--to", "directory|program", "Where backups are stored.", isRequired: true);
        Lazy<long?> keep = syntax.Number("--keep", "n", "Keep only this cluster's newest n backups. Default: all.", 1);
        Lazy<TimeSpan> timeout = syntax.ProgramTimeout();
        Lazy<NodeAccess> access = syntax.Connection();
        syntax.HandleStoreCommand("backup", (context, stop) =>
        {
            long start = Stopwatch.GetTimestamp();
            BackupRun run = new(access.Value, [.. nodes.Value.SelectMany(addresses => addresses)],
                BackupStores.Open(to.Value!, timeout.Value, stop), context.Report, stop);
            (string name, BackupContents contents) = run.Run((int)(keep.Value ?? 0));
            RestoreRun.Describe(contents, context.Report);
            context.Report($"written and checked in {Stopwatch.GetElapsedTime(start).TotalSeconds:0.0} s: {name}");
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
        Lazy<EntryText> filter = LogCommand.DefineFilter(syntax);
        Lazy<TimeSpan> timeout = syntax.ProgramTimeout();
        syntax.HandleStoreCommand("backup log", (context, stop) =>
        {
            EntryText entries = filter.Value;
            using StoreHistory store = new(BackupStores.Open(from.Value!, timeout.Value, stop), stop);
            History history = new([store]);
            List<string> problems = [];
            context.Report($"{"group",-8} {"index",12}  {"time",-24}  commands");
            foreach (IGrouping<string, LogRange> group in history.Ranges.OrderBy(range => range.First)
                .GroupBy(range => range.Group).Where(group => BackupName.Matches(group.Key, cluster.Value ?? "")))
            {
                // The archived log may have gaps, and Read stops at a gap. So read again from each range of entries
                // that extends beyond "last", the index of the last entry read so far.
                long last = 0;
                foreach (LogRange range in group.Where(range => range.Last > last))
                {
                    foreach (LogEntry entry in history.Read(group.Key, Math.Max(last, range.First - 1), null, problems))
                    {
                        stop.ThrowIfCancellationRequested();
                        last = entry.Index;
                        if (entry.Type == EntryType.Application && entries.Describe(entry.Payload.Span) is { } text)
                            context.Output.WriteLine($"{group.Key} {last,12}  {LogPoint.Format(entry.Time)}  {text}");
                    }
                }
            }

            if (problems.Count > 0 || entries.Matches == 0)
                throw new IOException(problems.Count > 0 ? string.Join("; ", problems.Distinct()) : "no entry matches");
        });
    }
}
