using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Once;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Tracking;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Execution;

/// <summary>
/// The entry point of the engine: applies log entries to the replicated state, and runs reads, which have the same
/// payload format as entries. Call <c>Prepare</c> with a payload, and then <see cref="Apply"/> or
/// <see cref="Read"/>. The reply is left in <see cref="CommandContext.Reply"/>. Not thread-safe.
/// </summary>
/// <remarks>
/// A payload is one command, a transaction, or an internal entry. A prepared request has a <c>Command</c> only in the
/// first case, and only if decoding has accepted it.
/// </remarks>
internal sealed class CommandRunner
{
    // Keys that expire together are removed over several entries, so that no entry takes long.
    private const int MaxExpiriesPerEntry = 64;

    private readonly CommandContext _context;
    private readonly ICommandMeter? _meter;
    private readonly OnceExecutor _once;
    private readonly Scripts _scripts;
    private readonly PayloadCommands _commands;
    private readonly ApplyTimeAclCheck _rights;
    private readonly RequestDecoder _decoder;
    private readonly TransactionRunner _transactions;
    private readonly InternalEntryRunner _internalEntries;
    private readonly RequestMemoryCheck _memory;
    private ReadOnlyMemory<byte> _runningPayload;
    private bool _runningHasToken;

    /// <param name="context">The state; see <see cref="EngineState"/>.</param>
    /// <param name="meter">Measures commands.</param>
    /// <param name="onDefect">
    /// Receives each <see cref="InternalErrorException"/>. Without it, they are thrown, so that none goes unnoticed.
    /// </param>
    public CommandRunner(CommandContext context, ICommandMeter? meter = null, Action<Exception>? onDefect = null)
    {
        _context = context;
        _meter = meter;
        _once = context.State.Once;
        _scripts = Scripts.Of(context);
        context.Budget.ScriptBytes = () => _scripts.Bytes;
        _commands = new PayloadCommands(context.Table);
        _rights = new ApplyTimeAclCheck(context);
        context.State.Waiting.DenialOf =
            (user, args) => ReplicatedUsers.Of(context).DenialOf(user, args, context.Version);
        _decoder = new RequestDecoder(context, _rights);
        _transactions = new TransactionRunner(context, this, _decoder, meter);
        _internalEntries = new InternalEntryRunner(context, this);
        Prefetcher = new KeyPrefetcher(context);
        context.Observers = Observers = new LocalObservers(context, onDefect ?? (static error => throw error));
        _memory = new RequestMemoryCheck(context, _commands, Observers);
    }

    /// <summary>This node's subscribers, client tracking and statistics, which are not replicated.</summary>
    public LocalObservers Observers { get; }

    public CommandContext Context => _context;

    public KeyPrefetcher Prefetcher { get; }

    /// <summary>
    /// Whether the entry just applied is a transaction that did not run, because it is not yet known whether its
    /// watched keys have changed. The client's node then aborts the transaction or proposes it again.
    /// </summary>
    public bool IsUndecided { get; private set; }

    /// <summary>
    /// Counts, for INFO, the applied entries that settle blocked clients' pops or report numbers of subscribers. It is
    /// not replicated state.
    /// </summary>
    public long BookkeepingEntries { get; set; }

    /// <summary>
    /// The next time at which a key expires, a blocked command times out or a pause ends; long.MaxValue if there is
    /// none. These events change the state, so a log entry must be proposed at that time.
    /// </summary>
    public long NextDueTime => Math.Min(
        Math.Min(_context.Databases.Blocked.NextDueTime, IsPaused ? _context.State.Pause.Until : long.MaxValue),
        ExpiresActively ? _context.Databases.EarliestExpiry : long.MaxValue);

    private bool IsPaused => _context.State.Pause.Until > _context.Now;

    /// <summary>
    /// Whether applying an entry also deletes expired keys that no command has accessed. Under REPLICAOF (IsReplica),
    /// the upstream Redis decides when keys expire.
    /// </summary>
    private bool ExpiresActively => _context.Options.ExpiresActively && !_context.State.IsReplica;

