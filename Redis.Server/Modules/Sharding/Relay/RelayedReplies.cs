namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Passes another group's reply to a relayed request on to the client, once the client's earlier requests are answered.
/// Apply thread only.
/// </summary>
internal sealed class RelayedReplies(CommandContext context, Invalidations invalidations)
{
    private readonly PayloadCommands _commands = new(context.Table);

    public void Write(RequestQueue queue, ClientRequest request, RespWriter reply)
    {
        Affinity.Require(ThreadRole.Apply);

        // The proxy knows from where the keys were watched. On a new link it watches them from there at the other
        // group's present leader, and resends the transaction.
        if (queue.Lifecycle.IsBehindProxy && request.Number == queue.Routing.ExecWithLostWatch)
        {
            queue.Lifecycle.Abandon();
            return;
        }

        ReadOnlySpan<byte> remote = request.Reply.Span;
        if (request.Command?.Has(CommandTraits.Watches) == true && remote is [(byte)'+', ..])
            queue.Watches?.OnWatchConfirmed();

        // The other group ends a blocking command with a null reply when the client has disconnected.
        if (request.MayBlock && remote.SequenceEqual(queue.NullReply))
            queue.Lifecycle.CloseIfGone();

        if (request.OriginalCommands is { } commands)
            WriteTransaction(queue, commands, remote, reply);
        else
            reply.Raw(remote);

        if (queue.Tracking is { } tracker)
            InvalidateReads(tracker, request.Payload.Span);
    }

    /// <summary>
    /// Writes the reply to EXEC. Queued commands that concern only this node or connection run now, and their replies
    /// replace the other group's placeholders.
    /// </summary>
    private static void WriteTransaction(
        RequestQueue queue, (Command, byte[])[] commands, ReadOnlySpan<byte> remote, RespWriter reply)
    {
        if (ReplyLength.ParseArrayHeader(remote) is not (int headerLength, int items))
        {
            reply.Raw(remote); // the transaction did not run
            return;
        }

        reply.ArrayHeader(items);
        remote = remote[headerLength..];
        for (int position = 0; position < items; position++)
        {
            int length = ReplyLength.Measure(remote);
            (Command command, byte[] frame) = commands.ElementAtOrDefault(position);
            if (command is LocalCommand && MustRunHere(command, remoteType: remote[0]))
                queue.Client.ExecuteInTransaction(command, RequestParser.ArgsOf(frame), reply);
            else
                reply.Raw(remote[..length]);

            remote = remote[length..];
        }
    }

    /// <summary>
    /// Whether a node-local command of a transaction runs here, given the first byte of the other group's reply to it.
    /// Most do, and that reply is only a null placeholder. There are two exceptions. SELECT has a Handler in the
    /// engine, so it has run there, and is repeated here only if it succeeded. TIME keeps that group's reply, an array.
    /// </summary>
    private static bool MustRunHere(Command command, byte remoteType)
    {
        bool hasRunRemotely = command.Handler is not null;
        bool hasSucceeded = remoteType == '+';
        bool isArray = remoteType == '*';
        return hasRunRemotely ? hasSucceeded : !isArray;
    }

    /// <summary>
    /// Client-side caching: immediately tells the client to drop the keys that the request has read. The other group
    /// does not track keys for this client, so the client would otherwise never learn that a cached value has changed.
    /// </summary>
    private void InvalidateReads(ClientTracker tracker, ReadOnlySpan<byte> payload)
    {
        // CLIENT CACHING applied to this request, so the next one must not inherit it.
        tracker.HasCachingCommand = false;
        _commands.ForEach(payload, (command, args) =>
        {
            if (command is ScriptCommand || (command.Has(CommandFlags.ReadOnly) && !command.Has(CommandFlags.PubSub)))
                invalidations.OnRemoteCommand(tracker, command, args);
        });
    }
}
