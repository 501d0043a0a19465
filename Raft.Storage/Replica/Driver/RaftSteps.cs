using Raft.Core;

namespace Raft.Storage.Driver;

internal interface IStepHost
{
    /// <summary>The timestamp for new entries, in Unix milliseconds.</summary>
    long Time { get; }

    /// <summary>The last entry that the state machine has applied.</summary>
    long Applied { get; }

    /// <summary>
    /// Decodes a frame from a peer and passes its message to the server, under the lock. The bytes are valid only
    /// during the call.
    /// </summary>
    /// <exception cref="FormatException">The frame is malformed or unknown. The server is unchanged.</exception>
    void Dispatch(RaftServer server, int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch);

    /// <summary>Called after each input, under the lock.</summary>
    void OnStepCompleted(RaftServer server);

    /// <summary>
    /// Called after the lock is released, to send what the step has queued, and then to call
    /// <see cref="RaftSteps.OnSent"/>.
    /// </summary>
    void Deliver();

    /// <summary>Called when an input has thrown, which leaves the server in an unknown state.</summary>
    void Fail(Exception exception);
}

/// <summary>
/// The only access to a <see cref="RaftServer"/> and its log. Every input is one step under a short lock: give the
/// server the timestamp for new entries and the applied index, pass it the input, and start a sync. Messages and
/// replies are sent after the lock is released, on the same thread.
/// </summary>
/// <remarks>
/// The server's timeouts run on a separate, monotonic time (<c>AdvanceTime</c>). The replica's clock advances it
/// at each tick. In a quiescent cluster that clock may sleep, that is, skip its ticks. Each step then advances the time
/// itself, and the step that ends the quiescence wakes the clock.
/// </remarks>
internal sealed class RaftSteps(IStepHost host, TimeProvider time)
{
    private readonly Lock _lock = new();
    private readonly DiskStallPolicy _diskStalls = new();
    private TimeSpan _timeAdvancedAt;
    private long _reportedApplied;
    private long _syncRequestedThrough;
    private bool _isClockAsleep;
    private volatile bool _syncsAfterSending;

    /// <summary>Null before <see cref="Start"/>, and after <see cref="Stop"/> or a failure.</summary>
    public RaftServer? Server { get; private set; }

    /// <summary>The server's log; null before <see cref="Start"/>.</summary>
    public RaftLog? Log { get; private set; }

    /// <summary>Saves the server's term and vote. Set it before <see cref="Start"/>.</summary>
    public TermWriter? Terms { get; set; }

    /// <summary>The committed entries that wait for this member's disk.</summary>
    public LogBacklog Backlog { get; } = new();

    /// <summary>How long the running sync of the log, or of the term and vote, has taken so far. Thread-safe.</summary>
    public TimeSpan DiskWait => new(Math.Max(Log?.Statistics.Running.Ticks ?? 0, Terms?.Running.Ticks ?? 0));

    /// <summary>How long a sync takes while the disk is slow; otherwise null. Thread-safe.</summary>
    public TimeSpan? SlowSync => Log?.Statistics.FindSlowSync(DiskWait);

    /// <summary>
    /// Called under the lock when a sleeping clock must tick again (<see cref="TrySleep"/>). Null if it never sleeps.
    /// </summary>
    public Action? WakeClock { get; set; }

    /// <summary>Whether the cluster is on idle heartbeats, and this member has no timer that expires soon.</summary>
    public static bool IsQuiescent(RaftServer server) => server.UntilDue > server.Options.HeartbeatInterval / 4;

    /// <summary>
    /// Marks the clock as asleep if it may skip its ticks for <see cref="RaftServer.UntilDue"/>, and returns whether it
    /// may. Under the lock.
    /// </summary>
    public bool TrySleep(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        _isClockAsleep = WakeClock is not null && IsQuiescent(server);
        return _isClockAsleep;
    }

    /// <summary>For callers that compose a step from <see cref="Begin"/> and <see cref="End"/>.</summary>
    public LockScope Lock() => new(_lock);

    /// <summary>Creates the server. Under the lock.</summary>
    public void Start(RaftLog log, Func<RaftServer> create)
    {
        Affinity.Require(ThreadRole.Consensus);
        Log = log;
        _reportedApplied = host.Applied;
        _timeAdvancedAt = time.Elapsed();
        Server = create();
    }

    /// <summary>Drops the server. Under the lock.</summary>
    public void Stop()
    {
        Affinity.Require(ThreadRole.Consensus);
        Server = null;
    }

    /// <summary>Runs an input; nothing happens when there is no server.</summary>
    public void Step(Action<RaftServer> input) => Run(static (server, input) => input(server), input);

    public void Step<TState>(Action<RaftServer, TState> input, TState state) => Run(input, state);

    /// <summary>
    /// Reports a completed sync. The durable position is read under the lock, because the log may have been truncated
    /// since the sync began.
    /// </summary>
    public void LogSynced() => Run(static (server, log) => server.LogSynced(log!.Durable), Log);

    /// <summary>Handles a tick of the clock, which ends any sleep: advances time, and detects a stalled disk.</summary>
    public void Periodic() => Run(
        static (server, steps) =>
        {
            steps._diskStalls.OnTick(server, steps.Log!, steps.Backlog);
            steps._isClockAsleep = false;
            steps.AdvanceTime(server);
        },
        this);

