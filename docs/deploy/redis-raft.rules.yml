# Alerts for Prometheus: add this file to rule_files in prometheus.yml. Scrape each cluster as one job; other jobs
# are ignored. A node's /metrics describes each metric.
# Generated from Conditions.cs by the tests, with REWRITE_DOCS=1.
groups:
  - name: redis-on-raft
    rules:
      - alert: RedisRaftNoLeader
        expr: max by (job) (raft_role or last_over_time(raft_role[1d]) * 0) < 3 and on (job) up
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader: it refuses reads and writes"
          action: "Start the nodes that are down. redis-raft-server status HOST:PORT shows which. If all run, read their logs."
          runbook: "docs/troubleshooting.md#there-is-no-leader"

      - alert: RedisRaftSeveralLeaders
        expr: count by (job) (raft_role == 3) > 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has {{ $value }} leaders: its nodes belong to several clusters"
          action: "Compare raft_dbid in INFO raft of the nodes. Back up the wrong cluster, then JOIN its nodes anew."
          runbook: "docs/repairs.md#there-are-two-clusters"

      - alert: RedisRaftMemberSilent
        expr: max by (job, peer) (raft_peer_silence) > 10
        for: 30s
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} has not answered the leader for {{ $value }} s"
          action: "Start or replace it: another failure may stop the cluster."
          runbook: "docs/troubleshooting.md#a-node-is-down"

      - alert: RedisRaftNodeDown
        expr: up == 0 and on (job) last_over_time(raft_role[1d])
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Prometheus cannot read the metrics of {{ $labels.instance }}"
          action: "Check that the node runs, and its metrics-port and metrics-bind."
          runbook: "docs/troubleshooting.md#a-node-is-down"

      - alert: RedisRaftDiskFull
        expr: raft_disk_free_bytes < raft_disk_wanted_bytes
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} has {{ $value | humanize1024 }}B free. A leader whose disk is nearly full refuses writes"
          action: "Free up disk space, or give the data directory a larger disk."
          runbook: "docs/troubleshooting.md#full-disks"

      - alert: RedisRaftFileDamaged
        expr: raft_disk_damaged_files > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has damaged files that it has not replaced: a restart may fail"
          action: "Its log names them, and says why a snapshot failed. Fix that, or replace the node."
          runbook: "docs/troubleshooting.md#a-file-is-damaged"

      - alert: RedisRaftDiskUnreliable
        expr: raft_disk_damage_found > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged {{ $value }} files since the node started"
          action: "The node replaces them from memory. Check the disk, and replace it if this recurs."
          runbook: "docs/troubleshooting.md#a-file-is-damaged"

      - alert: RedisRaftMemoryFull
        expr: 100 * redis_memory_bytes / redis_memory_limit_bytes * redis_memory_cannot_evict > 90
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The data of {{ $labels.instance }} takes {{ $value | humanize }} % of maxmemory. Above 100 % writes are refused"
          action: "Delete keys, raise maxmemory, or add a group."
          runbook: "docs/troubleshooting.md#memory-is-full"

      - alert: RedisRaftMemberTooSmall
        expr: max by (job) (raft_small_members) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} accepts more data than {{ $value }} of its members can hold"
          action: "redis-raft-server status HOST:PORT names them. Give them more memory, or lower maxmemory."
          runbook: "docs/repairs.md#a-member-is-too-small"

      - alert: RedisRaftForeignClusters
        expr: raft_foreign_clusters > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has found nodes of another cluster: clients may reach either cluster"
          action: "redis-raft-server status HOST:PORT names them. Find out which cluster has the data before you remove anything."
          runbook: "docs/repairs.md#there-are-two-clusters"

      - alert: RedisRaftStateDiffers
        expr: raft_state_differs > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has found that the nodes' data differs"
          action: "redis-raft-server status HOST:PORT says whether it was repaired. Keep that node's diverged/, which may hold the only copy of acknowledged writes."
          runbook: "docs/repairs.md#nodes-whose-data-differs"

      - alert: RedisRaftNodeHeld
        expr: raft_held_index > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} serves no data: it is held at entry {{ $value | printf `%.0f` }} (command {{ $labels.command }}, user {{ $labels.user }})"
          action: "Give it more memory, or use RAFT.HELD RETRY, RELOAD or SKIP as in docs/repairs.md."
          runbook: "docs/repairs.md#a-node-is-held"

      - alert: RedisRaftAccessDiffers
        expr: raft_access_differs > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} and another node have different users or passwords for clients"
          action: "redis-raft-server status HOST:PORT says which. Give all nodes the same requirepass and users."
          runbook: "docs/users-and-passwords.md#where-users-are-stored"

      - alert: RedisRaftCertificateExpires
        expr: tls_file_left_seconds < tls_file_notice_seconds
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.option }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "Renew that file, and load authorities with CONFIG SET. Nodes and clients refuse an expired certificate."
          runbook: "docs/tls.md#renew-certificates"

      - alert: RedisRaftBackupOld
        expr: max by (job) (raft_backup_age_seconds) > 2 * max by (job) (raft_backup_interval_seconds)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The last backup of {{ $labels.job }} is {{ $value | humanizeDuration }} old"
          action: "redis-raft-server status HOST:PORT says why. Check the directory or program of backup-to."
          runbook: "docs/troubleshooting.md#backups-are-late"

      - alert: RedisRaftArchiveLate
        expr: max by (job) (raft_archive_overdue_seconds) > 30
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The log archive of {{ $labels.job }} is {{ $value }} s overdue"
          action: "The leader's log says why. Check the directory or program of backup-to on all nodes."
          runbook: "docs/troubleshooting.md#backups-are-late"

      - alert: RedisRaftArchiveGap
        expr: max by (job) (raft_archive_recent_gap) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The log archive of {{ $labels.job }} has a gap, in which no moment can be restored"
          action: "backup list shows the gap. Check that all nodes share backup-to, and that it is fast and large enough."
          runbook: "docs/backups.md#the-log-archive"

      - alert: RedisRaftRestoreUnfinished
        expr: max by (job) (raft_restore_unfinished) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} refuses writes: a restore is unfinished"
          action: "status shows whether data still arrives. If not, run restore again, or keep the present data with RAFT.RESTORE ABORT."
          runbook: "docs/restore.md#if-a-restore-fails"

      - alert: RedisRaftSnapshotOld
        expr: raft_snapshot_age_seconds * raft_snapshot_overdue > 604800
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The newest snapshot of {{ $labels.instance }} is {{ $value | humanizeDuration }} old"
          action: "The log keeps growing until the next one. Take a new one with RAFT.DEBUG COMPACT; the server log reports a failure."
          runbook: "docs/troubleshooting.md#snapshots-fail"

      - alert: RedisRaftClockOff
        expr: abs(process_clock_seconds - timestamp(process_clock_seconds)) > 2
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value }} s off"
          action: "Synchronize it with NTP: keys expire by the leader's clock, and certificates by each node's."
          runbook: "docs/troubleshooting.md#a-clock-is-wrong"

      - alert: RedisRaftClusterTimeAhead
        expr: max by (job) (raft_time_ahead_seconds) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The time of {{ $labels.job }} is {{ $value }} s ahead of the clocks"
          action: "Absolute expiry times come early, and TTLs last twice as long. This ends by itself after twice that time."
          runbook: "docs/repairs.md#cluster-time-is-ahead"

      - alert: RedisRaftMaxMemoryLowered
        expr: max by (job) (raft_maxmemory_lowered) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} has lowered maxmemory to what its nodes can hold"
          action: "Give the nodes more memory, or set maxmemory to the limit that status names."
          runbook: "docs/troubleshooting.md#memory-is-full"

      - alert: RedisRaftOptionsDiffer
        expr: raft_options_differ > 0
        for: 1h
        labels:
          severity: info
        annotations:
          summary: "The configuration of {{ $labels.instance }} differs from the options of its group"
          action: "redis-raft-server status HOST:PORT names them. Put the group's values into the node's file or arguments."
          runbook: "docs/operations.md#change-options-at-run-time"

      - alert: RedisRaftSourceLost
        expr: max by (job) (raft_source_lost) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} does not follow the Redis of REPLICAOF"
          action: "redis-raft-server status HOST:PORT says why. Remove the cause, or end the migration with REPLICAOF NO ONE."
          runbook: "docs/migration.md#from-a-running-redis"

      - alert: RedisRaftBackupsMissing
        expr: raft_backup_files_missing > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The backup-to of {{ $labels.instance }} lacks files that were stored there"
          action: "Check that it is mounted, and that all nodes share it."
          runbook: "docs/backups.md#the-log-archive"

      - alert: RedisRaftDiskSlow
        expr: raft_slow_sync_seconds > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow: a sync takes {{ $value | humanizeDuration }}"
          action: "Find what else uses or throttles that disk, or replace it. Writes wait once a majority of the disks is slow."
          runbook: "docs/troubleshooting.md#a-disk-is-slow"

      - alert: RedisRaftNoCluster
        expr: raft_formation_waiting > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot form or join its cluster"
          action: "redis-raft-server status HOST:PORT says what it waits for."
          runbook: "docs/troubleshooting.md#no-cluster-forms"

      - alert: RedisRaftLinkRefused
        expr: raft_link_refusals > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot connect to other nodes, because a password or a certificate is refused"
          action: "redis-raft-server status HOST:PORT says which."
          runbook: "docs/troubleshooting.md#nodes-refuse-each-other"

      - alert: RedisRaftChangeStreamStalled
        expr: max by (job) (raft_change_stream_stalled) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} records no changes, because the key of change-stream holds another value"
          action: "Rename or delete that key, or give change-stream another name."
          runbook: "docs/repairs.md#changes-are-not-recorded"

      - alert: RedisRaftNodeLimps
        expr: max by (job, peer, cause) (raft_peer_limping) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.peer }} of {{ $labels.job }} answers later than the others: its {{ $labels.cause }} is slow"
          action: "Check the processor limit and the network of that node. Its clients wait, and it is replaced if it leads."
          runbook: "docs/troubleshooting.md#a-node-limps"

      - alert: RedisRaftLinkBroken
        expr: raft_peer_unreachable > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Node {{ $labels.peer }} runs, but does not answer {{ $labels.instance }}"
          action: "Check the firewall and the route between the two nodes, in both directions."
          runbook: "docs/troubleshooting.md#a-node-limps"

      - alert: RedisRaftRequestsWait
        expr: raft_requests_waiting_long > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is not ready: its requests wait much longer than those of the other nodes"
          action: "Look at its other warnings, its slow commands and its number of clients."
          runbook: "docs/troubleshooting.md#a-node-limps"

      - alert: RedisRaftUpgradeDeferred
        expr: raft_upgrade_deferred > 0
        for: 1h
        labels:
          severity: info
        annotations:
          summary: "{{ $labels.instance }} holds its group at a version, although all members could run a higher one"
          action: "Once you no longer need a rollback, set raft.max-group-version to 0 on all nodes."
          runbook: "docs/upgrades.md#keep-a-rollback-possible"

      - alert: RedisRaftPasswordIgnored
        expr: raft_passwords_ignored > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} ignores a configured password, or still stores a replaced one"
          action: "redis-raft-server status HOST:PORT names the user. Run ACL SETUSER with resetpass and that password, or CONFIG REWRITE if you have revoked it."
          runbook: "docs/troubleshooting.md#a-password-has-no-effect"

      - alert: RedisRaftRestartLocksOut
        expr: raft_login_outdated > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} could not log in to the other nodes after a restart"
          action: "Run CONFIG SET raft.cluster-password PASSWORD and CONFIG REWRITE on all nodes."
          runbook: "docs/troubleshooting.md#nodes-refuse-each-other"

      - alert: RedisRaftInternalError
        expr: raft_internal_errors > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has had {{ $value }} internal errors: a command may have run in part"
          action: "Its log names the command. Check that command's keys, and report the bug. CONFIG RESETSTAT ends this warning."
          runbook: "docs/repairs.md#an-internal-error"

      - alert: RedisRaftScriptRunsLong
        expr: max by (job) (raft_script_running_seconds) > 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} serves no data: {{ $labels.script }} has written, and has run for {{ $value }} s"
          action: "Wait for its end, or undo it with RAFT.HELD SKIP and the index from RAFT.HELD SHOW."
          runbook: "docs/repairs.md#a-script-does-not-end"

      - alert: RedisRaftClientsPaused
        expr: max by (job, commands) (raft_pause_left_seconds) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "CLIENT PAUSE holds back {{ $labels.commands }} in {{ $labels.job }} for another {{ $value | humanizeDuration }}"
          action: "To end the pause sooner, send CLIENT UNPAUSE to any node."
          runbook: "docs/troubleshooting.md#clients-are-paused"

      - alert: RedisRaftFoundsAgain
        expr: raft_founding_unsafe > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} would found a second cluster, or claim slots, after a loss of disks"
          action: "redis-raft-server status HOST:PORT names the option to change."
          runbook: "docs/failures.md#avoid-a-second-cluster"

      - alert: RedisRaftProxyHasNoNode
        expr: client_proxy_ready == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "The proxy {{ $labels.instance }} reaches no node that serves: its application gets errors"
          action: "Read the proxy's log, which gives the reason for each address."
          runbook: "docs/proxy.md#when-no-node-serves"
