using System.Runtime.CompilerServices;
using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using Raft.Core;
using Raft.Storage.Node;
using Raft.Storage.Serialization;
using Raft.Storage.Store;

namespace Raft.Storage;

/// <summary>
/// A replicated dictionary with versions, compare-and-set and watches. It is a state machine: give it to
/// <see cref="RaftNode.StartAsync{TResult}"/>, then call it on any node and thread. All operations but a local view are
/// linearizable. They fail like <see cref="RaftNode{TResult}.ProposeAsync(ReadOnlyMemory{byte}, CancellationToken)"/>
/// and <see cref="RaftNode{TResult}.ReadAsync"/>. Keys are compared ordinally, and all data is in memory.
/// </summary>
/// <typeparam name="TValue">The type of the values. They are stored serialized, so each read returns a
/// copy.</typeparam>
public sealed class RaftDictionary<TValue> : IStateMachine<long>, INodeBound<long>
{
    // The result of an entry is the version of its change, or else this.
    private const long Unchanged = 0;

    private readonly ValueCodec<TValue> _values;
    private readonly StoreEngine _engine;

    /// <summary>
    /// Creates an empty dictionary with the default JSON options. A trimmed program can use it for strings, bytes and
    /// common numbers; for other values it has to pass the options of its own context.
    /// </summary>
    public RaftDictionary()
        : this(BuiltInJson.Fallback)
    {
    }

    /// <summary>Creates an empty dictionary whose values are serialized by System.Text.Json.</summary>
    /// <param name="json">The options of a <see cref="System.Text.Json.Serialization.JsonSerializerContext"/>, or
    /// <see cref="JsonSerializerOptions.Default"/> for reflection.</param>
    /// <exception cref="ArgumentException">The options have no metadata for the values.</exception>
    public RaftDictionary(JsonSerializerOptions json)
        : this(new JsonRaftSerializer(json, typeof(TValue)))
    {
    }

    /// <summary>Creates an empty dictionary with a serializer of your choice.</summary>
    /// <param name="serializer">Serializes the values.</param>
    public RaftDictionary(IRaftSerializer serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        _engine = new StoreEngine(this);
        _values = new ValueCodec<TValue>(serializer, GetType(), () => _engine.BoundNode?.Logger ?? NullLogger.Instance);
    }

    private RaftNode<long> Node => _engine.Node;

