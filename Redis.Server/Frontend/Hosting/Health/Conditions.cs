using System.Runtime.CompilerServices;
using Raft.Core;
using Raft.Storage;
using Raft.Storage.Limping;
using Redis.Server.Frontend.Peers;
using static Redis.Server.Frontend.Hosting.Reading;

namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// Everything that can be wrong with a node or its group. A row yields the field of INFO, the gauge, the alert rule,
/// the warnings of the cluster page and of status, and the log line. Add new rows last, because their order is that of
/// the output. What is true of any Raft node is measured in Raft.Storage, where RaftHealthCheck reads it too.
/// </summary>
internal static class Conditions
{
    public const string Critical = "critical";
    public const string Warning = "warning";
    public const string Notice = "info";

    /// <summary>The LogAfter of a condition that is logged where it is found, so that its row only reminds.</summary>
    public const int NextDay = (int)TimeSpan.SecondsPerDay;

    private static readonly List<HealthCondition> Rows = [];

    public static IReadOnlyList<HealthCondition> All => Rows;

    // raft_role is 3 on a leader, and lower on all other nodes. The "or last_over_time(...) * 0" term counts a node
    // that has stopped reporting as a non-leader, so that the alert also fires when all nodes are down.
    public static HealthCondition NoLeader { get; } = Add(new(Critical, "30s", "#there-is-no-leader",
        "{{ $labels.job }} has no leader: it refuses reads and writes",
        "Start the nodes that are down. redis-raft-server status HOST:PORT shows which. If all run, read their logs.",
        Rule: "max by (job) (raft_role or last_over_time(raft_role[1d]) * 0) < 3 and on (job) up"));

    public static HealthCondition SeveralLeaders { get; } = Add(new(Critical, "30s", "#there-are-two-clusters",
        "{{ $labels.job }} has {{ $value }} leaders: its nodes belong to several clusters",
        "Compare raft_dbid in INFO raft of the nodes. JOIN the wrong ones again with an empty directory.",
        Query: "count by (job) (raft_role == 3)", Threshold: 1));

    public static HealthCondition MemberSilent { get; } = Add(new(Warning, "30s", "#a-node-is-down",
        "Node {{ $labels.peer }} of {{ $labels.job }} has not answered the leader for {{ $value }} s",
        "Start or replace it: another failure may stop the cluster.",
        Field: "raft_silence_warning", Query: "max by (job, peer) (raft_peer_silence)", Threshold: 10,
        LogAfter: NextDay,
        Gauge: new("raft.peer.silence", "Seconds since the last message from a member; leader only"),
        Measure: node => (node.Group.Status?.Peers ?? []).Select(
            peer => new Reading(peer.Silence.TotalSeconds) { Labels = [("peer", $"{peer.Id}")] })));

    public static HealthCondition NodeDown { get; } = Add(new(Warning, "1m", "#a-node-is-down",
        "Prometheus cannot read the metrics of {{ $labels.instance }}",
        "Check that the node runs, and its metrics-port and metrics-bind.",
        Rule: "up == 0 and on (job) last_over_time(raft_role[1d])"));

    public static HealthCondition DiskFull { get; } = Add(new(Critical, "1m", "#full-disks",
        "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free. "
            + "A leader whose disk is nearly full refuses writes",
        "Free up disk space, or give the data directory a larger disk.",
        Field: "raft_disk_full_warning", IsMinimum: true, Threshold: 1,
        Gauge: new("raft.disk.free.bytes", "Free space for the data directory, if the file system reports it"),
        Limit: new("raft.disk.wanted.bytes", "Free space that the node needs to stay clear of refusing writes"),
        Measure: node => [DiskSpaceOf(node, node.Group.DiskFreeBytes)]));

    public static HealthCondition FileDamaged { get; } = Add(new(Critical, "5m", "#a-file-is-damaged",
        "{{ $labels.instance }} has damaged files that it has not replaced: a restart may fail",
        "Its log names them, and says why a snapshot failed. Fix that, or replace the node.",
        Field: "raft_damaged_files_warning",
        Gauge: new("raft.disk.damaged.files", "Damaged files that are not replaced yet"),
        Measure: node => [new(node.Group.Statistics.Scrubber.DamagedFiles)]));

    public static HealthCondition DiskUnreliable { get; } = Add(new(Warning, "1m", "#a-file-is-damaged",
        "The disk of {{ $labels.instance }} has damaged {{ $value }} files since the node started",
        "The node replaces them from memory. Check the disk, and replace it if this recurs.",
        Field: "raft_disk_damage_warning", Gauge: new("raft.disk.damage.found", "Files found damaged since startup"),
        Measure: node => [new(node.Group.Statistics.Scrubber.DamageCount)]));

