using Raft.Storage;

namespace Redis.Server.Frontend;

/// <summary>Why a client asks for a node's role.</summary>
internal enum RoleQuery
{
    /// <summary>HELLO and INFO replication: client libraries decide from them whether to send writes here.</summary>
    Routing,

    /// <summary>
    /// ROLE and the full INFO: Sentinel clients verify with them the master or replica that they were sent to, and
    /// monitoring counts masters.
    /// </summary>
    Topology,
}

/// <summary>
/// The Redis role that this node reports. A follower serves writes, but libraries send none to a replica, so it reports
/// itself as a master to them. Clients that know the other nodes get the Raft role, which matches what SENTINEL and
/// CLUSTER told them.
/// </summary>
internal sealed class ReportedRole(ClientServices services)
{
    /// <summary>StackExchange.Redis subscribes to this channel, and queries all its nodes again on a message.</summary>
    public static readonly byte[] StackExchangeChannel = "__Booksleeve_MasterChanged"u8.ToArray();

    private const long Never = long.MinValue / 2;

    private long _leaderKnownAt = Never;
    private (bool Serves, FollowerRole Option) _announced;
    private volatile bool _hasReportedOutage; // which may be over before the timer has seen it

    /// <summary>
    /// Whether this node serves writes whoever leads. That includes an election, during which requests wait. A node
    /// that loads its data or is cut off does not, so that clients with several addresses choose another one.
    /// </summary>
    private bool ServesWrites =>
        services.Options.Raft.FollowerProxy && services.Host.Admission.State == NodeState.Up
        && (services.Host.Consensus.State.Leader != 0
            || Platform.TickCount - Volatile.Read(ref _leaderKnownAt)
                < services.Options.Raft.ProxyResponseTimeout.TotalMilliseconds);

    /// <summary>Whether the reply describes this node as a follower of the leader.</summary>
    public bool IsFollower(ClientSession session, RoleQuery query) =>
        services.Host.IsFollower && (services.Context.IsReplica || !IsMaster(session, query));

    /// <summary>The same, and the client is disconnected when the answer becomes wrong. Apply thread only.</summary>
    public bool Report(ClientSession session, RoleQuery query)
    {
        bool isMaster = IsMaster(session, query);
        session.ReportedRole = (query, isMaster);
        if (!isMaster && !ServesWrites)
            _hasReportedOutage = true;

        return !isMaster || (services.Host.IsFollower && services.Context.IsReplica);
    }

    /// <summary>
    /// Whether CLUSTER NODES, SLOTS and SHARDS are refused, as by a standalone Redis. StackExchange.Redis sends them to
    /// every server, and would connect to the leader instead of the address it was given, or apply the rules of slots.
    /// </summary>
    public bool HidesTopology(ClientSession session) => session.IsStackExchange
        && services.Options.Raft is { FollowerProxy: true, FollowerRole: not FollowerRole.Replica }
        && services.Host.Router is not { IsEnabled: true } && services.Topology is null;

    /// <summary>Detects that this node has begun or ceased to serve writes. Called by one timer.</summary>
    public void OnTick()
    {
        if (services.Host.Consensus.State.Leader != 0)
            Volatile.Write(ref _leaderKnownAt, Platform.TickCount);

        (bool Serves, FollowerRole Option) current = (ServesWrites, services.Options.Raft.FollowerRole);
        if (current == _announced && !(current.Serves && _hasReportedOutage))
            return;

        (_announced, _hasReportedOutage) = (current, false);
        services.Host.ApplyLoop.Post(DisconnectMisinformed);
    }

    /// <summary>
    /// A client relies on the reported role until it reconnects, so its connection ends when the role changes, as under
    /// a Sentinel. A client that takes this node for the master stays while writes are served. Apply thread only.
    /// </summary>
    public void DisconnectMisinformed()
    {
        bool notifies = false;
        foreach (ClientConnection client in services.Clients.All)
        {
            if (client.Session.ReportedRole is not var (query, wasMaster)
                || wasMaster == IsMaster(client.Session, query) || (wasMaster && ServesWrites))
            {
                continue;
            }

            client.Local.CloseWhenIdle();
            notifies |= client.Session.IsStackExchange && client.Local.ReceivesPushes;
        }

        // A subscribed connection is never idle.
        if (notifies)
            services.Channels.PublishServerEvent(StackExchangeChannel, "*"u8.ToArray(), null);
    }

    private bool IsMaster(ClientSession session, RoleQuery query) => !services.Host.IsFollower
        || (ServesWrites && !session.KnowsTopology && services.Options.Raft.FollowerRole switch
        {
            FollowerRole.Auto => query == RoleQuery.Routing || session.IsStackExchange,
            var role => role == FollowerRole.Master,
        });
}
