namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Everything that can be wrong with a node or its group. A row yields the field of INFO, the gauge, the alert rule,
/// the warnings of the cluster page and of status, and the log line. Add new rows last, because their order is that of
/// the output. A row without Measure says who measures it.
/// </summary>
/// <remarks>
/// In the PromQL, a "job" is one cluster. The gauge raft_role is 3 on a leader, and lower on all other nodes.
/// </remarks>
internal static class Conditions
{
    public const string Critical = "critical";
    public const string Warning = "warning";
    public const string Notice = "info";

    private static readonly List<HealthCondition> Rows = [];

    public static IReadOnlyList<HealthCondition> All => Rows;

    // Measured by Prometheus and the cluster page, which see all nodes. The expression has three parts:
    // - "max by (job) (...) < 3" holds if no node of the cluster is a leader.
    // - "or last_over_time(...) * 0" gives role 0 to a node that has stopped reporting within the last day, so that
    //   the alert also fires when all nodes are down.
    // - "and on (job) up" ends the alert once the cluster is removed from Prometheus. It requires only that "up"
    //   exists, whatever its value.
    public static HealthCondition NoLeader { get; } = Add(new()
    {
        Name = "RedisRaftNoLeader",
        Severity = Critical,
        Summary = terms => $"{terms.ClusterCapitalized} has no leader: it refuses reads and writes",
        Action = "Start the nodes that are down. redis-raft-server status HOST:PORT shows which. If all run, "
            + "read their logs.",
        Runbook = "troubleshooting.md#there-is-no-leader",
        CustomExpression = "max by (job) (raft_role or last_over_time(raft_role[1d]) * 0) < 3 and on (job) up",
        AlertAfter = "30s",
    });

    // Measured by Prometheus, which counts the leaders among all nodes.
    public static HealthCondition SeveralLeaders { get; } = Add(new()
    {
        Name = "RedisRaftSeveralLeaders",
        Severity = Critical,
        Summary = terms => $"{terms.ClusterCapitalized} has {terms.Value} leaders: "
            + "its nodes belong to several clusters",
        Action = "Compare raft_dbid in INFO raft of the nodes. Back up the wrong cluster, then JOIN its nodes anew.",
        Runbook = "repairs.md#there-are-two-clusters",
        Threshold = Threshold.Above(1),
        Query = "count by (job) (raft_role == 3)",
        AlertAfter = "30s",
    });

    public static HealthCondition MemberSilent { get; } = Add(new()
    {
        Name = "RedisRaftMemberSilent",
        Severity = Warning,
        Summary = terms => $"Node {terms.Label("peer")} of {terms.Cluster} has not answered the leader for "
            + $"{terms.Value} s",
        Action = "Start or replace it: another failure may stop the cluster.",
        Runbook = "troubleshooting.md#a-node-is-down",
        Field = "raft_silence_warning",
        Measure = Measurements.PeerSilences,
        Gauge = new("raft.peer.silence", "Seconds since the last message from a member; leader only"),
        Threshold = Threshold.Above(10),
        Query = "max by (job, peer) (raft_peer_silence)",
        AlertAfter = "30s",
        IsLoggedElsewhere = true,
    });

    // Measured by Prometheus. It may scrape other programs too, so "and on (job) ..." limits the alert to our
    // clusters: the jobs that have reported raft_role within the last day.
    public static HealthCondition NodeDown { get; } = Add(new()
    {
        Name = "RedisRaftNodeDown",
        Severity = Warning,
        Summary = terms => $"Prometheus cannot read the metrics of {terms.Node}",
        Action = "Check that the node runs, and its metrics-port and metrics-bind.",
        Runbook = "troubleshooting.md#a-node-is-down",
        CustomExpression = "up == 0 and on (job) last_over_time(raft_role[1d])",
    });

