using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Clients;

/// <summary>
/// Decides which Redis role, master or replica, this node reports to a client. A follower accepts writes and forwards
/// them to the leader, but client libraries send no writes to a replica. So a follower normally reports itself as a
/// master. A client that has learned the topology from SENTINEL or CLUSTER gets the real Raft role instead, so that the
/// answers agree.
/// </summary>
/// <remarks>
/// A client relies on the role until it reconnects. The role is therefore recorded for it, and the client may
/// be disconnected when that role becomes wrong:
/// <code>
/// was told   would now be told   is disconnected
/// replica    master              always
/// master     replica             StackExchange.Redis unless ServesWrites; any other client unless CanForward
/// </code>
/// </remarks>
internal sealed class ReportedRole(ServerOptions options, CommandContext context, Channels channels,
    IGroupView group, ServerApplyLoop applyLoop, NodeStatus nodeStatus, ClientRegistry clients, ModuleHooks hooks)
{
    /// <summary>StackExchange.Redis subscribes to this channel, and queries all its nodes again on a message.</summary>
    public static readonly byte[] StackExchangeChannel = "__Booksleeve_MasterChanged"u8.ToArray();

    /// <summary>The client name with which this server's tools get CLUSTER replies from a standalone node.</summary>
    public const string ToolName = "redis-raft-server";

    public const string NoClusterSupport = "ERR This instance has cluster support disabled";

    // A time long ago. It is halved so that subtracting it does not overflow.
    private const long Never = long.MinValue / 2;

    // When this node last knew a leader.
    private long _leaderKnownAt = Never;

    // The values of ServesWrites and the follower-role option when OnTick last scheduled DisconnectMisinformed.
    private (bool ServesWrites, FollowerRole Option) _lastChecked;

    // Whether a client was told "replica" while this node served no writes. Such an outage may begin and end between
    // two ticks, so OnTick would see no change. This flag makes OnTick disconnect the client anyway.
    private volatile bool _hasReportedOutage;

    /// <summary>
    /// Whether this node appears as a Redis without cluster support (raft.standalone). A sharded cluster, which has a
    /// Topology, never does.
    /// </summary>
    public bool IsStandalone => options.Raft.IsStandalone && hooks.Topology is null;

    /// <summary>Whether the followers report themselves as masters, so that no node lists them as replicas.</summary>
    public bool HidesFollowers => IsStandalone && options.Raft.FollowerRole != FollowerRole.Replica;

    /// <summary>
    /// Whether this node accepts writes even as a follower, by forwarding them. This stays true during an election,
    /// because requests wait for the new leader. It is false while the node loads its data or is cut off, so that
    /// clients with several addresses choose another node.
    /// </summary>
    public bool ServesWrites => CanForward && (group.State.Leader != 0 || KnewLeaderRecently);

    /// <summary>Whether forwarding is enabled and this node is up. Unlike ServesWrites, it needs no leader.</summary>
    private bool CanForward => options.Raft.Forwards && nodeStatus.State == NodeState.Up;

    // Under REPLICAOF, the whole cluster is a replica of an external Redis.
    private bool HasUpstream => context.State.IsReplica;

    private bool IsSharded => hooks.Router is { IsEnabled: true } || hooks.Topology is not null;

    private bool KnewLeaderRecently =>
        Platform.TickCount - Volatile.Read(ref _leaderKnownAt) < options.Raft.ForwardingTimeout.TotalMilliseconds;

    /// <summary>
    /// Whether to report this node as a replica of the Raft leader. Under REPLICAOF (HasUpstream), the cluster is
    /// itself a replica, so a follower never poses as a master.
    /// </summary>
    public bool AppearsAsFollower(ClientConnection client, RoleQuery query) =>
        group.IsFollower && (HasUpstream || !ActsAsMaster(client, query));

    /// <summary>
    /// Returns the same as <see cref="AppearsAsFollower"/>, and records the result of ActsAsMaster for the client. The
    /// record disregards REPLICAOF, because MustReconnect later compares it with ActsAsMaster. Apply thread only.
    /// </summary>
    public bool RecordWhetherFollower(ClientConnection client, RoleQuery query)
    {
        Affinity.Require(ThreadRole.Apply);
        bool isMaster = ActsAsMaster(client, query);
        client.Info.ReportedRole = (query, isMaster);
        if (isMaster)
            return group.IsFollower && HasUpstream;

        // Only a follower gets here. If it serves no writes now, OnTick must check this client again once it does.
        if (!ServesWrites)
            _hasReportedOutage = true;

        return true;
    }

    /// <summary>
    /// Whether CLUSTER NODES, SLOTS and SHARDS are refused, as by a standalone Redis. StackExchange.Redis sends these
    /// commands to every server. Given an answer, it would connect to the leader instead of its configured address, or
    /// refuse commands whose keys are in different slots.
    /// </summary>
    public bool HidesTopology(ClientInfo info) => info.IsStackExchange
        && options.Raft is { Forwards: true, FollowerRole: not FollowerRole.Replica }
        && !IsSharded;

    /// <summary>Detects that this node has begun or ceased to serve writes. Called by one timer.</summary>
    public void OnTick()
    {
        if (group.State.Leader != 0)
            Volatile.Write(ref _leaderKnownAt, Platform.TickCount);

        (bool ServesWrites, FollowerRole Option) current = (ServesWrites, options.Raft.FollowerRole);
        bool mayHaveMisinformed = current != _lastChecked || (current.ServesWrites && _hasReportedOutage);
        if (!mayHaveMisinformed)
            return;

        _lastChecked = current;
        _hasReportedOutage = false;
        applyLoop.Post(DisconnectMisinformed);
    }

    /// <summary>
    /// Closes the connections that were told a role that is no longer right, as Sentinel does after a failover.
    /// Apply thread only.
    /// </summary>
    public void DisconnectMisinformed()
    {
        Affinity.Require(ThreadRole.Apply);
        bool hasStackExchangeSubscriber = false;
        foreach (ClientConnection client in clients.All)
        {
            if (!MustReconnect(client))
                continue;

            client.End(ConnectionState.Retiring);
            hasStackExchangeSubscriber |= client.Info.IsStackExchange && client.ReceivesPushes;
        }

        // A Retiring connection ends once it is idle, but a subscribed one never is. So ask StackExchange.Redis to
        // query the roles again.
        if (hasStackExchangeSubscriber)
            channels.PublishServerEvent(StackExchangeChannel, "*"u8.ToArray());
    }

    private bool MustReconnect(ClientConnection client)
    {
        if (client.Info.ReportedRole is not (RoleQuery query, bool wasToldMaster))
            return false;

        bool isMasterNow = ActsAsMaster(client, query);
        if (isMasterNow == wasToldMaster)
            return false;

        return isMasterNow || !MayKeepWritingHere(client.Info);
    }

    /// <summary>
    /// Whether a client that was told "master" may stay, although it would now be told "replica". While this node
    /// merely lacks a leader, most clients stay, until <see cref="OutageRules"/> closes them. StackExchange.Redis does
    /// not, because it is connected to all nodes, and can move to another at once.
    /// </summary>
    private bool MayKeepWritingHere(ClientInfo info) => info.IsStackExchange ? ServesWrites : CanForward;

    /// <summary>The role for one client, regardless of any upstream Redis.</summary>
    private bool ActsAsMaster(ClientConnection client, RoleQuery query)
    {
        if (!group.IsFollower || client.Lifecycle.IsBehindProxy)
            return true;
        if (!ServesWrites || client.Info.KnowsTopology)
            return false;

        // Client libraries route their writes by HELLO and INFO replication. ROLE and the full INFO serve monitoring.
        bool routesWritesByAnswer = query == RoleQuery.Routing || client.Info.IsStackExchange;
        return options.Raft.FollowerRole switch
        {
            FollowerRole.Auto => routesWritesByAnswer || IsStandalone,
            FollowerRole.Master => true,
            _ => false,
        };
    }
}
