using Redis.Server.Engine.Scripting;

namespace Redis.Server.Engine;

/// <summary>
/// The entry point of the engine: applies log entries to the replicated state, and runs reads, which have the same
/// format. The reply is left in <see cref="CommandContext.Reply"/>. Not thread-safe.
/// </summary>
/// <param name="context">The state; see <see cref="EngineState"/>.</param>
/// <param name="meter">Measures commands.</param>
/// <param name="onDefect">Receives an exception that ended a command in the same way on every node.</param>
internal sealed class CommandRunner(
    CommandContext context, ICommandMeter? meter = null, Action<Exception>? onDefect = null)
{
    // Keys that fall due together are removed over several entries, so that none of them takes long.
    private const int ExpiriesAnEntry = 64;

    // Copying this much is slow, whatever the command does.
    private const int LongPayload = 1024 * 1024;

    private readonly Channels _channels = context.Channels;
    private TrackingSession? _scriptReader;
    private Action<Command, CommandArgs>? _scriptReads;
    private readonly RequestParser _parser = new() { MaxBulkLength = int.MaxValue };
    private ReadOnlyMemory<byte> _payload;
    private readonly Command? _exec = context.Table.Find("exec"u8);
    private readonly PayloadCommands _commands = new(context.Table);
    private Command? _command;
    private bool _hasToken;
    private int _answerVersion;
    private ulong? _resumedSum;
    private ReadOnlyMemory<byte> _token;
    private ReadOnlyMemory<byte> _watched;
    private readonly OrderedRights _rights = new(context);

    /// <summary>What is run, and on what.</summary>
    public CommandContext Context => context;

    /// <summary>Prefetches the keys of the next requests.</summary>
    public KeyPrefetcher Prefetcher { get; } = new(context);

    /// <summary>Whether the entry just applied is a transaction with <see cref="WatchVerdict.Undecided"/>.</summary>
    public bool IsUndecided { get; private set; }

    /// <summary>Whether the prepared payload calls a function that may write, by the libraries as they are now.</summary>
    public bool IsWritingFunction => _command is ScriptCommand { IsReadByState: true } call
        && !call.IsRead(context.Scripts, ArgsIn(_payload.Span));

    /// <summary>Makes a payload the next to be run. True when running it is quick.</summary>
    public bool Prepare(ReadOnlyMemory<byte> payload)
    {
        context.Once.ReplyDefect ??= ReplyDefect;
        int replyAt = context.Reply.Length;
        try
        {
            return Decode(payload);
        }
        catch (Exception exception) when (SharedDefect.Is(exception))
        {
            ReplyDefect(exception, replyAt); // the entry would otherwise stop every node, and again at each start
            return Decode(EntryPayload.TickBytes);
        }
    }

    private bool Decode(ReadOnlyMemory<byte> payload)
    {
        context.ScriptLimits = ScriptLimits.Default;
        context.Caller = null;
        context.IsAsking = false;
        context.IsInTransaction = false; // a defect may have ended the last entry in the middle
        context.RepliesToScript = false;
        context.Waiting.ResumedDeadline = 0;
        _answerVersion = 0;
        _resumedSum = null;
        _watched = default;
        _rights.Reset();
        IsUndecided = false;
        int database = 0;
        ReadOnlySpan<byte> bytes = payload.Span;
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
        _hasToken = _answerVersion > 0;
        switch (bytes[0])
        {
            case EntryPayload.Command:
                Parse(bytes);
                CommandArgs args = _parser.Args(bytes);
                _command = Resolve(args);
                _hasToken = OnceCommand.Carries(_command, args);
                if (_hasToken)
                {
                    args = OnceCommand.Proper(_command, args);
                    _command = Resolve(args);
                }

                return _command is null || (payload.Length < LongPayload && _command.IsQuickCall(args));
            case EntryPayload.Transaction or EntryPayload.Options:
                return false;
            default:
                return context.EntryKinds.GetValueOrDefault(bytes[0])?.IsQuick?.Invoke(bytes) ?? true;
        }
    }

    /// <summary>Notes what a payload says of the request inside of it, and returns that.</summary>
    private ReadOnlyMemory<byte> Unwrap(ReadOnlyMemory<byte> payload, out int database)
    {
        Envelope envelope = new(payload.Span);
        context.Waiting.ResumedDeadline = envelope.ResumedDeadline;
        _resumedSum = envelope.ResumedSum;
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
            // As an unknown command (see Resolve), which it is to a member of an earlier release. Several groups have
            // one database.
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

        _watched = Envelope.Keep(envelope.Watched, payload);

        if (envelope.AnswerVersion > 0 && context.Version < GroupVersion.Once)
        {
            context.Reply.Error(Errors.NotKnownToAll(OnceCommand.Row.Name)); // as above
            return EntryPayload.TickBytes;
        }

        _answerVersion = envelope.AnswerVersion;
        _token = Envelope.Keep(envelope.Token, payload);
        return Envelope.Keep(envelope.Request, payload);
    }

    /// <summary>
    /// Applies the entry whose payload was prepared; <paramref name="client"/> is who proposed it here, if anyone.
    /// </summary>
    public void Apply(EntryPosition entry, long time, EngineClient? client = null)
    {
        context.BeginEntry(entry, time);
        Run(client);
        context.EndEntry(context.ExpiresActively ? ExpiriesAnEntry : 0);
    }

    /// <summary>
    /// Applies an entry of Raft's own, which only advances time. A leader's first entry also suspends the blocked
    /// commands until their nodes confirm them.
    /// </summary>
    public void Observe(EntryPosition entry, long time, bool beginsTerm)
    {
        context.BeginEntry(entry, time);
        if (beginsTerm)
        {
            context.Waiting.BeginTerm();
            context.TermBegan?.Invoke();
        }

        context.EndEntry(context.ExpiresActively ? ExpiriesAnEntry : 0);
    }

    /// <summary>
    /// Runs the prepared payload as a read. False, with nothing to be used of the reply, when it is to be run again: it
    /// met a key that is due by the leader's clock and not yet by cluster time, or has findings to be kept by an entry.
    /// </summary>
    /// <param name="at">The last entry.</param>
    /// <param name="clusterTime">Its time.</param>
    /// <param name="now">The time by this node's clock.</param>
    /// <param name="isByClusterTime">Whether expiry is decided by cluster time alone, as in a second run.</param>
    /// <param name="client">Who asks.</param>
    public bool Read(EntryPosition at, long clusterTime, long now, bool isByClusterTime, EngineClient? client)
    {
        Databases databases = context.Databases;
        context.BeginRead(at, clusterTime);
        databases.Clock = now;
        databases.LeaderClock = isByClusterTime ? 0 : now;
        databases.MetDueKey = false;
        context.HasFindings = false;
        context.Watches = client?.Watches;
        _channels.Notifications?.BeginRead();
        Run(client);
        bool isRunAgain = context.IsRunAgain;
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
        context.Scripts.Watch.IsOff = true; // its frame would be overwritten by other local commands
        command.Handler!(context, args);
        context.Scripts.Watch.IsOff = false;
        context.Databases.EndEntry();
        context.Select(before);
    }

    /// <summary>The words of the command that runs; none inside of a transaction.</summary>
    public IReadOnlyList<byte[]> RunningWords()
    {
        List<byte[]> words = [];
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        if (_payload.Span[0] == EntryPayload.Command && parser.Parse(_payload.Span, out _) == ParseStatus.Complete)
        {
            CommandArgs args = parser.Args(_payload.Span);
            args = _hasToken ? args.From(OnceCommand.HeadWords) : args;
            for (int i = 0; i < args.Count; i++)
                words.Add(args[i].ToArray());
        }

        return words;
    }

    private void Run(EngineClient? client)
    {
        context.Databases.LeavesAccessTimes = client is { LeavesAccessTimes: true };
        Invalidations? invalidations = context.Invalidations is { IsActive: true } active ? active : null;
        if (invalidations is not null)
            invalidations.Running = client?.Subscriber;

        RunPayload(client);
        if (invalidations is not null)
        {
            invalidations.Running = null;
            if (!context.IsRunAgain)
                client?.Tracking?.IsCachingGiven = false;
        }
    }

    private void RunPayload(EngineClient? client)
    {
        int replyAt = context.Reply.Length;
        try
        {
            ReadOnlySpan<byte> payload = _payload.Span;
            context.Witness = client?.DenialWitness;
            context.Slots?.Forget();
            switch (payload[0])
            {
                case EntryPayload.Command when _command is null:
                    break; // it has been answered
                case EntryPayload.Command or EntryPayload.Transaction
                    when _rights.IsDue && !_rights.Allows(payload, client?.DenialWitness):
                case EntryPayload.Transaction when !_watched.IsEmpty && !AreWatchedKeysUnchanged():
                    break;
                case EntryPayload.Command or EntryPayload.Transaction when _hasToken && context.IsApplying:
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
                case EntryPayload.RunOver:
                    (int node, long except) = RunOverPayload.Read(payload);
                    context.Waiting.EndRuns(node, except, context.Slots is { } guard ? guard.RefusalOf : null);
                    break;
                case EntryPayload.ScriptAnswer:
                    break; // it is the answer to an earlier script (ScriptAnswers)
                case EntryPayload.Options:
                    DataOptions options = DataOptionsCodec.Decode(payload[1..]);
                    context.Once.OnOptionsChanging(options);
                    context.Options = options;
                    break;
                case EntryPayload.Version when payload[1] <= GroupVersion.Newest:
                    if (context.Version < GroupVersion.OrderedRights)
                        context.Users.BeginCounting(); // members of earlier releases have not counted

                    context.Version = Math.Max(context.Version, payload[1]);
                    context.VersionRaised?.Invoke();
                    break;
                case byte kind when context.EntryKinds.TryGetValue(kind, out EntryKind? added):
                    added.Apply(payload);
                    break;
                default:
                    throw new InvalidDataException($"An entry of unknown kind {payload[0]}: a newer version wrote it.");
            }
        }
        catch (Exception exception) when (SharedDefect.Is(exception))
        {
            ReplyDefect(exception, replyAt);
        }
    }

    /// <summary>Whether the transaction runs; if a watched key is known to have changed, it has been answered.</summary>
    private bool AreWatchedKeysUnchanged()
    {
        WatchVerdict verdict = context.ReplicatedWatches.Decide(WatchedPayload.Read(_watched));
        IsUndecided = verdict == WatchVerdict.Undecided;
        if (verdict == WatchVerdict.Changed)
            context.Reply.NullArray();

        return verdict == WatchVerdict.Unchanged;
    }

    /// <summary>Runs a request with a token, unless it has been answered before.</summary>
    private void RunOnce(ReadOnlySpan<byte> payload, EngineClient? client)
    {
        OnceRequest request = OnceRequestOf(payload);
        if (context.Once.IsSettled(request, out ReadOnlySpan<byte> repeated))
        {
            client?.Database = _commands.DatabaseAfter(payload, repeated, context.Keyspace.Number);
            return;
        }

        // Only here, because what has run is answered whatever has become of the memory and of the cluster since.
        if (context.WriteGuard is { IsReadOnly: true } guard && _commands.Any(payload, guard.Forbids))
        {
            context.Reply.Error(Errors.ReadOnly);
        }
        else if (context.ScriptLimits.IsOutOfMemory && _commands.Any(payload,
            command => command.DeniesOom(context.Version) && command is not ScriptCommand))
        {
            context.Reply.Error(MemoryRefusal.Of(context.Databases).AsSpan()[1..^2]);
        }
        else if (IsAdmitted(payload))
        {
            context.Once.Begin(request.Version);
            try
            {
                RunRequest(payload, client);
            }
            catch (Exception exception) when (SharedDefect.Is(exception))
            {
                ReplyDefect(exception, replyAt: 0);
            }

            context.Once.End(request);
        }
    }

    private OnceRequest OnceRequestOf(ReadOnlySpan<byte> payload)
    {
        int version = Math.Max(2, _answerVersion);
        if (_command is not null)
        {
            CommandArgs inside = ArgsIn(payload);
            int slot = _command.OnlyKeyAt > 0 ? KeySlot.Of(inside[_command.OnlyKeyAt])
                : _commands.FirstSlot(_command, inside) ?? -1;
            OnceSum sum = OnceCommand.SumOf(context, _command, inside);
            sum = _resumedSum is { } original ? new OnceSum(original, original) : sum;
            ReadOnlySpan<byte> token = _parser.Args(payload)[1];
            return new OnceRequest(token, Prefetcher.HashOf(token, context.Entry), sum, slot, version);
        }

        ReadOnlySpan<byte> frames = payload[TransactionPayload.Read(payload).FramesAt..];
        bool asksForRights = _commands.Any(payload, static command => command.AsksForRights);
        return new OnceRequest(_token.Span, SipHash.Hash(_token.Span), OnceCommand.SumOf(context, frames, asksForRights),
            _commands.FirstSlot(payload) ?? -1, version);
    }

    /// <summary>The arguments of a single command, without its token.</summary>
    private CommandArgs ArgsIn(ReadOnlySpan<byte> payload)
    {
        CommandArgs args = _parser.Args(payload);
        return _hasToken ? args.From(OnceCommand.HeadWords) : args;
    }

    /// <summary>Whether a request runs in this group; if not, it has been answered.</summary>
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
            meter?.Ran(_exec, default, started, failed: false, client);
    }

    /// <summary>The client of the running script is to be told when a key changes that it has read.</summary>
    private void Remember(Command command, CommandArgs args) =>
        context.Invalidations.Remember(_scriptReader!, command, args);

    /// <summary>A bug ended a command, but no node differs from the others by it: the cluster goes on.</summary>
    private void ReplyDefect(Exception exception, int replyAt)
    {
        onDefect?.Invoke(exception);
        context.Reply.Truncate(replyAt);
        context.Reply.Error("ERR internal error, see the server's log"u8);
    }

    private void RunMeasured(Command command, CommandArgs args, EngineClient? client)
    {
        if (context.Forbids(command))
        {
            context.Reply.Error(Errors.ReadOnly); // the node that took it could not know
            return;
        }

        int errors = context.Reply.ErrorCount;
        if (command.Has(CommandFlags.SkipMonitor) && client is not null)
            context.CallWitness = meter?.OnScriptStarting(command, args, client);

        _scriptReader = command is ScriptCommand ? client?.Tracking : null;
        context.ScriptReads = _scriptReader is null ? null : _scriptReads ??= Remember;
        long started = meter?.Start() ?? 0;
        int replyStart = context.Reply.Length;
        context.Run(command, args);
        client?.Database = context.Keyspace.Number; // as it was asked for, or as SELECT in a transaction makes it
        context.CallWitness = null;
        context.ScriptReads = null;
        if (!context.IsRunAgain)
        {
            meter?.Ran(command, args, started, context.Reply.ErrorCount > errors, client,
                context.Reply.Length - replyStart);
            if (client?.Tracking is { } session && command.Has(CommandFlags.ReadOnly) && command is not ScriptCommand)
                context.Invalidations.Remember(session, command, args);
        }
    }

    /// <summary>EXEC: the queued commands in order, nothing in between, one array of replies.</summary>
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
            if (client?.UnloggedRequestAt(position) is { } own)
            {
                Parse(own);
                frame = own;
            }

            CommandArgs args = _parser.Args(frame);
            RunQueued(Resolve(args), args, client);
            frames = frames[length..];
        }

        context.IsInTransaction = false;
    }

    /// <summary>Whether the queued commands run: an EXEC that asks for something stands before them.</summary>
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
    /// The command of a request. One that a member of an earlier release may not know does nothing here either: decided
    /// at its place in the log, where all members know the same version of the group.
    /// </summary>
    private Command? Resolve(CommandArgs args)
    {
        Command? command = context.Table.Resolve(args, context.Reply);
        if (command is null || command.Since <= context.Version)
            return command;

        context.Reply.Error(Errors.NotKnownToAll(command.FullName));
        return null;
    }

    /// <summary>A local command inside MULTI touches no data: only the node that owes the reply runs it.</summary>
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
                ReplyDefect(exception, replyAt); // other nodes run the rest of the transaction, so this one does too
            }

            meter?.Ran(command, args, started, context.Reply.ErrorCount > errors, client);
        }
    }

    private int Parse(ReadOnlySpan<byte> frame)
    {
        // The gate lets only complete requests into the log.
        return _parser.Parse(frame, out int length) == ParseStatus.Complete && _parser.Count > 0
            ? length
            : throw new InvalidDataException("An entry does not hold a complete command.");
    }
}
