using System.ComponentModel;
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
/// Replicated tables with strictly serializable transactions. Give the store to
/// <see cref="RaftNode.StartAsync{TResult}"/>, then call it on any node and thread. All data is in memory.
/// </summary>
/// <remarks>
/// A transaction is an ordinary function. It runs only in the calling process, and only its reads and writes are
/// replicated. So it may use the clock, random numbers and exceptions, and may change with each deploy. But it may run
/// several times, so it must change nothing except through its <see cref="RaftTransaction"/>.
/// </remarks>
public sealed class RaftStore : IStateMachine<long>, INodeBound<long>
{
    private const string IsSynchronous =
        "The function of a transaction cannot be async, because it may run several times. Await before or after it.";

    private readonly StoreEngine _engine;
    private readonly ValueCodecs _codecs;
    private readonly Lock _lock = new();
    private volatile KnownTables _tables;
    private volatile Committer? _committer; // created at the first transaction, so a node without any ignores turns

    /// <summary>
    /// Creates an empty store with the default JSON options. A trimmed program can use it for strings, bytes and common
    /// numbers; for other values it has to pass the options of its own context.
    /// </summary>
    public RaftStore()
        : this(BuiltInJson.Fallback)
    {
    }

    /// <summary>Creates an empty store whose values are stored field by field, as JSON.</summary>
    /// <param name="json">The options of a <see cref="System.Text.Json.Serialization.JsonSerializerContext"/> with the
    /// types of all tables, or <see cref="JsonSerializerOptions.Default"/> for reflection.</param>
    public RaftStore(JsonSerializerOptions json)
        : this(new JsonRaftSerializer(json))
    {
    }

    /// <summary>Creates an empty store with a serializer of your choice.</summary>
    /// <param name="serializer">Serializes the values, and the results of requests that run once.</param>
    public RaftStore(IRaftSerializer serializer)
    {
        ArgumentNullException.ThrowIfNull(serializer);
        _engine = new StoreEngine(this);
        _codecs = new ValueCodecs(serializer, () => _engine.BoundNode?.Logger ?? NullLogger.Instance);
        _tables = new KnownTables(_codecs);
    }

