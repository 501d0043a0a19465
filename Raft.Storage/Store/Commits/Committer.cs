using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Runs the functions of one node's callers until their outcome is certain. Thread-safe.</summary>
/// <remarks>
/// A function first runs on this node's state, which may be stale. If it writes, its entry repeats its reads, so one
/// round trip suffices. If it throws or writes nothing, a barrier shows whether its reads were current. In both cases
/// it runs again if they were not.
/// </remarks>
internal sealed class Committer
{
    /// <summary>The losses after which a transaction waits for a turn, and makes others wait.</summary>
    private const int MaxLosses = 3;

    /// <summary>After so many losses in a row at this node, a single loss suffices. That shortens a burst.</summary>
    private const int MaxLossesInRow = 16;

    private readonly RaftNode<long> _node;
    private readonly StoreEngine _engine;
    private readonly CommitSession _session;
    private readonly StoreMeter _meter;
    private int _lossesInRow; // a race only shifts the moment at which turns begin

    public Committer(RaftNode<long> node, StoreEngine engine)
    {
        _node = node;
        _engine = engine;
        _session = new CommitSession(node, engine);
        _meter = new StoreMeter(node.Meter);
        Turns = new TurnQueue(node, engine, _session, _meter);
    }

    public TurnQueue Turns { get; }

    public Task<T> RunAsync<T>(TransactionCall<T> call) =>
        _node.Meter.IsObserved ? MeasureAsync(call) : LoopAsync(call);

    private async Task<T> MeasureAsync<T>(TransactionCall<T> call)
    {
        using NodeMeter.Call measured = _node.Meter.Begin("transaction");
        try
        {
            T result = await LoopAsync(call).ConfigureAwait(false);
            measured.Succeeded();
            return result;
        }
        catch (Exception exception)
        {
            measured.Failed(exception);
            throw;
        }
    }

    private async Task<T> LoopAsync<T>(TransactionCall<T> call)
    {
        using CallDrain.Scope inFlight = _node.Drain.EnterTransaction();
        _node.EnsureHasState();
        call.Cancellation.ThrowIfCancellationRequested();
        call.Run(_engine.Snapshot);
        if (_node.Options.RunsFunctionsTwice)
            call.Run(_engine.Snapshot);

        while (call.HasWrites || !await IsConfirmedAsync(call).ConfigureAwait(false))
        {
            call.Cancellation.ThrowIfCancellationRequested();
            bool waitsForTurn = Turns.IsNeededBy(call);
            Commit? commit = waitsForTurn ? await Turns.WaitAsync(call).ConfigureAwait(false) : _session.Send(call);
            if (commit is not null)
            {
                int verdict = await commit.Verdict.ConfigureAwait(false);
                OnVerdict(call, verdict, waitsForTurn);
                if (verdict == CommitVerdict.Valid)
                    break;
            }

            ThrowIfOver(call);

            // A function that waits for a turn runs again then.
            if (call.HasWrites && !Turns.IsNeededBy(call))
                Rerun(call, _engine.Snapshot);
        }

        return call.GetResult();
    }

    /// <summary>
    /// Finds out whether the outcome of a function that has written nothing is that of a current state. If its reads
    /// have changed, it runs again on such a state. False if it then writes.
    /// </summary>
    private async Task<bool> IsConfirmedAsync(TransactionCall call)
    {
        call.Cancellation.ThrowIfCancellationRequested();
        StoreState current = await _node.Requests
            .ReadAsync(static engine => engine.Snapshot, _engine, isLocal: false, call.Cancellation)
            .ConfigureAwait(false);
        current = await _engine.WithoutOverdueKeysAsync(current, call.Cancellation).ConfigureAwait(false);
        if (current.Validate(call.Entry) != CommitVerdict.Valid)
            Rerun(call, current);

        return !call.HasWrites;
    }

    private void Rerun(TransactionCall call, StoreState state)
    {
        _meter.OnRerun();
        call.Run(state);
    }

    private void OnVerdict(TransactionCall call, int verdict, bool hadTurn)
    {
        if (hadTurn)
            Turns.OnVerdict();

        if (verdict == CommitVerdict.Valid)
        {
            _lossesInRow = 0;
            if (call.HasWrites)
                _meter.OnCommit();
        }
        else if (verdict != CommitVerdict.Forgotten)
        {
            OnLost(call, verdict, hadTurn);
        }
    }

    private void OnLost(TransactionCall call, int conflict, bool hadTurn)
    {
        _meter.OnConflict();
        call.Contested = OperationReader.RangeAt(call.Entry, conflict);
        call.Losses++;
        if (hadTurn && call.IsStarving)
            call.LossesInTurn++;

        // A slow function has no time for several attempts.
        bool isSlow = call.Elapsed > _node.Options.Timeout / 10;
        call.IsStarving |= ++_lossesInRow > MaxLossesInRow || call.Losses >= MaxLosses || isSlow;
    }

    /// <summary>Called between two attempts, so the call has had no effect.</summary>
    private void ThrowIfOver(TransactionCall call)
    {
        call.Cancellation.ThrowIfCancellationRequested();
        if (_node.Completion.IsCompleted)
            throw _node.Failures.Stopped();

        if (!call.IsOverdue)
            return;

        string reason = call.Contested is { } keys
            ? $"the transaction could not commit, because others kept changing {Describe(keys)}"
            : "the transaction could not commit";
        throw _node.IsReady
            ? new RaftUnavailableException(
                $"Within {_node.Options.Timeout.TotalSeconds:0.###} s {reason}: nothing was done.")
            : _node.Failures.Unavailable(reason);
    }

    private string Describe(KeyRange keys)
    {
        if (keys.Table == StoreItem.RequestTable)
            return $"the request '{keys.From}'";

        string? key = keys.IsOneKey ? keys.From : _engine.Snapshot.FindLatestChange(keys)?.Key;
        return key is null
            ? $"the keys from '{keys.From}' on in the table '{keys.Table}'"
            : $"the key '{key}' in the table '{keys.Table}'";
    }
}