    /// <summary>
    /// Whether the prepared payload calls a function that may write, according to the currently loaded libraries.
    /// </summary>
    public bool IsWritingFunction(in PreparedRequest request) =>
        request.Command is ScriptCommand { IsReadStateDependent: true } call && !call.IsRead(_scripts, request.Args);

    public PreparedRequest Prepare(ReadOnlyMemory<byte> payload)
    {
        Prepare(payload, command: null, ranges: default, out PreparedRequest request);
        return request;
    }

    /// <summary>
    /// Decodes the next payload in place, which saves a copy of the large result. Its command and ranges are given if
    /// they are known (<see cref="ParsedCommand"/>).
    /// </summary>
    public void Prepare(ReadOnlyMemory<byte> payload, Command? command, scoped ReadOnlySpan<ArgRange> ranges,
        out PreparedRequest request)
    {
        request = default;
        int replyAt = _context.Reply.Length;
        try
        {
            request.IsQuick = _decoder.Decode(payload, command, ranges, ref request);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            // If it were not caught, the exception would stop every node, now and after each restart.
            Observers.RunningCommand = request.Command ?? command;
            DeterministicFault.Reply(_context, exception, replyAt);
            PrepareTick(out request);
        }
    }

    /// <summary>
    /// Prepares a request that an operator has skipped. It only advances time, and replies with an error. If the
    /// request has an idempotency token, the error is stored as its reply. The client's retries, which may be in the
    /// log already, then do not run either.
    /// </summary>
    public void PrepareSkipped(ReadOnlyMemory<byte> payload, out PreparedRequest request)
    {
        try
        {
            if (_commands.HasToken(payload.Span))
            {
                Prepare(payload, command: null, ranges: default, out request);
                request.IsSkipped = true;
                return;
            }
        }
        catch (Exception exception)
            when (exception is InvalidDataException || DeterministicFault.IsDeterministic(exception))
        {
            // It may have been skipped because it is malformed.
        }

        _context.Reply.Error(Errors.Skipped);
        PrepareTick(out request);
    }

    /// <summary>
    /// Applies the prepared entry. <paramref name="client"/> is given only on the node to which the client is
    /// connected. <paramref name="ordinal"/> is the request's place in a <see cref="PipelinePayload"/>.
    /// </summary>
    public void Apply(
        in PreparedRequest request, EntryPosition entry, long time, EngineClient? client = null, int ordinal = 0)
    {
        BeginApply(request, entry, time, client, ordinal);
        EndApply();
    }

    /// <summary>
    /// The first half of <see cref="Apply"/>, which runs the request. If the command blocks, the caller can register
    /// its client before the second half, which may already serve the command.
    /// </summary>
    public void BeginApply(
        in PreparedRequest request, EntryPosition entry, long time, EngineClient? client, int ordinal)
    {
        // An entry must not depend on this node's journal.
        if (!request.AsOf.IsEmpty)
        {
            _context.Reply.Error(ProxyProtocol.AsOfLost);
            PrepareTick(out PreparedRequest tick);
            BeginApply(tick, entry, time, client, ordinal);
            return;
        }

        SetUpContextFor(request);
        Observers.BeginStep(entry.Index, ordinal, time);
        _context.Step.BeginApply(entry, time, ordinal);

        // A transaction with watched keys evicts later, in CheckWatchesAndEvict, because it may evict one of them.
        if (request.Watched.IsEmpty && !IsHeldByPause(request))
            _memory.EvictFor(request, watchedKeys: default, out _);

        _memory.UpdateIsFull();
        RunObserved(request, client);

        // A command that has blocked keeps its user, whose permissions are checked again when it is served.
        if (_context.State.Waiting.IsWaiting && _context.Version >= GroupVersion.UsersOfWaiters)
            _context.Databases.Blocked.Find(entry)?.User = AclText.Decode(request.UserName);
    }

