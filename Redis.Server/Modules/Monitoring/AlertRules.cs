using System.Text.RegularExpressions;

namespace Redis.Server.Modules.Monitoring;

/// <summary>An alert that is firing, as the server's built-in web page shows it.</summary>
internal sealed record PageWarning(string Alert, string Severity, string Summary, string Action);

/// <summary>A Prometheus alerting rule.</summary>
/// <param name="Name">The alert's name.</param>
/// <param name="Severity">"critical" or "warning".</param>
/// <param name="For">How long the expression must hold before the alert fires.</param>
/// <param name="Expression">The condition, in PromQL.</param>
/// <param name="Summary">What is wrong, as a Prometheus template.</param>
/// <param name="Action">What the operator should do.</param>
/// <param name="Runbook">The page and section of the manual with the procedure.</param>
internal sealed partial record AlertRule(
    string Name, string Severity, string For, string Expression, string Summary, string Action, string Runbook)
{
    /// <summary>
    /// Creates the warning for the cluster page (the built-in web page) by filling in the placeholders of
    /// <see cref="Summary"/>. Prometheus's job label has no value on the page, and becomes "the cluster".
    /// </summary>
    /// <param name="values">
    /// The replacement texts: by label name for {{ $labels.NAME }}, and under the name "value" for {{ $value }}.
    /// </param>
    public PageWarning Fire(params IReadOnlyList<(string Name, string Text)> values) => new(Name, Severity,
        Placeholder().Replace(Summary, match => values.FirstOrDefault(value => value.Name == match.Groups[1].Value).Text
            ?? (match.Index == 0 ? "The cluster" : "the cluster")),
        Action);

    [GeneratedRegex(@"\{\{ \$(?:labels\.)?(\w+)[^}]*\}\}")]
    private static partial Regex Placeholder();
}

/// <summary>
/// All alerts. The cluster page uses their texts, and the tests generate docs/deploy/redis-raft.rules.yml from them.
/// </summary>
internal static class AlertRules
{
    public const string Critical = "critical";
    public const string Warning = "warning";

    // Thresholds that both the PromQL expressions and the cluster page's AlertEvaluator use.
    public const int MaxSilenceSeconds = 10;
    public const int MaxArchiveOverdueSeconds = 30;
    public const int MaxMemoryPercent = 90;
    public const int MinCertificateDays = 14;
    public const int MaxSnapshotDays = 7;
    public const int MaxClockSkewSeconds = 2;

    private static readonly List<AlertRule> Rules = [];

    public static IReadOnlyList<AlertRule> All => Rules;

    // raft_role is 3 on a leader, and lower on all other nodes. The "or last_over_time(...) * 0" term counts a node
    // that has stopped reporting as a non-leader, so that the alert also fires when all nodes are down.
    public static AlertRule NoLeader { get; } = Add(new("RedisRaftNoLeader", Critical, For: "30s",
        "max by (job) (raft_role or last_over_time(raft_role[1d]) * 0) < 3 and on (job) up",
        "{{ $labels.job }} has no leader: it refuses reads and writes",
        "Start the nodes that are down. redis-raft-server status HOST:PORT shows which. If all run, read their logs.",
        "troubleshooting.md#there-is-no-leader"));

    public static AlertRule SeveralLeaders { get; } = Add(new("RedisRaftSeveralLeaders", Critical, For: "30s",
        "count by (job) (raft_role == 3) > 1",
        "{{ $labels.job }} has {{ $value }} leaders: its nodes belong to several clusters",
        "Compare raft_dbid in INFO raft of the nodes. JOIN the wrong ones again with an empty directory.",
        "troubleshooting.md#there-are-two-clusters"));

    public static AlertRule MemberSilent { get; } = Add(new("RedisRaftMemberSilent", Warning, For: "30s",
        $"max by (job, peer) (raft_peer_silence) > {MaxSilenceSeconds}",
        "Node {{ $labels.peer }} of {{ $labels.job }} has not answered the leader for {{ $value }} s",
        "Start or replace it: another failure may stop the cluster.",
        "troubleshooting.md#a-node-is-down"));