    // A cache is full by design, and on a large heap that is more than 90 % of its hard limit.
    public static HealthCondition MemoryFull { get; } = Add(new(Critical, "1m", "#memory-is-full",
        "The data of {{ $labels.instance }} takes {{ $value | humanize }} % of maxmemory. "
            + "Above 100 % writes are refused",
        "Delete keys, raise maxmemory, or add a group.",
        Field: "raft_memory_full_warning", Threshold: 90,
        Query: "100 * redis_memory_bytes / redis_memory_limit_bytes * redis_memory_cannot_evict",
        Measure: node => [new(node.Capacity is { CanEvict: false, WriteLimit: > 0 and long limit }
            ? 100.0 * node.Capacity.UsedMemory / limit : 0)]));

    public static HealthCondition MemberTooSmall { get; } = Add(new(Warning, "1m", "#a-member-is-too-small",
        "{{ $labels.job }} accepts more data than {{ $value }} of its members can hold",
        "redis-raft-server status HOST:PORT names them. Give them more memory, or lower maxmemory.",
        Field: "raft_memory_warning", IsOfGroup: true, LogAfter: NextDay,
        Gauge: new("raft.small.members", "Members that cannot hold as much data as the group accepts"),
        Measure: node => [Count(node.Status.SmallMembers)]));

    public static HealthCondition ForeignClusters { get; } = Add(new(Critical, "1m", "#there-are-two-clusters",
        "{{ $labels.instance }} has found nodes of another cluster: clients may reach either cluster",
        "redis-raft-server status HOST:PORT names them. "
            + "Find out which cluster has the data before you remove anything.",
        Field: "raft_cluster_warning", Gauge: new("raft.foreign.clusters",
            "Other clusters whose nodes connect to this one or share its name in raft.bootstrap"),
        Measure: node => [Count(node.Membership.ForeignClusterWarnings)]));

    public static HealthCondition StateDiffers { get; } = Add(new(Critical, "1m", "#nodes-whose-data-differs",
        "{{ $labels.instance }} has found that the nodes' data differs",
        "redis-raft-server status HOST:PORT says whether it was repaired. Check that node's memory.",
        Field: "raft_digest_warning", Gauge: new("raft.state.differs",
            "1 while data differs without a majority, and for an hour after this node's has differed"),
        Measure: node => [Count(node.Control.Digests switch
        {
            { NeedsAttention: false } => "",
            { IsDiverged: true } =>
                "its data differs from the majority's, and it serves nothing until it has reloaded it",
            { Latest: { Outcome: ComparisonOutcome.NoMajority } split } =>
                $"the data of nodes {string.Join(", ", split.Differing)} differs, and no majority agrees",
            _ => "its data differed from the majority's and was reloaded; "
                + "its earlier files are in the folder 'diverged'",
        })]));

    public static HealthCondition NodeHeld { get; } = Add(new(Critical, "30s", "#a-node-is-held",
        "{{ $labels.instance }} serves no data: it is held at entry {{ $value | printf `%.0f` }} "
            + "(command {{ $labels.command }}, user {{ $labels.user }})",
        "Give it more memory, or use RAFT.HELD RETRY, RELOAD or SKIP as in docs/troubleshooting.md.",
        Field: "raft_held_warning", Gauge: new("raft.held.index", "The entry at which this node is held, or 0"),
        Measure: node => [node.Status.Held is not { } held ? new(0)
            : new(held.Index, $"it is held at {held}, and serves no data: see RAFT.HELD HELP")
            { Labels = [("command", held.Command), ("user", held.User)] }]));

    public static HealthCondition AccessDiffers { get; } = Add(new(Warning, "1m", "security.md#where-users-are-stored",
        "{{ $labels.instance }} and another node have different users or passwords for clients",
        "redis-raft-server status HOST:PORT says which. Give all nodes the same requirepass and users.",
        Field: "raft_access_warning", LogAfter: NextDay,
        Gauge: new("raft.access.differs", "1 while another node has different users or passwords for clients"),
        Measure: node => [Count(node.Status.AccessWarning)]));

