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

    /// <summary>Whether raft.ignored-commands makes the command run on this node only, bypassing the log.</summary>
    public bool IsIgnored(Command command) => node.Options.Raft.IgnoredCommands is { Count: > 0 } ignored
        && ignored.Contains(command.FullName.Split('|')[0]);

    /// <summary>
    /// Restores a command's original name if rename-command has changed it, because other nodes may not have the same
    /// renames.
    /// </summary>
    public ReadOnlyMemory<byte> WithOriginalName(Command command, CommandArgs args, ReadOnlyMemory<byte> frame) =>
        node.Commands.HasRenamed && !args.Is(0, command.TopLevelName)
            ? FrameRewriting.Build([command.TopLevelName], args, 1) : frame;

    /// <summary>
    /// Rewrites a request, and queues or stages it. For "RAFT.ONCE token command ...", the command and args are those
    /// of the inner command.
    /// </summary>
    public void Stage(Command command, CommandArgs args, ReadOnlyMemory<byte> frame, StagedToken token)
    {
        Affinity.Require(ThreadRole.Network);

        // A LocalCommand normally runs on this node alone. A call that changes replicated state (ACL SETUSER, ACL
        // DELUSER or CLIENT UNBLOCK) is replaced by an internal command that goes through the log.
        LocalRole? role = (command as LocalCommand)?.Role;
        if (ChangesReplicatedUsers(role, args))
        {
            StageUserChange(command, args, token, isSetUser: role == LocalRole.SetUser);
            return;
        }

        if (role == LocalRole.Unblock && !client.Transaction.IsOpen
            && UnblockEntry.Rewrite(node.Clients, node.Group, args) is { } unblock)
        {
            command = UnblockEntry.RowIn(node.Engine.Table);
            frame = unblock;
        }
        else if (!token.IsInFrame) // the Gate has already given a frame with a token its form for the log
        {
            frame = WithOriginalName(command, args, frame);
            ThrowIfLikeHeader(command, frame.Span);
        }

        if (!TryQueueInMulti(command, args, frame))
            StageWithHeaders(command, args, frame, token.IsInFrame);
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

    private bool ChangesReplicatedUsers(LocalRole? role, CommandArgs args) => role switch
    {
        // A call with an invalid rule stays local and out of the log, because the rule may be a mistyped password.
        LocalRole.SetUser => node.Users.AreReplicated(node.Status) && !node.UserEntries.HasInvalidRule(args),
        LocalRole.DeleteUser => node.Users.AreReplicated(node.Status),
        _ => false,
    };

    private void StageUserChange(Command command, CommandArgs args, StagedToken token, bool isSetUser)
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
        if (token.AclChangeToken is { } userToken)
            frame = OnceRules.WithToken(client, userToken, frame);

        if (!TryQueueInMulti(logCommand, args, frame))
            StageWithHeaders(logCommand, args, frame, token.IsInFrame);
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

    /// <summary>
    /// All nodes must apply a request alike, so facts about this client and node are put before its frame as headers.
    /// </summary>
    private void StageWithHeaders(Command command, CommandArgs args, ReadOnlyMemory<byte> frame, bool hasToken)
    {
        // Scripts and SORT check permissions while they are applied, so their entries carry the user's ACL rules.
        if (command.NeedsCallerRights)
            frame = AccessCheck.WithCallerRights(client, node.Group, node.DisabledCommands, frame);

        // A retry must get its stored reply even above maxmemory. So where other writes are refused before they enter
        // the log, one with a token is marked as out of memory, and judged when it is applied.
        if (hasToken)
            frame = OnceRules.WithLimits(pipeline.ScriptLimits, command, frame);

        StageByKind(command, args, frame);
        ClientRequest staged = client.Requests[client.Requests.LastStaged];
        staged.HasToken = hasToken;
        staged.Classify(OutageRules.PolicyOf(command, args, node.Engine));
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
            StageScript(script, args, LimitsPayload.Wrap(pipeline.ScriptLimits, frame));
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
        if (!mustRead && !script.IsRead(Scripts.Of(node.Engine), args))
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
            pipeline.Transactions.Refuse(command, OutOfMemoryReply.Build(node.Engine.Databases));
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
        queue.Policy = OutageRules.Max(queue.Policy, OutageRules.PolicyOf(command, args, node.Engine));
        queue.NeedsDrain |= !pipeline.Rules.AllowsPipeliningInTransaction(command, args);

        // A transaction that may unsubscribe needs a log entry, so that the subscription ends after the messages that
        // have arrived before it.
        bool mayUnsubscribe = command.ChangesSubscriptions && client.ApplySide.Subscriptions.Total > 0;
        queue.HasWrite |= mayUnsubscribe;

        // Only an entry caches a script, so the first EVAL_RO of one needs an entry, as it does outside a transaction.
        bool cachesScript = !queue.HasWrite && command is ScriptCommand script
            && !script.IsRead(Scripts.Of(node.Engine), args);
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
