using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// Decides which requests may have an idempotency token (RAFT.ONCE), and encodes them for the log. Network thread only.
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

    /// <summary>The error reply if the request cannot have a token; otherwise null.</summary>
    /// <param name="client">The sender.</param>
    /// <param name="args">The request, including RAFT.ONCE and the token.</param>
    /// <param name="inside">The wrapped command; null if there is none, or it is unknown.</param>
    public static byte[]? Refusal(ClientConnection client, CommandArgs args, Command? inside)
    {
        if (args[1].Length is 0 or > StoredReplies.MaxTokenBytes)
            return TokenLengthError;

        TransactionQueue queue = client.Transaction;
        if (!OnceCommand.WrapsCommand(OnceCommand.Row, args))
        {
            return !queue.IsOpen ? NoCommandError
                : queue.HasIdempotencyToken ? OneTokenPerTransactionError
                : client.Requests.Watches is not null ? WatchError : null;
        }

        return queue.IsOpen ? OneTokenPerTransactionError
            : inside is not null && (inside == OnceCommand.Row || TransactionControl.IsControl(inside, queue)
                || ChangesClusterFromNode(inside)) ? TokenNotAllowedError(inside)
            : null;
    }

    /// <summary>
    /// Whether a local command changes data or membership. Such a command cannot have a token, because no log entry
    /// would record the token.
    /// </summary>
    private static bool ChangesClusterFromNode(Command command) => command is LocalCommand local
        && (command.IsWrite || command == ClientCommands.Unblock || local.MayChangeCluster
            || (command.Has(CommandFlags.Admin) && command.TopLevelName.StartsWith("raft."u8)
                && command.Name != "raft.config"));

    /// <summary>
    /// The error reply if a transaction with a token has a node-specific reply. Every node stores the reply, so it must
    /// be the same on all.
    /// </summary>
    public static byte[]? RefusalOfExec(TransactionQueue queue) => queue.HasIdempotencyToken
        && queue.Frames.FirstOrDefault(static queued => queued.Command is LocalCommand { Handler: null }
            || queued.Command.Has(CommandTraits.NodeLocalReply)).Command is { } other
                ? TokenNotAllowedError(other) : null;

    private static byte[] TokenNotAllowedError(Command command) =>
        System.Text.Encoding.ASCII.GetBytes($"-ERR '{command.FullName}' cannot have a token\r\n");

    /// <summary>The payload of a request with a token.</summary>
    public static ReadOnlyMemory<byte> ToPayload(ClientConnection client, CommandArgs args, Command inside,
        ReadOnlyMemory<byte> frame)
    {
        if (client.Services.Commands.HasRenamed)
            frame = OnceCommand.Build(args[1], inside, OnceCommand.Unwrap(OnceCommand.Row, args));

        return WithProtocol(client, frame);
    }

    /// <summary>
    /// Builds the payload of a request that was rewritten for the log, and adds back the token that rewriting removed.
    /// </summary>
    public static ReadOnlyMemory<byte> WithToken(ClientConnection client, byte[] token, ReadOnlyMemory<byte> frame)
    {
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        parser.Parse(frame.Span, out _);
        return WithProtocol(
            client, FrameRewriting.Build([OnceCommand.Row.TopLevelName, token], parser.Args(frame.Span), 0));
    }

    private static ReadOnlyMemory<byte> WithProtocol(ClientConnection client, ReadOnlyMemory<byte> frame)
    {
        int version = client.Requests.ProtocolVersion;
        return version == 2 ? frame : OncePayload.Wrap(version, [], frame.Span);
    }

    /// <summary>
    /// Flags the payload if this node is out of memory. Applying it then returns the stored reply if there is one, and
    /// OOM otherwise.
    /// </summary>
    public static ReadOnlyMemory<byte> WithLimits(ClientServices services, Command command,
        ReadOnlyMemory<byte> payload) =>
        command.Has(CommandFlags.DenyOom) && command is not ScriptCommand && services.IsOutOfMemory
            ? LimitsPayload.Wrap(services.ScriptLimits, payload) : payload;
}
