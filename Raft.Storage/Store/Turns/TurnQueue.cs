using Raft.Storage.Node;

namespace Raft.Storage.Store;

/// <summary>Runs this node's transactions on hot keys, as its <see cref="TurnLanes"/> decide. Thread-safe.</summary>
/// <remarks>
/// Of all transactions that read and write one key on the same state, only one can commit. So in a turn, each function
/// runs on the <i>speculative</i> state that the ones before it will leave, and is proposed without waiting for them.
/// That state is made by the real validation, so it is always consistent. If an earlier commit fails after all, the
/// later ones fail too, because they have read its stamp.
/// <para>
/// Each lane has one worker that runs its functions and sends its claims, which keeps both in order. It holds the lock
/// for neither. While the node has any lane, a loop also watches the deadlines, and replaces a worker whose function
/// hangs. All times but the callers' deadlines are real, so that a test's fake clock stalls nothing.
/// </para>
/// </remarks>
internal sealed class TurnQueue(RaftNode<long> node, StoreEngine engine, CommitSession session, StoreMeter meter)
{
    private const int RunsPerSpeculation = 256;

    private static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(20);

    private readonly Lock _lock = new();
    private readonly TurnLanes _lanes = new(node.Options, firstId: session.Id);
    private readonly Dictionary<TurnLane, Worker> _workers = [];
    private bool _isTicking;
    private volatile bool _hasClaims;
    private volatile bool _hasFullWindow;

    private static TimeSpan Now => Platform.Time.Elapsed();

    /// <inheritdoc cref="TurnLanes.NeedsTurn"/>
    public bool IsNeededBy(TransactionCall call)
    {
        if (!_hasClaims && !call.IsStarving)
            return false;

        lock (_lock)
        {
            bool needsTurn = _lanes.NeedsTurn(call, Now);
            _hasClaims = _lanes.Order.Count > 0;
            return needsTurn;
        }
    }

    /// <summary>Queues a call. In its turn, its function runs again unless its reads are still true.</summary>
    /// <returns>Its commit; null if none was sent, for example because the call is overdue or cancelled.</returns>
    public Task<Commit?> WaitAsync(TransactionCall call)
    {
        meter.OnTurnWait();
        TurnWaiter waiter = new(call, ExecutionContext.Capture());
        lock (_lock)
        {
            TurnLane lane = _lanes.Enqueue(waiter, Now);
            Wake(_workers.GetValueOrDefault(lane) ?? (_workers[lane] = new Worker(this, lane)));
            if (!_isTicking)
            {
                // A stop waits for the loop, so that the node passes its turns on.
                _isTicking = true;
                Platform.Queue(inFlight => _ = TickAsync(inFlight), node.Drain.EnterTransaction());
            }
        }

        return waiter.Sent.Task;
    }

    /// <summary>Called on the apply loop with the claims of all nodes.</summary>
    public void OnClaim(ReadOnlySpan<byte> entry)
    {
        TurnClaim claim = TurnClaim.Read(entry);
        lock (_lock)
        {
            TableSet changed = _lanes.Order.Apply(claim, Now);
            _hasClaims = _lanes.Order.Count > 0;
            foreach ((TurnLane lane, Worker worker) in _workers)
            {
                if (lane.Tables.Overlaps(changed) && lane.Place is { HoldsTurn: true })
                    Wake(worker);
            }
        }
    }

    /// <summary>The claims of all nodes that stand now. They no longer change.</summary>
    public TurnClaim[] ListClaims()
    {
        lock (_lock)
        {
            _lanes.Order.DropLapsed(Now);
            return [.. _lanes.Order.Claims];
        }
    }

    /// <summary>Called when a commit of a turn has been answered.</summary>
    public void OnVerdict()
    {
        if (!_hasFullWindow)
            return;

        lock (_lock)
        {
            bool hasFullWindow = false;
            foreach ((TurnLane lane, Worker worker) in _workers)
            {
                if (lane.IsWindowFull && lane.HasCapacity(session.Window.Size))
                    Wake(worker);

                hasFullWindow |= lane.IsWindowFull;
            }

            _hasFullWindow = hasFullWindow;
        }
    }

    private static void Wake(Worker worker)
    {
        if (worker.IsWorking)
            return;

        worker.IsWorking = true;
        if (worker.Lane.IsSlow)
            FunctionThreads.Post(worker.Execute);
        else
            Platform.Queue(worker);
    }

    private void Work(Worker worker)
    {
        StoreState? state = null;
        for (int runs = 0; TakeWork(worker, out byte[]? claim, out TurnWaiter? waiter);)
        {
            if (claim is not null)
            {
                _ = SendAsync(worker.Lane, claim);
                continue;
            }

            // A slow function leaves time for many other commits, which the next one must see.
            if (runs++ % RunsPerSpeculation == 0 || worker.Lane.IsSlow)
                state = Speculate(worker);

            Commit? commit = RunInTurn(waiter!, state!, worker);
            TransactionCall call = waiter!.Call;
            bool awaitsCommit = call.Obstacle == Obstacle.Commit && !call.Cancellation.IsCancellationRequested;
            if (awaitsCommit && TryDefer(waiter, worker))
                runs = 0;
            else
                waiter.Sent.SetResult(commit);
        }
    }

    /// <summary>Lets a call keep its place until the commits before it are answered.</summary>
    private bool TryDefer(TurnWaiter waiter, Worker worker)
    {
        worker.Speculation = null;
        lock (_lock)
        {
            if (!worker.IsReplaced)
                worker.Lane.Defer(waiter);

            return !worker.IsReplaced;
        }
    }