    public static HealthCondition CertificateExpires { get; } = Add(new(Critical, "1m", "security.md#renewing",
        "{{ $labels.option }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}",
        "Renew that file, and load authorities with CONFIG SET. Nodes and clients refuse an expired certificate.",
        Field: "raft_certificate_warning", IsMinimum: true, Threshold: 1, LogAfter: 0,
        Gauge: new("tls.file.left.seconds", "Seconds until the certificate of an option's file expires"),
        Limit: new("tls.file.notice.seconds", "The time before that expiry at which the warning begins"),
        Measure: node =>
            from expiry in node.Tls.CertificateExpiries.OrderBy(one => one.Left - one.Notice)
                .DistinctBy(one => one.Option)
            select new Reading(expiry.Left.TotalSeconds, expiry.Warning, expiry.Notice.TotalSeconds)
            { Labels = [("option", expiry.Option)] }));

    public static HealthCondition BackupOld { get; } = Add(new(Warning, "1m", "#backups-are-late",
        "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old",
        "redis-raft-server status HOST:PORT says why. Check the directory or program of backup-to.",
        Field: "raft_backup_age_warning", IsOfGroup: true, Threshold: 2,
        Gauge: new("raft.backup.age.seconds", "Seconds since the last backup, or since startup if there was none"),
        Limit: new("raft.backup.interval.seconds", "backup-every of this node")));

    public static HealthCondition ArchiveLate { get; } = Add(new(Warning, "1m", "#backups-are-late",
        "The log archive of {{ $labels.job }} is {{ $value }} s overdue",
        "The leader's log says why. Check the directory or program of backup-to on all nodes.",
        Field: "raft_archive_warning", IsOfGroup: true, Threshold: 30, LogAfter: 0,
        Gauge: new("raft.archive.overdue.seconds",
            "Seconds by which the log archive lags beyond backup-archive-every")));

    public static HealthCondition ArchiveGap { get; } = Add(new(Warning, "1m", "backups.md#the-log-archive",
        "The log archive of {{ $labels.job }} has a gap, in which no moment can be restored",
        "backup list shows the gap. Check that all nodes share backup-to, and that it is fast and large enough.",
        Field: "raft_archive_warning", IsOfGroup: true,
        Gauge: new("raft.archive.recent.gap", "1 for a day after a gap in the log archive")));

    public static HealthCondition RestoreUnfinished { get; } = Add(new(Critical, "5m", "backups.md#if-a-restore-fails",
        "{{ $labels.job }} refuses writes: a restore is unfinished",
        "status shows whether data still arrives. "
            + "If not, run restore again, or keep the present data with RAFT.RESTORE ABORT.",
        Field: "raft_restore_warning", IsOfGroup: true, LogAfter: 300,
        Gauge: new("raft.restore.unfinished", "1 while a restore is in progress and writes are refused")));

    // Age alone is no fault: a quiet cluster needs no new snapshot.
    public static HealthCondition SnapshotOld { get; } = Add(new(Warning, "1m", "#snapshots-fail",
        "The newest snapshot of {{ $labels.instance }} is {{ $value | humanizeDuration }} old",
        "The log keeps growing until the next one. "
            + "Take a new one with RAFT.DEBUG COMPACT; the server log reports a failure.",
        Field: "raft_snapshot_warning", Query: "raft_snapshot_age_seconds * raft_snapshot_overdue",
        Threshold: 7 * TimeSpan.SecondsPerDay,
        Measure: node => [new(node.Control.Snapshots.IsOverdue ? SnapshotAge(node) : 0)]));

    // A node cannot judge its own clock. The page and status compare those of all members, with WrongClocks.
    public static HealthCondition ClockOff { get; } = Add(new(Warning, "5m", "#a-clock-is-wrong",
        "The clock of {{ $labels.instance }} is {{ $value }} s off",
        "Synchronize it with NTP: keys expire by the leader's clock, and certificates by each node's.",
        Query: "abs(process_clock_seconds - timestamp(process_clock_seconds))", Threshold: 2));

    // A follower cannot tell this from its own clock being behind.
    public static HealthCondition ClusterTimeAhead { get; } = Add(new(Warning, "1m", "#cluster-time-is-ahead",
        "The time of {{ $labels.job }} is {{ $value }} s ahead of the clocks",
        "Absolute expiry times come early, and TTLs last twice as long. This ends by itself after twice that time.",
        Field: "raft_time_warning", IsOfGroup: true,
        Gauge: new("raft.time.ahead.seconds", "How far cluster time is ahead of the clocks; leader only"),
        Measure: node => node.Group.State.Role == RaftRole.Leader && node.Group.Clock.Ahead / 1000 is var ahead
            ? [new(ahead, $"cluster time is {ahead} s ahead of the clocks, and runs at half speed for the next "
                + $"{2 * ahead} s. Until then EXPIREAT and EXAT expire early, and TTLs last longer")] : []));

