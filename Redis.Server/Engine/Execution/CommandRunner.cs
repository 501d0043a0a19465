using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine;

/// <summary>
/// The entry point of the engine: applies log entries to the replicated state, and runs reads, which have the same
/// payload format as entries. Call <see cref="Prepare"/> with a payload, and then <see cref="Apply"/> or
/// <see cref="Read"/>. The reply is left in <see cref="CommandContext.Reply"/>. Not thread-safe.
/// </summary>
/// <param name="context">The state; see <see cref="EngineState"/>.</param>
/// <param name="meter">Measures commands.</param>
/// <param name="onDefect">Receives the exception when a bug makes a command fail in the same way on every node.</param>
internal sealed class CommandRunner(
    CommandContext context, ICommandMeter? meter = null, Action<Exception>? onDefect = null)
{
    // Keys that expire together are removed over several entries, so that no entry takes long.
    private const int MaxExpiriesPerEntry = 64;

    // A payload of this size or more is never quick enough to run on a network thread, whatever its command, because
    // just copying it is slow.
    private const int LongPayload = 1024 * 1024;

    private readonly Channels _channels = context.Channels;
    private readonly Invalidations _invalidations = context.Invalidations;
    private readonly OnceExecutor _once = context.Once;
    // Client-side caching: the tracking state of the running script's client, and the cached TrackScriptRead delegate.
    private TrackingSession? _scriptReader;
    private Action<Command, CommandArgs>? _scriptReads;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private ReadOnlyMemory<byte> _payload;
    private readonly Command? _exec = context.Table.Find("exec"u8);
    private readonly PayloadCommands _commands = new(context.Table);
    // The fields from here on describe the prepared payload. _command is null for a transaction, for a payload that is
    // not a request, and for a command that was rejected.
    private Command? _command;
    private bool _hasIdempotencyToken; // the request runs at most once (RAFT.ONCE); retries get its stored reply
    private int _storedReplyVersion; // the RESP version of the stored reply; 0 if unspecified
    private ulong? _resumedFingerprint; // for a blocking command that is proposed again: the original request's hash
    private ReadOnlyMemory<byte> _token; // a transaction's idempotency token
    private ReadOnlyMemory<byte> _watched; // a transaction's WATCHed keys, encoded
    private readonly ApplyTimeAclCheck _rights = new(context); // checks ACL permissions again if the users have changed

    /// <summary>The replicated state.</summary>
    public CommandContext Context => context;

    /// <summary>Prefetches the keys of the next requests.</summary>
    public KeyPrefetcher Prefetcher { get; } = new(context);

    /// <summary>
    /// Whether the entry just applied is a transaction that did not run, because it is not yet known whether its
    /// watched keys have changed. The client's node then aborts the transaction or proposes it again.
    /// </summary>
    public bool IsUndecided { get; private set; }

    /// <summary>Counts the applied claims and reports of subscribers, for INFO. It is not replicated state.</summary>
    public long BookkeepingEntries { get; set; }

    /// <summary>
    /// Whether the prepared payload calls a function that may write, according to the currently loaded libraries.
    /// </summary>
    public bool IsWritingFunction => _command is ScriptCommand { IsReadStateDependent: true } call
        && !call.IsRead(context.Scripts, ArgsIn(_payload.Span));

    /// <summary>
    /// Decodes the next payload to be run. Returns true if it is cheap enough to run on a network thread.
    /// </summary>
    /// <param name="payload">The payload of a log entry or of a read.</param>
    /// <param name="command">Its command, if <paramref name="ranges"/> is given.</param>
    /// <param name="ranges">Its arguments, if they are known (<see cref="ParsedCommand"/>).</param>
    public bool Prepare(ReadOnlyMemory<byte> payload, Command? command = null, ReadOnlySpan<ArgRange> ranges = default)
    {
        _once.ReplyInternalError ??= ReplyInternalError;
        int replyAt = context.Reply.Length;
        try
        {
            return Decode(payload, command, ranges);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            // If it were not caught, the exception would stop every node, now and after each restart. Reply with an
            // error instead, and replace the payload with a tick, an entry that only advances time.
            ReplyInternalError(exception, replyAt);
            return Decode(EntryPayload.TickBytes, null, default);
        }
    }

    private bool Decode(ReadOnlyMemory<byte> payload, Command? known, ReadOnlySpan<ArgRange> ranges)
    {
        context.ScriptLimits = ScriptLimits.Default;
        context.Caller = null;
        context.IsAsking = false;
        context.IsInTransaction = false; // an exception may have aborted the last entry in a transaction
        context.RepliesToScript = false;
        context.Waiting.ResumedDeadline = 0;
        _storedReplyVersion = 0;
        _resumedFingerprint = null;
        _watched = default;
        _rights.Reset();
        IsUndecided = false;
        int database = 0;
        ReadOnlySpan<byte> bytes = payload.Span;
        // Skip a header that only names the default user.
        if (UserPayload.LengthIfDefault(bytes[0]) is > 0 and int header && context.Users.Revision == 0)
        {
            payload = payload[header..]; // the usual case: no user has ever changed, so there is nothing to check
            bytes = bytes[header..];
        }

        if (!Envelope.IsBareCommand(bytes))
        {
            payload = Unwrap(payload, out database);
            bytes = payload.Span;
        }

        context.Select(database);
        _payload = payload;
        _command = null;
        _hasIdempotencyToken = _storedReplyVersion > 0;
        switch (bytes[0])
        {
            case EntryPayload.Command when !ranges.IsEmpty && known!.Since <= context.Version:
                _parser.Restore(ranges);
                _command = known;
                return payload.Length < LongPayload && known.IsQuickCall(_parser.Args(bytes));
            case EntryPayload.Command:
                Parse(bytes);
                CommandArgs args = _parser.Args(bytes);
                _command = Resolve(args);
                _hasIdempotencyToken = OnceCommand.WrapsCommand(_command, args);
                if (_hasIdempotencyToken)
                {
                    args = OnceCommand.Unwrap(_command, args);
                    _command = Resolve(args);
                }

                return _command is null || (payload.Length < LongPayload && _command.IsQuickCall(args));
            case EntryPayload.Transaction or EntryPayload.Options:
                return false;
            default:
                return context.EntryKinds.GetValueOrDefault(bytes[0])?.IsQuick?.Invoke(bytes) ?? true;
        }
    }

    /// <summary>Applies the headers of a payload to the context, and returns the request inside.</summary>
    private ReadOnlyMemory<byte> Unwrap(ReadOnlyMemory<byte> payload, out int database)
    {
        Envelope envelope = new(payload.Span);
        context.Waiting.ResumedDeadline = envelope.ResumedDeadline;
        _resumedFingerprint = envelope.ResumedFingerprint;
        database = envelope.Database;
        if (database < 0)
        {
            // Release 0.2.0 wrote such entries after a repeated transaction in which SELECT had failed.
            context.Reply.Error(Errors.NoSuchDatabase);
            database = 0;
            return EntryPayload.TickBytes;
        }

        if (database > 0 && (context.Version < GroupVersion.Databases || context.Slots is not null))
        {
            // A sharded cluster has only database 0. So does a cluster whose group version (the feature level that all
            // members support) is too low. In that case, older members change nothing for this entry, so this member
            // must change nothing either.
            context.Reply.Error(context.Slots is null ? Errors.OnlyFirstDatabase : Errors.NoSelectInCluster);
            database = 0;
            return EntryPayload.TickBytes;
        }

        context.IsAsking = envelope.IsAsking;
        context.ScriptLimits = envelope.Limits;
        if (envelope.HasCaller)
            context.Caller = context.CallerRights.Parse(envelope.Caller);

        if (envelope.HasUser)
            _rights.Prepare(envelope.User);

        _watched = Envelope.AsMemory(envelope.Watched, payload);

        if (envelope.ReplyVersion > 0 && context.Version < GroupVersion.Once)
        {
            context.Reply.Error(Errors.NotSupportedByAll(OnceCommand.Row.Name)); // older members skip it too
            return EntryPayload.TickBytes;
        }

        _storedReplyVersion = envelope.ReplyVersion;
        _token = Envelope.AsMemory(envelope.Token, payload);
        return Envelope.AsMemory(envelope.Request, payload);
    }

    /// <summary>
    /// Applies the prepared entry. <paramref name="client"/> is given only on the node to which the client is
    /// connected.
    /// </summary>
    public void Apply(EntryPosition entry, long time, EngineClient? client = null)
    {
        context.BeginEntry(entry, time);
        Run(client);
        context.EndEntry(context.ExpiresActively ? MaxExpiriesPerEntry : 0);
    }

    /// <summary>
    /// Applies an entry without a request, such as a leader's no-op or a membership change. Such an entry advances
    /// cluster time (the leader's timestamp in the last applied entry). A leader's first entry also suspends the
    /// blocked commands until their nodes confirm that the clients are still waiting.
    /// </summary>
    public void ApplyRaftEntry(EntryPosition entry, long time, bool beginsTerm)
    {
        context.BeginEntry(entry, time);
        if (beginsTerm)
        {
            context.Waiting.BeginTerm();
            context.TermBegan?.Invoke();
        }

        context.EndEntry(context.ExpiresActively ? MaxExpiriesPerEntry : 0);
    }

    /// <summary>
    /// Runs the prepared payload as a read. Returns false if the reply must be discarded and the read repeated. That
    /// happens if a log entry must store the read's result, or if the reply is too long to build on this thread. It
    /// also happens if the read found a key that has expired by the leader's clock but not yet by cluster time.
    /// </summary>
    /// <param name="at">The last applied entry.</param>
    /// <param name="clusterTime">That entry's time.</param>
    /// <param name="now">The leader's wall clock.</param>
    /// <param name="isByClusterTime">
    /// Whether expiry is decided by cluster time alone, as it is when the read is repeated.
    /// </param>
    /// <param name="client">The sender.</param>
    public bool Read(EntryPosition at, long clusterTime, long now, bool isByClusterTime, EngineClient? client)
    {
        Databases databases = context.Databases;
        context.BeginRead(at, clusterTime);
        databases.Clock = now;
        databases.LeaderClock = isByClusterTime ? 0 : now;
        databases.SawExpiredKey = false;
        context.NeedsWriteBack = false;
        context.Watches = client?.Watches;
        _channels.Notifications?.BeginRead();
        Run(client);
        bool isRunAgain = context.WillRunAgain;
        databases.LeaderClock = 0;
        databases.Clock = 0;
        _channels.Notifications?.EndRead(isRunAgain);
        return !isRunAgain;
    }

    /// <summary>Runs one data command outside of any entry.</summary>
    public void RunLocally(Command command, CommandArgs args, int database, EntryPosition at, long clusterTime)
    {
        int before = context.Keyspace.Number;
        context.Select(database);
        context.BeginRead(at, clusterTime);
        context.Caller = null;
        context.Scripts.Monitor.IsDisabled = true; // serving other clients would overwrite this request
        command.Handler!(context, args);
        context.Scripts.Monitor.IsDisabled = false;
        context.Databases.EndEntry();
        context.Select(before);
    }

    /// <summary>The arguments of the running command; empty inside a transaction.</summary>
    public IReadOnlyList<byte[]> GetRunningArguments()
    {
        List<byte[]> words = [];
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        if (_payload.Span[0] == EntryPayload.Command && parser.Parse(_payload.Span, out _) == ParseStatus.Complete)
        {
            CommandArgs args = parser.Args(_payload.Span);
            args = _hasIdempotencyToken ? args.From(OnceCommand.PrefixArgumentCount) : args;
            for (int i = 0; i < args.Count; i++)
                words.Add(args[i].ToArray());
        }

        return words;
    }

    private void Run(EngineClient? client)
    {
        context.Databases.IsNoTouch = client is { IsNoTouch: true };
        Invalidations? invalidations = _invalidations.IsActive ? _invalidations : null;
        if (invalidations is not null)
            invalidations.RunningClient = client?.Subscriber;

        RunPayload(client);
        if (invalidations is not null)
        {
            invalidations.RunningClient = null;
            if (!context.WillRunAgain)
                client?.Tracking?.HasCachingCommand = false;
        }
    }

    private void RunPayload(EngineClient? client)
    {
        int replyAt = context.Reply.Length;
        try
        {
            ReadOnlySpan<byte> payload = _payload.Span;
            context.DenialObserver = client?.DenialObserver;
            context.Slots?.BeginRequest();
            switch (payload[0])
            {
                case EntryPayload.Command when _command is null:
                    break; // Decode has written the error
                case EntryPayload.Command or EntryPayload.Transaction
                    when _rights.NeedsCheck && !_rights.Allows(payload, client?.DenialObserver):
                case EntryPayload.Transaction when !_watched.IsEmpty && !AreWatchedKeysUnchanged():
                    break;
                case EntryPayload.Command or EntryPayload.Transaction when _hasIdempotencyToken && context.IsApplying:
                    RunOnce(payload, client);
                    break;
                case EntryPayload.Command or EntryPayload.Transaction:
                    if (IsAdmitted(payload))
                        RunRequest(payload, client);

                    break;
                case EntryPayload.Tick:
                    break;
                case EntryPayload.Unblock:
                    (EntryPosition waiter, UnblockReason reason) = UnblockPayload.Read(payload);
                    if (reason == UnblockReason.Refused)
                        context.Waiting.Refuse(waiter, UnblockPayload.Error(payload));
                    else
                        context.Waiting.Unblock(waiter, reason);

                    break;
                case EntryPayload.Claim:
                    BookkeepingEntries++;
                    ClaimPayload.Apply(payload, context);
                    break;
                // A node has left or restarted. Drop the blocked commands that came from its ended sessions. A session
                // is one run of the node's process.
                case EntryPayload.SessionEnded:
                    (int node, long currentSession) = SessionEndedPayload.Read(payload);
                    context.Waiting.EndSessions(
                        node, currentSession, context.Slots is { } guard ? guard.RefusalOf : null);
                    break;
                case EntryPayload.ScriptAnswer:
                    break; // the waiting script read this entry as soon as it was committed
                case EntryPayload.Options:
                    DataOptions options = DataOptionsCodec.Decode(payload[1..]);
                    _once.OnOptionsChanging(options);
                    context.Options = options;
                    break;
                case EntryPayload.Version when payload[1] <= GroupVersion.Newest:
                    if (context.Version < GroupVersion.OrderedRights)
                        context.Users.ResetRevision(); // earlier releases have no revision of the users

                    context.Version = Math.Max(context.Version, payload[1]);
                    context.VersionRaised?.Invoke();
                    break;
                case byte kind when context.EntryKinds.TryGetValue(kind, out EntryKind? added):
                    BookkeepingEntries += kind == EntryPayload.Subscribers ? 1 : 0;
                    added.Apply(payload);
                    break;
                default:
                    throw new InvalidDataException($"An entry of unknown kind {payload[0]}: a newer version wrote it.");
            }
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            ReplyInternalError(exception, replyAt);
        }
    }

    /// <summary>
    /// Whether the transaction runs. Writes the null reply if a watched key is known to have changed.
    /// </summary>
    private bool AreWatchedKeysUnchanged()
    {
        WatchVerdict verdict = context.ReplicatedWatches.Decide(WatchedPayload.Read(_watched));
        IsUndecided = verdict == WatchVerdict.Undecided;
        if (verdict == WatchVerdict.Changed)
            context.Reply.NullArray();

        return verdict == WatchVerdict.Unchanged;
    }

    /// <summary>Runs a request with an idempotency token, or repeats its stored reply.</summary>
    private void RunOnce(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        OnceRequest request = OnceRequestOf(payload);
        if (_once.TryReplyToDuplicate(request, out ReadOnlySpan<byte> repeated))
        {
            client?.Database = _commands.DatabaseAfter(payload, repeated, context.Keyspace.Number);
            if (_commands.Any(payload, static command => command.IsForAllGroups))
                context.SharedItemObserver?.OnChangeRepeated();

            return;
        }

        // These checks follow the duplicate check, so that a request that has already run gets its stored reply even if
        // the cluster has since become read-only or run out of memory.
        if (context.WriteGuard is { IsReadOnly: true } guard && _commands.Any(payload, guard.Forbids))
        {
            context.Reply.Error(Errors.ReadOnly);
        }
        else if (context.ScriptLimits.IsOutOfMemory && _commands.Any(payload,
            command => command.DeniesOom(context.Version) && command is not ScriptCommand))
        {
            context.Reply.Error(OutOfMemoryReply.Build(context.Databases).AsSpan()[1..^2]); // without "-" and CRLF
        }
        else if (IsAdmitted(payload))
        {
            _once.Begin(request.Version);
            try
            {
                RunRequest(payload, client);
            }
            catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
            {
                ReplyInternalError(exception, replyAt: 0);
            }

            _once.End(request);
        }
    }

    private OnceRequest OnceRequestOf(ReadOnlySpan<byte> payload)
    {
        int version = Math.Max(2, _storedReplyVersion); // RESP2 by default
        if (_command is not null)
        {
            CommandArgs innerArgs = ArgsIn(payload);
            int slot = _command.SingleKeyPosition > 0 ? KeySlot.Of(innerArgs[_command.SingleKeyPosition])
                : _commands.FirstSlot(_command, innerArgs) ?? -1;
            RequestFingerprint fingerprint = OnceCommand.FingerprintOf(context, _command, innerArgs);
            fingerprint =
                _resumedFingerprint is { } original ? new RequestFingerprint(original, original) : fingerprint;
            ReadOnlySpan<byte> token = _parser.Args(payload)[1];
            return new OnceRequest(token, Prefetcher.HashOf(token, context.Entry), fingerprint, slot, version);
        }

        ReadOnlySpan<byte> frames = payload[TransactionPayload.Read(payload).FramesAt..];
        bool needsCallerRights = _commands.Any(payload, static command => command.NeedsCallerRights);
        return new OnceRequest(_token.Span, SipHash.Hash(_token.Span),
            OnceCommand.FingerprintOf(context, frames, needsCallerRights), _commands.FirstSlot(payload) ?? -1, version);
    }

    /// <summary>The arguments of a single command, without its token.</summary>
    private CommandArgs ArgsIn(ReadOnlySpan<byte> payload)
    {
        CommandArgs args = _parser.Args(payload);
        return _hasIdempotencyToken ? args.From(OnceCommand.PrefixArgumentCount) : args;
    }

    /// <summary>Whether this shard group serves the request. Writes the redirection if not.</summary>
    private bool IsAdmitted(ReadOnlySpan<byte> payload) => context.Slots is not { } slots
        || (_command is null ? slots.AdmitsAll(payload[TransactionPayload.Read(payload).FramesAt..])
            : slots.Admits(_command, ArgsIn(payload)));

    private void RunRequest(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        if (_command is not null)
        {
            RunMeasured(_command, ArgsIn(payload), client);
            return;
        }

        long started = meter?.Start() ?? 0;
        RunTransaction(payload, client);
        if (_exec is not null)
            meter?.OnExecuted(_exec, default, started, failed: false, client);
    }

    /// <summary>Tracks the keys that a script reads, for its client's cache.</summary>
    private void TrackScriptRead(Command command, CommandArgs args) =>
        _invalidations.TrackRead(_scriptReader!, command, args);

    /// <summary>
    /// Handles a bug that makes a command throw in the same way on every node: reports the exception and replaces the
    /// reply with an error. The replicas are still identical, so the cluster can continue.
    /// </summary>
    private void ReplyInternalError(Exception exception, int replyAt)
    {
        onDefect?.Invoke(exception);
        context.Reply.Truncate(replyAt);
        context.Reply.Error("ERR internal error, see the server's log"u8);
    }

    private void RunMeasured(Command command, CommandArgs args, EngineClient? client)
    {
        if (context.Forbids(command))
        {
            context.Reply.Error(Errors.ReadOnly); // the cluster became read-only after the request was accepted
            return;
        }

        int errors = context.Reply.ErrorCount;
        // MONITOR must show a script command before the commands that the script calls.
        if (command.Has(CommandFlags.SkipMonitor) && client is not null)
            context.CallObserver = meter?.OnScriptStarting(command, args, client);

        _scriptReader = command is ScriptCommand ? client?.Tracking : null;
        context.ScriptReads = _scriptReader is null ? null : _scriptReads ??= TrackScriptRead;
        long started = meter?.Start() ?? 0;
        int replyStart = context.Reply.Length;
        context.Run(command, args);
        client?.Database = context.Keyspace.Number; // SELECT in a transaction may have changed it
        context.CallObserver = null;
        context.ScriptReads = null;
        if (!context.WillRunAgain)
        {
            meter?.OnExecuted(command, args, started, context.Reply.ErrorCount > errors, client,
                context.Reply.Length - replyStart);
            if (client?.Tracking is { } session && command.Has(CommandFlags.ReadOnly) && command is not ScriptCommand)
                _invalidations.TrackRead(session, command, args);
        }
    }

    /// <summary>Runs the commands of a transaction in order, and writes the array of their replies.</summary>
    private void RunTransaction(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        (int count, int framesAt) = TransactionPayload.Read(payload);
        ReadOnlySpan<byte> frames = payload[framesAt..];
        if (!AreConditionsMet(ref frames))
            return;

        context.Reply.ArrayHeader(count);
        context.IsInTransaction = true;
        for (int position = 0; !frames.IsEmpty; position++)
        {
            int length = Parse(frames);
            ReadOnlySpan<byte> frame = frames[..length];
            // If a request may contain a password, the Raft log holds only a placeholder for it. The client's node has
            // the original request, and runs that instead.
            if (client?.UnloggedRequestAt(position) is { } unlogged)
            {
                Parse(unlogged);
                frame = unlogged;
            }

            CommandArgs args = _parser.Args(frame);
            RunQueued(Resolve(args), args, client);
            frames = frames[length..];
        }

        context.IsInTransaction = false;
    }

    /// <summary>
    /// An EXEC with conditions is stored as the first frame, before the queued commands. If that frame exists, this
    /// method skips it and returns whether the conditions hold. Otherwise it returns true.
    /// </summary>
    private bool AreConditionsMet(ref ReadOnlySpan<byte> frames)
    {
        if (frames.IsEmpty)
            return true;

        int length = Parse(frames);
        CommandArgs first = _parser.Args(frames[..length]);
        if (!first.Is(0, "exec"u8))
            return true;

        frames = frames[length..];
        return ExecConditions.AreMet(context, first);
    }

    /// <summary>
    /// Looks a command up, or writes the error. A command that is newer than the group version is rejected: older
    /// members do not know it and change nothing, so this member must change nothing either.
    /// </summary>
    private Command? Resolve(CommandArgs args)
    {
        Command? command = context.Table.Resolve(args, context.Reply);
        if (command is null || command.Since <= context.Version)
            return command;

        context.Reply.Error(Errors.NotSupportedByAll(command.FullName));
        return null;
    }

    /// <summary>
    /// Runs one command of a transaction. A node-local command touches no data, so only the client's own node runs it.
    /// </summary>
    private void RunQueued(Command? command, CommandArgs args, EngineClient? client)
    {
        if (command?.Handler is not null)
        {
            RunMeasured(command, args, client);
        }
        else if (command is not null && client is not null)
        {
            int errors = context.Reply.ErrorCount;
            long started = meter?.Start() ?? 0;
            int replyAt = context.Reply.Length;
            try
            {
                client.ExecuteInTransaction(command, args, context.Reply);
            }
            catch (Exception exception) when (exception is not OutOfMemoryException)
            {
                // The other nodes run the rest of the transaction, so this node must continue too.
                ReplyInternalError(exception, replyAt);
            }

            meter?.OnExecuted(command, args, started, context.Reply.ErrorCount > errors, client);
        }
    }

    private int Parse(ReadOnlySpan<byte> frame)
    {
        // Requests are parsed on arrival, so only complete ones enter the log.
        return _parser.Parse(frame, out int length) == ParseStatus.Complete && _parser.Count > 0
            ? length
            : throw new InvalidDataException("An entry does not hold a complete command.");
    }
}
