using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Redis.Server.Modules.Backups;

/// <summary>
/// Runs the backup module on one node. It takes scheduled backups and archives the Raft log for point-in-time recovery.
/// During a restore it logs the progress, and rejects data that would not fit into memory.
/// </summary>
internal sealed class BackupService : IModuleService
{
    private readonly ScheduledBackups _backups;
    private readonly RestoreLog _restoreLog;
    private readonly LogArchiver _archiver;

    public BackupService(ModuleContext node)
    {
        _backups = new ScheduledBackups(node, node.Loggers.CreateLogger<ScheduledBackups>());
        _archiver = new LogArchiver(node, node.Loggers.CreateLogger<LogArchiver>());
        _restoreLog = new RestoreLog(
            node.Engine, () => node.Group.Time, node.Loggers.CreateLogger<RestoreLog>()).Attach();
        RestoreAdmission.Attach(node);
        node.Health.RegisterMeasurement(Conditions.BackupOld, _backups.MeasureAge);
        node.Health.RegisterMeasurement(Conditions.ArchiveLate, _archiver.MeasureDelay);
        node.Health.RegisterMeasurement(Conditions.ArchiveGap, () => Reading.Count(_archiver.RecentGap));
        node.Health.RegisterMeasurement(Conditions.BackupsMissing, () => Reading.Count(_archiver.DestinationWarning));
        RestoreState restoring = RestoreState.Of(node.Engine);
        node.Health.RegisterMeasurement(
            Conditions.RestoreUnfinished, () => Reading.Count(restoring.Progress?.Warning(node.Group.Time)));
        node.Hooks.Metrics.Unexported("raft.backup.last.age.seconds", () => _backups.SecondsSinceLast);
        node.Hooks.InfoRows.Add("raft_stats", _archiver.WriteInfo);
        BackupOrigins origins = BackupOrigins.Of(node.Engine);
        node.Hooks.InfoRows.Add("raft_stats", text =>
        {
            if (origins.Ids.Count > 0)
                InfoText.Fields(text, ("raft_data_origins", string.Join(' ', origins.Ids)));
        });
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
}