    /// <summary>The second half, which lets waiters and Redis replicas see the request's changes.</summary>
    public void EndApply()
    {
        _context.Step.EndApply(ExpiresActively ? MaxExpiriesPerEntry : 0);
        Observers.Channels.Ring.EndStep();
    }

    /// <summary>
    /// Applies an entry without a request, such as a leader's no-op or a membership change. Such an entry advances
    /// cluster time.
    /// </summary>
    public void ApplyRaftEntry(EntryPosition entry, long time, bool beginsTerm)
    {
        _context.Request = default;
        Observers.BeginStep(entry.Index, ordinal: 0, time);
        _context.Step.BeginApply(entry, time);
        if (beginsTerm)
        {
            _context.State.Waiting.BeginTerm();
            _context.State.TermBegan?.Invoke();
        }

        EndApply();
    }

    /// <summary>
    /// Runs the prepared payload as a read. Returns false if the reply must be discarded and the read repeated. That
    /// happens if a log entry must store the read's result, or if the reply is too long to build on this thread. It
    /// also happens if the read found a key that has expired by the leader's clock but not yet by cluster time.
    /// </summary>
    /// <param name="request">The read.</param>
    /// <param name="at">The last applied entry.</param>
    /// <param name="clusterTime">That entry's time.</param>
    /// <param name="now">The leader's wall clock.</param>
    /// <param name="isByClusterTime">
    /// Whether expiry is decided by cluster time alone, as it is when the read is repeated.
    /// </param>
    /// <param name="client">The sender.</param>
    /// <param name="skipsWriteBack">See <see cref="CurrentRequest.SkipsWriteBack"/>.</param>
    public bool Read(in PreparedRequest request, EntryPosition at, long clusterTime, long now, bool isByClusterTime,
        EngineClient? client, bool skipsWriteBack = false)
    {
        SetUpContextFor(request);
        if (request.Command?.Has(CommandTraits.Watches) == true)
            _context.Request.Watches = client?.WatchesToExtend;

        _context.Request.SkipsWriteBack = skipsWriteBack;
        Databases databases = _context.Databases;
        _context.Step.BeginRead(at, clusterTime);

        // The time that commands such as TTL see.
        databases.Clock = now;
        if (request.Command is null or ScriptCommand) // null for a transaction, which may contain a script
            _memory.UpdateIsFull(); // a script that does not declare its flags is refused even if it only reads

        // This turns on the check for keys that have expired since cluster time, which a repeated read skips.
        databases.RerunCutoff = isByClusterTime ? 0 : now;
        databases.SawExpiredKey = false;
        Observers.Channels.Notifications?.BeginRead();
        RunObserved(request, client);
        bool willRunAgain = _context.Step.WillRunAgain;
        databases.RerunCutoff = 0;
        databases.Clock = 0;
        Observers.Channels.Notifications?.EndRead(willRunAgain);
        return !willRunAgain;
    }

    /// <summary>Runs one data command on this node only, bypassing the log.</summary>
    public void RunLocally(Command command, CommandArgs args, int database, EntryPosition at, long clusterTime)
    {
        CurrentRequest outer = _context.Request;
        int before = _context.Keyspace.Number;
        _context.Select(database);
        _context.Step.BeginRead(at, clusterTime);
        _context.Request = default;
        _scripts.Monitor.IsDisabled = true; // serving other clients would overwrite this request
        command.Handler!(_context, args);
        _scripts.Monitor.IsDisabled = false;
        _context.Databases.EndEntry();
        _context.Select(before);
        _context.Request = outer;
    }