    public static HealthCondition DiskFull { get; } = Add(new()
    {
        Name = "RedisRaftDiskFull",
        Severity = Critical,
        Summary = terms => $"The disk of {terms.Node} has {terms.Bytes} free. "
            + "A leader whose disk is nearly full refuses writes",
        Action = "Free up disk space, or give the data directory a larger disk.",
        Runbook = "troubleshooting.md#full-disks",
        Field = "raft_disk_full_warning",
        Measure = node => [Measurements.DiskSpace(node, node.Group.DiskFreeBytes)],
        Gauge = new("raft.disk.free.bytes", "Free space for the data directory, if the file system reports it"),
        LimitGauge = new("raft.disk.wanted.bytes", "Free space that the node needs to stay clear of refusing writes"),
        Threshold = Threshold.BelowLimit,
    });

    public static HealthCondition FileDamaged { get; } = Add(new()
    {
        Name = "RedisRaftFileDamaged",
        Severity = Critical,
        Summary = terms => $"{terms.Node} has damaged files that it has not replaced: a restart may fail",
        Action = "Its log names them, and says why a snapshot failed. Fix that, or replace the node.",
        Runbook = "troubleshooting.md#a-file-is-damaged",
        Field = "raft_damaged_files_warning",
        Measure = node => [new Reading(node.Group.Statistics.Scrubber.DamagedFiles)],
        Gauge = new("raft.disk.damaged.files", "Damaged files that are not replaced yet"),
        AlertAfter = "5m",
    });

    public static HealthCondition DiskUnreliable { get; } = Add(new()
    {
        Name = "RedisRaftDiskUnreliable",
        Severity = Warning,
        Summary = terms => $"The disk of {terms.Node} has damaged {terms.Value} files since the node started",
        Action = "The node replaces them from memory. Check the disk, and replace it if this recurs.",
        Runbook = "troubleshooting.md#a-file-is-damaged",
        Field = "raft_disk_damage_warning",
        Measure = node => [new Reading(node.Group.Statistics.Scrubber.DamageCount)],
        Gauge = new("raft.disk.damage.found", "Files found damaged since startup"),
    });

    public static HealthCondition MemoryFull { get; } = Add(new()
    {
        Name = "RedisRaftMemoryFull",
        Severity = Critical,
        Summary = terms => $"The data of {terms.Node} takes {terms.Percent} % of maxmemory. "
            + "Above 100 % writes are refused",
        Action = "Delete keys, raise maxmemory, or add a group.",
        Runbook = "troubleshooting.md#memory-is-full",
        Field = "raft_memory_full_warning",
        Measure = node => [Measurements.MemoryPercent(node)],
        Threshold = Threshold.Above(90),
        Query = "100 * redis_memory_bytes / redis_memory_limit_bytes * redis_memory_cannot_evict",
    });

    public static HealthCondition MemberTooSmall { get; } = Add(new()
    {
        Name = "RedisRaftMemberTooSmall",
        Severity = Warning,
        Summary = terms => $"{terms.ClusterCapitalized} accepts more data than {terms.Value} of its members can hold",
        Action = "redis-raft-server status HOST:PORT names them. Give them more memory, or lower maxmemory.",
        Runbook = "repairs.md#a-member-is-too-small",
        Field = "raft_memory_warning",
        IsOfGroup = true,
        Measure = node => [Reading.Count(node.Status.SmallMembers)],
        Gauge = new("raft.small.members", "Members that cannot hold as much data as the group accepts"),
        IsLoggedElsewhere = true,
    });

    public static HealthCondition ForeignClusters { get; } = Add(new()
    {
        Name = "RedisRaftForeignClusters",
        Severity = Critical,
        Summary = terms => $"{terms.Node} has found nodes of another cluster: clients may reach either cluster",
        Action = "redis-raft-server status HOST:PORT names them. "
            + "Find out which cluster has the data before you remove anything.",
        Runbook = "repairs.md#there-are-two-clusters",
        Field = "raft_cluster_warning",
        Measure = node => [Reading.Count(node.Membership.ForeignClusterWarnings)],
        Gauge = new("raft.foreign.clusters",
            "Other clusters whose nodes connect to this one or share its name in raft.bootstrap"),
    });

