namespace Redis.Server.Frontend.Requests;

/// <summary>Validates requests that have a token (RAFT.ONCE). Network thread only.</summary>
internal static class OnceRules
{
    private static readonly byte[] TokenLengthError = "-ERR a token has 1 to 255 bytes\r\n"u8.ToArray();
    private static readonly byte[] NoCommandError =
        "-ERR RAFT.ONCE needs a command behind the token, or a MULTI before it\r\n"u8.ToArray();
    private static readonly byte[] OneTokenPerTransactionError =
        "-ERR a transaction has one token: RAFT.ONCE token, without a command\r\n"u8.ToArray();
    private static readonly byte[] WatchError =
        System.Text.Encoding.ASCII.GetBytes($"-{ProxyProtocol.TokenAfterWatch}\r\n");

    /// <summary>Whether a request has a token, or is the EXEC of a transaction with one.</summary>
    public static bool HasToken(ClientConnection client, in UnwrappedRequest request) =>
        request.HasToken || request.Command == FenceRules.Row
        || (request.Command is { } command && TransactionControl.IsExec(command)
            && client.Transaction.HasIdempotencyToken);

    /// <summary>The error reply if a request with a token cannot have it; otherwise null.</summary>
    public static byte[]? Refusal(ClientConnection client, in UnwrappedRequest request)
    {
        if (request.Token.Length is 0 or > StoredReplies.MaxTokenBytes)
            return TokenLengthError;

        TransactionQueue queue = client.Transaction;
        // A token without a command needs an open transaction that has no token yet and does not depend on WATCH.
        // Only a proxy may use WATCH, because it fences the token before it sends the transaction again. It does
        // not fence a client's own token, and so refuses that itself.
        if (request.IsOnlyToken)
        {
            if (!queue.IsOpen)
                return NoCommandError;
            if (queue.HasIdempotencyToken)
                return OneTokenPerTransactionError;
            if (client.Requests.Watches is not null && !client.Lifecycle.IsBehindProxy)
                return WatchError;
            return null;
        }

        // A token with a command is allowed only outside a transaction.
        if (queue.IsOpen)
            return OneTokenPerTransactionError;
        if (request.Command is not { } innerCommand)
            return null;

        bool forbidsToken = innerCommand == OnceCommand.Row || innerCommand == FenceRules.Row
            || TransactionControl.IsControl(innerCommand, queue)
            || innerCommand.Name == "raft.restore" // its replies depend on each node's memory and speed
            || ChangesClusterFromNode(innerCommand);
        return forbidsToken ? TokenNotAllowedError(innerCommand) : null;
    }

    /// <summary>
    /// Whether a command changes data or membership but has no log entry of its own, because the receiving node runs
    /// it. Such a command cannot have a token, because no log entry would record the token.
    /// </summary>
    private static bool ChangesClusterFromNode(Command command)
    {
        if (command is not LocalCommand local)
            return false;
        if (command.IsWrite || local.Role == LocalRole.Unblock || local.MayChangeCluster)
            return true;

        // RAFT.CONFIG is exempt, because it only reads and sets this node's options. Its token is accepted and dropped.
        bool administersRaft = command.Has(CommandFlags.Admin) && command.TopLevelName.StartsWith("raft."u8);
        return administersRaft && command.Name != "raft.config";
    }

    /// <summary>
    /// Returns an error reply if a transaction has a token and contains a command whose reply differs between nodes;
    /// otherwise null. Every node stores the transaction's reply, so the reply must be the same on all nodes. A proxy
    /// can do without those parts of the reply.
    /// </summary>
    public static byte[]? RefusalOfExec(ClientConnection client)
    {
        if (!client.Transaction.HasIdempotencyToken || client.Lifecycle.IsBehindProxy)
            return null;

        return client.Transaction.FindLocalReply() is { } local ? TokenNotAllowedError(local) : null;
    }

    private static byte[] TokenNotAllowedError(Command command) =>
        System.Text.Encoding.ASCII.GetBytes($"-ERR '{command.FullName}' cannot have a token\r\n");
}
