using System.Text;
using Raft.Core;
using Redis.Server.Frontend.Requests;

namespace Redis.Server.Frontend.Commands;

/// <summary>
/// RAFT.HEALTH: readiness, for probes and load balancers. It is answered even while a slow command runs, or when
/// maxclients is reached. It needs no password, so it reveals only role and readiness.
/// </summary>
internal sealed class HealthCommand(ClusterMembership membership)
{
    private const CommandFlags Flags = CommandFlags.Fast | CommandFlags.NoScript | CommandFlags.Loading
        | CommandFlags.Stale | CommandFlags.NoAuth | CommandFlags.AllowBusy | CommandFlags.NoBarrier;

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<HealthCommand>("raft.health", 1, Flags, AclCategories.Connection,
            self => (_, _, reply) => reply.Raw(self.Reply()))
        {
            InlineReply = self => _ => self.Reply(),
            AllowsPipelining = true,
            IsAllowedToSubscribers = true,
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
}
