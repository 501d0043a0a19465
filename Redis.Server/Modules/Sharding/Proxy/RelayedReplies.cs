using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Writes the reply that another group has sent, once all earlier requests of the client are answered. Apply thread
/// only.
/// </summary>
internal sealed class RelayedReplies(CommandContext context)
{
    private readonly PayloadCommands _commands = new(context.Table);
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };

    public void Write(RequestStream stream, ClientRequest request, RespWriter reply)
    {
        ReadOnlySpan<byte> remote = request.Reply.Span;
        if (request.Command?.Has(CommandTraits.Watches) == true && remote is [(byte)'+', ..])
            stream.Watches?.OnWatchConfirmed();

        // A blocking command answers null when its client has left.
        if (stream.HasInputEnded && request.MayBlock && remote.SequenceEqual(stream.NullReply))
            stream.HasLeftWhileBlocked = true;

        if (request.Command is null && stream.LocalCommands is { } local)
            WriteTransaction(stream, local.Commands, remote, reply);
        else
            reply.Raw(remote);

        if (stream.Tracking is { } session)
            InvalidateReads(session, request.Payload.Span);
    }

    /// <summary>
    /// Writes the reply to EXEC. The other group has left placeholders for node-local commands, which run now on this
    /// node. SELECT runs on both nodes, but on this node only if it has succeeded in the other group.
    /// </summary>
    private void WriteTransaction(
        RequestStream stream, IReadOnlyList<QueuedLocalCommand> parts, ReadOnlySpan<byte> remote, RespWriter reply)
    {
        if (ReplyLength.ParseArrayHeader(remote) is not (int line, int items))
        {
            reply.Raw(remote); // the transaction did not run
            return;
        }

        reply.ArrayHeader(items);
        remote = remote[line..];
        int next = 0;
        for (int position = 0; position < items; position++)
        {
            int length = ReplyLength.Measure(remote);
            bool isLocal = next < parts.Count && parts[next].Position == position;
            QueuedLocalCommand part = isLocal ? parts[next++] : default;
            if (isLocal && (part.Command.Handler is null || remote[0] == '+'))
            {
                _parser.Parse(part.Frame, out _);
                stream.Client.ExecuteInTransaction(part.Command, _parser.Args(part.Frame), reply);
            }
            else
            {
                reply.Raw(remote[..length]);
            }

            remote = remote[length..];
        }
    }

    /// <summary>
    /// Invalidates the keys that the request has read. The other group does not track keys for this client, so the
    /// client would never learn that a cached value has changed.
    /// </summary>
    private void InvalidateReads(TrackingSession session, ReadOnlySpan<byte> payload)
    {
        // CLIENT CACHING applied to this request, so the next one must not inherit it.
        session.HasCachingCommand = false;
        _commands.ForEach(payload, (command, args) =>
        {
            if (command is ScriptCommand || (command.Has(CommandFlags.ReadOnly) && !command.Has(CommandFlags.PubSub)))
                context.Invalidations.OnRemoteCommand(session, command, args);
        });
    }
}
