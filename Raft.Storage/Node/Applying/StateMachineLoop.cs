using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using Raft.Core;

namespace Raft.Storage.Node;

/// <summary>
/// An item in the queue of a <see cref="StateMachineLoop{TResult}"/>. It is one of three things: a committed entry, a
/// read or an action. A committed entry has a <c>Request</c> only if it was proposed on this node. A read has a
/// <c>Request</c> and an empty <c>Entry</c>, whose index is 0. The item holds a reference to a pooled payload.
/// </summary>
internal readonly record struct StateMachineWork(LogEntry Entry, ProposalId Id, Request? Request, Action? Action = null)
{
    public bool IsEntry => Entry.Index != 0;

    public bool IsRead => Entry.Index == 0 && Action is null;

    public static StateMachineWork Read(Request read) => new(Entry: default, Id: default, read);

    public static StateMachineWork Run(Action action) => new(Entry: default, Id: default, Request: null, action);
}

/// <summary>
/// The apply loop of a <see cref="RaftNode{TResult}"/>. It runs the program's state machine on a separate thread, so
/// that a slow entry delays no heartbeat.
/// </summary>
/// <remarks>
/// A read normally takes two thread switches: to the loop's thread, and then to the pool, where the code that awaits it
/// continues. If the loop is idle and gets only reads, a pool thread runs them itself ("inline") and then continues the
/// last read's caller, which saves one switch. If an entry arrives before that thread begins, the loop's own thread
/// runs the reads too, so a starved pool delays no entry.
/// </remarks>
internal sealed class StateMachineLoop<TResult> : ApplyLoop<StateMachineWork>, IThreadPoolWorkItem
{
    // The state machines to which an earlier node of this process has applied entries.
    private static readonly ConditionalWeakTable<object, object?> UsedMachines = [];

    private readonly IStateMachine<TResult> _machine;
    // The results of entries that have an idempotency token, so that a retry gets the first result.
    private readonly TokenResults<TResult> _results;
    // Null unless the state machine keeps its state in a database of its own.
    private readonly DurableState<TResult>? _durable;
    private readonly EntryApplier<TResult> _applier;
    private readonly DeployCheck<TResult>? _deploys;
    private readonly RaftNodeOptions _options;
    private readonly ILogger _logger;
    private readonly bool _limitsReplayTime;
    private TimeSpan _stopTimeout;
    private Request? _undeliveredRead; // the last inline read, until its result is passed on
    private bool _areReadsScheduled;
    private bool _isReplayingAhead;
    private volatile bool _hasFailed;
    private volatile bool _isStopped; // no further work runs
    private volatile bool _isAbandoned;

    public StateMachineLoop(
        IStateMachine<TResult> machine, Watchers<TResult> watchers, RaftNodeOptions options, ILogger logger)
        : base("raft state machine", ApplyThreading.Dedicated, SharedThreads.StateMachines)
    {
        _machine = machine;
        _results = new TokenResults<TResult>(machine as IResultFormat<TResult>);

        // The base class's Gate keeps the list of entries that must be skipped instead of applied.
        foreach (long index in options.SkippedEntries)
            Gate.Skip(new EntryPart(index, EntryPart.Whole));

        SetStopTimeout(options.Timeout);
        _options = options;
        _logger = logger;
        Watchdog = new StateMachineWatchdog(options.Timeout, logger);
        Version = new VersionState(options, version => machine.ActiveVersion = version, logger);
        _durable = machine is IDurableStateMachine<TResult> durable ? new(durable, Version, options) : null;
        Snapshots = new StateMachineSnapshots<TResult>(
            machine, _durable, Version, _results, watchers, Watchdog, () => Replica, options);
        _applier = new EntryApplier<TResult>(
            this, machine, _durable, _results, watchers, options.EntryObserver, logger);
        _deploys = DeployCheck<TResult>.For(machine, options, logger);

        // Slow entries trigger a snapshot, to limit how long a restart replays the log. Exempt are a state machine with
        // its own database, which replays nothing, and a program that has turned snapshots off, which may lack Save.
        _limitsReplayTime = _durable is null && options.SnapshotInterval < long.MaxValue;
    }

