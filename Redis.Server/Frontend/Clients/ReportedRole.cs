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
/// Three roles meet here:
/// <code>
/// group.IsFollower          the Raft role: this node is a member, or is joining, and does not lead
/// IsMaster                  the Redis role chosen for one client and query
/// context.State.IsReplica   the whole cluster replicates an upstream Redis, which overrides that choice
/// </code>
/// For IsMaster, the first case that applies gives the role:
/// <code>
/// this node is not a follower                                    master
/// it serves no writes now, or the client knows the topology      replica
/// raft.follower-role is master or replica                        that role
/// the client is StackExchange.Redis, or the node is standalone   master
/// a Routing query (HELLO, INFO replication)                      master
/// a Topology query (ROLE, the full INFO)                         replica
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
    private (bool Serves, FollowerRole Option) _announced;

    // Whether a client was told "replica" while this node served no writes. Such an outage may begin and end between
    // two ticks, so OnTick would see no change. This flag makes OnTick disconnect the client anyway.
    private volatile bool _hasReportedOutage;

    /// <summary>
    /// Whether this node appears as a Redis without cluster support (raft.standalone). A sharded cluster, which has a
    /// Topology, never does.
    /// </summary>
    public bool IsStandalone => options.Raft.IsStandalone && hooks.Topology is null;

    /// <summary>
    /// Whether this node accepts writes even as a follower, by forwarding them. This stays true during an election,
    /// because requests wait for the new leader. It is false while the node loads its data or is cut off, so that
    /// clients with several addresses choose another node.
    /// </summary>
    private bool ServesWrites =>
        options.Raft.FollowerProxy && nodeStatus.State == NodeState.Up
        && (group.State.Leader != 0 || KnewLeaderRecently);

    private bool KnewLeaderRecently =>
        Platform.TickCount - Volatile.Read(ref _leaderKnownAt) < options.Raft.ProxyResponseTimeout.TotalMilliseconds;

    /// <summary>
    /// Whether to report this node as a replica of the Raft leader. With an upstream Redis, a follower is always
    /// reported that way. The leader still gets false, and the caller reports it as a replica of the upstream.
    /// </summary>
    public bool IsFollower(ClientSession session, RoleQuery query) =>
        group.IsFollower && (context.State.IsReplica || !IsMaster(session, query));

    /// <summary>
    /// Returns the same as <see cref="IsFollower"/>. It also records the result of IsMaster in the session, so that
    /// DisconnectMisinformed can detect a change. That record disregards an upstream Redis, so it may say "master"
    /// although the client is told "replica". Apply thread only.
    /// </summary>
    public bool Report(ClientSession session, RoleQuery query)
    {
        Affinity.Require(ThreadRole.Apply);
        bool isMaster = IsMaster(session, query);
        session.ReportedRole = (query, isMaster);
        if (!isMaster && !ServesWrites)
            _hasReportedOutage = true;

        return !isMaster || (group.IsFollower && context.State.IsReplica);
    }

    /// <summary>
    /// Whether CLUSTER NODES, SLOTS and SHARDS are refused, as by a standalone Redis. StackExchange.Redis sends these
    /// commands to every server. Given an answer, it would connect to the leader instead of its configured address, or
    /// refuse commands whose keys are in different slots.
    /// </summary>
    public bool HidesTopology(ClientSession session) => session.IsStackExchange
        && options.Raft is { FollowerProxy: true, FollowerRole: not FollowerRole.Replica }
        && hooks.Router is not { IsEnabled: true } && hooks.Topology is null;

    /// <summary>Detects that this node has begun or ceased to serve writes. Called by one timer.</summary>
    public void OnTick()
    {
        if (group.State.Leader != 0)
            Volatile.Write(ref _leaderKnownAt, Platform.TickCount);

        (bool Serves, FollowerRole Option) current = (ServesWrites, options.Raft.FollowerRole);
        bool mayHaveMisinformed = current != _announced || (current.Serves && _hasReportedOutage);
        if (!mayHaveMisinformed)
            return;

        _announced = current;
        _hasReportedOutage = false;
        applyLoop.Post(DisconnectMisinformed);
    }

    /// <summary>
    /// Closes the connections that were told a role that is no longer right, as Sentinel does after a failover. A
    /// client would otherwise rely on that role until it reconnects. MayStay exempts some clients that were told
    /// "master". Apply thread only.
    /// </summary>
    public void DisconnectMisinformed()
    {
        Affinity.Require(ThreadRole.Apply);
        bool notifies = false;
        foreach (ClientConnection client in clients.All)
        {
            if (client.Session.ReportedRole is not { } reported)
                continue;
            if (reported.IsMaster == IsMaster(client.Session, reported.Query))
                continue;
            if (reported.IsMaster && MayStay(client.Session))
                continue;

            client.End(ConnectionState.Retiring);
            notifies |= client.Session.IsStackExchange && client.ApplySide.ReceivesPushes;
        }

        // A Retiring connection ends once it is idle, but a subscribed one never is. So ask StackExchange.Redis to
        // query the roles again.
        if (notifies)
            channels.PublishServerEvent(StackExchangeChannel, "*"u8.ToArray(), null);
    }

    /// <summary>
    /// Whether a client that was told "master" stays connected, although it would now be told "replica". All stay while
    /// this node serves writes. If it merely lacks a leader to forward them to, most still stay, and
    /// <see cref="OutageRules"/> decides when they are closed. StackExchange.Redis does not, because it is connected to
    /// all nodes, and moves to another as soon as it learns the new role.
    /// </summary>
    private bool MayStay(ClientSession session) =>
        session.IsStackExchange ? ServesWrites : options.Raft.FollowerProxy && nodeStatus.State == NodeState.Up;

    private bool IsMaster(ClientSession session, RoleQuery query)
    {
        if (!group.IsFollower)
            return true;
        if (!ServesWrites || session.KnowsTopology)
            return false;

        return options.Raft.FollowerRole switch
        {
            FollowerRole.Auto => query == RoleQuery.Routing || session.IsStackExchange || IsStandalone,
            FollowerRole.Master => true,
            _ => false,
        };
    }
}
