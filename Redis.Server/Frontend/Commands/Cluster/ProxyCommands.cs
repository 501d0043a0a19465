using System.Text;
using Raft.Core;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Clients;
using Redis.Server.Frontend.Configuration;
using Redis.Server.Frontend.Requests;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Commands;

/// <summary>The commands of the client-side proxy, which <see cref="ProxyProtocol"/> describes.</summary>
/// <remarks>
/// No group version has introduced them, so another member may lack them. They are therefore absent from the tables
/// that ACL rules and scripts see, whose effects all members must compute alike.
/// </remarks>
internal sealed class ProxyCommands(
    ClusterMembership membership, RaftSection options, ClientRegistry clients, CommandContext context)
{
    private const CommandFlags Flags = CommandFlags.Fast | CommandFlags.NoScript | CommandFlags.NoMulti
        | CommandFlags.Loading | CommandFlags.Stale | CommandFlags.NoBarrier;

    private readonly string _processId = Convert.ToHexStringLower(Platform.RandomBytes(8));

    public static IReadOnlyList<Command> Rows { get; } =
    [
        new LocalCommand<ProxyCommands>(ProxyProtocol.Command, 1, Flags | CommandFlags.NoAuth | CommandFlags.AllowBusy,
            AclCategories.Connection, self => (client, _, reply) => reply.Raw(self.Switch(client)))
        {
            InlineReply = self => self.Switch,
        },
        new LocalCommand<ProxyCommands>(ProxyProtocol.ErrorsCommand, -2,
            Flags | CommandFlags.SkipMonitor | CommandFlags.SkipSlowlog, AclCategories.Connection,
            self => (_, args, reply) => self.WriteErrors(args, reply))
        {
            Traits = CommandTraits.NeedsNoPermission,
            AllowsPipelining = true,
        },
    ];

    public static CommandTable RemoveFrom(CommandTable table) => table.Where(static row => !Rows.Contains(row));

    private byte[] Switch(ClientConnection client)
    {
        client.Lifecycle.IsBehindProxy = client.Info.SeesStandalone = true;
        client.Requests.RepeatsScriptReplies = true;
        NodeReadiness readiness = membership.Readiness;
        if (clients.IsStopping)
            readiness = readiness with { NotReadyReason = ProxyProtocol.Stopping };
        else if (!options.Forwards && readiness.Role is not (RaftRole.Leader or null))
            readiness = readiness with { NotReadyReason = ProxyProtocol.Redirecting };

        string login = client.Info.Logins.Refuses(LoginUse.Request) ? ProxyProtocol.Locked : ProxyProtocol.Open;
        return Encoding.ASCII.GetBytes($"+{_processId} {login} {HealthCommand.Describe(readiness)}\r\n");
    }

    private void WriteErrors(CommandArgs args, RespWriter reply)
    {
        reply.ArrayHeader(args.Count - 1);
        for (int i = 1; i < args.Count; i++)
        {
            if (context.State.Once.LastErrors.Find(SipHash.Hash(args[i])) is { } error)
                reply.BulkString(error);
            else
                reply.Null();
        }
    }
}