    /// <summary>Whether disposal has given up waiting for a call of the state machine, which may still run.</summary>
    public bool IsAbandoned => _isAbandoned;

    /// <summary>Whether the state machine's own database has kept the state from before the restart.</summary>
    public bool HasKeptState { get; private set; }

    /// <summary>Whether this start has founded a new cluster from the database or snapshot of a lost one.</summary>
    public bool HasFoundedAfterLoss { get; private set; }

    /// <summary>Tracks what the state machine is doing, so that a call that hangs can be reported.</summary>
    public StateMachineWatchdog Watchdog { get; }

    public VersionState Version { get; }

    public StateMachineSnapshots<TResult> Snapshots { get; }

    /// <summary>
    /// Whether refusals may be written to disk. False once the node has stopped, or its state has been found to differ
    /// from the majority's.
    /// </summary>
    public bool MaySaveRefusals => !_isStopped && !IsDiverged;

    public bool IsSkippedByOperator(long index) => Gate.IsSkipped(index);

    public void MarkApplied(in LogEntry entry)
    {
        if (!_isReplayingAhead)
            SetApplied(entry.Id, entry.Time);
    }

    /// <summary>Called when the node has failed, so that its stop does not count as a clean one.</summary>
    public void MarkFailed() => _hasFailed = true;

    /// <inheritdoc cref="DurableState{TResult}.Open"/>
    public void Open(ReplicaFiles files)
    {
        Version.Open(files);
        _durable?.Open(files);
        HasFoundedAfterLoss = new SurvivorRepair(files, _logger).CompleteAtStart(_options, RecoveryOf(files));
        _results.Restore(written: null, hasFingerprints: false); // a repair may have loaded them, as the start will
        HasKeptState = _durable?.CheckpointIndex > 0;
    }

    /// <summary>Called after Open and before the first entry. Sets up the checks for replaying the log.</summary>
    public void PrepareReplay(ReplicaFiles files)
    {
        Version.Open(files); // again, because damaged files may have been replaced since Open
        _applier.Refusals = _durable is null ? new RefusalRecord(files, _logger) : null;
        _applier.Refusals?.ForgetAfter(files.Log!.Last.Index);
        RecoveryOf(files)?.SaveFirstState(files.Log!);
        RecoveryOf(files)?.EnsureLeaderCanResend(files.Log!);

        // This is only a warning, because the program may have reset the instance, or its entries may be idempotent.
        if (UsedMachines.TryGetValue(_machine, out _) && !files.Snapshots.Exists)
        {
            _logger.LogWarning(
                "An earlier node has used this {Type}, and the log is applied to it again. Give each node a new one",
                _machine.GetType().Name);
        }
    }

    /// <summary>
    /// Called once the snapshot is loaded, and before Raft starts. After a deploy, it replays the log up to the last
    /// clean stop. Raft delivers those entries again, and they then only advance the applied index.
    /// </summary>
    /// <exception cref="StorageException">This build reaches another state, or may do so on its runtime.</exception>
    /// <exception cref="RaftEntryFailedException">It cannot apply an entry.</exception>
    public void CheckDeploy(ReplicaFiles files, RaftSnapshot? snapshot)
    {
        ReplayTail tail = new(files, snapshot, _options);
        if (_deploys?.Begin(tail, _durable?.Checkpoint, _applier.Refusals) is { } stopped)
        {
            Snapshots.ReplayedAhead = stopped.Last.Index;
            Invoke(() => _deploys.Verify(stopped, tail, ReplayAhead, _applier.Refusals!));
        }

        _deploys?.Complete(tail);
    }

    /// <summary>Null unless the database holds entries that the log lacks. Called within a step.</summary>
    public string? DescribeLeadOfDatabase(RaftLog log) =>
        _durable?.CheckpointIndex > AppliedIndex && _durable.IsMissingFrom(log) ? _durable.DescribeLead(log) : null;

    /// <summary>Sets how long disposal waits for a state machine that hangs; at least a second.</summary>
    public void SetStopTimeout(TimeSpan limit) =>
        _stopTimeout = TimeSpan.FromMilliseconds(Math.Clamp(limit.TotalMilliseconds, 1000, int.MaxValue));