    /// <summary>The arguments of the running command; empty inside a transaction.</summary>
    public IReadOnlyList<byte[]> GetRunningArguments()
    {
        RequestParser parser = new() { MaxBulkLength = int.MaxValue };
        ReadOnlySpan<byte> payload = _runningPayload.Span;
        if (payload[0] != EntryPayload.Command || parser.Parse(payload, out _) != ParseStatus.Complete)
            return [];

        int first = _runningHasToken ? OnceCommand.PrefixArgumentCount : 0;
        return parser.Args(payload).From(first).ToList();
    }

    /// <summary>
    /// Runs one data command of the current request, and reports it to statistics and client tracking.
    /// </summary>
    /// <remarks>A transaction passes the bytes that the memory budget has already admitted for it.</remarks>
    public void RunMeasured(Command command, in CommandArgs args, EngineClient? client, long admittedBytes = 0)
    {
        if (_context.State.Forbids(command))
        {
            _context.Reply.Error(Errors.ReadOnly); // the cluster became read-only after the request was accepted
            return;
        }

        int errors = _context.Reply.ErrorCount;
        // MONITOR must show a script command, which has the flag SkipMonitor, before the commands that it calls.
        if (client is not null && command is ScriptCommand)
            Observers.CallObserver = _meter?.OnScriptStarting(command, args, client);

        long started = _meter?.Start() ?? 0;
        int replyStart = _context.Reply.Length;

        // The memory budget calls the handler, or replies with OOM if the command does not fit.
        _context.Budget.Run(command, args, admittedBytes);
        client?.Database = _context.Keyspace.Number; // SELECT in a transaction may have changed it
        Observers.CallObserver = null;
        if (_context.Step.WillRunAgain)
            return;

        bool hasFailed = _context.Reply.ErrorCount > errors;
        _meter?.OnExecuted(command, args, started, hasFailed, client, _context.Reply.Length - replyStart);
        if (client?.Tracking is { } session && command.Has(CommandFlags.ReadOnly) && command is not ScriptCommand)
            Observers.Invalidations.TrackRead(session, command, args);
    }

    /// <summary>Replaces a request that cannot run with a tick, an entry that only advances time.</summary>
    private static void PrepareTick(out PreparedRequest request)
    {
        request = default;
        request.Payload = EntryPayload.TickBytes;
        request.IsQuick = true;
    }

    private void SetUpContextFor(in PreparedRequest request)
    {
        if (request.Circumstances.HasValue) // from the payload's headers
            _context.Request = request.Circumstances.Value;
        else
            _context.Request = default;

        _context.Select(request.Database);
    }

    /// <summary>Runs the payload while this node's observers, such as client tracking, know its sender.</summary>
    private void RunObserved(in PreparedRequest request, EngineClient? client)
    {
        _runningPayload = request.Payload;
        _runningHasToken = request.HasToken;
        IsUndecided = false;
        Observers.Client = client;
        Observers.RunningCommand = request.Command;
        _context.Databases.IsNoTouch = client is { IsNoTouch: true };
        Invalidations? invalidations = Observers.Invalidations.IsActive ? Observers.Invalidations : null;
        if (invalidations is not null)
            invalidations.RunningClient = client?.Subscriber;

        RunPayload(request, client);
        Observers.Client = null;
        if (invalidations is not null)
        {
            invalidations.RunningClient = null;
            if (!_context.Step.WillRunAgain)
                client?.Tracking?.HasCachingCommand = false; // CLIENT CACHING holds for one request
        }
    }

    private void RunPayload(in PreparedRequest request, EngineClient? client)
    {
        int replyAt = _context.Reply.Length;
        try
        {
            ReadOnlySpan<byte> payload = request.Payload.Span;
            _context.State.Slots?.BeginRequest();
            if (payload[0] is EntryPayload.Command or EntryPayload.Transaction)
                CheckAndRun(request, payload, client);
            else
                _internalEntries.Apply(payload);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            DeterministicFault.Reply(_context, exception, replyAt);
        }
    }

