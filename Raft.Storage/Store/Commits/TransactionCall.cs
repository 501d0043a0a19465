using System.Runtime.ExceptionServices;
using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>
/// One call of <see cref="RaftStore.RunAsync{T}(Func{RaftTransaction, T}, CancellationToken)"/>, and the latest run of
/// its function. It belongs to its caller, except while it is in the <see cref="TurnQueue"/>.
/// </summary>
internal abstract class TransactionCall(RaftNode<long> node, KnownTables tables, CancellationToken cancellation)
{
    // What an entry, and an item that it reads again, cost a cluster beside the entry's bytes.
    private const int WorkPerEntry = 128;
    private const int WorkPerRead = 8;

    private static readonly TimeSpan SlowDuration = TimeSpan.FromMilliseconds(10);

    private readonly TimeSpan _began = node.TimeProvider.Elapsed();
    private bool _hasWaited;

    /// <summary>The function as the program has passed it.</summary>
    public required Delegate Function { get; init; }

    public CancellationToken Cancellation => cancellation;

    public TimeSpan Elapsed => node.TimeProvider.Elapsed() - _began;

    public bool IsOverdue => Elapsed >= node.Options.Timeout;

    /// <summary>The reads of the latest run, and its writes unless it has failed.</summary>
    public byte[] Entry { get; private set; } = [];

    public bool HasWrites { get; private set; }

    /// <summary>What has kept the latest run from ending. The function must run again once that has gone.</summary>
    public Obstacle? Obstacle { get; private set; }

    /// <summary>Whether the entry is complete and within the limits, as every entry with writes is.</summary>
    public bool FitsInLog { get; private set; }

    /// <summary>What the entry costs the cluster, as so many bytes would.</summary>
    public long Work { get; private set; }

    /// <summary>The application version that was in force when the latest run began.</summary>
    public int ApplicationVersion { get; private set; }

    /// <summary>Whether the entry names that version, as it does from protocol 11 on.</summary>
    public bool NamesVersion { get; private set; }

    /// <summary>How long the latest run took.</summary>
    public TimeSpan Duration { get; private set; }

    public bool IsSlow => Duration > SlowDuration;

    /// <summary>The number of its commits that have met a conflict.</summary>
    public int Losses { get; set; }

    /// <summary>The number of those losses that happened although it had the turn.</summary>
    public int LossesInTurn { get; set; }

    /// <summary>Whether it has lost so often that other writers must wait for it.</summary>
    public bool IsStarving { get; set; }

    /// <summary>The keys that it has competed for last.</summary>
    public KeyRange? Contested { get; set; }

    /// <summary>The tables in which it has lost, or has met hot keys.</summary>
    public TableSet ContestedTables { get; set; } = TableSet.Empty;

    /// <summary>What the latest run has thrown.</summary>
    protected ExceptionDispatchInfo? Failure { get; private set; }

    /// <summary>Whether the latest run would see the same in another state, as a <see cref="CommitVerdict"/>.</summary>
    public int Validate(StoreState state) =>
        state.ApplicationVersion == ApplicationVersion ? state.Validate(Entry) : CommitVerdict.OutdatedVersion;

    /// <summary>Runs the function. An exception of it is kept, since it may be due to stale data.</summary>
    public void Run(StoreState state)
    {
        long began = Platform.Timestamp;
        NamesVersion = node.Member.Protocol.Required >= NodeCodec.BoundedStoreProtocol;
        TransactionRecord record = new(state, node.Options.Raft.MaxEntryBytes) { HasAllOperations = NamesVersion };
        _hasWaited |= Obstacle is not null;
        RaftTransaction transaction = new(state, tables, record) { HasWaited = _hasWaited };

        // The function may ask the store or the node, which gets a new version a moment later.
        ApplicationVersion = Math.Min(state.ApplicationVersion, node.ActiveVersion);
        Failure = null;
        try
        {
            Invoke(transaction);
        }
        catch (Exception exception)
        {
            Failure = ExceptionDispatchInfo.Capture(exception);
        }

        Obstacle = transaction.Obstacle;
        HasWrites = record.HasWrites && Failure is null && Obstacle is null;
        int? version = NamesVersion ? ApplicationVersion : null;
        Entry = record.Encode(HasWrites, version);
        string? exceeded = record.FindExceededLimit(Entry);
        FitsInLog = exceeded is null && Obstacle is null;
        if (HasWrites && exceeded is not null)
        {
            Failure = ExceptionDispatchInfo.Capture(new ArgumentException(exceeded));
            HasWrites = false;
            Entry = record.Encode(includesWrites: false, version);
        }

        Work = WorkPerEntry + Entry.Length + (WorkPerRead * record.ReadCount);
        Duration = Platform.ElapsedSince(began);
    }

    protected abstract void Invoke(RaftTransaction transaction);
}

/// <inheritdoc/>
internal sealed class TransactionCall<T>(
    Func<RaftTransaction, T> function, RaftNode<long> node, KnownTables tables, CancellationToken cancellation)
    : TransactionCall(node, tables, cancellation)
{
    private T _result = default!;

    /// <summary>Returns what the latest run has returned, or throws what it has thrown.</summary>
    public T GetResult()
    {
        Failure?.Throw();
        return _result;
    }

    protected override void Invoke(RaftTransaction transaction) => _result = transaction.Run(function);
}
