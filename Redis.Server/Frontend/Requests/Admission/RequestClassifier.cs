using System.Diagnostics;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Frontend.Security;

namespace Redis.Server.Frontend.Requests;

/// <summary>
/// Decides how a client's request is executed (<see cref="RequestKind"/>), after the <see cref="Gate"/> has checked its
/// arity and permissions. It rewrites the request's frame for the log where necessary. Then it either queues the
/// request in the open MULTI, or stages it. Network thread only.
/// </summary>
internal sealed class RequestClassifier(PipelineContext node, ClientConnection client, RequestPipeline pipeline)
{
    // Transactions may queue this much even if maxmemory is smaller.
    private const long MinQueueLimit = 16 << 20;

    private static readonly byte[] Queued = "+QUEUED\r\n"u8.ToArray();

    /// <summary>Whether commands are renamed or ignored, so that even plain ones (IsPlain) need this class.</summary>
    public bool ChangesPlainCommands => node.Commands.HasRenamed || node.Options.Raft.IgnoredCommands.Count > 0;

    /// <summary>Whether a request's token goes into the log with it. Any other request is safe to repeat.</summary>
    /// <remarks>A release needs no permission, so its stored replies would let any login fill memory.</remarks>
    public bool KeepsToken(in UnwrappedRequest request) =>
        request is { HasToken: true, IsOnlyToken: false, Command: { } command and not LocalCommand }
        && command != ReleaseCommand.Row && !IsIgnored(command);

    /// <summary>Rewrites a request with a known command, and queues or stages it.</summary>
    public void Stage(in UnwrappedRequest request)
    {
        Affinity.Require(ThreadRole.Network);
        Command command = request.Command!;
        CommandArgs args = request.Args;
        if (WaitRules.PassesPause(node, client, command, args))
        {
            pipeline.Stage(RequestKind.Local, command, request.ToFrame(node.Commands.HasRenamed));
            pipeline.DrainAfterThis();
            return;
        }

        if (KeepsToken(request))
        {
            ReadOnlyMemory<byte> withToken = request.ToFrameWithToken(node.Commands.HasRenamed);
            StageWithHeaders(command, args, withToken, hasToken: true, client.Requests.ProtocolVersion);
            return;
        }

        // A LocalCommand normally runs on this node alone. A call that changes replicated state (ACL SETUSER, ACL
        // DELUSER or CLIENT UNBLOCK) is replaced by an internal command that goes through the log.
        LocalRole? role = (command as LocalCommand)?.Role;
        if (ChangesReplicatedUsers(role, args))
        {
            StageUserChange(command, args, request.Token, isSetUser: role == LocalRole.SetUser);
            return;
        }

        ReadOnlyMemory<byte> frame;
        if (role == LocalRole.Unblock && !client.Transaction.IsOpen
            && UnblockEntry.Rewrite(node.Clients, node.Group, args) is { } unblock)
        {
            command = UnblockEntry.RowIn(node.Engine.Table);
            frame = unblock;
        }
        else
        {
            frame = request.ToFrame(node.Commands.HasRenamed);
            ThrowIfLikeHeader(command, frame.Span);
        }

        if (!TryQueueInMulti(command, args, frame))
            StageWithHeaders(command, args, frame, hasToken: false);
    }

    /// <summary>Stages a request whose frame has its form for the log.</summary>
    /// <param name="command">The command, inside RAFT.ONCE if there is a token.</param>
    /// <param name="args">That command's words.</param>
    /// <param name="frame">The whole request.</param>
    /// <param name="hasToken">Whether its client can send it again with the same token.</param>
    /// <param name="replyVersion">The RESP version in which the reply for a token is stored; 0 if unspecified.</param>
    public void StageWithHeaders(
        Command command, CommandArgs args, ReadOnlyMemory<byte> frame, bool hasToken, int replyVersion = 0)
    {
        HeaderRules headerRules = pipeline.NextHeaderRules;
        StageByKind(command, args, frame);
        ClientRequest staged = client.Requests[client.Requests.LastStaged];
        if (staged.Kind is RequestKind.Read or RequestKind.Write)
        {
            headerRules.Fill(ref staged.Headers, command, hasToken);
            staged.Headers.ReplyVersion = replyVersion;
        }

        staged.HasToken = hasToken;
        staged.Classify(node.Engine.PolicyOf(command, args));
    }