    public static HealthCondition MaxMemoryLowered { get; } = Add(new(Warning, "1h", "#memory-is-full",
        "{{ $labels.job }} has lowered maxmemory to what its nodes can hold",
        "Give the nodes more memory, or set maxmemory to the limit that status names.",
        Field: "raft_maxmemory_warning", IsOfGroup: true, LogAfter: 0,
        Gauge: new("raft.maxmemory.lowered", "1 while maxmemory is more than a majority of the voters can hold"),
        Measure: node => [Count(node.Status.MaxMemoryWarning)]));

    public static HealthCondition OptionsDiffer { get; } = Add(new(
        Notice, "1h", "operations.md#change-options-at-run-time",
        "The configuration of {{ $labels.instance }} differs from the options of its group",
        "redis-raft-server status HOST:PORT names them. CONFIG REWRITE gives the node's file the group's values.",
        Field: "raft_options_warning",
        Gauge: new("raft.options.differ", "1 while this node's configuration differs from the group's options"),
        Measure: node => [Count(node.Status.OptionsWarning)]));

    public static HealthCondition SourceLost { get; } = Add(new(Warning, "5m", "migration.md#from-a-running-redis",
        "{{ $labels.job }} does not follow the Redis of REPLICAOF",
        "redis-raft-server status HOST:PORT says why. Remove the cause, or end the migration with REPLICAOF NO ONE.",
        Field: "raft_source_warning", IsOfGroup: true,
        Gauge: new("raft.source.lost", "1 while the Redis of REPLICAOF is not followed")));

    public static HealthCondition BackupsMissing { get; } = Add(new(Warning, "1m", "backups.md#the-log-archive",
        "The backup-to of {{ $labels.instance }} lacks files that were stored there",
        "Check that it is mounted, and that all nodes share it.",
        Field: "raft_backup_warning",
        Gauge: new("raft.backup.files.missing", "1 while backup-to lacks files that were stored there; leader only")));

    public static HealthCondition DiskSlow { get; } = Add(new(Warning, "1m", "#a-disk-is-slow",
        "The disk of {{ $labels.instance }} is slow: a sync takes {{ $value | humanizeDuration }}",
        "Find what else uses or throttles that disk, or replace it. Writes wait once a majority of the disks is slow.",
        Field: "raft_slow_disk_warning", LogAfter: NextDay,
        Gauge: new("raft.slow.sync.seconds", "How long recent syncs take while they are slow, or 0"),
        Measure: node => [new(node.Group.Statistics.SlowSync?.TotalSeconds ?? 0)]));

    public static HealthCondition NoCluster { get; } = Add(new(Warning, "5m", "#no-cluster-forms",
        "{{ $labels.instance }} cannot form or join its cluster",
        "redis-raft-server status HOST:PORT says what it waits for.",
        Field: "raft_formation_warning",
        Gauge: new("raft.formation.waiting", "1 while this node waits to form or join its cluster"),
        Measure: node => [Count(node.Membership.WaitReason is { } reason ? $"it has no cluster yet: {reason}" : "")]));

    public static HealthCondition LinkRefused { get; } = Add(new(Critical, "1m", "#nodes-refuse-each-other",
        "{{ $labels.instance }} cannot connect to other nodes, because a password or a certificate is refused",
        "redis-raft-server status HOST:PORT says which.",
        Field: "raft_link_warning",
        Gauge: new("raft.link.refusals", "Passwords and certificates that keep this node from connecting to others"),
        Measure: node => [Count([.. RefusalsOf(node)])]));

    // The key is no label, because the metrics and the cluster page need no login.
    public static HealthCondition ChangeStreamStalled { get; } = Add(new(Critical, "1m", "#changes-are-not-recorded",
        "{{ $labels.job }} records no changes, because the key of change-stream holds another value",
        "Rename or delete that key, or give change-stream another name.",
        Field: "raft_change_stream_warning", IsOfGroup: true,
        Gauge: new("raft.change.stream.stalled", "1 while the key of change-stream holds another value"),
        Measure: node => [!node.Engine.State.Changes.IsStalled ? new(0) : new(1,
            $"the cluster records no changes, because the key '{node.Engine.Options.ChangeStream?.Key}' of database 0 "
            + "holds another value. Rename or delete that key, or give change-stream another name")]));

