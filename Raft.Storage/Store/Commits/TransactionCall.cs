using System.Runtime.ExceptionServices;

namespace Raft.Storage.Store;

/// <summary>
/// One call of <see cref="RaftStore.RunAsync{T}(Func{RaftTransaction, T}, CancellationToken)"/>, and the latest run of
/// its function. It belongs to its caller, except while it is in the <see cref="TurnQueue"/>.
/// </summary>
internal abstract class TransactionCall(RaftNodeOptions options, ValueCodecs codecs, CancellationToken cancellation)
{
    private readonly TimeSpan _began = options.TimeProvider.Elapsed();

    public CancellationToken Cancellation => cancellation;

    public TimeSpan Elapsed => options.TimeProvider.Elapsed() - _began;

    public bool IsOverdue => Elapsed >= options.Timeout;

    /// <summary>The reads of the latest run, and its writes unless it has failed.</summary>
    public byte[] Entry { get; private set; } = [];

    public bool HasWrites { get; private set; }

    /// <summary>Whether the entry is within the limits, as every entry with writes is.</summary>
    public bool FitsInLog { get; private set; }

    /// <summary>How long the latest run took.</summary>
    public TimeSpan Duration { get; private set; }

    /// <summary>The number of its commits that have met a conflict.</summary>
    public int Losses { get; set; }

    /// <summary>The number of those losses that happened although it had the turn.</summary>
    public int LossesInTurn { get; set; }

    /// <summary>Whether it has lost so often that other writers must wait for it.</summary>
    public bool IsStarving { get; set; }

    /// <summary>The keys that it has competed for last.</summary>
    public KeyRange? Contested { get; set; }

    /// <summary>What the latest run has thrown.</summary>
    protected ExceptionDispatchInfo? Failure { get; private set; }

    /// <summary>Runs the function. An exception of it is kept, since it may be due to stale data.</summary>
    public void Run(StoreState state)
    {
        long began = Platform.Timestamp;
        TransactionRecord record = new(state, options.Raft.MaxEntryBytes);
        Failure = null;
        try
        {
            Invoke(new RaftTransaction(state, codecs, record));
        }
        catch (Exception exception)
        {
            Failure = ExceptionDispatchInfo.Capture(exception);
        }

        HasWrites = record.HasWrites && Failure is null;
        Entry = record.Encode(HasWrites);
        string? exceeded = record.FindExceededLimit(Entry);
        FitsInLog = exceeded is null;
        if (HasWrites && exceeded is not null)
        {
            Failure = ExceptionDispatchInfo.Capture(new ArgumentException(exceeded));
            HasWrites = false;
            Entry = record.Encode(includesWrites: false);
        }

        Duration = Platform.ElapsedSince(began);
    }

    protected abstract void Invoke(RaftTransaction transaction);
}

/// <inheritdoc/>
internal sealed class TransactionCall<T>(
    Func<RaftTransaction, T> function, RaftNodeOptions options, ValueCodecs codecs, CancellationToken cancellation)
    : TransactionCall(options, codecs, cancellation)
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
