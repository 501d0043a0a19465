using System.Globalization;
using System.Text;
using Raft.Core;
using Raft.Storage;
using Redis.Server.Modules.RedisReplication;

namespace Redis.Server.Frontend;

/// <summary>
/// INFO replication: describes the cluster in Redis's words. The leader is the master, and a follower is its replica or
/// a master of its own (<see cref="ReportedRole"/>). Offsets are indexes of the Raft log.
/// </summary>
internal static class ReplicationInfo
{
    public static void Write(StringBuilder text, ClientServices services, bool follows)
    {
        RaftHost host = services.Host;
        FollowedSource? source = services.Following.Source;
        RaftStatus? status = host.Consensus.Read((server, _) => server.Status(), null);
        InfoText.Section(text, "Replication", ("role", follows || source is not null ? "slave" : "master"));
        ReplicationScale scale = new(services.Replicas, status, host.Self, host.Application, host.Consensus);
        if (follows)
            WriteMaster(text, status, scale);
        else if (source is not null)
            WriteSource(text, source, services.SourceFollower);

        IReadOnlyList<PeerStatus> peers = status?.Peers ?? [];
        IReadOnlyList<ReplicaFeeding> replicas = services.Replicas.All;
        Field(text, "connected_slaves", peers.Count + replicas.Count);
        for (int i = 0; i < peers.Count; i++)
        {
            (string address, int port) = HostPort.Parse(peers[i].Address);
            string state = peers[i].SnapshotSize is null ? "online" : "send_bulk";
            long offset = scale.Of(peers[i].Match), lag = (long)peers[i].Silence.TotalSeconds;
            Field(text, $"slave{i}", $"ip={address},port={port},state={state},offset={offset},lag={lag}");
        }

        for (int i = 0; i < replicas.Count; i++)
        {
            ReplicaDescription replica = replicas[i].Description;
            string state = replica.State switch
            {
                ReplicaState.Waiting => "wait_bgsave",
                ReplicaState.Copying => "send_bulk",
                _ => "online",
            };
            long lag = (Environment.TickCount64 - replicas[i].LastHeard) / 1000;
            Field(text, $"slave{peers.Count + i}",
                $"ip={replicas[i].Host},port={replica.Port},state={state},offset={replica.Offset},lag={lag}");
        }

        bool isTransferring = status is { IsTransferring: true };
        Field(text, "master_failover_state", isTransferring ? "failover-in-progress" : "no-failover");
        Field(text, "master_replid", scale.History);
        Field(text, "master_replid2", new string('0', 40));
        Field(text, "master_repl_offset", scale.Last);
        Field(text, "second_repl_offset", -1);
        Field(text, "repl_backlog_active", status is null ? 0 : 1);
        Field(text, "repl_backlog_size", scale.BacklogSize);
        Field(text, "repl_backlog_first_byte_offset", status is null ? 0 : scale.First + 1);
        Field(text, "repl_backlog_histlen", scale.Last - scale.First);
    }

    /// <param name="text">Where to.</param>
    /// <param name="status">Null before the node has taken up its place.</param>
    /// <param name="scale">Of offsets.</param>
    private static void WriteMaster(StringBuilder text, RaftStatus? status, ReplicationScale scale)
    {
        (string address, int port) = status?.Configuration.Find(status.Leader) is { } leader
            ? HostPort.Parse(leader.Address) : ("", 0);
        bool isUp = status is { Leader: not 0 };
        long silence = status is null ? -1 : (long)status.LeaderSilence.TotalSeconds;
        Field(text, "master_host", address);
        Field(text, "master_port", port);
        Field(text, "master_link_status", isUp ? "up" : "down");
        Field(text, "master_last_io_seconds_ago", isUp ? silence : -1);
        Field(text, "master_sync_in_progress", 0);
        Field(text, "slave_read_repl_offset", scale.Last);
        Field(text, "slave_repl_offset", scale.Applied);
        if (!isUp)
            Field(text, "master_link_down_since_seconds", silence);

        Field(text, "slave_priority", 100);
        Field(text, "slave_read_only", 1);
        Field(text, "replica_announced", 1);
    }

    /// <summary>While the cluster follows a Redis, the leader names that one as its master, with its offsets.</summary>
    private static void WriteSource(StringBuilder text, FollowedSource source, SourceFollower follower)
    {
        SourceLink? link = follower.Link;
        bool isUp = link is { State: SourceLinkState.Connected };
        Field(text, "master_host", source.Host);
        Field(text, "master_port", source.Port);
        Field(text, "master_link_status", isUp ? "up" : "down");
        Field(text, "master_last_io_seconds_ago", link?.Silence ?? -1);
        Field(text, "master_sync_in_progress", link is { State: SourceLinkState.Copying } ? 1 : 0);
        Field(text, "slave_read_repl_offset", source.Offset);
        Field(text, "slave_repl_offset", source.Offset);
        if (link is { State: SourceLinkState.Copying })
            Field(text, "master_sync_read_keys", follower.CopiedKeys);

        if (!isUp)
            Field(text, "master_link_down_since_seconds", (Environment.TickCount64 - follower.EndedAt) / 1000);

        if (source.Refusal.Length > 0)
            Field(text, "master_refusal", source.Refusal.ReplaceLineEndings(" "));

        Field(text, "slave_priority", 100);
        Field(text, "slave_read_only", 1);
        Field(text, "replica_announced", 1);
    }

    private static void Field(StringBuilder text, string name, object value) =>
        text.Append(CultureInfo.InvariantCulture, $"{name}:{value}\r\n");
}