    public static HealthCondition NodeLimps { get; } = Add(new(Warning, "1m", "#a-node-limps",
        "Node {{ $labels.peer }} of {{ $labels.job }} answers later than the others: its {{ $labels.cause }} is slow",
        "Check the processor limit and the network of that node. Its clients wait, and it is replaced if it leads.",
        Field: "raft_limping_warning", IsOfGroup: true, Query: "max by (job, peer, cause) (raft_peer_limping)",
        Gauge: new("raft.peer.limping", "1 for a member that a majority finds slower than the others"),
        Measure: node => LimpsOf(node, LimpCause.Network, LimpCause.Processor)));

    public static HealthCondition LinkBroken { get; } = Add(new(Warning, "1m", "#a-node-limps",
        "Node {{ $labels.peer }} runs, but does not answer {{ $labels.instance }}",
        "Check the firewall and the route between the two nodes, in both directions.",
        Field: "raft_broken_link_warning",
        Gauge: new("raft.peer.unreachable", "1 for a member that runs, but does not answer this node"),
        Measure: node => LimpsOf(node, LimpCause.Link)));

    public static HealthCondition RequestsWait { get; } = Add(new(Warning, "1m", "#a-node-limps",
        "{{ $labels.instance }} is not ready: its requests wait much longer than those of the other nodes",
        "Look at its other warnings, its slow commands and its number of clients.",
        Field: "raft_waiting_warning",
        Gauge: new("raft.requests.waiting.long", "1 while this node's requests wait much longer than the others'"),
        Measure: node => [new(node.Group.Limping.IsTooSlow ? 1 : 0)]));

    /// <summary>The members whose clocks are off, given the seconds by which each is ahead of the caller's.</summary>
    public static IEnumerable<(string Node, Reading Offset)> WrongClocks((string Node, double Ahead)[] clocks) =>
        from clock in clocks
        let median = clocks.Select(other => other.Ahead).Order().ElementAt((clocks.Length - 1) / 2)
        where ClockOff.Holds(new(Math.Abs(clock.Ahead - median)))
        select (clock.Node, new Reading(Math.Round(clock.Ahead - median)));

    /// <summary>Seconds since the latest snapshot was written, or since startup if there is none.</summary>
    public static double SnapshotAge(ModuleContext node)
    {
        FileInfo file = new(node.Options.ResolvePath(node.Options.DbFileName));
        return file.Exists && node.Control.Snapshots.Latest.Size > 0
            ? (Platform.UtcNow.UtcDateTime - file.LastWriteTimeUtc).TotalSeconds
            : (Platform.UnixMilliseconds - node.Status.StartedAt) / 1000.0;
    }

    public static Reading DiskSpaceOf(ModuleContext node, long? freeBytes) =>
        new(freeBytes ?? double.NaN, Limit: node.Group.Statistics.DiskWantedBytes);

    private static IEnumerable<Reading> LimpsOf(ModuleContext node, params LimpCause[] causes) =>
        node.Group.Limping.Members.Where(member => causes.Contains(member.Cause))
            .Select(member => new Reading(1, member.Describe(node.Group.Self.NodeId))
            {
                Labels = [("peer", $"{member.NodeId}"), ("cause", member.Cause.ToString().ToLowerInvariant())],
            })
            .DefaultIfEmpty(new Reading(0));

    private static IEnumerable<string> RefusalsOf(ModuleContext node)
    {
        PeerLink[] down = [.. node.Group.Links.Where(link => !link.IsConnected)];
        if ((down.Length > 0 || !node.Group.IsStarted) && node.Tls.PeerFault is { } own)
            yield return own;

        if (down.Length > 0 && node.NodeClient.LacksTls)
            yield return $"it connects to other nodes without TLS: {NodeClient.TlsAdvice}";

        foreach ((int id, string failure) in down.Select(link => (link.NodeId, link.LastFailure)))
        {
            if (failure.StartsWith("DENIED ", StringComparison.Ordinal))
                yield return $"it has no connection to node {id}, which is in protected mode and has no password";
            else if (LoginRefusal.IsLoginError(failure) || failure.Contains("certificate", StringComparison.Ordinal))
                yield return $"it has no connection to node {id}: {failure}";
        }
    }

    private static HealthCondition Add(HealthCondition row, [CallerMemberName] string name = "")
    {
        string page = row.Runbook[0] == '#' ? "troubleshooting.md" : "";
        Rows.Add(row with { Name = $"RedisRaft{name}", Runbook = page + row.Runbook });
        return Rows[^1];
    }
}