    /// <summary>
    /// An entry's headers for the database and for RAFT.ONCE are encoded like commands. A real command with the name
    /// and arity of one would be misread when its entry is applied, so no such command may be added.
    /// </summary>
    private static void ThrowIfLikeHeader(Command command, ReadOnlySpan<byte> frame)
    {
        if (!Envelope.IsBareCommand(frame))
            throw new UnreachableException($"A call of {command.FullName} looks like a header of a log entry.");
    }

    /// <summary>
    /// Whether raft.ignored-commands makes the command run on this node only, bypassing the log. It would run there
    /// without its caller's restrictions, so a command that needs them is not ignored.
    /// </summary>
    private bool IsIgnored(Command command) => node.Options.Raft.IgnoredCommands is { Count: > 0 } ignored
        && ignored.Contains(command.FullName.Split('|')[0])
        && !(command.NeedsCallerRights && pipeline.NextHeaderRules.NamesCaller);

    private bool ChangesReplicatedUsers(LocalRole? role, CommandArgs args) => role switch
    {
        // A call with an invalid rule stays local and out of the log, because the rule may be a mistyped password.
        LocalRole.SetUser => node.Users.AreReplicated(node.Status) && !node.UserEntries.HasInvalidRule(args),
        LocalRole.DeleteUser => node.Users.AreReplicated(node.Status),
        _ => false,
    };

    private void StageUserChange(Command command, CommandArgs args, ReadOnlySpan<byte> token, bool isSetUser)
    {
        string? reason = node.Control.HasPeers ? node.UserEntries.CheckPeerLockout(args, node.Options) : null;
        if (reason is not null)
        {
            pipeline.Transactions.Refuse(command, AclText.Bytes($"-{reason}\r\n"));
            return;
        }

        // The entry has only the hashes of passwords, but an error must quote a rule as the client typed it.
        client.Info.OriginalAclRules = isSetUser ? UserEntries.TypedRulesByHash(args) : [];
        (Command logCommand, ReadOnlyMemory<byte> frame) = node.UserEntries.Rewrite(args, node.Group.Version);
        if (!token.IsEmpty)
            frame = OnceCommand.Build(token, [], RequestParser.ArgsOf(frame.Span));

        int replyVersion = token.IsEmpty ? 0 : client.Requests.ProtocolVersion;
        if (!TryQueueInMulti(logCommand, args, frame))
            StageWithHeaders(logCommand, args, frame, hasToken: false, replyVersion);
    }

    /// <summary>Returns false if no MULTI is open, or the command runs at once even within one.</summary>
    private bool TryQueueInMulti(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        if (!client.Transaction.IsOpen || command is LocalCommand { IsNeverQueued: true })
            return false;

        Enqueue(command, frame);
        UpdateTransaction(command, args);
        return true;
    }

    /// <summary>Stages a request as node-local, blocking, read or write.</summary>
    private void StageByKind(Command command, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        if (command is LocalCommand || IsIgnored(command))
        {
            node.Handlers.Find(command)?.OnArrival?.Invoke(client, args);
            pipeline.Stage(RequestKind.Local, command, frame);
            if (command.ChangesSubscriptions)
                pipeline.HoldBackAllButSubscriptions();
            else if (command is not LocalCommand || !pipeline.Rules.AllowsPipelining(command, args))
                pipeline.DrainAfterThis();
        }
        else if (command is ScriptCommand script)
        {
            StageScript(script, args, frame);
        }
        else if (command.MayWait(args))
        {
            pipeline.StageBlocking(command, frame);
        }
        else
        {
            pipeline.Stage(command.EntersLog ? RequestKind.Write : RequestKind.Read, command, frame);
            if (!pipeline.Rules.AllowsPipelining(command, args))
                pipeline.DrainAfterThis();
        }
    }

