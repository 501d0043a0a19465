namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Validates requests that have a token (RAFT.ONCE), and encodes them for the log. Network thread only.
/// </summary>
internal static class OnceRules
{
    private static readonly byte[] TokenLengthError = "-ERR a token has 1 to 255 bytes\r\n"u8.ToArray();
    private static readonly byte[] NoCommandError =
        "-ERR RAFT.ONCE needs a command behind the token, or a MULTI before it\r\n"u8.ToArray();
    private static readonly byte[] OneTokenPerTransactionError =
        "-ERR a transaction has one token: RAFT.ONCE token, without a command\r\n"u8.ToArray();
    private static readonly byte[] WatchError =
        "-ERR a transaction with a token cannot depend on WATCH: use EXEC with IFEQ or the like\r\n"u8.ToArray();

    /// <summary>Whether a request has a token, or is the EXEC of a transaction with one.</summary>
    public static bool HasToken(ClientConnection client, Command? command, CommandArgs args)
    {
        if (command?.Name == Gate.RaftPrefix)
            command = client.Commands.Lookup(args.From(Gate.SkipRaftPrefixes(client, args, first: 0)));

        return command == OnceCommand.Row || command == FenceRules.Row
            || (command is not null && TransactionControl.IsExec(command) && client.Transaction.HasIdempotencyToken);
    }

    /// <summary>The error reply if the request cannot have a token; otherwise null.</summary>
    public static byte[]? Refusal(ClientConnection client, CommandArgs args, Command? innerCommand)
    {
        if (args[1].Length is 0 or > StoredReplies.MaxTokenBytes)
            return TokenLengthError;

        TransactionQueue queue = client.Transaction;
        // A token without a command needs an open transaction that has no token yet and does not depend on WATCH.
        // Only a proxy may use WATCH, because it fences the token before it sends the transaction again.
        if (!OnceCommand.WrapsCommand(OnceCommand.Row, args))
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
        if (innerCommand is null)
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

    /// <summary>
    /// Builds the log payload of a request with a token. If rename-command is in use, the request is rebuilt with the
    /// original command names.
    /// </summary>
    public static ReadOnlyMemory<byte> ToPayload(ClientConnection client, CommandArgs args, Command innerCommand,
        ReadOnlyMemory<byte> frame)
    {
        if (client.Commands.HasRenamed)
            frame = OnceCommand.Build(args[1], innerCommand, OnceCommand.Unwrap(OnceCommand.Row, args));

        return WithProtocol(client, frame);
    }

    /// <summary>
    /// Builds the log payload of a command that was rewritten for the log. Rewriting drops the prefix "RAFT.ONCE
    /// token", so this method adds it back.
    /// </summary>
    public static ReadOnlyMemory<byte> WithToken(ClientConnection client, byte[] token, ReadOnlyMemory<byte> frame) =>
        WithProtocol(
            client, FrameRewriting.Build([OnceCommand.Row.TopLevelName, token], RequestParser.ArgsOf(frame.Span), 0));

    /// <summary>Adds a header with the RESP version in which the reply must be stored. RESP2 needs no header.</summary>
    private static ReadOnlyMemory<byte> WithProtocol(ClientConnection client, ReadOnlyMemory<byte> frame)
    {
        int version = client.Requests.ProtocolVersion;
        return version == 2 ? frame : OncePayload.Wrap(version, [], frame.Span);
    }

    /// <summary>
    /// Marks the payload as out of memory where a write without a token would be refused (RefusesBeforeLog): this
    /// node's heap is full, or the data exceeds maxmemory in a group too old to check that when it applies an entry.
    /// The request is not refused at once, because it may be a retry. When the entry is applied, a retry gets its
    /// stored reply, and a new request gets the OOM error. The mark is a flag in the header of ScriptLimits, even if
    /// the command is not a script. The other flags travel in the same way. A script gets its header later.
    /// </summary>
    public static ReadOnlyMemory<byte> WithLimits(in ScriptLimits limits, Command command, ReadOnlyMemory<byte> payload)
    {
        bool obeysFlag = (limits.IsOutOfMemory && command.Has(CommandFlags.DenyOom))
            || (limits.LacksReplicas && command.ChangesKeys) || (limits.ReleasesToken && command.MayWrite)
            || (limits.SlotRevision != 0 && command.EntersLog);
        return obeysFlag && command is not ScriptCommand ? LimitsPayload.Wrap(limits, payload) : payload;
    }
}
