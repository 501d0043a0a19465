using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>The command-line subcommands <c>backup</c> and <c>backup list</c>.</summary>
internal static class BackupTool
{
    public static Subcommand Subcommand =>
        new("backup", "Writes a backup of all groups of a cluster, and verifies it.", Define);

    private static void Define(SubcommandSyntax syntax)
    {
        syntax.Add(new Subcommand("list", "Lists the backups and the archived log at a destination.", DefineList));
        syntax.Add(BackupLogTool.Subcommand);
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
                BackupStores.Open(to.Value!, timeout.Value, stop), context.SnapshotCheck, context.Report, stop)
            {
                Progress = context.Progress,
            };
            (string name, BackupContents contents, LoadVerdict verdict) = run.Run((int)(keep.Value ?? 0));
            RestoreRun.Describe(contents, context.Report);
            double seconds = Platform.ElapsedSince(start).TotalSeconds;
            context.Report(verdict.IsUndecided
                ? $"written in {seconds:0.0} s, but only its checksum is verified ({verdict.Reason}): {name}"
                : $"written and checked in {seconds:0.0} s: {name}");
        });
    }

    private static void DefineList(SubcommandSyntax syntax)
    {
        Lazy<string?> from = syntax.Text("--from", "directory|program", "Where backups are stored.", isRequired: true);
        Lazy<DownloadOptions> downloads = syntax.Downloads();
        syntax.HandleStoreCommand("backup", (context, stop) =>
        {
            BackupCatalog catalog = new(downloads.Value.Open(from.Value!, context.Error, stop));
            foreach (string line in catalog.IsEmpty ? [$"there is no backup in {from.Value}"] : catalog.Lines())
                context.Report(line);

            foreach (string line in ArchiveCatalog.Lines(catalog.Archive))
                context.Report(line);
        });
    }
}
