using Redis.Server.Tools.Subcommands;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Scheduled backups, the archiving of the Raft log for point-in-time recovery, and the backup and restore subcommands.
/// </summary>
internal sealed class BackupsModule : ServerModule, ISubcommandSource
{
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

    public override bool RunsPrograms(ServerOptions options) => File.Exists(options.Backups.Destination);

    public override void AddState(CommandContext context)
    {
        context.State.SnapshotParts.Add(BackupTimes.Of(context));
        context.State.SnapshotParts.Add(new BackupOrigins(context));
        context.State.SnapshotParts.Add(ArchiveState.Of(context));
        context.State.TermBegan += ArchiveState.Of(context).OnTermBegan;
    }

    public override IModuleService Attach(ModuleContext node) => new BackupService(node);
}