    /// <summary>Takes a claim to send, or a call to run. False if the worker ends.</summary>
    private bool TakeWork(Worker worker, out byte[]? claim, out TurnWaiter? waiter)
    {
        claim = null;
        waiter = null;
        lock (_lock)
        {
            if (worker.IsReplaced)
                return false;

            TimeSpan now = Now;
            TurnLane lane = worker.Lane;
            _lanes.Order.DropLapsed(now);
            (TurnClaim? Claim, TurnWaiter? Waiter) next = lane.Next(now, session.Window.Size);
            while (next.Waiter is { } due && _lanes.HasOutgrown(lane, due.Call))
            {
                due.Sent.SetResult(null);
                next = lane.Next(now, session.Window.Size);
            }

            claim = next.Claim?.Encode();
            waiter = next.Waiter;
            _hasFullWindow |= lane.IsWindowFull;
            worker.FunctionDeadline = waiter is null ? null : now + _lanes.AllowanceFor(waiter.Call);
            return worker.IsWorking = claim is not null || waiter is not null;
        }
    }

    /// <summary>This node's state with the commits in flight. One that is already in it normally fails again.</summary>
    private StoreState Speculate(Worker worker)
    {
        if (worker.Speculation is { } known && known.Base == engine.Snapshot)
            return known.State;

        Commit[] inFlight;
        lock (_lock)
            inFlight = [.. worker.Lane.InFlight];

        // The snapshot comes second, so that it has every commit that has left the list.
        StoreState snapshot = engine.Snapshot;
        StoreState state = snapshot.Fork();
        foreach (Commit commit in inFlight)
        {
            if (!commit.IsAnswered || commit.IsCommitted)
                state.Speculate(commit.Entry);
        }

        worker.Speculation = (snapshot, state);
        return state;
    }

    private Commit? RunInTurn(TurnWaiter waiter, StoreState state, Worker worker)
    {
        TransactionCall call = waiter.Call;
        KeyRange? conflict = null;
        int read = call.Validate(state);
        if (!call.Cancellation.IsCancellationRequested && (read != CommitVerdict.Valid || call.Obstacle is not null))
        {
            conflict = read >= 0 ? OperationReader.RangeAt(call.Entry, read) : null;
            call.Contested = conflict ?? call.Contested;
            meter.OnRerun();
            if (waiter.Context is { } context)
                ExecutionContext.Run(context, speculative => call.Run((StoreState)speculative!), state);
            else
                call.Run(state);
        }

        // Even a function that has written nothing goes into the log, which confirms the speculative state that it saw.
        Commit? commit = null;
        if (call.FitsInLog && !call.Cancellation.IsCancellationRequested)
        {
            session.Window.Enter(call.Work);
            commit = session.Send(call);
        }

        lock (_lock)
        {
            if (worker.IsReplaced)
                return commit;

            worker.FunctionDeadline = null;
            worker.Lane.OnRun(call, conflict, commit);
        }

        if (commit is not null)
            state.Speculate(commit.Entry);

        return commit;
    }

    private async Task SendAsync(TurnLane lane, byte[] claim)
    {
        TimeSpan sentAt = Now;
        Task answer = node.Requests.ProposeAsync<long>(claim, token: null, CancellationToken.None);
        await answer.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_lock)
        {
            TimeSpan now = Now;
            if (answer.Exception is { InnerException: not RaftOutcomeUnknownException })
                _lanes.OnClaimRefused(now - sentAt, now);

            lane.OnClaimAnswered(now - sentAt);
            if (_workers.TryGetValue(lane, out Worker? worker))
                Wake(worker);
        }
    }

    private async Task TickAsync(CallDrain.Scope inFlight)
    {
        using (inFlight)
        {
            do
            {
                await Platform.Delay(TickInterval).ConfigureAwait(false);
            }
            while (Tick());
        }
    }

    /// <summary>Returns whether this node still has a part in the turns.</summary>
    private bool Tick()
    {
        lock (_lock)
        {
            TimeSpan now = Now;
            _lanes.Order.DropLapsed(now);
            foreach (Worker worker in _workers.Values.ToArray())
                Tick(worker, now);

            return _isTicking = _workers.Count > 0;
        }
    }

    private void Tick(Worker worker, TimeSpan now)
    {
        TurnLane lane = worker.Lane;
        bool hasStopped = node.Completion.IsCompleted;
        bool dismissesAll = hasStopped || _lanes.IsSuspended(now);
        lane.Remove(call => dismissesAll || call.IsOverdue || call.Cancellation.IsCancellationRequested)
            .ForEach(waiter => waiter.Sent.SetResult(null));
        if (now > worker.FunctionDeadline)
        {
            worker.IsReplaced = true;
            worker = _workers[lane] = new Worker(this, lane);
        }

        if (hasStopped || (lane.IsIdle && !worker.IsWorking))
        {
            _workers.Remove(lane);
            _lanes.Remove(lane);
        }
        else
        {
            Wake(worker);
        }
    }

    private sealed class Worker(TurnQueue queue, TurnLane lane) : IThreadPoolWorkItem
    {
        public TurnLane Lane => lane;

        public bool IsWorking { get; set; }

        /// <summary>Whether its function has hung, so that another worker has taken the lane.</summary>
        public bool IsReplaced { get; set; }

        /// <summary>Set while it runs a function.</summary>
        public TimeSpan? FunctionDeadline { get; set; }

        /// <summary>Used without the lock, by this worker only.</summary>
        public (StoreState Base, StoreState State)? Speculation { get; set; }

        public void Execute() => queue.Work(this);
    }
}