    /// <summary>Gets a key's value and version; null if the key does not exist.</summary>
    /// <param name="key">The key.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public async Task<RaftDictionaryItem<TValue>?> GetAsync(string key, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(key);
        StoreState state = await _engine.ReadAsync(cancellationToken).ConfigureAwait(false);
        return state.Find(StoreItem.DictionaryTable, key) is { } item ? Decode(item) : null;
    }

    /// <summary>
    /// Gets all items whose keys begin with a prefix, as of one moment and in the order of their keys.
    /// </summary>
    /// <param name="prefix">Empty for all items.</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public async Task<IReadOnlyList<RaftDictionaryItem<TValue>>> ListAsync(
        string prefix = "", CancellationToken cancellationToken = default) =>
        (await ViewAsync(prefix, local: false, cancellationToken).ConfigureAwait(false)).Items;

    /// <summary>
    /// Like <see cref="ListAsync"/>, but also gets the dictionary's version. To keep a copy of the items current, pass
    /// that version to <see cref="WatchAsync"/>, on any node.
    /// </summary>
    /// <param name="prefix">Empty for all items.</param>
    /// <param name="local">Whether to read this node's state, which needs no majority, but may be stale
    /// (<see cref="RaftNode{TResult}.ReadLocalAsync"/>).</param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    public async Task<RaftDictionaryView<TValue>> ViewAsync(
        string prefix = "", bool local = false, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        StoreState state = local
            ? await Node.ReadLocalAsync(() => _engine.Snapshot, cancellationToken).ConfigureAwait(false)
            : await _engine.ReadAsync(cancellationToken).ConfigureAwait(false);
        return new([.. state.Scan(RangeOf(prefix)).Select(Decode)], state.Version);
    }

    /// <summary>Adds or replaces a value.</summary>
    /// <param name="key">The key.</param>
    /// <param name="value">The new value.</param>
    /// <param name="cancellationToken">Cancels the wait. The value may still be set.</param>
    /// <returns>The key's new version.</returns>
    /// <exception cref="SerializationException">The value would not be read back as it is.</exception>
    public Task<long> SetAsync(string key, TValue value, CancellationToken cancellationToken = default) =>
        ProposeSetAsync(key, value, DictionaryCommand.AnyVersion, cancellationToken);

    /// <summary>Compare-and-set: adds or replaces a value only if the key has the expected version.</summary>
    /// <param name="key">The key.</param>
    /// <param name="value">The new value.</param>
    /// <param name="expectedVersion">The version that was read, or 0 if the key must not exist.</param>
    /// <param name="cancellationToken">Cancels the wait. The value may still be set.</param>
    /// <returns>The key's new version; null if it had another version, and nothing was changed.</returns>
    public async Task<long?> TrySetAsync(
        string key, TValue value, long expectedVersion, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(expectedVersion);
        long version = await ProposeSetAsync(key, value, expectedVersion, cancellationToken).ConfigureAwait(false);
        return version == Unchanged ? null : version;
    }

    /// <summary>Removes a key.</summary>
    /// <param name="key">The key.</param>
    /// <param name="expectedVersion">If given, the key is removed only if it has this version.</param>
    /// <param name="cancellationToken">Cancels the wait. The key may still be removed.</param>
    /// <returns>Whether this call removed it.</returns>
    public async Task<bool> RemoveAsync(
        string key, long? expectedVersion = null, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(key);
        ArgumentOutOfRangeException.ThrowIfNegative(expectedVersion ?? 0, nameof(expectedVersion));
        byte[] command = DictionaryCommand.Encode(key, expectedVersion ?? DictionaryCommand.AnyVersion, removes: true);
        return await ProposeAsync(command, cancellationToken).ConfigureAwait(false) != Unchanged;
    }

    /// <summary>
    /// Streams the changes of all keys with a prefix, in the order of their versions and without gaps. To resume, on
    /// any node, pass the last version received. To make resuming possible, the dictionary keeps its latest 100,000
    /// changes, up to 32 MiB.
    /// </summary>
    /// <param name="prefix">Empty for all keys.</param>
    /// <param name="afterVersion">The stream begins after this version. Null: it begins with the existing
    /// items.</param>
    /// <param name="cancellationToken">Ends the stream with an <see cref="OperationCanceledException"/>.</param>
    /// <exception cref="RaftWatchEndedException">The node has stopped or is cut off from the majority, or the version
    /// is no longer kept. <see cref="RaftWatchEndedException.ResumeAfterVersion"/> says how to go on.</exception>
    public async IAsyncEnumerable<RaftDictionaryItem<TValue>> WatchAsync(
        string prefix = "", long? afterVersion = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(prefix);
        await foreach ((StoreItem change, _) in _engine.Watches
            .WatchAsync(StoreItem.DictionaryTable, prefix, afterVersion, cancellationToken).ConfigureAwait(false))
        {
            yield return Decode(change);
        }
    }

    void INodeBound<long>.Bind(RaftNode<long> node) => _engine.Bind(node);

    void INodeBound<long>.Reset() => _engine.Reset();

    void INodeBound<long>.CheckPayload(ReadOnlyMemory<byte> payload) => _ = new DictionaryCommand(payload.Span);

    string? INodeBound<long>.Warning => _engine.Capacity.Warning;

    // Other members may be stores already, whose transactions every node validates.
    int IStateMachine<long>.ActiveVersion
    {
        get => _engine.ApplicationVersion;
        set => _engine.ApplicationVersion = value;
    }

    bool IStateMachine<long>.KeepsPayloads => false;

    // CheckPayload keeps invalid proposals out of the log. An entry that throws was therefore written for another state
    // machine, and must not pass as a refused command.
    bool IStateMachine<long>.IsRefusal(Exception exception) => false;

    long IStateMachine<long>.Apply(in LogEntry entry) => _engine.Apply(entry);

    Action<Stream> IStateMachine<long>.Capture() => _engine.Capture();

    Action<Stream> IStateMachine<long>.CaptureDigest() => _engine.Capture(isDigest: true);

    void IStateMachine<long>.Save(Stream snapshot) => _engine.Capture()(snapshot);

    void IStateMachine<long>.Restore(Stream snapshot) => _engine.Restore(snapshot);

    private static KeyRange RangeOf(string prefix) => KeyRange.OfPrefix(StoreItem.DictionaryTable, prefix);

    private Task<long> ProposeSetAsync(string key, TValue value, long expectedVersion, CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(key);
        byte[] header = DictionaryCommand.Encode(key, expectedVersion, removes: false);
        try
        {
            return ProposeAsync(_values.Encode(value, header), cancellation);
        }
        catch (SerializationException exception)
        {
            return Task.FromException<long>(exception);
        }
    }

    private Task<long> ProposeAsync(byte[] command, CancellationToken cancellation) =>
        UnlessFullAsync(Node.ProposeEntryAsync(command, token: null, cancellation));

    private async Task<long> UnlessFullAsync(Task<long> result) =>
        await result.ConfigureAwait(false) is not CommitVerdict.Full and long version
            ? version : throw _engine.Capacity.Full();

    private RaftDictionaryItem<TValue> Decode(StoreItem change) => new(
        change.Key, change.Value is null ? default! : _values.Decode(change.Value), change.Version,
        IsRemoved: change.Value is null);
}
