using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>Decides which requests CLIENT PAUSE and the <see cref="ElectionPause"/> hold back.</summary>
internal static class PauseRules
{
    /// <summary>
    /// Whether the request has to wait. A request that would be refused anyway does not wait. As in Redis, CLIENT PAUSE
    /// also holds back a request that MULTI would only queue.
    /// </summary>
    public static bool MustWait(ClientConnection client, CommandArgs args)
    {
        args = args.From(Gate.SkipRaftPrefixes(client, args, 0));
        Command? command = client.Commands.Lookup(args);

        // A peer's handshake must not wait for a leader, because electing a leader may need that very connection.
        if (command is null || !command.Accepts(args.Count) || command == ConnectionCommands.Peer
            || command is LocalCommand { InlineReply: not null } || Gate.NeedsAuth(client, command))
        {
            return false;
        }

        ClientServices services = client.Services;
        if (services.Host.ElectionPause.IsActive && NeedsLeader(client, command, args))
            return true;

        return services.ClientPause.Kind switch
        {
            PauseKind.All => true,
            PauseKind.Write when TransactionControl.IsExec(command) => client.Transaction.IsHeldByWritePause,
            PauseKind.Write =>
                command.MayWrite
                    && !(command is ScriptCommand script && script.IsDeclaredReadOnly(services.Scripts, args)),
            _ => false,
        };
    }

    private static bool NeedsLeader(ClientConnection client, Command command, CommandArgs args)
    {
        if (client.Services.Host.Admission.State is not (NodeState.Up or NodeState.Loading) || client.Pipeline.IsRoutedToOtherGroup)
            return false;

        if (client.Transaction.IsOpen)
            return TransactionControl.IsExec(command) && (client.Transaction.AccessesData || args.Count > 1);

        return command is LocalCommand ? !client.Services.Host.ForwardsRequests && WaitCommands.Rows.Contains(command)
            : command.EntersLog || !client.Requests.AllowsFollowerReads;
    }
}