    /// <summary>
    /// How long the id and the result of a request that ran once are kept, which is in memory. A later retry runs
    /// again. Default: one hour.
    /// </summary>
    public TimeSpan RequestLifetime
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(value, TimeSpan.Zero);
            field = value;
        }
    } = TimeSpan.FromHours(1);

    /// <summary>
    /// The size at which the store is full, and refuses to grow. A row counts as its value, two bytes for each
    /// character of its key, and 160 bytes. Default: null, so that the store is full once most nodes' heaps nearly are.
    /// </summary>
    public long? MaxBytes
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfNegativeOrZero(value ?? 1, nameof(value));
            field = value;
        }
    }

    /// <summary>
    /// The application version in force (<see cref="RaftNodeOptions.ApplicationVersion"/>), which all members' builds
    /// support. Wait for it before you store what an earlier build cannot read. Within a function it stays the same,
    /// and the function commits only if that version still holds.
    /// </summary>
    public int ActiveVersion => RaftTransaction.ApplicationVersionIn(_codecs) ?? _engine.ApplicationVersion;

    int IStateMachine<long>.ActiveVersion
    {
        get => _engine.ApplicationVersion;
        set => _engine.ApplicationVersion = value;
    }

    string? INodeBound<long>.Warning => _engine.Capacity.Warning ?? _tables.FindProblem(_engine.Snapshot);

    bool IStateMachine<long>.KeepsPayloads => false;

    internal StoreEngine Engine => _engine;

    internal ValueCodecs Codecs => _codecs;

    internal Committer Committer => _committer ?? CreateCommitter();

    /// <summary>
    /// Runs a transaction. All of its writes take effect together, once, and as if no other transaction ran meanwhile.
    /// </summary>
    /// <typeparam name="T">The type of the result.</typeparam>
    /// <param name="function">
    /// May run several times, and on stale data; only the last run counts. If that throws, nothing is written and the
    /// caller gets the exception.
    /// </param>
    /// <param name="cancellationToken">Ends the call. If it is then cancelled, nothing was written.</param>
    /// <returns>The function's result, once a majority has its writes on disk.</returns>
    /// <exception cref="RaftUnavailableException">Nothing was written. There was no leader within
    /// <see cref="RaftNodeOptions.Timeout"/>, the node has more calls than it can commit in that time, others kept
    /// changing the key that the message names, or the store is full.</exception>
    /// <exception cref="RaftOutcomeUnknownException">The timeout or the cancellation came during the commit, which may
    /// still take effect.</exception>
    /// <exception cref="ArgumentException">The transaction writes, and reads more than 100,000 items or exceeds
    /// <see cref="RaftOptions.MaxEntryBytes"/>.</exception>
    public Task<T> RunAsync<T>(Func<RaftTransaction, T> function, CancellationToken cancellationToken = default) =>
        CommitAsync(function, function, cancellationToken);

    /// <summary>Runs a transaction without a result.</summary>
    /// <inheritdoc cref="RunAsync{T}(Func{RaftTransaction, T}, CancellationToken)" path="/param|/exception"/>
    public Task RunAsync(Action<RaftTransaction> function, CancellationToken cancellationToken = default) =>
        CommitAsync(WithResult(function), function, cancellationToken);

    /// <summary>
    /// Runs a transaction once for each id. Within <see cref="RequestLifetime"/>, a retry at any node gets the first
    /// result instead, even if the first caller has crashed. An exception is not kept, so a retry then runs again.
    /// </summary>
    /// <typeparam name="T">The type of the result, which is stored.</typeparam>
    /// <param name="requestId">Chosen by the client, such as the Idempotency-Key of an HTTP request.</param>
    /// <param name="request">What was asked for, such as <c>new { from, to, amount }</c>. Its hash is stored.</param>
    /// <param name="function">As in <see cref="RunAsync{T}(Func{RaftTransaction, T}, CancellationToken)"/>.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="ArgumentException">The id is empty, or another request has taken effect with it.</exception>
    /// <exception cref="SerializationException">The request or the result cannot be stored.</exception>
    /// <exception cref="RaftUnavailableException">This call has written nothing.</exception>
    /// <exception cref="RaftOutcomeUnknownException">It may take effect. Retry with the same id.</exception>
    public Task<T> RunOnceAsync<T>(
        string requestId, object? request, Func<RaftTransaction, T> function,
        CancellationToken cancellationToken = default) =>
        CommitOnceAsync(requestId, request, function, function, cancellationToken);

    /// <summary>Runs a transaction without a result, once for each id.</summary>
    /// <inheritdoc cref="RunOnceAsync{T}(string, object, Func{RaftTransaction, T}, CancellationToken)"
    /// path="/param|/exception"/>
    public Task RunOnceAsync(
        string requestId, object? request, Action<RaftTransaction> function,
        CancellationToken cancellationToken = default) =>
        CommitOnceAsync(requestId, request, WithResult(function), function, cancellationToken);

    /// <summary>Reads all tables as of one moment, with every write that any node has acknowledged.</summary>
    /// <typeparam name="T">The type of the result.</typeparam>
    /// <param name="function">
    /// Cannot write, and may take long, since it delays no write. It runs once, unless it has to wait for an index.
    /// </param>
    /// <param name="cancellationToken">Cancels the wait.</param>
    /// <exception cref="RaftUnavailableException">No majority confirmed the read within
    /// <see cref="RaftNodeOptions.Timeout"/>, or this node has stopped.</exception>
    public Task<T> ReadAsync<T>(Func<RaftTransaction, T> function, CancellationToken cancellationToken = default)
    {
        EnsureCallable(function);
        return ReadCurrentAsync(function, cancellationToken);
    }

    /// <summary>
    /// Streams the changes of a table, in the order of their versions and without gaps. To resume, on any node, pass
    /// the last version received. The store keeps the latest 100,000 changes for that, up to 32 MiB, and older ones of
    /// quiet tables.
    /// </summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="prefix">What the keys begin with.</param>
    /// <param name="afterVersion">The stream begins after this version, such as a
    /// <see cref="RaftTransaction.Version"/>. Null: it begins with the existing items.</param>
    /// <param name="cancellationToken">Ends the stream with an <see cref="OperationCanceledException"/>.</param>
    /// <exception cref="RaftUnavailableException">The watch could not begin, like a read.</exception>
    /// <exception cref="RaftWatchEndedException">The node has stopped or is cut off from the majority, or the version
    /// is no longer kept. <see cref="RaftWatchEndedException.ResumeAfterVersion"/> says how to go on.</exception>
    public async IAsyncEnumerable<RaftItemChange<T>> WatchAsync<T>(
        RaftTable<T> table, string prefix = "", long? afterVersion = null,
        [EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(table);
        ArgumentNullException.ThrowIfNull(prefix);
        RaftTransaction.ThrowIfRunning();
        _ = _codecs.OfTable<T>(); // refuses the type before the first change
        await foreach ((StoreItem change, bool isLast) in _engine.Watches
            .WatchAsync(table.Name, prefix, afterVersion, cancellationToken).ConfigureAwait(false))
        {
            T value = change.Value is null
                ? default! : ValueCodecs.Decode(_codecs.OfTable<T>(), table.Name, change.Key, change.Value);
            yield return new RaftItemChange<T>(change.Key, value, change.Version, change.Value is null, isLast);
        }
    }

    /// <summary>
    /// Waits until the indexes of a table cover its existing rows. They are also filled without this call, from their
    /// first use on, but a query waits for that only within its timeout.
    /// </summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="cancellationToken">Ends the wait, which has no other limit. The fill goes on.</param>
    /// <exception cref="InvalidOperationException">A selector has changed, or the node has
    /// <see cref="RaftNodeOptions.AllowDowngrade"/>.</exception>
    /// <exception cref="RaftUnavailableException">There was no majority at first, or the node has stopped.</exception>
    public async Task FillIndexesAsync<T>(RaftTable<T> table, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(table);
        RaftTransaction.ThrowIfRunning();
        _ = _codecs.OfTable<T>();
        await _engine.ReadAsync(cancellationToken).ConfigureAwait(false);
        await Task.WhenAll(_tables.IndexesOf(table).Select(index => index.FillAsync(cancellationToken)))
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Frees an index that the program no longer declares. Call it once no node runs a build with that index, which
    /// would fill it again.
    /// </summary>
    /// <typeparam name="T">The type of the table's values.</typeparam>
    /// <param name="table">The table.</param>
    /// <param name="indexName">The name of the index. If there is none, nothing happens.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="ArgumentException">The table still declares the index.</exception>
    public Task DropIndexAsync<T>(RaftTable<T> table, string indexName, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(table);
        ArgumentException.ThrowIfNullOrEmpty(indexName);
        if (Array.Exists(table.Indexes, index => index.Name == indexName))
        {
            throw new ArgumentException(
                $"The table '{table.Name}' still declares the index '{indexName}'.", nameof(indexName));
        }

        return RunAsync(tx => IndexFiller.Drop(tx, table.Name, indexName), cancellationToken);
    }

    // These three overloads make an async lambda a compile error. One for Func<RaftTransaction, Task> would not do,
    // because the compiler would also choose it for a lambda that always throws.

    /// <summary>Not supported: the function of a transaction is synchronous.</summary>
    [Obsolete(IsSynchronous, error: true)]
    [EditorBrowsable(EditorBrowsableState.Never)]
    [OverloadResolutionPriority(1)]
    public Task RunAsync<TTask>(Func<RaftTransaction, TTask> function, params CancellationToken[] cancellationToken)
        where TTask : Task => RunAsync(function, CancellationToken.None);

    /// <summary>Not supported: the function of a transaction is synchronous.</summary>
    [Obsolete(IsSynchronous, error: true)]
    [EditorBrowsable(EditorBrowsableState.Never)]
    [OverloadResolutionPriority(1)]
    public Task RunOnceAsync<TTask>(
        string requestId, object? request, Func<RaftTransaction, TTask> function,
        params CancellationToken[] cancellationToken)
        where TTask : Task => RunOnceAsync(requestId, request, function, CancellationToken.None);

    /// <summary>Not supported: the function of a transaction is synchronous.</summary>
    [Obsolete(IsSynchronous, error: true)]
    [EditorBrowsable(EditorBrowsableState.Never)]
    [OverloadResolutionPriority(1)]
    public Task ReadAsync<TTask>(Func<RaftTransaction, TTask> function, params CancellationToken[] cancellationToken)
        where TTask : Task => ReadAsync(function, CancellationToken.None);

    void INodeBound<long>.Bind(RaftNode<long> node)
    {
        node.Member.UrgentEntries = new UrgentEntries((byte)StoreEntryKind.Claim);
        _engine.Bind(node, MaxBytes ?? SizeLimit.Unlimited);
        _tables = new KnownTables(_codecs, this);
    }

    void INodeBound<long>.Reset()
    {
        _engine.Reset();
        _committer = null;
    }

    void INodeBound<long>.CheckPayload(ReadOnlyMemory<byte> payload) =>
        throw new InvalidDataException("The node of a RaftStore takes no bytes. Call the store's RunAsync.");

    // An entry that throws was written for another state machine, and must not pass as a refused command.
    bool IStateMachine<long>.IsRefusal(Exception exception) => false;

    long IStateMachine<long>.Apply(in LogEntry entry)
    {
        if (entry.Payload.Span is not [(byte)StoreEntryKind.Claim, ..])
            return _engine.Apply(entry);

        _committer?.Turns.OnClaim(entry.Payload.Span);
        return 0;
    }

    Action<Stream> IStateMachine<long>.Capture() => _engine.Capture();

    Action<Stream> IStateMachine<long>.CaptureDigest() => _engine.Capture(isDigest: true);

    void IStateMachine<long>.Save(Stream snapshot) => _engine.Capture()(snapshot);

    void IStateMachine<long>.Restore(Stream snapshot) => _engine.Restore(snapshot);

    /// <summary>Throws at once, and not through a task, so that a function which calls the store fails.</summary>
    internal static void EnsureCallable<T>(Func<RaftTransaction, T> function)
    {
        ArgumentNullException.ThrowIfNull(function);
        RaftTransaction.ThrowIfRunning();
        if (ResultType<T>.IsTask)
            throw new ArgumentException(IsSynchronous, nameof(function));
    }

    private static Func<RaftTransaction, bool> WithResult(Action<RaftTransaction> function)
    {
        ArgumentNullException.ThrowIfNull(function);
        return transaction =>
        {
            function(transaction);
            return true;
        };
    }

    private Task<T> CommitAsync<T>(Func<RaftTransaction, T> function, Delegate passed, CancellationToken cancellation)
    {
        EnsureCallable(function);
        TransactionCall<T> call = new(function, _engine.Node, _tables, cancellation) { Function = passed };
        return Committer.RunAsync(call);
    }

    private Task<T> CommitOnceAsync<T>(
        string requestId, object? request, Func<RaftTransaction, T> function, Delegate passed,
        CancellationToken cancellation)
    {
        ArgumentException.ThrowIfNullOrEmpty(requestId);
        EnsureCallable(function);
        OnceRequest once = _codecs.Identify(requestId, request);
        return CommitAsync(tx => once.Run(tx, function, _codecs, RequestLifetime), passed, cancellation);
    }

    private Committer CreateCommitter()
    {
        lock (_lock)
            return _committer ??= new Committer(_engine.Node, _engine);
    }

    private async Task<T> ReadCurrentAsync<T>(Func<RaftTransaction, T> function, CancellationToken cancellation)
    {
        TimeSpan? began = null;
        StoreState state = await _engine.ReadAsync(cancellation).ConfigureAwait(false);
        while (true)
        {
            bool hasWaited = began is not null;
            (T result, Obstacle? obstacle) = FunctionThreads.TryEnterPool()
                ? ReadInPool(state, function, hasWaited)
                : await ReadOutsidePoolAsync(state, function, hasWaited, cancellation).ConfigureAwait(false);
            if (obstacle is null)
                return result;

            TimeSpan now = _engine.Node.TimeProvider.Elapsed();
            await obstacle.WaitAsync(_engine, now - (began ??= now), cancellation).ConfigureAwait(false);
            state = await _engine.ReadAsync(cancellation).ConfigureAwait(false);
        }
    }

    private (T, Obstacle?) ReadInPool<T>(StoreState state, Func<RaftTransaction, T> function, bool hasWaited)
    {
        try
        {
            return Read(state, function, hasWaited);
        }
        finally
        {
            FunctionThreads.ExitPool();
        }
    }

    private Task<(T, Obstacle?)> ReadOutsidePoolAsync<T>(
        StoreState state, Func<RaftTransaction, T> function, bool hasWaited, CancellationToken cancellation) =>
        FunctionThreads.RunAsync(() =>
        {
            cancellation.ThrowIfCancellationRequested();
            return Read(state, function, hasWaited);
        });

    private (T, Obstacle?) Read<T>(StoreState state, Func<RaftTransaction, T> function, bool hasWaited)
    {
        RaftTransaction transaction = new(state, _tables, record: null) { HasWaited = hasWaited };
        try
        {
            return (transaction.Run(function), transaction.Obstacle);
        }
        catch (Exception) when (transaction.Obstacle is not null)
        {
            return (default!, transaction.Obstacle);
        }
    }

    /// <summary>Finds asynchronous functions that the compiler lets through, as with a ValueTask.</summary>
    private static class ResultType<T>
    {
        public static readonly bool IsTask = typeof(T).IsAssignableTo(typeof(Task)) || typeof(T) == typeof(ValueTask)
            || typeof(T).Is(typeof(ValueTask<>));
    }
}
