using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Scheduled backups, the archiving of the Raft log for point-in-time recovery, and the backup and restore subcommands.
/// </summary>
internal sealed class BackupsModule : ServerModule, ISubcommandSource
{
    // A local file system answers much sooner, even on a loaded machine.
    private static readonly TimeSpan LookupTimeout = TimeSpan.FromSeconds(1);

    public IEnumerable<Subcommand> Subcommands => [BackupTool.Subcommand, RestoreTool.Subcommand];

    public override IEnumerable<Command> Commands => BackupCommands.Rows;

    public override void AddOptions(ServerOptions options)
    {
        BackupSection backups = options.Backups;
        options.Table.Constraints =
        [
            .. options.Table.Constraints,
            new OptionConstraint("backup-every", "backup-to",
                () => backups.Interval > TimeSpan.Zero && backups.Destination.Length == 0
                ? "backup-every needs a directory or program in backup-to" : null),
        ];
    }

    /// <summary>Whether the node must leave memory outside its heap for a storage program.</summary>
    public override bool RunsPrograms(ServerOptions options) => IsProgram(options.Backups.Destination, File.Exists);

    /// <summary>
    /// Whether the destination is a storage program (an operator's executable that stores backups) rather than a
    /// directory. A network mount whose server is down never answers, and must not block the node's start, so the
    /// lookup has its own thread and a timeout.
    /// </summary>
    public static bool IsProgram(string destination, Func<string, bool> isFile)
    {
        if (destination.Length == 0)
            return false;
        bool isProgram = false;
        BackgroundThread lookup = BackgroundThread.Start("backup lookup", () => isProgram = isFile(destination));

        // After a timeout, assume a directory on such a mount. Wrongly assuming a program would shrink the heap, which
        // might then be too small for the data that the node has stored.
        bool hasAnswered = lookup.Join(LookupTimeout);
        return hasAnswered && isProgram;
    }

    public override void AddState(CommandContext context)
    {
        context.State.SnapshotParts.Add(BackupTimes.Of(context));
        context.State.SnapshotParts.Add(BackupOrigins.Of(context));
        context.State.SnapshotParts.Add(ArchiveState.Of(context));
        context.State.SnapshotParts.Add(RestoreState.Of(context));
        context.State.TermBegan += ArchiveState.Of(context).OnTermBegan;
    }

    public override Task OnBootstrappedAsync(NewCluster cluster)
    {
        if (cluster.IsRecovered)
            BackupOrigins.Of(cluster.Engine).OnRecovered();

        return Task.CompletedTask;
    }

    public override IModuleService Attach(ModuleContext node) => new BackupService(node);
}