    /// <summary>
    /// Checks a client's command or transaction, and runs it. A check that ends the request writes the reply.
    /// </summary>
    private void CheckAndRun(in PreparedRequest request, ReadOnlySpan<byte> payload, EngineClient? client)
    {
        bool isTransaction = payload[0] == EntryPayload.Transaction;
        if (!isTransaction && request.Command is null)
            return; // Decode has written the error

        // Permissions were checked on arrival. User is set if a change of the ACL users requires a second check.
        if (request.User is { } user && !_rights.Allows(payload, user))
            return;

        if (!request.HasToken && IsHeldByPause(request))
        {
            _context.Reply.Error(WritePause.Error);
            return;
        }

        if (isTransaction && !request.Watched.IsEmpty && !CheckWatchesAndEvict(request))
            return;

        if (request.HasToken && _context.Step.IsApplying)
        {
            RunWithToken(request, client); // checks slot and memory itself, unless the request is a duplicate
            return;
        }

        bool mayBeResentScript = request is { HasToken: true, Command: ScriptCommand }
            && client is { IsBehindProxy: true };
        if (mayBeResentScript && _once.TryRepeatInRead(request.Token.Span, request.Command!, request.Args))
            return;

        if (!AdmitOrRedirect(request))
            return;

        if (_memory.IsFull && _context.Step.IsApplying && _memory.IsRefusedWhenFull(request))
            _memory.Refuse(request, client);
        else
            Execute(request, client);
    }

    /// <summary>
    /// Returns whether a transaction with watched keys runs. If they are unchanged, it first evicts keys for the
    /// transaction, which may change them after all. On false, it has written the null reply or set IsUndecided.
    /// </summary>
    private bool CheckWatchesAndEvict(in PreparedRequest request)
    {
        WatchClause clause = WatchedPayload.Read(request.Watched);
        WatchVerdict verdict = _context.State.ReplicatedWatches.Decide(clause);
        if (verdict == WatchVerdict.Unchanged)
        {
            _memory.EvictFor(request, clause.Keys.Span, out bool hasEvictedWatchedKey);
            if (hasEvictedWatchedKey)
                verdict = WatchVerdict.Changed;
        }

        IsUndecided = verdict == WatchVerdict.Undecided;
        if (verdict == WatchVerdict.Changed)
            _context.Reply.NullArray();

        return verdict == WatchVerdict.Unchanged;
    }

    /// <summary>Runs a request with an idempotency token, or repeats its stored reply.</summary>
    private void RunWithToken(in PreparedRequest request, EngineClient? client)
    {
        ReadOnlySpan<byte> payload = request.Payload.Span;
        OnceRequest once = OnceRequestOf(request);
        if (FenceCommands.Includes(request.Command))
        {
            // A request that has run here keeps its reply here, even if its slot has moved.
            if (!_once.TryAnswerFence(once) && AdmitOrRedirect(request))
                _once.Fence(once, FenceCommands.IsRationed(request.Args));

            return;
        }

        if (_once.TryReplyToDuplicate(once, out ReadOnlySpan<byte> repeated))
        {
            // The retry does not run, but a SELECT in its transaction must still take effect for this client. And the
            // reply to a command such as SCRIPT LOAD must still wait until the other shard groups have the change.
            client?.Database = _commands.DatabaseAfter(payload, repeated, _context.Keyspace.Number);
            if (_commands.Any(payload, static command => command.IsForAllGroups))
                _context.State.SharedItemObserver?.OnChangeRepeated();

            return;
        }

        // These checks follow the duplicate check, so that a request that has already run gets its stored reply even if
        // the cluster has since become read-only or run out of memory.
        if (_context.State.WriteGuard is { IsReadOnly: true } guard && _commands.Any(payload, guard.Forbids))
            _context.Reply.Error(Errors.ReadOnly);
        else if (IsHeldByPause(request))
            _context.Reply.Error(WritePause.Error);
        else if (LacksReplicas(payload))
            _context.Reply.Error(Errors.NoReplicas);
        else if (_memory.LacksMemoryWithToken(request))
            _context.Reply.Error(_memory.OutOfMemoryError);
        else if (AdmitOrRedirect(request))
            ExecuteAndStoreReply(request, once, client);
    }