    private void StageScript(ScriptCommand script, CommandArgs args, ReadOnlyMemory<byte> frame)
    {
        // While writes are held back, the call was admitted as a read. It stays one if its script has changed since.
        bool mustRead = pipeline.HoldsBackWrites;
        if (!mustRead && !node.Engine.IsRead(script, args))
        {
            pipeline.Stage(RequestKind.Write, script, frame);
        }
        else if (!script.IsReadStateDependent)
        {
            pipeline.Stage(RequestKind.Read, script, frame);
        }
        else if (!mustRead && PrefersLogForFunction(frame.Length))
        {
            pipeline.StageLoggedRead(script, frame);
        }
        else
        {
            // The function of an FCALL may be replaced by one that writes before the call runs.
            pipeline.Stage(RequestKind.Read, script, frame);
            pipeline.HoldBackWrites();
        }
    }

    /// <summary>
    /// Between pipelined writes, each FCALL that starts as a read would cost the connection a round trip. It gets an
    /// entry instead, except where a write may be refused although a read is served.
    /// </summary>
    private bool PrefersLogForFunction(int length) =>
        pipeline.HasUnansweredWrite && !client.Requests.AllowsFollowerReads && node.Capacity.HasDiskSpaceFor(length);

    private void Enqueue(Command command, ReadOnlyMemory<byte> frame)
    {
        TransactionQueue queue = client.Transaction;
        if (ExceedsQueueMemory(command, mayBeRetry: queue.HasIdempotencyToken || client.AsOf is not null))
        {
            pipeline.Transactions.Refuse(command, node.Engine.BuildOutOfMemoryError());
            return;
        }

        if (frame.Length + queue.Bytes > node.Options.ClientQueryBufferLimit)
        {
            client.KillAtLimit(isOutput: false);
            return;
        }

        if (!queue.HasQueueError)
            queue.Add(command, frame.Span, client.Info.User.Rights); // after an error, EXEC aborts anyway

        pipeline.Stage(RequestKind.Reply, command: null, Queued);
    }

    /// <summary>Records what a queued command means for its EXEC.</summary>
    private void UpdateTransaction(Command command, CommandArgs args)
    {
        TransactionQueue queue = client.Transaction;
        queue.Policy = OutageRules.Max(queue.Policy, node.Engine.PolicyOf(command, args));
        queue.NeedsDrain |= !pipeline.Rules.AllowsPipeliningInTransaction(command, args);

        // A transaction that may unsubscribe needs a log entry, so that the subscription ends after the messages that
        // have arrived before it.
        bool mayUnsubscribe = command.ChangesSubscriptions && client.HasSubscriptions;
        queue.HasWrite |= mayUnsubscribe;

        // Only an entry caches a script, so the first EVAL_RO of one needs an entry, as it does outside a transaction.
        bool cachesScript = !queue.HasWrite && command is ScriptCommand script && !node.Engine.IsRead(script, args);
        queue.HasWrite |= cachesScript && MayLogReadingTransaction(queue);
    }

    /// <summary>False where a write may be refused although a read is served.</summary>
    private bool MayLogReadingTransaction(TransactionQueue queue) =>
        (!client.Requests.AllowsFollowerReads
            || !node.Group.Is(NodeCondition.NotForwarding | NodeCondition.CannotCommit))
        && node.Capacity.HasDiskSpaceFor(int.CreateSaturating(queue.Bytes));

    /// <summary>
    /// Whether MULTI must refuse to queue a command for lack of memory. A command that can add data is refused if the
    /// queued commands of all clients exceed the space beside the data. Any other command is refused only if they
    /// alone exceed maxmemory.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="mayBeRetry">
    /// Whether the transaction may be a retry of one that has already run. Such a retry would add no data, so the
    /// memory used by data is not checked until the log entry is applied.
    /// </param>
    private bool ExceedsQueueMemory(Command command, bool mayBeRetry)
    {
        long limit = node.Capacity.WriteLimit; // the size of the data at which writes are refused; 0 if none
        if (limit <= 0)
            return false;

        // MayJudgeOnArrival is false if an unapplied write of this client, such as DEL, may still free memory.
        if (command.Has(CommandFlags.DenyOom) && !mayBeRetry && NodeCapacity.MayJudgeOnArrival(client.Requests))
            return node.Clients.QueuedBytes > node.Capacity.SpaceForQueues(limit);
        return node.Clients.QueuedBytes > Math.Max(limit, MinQueueLimit);
    }
}
