namespace Redis.Server.Modules.Backups;

/// <summary>Metrics of backups and restores. Alerts and the monitoring web page read them by name.</summary>
internal static class BackupMetrics
{
    public static void Register(ModuleContext node, LogArchiver archiver)
    {
        MetricRegistry metrics = node.Hooks.Metrics;
        BackupTimes times = BackupTimes.Of(node.Engine);
        RestoreState restoring = RestoreState.Of(node.Engine);
        metrics.Gauge("raft.backup.age.seconds", "Seconds since the last backup, or since startup if there was none",
            () => SinceLastBackup() ?? (Interval() is null ? null : SecondsSince(node.Status.StartedAt)), "s");
        metrics.Gauge("raft.backup.interval.seconds", "backup-every of this node", Interval, "s");
        metrics.Gauge("raft.restore.unfinished", "1 while a restore is in progress and writes are refused",
            () => restoring.IsInProgress ? 1 : 0);
        metrics.Gauge(
            "raft.archive.overdue.seconds", "Seconds by which the log archive lags beyond backup-archive-every",
            () => archiver.OverdueSeconds, "s");
        metrics.Gauge("raft.archive.recent.gap", "1 for a day after a gap in the log archive",
            () => archiver.HasRecentGap ? 1 : 0);

        // Readable by name within the server, but not published to metrics collectors.
        metrics.Unexported("raft.backup.last.age.seconds", SinceLastBackup);

        double? SinceLastBackup() =>
            times.LastAt > 0 ? Math.Max(0, node.Group.Clock.Estimate - times.LastAt) / 1000.0 : null;

        double? Interval() => node.Options.Backups.Interval is { Ticks: > 0 } every ? every.TotalSeconds : null;

        static double SecondsSince(long time) => Math.Max(0, Platform.UnixMilliseconds - time) / 1000.0;
    }
}
