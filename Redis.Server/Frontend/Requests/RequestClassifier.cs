using System.Diagnostics;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Frontend;

/// <summary>
/// Decides how a client's request is executed (<see cref="RequestKind"/>), after the <see cref="Gate"/> has checked its
/// arity and permissions. It rewrites the request's frame (its RESP bytes) for the log where necessary. Then it either
/// queues the request in the open MULTI, or stages it (adds it to the connection's next batch). Network thread only.
/// </summary>
internal sealed class RequestClassifier(ClientServices services, ClientConnection client, RequestPipeline pipeline)
{
    private static readonly byte[] Queued = "+QUEUED\r\n"u8.ToArray();

    /// <summary>
    /// Whether the command is an ordinary data command that needs none of this class's special cases. It is staged
    /// unchanged, and its flags say whether it is a read or a write.
    /// </summary>
    public static bool IsPlain(Command command) => command.GetType() == typeof(Command) && command.Handler is not null
        && (command.Flags & (CommandFlags.Blocking | CommandFlags.Admin)) == 0
        && (command.Traits & (CommandTraits.Watches | CommandTraits.NeedsCallerRights)) == 0
        && !command.IsForAllGroups && command != OnceCommand.Row;

    /// <summary>
    /// Whether a request is certainly a read. An FCALL that looks read-only can still turn out to be a write, so a
    /// request may be pipelined after such an FCALL only if this method returns true.
    /// </summary>
    public static bool IsRead(ClientConnection client, Command? command, CommandArgs args) =>
        !client.Transaction.IsOpen && command is not null && command.Accepts(args.Count)
        && (command is ScriptCommand script ? script.IsRead(client.Services.Scripts, args)
            : command.Has(CommandFlags.ReadOnly) && !command.EntersLog && !command.MayWait(args));

    /// <summary>Whether raft.ignored-commands makes the command run on this node only, bypassing the log.</summary>
    public bool IsIgnored(Command command) => services.Options.Raft.IgnoredCommands is { Count: > 0 } ignored
        && ignored.Contains(command.FullName.Split('|')[0]);

    /// <summary>
    /// Restores a command's original name if rename-command has changed it, because other nodes may not have the same
    /// renames.
    /// </summary>
    public ReadOnlyMemory<byte> WithOriginalName(Command command, CommandArgs args, ReadOnlyMemory<byte> frame) =>
        services.Commands.HasRenamed && !args.Is(0, command.TopLevelName)
            ? FrameRewriting.Build([command.TopLevelName], args, 1) : frame;

    /// <summary>
    /// Rewrites a request, and queues or stages it. <paramref name="token"/> describes its idempotency token
    /// (RAFT.ONCE), if any. If the frame still contains the token, the command's name and the token already have the
    /// form that the log needs.
    /// </summary>
    public void Stage(Command command, CommandArgs args, ReadOnlyMemory<byte> frame, StagedToken token)
    {
        bool setsUser = command == AclCommands.SetUser && services.ReplicatesUsers
            && !services.UserEntries.HasInvalidRule(args);
        bool changesUsers = setsUser || (command == AclCommands.DelUser && services.ReplicatesUsers);
        if (changesUsers && services.HasPeers
            && services.UserEntries.CheckPeerLockout(args, services.Options) is { } reason)
        {
            Gate.Refuse(client, command, AclText.Bytes($"-{reason}\r\n"));
            return;
        }

        // ACL SETUSER, ACL DELUSER and CLIENT UNBLOCK can change replicated state. A call that does so is replaced by
        // an internal command that goes through the log.
        if (changesUsers)
        {
            client.Session.OriginalAclRules = setsUser ? UserEntries.TypedRulesByHash(args) : [];
            (command, frame) = services.UserEntries.Rewrite(args, services.Host.GroupVersion);
            if (token.AclChangeToken is { } userToken)
                frame = OnceRules.WithToken(client, userToken, frame);
        }
        else if (command == ClientCommands.Unblock && !client.Transaction.IsOpen
            && UnblockEntry.Rewrite(services, args) is { } unblock)
        {
            (command, frame) = (UnblockEntry.Row, unblock);
        }
        else if (!token.IsInFrame)
        {
            frame = WithOriginalName(command, args, frame);

            // A log entry may begin with headers, two of which are encoded like commands. No real command has the name
            // and arity of such a header, so this exception is never thrown.
            if (!Envelope.IsBareCommand(frame.Span))
                throw new UnreachableException($"A call of {command.FullName} looks like a header of a log entry.");
        }

        if (client.Transaction.IsOpen && command is not LocalCommand { IsNeverQueued: true })
        {
            Enqueue(command, frame);
            return;
        }

        // Scripts and SORT check permissions while they are applied, so their entries carry the user's ACL rules.
        frame = command.NeedsCallerRights ? AccessCheck.WithCallerRights(client, frame) : frame;
        Classify(command, args, token.IsInFrame ? OnceRules.WithLimits(services, command, frame) : frame);
        if (changesUsers)
            pipeline.DrainAfterThis();
    }

    /// <summary>
    /// Stages a request as node-local, blocking, read or write. <c>DrainAfterThis</c> makes the client's later requests
    /// wait for this one's reply.
    /// </summary>
    private void Classify(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        if (command is LocalCommand || IsIgnored(command))
        {
            (command as LocalCommand)?.OnArrival?.Invoke(client, args);
            pipeline.Stage(RequestKind.Local, command, frame);
            if (command is LocalCommand { Subscription: not null })
                pipeline.HoldBackAllButSubscriptions();
            else if (command is not LocalCommand { AllowsPipelining: true })
                pipeline.DrainAfterThis();
        }
        else if (command is ScriptCommand script)
        {
            bool isRead = script.IsRead(services.Scripts, args);
            frame = LimitsPayload.Wrap(services.ScriptLimits, frame);
            pipeline.Stage(isRead ? RequestKind.Read : RequestKind.Write, command, frame);
            if (isRead && script.IsReadStateDependent)
                pipeline.HoldBackWrites();
        }
        else if (command.MayWait(args))
        {
            pipeline.StageBlocking(command, frame);
        }
        else
        {
            pipeline.Stage(command.EntersLog ? RequestKind.Write : RequestKind.Read, command, frame);
            if (command.IsForAllGroups)
                pipeline.DrainAfterThis();
        }
    }

    private void Enqueue(Command command, ReadOnlyMemory<byte> frame)
    {
        TransactionQueue queue = client.Transaction;
        if (services.ExceedsQueueMemory(command, queue.HasIdempotencyToken))
        {
            Gate.Refuse(client, command, OutOfMemoryReply.Build(services.Databases));
            return;
        }

        if (frame.Length + queue.Bytes > services.Options.ClientQueryBufferLimit)
        {
            client.CloseForQueryBufferLimit();
            return;
        }

        if (!queue.HasQueueError)
            queue.Add(command, frame.Span, client.Session.User.Rights); // after an error, EXEC aborts anyway

        pipeline.Stage(RequestKind.Reply, null, Queued);
    }
}