    public override void Enqueue(Action action) => Enqueue(StateMachineWork.Run(action));

    /// <summary>Runs a read after the work that is queued so far, without confirmation by a leader.</summary>
    public void ReadLocally(Request read)
    {
        Enqueue(StateMachineWork.Read(read));
        if (_isStopped)
            read.AnswerUnknown(); // the stopped loop may have failed its queued requests before this read was added

        Signal();
    }

    /// <summary>
    /// Keeps retries from reordering this node's proposals, given oldest first, after an installed snapshot has hidden
    /// their outcome.
    /// </summary>
    /// <remarks>
    /// Suppose that A, B and C were proposed, and the snapshot has a result only for B's idempotency token. B may be
    /// retried, which only fetches that result. A may not, because it would take effect after B. C may be retried only
    /// if retries are sent before any newer proposals.
    /// </remarks>
    public void ForbidOutOfOrderRetries(IEnumerable<Request> proposals, bool retriesGoFirst)
    {
        bool wouldRetryFollowNewerProposal = !retriesGoFirst;
        foreach (Request proposal in proposals.Reverse()) // newest first
        {
            if (MayHaveTakenEffect(proposal))
                wouldRetryFollowNewerProposal = true;
            else if (wouldRetryFollowNewerProposal)
                proposal.ForbidRetry();
        }
    }

    private DatabaseRecovery<TResult>? RecoveryOf(ReplicaFiles files) =>
        _durable is null ? null : new(files, _durable, Snapshots, _results, Watchdog, _options, _logger);

    /// <summary>Only a token without a stored result shows that a proposal has not taken effect.</summary>
    private bool MayHaveTakenEffect(Request proposal)
    {
        if (proposal.IsRetrySafe && TokenEntry.TryRead(proposal.Entry, out Guid token, out _))
            return _results.Contains(token);

        return true;
    }

    void IThreadPoolWorkItem.Execute() => RunReadsInline();

    /// <summary>Runs the reads that TryDeferSignal has left to the thread pool.</summary>
    private void RunReadsInline()
    {
        Interlocked.Exchange(ref _areReadsScheduled, false);
        SignalInline(); // runs the queued reads on this thread, if the loop is still idle
        DeliverReadHere(); // this thread has left the loop, so the read's caller may block it
    }

    private void DeliverReadHere() => Interlocked.Exchange(ref _undeliveredRead, null)?.Execute();

    private void DeliverReadOnPool() => Interlocked.Exchange(ref _undeliveredRead, null)?.Schedule();

    /// <summary>Runs one item of the queue.</summary>
    protected override WorkResult Execute(in StateMachineWork work, bool isInline)
    {
        if (isInline)
        {
            if (!work.IsRead)
                return WorkResult.NeedsDedicatedThread;

            DeliverReadOnPool(); // the previous read, if any, was not the last
        }

        // The time spent on entries is what a restart would need to replay them.
        MeasureEntries(work.IsEntry && _limitsReplayTime);
        if (_isStopped)
        {
            work.Request?.AnswerUnknown();
        }
        else if (work.Action is { } action)
        {
            _durable?.Commit(LastApplied);
            action();
        }
        else if (work.IsRead && IsDiverged)
        {
            work.Request!.AnswerUnknown(); // a state that differs from the majority's serves no reads
        }
        else if (work.IsRead)
        {
            ExecuteRead(work.Request!, isInline);
        }
        else
        {
            ExecuteEntry(work);
        }

        return WorkResult.Done;
    }

    protected override void OnBatchCompleted(bool hasApplied)
    {
        if (!_isAbandoned)
            _durable?.Commit(LastApplied);

        Watchdog.Enter(StateMachineActivity.Idle);
        if (hasApplied)
        {
            Replica.Snapshots.TakeIfDue();
            _deploys?.OnApplied(Replica);
        }
    }

    protected override void OnFailed()
    {
        MarkFailed();
        StopAndFailRequests();
    }

