using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Raft.Storage.StateMachines;

namespace Raft.Storage;

/// <summary>
/// A state machine with typed commands, results and state, and with timers. Implement <see cref="Apply"/>, give the
/// instance to a node, and call <see cref="ProposeAsync(TCommand, CancellationToken)"/> and <see cref="ReadAsync"/> on
/// any thread. Entries, snapshots and the results of idempotent proposals are serialized for you.
/// </summary>
/// <typeparam name="TState">All replicated state. Mark a cache in it with [JsonIgnore].</typeparam>
/// <typeparam name="TCommand">A change to the state.</typeparam>
/// <typeparam name="TResult">The result of a command.</typeparam>
public abstract class RaftStateMachine<TState, TCommand, TResult>
    : IStateMachine<TResult>, IResultFormat<TResult>, INodeBound<TResult>
{
    // An entry is either a command or a tick, which the leader proposes to fire the earliest due timer. Its first byte
    // tells which, and in which format.
    private readonly StateCodec<TState> _states;
    private readonly CommandCodec<TCommand> _commands;
    private readonly ResultCodec<TResult> _results;
    private readonly ReplicatedTimers _timers = new();
    private readonly TypedDigests<TState, TCommand> _digests;
    private readonly StateTypes _types;
    private readonly ReadResults _reads;
    private readonly Immutability _immutability;
    private readonly HashOrder _order;
    private readonly IRaftSerializer _serializer;
    private readonly TypedReplayJudge<TState, TCommand> _replayJudge;
    private volatile RaftNode<TResult>? _node;
    private bool _isTimerLoopStarted;
    private LogEntry? _entry; // null outside Apply
    private FiredTimer? _fired; // the timer that the latest entry has fired, if any
    private bool _hasLeftInitialState;
    private volatile int _activeVersion;

    // The latest exceptions of these two kinds, which IsRefusal recognizes by their identity.
    private Exception? _unreadableCommandError;
    private Exception? _noTimerDueError;

    /// <summary>Creates a state machine whose values are stored field by field, as JSON.</summary>
    /// <param name="initial">The state before the first command; the same on all nodes.</param>
    /// <param name="json">The options of a <see cref="System.Text.Json.Serialization.JsonSerializerContext"/> with all
    /// three types, or <see cref="JsonSerializerOptions.Default"/> for reflection.</param>
    /// <exception cref="ArgumentException">The options have no metadata for one of the types.</exception>
    protected RaftStateMachine(TState initial, JsonSerializerOptions json)
        : this(initial, new JsonRaftSerializer(json, typeof(TState), typeof(TCommand), typeof(TResult)))
    {
    }

    /// <summary>Creates a state machine with a serializer of your choice.</summary>
    /// <param name="initial">The state before the first command; the same on all nodes.</param>
    /// <param name="serializer">Serializes all three types.</param>
    protected RaftStateMachine(TState initial, IRaftSerializer serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        _serializer = serializer;
        _states = new StateCodec<TState>(serializer, GetType(), () => State, () => Logger);
        _commands = new CommandCodec<TCommand>(serializer, GetType(), () => Logger);
        _results = new ResultCodec<TResult>(serializer, GetType(), () => Logger, DetachPartOfResult);
        _digests = new TypedDigests<TState, TCommand>(serializer, _states, _commands, _timers, () => _node?.Logger);
        _types = new StateTypes(serializer, typeof(TState), GetType(), () => Logger);
        _immutability = new Immutability(_types, GetType(), () => Logger);
        _reads = new ReadResults(_types, _immutability.OnCopied);
        _order = new(serializer, _types, new StateTypes(serializer, typeof(TCommand), GetType(), () => Logger));
        State = initial;
        _replayJudge = new(serializer, _states, _commands, _types, _timers, () => State, CaptureDigest, OwnDigestOf);
    }

    /// <summary>
    /// The application version in force (<see cref="RaftNodeOptions.ApplicationVersion"/>). Within <see cref="Apply"/>,
    /// it is the version at that entry, and so the same on all nodes and in every replay. On other threads it is
    /// <see cref="RaftNode{TResult}.ActiveVersion"/>.
    /// </summary>
    public int ActiveVersion => _activeVersion;

    int IStateMachine<TResult>.ActiveVersion
    {
        get => _activeVersion;
        set => _activeVersion = value;
    }

    /// <summary>The replicated state. Change it only in <see cref="Apply"/>.</summary>
    protected TState State { get; set => field = _order.OfAssigned(value); }

    /// <summary>The entry that is being applied: use its time as the clock, and its id as a random seed.</summary>
    /// <exception cref="InvalidOperationException">Used outside <see cref="Apply"/>.</exception>
    protected LogEntry Entry
    {
        get
        {
            // The program may keep the payload, so pooled memory, which exposes no array, is copied first.
            LogEntry entry = RequireCurrentEntry();
            if (!MemoryMarshal.TryGetArray(entry.Payload, out _))
                _entry = entry with { Payload = entry.Payload.ToArray() };

            return RequireCurrentEntry();
        }
    }

    /// <summary>
    /// Override this with true if <see cref="Apply"/> only ever replaces <see cref="State"/>, and never mutates it.
    /// A refused command then has no effect on the state or the timers, and snapshots are written in the background.
    /// Otherwise the node answers nothing while it writes one, and undoes a refused command only if the state's types
    /// show that it is immutable. If the types have a settable member or a mutable collection, the node pauses for a
    /// snapshot in any case, and logs that member.
    /// </summary>
    protected virtual bool IsStateImmutable => false;

    /// <summary>
    /// The version of the digest format. Digests are compared only between nodes with the same version. The default
    /// identifies the builds of the assemblies of this type and of the state type.
    /// </summary>
    protected virtual long DigestVersion =>
        (31 * IStateMachine<TResult>.BuildOf(GetType())) + IStateMachine<TResult>.BuildOf(typeof(TState));

    long IStateMachine<TResult>.DigestVersion => _digests.CombineWithLibraryVersion(DigestVersion);

    bool IStateMachine<TResult>.KeepsPayloads => false;

    string? INodeBound<TResult>.SnapshotLoss => _states.Loss;

    bool INodeBound<TResult>.CanUndoCommands => IsStateImmutable || !_types.CanChange(_types.Copier.Root.Shape);

    bool INodeBound<TResult>.HasChangedTimers => _timers.HasChanges;

    Type INodeBound<TResult>.StateType => typeof(TState);

    bool INodeBound<TResult>.IsUnused => _node is null && !_hasLeftInitialState;

    FiredTimer? INodeBound<TResult>.Fired => _fired;

    IReplayJudge INodeBound<TResult>.ReplayJudge => _replayJudge;

    private ILogger Logger => _node?.Logger ?? NullLogger.Instance;

    private RaftNode<TResult> Node => _node ?? throw NodeBinding.Unbound(this);

    /// <summary>
    /// Proposes a command, on any node. The outcomes are those of
    /// <see cref="RaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, CancellationToken)"/>.
    /// </summary>
    /// <param name="command">Serialized before the method returns.</param>
    /// <param name="cancellationToken">Cancels the wait. The command may still be applied.</param>
    /// <returns>The result of <see cref="Apply"/> on this node, once a majority has the command on disk.</returns>
    /// <exception cref="SerializationException">The command would not arrive as it is; nothing was done.</exception>
    public Task<TResult> ProposeAsync(TCommand command, CancellationToken cancellationToken = default) =>
        ProposeCommandAsync(command, token: null, cancellationToken);

    /// <summary>
    /// Proposes a command idempotently: for ten minutes, retries with the same token on any node apply it once, and
    /// get the first result or refusal.
    /// </summary>
    /// <param name="command">Serialized before the method returns.</param>
    /// <param name="token">Identifies the command, such as a <see cref="Guid.NewGuid"/>.</param>
    /// <param name="cancellationToken">Cancels the wait. The command may still be applied.</param>
    /// <exception cref="ArgumentException">Another command has come with this token. This one did nothing.</exception>
    public Task<TResult> ProposeAsync(TCommand command, Guid token, CancellationToken cancellationToken = default) =>
        ProposeCommandAsync(command, token, cancellationToken);

    /// <summary>Reads the state linearizably, on any node (<see cref="RaftNode{TResult}.ReadAsync"/>).</summary>
    /// <typeparam name="T">The type of the value read.</typeparam>
    /// <param name="read">Must be quick, and change nothing. It may return objects of the state: the caller gets a copy
    /// of what can change.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="InvalidOperationException">The value read may change, and cannot be copied.</exception>
    public Task<T> ReadAsync<T>(Func<TState, T> read, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(read);
        return Node.ReadAsync(() => Read(read), cancellationToken);
    }

    /// <summary>Reads this node's state, which may be stale (<see cref="RaftNode{TResult}.ReadLocalAsync"/>).</summary>
    /// <typeparam name="T">The type of the value read.</typeparam>
    /// <param name="read">As in <see cref="ReadAsync"/>.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public Task<T> ReadLocalAsync<T>(Func<TState, T> read, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(read);
        return Node.ReadLocalAsync(() => Read(read), cancellationToken);
    }

    /// <summary>
    /// Streams every command that this node applies from now on, in order and with its result. That includes the
    /// commands of timers, but not refused ones or retries. If it is called within a read function, the stream begins
    /// with the first command after the state that the function sees.
    /// </summary>
    /// <inheritdoc cref="RaftNode{TResult}.Watch" path="/param|/returns"/>
    public IAsyncEnumerable<AppliedCommand<TCommand, TResult>> WatchAsync(
        CancellationToken cancellationToken = default) => Node.WatchAs(ToAppliedCommand, cancellationToken);

    /// <summary>
    /// Applies a committed command. It must be deterministic: use only the command, <see cref="State"/>,
    /// <see cref="Entry"/> and <see cref="ActiveVersion"/>. It never runs concurrently with itself or with a read.
    /// </summary>
    /// <param name="command">A proposed command, or the command of a timer that fires; never null.</param>
    /// <returns>The result. It may be an object of the state: the proposer gets a copy of what can change.</returns>
    protected abstract TResult Apply(TCommand command);

    /// <inheritdoc cref="IStateMachine{TResult}.IsRefusal"/>
    protected virtual bool IsRefusal(Exception exception) => IStateMachine<TResult>.IsParserException(exception);

    /// <summary>
    /// Captures a digest of the state, which nodes compare to detect divergence
    /// (<see cref="IStateMachine{TResult}.CaptureDigest"/>). The default is null: nodes then compare a JSON state
    /// below 1 MiB, but only report a difference. To make a node that differs reload its state, return
    /// <see cref="CaptureJsonDigest"/> or a digest of your own.
    /// </summary>
    protected virtual Action<Stream>? CaptureDigest() => null;

    /// <summary>
    /// A digest of the values that a snapshot stores, which ignores the order in collections. They must be the same on
    /// all nodes, so avoid a local <see cref="DateTime"/>, and mark a cache that reads fill with [JsonIgnore].
    /// Otherwise healthy nodes would appear to have diverged, and would reload their state repeatedly.
    /// </summary>
    /// <returns>
    /// Null for a custom serializer, for JSON options with a reference handler, and for a mutable state over 1 MiB. The
    /// node then logs a warning.
    /// </returns>
    protected Action<Stream>? CaptureJsonDigest()
    {
        if (!_digests.SupportsJson)
        {
            _digests.WarnOfNoDigest("it has a serializer of its own, or a reference handler");
            return null;
        }

        TState state = State;
        return !IsStateImmutable ? _digests.CaptureMutable(state)
            : _immutability.IsPlausible ? _digests.CaptureImmutable(state)
            : _digests.CaptureDoubtful(state);
    }

    /// <summary>
    /// Schedules a command, from within <see cref="Apply"/>. It is applied once, as an entry of its own, when the delay
    /// has passed and the cluster has a leader. Timers survive snapshots, restarts and changes of leader.
    /// </summary>
    /// <param name="name">Identifies the timer. A pending timer with this name is replaced.</param>
    /// <param name="delay">Counted from the time of the current entry, in whole milliseconds.</param>
    /// <param name="command">Passed to <see cref="Apply"/> when the timer fires.</param>
    /// <exception cref="ArgumentException">The delay is negative, or the name is not valid Unicode.</exception>
    /// <exception cref="SerializationException">The command would not be read back as it is.</exception>
    protected void SetTimer(string name, TimeSpan delay, TCommand command)
    {
        LogEntry entry = RequireCurrentEntry();
        ArgumentOutOfRangeException.ThrowIfLessThan(delay, TimeSpan.Zero);
        ArgumentNullException.ThrowIfNull(command);
        _ = StrictUtf8.Encoding.GetByteCount(name); // throws if a snapshot could not restore the name

        // The entry's own format chooses that of the command, so that an old log is replayed with its old results.
        byte[] bytes = _commands.EncodeTimer(name, command, entry.Payload.Span);
        _timers.Set(name, entry.Time, (long)Math.Ceiling(delay.TotalMilliseconds), bytes);
        StartTimerLoopIfNeeded();
    }

    /// <summary>Cancels a timer, from within <see cref="Apply"/>.</summary>
    /// <param name="name">As given to <see cref="SetTimer"/>.</param>
    /// <returns>Whether the timer was still pending.</returns>
    protected bool CancelTimer(string name)
    {
        RequireCurrentEntry();
        return _timers.Cancel(name);
    }

    // A new node calls Reset and then Bind, before it applies entries.
    void INodeBound<TResult>.Bind(RaftNode<TResult> node)
    {
        _node = node;
        _isTimerLoopStarted = false;
        if (IsStateImmutable)
            _immutability.WarnIfImplausible();
    }

    void INodeBound<TResult>.Reset()
    {
        NodeBinding.EnsureReleased(this, _node);
        _activeVersion = 0;

        // The instance's first node saves the initial state. A later node returns to it, before it replays the log.
        if (_node is null)
        {
            State = _order.OfInitial(State);
            _states.SaveInitial();
        }
        else if (_hasLeftInitialState)
        {
            State = _order.OfLoaded(_states.ReadInitial());
            _timers.Clear();
        }
    }

    void INodeBound<TResult>.CheckInitialState()
    {
        if (_states.InitialLoss is { } loss)
            throw new SerializationException($"The state cannot be stored: {loss}");
    }

    // Rejects bytes that are proposed directly to the node, if they cannot be decoded and so would stop it.
    void INodeBound<TResult>.CheckPayload(ReadOnlyMemory<byte> payload)
    {
        if (!TypedEntry.IsTick(payload.Span))
            _commands.Decode(payload);
    }

    Fingerprint INodeBound<TResult>.FingerprintOf(ReadOnlyMemory<byte> payload) => _commands.FingerprintOf(payload);

    void INodeBound<TResult>.OnSkipped(in LogEntry entry)
    {
        // The operator has chosen to skip this entry. A skipped tick removes its timer without running the command. The
        // oldest format of tick (PlainTick) is exempt, because release 0.3.0 left its timer set.
        bool dropsTimer = TypedEntry.IsTick(entry.Payload.Span) && !TypedEntry.IsPlain(entry.Payload.Span);
        if (dropsTimer && _timers.Fire(entry.Time) is { } timer)
            Logger.LogWarning("The timer '{Timer}' is dropped with entry {Entry}", timer.Name, entry.Id);
    }

    // The result leaves the apply loop, so it must share nothing mutable with the state.
    TResult INodeBound<TResult>.Detach(TResult result) => IsStateImmutable ? result : _results.Detach(result);

    IStateProbe<TResult> INodeBound<TResult>.CreateProbe() => new StateProbe<TState, TResult>(
        _serializer, _types, _order, _results, _timers, (() => State, state => State = state), IsStateImmutable);

    string? INodeBound<TResult>.FindSnapshotLoss() => _hasLeftInitialState ? _states.FindLoss(State) : null;

    TResult IStateMachine<TResult>.Apply(in LogEntry entry)
    {
        _fired = null;
        _timers.BeginCommand();
        if (TypedEntry.IsTick(entry.Payload.Span))
            _fired = FireDueTimer(entry.Time);

        TCommand command = _order.OfCommand(DecodeForApply(entry, _fired));
        _entry = entry;
        _hasLeftInitialState = true;
        TState before = State;
        bool needsUndo = TypedEntry.IsUndoable(entry.Payload.Span);
        try
        {
            TResult result = Apply(command);
            needsUndo = false;
            _immutability.HasReplacedState |= !typeof(TState).IsValueType && !ReferenceEquals(before, State);
            _states.OnApplied(State); // occasionally tries out a snapshot, to report a loss early
            return result;
        }
        catch (Exception exception) when (_fired is { Name: string timer })
        {
            // No proposer gets this exception.
            Logger.LogWarning(exception, "The command of the timer '{Timer}' failed at entry {Entry}", timer, entry.Id);
            throw;
        }
        finally
        {
            _entry = null;
            if (needsUndo)
            {
                State = before;
                _timers.Undo(); // a timer that has fired stays removed, or it would fire forever
            }
        }
    }

    bool IStateMachine<TResult>.IsRefusal(Exception exception)
    {
        if (exception == _noTimerDueError)
            return true;

        // Another build has read the command, so this node would diverge if it continued.
        if (exception == _unreadableCommandError)
            return false;

        return IsRefusal(exception);
    }

    // Null makes the node call Save on the apply loop, instead of writing the snapshot in the background.
    Action<Stream>? IStateMachine<TResult>.Capture() =>
        IsStateImmutable && _immutability.IsPlausible ? CaptureSnapshot() : null;

    Action<Stream>? IStateMachine<TResult>.CaptureDigest() =>
        CaptureDigest() is { } writeState ? _digests.WithTimers(writeState) : null;

    Action<Stream>? INodeBound<TResult>.CaptureAdvisoryDigest() => _digests.CaptureAdvisory(State);

    Action<Stream>? INodeBound<TResult>.CaptureTestDigest() => _digests.CaptureForTest(State);

    Action<Stream>? INodeBound<TResult>.CaptureDigestWithoutTimers() =>
        CaptureDigest() ?? (_digests.SupportsJson ? _states.TryCaptureDigest(State, long.MaxValue) : null);

    Action<Stream>? INodeBound<TResult>.CaptureDeployDigest(bool coversAllFields) =>
        _digests.CaptureForDeploy(State, CaptureDigest, coversAllFields);

    void IStateMachine<TResult>.Save(Stream snapshot) => CaptureSnapshot()(snapshot);

    void IStateMachine<TResult>.Restore(Stream snapshot)
    {
        _hasLeftInitialState = true;
        State = _order.OfLoaded(_states.Read(snapshot, _timers));
        StartTimerLoopIfNeeded();
    }

    byte[] IResultFormat<TResult>.Write(TResult result) => _results.Write(result);

    TResult IResultFormat<TResult>.Read(ReadOnlySpan<byte> bytes) => _results.Read(bytes);

    /// <summary>The entry for a command. Internal for the benchmark of its allocations.</summary>
    internal byte[] Encode(TCommand command) => _commands.Encode(command);

    /// <summary>Reads the command again, because the one that Apply got may have become part of the state.</summary>
    private AppliedCommand<TCommand, TResult> ToAppliedCommand(AppliedEntry<TResult> applied, FiredTimer? timer)
    {
        LogEntry entry = applied.Entry;
        return new(Decode(entry, timer), applied.Result, entry.Id, entry.Time, timer?.Name);
    }

    private Task<TResult> ProposeCommandAsync(TCommand command, Guid? token, CancellationToken cancellation)
    {
        try
        {
            return Node.ProposeEntryAsync(Encode(command), token, cancellation);
        }
        catch (SerializationException exception)
        {
            return Task.FromException<TResult>(exception);
        }
    }

    private LogEntry RequireCurrentEntry() =>
        _entry ?? throw new InvalidOperationException("The entry and the timers are available only within Apply.");

    private FiredTimer FireDueTimer(long now)
    {
        if (_timers.Fire(now) is (string name, byte[] command))
            return new FiredTimer(name, command);

        _noTimerDueError = new InvalidOperationException("No timer is due.");
        throw _noTimerDueError;
    }

    private TCommand DecodeForApply(in LogEntry entry, FiredTimer? timer)
    {
        try
        {
            return Decode(entry, timer);
        }
        catch (SerializationException exception)
        {
            _unreadableCommandError = exception;
            throw;
        }
    }

    /// <summary>Reads an entry's command, or that of the timer which it has fired.</summary>
    private TCommand Decode(in LogEntry entry, FiredTimer? timer) =>
        timer is { } fired ? _commands.Decode(entry.Payload.Span, fired.Command) : _commands.Decode(entry.Payload);

    private T Read<T>(Func<TState, T> read) => IsStateImmutable ? read(State) : _reads.Detach(read(State), State);

    private object DetachPartOfResult(object part, Type declared) => _reads.TryDetach(part, declared, State);

    // The program's digest reads the property, so the other state takes its place meanwhile.
    private UInt128? OwnDigestOf(TState other)
    {
        TState current = State;
        State = other;
        try
        {
            return CaptureDigest() is { } write ? StateMachineDigests<TResult>.Hash(write) : null;
        }
        finally
        {
            State = current;
        }
    }

    private Action<Stream> CaptureSnapshot()
    {
        TState state = State;
        Action<Stream> writeTimers = _timers.Capture();
        return snapshot => _states.Write(state, writeTimers, snapshot);
    }

    /// <summary>
    /// Starts the timer loop once the first timer is set. The loop calls the node at once, and a node that runs in the
    /// .NET generic host opens on its first call. Starting the loop earlier could therefore open the node before the
    /// generic host is ready.
    /// </summary>
    private void StartTimerLoopIfNeeded()
    {
        if (!_isTimerLoopStarted && _timers.Count > 0 && _node is { } node)
        {
            _isTimerLoopStarted = true;
            _ = Platform.Run(() => _timers.RunAsync(node));
        }
    }
}