    public static HealthCondition StateDiffers { get; } = Add(new()
    {
        Name = "RedisRaftStateDiffers",
        Severity = Critical,
        Summary = terms => $"{terms.Node} has found that the nodes' data differs",
        Action = "redis-raft-server status HOST:PORT says whether it was repaired. "
            + "Keep that node's diverged/, which may hold the only copy of acknowledged writes.",
        Runbook = "repairs.md#nodes-whose-data-differs",
        Field = "raft_digest_warning",
        Measure = node => [Measurements.DataDifference(node)],
        Gauge = new("raft.state.differs",
            "1 while data differs without a majority, and for an hour after this node's has differed"),
    });

    public static HealthCondition NodeHeld { get; } = Add(new()
    {
        Name = "RedisRaftNodeHeld",
        Severity = Critical,
        Summary = terms => $"{terms.Node} serves no data: "
            + $"it is held at entry {terms.Index} (command {terms.Label("command")}, user {terms.Label("user")})",
        Action = "Give it more memory, or use RAFT.HELD RETRY, RELOAD or SKIP as in docs/repairs.md.",
        Runbook = "repairs.md#a-node-is-held",
        Field = "raft_held_warning",
        Measure = node => [Measurements.HeldEntry(node)],
        Gauge = new("raft.held.index", "The entry at which this node is held, or 0"),
        AlertAfter = "30s",
    });

    public static HealthCondition AccessDiffers { get; } = Add(new()
    {
        Name = "RedisRaftAccessDiffers",
        Severity = Warning,
        Summary = terms => $"{terms.Node} and another node have different users or passwords for clients",
        Action = "redis-raft-server status HOST:PORT says which. Give all nodes the same requirepass and users.",
        Runbook = "users-and-passwords.md#where-users-are-stored",
        Field = "raft_access_warning",
        Measure = node => [Reading.Count(node.Status.AccessWarning)],
        Gauge = new("raft.access.differs", "1 while another node has different users or passwords for clients"),
        IsLoggedElsewhere = true,
    });

    public static HealthCondition CertificateExpires { get; } = Add(new()
    {
        Name = "RedisRaftCertificateExpires",
        Severity = Critical,
        Summary = terms => $"{terms.Label("option")} of {terms.Node} expires in {terms.Duration}",
        Action = "Renew that file, and load authorities with CONFIG SET. "
            + "Nodes and clients refuse an expired certificate.",
        Runbook = "tls.md#renew-certificates",
        Field = "raft_certificate_warning",
        Measure = Measurements.CertificateExpiries,
        Gauge = new("tls.file.left.seconds", "Seconds until the certificate of an option's file expires"),
        LimitGauge = new("tls.file.notice.seconds", "The time before that expiry at which the warning begins"),
        Threshold = Threshold.BelowLimit,
        LogAfter = TimeSpan.Zero,
    });