    protected override void Dispose(bool disposing)
    {
        StopAndFailRequests(); // first, because callers must not wait for a state machine that hangs
        base.Dispose(disposing);
        JoinUnlessStuck();
        Replica.Snapshots.JoinWriter();
        _durable?.Dispose();

        if (AppliedIndex > 0 && !IsMachineReusable())
            UsedMachines.AddOrUpdate(_machine, null); // so that PrepareReplay can warn if a later node gets it

        if (_isAbandoned || IsDiverged)
            return;

        _applier.Refusals?.Save(AppliedIndex);
        bool isStateSound = !_hasFailed && !IsInstallingSnapshot && !Replica.Digests.IsDiverged;
        if (isStateSound && _deploys is not null && Replica.Files is { } files)
        {
            Watchdog.Enter(StateMachineActivity.Saving); // so that the node's disposal waits for a large state
            _deploys.Save(files, LastApplied, Replica.Snapshots.Latest);
            Watchdog.Enter(StateMachineActivity.Idle);
        }
    }

    /// <summary>
    /// If only reads are queued, leaves them to the thread pool instead of waking the loop's own thread.
    /// </summary>
    private protected override bool TryDeferSignal()
    {
        // The reads of a database may wait for its disk, so they stay off the thread pool.
        if (_durable is not null || !CanRunInline(static work => work.IsRead))
            return false;

        if (!Interlocked.Exchange(ref _areReadsScheduled, true))
            Platform.Queue(this);

        return true;
    }

    /// <summary>Whether a later node can replay the log on this state machine, with no entry counting twice.</summary>
    private bool IsMachineReusable()
    {
        bool isDurable = _durable is not null; // it skips the entries that it already has
        bool isTyped = _machine is INodeBound<TResult>; // each new node resets it
        return isDurable || isTyped || _machine is NoState;
    }

    private void StopAndFailRequests()
    {
        _isStopped = true;
        VisitUnfinished(static (in work) => work.Request?.AnswerUnknown());
    }

    /// <summary>
    /// Waits for the thread to end. If the thread hangs in Apply or in a read function, it is abandoned. That is safe
    /// because the thread touches no file after that call returns.
    /// </summary>
    private void JoinUnlessStuck()
    {
        while (!Join(_stopTimeout))
        {
            if (Watchdog.Activity is StateMachineActivity.Applying or StateMachineActivity.Reading)
            {
                _isAbandoned = true;
                _logger.LogWarning(
                    "The node stops although the state machine is still {Activity}", Watchdog.Description);
                return;
            }
        }
    }

    private void ExecuteRead(Request read, bool isInline)
    {
        _durable?.Commit(LastApplied); // the read must see every applied entry in the database
        Watchdog.Enter(StateMachineActivity.Reading);

        bool hasResultToDeliver = read.TryRead();
        if (!hasResultToDeliver)
            return;

        if (isInline)
            Volatile.Write(ref _undeliveredRead, read);
        else
            read.Schedule(); // continues its caller on the thread pool
    }

    private void ReplayAhead(IEnumerable<LogEntry> entries)
    {
        MeasureEntries(_limitsReplayTime);
        _isReplayingAhead = true;
        foreach (LogEntry entry in entries)
        {
            Watchdog.Enter(StateMachineActivity.Applying, entry.Index);
            _applier.Apply(entry, waiter: null);
            _results.Expire(entry.Time);
        }

        _isReplayingAhead = false;
        MeasureEntries(isEntry: false);
    }

    private void ExecuteEntry(in StateMachineWork work)
    {
        Watchdog.Enter(StateMachineActivity.Applying, work.Entry.Index);
        if (work.Entry.Index <= Snapshots.ReplayedAhead)
            MarkApplied(work.Entry);
        else
            _applier.Apply(work.Entry, work.Request as Request<TResult>);

        RecordProposalId(work);
        _results.Expire(work.Entry.Time);
        PayloadBlock.Release(work.Entry.Payload);
    }

    /// <summary>Updates the table from which a snapshot's receiver learns which of its proposals took effect.</summary>
    private void RecordProposalId(in StateMachineWork work)
    {
        Snapshots.Proposals.Add(work.Id.Session, work.Id.Sequence);
        if (work.Entry.Type == EntryType.Configuration)
            Snapshots.Proposals.ForgetRemoved(ClusterConfiguration.Decode(work.Entry.Payload.Span));
    }
}
