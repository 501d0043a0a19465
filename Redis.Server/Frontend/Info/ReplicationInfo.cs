using System.Text;
using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Statistics;

namespace Redis.Server.Frontend.Info;

/// <summary>INFO replication and ROLE, which describe the Raft group in Redis's terms. Apply thread only.</summary>
/// <remarks>
/// The leader reports itself as a master. A follower reports itself as the leader's replica if <c>asFollower</c> is
/// true (<see cref="ReportedRole"/> decides this). Otherwise the follower reports itself as a master, so that client
/// libraries send it writes. Offsets are normally log indexes. While this node feeds external Redis replicas, all
/// offsets are byte positions in their replication stream instead, so that members and external replicas can be
/// compared. "Upstream" is an external Redis that this cluster replicates from.
/// </remarks>
internal sealed class ReplicationInfo(CommandContext context, IGroupView group, ServerApplyLoop applyLoop,
    NodeStatus nodeStatus, ModuleHooks hooks, ReportedRole role)
{
    private const string Online = "online";
    private const int ReplicationIdLength = 40;
    private const int DefaultPriority = 100;

    public void Write(StringBuilder text, bool asFollower, bool asStandalone, ClientInfo? client)
    {
        Affinity.Require(ThreadRole.Apply);
        RaftStatus? status = group.Status;
        ReplicationOffsets offsets = OffsetsOf(status);
        Func<int, string, string?> announce = Unchanged;
        if (client?.Sentinel is not null && hooks.ExternalReplication is { } external)
        {
            external.RefreshAnnouncedForms();
            announce = external.AnnouncedFormOf;
        }

        string? master = asFollower ? LeaderOf(status, announce) : null;
        IEnumerable<ReplicaStatus> members = Followers(status, offsets, asStandalone, announce);
        (string Host, int Port)? left = null;
        if (client is { Sentinel: { } sentinel } && !context.State.IsReplica)
        {
            SentinelView view = new(group, role, sentinel, client.LocalAddress, announce);
            left = view.HasChosenMember ? null : FindLeftUpstream(sentinel);
            if (role.HidesFollowers)
            {
                master = view.FindMaster();
                members = master is null ? DescribeLiveMembers(view, status, offsets) : [];
            }
        }

        bool isReplica = master is not null || left is not null || context.State.IsReplica;
        InfoText.Section(text, "Replication", ("role", isReplica ? "slave" : "master"));
        if (left is (string leftHost, int leftPort))
            WriteLeftUpstream(text, leftHost, leftPort, client!.Sentinel!);
        else if (master is not null)
            WriteMaster(text, master, status, offsets);
        else
            hooks.ExternalReplication?.WriteUpstreamInfo(text);

        ReplicaStatus[] replicas = [.. members, .. hooks.ExternalReplication?.Replicas ?? []];
        InfoText.Fields(text, ("connected_slaves", replicas.Length));
        foreach ((int i, (string host, int port, string state, long offset, long lag)) in replicas.Index())
            InfoText.Fields(text, ($"slave{i}", $"ip={host},port={port},state={state},offset={offset},lag={lag}"));

        InfoText.Fields(text,
            ("master_failover_state", status is { IsTransferring: true } ? "failover-in-progress" : "no-failover"),
            ("master_replid", offsets.Id),
            ("master_replid2", offsets.Predecessor?.ReplicationId ?? new string('0', ReplicationIdLength)),
            ("master_repl_offset", offsets.Last),
            ("second_repl_offset", (offsets.Predecessor?.Offset + 1) ?? -1),
            ("repl_backlog_active", status is null ? 0 : 1),
            ("repl_backlog_size", offsets.BacklogSize),
            ("repl_backlog_first_byte_offset", status is null ? 0 : offsets.BeforeOldest + 1),
            ("repl_backlog_histlen", offsets.Last - offsets.BeforeOldest));
    }

    public void WriteRole(RespWriter reply, bool asFollower, bool asStandalone)
    {
        Affinity.Require(ThreadRole.Apply);
        RaftStatus? status = group.Status;
        ReplicationOffsets offsets = OffsetsOf(status);
        if (asFollower)
        {
            (string host, int port) = HostPort.Parse(LeaderOf(status, Unchanged));
            bool hasLeader = status is { Leader: not 0 };
            string state = !hasLeader ? "connect"
                : nodeStatus.State == NodeState.Loading ? "sync"
                : "connected";
            WriteReplicaRole(reply, host, port, state, offsets.Applied);
            return;
        }

        if (hooks.ExternalReplication?.TryWriteUpstreamRole(reply) == true)
            return;

        ReplicaStatus[] replicas =
        [
            .. Followers(status, offsets, asStandalone, Unchanged),
            .. hooks.ExternalReplication?.Replicas.Where(replica => replica.State == Online) ?? [],
        ];
        reply.ArrayHeader(3);
        reply.BulkString("master"u8);
        reply.Integer(offsets.Last);
        reply.ArrayHeader(replicas.Length);
        foreach (ReplicaStatus replica in replicas)
        {
            reply.ArrayHeader(3);
            reply.BulkString(replica.Host);
            reply.BulkInteger(replica.Port);
            reply.BulkInteger(replica.Offset);
        }
    }

    /// <summary>The reply to ROLE of a replica of the given master.</summary>
    public static void WriteReplicaRole(RespWriter reply, string host, int port, string state, long offset)
    {
        reply.ArrayHeader(5);
        reply.BulkString("slave"u8);
        reply.BulkString(host);
        reply.Integer(port);
        reply.BulkString(state);
        reply.Integer(offset);
    }

    /// <summary>Writes the fields that end a replica's part of INFO replication.</summary>
    public static void WriteReplicaSettings(StringBuilder text, (int Priority, bool IsAnnounced) settings) =>
        InfoText.Fields(text, ("slave_priority", settings.Priority), ("slave_read_only", 1),
            ("replica_announced", settings.IsAnnounced ? 1 : 0));

    /// <summary>
    /// The Redis that the cluster has left, and as whose replica it appears to a Sentinel that has chosen no member.
    /// </summary>
    /// <remarks>
    /// The cluster lacks the writes of that Sentinel's master. But a Sentinel reads the priority only from a replica,
    /// and would promote a master by the last one that it has seen, or by the default after its own restart.
    /// </remarks>
    private (string Host, int Port)? FindLeftUpstream(SentinelClient sentinel)
    {
        if (hooks.ExternalReplication is not { FormerUpstream: (string host, int port, bool hasWrites) } external)
            return null;

        // The Sentinels of a cluster in use may know its master by an address that this node does not recognize.
        bool isInUse = hasWrites && external.ReplicaSettings.Priority != 0;
        return isInUse && !HostPort.AreSame(sentinel.Master, $"{host}:{port}") ? null : (host, port);
    }

    private void WriteLeftUpstream(StringBuilder text, string host, int port, SentinelClient sentinel)
    {
        InfoText.Fields(text, ("master_host", host), ("master_port", port), ("master_link_status", "down"));

        // Once the Sentinel's own master is a replica of this node, the cluster's data counts, and it may follow.
        IExternalReplication external = hooks.ExternalReplication!;
        bool isFollowed = external.Replicas.Any(one => HostPort.AreSame($"{one.Host}:{one.Port}", sentinel.Master));
        WriteReplicaSettings(text, isFollowed ? external.ReplicaSettings : (0, false));
    }

    private void WriteMaster(StringBuilder text, string master, RaftStatus? status, ReplicationOffsets offsets)
    {
        (string host, int port) = HostPort.Parse(master);
        bool isUp = status is { Leader: not 0 };
        long silence = status is null ? -1 : (long)status.LeaderSilence.TotalSeconds;
        InfoText.Fields(text,
            ("master_host", host),
            ("master_port", port),
            ("master_link_status", isUp ? "up" : "down"),
            ("master_last_io_seconds_ago", isUp ? silence : -1),
            ("master_sync_in_progress", 0),
            ("slave_read_repl_offset", offsets.Last),
            ("slave_repl_offset", offsets.Applied));
        if (!isUp)
            InfoText.Fields(text, ("master_link_down_since_seconds", silence));

        WriteReplicaSettings(text, hooks.ExternalReplication?.ReplicaSettings ?? (DefaultPriority, true));
    }

    private ReplicationOffsets OffsetsOf(RaftStatus? status) =>
        hooks.ExternalReplication?.Offsets ?? new ReplicationOffsets(
            group.Self.ClusterId.PadRight(ReplicationIdLength, '0'),
            BeforeOldest: status?.LogBase.Index ?? 0,
            Last: status?.Cursors.Last ?? 0,
            applyLoop.AppliedIndex,
            group.Statistics.LogBytes,
            IndexToOffset: static index => index);

    /// <summary>Only Sentinels are given the addresses that the members announce.</summary>
    private static string Unchanged(int node, string address) => address;

    private static string LeaderOf(RaftStatus? status, Func<int, string, string?> announce) =>
        status?.Configuration.Find(status.Leader) is { } leader
            ? announce(leader.Id, leader.Address) ?? leader.Address : "";

    /// <summary>For a Sentinel. Only the leader knows the members' progress, which Sentinels ignore.</summary>
    private static IEnumerable<ReplicaStatus> DescribeLiveMembers(
        SentinelView view, RaftStatus? status, ReplicationOffsets offsets)
    {
        foreach (Member member in view.LiveMembers)
        {
            if (view.AddressOf(member) is not { } address)
                continue;

            (string host, int port) = HostPort.Parse(address);
            IEnumerable<PeerStatus> progress = status?.Peers.Where(peer => peer.Id == member.Id) ?? [];
            long offset = progress.Select(peer => offsets.IndexToOffset(peer.Match)).FirstOrDefault();
            yield return new ReplicaStatus(host, port, Online, offset, Lag: 0);
        }
    }

    /// <summary>
    /// The followers that are connected and responding. Client libraries pass the number of replicas to WAIT, so a dead
    /// member must not count.
    /// </summary>
    private IEnumerable<ReplicaStatus> Followers(
        RaftStatus? status, ReplicationOffsets offsets, bool asStandalone, Func<int, string, string?> announce)
    {
        // Standalone followers report themselves as masters, so no client may be sent to them as replicas.
        if (asStandalone || role.HidesFollowers)
            yield break;

        foreach (PeerStatus peer in status?.Peers ?? [])
        {
            bool isLive = group.IsConnected(peer.Id) && !group.IsSilent(peer.Id);
            if (!isLive || announce(peer.Id, peer.Address) is not { } address)
                continue;

            (string host, int port) = HostPort.Parse(address);
            yield return new ReplicaStatus(host, port, peer.SnapshotSize is null ? Online : "send_bulk",
                offsets.IndexToOffset(peer.Match), (long)peer.Silence.TotalSeconds);
        }
    }
}
