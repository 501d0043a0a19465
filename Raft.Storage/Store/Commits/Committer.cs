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
    private readonly SlowFunctions _slowFunctions = new();
    private int _lossesInRow; // a race only shifts the moment at which turns begin
    private volatile bool _hasPassedBarrier;

    public Committer(RaftNode<long> node, StoreEngine engine)
    {
        _node = node;
        _engine = engine;
        _session = new CommitSession(node, engine);
        _meter = new StoreMeter(node.Meter);
        Turns = new TurnQueue(node, engine, _session, _meter);
    }

    public TurnQueue Turns { get; }

    public long SessionId => _session.Id;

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
        if (_slowFunctions.Contains(call.Function))
            await RunSlowAsync(call).ConfigureAwait(false);
        else
            call.Run(_engine.Snapshot);

        _slowFunctions.Update(call.Function, call.IsSlow);
        if (_node.Options.RunsFunctionsTwice)
            call.Run(_engine.Snapshot);

        while (call.Obstacle is not null || (call.HasWrites && !MayHaveOldVersion(call))
            || !await IsConfirmedAsync(call).ConfigureAwait(false))
        {
            call.Cancellation.ThrowIfCancellationRequested();
            if (call.Obstacle is { } obstacle)
            {
                await obstacle.WaitAsync(_engine, call.Elapsed, call.Cancellation).ConfigureAwait(false);
                await RerunAsync(call, _engine.Snapshot).ConfigureAwait(false);
                continue;
            }

            bool waitsForTurn = Turns.IsNeededBy(call);
            Commit? commit =
                waitsForTurn ? await Turns.WaitAsync(call).ConfigureAwait(false)
                : _session.Window.TryEnter(call.Work) ? _session.Send(call)
                : await SendLaterAsync(call).ConfigureAwait(false);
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
                await RerunAsync(call, _engine.Snapshot).ConfigureAwait(false);
        }

        return call.GetResult();
    }

    /// <summary>
    /// An entry of protocol 10 cannot name its application version. So a barrier checks that, after a start and
    /// whenever the version has risen during the run.
    /// </summary>
    private bool MayHaveOldVersion(TransactionCall call) =>
        !call.NamesVersion && call.ApplicationVersion < _node.Options.ApplicationVersion
        && (!_hasPassedBarrier || call.ApplicationVersion < _node.ActiveVersion);

    /// <summary>Waits for space in the window. Null if the call needs a turn by then.</summary>
    private async Task<Commit?> SendLaterAsync(TransactionCall call)
    {
        if (!await _session.Window.EnterAsync(call).ConfigureAwait(false))
        {
            await Platform.Yield(); // off the thread that has cancelled the token
            call.Cancellation.ThrowIfCancellationRequested();
            throw Overdue("the transaction could not commit, because this node had too many earlier ones");
        }

        if (!call.Cancellation.IsCancellationRequested && !Turns.IsNeededBy(call))
            return _session.Send(call);

        _session.Window.Exit(call.Work, latency: null);
        return null;
    }

    /// <summary>
    /// Finds out whether the outcome of a function is that of a current state. If its reads have changed, it runs
    /// again on such a state. False if it writes, or has met an obstacle.
    /// </summary>
    private async Task<bool> IsConfirmedAsync(TransactionCall call)
    {
        call.Cancellation.ThrowIfCancellationRequested();
        StoreState current = await _node.Requests
            .ReadAsync(static engine => engine.Snapshot, _engine, isLocal: false, call.Cancellation)
            .ConfigureAwait(false);
        current = await _engine.WithoutOverdueKeysAsync(current, call.Cancellation).ConfigureAwait(false);
        _hasPassedBarrier = true;
        if (call.Validate(current) != CommitVerdict.Valid)
            await RerunAsync(call, current).ConfigureAwait(false);

        return !call.HasWrites && call.Obstacle is null;
    }

    private Task RunSlowAsync(TransactionCall call)
    {
        bool isInPool = Thread.CurrentThread.IsThreadPoolThread;
        if (isInPool && !FunctionThreads.TryEnterPool())
            return RunOutsidePoolAsync(call, state: null);

        call.Run(_engine.Snapshot); // which keeps the function's exception
        if (isInPool)
            FunctionThreads.ExitPool();

        return Task.CompletedTask;
    }

    private Task RerunAsync(TransactionCall call, StoreState state)
    {
        _meter.OnRerun();
        if (call.IsSlow)
            return RunOutsidePoolAsync(call, state);

        call.Run(state);
        return Task.CompletedTask;
    }

    private Task<bool> RunOutsidePoolAsync(TransactionCall call, StoreState? state) =>
        FunctionThreads.RunAsync(() =>
        {
            call.Run(state ?? _engine.Snapshot);
            return true;
        });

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
        else if (verdict == CommitVerdict.Full)
        {
            throw _engine.Capacity.Full();
        }
        else if (verdict >= 0)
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
        call.ContestedTables = call.ContestedTables.With(call.Contested.Value.Table);
        if (call.IsStarving)
            AddContestedTables(call);
    }

    /// <summary>
    /// A verdict names only the first read that has changed, so this finds the tables of the others. A call that has
    /// lost even in its turn competes for all tables that it reads.
    /// </summary>
    private void AddContestedTables(TransactionCall call)
    {
        StoreState state = _engine.Snapshot;
        for (OperationReader reads = new(call.Entry); reads.MoveNext() && !reads.IsWrite;)
        {
            if (!call.ContestedTables.Contains(reads.Table) && (call.LossesInTurn > 0 || !state.IsTrue(reads)))
                call.ContestedTables = call.ContestedTables.With(reads.Table);
        }
    }

    /// <summary>Called between two attempts, so the call has had no effect.</summary>
    private void ThrowIfOver(TransactionCall call)
    {
        call.Cancellation.ThrowIfCancellationRequested();
        if (_node.Completion.IsCompleted)
            throw _node.Failures.Stopped();

        if (!call.IsOverdue)
            return;

        throw Overdue(call.Contested is { } keys
            ? $"the transaction could not commit, because others kept changing {Describe(keys)}"
            : "the transaction could not commit");
    }

    private RaftUnavailableException Overdue(string reason) => _node.IsReady
        ? new RaftUnavailableException(
            $"Within {_node.Options.Timeout.TotalSeconds:0.###} s {reason}: nothing was done.")
        : _node.Failures.Unavailable(reason);

    private string Describe(KeyRange keys)
    {
        if (keys.Table == StoreItem.RequestTable)
            return $"the request '{keys.From}'";

        string? key = keys.IsOneKey ? keys.From : _engine.FindLatestChange(keys)?.Key;
        return key is null
            ? $"the keys from '{keys.From}' on in the table '{keys.Table}'"
            : $"the key '{key}' in the table '{keys.Table}'";
    }
}
