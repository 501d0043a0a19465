using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// Decides which requests must wait during CLIENT PAUSE, or during an election pause, which holds requests back while
/// there is no leader.
/// </summary>
internal static class PauseRules
{
    /// <summary>
    /// Whether the request has to wait. A request that would be refused anyway does not wait. As in Redis, CLIENT PAUSE
    /// also holds back a request that MULTI would only queue.
    /// </summary>
    public static bool MustWait(ClientConnection client, CommandArgs args)
    {
        // Skip RedisRaft's optional prefix, as in "RAFT SET key value".
        args = args.From(Gate.SkipRaftPrefixes(client, args, 0));
        Command? command = client.Commands.Lookup(args);

        // Unknown, malformed and unauthenticated requests are refused at once. Commands that the network thread answers
        // itself (InlineReply) never wait. A peer's handshake never waits either, because electing a leader may need
        // that connection.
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
        if (client.Services.Host.Admission.State is not (NodeState.Up or NodeState.Loading)
            || client.Pipeline.IsRoutedToOtherGroup)
        {
            return false;
        }

        // Inside MULTI only EXEC runs anything. An EXEC with arguments has conditions (such as IFEQ) that read keys.
        if (client.Transaction.IsOpen)
            return TransactionControl.IsExec(command) && (client.Transaction.AccessesData || args.Count > 1);

        // Of the node-local commands, only the WAIT commands need a leader, and only if this node does not forward
        // requests. A data command needs a leader unless it is a read after READONLY.
        return command is LocalCommand ? !client.Services.Host.ForwardsRequests && WaitCommands.Rows.Contains(command)
            : command.EntersLog || !client.Requests.AllowsFollowerReads;
    }
}