    // Measured by BackupService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition BackupOld { get; } = Add(new()
    {
        Name = "RedisRaftBackupOld",
        Severity = Warning,
        Summary = terms => $"The last backup of {terms.Cluster} is {terms.Duration} old",
        Action = "redis-raft-server status HOST:PORT says why. Check the directory or program of backup-to.",
        Runbook = "troubleshooting.md#backups-are-late",
        Field = "raft_backup_age_warning",
        IsOfGroup = true,
        Gauge = new("raft.backup.age.seconds", "Seconds since the last backup, or since startup if there was none"),
        LimitGauge = new("raft.backup.interval.seconds", "backup-every of this node"),
        Threshold = Threshold.AboveLimitTimes(2),
    });

    // Measured by BackupService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition ArchiveLate { get; } = Add(new()
    {
        Name = "RedisRaftArchiveLate",
        Severity = Warning,
        Summary = terms => $"The log archive of {terms.Cluster} is {terms.Value} s overdue",
        Action = "The leader's log says why. Check the directory or program of backup-to on all nodes.",
        Runbook = "troubleshooting.md#backups-are-late",
        Field = "raft_archive_warning",
        IsOfGroup = true,
        Gauge = new("raft.archive.overdue.seconds",
            "Seconds by which the log archive lags beyond backup-archive-every"),
        Threshold = Threshold.Above(30),
        LogAfter = TimeSpan.Zero,
    });

    // Measured by BackupService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition ArchiveGap { get; } = Add(new()
    {
        Name = "RedisRaftArchiveGap",
        Severity = Warning,
        Summary = terms => $"The log archive of {terms.Cluster} has a gap, in which no moment can be restored",
        Action = "backup list shows the gap. Check that all nodes share backup-to, "
            + "and that it is fast and large enough.",
        Runbook = "backups.md#the-log-archive",
        Field = "raft_archive_warning",
        IsOfGroup = true,
        Gauge = new("raft.archive.recent.gap", "1 for a day after a gap in the log archive"),
    });

    // Measured by BackupService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition RestoreUnfinished { get; } = Add(new()
    {
        Name = "RedisRaftRestoreUnfinished",
        Severity = Critical,
        Summary = terms => $"{terms.ClusterCapitalized} refuses writes: a restore is unfinished",
        Action = "status shows whether data still arrives. If not, run restore again, "
            + "or keep the present data with RAFT.RESTORE ABORT.",
        Runbook = "restore.md#if-a-restore-fails",
        Field = "raft_restore_warning",
        IsOfGroup = true,
        Gauge = new("raft.restore.unfinished", "1 while a restore is in progress and writes are refused"),
        AlertAfter = "5m",
        LogAfter = TimeSpan.FromMinutes(5),
    });

    // Age alone is no fault: a quiet cluster needs no new snapshot.
    public static HealthCondition SnapshotOld { get; } = Add(new()
    {
        Name = "RedisRaftSnapshotOld",
        Severity = Warning,
        Summary = terms => $"The newest snapshot of {terms.Node} is {terms.Duration} old",
        Action = "The log keeps growing until the next one. "
            + "Take a new one with RAFT.DEBUG COMPACT; the server log reports a failure.",
        Runbook = "troubleshooting.md#snapshots-fail",
        Field = "raft_snapshot_warning",
        Measure = node => [Measurements.OverdueSnapshotAge(node)],
        Threshold = Threshold.Above(7 * TimeSpan.SecondsPerDay),
        Query = "raft_snapshot_age_seconds * raft_snapshot_overdue",
    });

    // A node cannot judge its own clock. The page and status compare those of all members, in ClockComparison.
    public static HealthCondition ClockOff { get; } = Add(new()
    {
        Name = "RedisRaftClockOff",
        Severity = Warning,
        Summary = terms => $"The clock of {terms.Node} is {terms.Value} s off",
        Action = "Synchronize it with NTP: keys expire by the leader's clock, and certificates by each node's.",
        Runbook = "troubleshooting.md#a-clock-is-wrong",
        Threshold = Threshold.Above(2),
        Query = "abs(process_clock_seconds - timestamp(process_clock_seconds))",
        AlertAfter = "5m",
    });

    public static HealthCondition ClusterTimeAhead { get; } = Add(new()
    {
        Name = "RedisRaftClusterTimeAhead",
        Severity = Warning,
        Summary = terms => $"The time of {terms.Cluster} is {terms.Value} s ahead of the clocks",
        Action = "Absolute expiry times come early, and TTLs last twice as long. "
            + "This ends by itself after twice that time.",
        Runbook = "repairs.md#cluster-time-is-ahead",
        Field = "raft_time_warning",
        IsOfGroup = true,
        Measure = Measurements.ClusterTimeAhead,
        Gauge = new("raft.time.ahead.seconds", "How far cluster time is ahead of the clocks; leader only"),
    });

    public static HealthCondition MaxMemoryLowered { get; } = Add(new()
    {
        Name = "RedisRaftMaxMemoryLowered",
        Severity = Warning,
        Summary = terms => $"{terms.ClusterCapitalized} has lowered maxmemory to what its nodes can hold",
        Action = "Give the nodes more memory, or set maxmemory to the limit that status names.",
        Runbook = "troubleshooting.md#memory-is-full",
        Field = "raft_maxmemory_warning",
        IsOfGroup = true,
        Measure = node => [Reading.Count(node.Status.MaxMemoryWarning)],
        Gauge = new("raft.maxmemory.lowered", "1 while maxmemory is more than a majority of the voters can hold"),
        AlertAfter = "1h",
        LogAfter = TimeSpan.Zero,
    });

    public static HealthCondition OptionsDiffer { get; } = Add(new()
    {
        Name = "RedisRaftOptionsDiffer",
        Severity = Notice,
        Summary = terms => $"The configuration of {terms.Node} differs from the options of its group",
        Action = "redis-raft-server status HOST:PORT names them. "
            + "Put the group's values into the node's file or arguments.",
        Runbook = "operations.md#change-options-at-run-time",
        Field = "raft_options_warning",
        Measure = node => [Reading.Count(node.Status.OptionsWarning)],
        Gauge = new("raft.options.differ", "1 while this node's configuration differs from the group's options"),
        AlertAfter = "1h",
    });

    // Measured by ReplicationService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition SourceLost { get; } = Add(new()
    {
        Name = "RedisRaftSourceLost",
        Severity = Warning,
        Summary = terms => $"{terms.ClusterCapitalized} does not follow the Redis of REPLICAOF",
        Action = "redis-raft-server status HOST:PORT says why. Remove the cause, "
            + "or end the migration with REPLICAOF NO ONE.",
        Runbook = "migration.md#from-a-running-redis",
        Field = "raft_source_warning",
        IsOfGroup = true,
        Gauge = new("raft.source.lost", "1 while the Redis of REPLICAOF is not followed"),
        AlertAfter = "5m",
    });

    // Measured by BackupService, through NodeHealth.RegisterMeasurement.
    public static HealthCondition BackupsMissing { get; } = Add(new()
    {
        Name = "RedisRaftBackupsMissing",
        Severity = Warning,
        Summary = terms => $"The backup-to of {terms.Node} lacks files that were stored there",
        Action = "Check that it is mounted, and that all nodes share it.",
        Runbook = "backups.md#the-log-archive",
        Field = "raft_backup_warning",
        Gauge = new("raft.backup.files.missing", "1 while backup-to lacks files that were stored there; leader only"),
    });

    public static HealthCondition DiskSlow { get; } = Add(new()
    {
        Name = "RedisRaftDiskSlow",
        Severity = Warning,
        Summary = terms => $"The disk of {terms.Node} is slow: a sync takes {terms.Duration}",
        Action = "Find what else uses or throttles that disk, or replace it. "
            + "Writes wait once a majority of the disks is slow.",
        Runbook = "troubleshooting.md#a-disk-is-slow",
        Field = "raft_slow_disk_warning",
        Measure = node => [new Reading(node.Group.Statistics.SlowSync?.TotalSeconds ?? 0)],
        Gauge = new("raft.slow.sync.seconds", "How long recent syncs take while they are slow, or 0"),
        IsLoggedElsewhere = true,
    });

    public static HealthCondition NoCluster { get; } = Add(new()
    {
        Name = "RedisRaftNoCluster",
        Severity = Warning,
        Summary = terms => $"{terms.Node} cannot form or join its cluster",
        Action = "redis-raft-server status HOST:PORT says what it waits for.",
        Runbook = "troubleshooting.md#no-cluster-forms",
        Field = "raft_formation_warning",
        Measure = node => [Measurements.FormationWait(node)],
        Gauge = new("raft.formation.waiting", "1 while this node waits to form or join its cluster"),
        AlertAfter = "5m",
    });

    public static HealthCondition LinkRefused { get; } = Add(new()
    {
        Name = "RedisRaftLinkRefused",
        Severity = Critical,
        Summary = terms => $"{terms.Node} cannot connect to other nodes, "
            + "because a password or a certificate is refused",
        Action = "redis-raft-server status HOST:PORT says which.",
        Runbook = "troubleshooting.md#nodes-refuse-each-other",
        Field = "raft_link_warning",
        Measure = node => [Measurements.LinkRefusals(node)],
        Gauge = new("raft.link.refusals", "Passwords and certificates that keep this node from connecting to others"),
    });

    // The summary does not name the key, because the metrics and the cluster page can be read without a login.
    public static HealthCondition ChangeStreamStalled { get; } = Add(new()
    {
        Name = "RedisRaftChangeStreamStalled",
        Severity = Critical,
        Summary = terms => $"{terms.ClusterCapitalized} records no changes, "
            + "because the key of change-stream holds another value",
        Action = "Rename or delete that key, or give change-stream another name.",
        Runbook = "repairs.md#changes-are-not-recorded",
        Field = "raft_change_stream_warning",
        IsOfGroup = true,
        Measure = node => [Measurements.ChangeStreamStall(node)],
        Gauge = new("raft.change.stream.stalled", "1 while the key of change-stream holds another value"),
    });

    public static HealthCondition NodeLimps { get; } = Add(new()
    {
        Name = "RedisRaftNodeLimps",
        Severity = Warning,
        Summary = terms => $"Node {terms.Label("peer")} of {terms.Cluster} answers later than the others: "
            + $"its {terms.Label("cause")} is slow",
        Action = "Check the processor limit and the network of that node. Its clients wait, "
            + "and it is replaced if it leads.",
        Runbook = "troubleshooting.md#a-node-limps",
        Field = "raft_limping_warning",
        IsOfGroup = true,
        Measure = Measurements.LimpingMembers,
        Gauge = new("raft.peer.limping", "1 for a member that a majority finds slower than the others"),
        Query = "max by (job, peer, cause) (raft_peer_limping)",
    });

    public static HealthCondition LinkBroken { get; } = Add(new()
    {
        Name = "RedisRaftLinkBroken",
        Severity = Warning,
        Summary = terms => $"Node {terms.Label("peer")} runs, but does not answer {terms.Node}",
        Action = "Check the firewall and the route between the two nodes, in both directions.",
        Runbook = "troubleshooting.md#a-node-limps",
        Field = "raft_broken_link_warning",
        Measure = Measurements.BrokenLinks,
        Gauge = new("raft.peer.unreachable", "1 for a member that runs, but does not answer this node"),
    });

    public static HealthCondition RequestsWait { get; } = Add(new()
    {
        Name = "RedisRaftRequestsWait",
        Severity = Warning,
        Summary = terms => $"{terms.Node} is not ready: its requests wait much longer than those of the other nodes",
        Action = "Look at its other warnings, its slow commands and its number of clients.",
        Runbook = "troubleshooting.md#a-node-limps",
        Field = "raft_waiting_warning",
        Measure = node => [new Reading(node.Group.Limping.IsUnready ? 1 : 0)],
        Gauge = new("raft.requests.waiting.long", "1 while this node's requests wait much longer than the others'"),
    });

    // Measured by the class Node, through NodeHealth.RegisterMeasurement.
    public static HealthCondition UpgradeDeferred { get; } = Add(new()
    {
        Name = "RedisRaftUpgradeDeferred",
        Severity = Notice,
        Summary = terms => $"{terms.Node} holds its group at a version, although all members could run a higher one",
        Action = "Once you no longer need a rollback, set raft.max-group-version to 0 on all nodes.",
        Runbook = "upgrades.md#keep-a-rollback-possible",
        Field = "raft_upgrade_warning",
        Gauge = new("raft.upgrade.deferred", "1 while raft.max-group-version forbids a version that all members know"),
        AlertAfter = "1h",
    });

    public static HealthCondition PasswordIgnored { get; } = Add(new()
    {
        Name = "RedisRaftPasswordIgnored",
        Severity = Warning,
        Summary = terms => $"{terms.Node} ignores a configured password, or still stores a replaced one",
        Action = "redis-raft-server status HOST:PORT names the user. Run ACL SETUSER with resetpass and that password, "
            + "or CONFIG REWRITE if you have revoked it.",
        Runbook = "troubleshooting.md#a-password-has-no-effect",
        Field = "raft_password_warning",
        Measure = node => [AccessWarnings.IgnoredPasswords(node)],
        Gauge = new("raft.passwords.ignored", "Users with a configured password that this node does not demand"),
        IsLoggedElsewhere = true,
    });

    public static HealthCondition RestartLocksOut { get; } = Add(new()
    {
        Name = "RedisRaftRestartLocksOut",
        Severity = Warning,
        Summary = terms => $"{terms.Node} could not log in to the other nodes after a restart",
        Action = "Run CONFIG SET raft.cluster-password PASSWORD and CONFIG REWRITE on all nodes.",
        Runbook = "troubleshooting.md#nodes-refuse-each-other",
        Field = "raft_access_warning",
        Measure = node => [Reading.Count(AccessWarnings.Lockout(node))],
        Gauge = new("raft.login.outdated", "1 while this node could not log in to the others after a restart"),
    });

    public static HealthCondition InternalError { get; } = Add(new()
    {
        Name = "RedisRaftInternalError",
        Severity = Warning,
        Summary = terms => $"{terms.Node} has had {terms.Value} internal errors: a command may have run in part",
        Action = "Its log names the command. Check that command's keys, and report the bug. "
            + "CONFIG RESETSTAT ends this warning.",
        Runbook = "repairs.md#an-internal-error",
        Field = "raft_internal_error_warning",
        Measure = node => [new Reading(node.Meter.Statistics.InternalErrors)],
        Gauge = new("raft.internal.errors", "Commands that a bug has made fail, since startup or CONFIG RESETSTAT"),
    });

    public static HealthCondition ScriptRunsLong { get; } = Add(new()
    {
        Name = "RedisRaftScriptRunsLong",
        Severity = Critical,
        Summary = terms => $"{terms.ClusterCapitalized} serves no data: "
            + $"{terms.Label("script")} has written, and has run for {terms.Value} s",
        Action = "Wait for its end, or undo it with RAFT.HELD SKIP and the index from RAFT.HELD SHOW.",
        Runbook = "repairs.md#a-script-does-not-end",
        Field = "raft_script_warning",
        IsOfGroup = true,
        Measure = node => [Measurements.LongScript(node)],
        Gauge = new("raft.script.running.seconds", "Run time of a script that has written and causes BUSY, or 0"),
        AlertAfter = "30s",
        LogAfter = TimeSpan.Zero,
    });

    public static HealthCondition ClientsPaused { get; } = Add(new()
    {
        Name = "RedisRaftClientsPaused",
        Severity = Warning,
        Summary = terms => $"CLIENT PAUSE holds back {terms.Label("commands")} in {terms.Cluster} "
            + $"for another {terms.Duration}",
        Action = "To end the pause sooner, send CLIENT UNPAUSE to any node.",
        Runbook = "troubleshooting.md#clients-are-paused",
        Field = "raft_pause_warning",
        IsOfGroup = true,
        Measure = node => [Measurements.PauseLeft(node)],
        Gauge = new("raft.pause.left.seconds", "Seconds until CLIENT PAUSE ends, or 0"),
        Query = "max by (job, commands) (raft_pause_left_seconds)",
        IsLoggedElsewhere = true,
    });

    public static HealthCondition FoundsAgain { get; } = Add(new()
    {
        Name = "RedisRaftFoundsAgain",
        Severity = Warning,
        Summary = terms => $"{terms.Node} would found a second cluster, or claim slots, after a loss of disks",
        Action = "redis-raft-server status HOST:PORT names the option to change.",
        Runbook = "failures.md#avoid-a-second-cluster",
        Field = "raft_founding_warning",
        Measure = node => [Measurements.FoundingRisk(node)],
        Gauge = new("raft.founding.unsafe", "1 while this node's options would found its grown cluster again"),
        LogAfter = TimeSpan.Zero,
    });

    private static HealthCondition Add(HealthCondition row)
    {
        Rows.Add(row);
        return row;
    }
}
