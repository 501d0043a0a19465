using System.Globalization;
using System.Text;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Engine.Changes;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>Writes INFO raft. The field names follow RedisRaft, the Raft module for Redis.</summary>
internal sealed class RaftInfoSection(ServerOptions options, Databases databases, IGroupView group,
    INodeControl control, ServerApplyLoop applyLoop, NodeStatus nodeStatus,
    Func<long?, OrderedDictionary<string, string>> getWarnings, CommandMeter meter, ModuleHooks hooks,
    ChangeStream changes)
{
    public void Write(StringBuilder text)
    {
        text.Append("# raft_version\r\n");
        Field(text, "version", ServerVersion.Text);
        Field(text, "git_sha1", ServerVersion.GitSha1);
        long applied = applyLoop.AppliedIndex; // before the status, so that it is not above the commit index
        ReplicaStatistics figures = group.Statistics;
        if (group.Status is { } status)
            WriteMember(text, status, figures, applied);
        else
            WriteNonMember(text);

        WriteSnapshot(text, figures.Scrubber);
        WriteClients(text);
        WriteStatsAndWarnings(text, figures);
    }

    private void WriteClients(StringBuilder text)
    {
        Section(text, "clients");
        ForwardingCounters forwarded = meter.Forwarding;
        Field(text, "proxy_reqs", forwarded.Requests);
        Field(text, "proxy_failed_reqs", forwarded.FailedRequests);
        Field(text, "proxy_failed_responses", forwarded.FailedResponses);
        Field(text, "proxy_outstanding_reqs", forwarded.Outstanding);
        if (nodeStatus.Held is { } held)
        {
            Field(text, "held_index", held.Index);
            Field(text, "held_command", held.Command);
            Field(text, "held_user", held.User);
        }

        // Optional features of the server insert their own fields at named places like this one.
        hooks.InfoRows.Write("raft_clients", text);
    }

    private void WriteStatsAndWarnings(StringBuilder text, ReplicaStatistics figures)
    {
        long? diskFreeBytes = group.DiskFreeBytes;
        Section(text, "stats");
        Field(text, "appendreq_received", figures.Counters.AppendsReceived);
        Field(text, "appendreq_with_entry_received", figures.Counters.AppendsWithEntriesReceived);
        Field(text, "snapshotreq_received", figures.Counters.SnapshotPartsReceived);
        Field(text, "snapshotreq_received_bytes", figures.SnapshotBytesReceived);
        Field(text, "disk_free_bytes", diskFreeBytes ?? -1);
        Field(text, "clock_ahead_milliseconds", -figures.Clocks.Correction);
        Field(text, "time_ahead_milliseconds", group.Clock.Ahead);
        // How often applying entries had to move from a network thread to the dedicated apply thread.
        Field(text, "exec_throttled", applyLoop.HandOverCount);
        Field(text, "num_sessions", databases.Watchers);
        StateComparison? latest = control.Digests.Latest;
        Field(text, "digest_index", latest?.Index ?? 0);
        Field(text, "digest_outcome", NameOf(latest?.Outcome));
        hooks.InfoRows.Write("raft_stats", text);
        Field(text, "fsync_recent_microseconds", (long)(figures.Syncs?.Recent.TotalMicroseconds ?? 0));
        Field(text, "clock_unix_milliseconds", Platform.UnixMilliseconds + options.Raft.Failures.ClockOffset);
        if (changes.IsRecording || changes.IsStalled)
            Field(text, "change_stream", changes.IsStalled ? "stalled" : "recording");

        foreach ((string name, string warning) in getWarnings(diskFreeBytes))
            InfoText.Fields(text, (name, warning));
    }

    public static string NameOf(ComparisonOutcome? outcome) => outcome switch
    {
        ComparisonOutcome.Equal => "equal",
        ComparisonOutcome.MinorityDiffers => "minority-differs",
        ComparisonOutcome.NoMajority => "no-majority",
        _ => "inconclusive",
    };

    /// <summary>RedisRaft is a Redis module, so its section names are prefixed with the module's name.</summary>
    private static void Section(StringBuilder text, string name) =>
        text.Append(CultureInfo.InvariantCulture, $"\r\n# raft_{name}\r\n");

    private static void Field(StringBuilder text, string name, object value) =>
        InfoText.Fields(text, ($"raft_{name}", value));

    private static string NameOf(NodeState state) => state switch
    {
        NodeState.Uninitialized => "uninitialized",
        NodeState.Joining => "joining",
        NodeState.Loading => "loading",
        NodeState.Held => "held",
        _ => "up",
    };

    private static string NameOf(RaftRole role) => role switch
    {
        RaftRole.Leader => "leader",
        RaftRole.Candidate => "candidate",
        RaftRole.PreCandidate => "pre-candidate",
        _ => "follower",
    };

    private void WriteMember(StringBuilder text, RaftStatus status, ReplicaStatistics figures, long applied)
    {
        IReadOnlyList<Raft.Core.Member> members = status.Configuration.Members;
        Section(text, "general");
        Field(text, "dbid", group.Self.ClusterId);
        Field(text, "node_id", group.Self.NodeId);
        Field(text, "state", NameOf(nodeStatus.State));
        Field(text, "role", NameOf(status.Role));
        Field(text, "is_voting", status.Configuration.Find(group.Self.NodeId) is { IsVoter: true } ? "yes" : "no");
        if (status.Configuration.Find(group.Self.NodeId) is { Role: MemberRole.Learner })
            Field(text, "is_learner", "yes");

        Field(text, "voted_for", status.VotedFor == 0 ? -1 : status.VotedFor);
        Field(text, "leader_id", status.Leader == 0 ? -1 : status.Leader);
        Field(text, "current_term", status.Term);
        Field(text, "num_nodes", members.Count);
        Field(text, "num_voting_nodes", members.Count(m => m.IsVoter));
        Field(text, "group_version", group.Version);
        if (options.Raft.ClusterName.Length > 0)
            Field(text, "cluster_name", options.Raft.ClusterName);

        int number = 0; // counts the lines; it is not the node id
        foreach (Raft.Core.Member member in members.Where(m => m.Id != group.Self.NodeId))
            WritePeer(text, ++number, member, figures.Clocks);

        if (status.Configuration.Find(group.Self.NodeId) is { } self)
            Field(text, "address", self.Address);

        Section(text, "log");
        LogCursors cursors = status.Cursors;
        Field(text, "log_entries", cursors.Last - status.LogBase.Index);
        Field(text, "current_index", cursors.Last);
        Field(text, "commit_index", cursors.Committed);
        Field(text, "last_applied_index", applied);
        Field(text, "file_size", figures.LogBytes);
        Field(text, "cache_memory_size", figures.CacheBytes);
        Field(text, "cache_entries", figures.CacheEntries);
        Field(text, "client_attached_entries", figures.PendingProposals);
        // The figures may be from just before the log was opened.
        Field(text, "fsync_count", figures.Syncs?.FsyncCount ?? 0);
        Field(text, "fsync_max_microseconds", figures.Syncs?.FsyncMaxMicroseconds ?? 0);
        Field(text, "fsync_avg_microseconds", figures.Syncs?.FsyncAverageMicroseconds ?? 0);
        // The index of an entry that this node acknowledged, but lost when its data was restored from an old copy.
        // Normally 0.
        Field(text, "forgotten_index", status.Forgotten.Index);
    }

    private void WritePeer(StringBuilder text, int number, Raft.Core.Member member, PeerClocks clocks)
    {
        (string address, int port) = HostPort.Parse(member.Address);
        PeerLink? link = group.LinkTo(member.Id);
        string state = link is { IsConnected: true } ? "connected" : "disconnected";
        string voting = member.IsVoter ? "yes" : "no";
        string fields = string.Create(CultureInfo.InvariantCulture,
            $"id={member.Id},state={state},voting={voting},addr={address},port={port},"
            + $"last_conn_secs={link?.SecondsInState ?? -1},conn_errors={link?.ConnectionsFailed ?? 0},"
            + $"conn_oks={link?.ConnectionsMade ?? 0},version={link?.Version ?? 0}");
        long clockOffset = clocks.OffsetOf(member.Id);
        if (clockOffset != 0)
            fields += string.Create(CultureInfo.InvariantCulture, $",clock_ahead_ms={clockOffset}");
        if (link is { IsConnected: true } && group.IsSilent(member.Id))
            fields += ",silent=yes";
        Field(text, $"node{number}", fields);
    }

    private void WriteSnapshot(StringBuilder text, DiskScrubber scrubber)
    {
        SnapshotManager snapshots = control.Snapshots;
        SnapshotId latest = snapshots.Latest;
        Section(text, "snapshot");
        Field(text, "snapshot_filename", options.DbFileName);
        Field(text, "snapshot_last_idx", latest.Last.Index);
        Field(text, "snapshot_last_term", latest.Last.Term);
        Field(text, "snapshot_size", latest.Size);
        Field(text, "snapshot_time_secs", (long?)snapshots.LastDuration?.TotalSeconds ?? -1);
        Field(text, "snapshots_created", snapshots.TakenCount);
        Field(text, "snapshots_received", snapshots.ReceivedCount);
        Field(text, "snapshot_in_progress", snapshots.IsInProgress ? "yes" : "no");
        Field(text, "snapshot_in_progress_last_idx", snapshots.InProgress.Index);
        Field(text, "snapshot_in_progress_last_term", snapshots.InProgress.Term);
        Field(text, "scrub_passes", scrubber.PassCount);
        Field(text, "disk_damage_found", scrubber.DamageCount);
        Field(text, "disk_damaged_files", scrubber.DamagedFiles);
    }

    /// <summary>The fields of a node that has not yet run INIT or JOIN.</summary>
    private void WriteNonMember(StringBuilder text)
    {
        Section(text, "general");
        Field(text, "dbid", group.Self.ClusterId);
        Field(text, "node_id", group.Self.NodeId);
        Field(text, "state", NameOf(nodeStatus.State));
        Field(text, "role", "(none)");
        Field(text, "is_voting", "-");
        Field(text, "voted_for", -1);
        Field(text, "leader_id", -1);
        WriteZeros(text, "current_term", "num_nodes", "num_voting_nodes");
        Section(text, "log");
        WriteZeros(
            text, "log_entries", "current_index", "commit_index", "last_applied_index", "file_size",
            "cache_memory_size", "cache_entries", "client_attached_entries", "fsync_count", "fsync_max_microseconds",
            "fsync_avg_microseconds");
    }

    private static void WriteZeros(StringBuilder text, params ReadOnlySpan<string> names)
    {
        foreach (string name in names)
            Field(text, name, 0);
    }
}
