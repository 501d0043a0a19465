using Redis.Server.Engine.Scripting;

namespace Redis.Server.Modules.Sharding;

/// <summary>
/// Completes a request that another group has answered, once it is the next one of its client. Apply thread only.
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

        if (request.Command is null && stream.LocalParts is { } local)
            WriteTransaction(stream, local.Parts, remote, reply);
        else
            reply.Raw(remote);

        if (stream.Tracking is { } session)
            InvalidateReads(session, request.Payload.Span);
    }

    /// <summary>
    /// The other group leaves gaps for the transaction's local commands, which run now. SELECT runs on both nodes, and
    /// here only if it has succeeded there.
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
            int length = ReplyLength.Of(remote);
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

    /// <summary>Nobody tracks what another group has read for the client, so it must not cache that.</summary>
    private void InvalidateReads(TrackingSession session, ReadOnlySpan<byte> payload)
    {
        session.IsCachingGiven = false; // CLIENT CACHING was meant for this request, not for the next local one
        _commands.ForEach(payload, (command, args) =>
        {
            if (command is ScriptCommand || (command.Has(CommandFlags.ReadOnly) && !command.Has(CommandFlags.PubSub)))
                context.Invalidations.OnRemoteCommand(session, command, args);
        });
    }
}