    /// <summary>Handles a frame of another member.</summary>
    /// <exception cref="FormatException">The frame is malformed or unknown.</exception>
    public void Receive(int from, ReadOnlyMemory<byte> frame, PeerFrameContext scratch)
    {
        using (Lock())
        {
            if (Server is not { } server)
                return;

            try
            {
                Begin(server);
                host.Dispatch(server, from, frame, scratch);
                End(server);
            }
            catch (Exception exception) when (exception is not FormatException)
            {
                Fail(exception);
            }
        }

        host.Deliver();
    }

    /// <summary>Reads from the server; returns <paramref name="otherwise"/> if there is none.</summary>
    public T Read<T>(Func<RaftServer, RaftLog, T> read, T otherwise)
    {
        using (Lock())
            return Server is { } server ? read(server, Log!) : otherwise;
    }

    /// <summary>
    /// Reads a batch of committed entries ahead of the state machine. The result is empty while a large entry is being
    /// loaded, and at a damaged one, which makes this member request a snapshot. Under the lock.
    /// </summary>
    public ReadOnlySpan<LogEntry> ReadAhead(RaftServer server, long first, long maxBytes)
    {
        Affinity.Require(ThreadRole.Consensus);
        int count = int.CreateSaturating(server.Cursors.Committed - first + 1);
        if (count <= 0 || first == server.DamagedAt || !Log!.TryPrefetch(first))
            return default;

        ReadOnlySpan<LogEntry> entries = Log.SliceIfIntact(first, count, maxBytes).Span;
        if (entries.IsEmpty)
            server.EntryDamaged(first);

        return entries;
    }

    /// <summary>Prepares the server for an input. Under the lock.</summary>
    public void Begin(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        server.Time = host.Time;
        if (_isClockAsleep)
            AdvanceTime(server);

        long applied = host.Applied;
        if (applied != _reportedApplied)
        {
            _reportedApplied = applied;
            server.EntriesApplied(applied);
        }

        // Evict cached entries that are applied and that no member still needs.
        Log!.ReleaseApplied(applied, server.HeldByAll);

        // Backpressure bounds only a leader's unapplied entries. A follower receives all that it has missed, however
        // far behind its state machine is.
        if (server.Role != RaftRole.Leader)
            Log.ReleaseCommitted(server.Cursors.Committed);
    }

    /// <summary>Completes a step. Under the lock.</summary>
    public void End(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);

        // Raft dates a received message by the next advance of its time, which must not wait for the end of the sleep.
        if (_isClockAsleep)
            AdvanceTime(server);

        Backlog.Update(server, Log!);
        host.OnStepCompleted(server);

        if (_isClockAsleep && !IsQuiescent(server))
        {
            _isClockAsleep = false;
            WakeClock!();
        }

        RequestSync(server);
    }

    /// <summary>
    /// Starts a leader's sync after the entries have been sent. Sending comes first because the followers need longer,
    /// and because the log's thread could take the processor from the sending thread. Outside the lock.
    /// </summary>
    public void OnSent()
    {
        if (!_syncsAfterSending)
            return;

        using (Lock())
        {
            _syncsAfterSending = false;
            if (Server is not null)
                Log!.StartSync();
        }
    }

    /// <summary>Advances the server's monotonic time to now, and runs its timeouts. Under the lock.</summary>
    public void AdvanceTime(RaftServer server)
    {
        Affinity.Require(ThreadRole.Consensus);
        TimeSpan now = time.Elapsed();
        server.Periodic(now - _timeAdvancedAt);
        _timeAdvancedAt = now;
    }

    /// <summary>Drops the server after an input has thrown. Under the lock.</summary>
    public void Fail(Exception exception)
    {
        Affinity.Require(ThreadRole.Consensus);
        Server = null;
        host.Fail(exception);
    }

    /// <summary>
    /// A follower syncs at once. A leader syncs entries when it sends them, not when it appends them, so that one sync
    /// covers a whole batch. Its SyncTarget is the last index that it has sent.
    /// </summary>
    private void RequestSync(RaftServer server)
    {
        if (server.Role == RaftRole.Leader)
        {
            if (server.SyncTarget <= _syncRequestedThrough)
                return;

            _syncsAfterSending = true; // OnSent starts it
        }
        else
        {
            Log!.StartSync();
        }

        // A sync covers the whole log, including the entries beyond SyncTarget.
        _syncRequestedThrough = Log!.Last.Index;
    }

    private void Run<TState>(Action<RaftServer, TState> input, TState state)
    {
        using (Lock())
        {
            if (Server is { } server)
            {
                try
                {
                    Begin(server);
                    input(server, state);
                    End(server);
                }
                catch (Exception exception)
                {
                    Fail(exception);
                }
            }
        }

        host.Deliver();
    }

    /// <summary>Holds the consensus lock, and with it <see cref="ThreadRole.Consensus"/>.</summary>
    internal ref struct LockScope(Lock gate)
    {
        private Lock.Scope _scope = gate.EnterScope();
        private readonly Affinity.Scope _role = Affinity.Enter(ThreadRole.Consensus);

        public void Dispose()
        {
            _role.Dispose();
            _scope.Dispose();
        }
    }
}
