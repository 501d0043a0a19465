using System.Text;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Runs the backup module on one node. It takes scheduled backups and archives the Raft log for point-in-time recovery.
/// During a restore it logs the progress, and rejects data that would not fit into memory.
/// </summary>
internal sealed class BackupService : IModuleService
{
    private readonly ModuleContext _node;
    private readonly ScheduledBackups _backups;
    private readonly RestoreLog _restoreLog;
    private readonly LogArchiver _archiver;

    public BackupService(ModuleContext node)
    {
        _node = node;
        _backups = new ScheduledBackups(node, node.Loggers.CreateLogger<ScheduledBackups>());
        _archiver = new LogArchiver(node, node.Loggers.CreateLogger<LogArchiver>());
        _restoreLog = new RestoreLog(
            node.Engine, () => node.Group.Time, node.Loggers.CreateLogger<RestoreLog>()).Attach();
        RestoreAdmission.Attach(node);
        BackupMetrics.Register(node, _archiver);
        node.Hooks.InfoRows.Add("raft_warnings", WriteWarnings);
        node.Hooks.InfoRows.Add("raft_stats", _archiver.WriteInfo);
    }

    public void Start()
    {
        _backups.Start();
        _archiver.Start();
    }

    public void OnLeaderChanged(in RaftChange change) => _archiver.Wake();

    public void Dispose()
    {
        _backups.Dispose();
        _archiver.Dispose();
        _restoreLog.Dispose();
    }

    private void WriteWarnings(StringBuilder text)
    {
        if (RestoreState.Of(_node.Engine).Progress is { } restore)
            InfoText.Fields(text, ("raft_restore_warning", restore.Warning(_node.Group.Time)));

        if (_archiver.Warning is { } warning)
            InfoText.Fields(text, ("raft_archive_warning", warning));

        if (_archiver.DestinationWarning is { } destination)
            InfoText.Fields(text, ("raft_backup_warning", destination));
    }
}