    public static AlertRule NodeDown { get; } = Add(new("RedisRaftNodeDown", Warning, For: "1m",
        "up == 0 and on (job) last_over_time(raft_role[1d])",
        "Prometheus cannot read the metrics of {{ $labels.instance }}",
        "Check that the node runs, and its metrics-port and metrics-bind.",
        "troubleshooting.md#a-node-is-down"));

    public static AlertRule DiskFull { get; } = Add(new("RedisRaftDiskFull", Critical, For: "1m",
        "raft_disk_free_bytes < raft_disk_wanted_bytes",
        "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free. "
            + "A leader whose disk is nearly full refuses writes",
        "Free up disk space, or give the data directory a larger disk.",
        "troubleshooting.md#full-disks"));

    public static AlertRule FileDamaged { get; } = Add(new("RedisRaftFileDamaged", Critical, For: "5m",
        "raft_disk_damaged_files > 0",
        "{{ $labels.instance }} has damaged files that it has not replaced: a restart may fail",
        "Its log names them, and says why a snapshot failed. Fix that, or replace the node.",
        "troubleshooting.md#a-file-is-damaged"));

    public static AlertRule DiskUnreliable { get; } = Add(new("RedisRaftDiskUnreliable", Warning, For: "1m",
        "raft_disk_damage_found > 0",
        "The disk of {{ $labels.instance }} has damaged {{ $value }} files since the node started",
        "The node replaces them from memory. Check the disk, and replace it if this recurs.",
        "troubleshooting.md#a-file-is-damaged"));

    public static AlertRule MemoryFull { get; } = Add(new("RedisRaftMemoryFull", Critical, For: "1m",
        $"100 * redis_memory_bytes / redis_memory_limit_bytes > {MaxMemoryPercent}",
        "The data of {{ $labels.instance }} takes {{ $value | humanize }} % of maxmemory. "
            + "Above 100 % writes are refused",
        "Delete keys, raise maxmemory, or add a group.",
        "troubleshooting.md#memory-is-full"));

    public static AlertRule MemberTooSmall { get; } = Add(new("RedisRaftMemberTooSmall", Warning, For: "1m",
        "max by (job) (raft_small_members) > 0",
        "{{ $labels.job }} accepts more data than {{ $value }} of its members can hold",
        "redis-raft-server status HOST:PORT names them. Give them more memory, or lower maxmemory.",
        "troubleshooting.md#a-member-is-too-small"));

    public static AlertRule ForeignClusters { get; } = Add(new("RedisRaftForeignClusters", Critical, For: "1m",
        "raft_foreign_clusters > 0",
        "{{ $labels.instance }} has found nodes of another cluster: clients may reach either cluster",
        "redis-raft-server status HOST:PORT names them. "
            + "Find out which cluster has the data before you remove anything.",
        "troubleshooting.md#there-are-two-clusters"));

    public static AlertRule StateDiffers { get; } = Add(new("RedisRaftStateDiffers", Critical, For: "1m",
        "raft_state_differs > 0",
        "{{ $labels.instance }} has found that the nodes' data differs",
        "redis-raft-server status HOST:PORT says whether it was repaired. Check that node's memory.",
        "troubleshooting.md#nodes-whose-data-differs"));

    public static AlertRule NodeHeld { get; } = Add(new("RedisRaftNodeHeld", Critical, For: "30s",
        "raft_held_index > 0",
        "{{ $labels.instance }} serves no data: it is held at entry {{ $value | printf `%.0f` }} "
            + "(command {{ $labels.command }}, user {{ $labels.user }})",
        "Give it more memory, or use RAFT.HELD RETRY, RELOAD or SKIP as in docs/troubleshooting.md.",
        "troubleshooting.md#a-node-is-held"));