    /// <summary>Whether a request may change the data during a pause. A message changes none, so it passes.</summary>
    private bool IsHeldByPause(in PreparedRequest request) => IsPaused && _context.Step.IsApplying
        && request.Payload.Span[0] is EntryPayload.Command or EntryPayload.Transaction
        && _commands.Aggregate<bool>(request.Payload.Span, (any, command, args) => any || MayWrite(command, args));

    private bool MayWrite(Command command, CommandArgs args) => command is ScriptCommand script
        ? script.MayWrite && script.Accepts(args.Count) && !script.RunsDuringWritePause(_scripts, args)
        : command.ChangesKeys;

    private bool LacksReplicas(ReadOnlySpan<byte> payload) =>
        _context.Request.Flags.LacksReplicas && _commands.Any(payload, static command => command.ChangesKeys);

    private void ExecuteAndStoreReply(in PreparedRequest request, in OnceRequest once, EngineClient? client)
    {
        _context.Databases.Journal.OnToken(once.Hash, request.UserName);
        _once.Begin(once.Version);
        try
        {
            Execute(request, client);
        }
        catch (Exception exception) when (DeterministicFault.IsDeterministic(exception))
        {
            DeterministicFault.Reply(_context, exception, replyAt: 0); // Begin has given this reply its own buffer
        }

        _once.End(once);
    }

    /// <summary>Describes a request with a token for the duplicate check.</summary>
    private OnceRequest OnceRequestOf(in PreparedRequest request)
    {
        const int NoSlot = -1;
        int keyless = _context.Version >= GroupVersion.RecordedTokens ? OnceCommand.KeylessSlot : NoSlot;
        int respVersion = Math.Max(2, request.StoredReplyVersion); // RESP2 by default
        if (request.Command is { } single)
        {
            CommandArgs innerArgs = request.Args;
            int slot = single.SingleKeyPosition > 0 ? KeySlot.Of(innerArgs[single.SingleKeyPosition])
                : _commands.FirstSlot(single, innerArgs) ?? keyless;
            RequestFingerprint fingerprint = OnceCommand.FingerprintOf(_context, single, innerArgs);
            if (request.ResumedFingerprint is { } original) // a blocked command that its node has proposed again
                fingerprint = new RequestFingerprint(original, original);
            ReadOnlySpan<byte> token = request.Token.Span;
            ulong tokenHash = Prefetcher.HashOf(token, _context.Step.Entry);
            return new OnceRequest(token, tokenHash, fingerprint, slot, respVersion);
        }

        ReadOnlySpan<byte> payload = request.Payload.Span;
        ReadOnlySpan<byte> frames = payload[TransactionPayload.Read(payload).FramesAt..];
        bool needsCallerRights = _commands.Any(payload, static command => command.NeedsCallerRights);
        return new OnceRequest(request.Token.Span, SipHash.Hash(request.Token.Span),
            OnceCommand.FingerprintOf(_context, frames, needsCallerRights), _commands.FirstSlot(payload) ?? keyless,
            respVersion);
    }

    /// <summary>Whether this shard group serves the request. Writes the redirection if not.</summary>
    private bool AdmitOrRedirect(in PreparedRequest request)
    {
        if (_context.State.Slots is not { } slots)
            return true;

        if (request.Command is { } command)
            return slots.Admits(command, request.Args);

        return slots.AdmitsAll(request.Payload.Span[TransactionPayload.Read(request.Payload.Span).FramesAt..]);
    }

    private void Execute(in PreparedRequest request, EngineClient? client)
    {
        if (request.IsSkipped)
            _context.Reply.Error(Errors.Skipped);
        else if (request.Command is { } command)
            RunMeasured(command, request.Args, client);
        else
            _transactions.Run(request.Payload.Span, client);
    }
}
