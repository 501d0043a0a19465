using System.Text;
using Raft.Core;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.HEALTH: readiness, for probes and load balancers. It is answered even while a slow command runs, or when
/// maxclients is reached. It needs no password, so it reveals only role and readiness. RAFT.PROXY adds what the proxy
/// needs (<see cref="ProxyProtocol"/>), and marks the connection as <see cref="ConnectionLifecycle.IsBehindProxy"/>.
/// </summary>
internal sealed class HealthCommand(ClusterMembership membership, RaftSection options, ClientRegistry clients)
{
    private const CommandFlags Flags = CommandFlags.Fast | CommandFlags.NoScript | CommandFlags.Loading
        | CommandFlags.Stale | CommandFlags.NoAuth | CommandFlags.AllowBusy | CommandFlags.NoBarrier;

    private readonly string _processId = Convert.ToHexStringLower(Platform.RandomBytes(8));

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<HealthCommand>("raft.health", 1, Flags, AclCategories.Connection,
            self => (_, _, reply) => reply.Raw(self.Reply()))
        {
            InlineReply = self => _ => self.Reply(),
            AllowsPipelining = true,
            IsAllowedToSubscribers = true,
        },
        new LocalCommand<HealthCommand>(ProxyProtocol.Command, 1, Flags | CommandFlags.NoMulti,
            AclCategories.Connection, self => (client, _, reply) => reply.Raw(self.ReplyToProxy(client)))
        {
            InlineReply = self => self.ReplyToProxy,
        },
    ];

    /// <summary>
    /// Returns "ROLE ready" if the node is ready. Otherwise returns "ROLE unready REASON" if it was ready until
    /// recently, and "ROLE starting REASON" if it was not. The role is leader, follower or none.
    /// </summary>
    public static string Describe(NodeReadiness readiness)
    {
        string role = readiness.Role switch { null => "none", RaftRole.Leader => "leader", _ => "follower" };
        if (readiness.NotReadyReason is null)
            return $"{role} ready";

        string state = readiness.WasRecentlyReady ? "unready" : "starting";
        return $"{role} {state} {readiness.NotReadyReason}";
    }

    /// <summary>The encoded reply. Any thread; never blocks.</summary>
    public byte[] Reply() => Encoding.ASCII.GetBytes($"+{Describe(membership.Readiness)}\r\n");

    private byte[] ReplyToProxy(ClientConnection client)
    {
        client.Lifecycle.IsBehindProxy = client.Session.SeesStandalone = true;
        client.Requests.RepeatsScriptReplies = true;
        NodeReadiness readiness = membership.Readiness;
        if (clients.IsStopping)
            readiness = readiness with { NotReadyReason = ProxyProtocol.Stopping };
        else if (!options.FollowerProxy && readiness.Role is not (RaftRole.Leader or null))
            readiness = readiness with { NotReadyReason = ProxyProtocol.Redirecting };

        string login = client.Session.Logins.Refuses(LoginUse.Request) ? ProxyProtocol.Locked : ProxyProtocol.Open;
        return Encoding.ASCII.GetBytes($"+{_processId} {login} {Describe(readiness)}\r\n");
    }
}
