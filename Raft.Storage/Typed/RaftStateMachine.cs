using System.Runtime.Serialization;
using System.Text.Json;
using Raft.Core;

namespace Raft.Storage;

/// <summary>
/// A state machine with typed commands, results and state, and with timers. Implement <see cref="Apply"/>, give the
/// instance to a node, and call <see cref="ProposeAsync(TCommand, CancellationToken)"/> and <see cref="ReadAsync"/> on
/// any thread. Entries, snapshots and the results of idempotent proposals are serialized for you.
/// </summary>
/// <typeparam name="TState">All replicated state. Whatever the serializer omits is lost at a restart.</typeparam>
/// <typeparam name="TCommand">A change to the state.</typeparam>
/// <typeparam name="TResult">The result of a command.</typeparam>
public abstract class RaftStateMachine<TState, TCommand, TResult>
    : IStateMachine<TResult>, IResultFormat<TResult>, INodeBound<TResult>
{
    // Stored formats. An entry is either the byte CommandKind followed by the command, or the single byte TickKind,
    // which fires the earliest due timer. A snapshot is the byte SnapshotFormat, then the timers, then the state.
    private const byte CommandKind = 1;
    private const byte TickKind = 2;
    private const byte SnapshotFormat = 1;

    // A digest is a hash of the state, which nodes compare to detect divergence. Serializing a mutable state for a
    // digest blocks all requests, so a mutable state that exceeds this size gets no digest. Serializing this many bytes
    // takes a few milliseconds.
    private const int MaxMutableDigestBytes = 1024 * 1024;

    private readonly IRaftSerializer _serializer;
    private readonly ReplicatedTimers _timers = new();
    private volatile RaftNode<TResult>? _node;
    private bool _areTimersRunning;
    private LogEntry? _entry;

    // A refusal is an exception from Apply that fails only the current proposal, instead of stopping the node. This
    // field holds the latest refusal that this base class itself has thrown. That exception is treated as a refusal
    // even if an override of IsRefusal returns false for it.
    private Exception? _ownRefusal;

    /// <summary>Creates a state machine that is serialized by System.Text.Json.</summary>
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
        State = initial;
        _serializer = serializer;
    }

    /// <summary>The replicated state. Change it only in <see cref="Apply"/>.</summary>
    protected TState State { get; set; }

    /// <summary>The entry that is being applied: use its time as the clock, and its id as a random seed.</summary>
    /// <exception cref="InvalidOperationException">Used outside <see cref="Apply"/>.</exception>
    protected LogEntry Entry =>
        _entry ?? throw new InvalidOperationException("The entry and the timers are available only within Apply.");

    /// <summary>
    /// Override this with true if <see cref="Apply"/> only ever replaces <see cref="State"/>, and never mutates it.
    /// Snapshots are then written in the background. Otherwise the node answers nothing while it writes one.
    /// </summary>
    protected virtual bool IsStateImmutable => false;

    /// <summary>
    /// The version of the digest format. Digests are compared only between nodes with the same version. The default
    /// identifies the builds of the assemblies of this type and of the state type.
    /// </summary>
    protected virtual long DigestVersion =>
        (31 * IStateMachine<TResult>.BuildOf(GetType())) + IStateMachine<TResult>.BuildOf(typeof(TState));

    long IStateMachine<TResult>.DigestVersion => DigestVersion;

    private RaftNode<TResult> Node => _node ?? throw INodeBound<TResult>.Unbound(this);

    /// <summary>
    /// Proposes a command, on any node. The outcomes are those of
    /// <see cref="RaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, CancellationToken)"/>.
    /// </summary>
    /// <param name="command">Serialized before the method returns.</param>
    /// <param name="cancellationToken">Cancels the wait. The command may still be applied.</param>
    /// <returns>The result of <see cref="Apply"/> on this node, once a majority has the command on disk.</returns>
    /// <exception cref="SerializationException">The command could not be deserialized, so it was refused.</exception>
    public Task<TResult> ProposeAsync(TCommand command, CancellationToken cancellationToken = default) =>
        Node.ProposeAsync(Encode(command), cancellationToken);

    /// <summary>
    /// Proposes a command idempotently: for ten minutes, retries with the same token on any node apply it once, and
    /// return the first result.
    /// </summary>
    /// <param name="command">Serialized before the method returns.</param>
    /// <param name="token">Identifies the command, such as a <see cref="Guid.NewGuid"/>.</param>
    /// <param name="cancellationToken">Cancels the wait. The command may still be applied.</param>
    public Task<TResult> ProposeAsync(TCommand command, Guid token, CancellationToken cancellationToken = default) =>
        Node.ProposeAsync(Encode(command), token, cancellationToken);

    /// <summary>Reads the state linearizably, on any node (<see cref="RaftNode{TResult}.ReadAsync"/>).</summary>
    /// <typeparam name="T">The type of the value read.</typeparam>
    /// <param name="read">Must be quick, and return nothing that later commands mutate.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public Task<T> ReadAsync<T>(Func<TState, T> read, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(read);
        return Node.ReadAsync(() => read(State), cancellationToken);
    }

    /// <summary>Reads this node's state, which may be stale (<see cref="RaftNode{TResult}.ReadLocalAsync"/>).</summary>
    /// <typeparam name="T">The type of the value read.</typeparam>
    /// <param name="read">Must be quick, and return nothing that later commands mutate.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public Task<T> ReadLocalAsync<T>(Func<TState, T> read, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(read);
        return Node.ReadLocalAsync(() => read(State), cancellationToken);
    }

    /// <summary>
    /// Applies a committed command. It must be deterministic: use only the command, <see cref="State"/> and
    /// <see cref="Entry"/>. It never runs concurrently with itself or with a read.
    /// </summary>
    /// <param name="command">A proposed command, or the command of a timer that fires; never null.</param>
    /// <returns>The result for the proposer.</returns>
    protected abstract TResult Apply(TCommand command);

    /// <inheritdoc cref="IStateMachine{TResult}.IsRefusal"/>
    protected virtual bool IsRefusal(Exception exception) => IStateMachine<TResult>.IsParserException(exception);

    /// <summary>
    /// Captures a digest of the state, which nodes compare to detect divergence
    /// (<see cref="IStateMachine{TResult}.CaptureDigest"/>). The default is null, which turns the comparison off. To
    /// turn it on, return <see cref="CaptureJsonDigest"/> or a digest of your own.
    /// </summary>
    protected virtual Action<Stream>? CaptureDigest() => null;

    /// <summary>
    /// A digest of the state's JSON that ignores the order in collections. The JSON must be the same on all nodes, so
    /// avoid a local <see cref="DateTime"/> or a property computed from the clock. Otherwise healthy nodes would appear
    /// to have diverged, and would reload their state repeatedly.
    /// </summary>
    /// <returns>
    /// Null for a custom serializer, for JSON options with a reference handler, and for a mutable state over 1 MiB.
    /// </returns>
    protected Action<Stream>? CaptureJsonDigest()
    {
        if (_serializer is not JsonRaftSerializer { HasNoReferences: true })
            return null;

        TState state = State;
        if (IsStateImmutable)
            return digest => JsonDigest.Write(_serializer.ToBytes(state), digest);

        byte[] json = GC.AllocateUninitializedArray<byte>(MaxMutableDigestBytes);
        using MemoryStream bounded = new(json);
        try
        {
            _serializer.Serialize(bounded, state);
        }
        catch (NotSupportedException)
        {
            return null; // the stream cannot grow
        }

        int length = (int)bounded.Position;
        return digest => JsonDigest.Write(json.AsSpan(0, length), digest);
    }

    /// <summary>
    /// Schedules a command, from within <see cref="Apply"/>. It is applied once, as an entry of its own, when the delay
    /// has passed and the cluster has a leader. Timers survive snapshots, restarts and changes of leader.
    /// </summary>
    /// <param name="name">Identifies the timer. A pending timer with this name is replaced.</param>
    /// <param name="delay">Counted from the time of the current entry, in whole milliseconds.</param>
    /// <param name="command">Passed to <see cref="Apply"/> when the timer fires.</param>
    /// <exception cref="ArgumentException">The delay is negative, or the name is not valid Unicode.</exception>
    protected void SetTimer(string name, TimeSpan delay, TCommand command)
    {
        long now = Entry.Time;
        ArgumentOutOfRangeException.ThrowIfLessThan(delay, TimeSpan.Zero);
        ArgumentNullException.ThrowIfNull(command);
        _ = StrictUtf8.Encoding.GetByteCount(name); // throws if a snapshot could not restore the name
        _timers.Set(name, now, (long)Math.Ceiling(delay.TotalMilliseconds), _serializer.ToBytes(command));
        RunTimers();
    }

    /// <summary>Cancels a timer, from within <see cref="Apply"/>.</summary>
    /// <param name="name">As given to <see cref="SetTimer"/>.</param>
    /// <returns>Whether the timer was still pending.</returns>
    protected bool CancelTimer(string name)
    {
        _ = Entry; // throws outside Apply
        return _timers.Cancel(name);
    }

    void INodeBound<TResult>.Bind(RaftNode<TResult> node) => (_node, _areTimersRunning) = (node, false);

    TResult IStateMachine<TResult>.Apply(in LogEntry entry)
    {
        TCommand command = Decode(entry.Payload.Span switch
        {
            [CommandKind, ..] => entry.Payload[1..],
            [TickKind] => _timers.Fire(entry.Time) ?? throw Refuse(new InvalidOperationException("No timer is due.")),
            _ => throw Refuse(new SerializationException($"The entry was not proposed by a {GetType().Name}.")),
        });
        _entry = entry;
        try
        {
            return Apply(command);
        }
        finally
        {
            _entry = null;
        }
    }

    bool IStateMachine<TResult>.IsRefusal(Exception exception) => exception == _ownRefusal || IsRefusal(exception);

    Action<Stream>? IStateMachine<TResult>.Capture() => IsStateImmutable ? CaptureSnapshot() : null;

    Action<Stream>? IStateMachine<TResult>.CaptureDigest() =>
        CaptureDigest() is { } writeState ? _timers.Capture() + writeState : null;

    Action<Stream>? INodeBound<TResult>.CaptureTestDigest() =>
        CaptureJsonDigest() is { } writeState ? _timers.Capture() + writeState : null;

    void IStateMachine<TResult>.Save(Stream snapshot) => CaptureSnapshot()(snapshot);

    void IStateMachine<TResult>.Restore(Stream snapshot)
    {
        if (snapshot.ReadByte() != SnapshotFormat)
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        _timers.Restore(snapshot);
        State = _serializer.Deserialize<TState>(new StreamSlice(
            snapshot, snapshot.Position, snapshot.Length - snapshot.Position));
        RunTimers();
    }

    byte[] IResultFormat<TResult>.Write(TResult result) => _serializer.ToBytes(result);

    TResult IResultFormat<TResult>.Read(ReadOnlySpan<byte> bytes) => _serializer.FromBytes<TResult>(bytes.ToArray());

    private byte[] Encode(TCommand command)
    {
        ArgumentNullException.ThrowIfNull(command);
        return _serializer.ToBytes(command, [CommandKind]);
    }

    /// <summary>
    /// Deserializes a command, and turns a failure into a refusal of the entry. Every node fails on the same bytes, so
    /// treating the failure as fatal would stop the whole cluster.
    /// </summary>
    private TCommand Decode(ReadOnlyMemory<byte> bytes)
    {
        try
        {
            return _serializer.FromBytes<TCommand>(bytes) ?? throw new InvalidDataException("It is null.");
        }
        catch (Exception exception) when (exception is not (OutOfMemoryException or FileNotFoundException))
        {
            // The filter excludes faults of this node alone: lack of memory, or a missing assembly.
            throw Refuse(
                new SerializationException($"The command cannot be deserialized: {exception.Message}", exception));
        }
    }

    private Exception Refuse(Exception exception) => _ownRefusal = exception;

    private Action<Stream> CaptureSnapshot()
    {
        TState state = State;
        Action<Stream> writeTimers = _timers.Capture();
        return snapshot =>
        {
            snapshot.WriteByte(SnapshotFormat);
            writeTimers(snapshot);
            _serializer.Serialize(snapshot, state);
        };
    }

    /// <summary>
    /// Starts the timer loop once the first timer is set. The loop calls the node at once, and a node that runs in the
    /// .NET generic host opens on its first call. Starting the loop earlier could therefore open the node before the
    /// generic host is ready.
    /// </summary>
    private void RunTimers()
    {
        if (!_areTimersRunning && _timers.Count > 0 && _node is { } node)
        {
            _areTimersRunning = true;
            _ = Task.Run(() => _timers.RunAsync(node, new[] { TickKind }));
        }
    }
}