    public static AlertRule AccessDiffers { get; } = Add(new("RedisRaftAccessDiffers", Warning, For: "1m",
        "raft_access_differs > 0",
        "{{ $labels.instance }} and another node have different users or passwords for clients",
        "redis-raft-server status HOST:PORT says which. Give all nodes the same requirepass and users.",
        "security.md#where-users-are-stored"));

    public static AlertRule CertificateExpires { get; } = Add(new("RedisRaftCertificateExpires", Critical, For: "1m",
        $"tls_certificate_left_seconds < {MinCertificateDays} * 86400",
        "{{ $labels.option }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}",
        "Renew it as in docs/security.md. Nodes and clients refuse an expired certificate.",
        "security.md#renewing"));

    public static AlertRule BackupOld { get; } = Add(new("RedisRaftBackupOld", Warning, For: "1m",
        "max by (job) (raft_backup_age_seconds) > 2 * max by (job) (raft_backup_interval_seconds)",
        "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old",
        "The nodes' logs say why the last backup failed. Check the directory or program of backup-to.",
        "backups.md#set-up-backups"));

    public static AlertRule ArchiveLate { get; } = Add(new("RedisRaftArchiveLate", Warning, For: "1m",
        $"max by (job) (raft_archive_overdue_seconds) > {MaxArchiveOverdueSeconds}",
        "The log archive of {{ $labels.job }} is {{ $value }} s overdue",
        "The leader's log says why. Check the directory or program of backup-to on all nodes.",
        "backups.md#the-log-archive"));

    public static AlertRule ArchiveGap { get; } = Add(new("RedisRaftArchiveGap", Warning, For: "1m",
        "max by (job) (raft_archive_recent_gap) > 0",
        "The log archive of {{ $labels.job }} has a gap, in which no moment can be restored",
        "backup list shows the gap. Check that all nodes share backup-to, and that it is fast and large enough.",
        "backups.md#the-log-archive"));

    public static AlertRule RestoreUnfinished { get; } = Add(new("RedisRaftRestoreUnfinished", Critical, For: "5m",
        "max by (job) (raft_restore_unfinished) > 0",
        "{{ $labels.job }} refuses writes: a restore is unfinished",
        "status shows whether data still arrives. "
            + "If not, run restore again, or keep the present data with RAFT.RESTORE ABORT.",
        "backups.md#if-a-restore-fails"));

    // Age alone is no fault: a quiet cluster needs no new snapshot.
    public static AlertRule SnapshotOld { get; } = Add(new("RedisRaftSnapshotOld", Warning, For: "1m",
        $"raft_snapshot_age_seconds > {MaxSnapshotDays} * 86400 and on (instance) raft_snapshot_overdue > 0",
        "The newest snapshot of {{ $labels.instance }} is {{ $value | humanizeDuration }} old",
        "The log keeps growing until the next one. "
            + "Take a new one with RAFT.DEBUG COMPACT; the server log reports a failure.",
        "troubleshooting.md#snapshots-fail"));

    public static AlertRule ClockOff { get; } = Add(new("RedisRaftClockOff", Warning, For: "5m",
        $"abs(process_clock_seconds - timestamp(process_clock_seconds)) > {MaxClockSkewSeconds}",
        "The clock of {{ $labels.instance }} is {{ $value }} s off",
        "Synchronize it with NTP: keys expire by the leader's clock, and certificates by each node's.",
        "troubleshooting.md#a-clock-is-wrong"));

    public static AlertRule ClusterTimeAhead { get; } = Add(new("RedisRaftClusterTimeAhead", Warning, For: "1m",
        "max by (job) (raft_time_ahead_seconds) > 0",
        "The time of {{ $labels.job }} is {{ $value }} s ahead of the clocks",
        "Absolute expiry times come early, and TTLs last twice as long. This ends by itself after twice that time.",
        "troubleshooting.md#cluster-time-is-ahead"));

    private static AlertRule Add(AlertRule rule)
    {
        Rules.Add(rule);
        return rule;
    }
}
